//! `raftwerk bench`: puts load on a cluster of Raftwerk or of etcd, and reports how it coped.

mod connection;
mod tally;

use super::ClientFlags;
use super::endpoints::Endpoints;
use super::output::{Failure, Output};
use bytes::Bytes;
use clap::{Args, ValueEnum, value_parser};
use connection::{Connection, Work};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raftwerk_core::rng::Rng;
use raftwerk_kv::MAX_VALUE_BYTES;
use raftwerk_server::options::units;
use raftwerk_wire::peer_url::PeerUrl;
use std::cell::{Cell, RefCell};
use std::time::Duration;
use tally::Tally;
use tokio::time::{Instant, sleep, sleep_until, timeout};

pub const HELP: &str = "\
It overwrites keys that begin with bench/, and leaves them there: `raftwerk del --prefix bench/`.

Without --rate, each client sends its next request when the last one is answered (closed loop). With
it, requests are due at fixed times, and the wait for a free client counts as latency (open loop).";

/// Pause of a client after an error.
const PAUSE: Duration = Duration::from_millis(10);

/// Flags of `bench`.
#[derive(Debug, Args)]
pub struct BenchFlags {
    /// The API to use.
    #[arg(long, default_value = "http")]
    api: Api,
    /// Requests in progress at the same time, spread over all endpoints.
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = value_parser!(u16).range(1..))]
    clients: u16,
    /// Connections that the clients share [default: for etcd's API one for each endpoint, for HTTP
    /// one for each client].
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..))]
    connections: Option<u16>,
    /// Length of each value.
    #[arg(long, value_name = "BYTES", default_value_t = 256)]
    #[arg(value_parser = units::within::<i64>(units::bytes, 0..=MAX_VALUE_BYTES as u64))]
    value_bytes: i64,
    /// Number of different keys. Each is used once before any is used again.
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = value_parser!(u32).range(1..))]
    keys: u32,
    /// Share of linearizable reads; the rest are writes.
    #[arg(long, value_name = "PERCENT", default_value_t = 0, value_parser = value_parser!(u64).range(..=100))]
    reads: u64,
    /// Send requests that do nothing, to find the limit of the server's front and of this client.
    #[arg(long, conflicts_with_all = ["reads", "keys", "value_bytes", "range"])]
    empty: bool,
    /// Requests a second [default: as many as possible].
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Stop after this time.
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    #[arg(value_parser = units::within::<u32>(units::seconds, 1..=u32::MAX.into()))]
    seconds: u32,
    /// Or after this many requests.
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    requests: Option<u64>,
    /// Give a request up after this time [default: --timeout].
    #[arg(long, value_name = "MS", value_parser = units::within::<u64>(units::millis, 1..=u64::MAX))]
    give_up_ms: Option<u64>,
    #[command(flatten)]
    pub(super) reach: ClientFlags,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Api {
    /// gRPC, for nodes of Raftwerk, and for etcd without users.
    Etcd,
    /// /v1/kv of Raftwerk.
    Http,
}

/// What all clients share.
struct Load<'a> {
    flags: &'a BenchFlags,
    value: Bytes,
    patience: Duration,
    began: Instant,
    /// How many requests have been handed out.
    count: Cell<u64>,
    tally: RefCell<Tally>,
}

/// `bench`.
pub async fn bench(to: &Endpoints, flags: &BenchFlags) -> Result<Output, Failure> {
    raftwerk_net::open_files::raise();
    let count = match (flags.connections, flags.api) {
        (Some(count), _) => count.into(),
        (None, Api::Etcd) => to.urls().len(),
        (None, Api::Http) => flags.clients.into(),
    };
    let mut connections = Vec::new();
    for url in to.urls().iter().cycle().take(count) {
        let url = PeerUrl::parse(url).map_err(|why| Failure::new("bad_endpoint", why))?;
        let opened = Connection::open(to, url, flags.api).await;
        connections.push(opened.map_err(|why| Failure::new("unreachable", why.to_string()))?);
    }
    let load = Load {
        flags,
        value: (b'a'..=b'z')
            .cycle()
            .take(flags.value_bytes as usize)
            .collect(),
        patience: flags
            .give_up_ms
            .map_or(to.patience(), Duration::from_millis),
        began: Instant::now(),
        count: Cell::new(0),
        tally: RefCell::default(),
    };
    let clients = (0..flags.clients.into()).map(|client| load.client(client, &connections));
    clients.collect::<FuturesUnordered<_>>().count().await;
    load.tally.into_inner().report(load.began.elapsed())
}

impl Load<'_> {
    async fn client(&self, client: usize, connections: &[Connection<'_>]) {
        // Fewer clients than connections take them in turn, so that all nodes are asked.
        let turns = connections.len() > self.flags.clients.into();
        while let Some((number, due)) = self.next().await {
            let connection =
                &connections[if turns { number as usize } else { client } % connections.len()];
            match timeout(self.patience, connection.send(self.work(number))).await {
                Ok(Ok(())) => self
                    .tally
                    .borrow_mut()
                    .answered(due - self.began, self.began.elapsed()),
                Ok(Err(why)) => {
                    self.tally.borrow_mut().failed(why);
                    sleep(PAUSE).await;
                }
                Err(_) => self.tally.borrow_mut().failed("no answer in time"),
            }
        }
    }

    /// Waits until the next request is due. `None`: the run is over.
    async fn next(&self) -> Option<(u64, Instant)> {
        let (number, now) = (self.count.replace(self.count.get() + 1), Instant::now());
        let due = self
            .flags
            .rate
            .map_or(now, |rate| self.began + Duration::from_secs(number) / rate);
        let end = self.began + Duration::from_secs(self.flags.seconds.into());
        if due.max(now) >= end || self.flags.requests.is_some_and(|most| number >= most) {
            return None;
        }
        if due <= now {
            return Some((number, due));
        }
        // The timer is late by up to a millisecond, which is not the server's fault.
        sleep_until(due).await;
        Some((number, Instant::now()))
    }

    fn work(&self, number: u64) -> Work {
        // Scattered, since keys in ascending order are the easiest case for a tree.
        let scattered = ((number % u64::from(self.flags.keys)) as u32).wrapping_mul(2_654_435_761);
        let key = format!("bench/{scattered:010}");
        if self.flags.empty {
            Work::Nothing
        } else if Rng::new(number).below(100) < self.flags.reads {
            Work::Get(key)
        } else {
            Work::Put(key, self.value.clone())
        }
    }
}
