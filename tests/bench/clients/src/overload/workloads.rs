//! The abusive workloads that the abusive clients run in a loop.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use anyhow::{Result, bail};
use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::Cluster;
use super::client::{Client, Operation};
use super::link::Link;
use crate::callers::put_all;

/// The number of keys in the large list, and in each bulk delete.
const KEYS: usize = 20_000;

/// Without a pause between bursts, the history would fill etcd's quota.
const BURST_PAUSE: Duration = Duration::from_secs(2);

/// Pause between the writes of the watched key.
const WATCHED_PAUSE: Duration = Duration::from_millis(100);

/// One kind of abusive workload.
#[derive(Clone, Copy, Debug)]
pub enum Workload {
    /// Requests a list of all `KEYS` keys, again and again.
    Lists,
    /// Requests the large list, and reads the response slowly.
    SlowReaders,
    /// Requests the large list and never reads the response.
    VanishedReaders,
    /// Writes 1 MB values, with a pause after each.
    Bursts,
    /// Writes `KEYS` keys, and deletes them with one request.
    Deletions,
    /// Watchers of a 100 kB value.
    Watchers,
    /// Many watchers of a small value.
    Crowd,
    /// Logs in with wrong passwords.
    Passwords,
    /// Keeps every core busy without sending requests, as a baseline for CPU contention alone.
    BusyCores,
}

impl Workload {
    pub fn named(name: &str) -> Result<Workload> {
        Ok(match name {
            "lists" => Workload::Lists,
            "slow" => Workload::SlowReaders,
            "vanished" => Workload::VanishedReaders,
            "bursts" => Workload::Bursts,
            "deletions" => Workload::Deletions,
            "watchers" => Workload::Watchers,
            "crowd" => Workload::Crowd,
            "passwords" => Workload::Passwords,
            "cores" => Workload::BusyCores,
            _ => bail!("unknown workload {name:?}"),
        })
    }

    /// How many concurrent clients run this workload.
    fn clients(self) -> usize {
        match self {
            Workload::Lists | Workload::Deletions => 9,
            Workload::SlowReaders | Workload::VanishedReaders => 36,
            Workload::Bursts | Workload::Passwords => 72,
            // Plus one client that writes the watched key.
            Workload::Watchers => 200 + 1,
            Workload::Crowd => 1_000 + 1,
            Workload::BusyCores => std::thread::available_parallelism().map_or(1, usize::from),
        }
    }

    /// Runs one client. Returns only if it cannot connect.
    async fn client(self, number: usize, cluster: &Cluster, counts: &Counts) -> Result<()> {
        let (node, api) = cluster.node_and_api(number);
        // These two workloads go through a local proxy that reads the responses slowly, or never.
        let address = match self {
            Workload::SlowReaders => Link::Slow.to(node).await?,
            Workload::VanishedReaders => Link::Dead.to(node).await?,
            _ => node,
        };
        let client = Client::new(address, api, &cluster.token).await?;
        let count = counts.of(format!("{self:?} {api:?}"));
        loop {
            match self.run_once(number, &client, &count).await {
                Ok(()) => {
                    count.served.fetch_add(1, Relaxed);
                }
                Err(error) => {
                    count.rejected.fetch_add(1, Relaxed);
                    count.first_error.get_or_init(|| format!("{error:#}"));
                }
            }
            if let Workload::Bursts = self {
                sleep(BURST_PAUSE).await;
            }
        }
    }

    /// Sends one request of this workload. `number` identifies the client.
    async fn run_once(self, number: usize, client: &Client, count: &Count) -> Result<()> {
        let prefix = format!("{self:?}/{number}/");
        match self {
            Workload::Lists | Workload::SlowReaders | Workload::VanishedReaders => {
                client.send(Operation::List("list/")).await
            }
            Workload::Bursts => client.send(Operation::Put(&prefix, 1_000_000)).await,
            // Store many keys with 3-byte values, and delete them all with one request.
            Workload::Deletions => {
                put_all(
                    client.kv(),
                    (0..KEYS).map(|index| format!("{prefix}{index}")),
                    3,
                )
                .await?;
                client.send(Operation::Delete(&prefix)).await
            }
            Workload::Watchers => write_or_watch("watched", 100_000, number, client, count).await,
            Workload::Crowd => write_or_watch("crowd", 256, number, client, count).await,
            Workload::Passwords => {
                // Vary the password, because Raftwerk caches failed logins and would skip the hash.
                let guess = format!("{prefix}{}", count.rejected.load(Relaxed));
                client.send(Operation::LogIn(&guess)).await
            }
            Workload::BusyCores => {
                std::thread::spawn(|| {
                    loop {
                        std::hint::spin_loop();
                    }
                });
                std::future::pending().await
            }
        }
    }
}

/// Client 0 writes a value of `bytes` bytes, and all others watch it.
async fn write_or_watch(
    key: &str,
    bytes: usize,
    number: usize,
    client: &Client,
    count: &Count,
) -> Result<()> {
    if number == 0 {
        sleep(WATCHED_PAUSE).await;
        return client.send(Operation::Put(key, bytes)).await;
    }
    let received = |bytes| {
        count.event_bytes.fetch_add(bytes, Relaxed);
    };
    client.send(Operation::Watch(key, &received)).await
}

/// Stores 20 MB. Half of it is in the first 1,000 keys, because that is the HTTP API's page limit.
pub async fn store_list(client: &Client) -> Result<()> {
    let key = |index| format!("list/{index:05}");
    put_all(client.kv(), (0..1_000).map(key), 10_000).await?;
    put_all(client.kv(), (1_000..KEYS).map(key), 500).await
}

/// Runs all clients of these workloads.
pub async fn run(workloads: Vec<Workload>, cluster: Cluster, counts: Counts) -> Result<()> {
    let mut clients = Vec::new();
    for workload in workloads {
        clients.extend(
            (0..workload.clients()).map(|number| workload.client(number, &cluster, &counts)),
        );
    }
    try_join_all(clients).await.map(drop)
}

/// Outcome counts per workload and API. They show whether the load was real: a node that rejects
/// every request does little work.
#[derive(Clone, Default)]
pub struct Counts(Arc<Mutex<BTreeMap<String, Arc<Count>>>>);

#[derive(Default)]
struct Count {
    served: AtomicUsize,
    rejected: AtomicUsize,
    event_bytes: AtomicUsize,
    first_error: OnceLock<String>,
}

impl Counts {
    fn of(&self, name: String) -> Arc<Count> {
        let mut all = self.0.lock().expect("no panic under this lock");
        Arc::clone(all.entry(name).or_default())
    }

    pub fn report(&self) -> Value {
        let all = self.0.lock().expect("no panic under this lock");
        let counts = all.iter().map(|(name, count)| {
            let count = json!({
                "served": count.served, "refused": count.rejected,
                "event_bytes": count.event_bytes, "first_refusal": count.first_error.get(),
            });
            (name.clone(), count)
        });
        Value::Object(counts.collect())
    }
}
