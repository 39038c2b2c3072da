//! A durable replicated counter: one process per node, TCP between them, and a log file each.
//!
//! ```sh
//! cargo build -p raftwerk-core --example counter --features serde
//! alias counter='target/debug/examples/counter /tmp/counter'
//! counter init                    # bootstraps nodes 1, 2 and 3
//! counter serve 1 & counter serve 2 & counter serve 3 &
//! counter add 5
//! counter get                     # a linearizable read
//! counter serve 4 & counter add-member 4
//! ```
//!
//! `node.rs` drives Raft, `storage.rs` keeps the log and snapshot, and `network.rs` is the
//! transport.

mod network;
mod node;
mod storage;
#[cfg(test)]
mod tests;

use network::{Request, Response};
use raftwerk_core::{Durable, Members, NodeId};
use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::time::{Duration, Instant};
use std::{env, fs, thread};
use storage::Storage;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const USAGE: &str = "usage: counter DIR (init | serve ID | add AMOUNT | get | add-member ID)";
const INITIAL_MEMBERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const CLIENT_TIMEOUT: Duration = Duration::from_secs(60);

fn main() -> Result<()> {
    let args: Vec<String> = env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let (dir, command) = args.split_first().ok_or(USAGE)?;
    let dir = Path::new(dir);
    let request = match command {
        ["init"] => return init(dir),
        ["serve", id] => return node::serve(dir, NodeId(id.parse()?)),
        ["add", amount] => Request::Add {
            id: random(),
            amount: amount.parse()?,
        },
        ["get"] => Request::Get,
        ["add-member", id] => Request::AddMember(NodeId(id.parse()?)),
        _ => return Err(USAGE.into()),
    };
    println!("{}", call(dir, &request)?);
    Ok(())
}

/// Stores the same initial state for each initial member. It fails if `dir` exists, because
/// bootstrapping a node twice would erase its votes and entries.
fn init(dir: &Path) -> Result<()> {
    fs::create_dir(dir)?;
    for id in INITIAL_MEMBERS {
        let mut storage = Storage::open(dir, id)?;
        storage.bootstrap(Durable::bootstrap(&Members::of_voters(INITIAL_MEMBERS)))?;
    }
    Ok(())
}

/// Tries each node until one succeeds, and returns the counter's value. All requests are
/// idempotent, so it is safe to retry after any failure.
fn call(dir: &Path, request: &Request) -> Result<u64> {
    let started = Instant::now();
    let mut last_error = "no node is running".to_string();
    while started.elapsed() < CLIENT_TIMEOUT {
        for id in network::known_nodes(dir)? {
            let response: Result<Response> = network::request(dir, id, request);
            match response {
                Ok(Ok(value)) => return Ok(value),
                Ok(Err(message)) => last_error = message,
                Err(err) => last_error = err.to_string(),
            }
        }
        thread::sleep(Duration::from_millis(50));
    }
    Err(format!("timed out, and the outcome is unknown: {last_error}").into())
}

fn random() -> u64 {
    RandomState::new().hash_one(())
}
