//! Clients that share no code with Raftwerk, for `cargo xtask bench server` and `cargo xtask bench overload`.
//!
//! They speak gRPC through the crate `etcd-client`, and treat etcd and Raftwerk alike. The first argument
//! lists the nodes, the others name the load, and the result is one line of JSON.

mod callers;
mod kubernetes;
mod latencies;
mod overload;
mod secure;

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde_json::Value;
use tokio::runtime::Builder;

const USAGE: &str = "\
give the nodes, as 127.0.0.1:7001,127.0.0.1:7002, and one of these loads:
  user                          enables authentication, and prints an ordinary user's token
  fill KEYS
  writes CALLERS VALUE_BYTES SECONDS
  reads CALLERS SECONDS
  objects                       stores what the next two need
  updates CALLERS SECONDS
  pages CALLERS SECONDS
  overload WORKLOAD,... API,... SECONDS
for TLS, set BENCH_CA to a CA file, and optionally BENCH_TOKEN to a token";

fn main() -> Result<()> {
    let args = Vec::from_iter(std::env::args().skip(1));
    let args = Vec::from_iter(args.iter().map(String::as_str));
    let (nodes, load) = args.split_first().context(USAGE)?;
    let nodes = nodes.split(',').map(str::parse);
    let nodes: Vec<SocketAddr> = nodes.collect::<Result<_, _>>().context(USAGE)?;
    println!("{}", on_this_thread(run(&nodes, load))?);
    Ok(())
}

/// Uses a single-threaded runtime, to leave as much CPU as possible to the nodes.
fn on_this_thread<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(work)
}

async fn run(nodes: &[SocketAddr], load: &[&str]) -> Result<Value> {
    let time = |seconds: &str| seconds.parse().map(Duration::from_secs);
    let connect = async |count: &str| callers::connect(nodes, count.parse()?).await;
    match *load {
        ["user"] => secure::add_ordinary_user(connect("1").await?.remove(0)).await,
        ["fill", keys] => callers::fill(connect("6").await?, keys.parse()?).await,
        ["writes", count, bytes, seconds] => {
            callers::write(connect(count).await?, bytes.parse()?, time(seconds)?).await
        }
        ["reads", count, seconds] => callers::read(connect(count).await?, time(seconds)?).await,
        ["objects"] => kubernetes::store(connect("1").await?.remove(0)).await,
        ["updates", count, seconds] => {
            kubernetes::update(connect(count).await?, time(seconds)?).await
        }
        ["pages", count, seconds] => kubernetes::list(connect(count).await?, time(seconds)?).await,
        ["overload", workloads, apis, seconds] => {
            overload::run(nodes, workloads, apis, time(seconds)?).await
        }
        _ => bail!(USAGE),
    }
}
