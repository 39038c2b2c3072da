//! `raftwerk bench`: a load generator that measures a Raftwerk or etcd cluster.

mod connection;
mod stats;

use crate::base::output::{Failure, Output, warn};
use crate::client::ClientFlags;
use crate::client::endpoints::Endpoints;
use bytes::Bytes;
use clap::{Args, ValueEnum, value_parser};
use connection::{BenchRequest, Connection};
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use raftwerk_core::rng::Rng;
use raftwerk_kv::MAX_VALUE_BYTES;
use raftwerk_server::options::units;
use raftwerk_wire::client::Status;
use raftwerk_wire::peer_url::PeerUrl;
use stats::Stats;
use std::cell::{Cell, RefCell};
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout};

pub const HELP: &str = "\
Examples:
  raftwerk bench --clients 64 --seconds 10
  raftwerk bench --api etcd --endpoint 127.0.0.1:2379 --reads 90

The benchmark overwrites keys under bench/. Clean up with `raftwerk del --prefix --yes bench/`.

Without --rate, each client waits for a response before its next request (closed loop). With --rate,
requests follow a fixed schedule, and waiting for a free client counts as latency (open loop).";

const VERSION_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a client backs off after an error.
const ERROR_BACKOFF: Duration = Duration::from_millis(10);

/// Flags of `bench`.
#[derive(Debug, Args)]
pub struct BenchFlags {
    /// API to benchmark.
    #[arg(long, default_value = "http")]
    api: Api,
    /// Number of concurrent clients, spread across all endpoints.
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = value_parser!(u16).range(1..))]
    clients: u16,
    /// Number of connections shared by the clients [default: one per endpoint for etcd, one per
    /// client for HTTP].
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..))]
    connections: Option<u16>,
    /// Value size.
    #[arg(long, value_name = "BYTES", default_value_t = 256)]
    #[arg(value_parser = units::within::<i64>(units::bytes, 0..=MAX_VALUE_BYTES as u64))]
    value_bytes: i64,
    /// Number of distinct keys. Every key is used once before any is reused.
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = value_parser!(u32).range(1..))]
    keys: u32,
    /// Percentage of requests that are linearizable reads. The rest are writes.
    #[arg(long, value_name = "PERCENT", default_value_t = 0, value_parser = value_parser!(u64).range(..=100))]
    reads: u64,
    /// Send no-op requests to measure the overhead of the client and the server's network layer.
    #[arg(long, conflicts_with_all = ["reads", "keys", "value_bytes", "range"])]
    empty: bool,
    /// Target requests per second [default: unlimited].
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Maximum duration of the run.
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    #[arg(value_parser = units::within::<u32>(units::seconds, 1..=u32::MAX.into()))]
    seconds: u32,
    /// Maximum number of requests.
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    requests: Option<u64>,
    /// Per-request timeout [default: --timeout].
    #[arg(long, value_name = "MS", value_parser = units::within::<u64>(units::millis, 1..=u64::MAX))]
    give_up_ms: Option<u64>,
    #[command(flatten)]
    pub client_flags: ClientFlags,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Api {
    /// The etcd gRPC API. Works with Raftwerk, and with etcd if authentication is disabled.
    Etcd,
    /// Raftwerk's HTTP API (/v1/kv).
    Http,
}

/// State shared by all benchmark clients.
struct Load<'a> {
    flags: &'a BenchFlags,
    value: Bytes,
    request_timeout: Duration,
    started_at: Instant,
    /// The number of requests started so far.
    count: Cell<u64>,
    stats: RefCell<Stats>,
}

/// Runs the benchmark and reports throughput and latency.
pub async fn bench(endpoints: &Endpoints, flags: &BenchFlags) -> Result<Output, Failure> {
    raftwerk_net::open_files::raise();
    let connection_count = match (flags.connections, flags.api) {
        (Some(count), _) => count.into(),
        (None, Api::Etcd) => endpoints.urls().len(),
        (None, Api::Http) => flags.clients.into(),
    };
    let mut connections = Vec::new();
    for url in endpoints.urls().iter().cycle().take(connection_count) {
        let url =
            PeerUrl::parse(url).map_err(|err| Failure::new("bad_endpoint", err.to_string()))?;
        let opened = Connection::open(endpoints, url, flags.api).await;
        connections.push(opened.map_err(|err| Failure::new("unreachable", err.to_string()))?);
    }
    let unoptimized = unoptimized_builds(endpoints).await;
    if !unoptimized.is_empty() {
        warn(&format!(
            "unoptimized build ({}): the results are not representative. Build with \
             `cargo build --release`",
            unoptimized.join(", ")
        ));
    }
    let load = Load {
        flags,
        value: (b'a'..=b'z')
            .cycle()
            .take(flags.value_bytes as usize)
            .collect(),
        request_timeout: flags
            .give_up_ms
            .map_or(endpoints.timeout(), Duration::from_millis),
        started_at: Instant::now(),
        count: Cell::new(0),
        stats: RefCell::default(),
    };
    let clients = (0..flags.clients.into()).map(|client| load.client(client, &connections));
    // Run all clients concurrently on this task, until the last one finishes.
    clients.collect::<FuturesUnordered<_>>().count().await;
    let mut output = load.stats.into_inner().report(load.started_at.elapsed())?;
    output.json["unoptimized"] = unoptimized.into();
    Ok(output)
}

/// Names the debug builds among this client and the endpoints. etcd has no status route and is skipped.
async fn unoptimized_builds(endpoints: &Endpoints) -> Vec<String> {
    let nodes = endpoints.urls().iter().map(async |url| {
        let response = endpoints
            .get_once(&format!("{url}/v1/cluster"), VERSION_TIMEOUT)
            .await;
        let status: Status = serde_json::from_slice(&response.ok()?.body).ok()?;
        Some((format!("node {}", status.node), status.version))
    });
    std::iter::once(("client".to_string(), crate::base::VERSION.to_string()))
        .chain(join_all(nodes).await.into_iter().flatten())
        .filter_map(|(name, version)| version.ends_with("debug").then_some(name))
        .collect()
}

impl Load<'_> {
    /// Runs one benchmark client until the run is over.
    async fn client(&self, client: usize, connections: &[Connection<'_>]) {
        // With fewer clients than connections, use round-robin so that every node gets load.
        let round_robin = connections.len() > self.flags.clients.into();
        while let Some((number, due)) = self.next().await {
            let index = if round_robin { number as usize } else { client };
            let connection = &connections[index % connections.len()];
            match timeout(
                self.request_timeout,
                connection.send(self.request_for(number)),
            )
            .await
            {
                Ok(Ok(())) => self
                    .stats
                    .borrow_mut()
                    .record_success(due - self.started_at, self.started_at.elapsed()),
                Ok(Err(err)) => {
                    self.stats.borrow_mut().record_error(err);
                    sleep(ERROR_BACKOFF).await;
                }
                Err(_) => self.stats.borrow_mut().record_error("timed out"),
            }
        }
    }

    /// Waits until the next request is due, and returns its sequence number and start time. Returns
    /// `None` when the run is over.
    async fn next(&self) -> Option<(u64, Instant)> {
        let number = self.count.replace(self.count.get() + 1);
        let now = Instant::now();
        let due = self.flags.rate.map_or(now, |rate| {
            self.started_at + Duration::from_secs(number) / rate
        });
        let end = self.started_at + Duration::from_secs(self.flags.seconds.into());
        if due.max(now) >= end
            || self
                .flags
                .requests
                .is_some_and(|max_requests| number >= max_requests)
        {
            return None;
        }
        // A request that is overdue has waited for a free client, which counts as latency.
        if due <= now {
            return Some((number, due));
        }
        // The timer can fire a millisecond late, which must not count as server latency. So the
        // latency is measured from the wake-up instead of from `due`.
        sleep_until(due).await;
        Some((number, Instant::now()))
    }

    /// Builds the request with this sequence number.
    fn request_for(&self, number: u64) -> BenchRequest {
        // Scatter the keys with a multiplicative hash: ascending keys are a tree's best case.
        let scattered = ((number % u64::from(self.flags.keys)) as u32).wrapping_mul(2_654_435_761);
        let key = format!("bench/{scattered:010}");
        if self.flags.empty {
            BenchRequest::Nothing
        } else if Rng::new(number).below(100) < self.flags.reads {
            BenchRequest::Get(key)
        } else {
            BenchRequest::Put(key, self.value.clone())
        }
    }
}
