//! Closed-loop clients: each has its own connection and sends its next request when the last
//! completes.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use etcd_client::{Client, GetOptions, KvClient, Txn, TxnOp};
use futures_util::future::try_join_all;
use serde_json::{Value, json};

use crate::latencies::report;

/// The number of distinct keys.
const KEYS: usize = 10_000;

/// Puts in one transaction; etcd allows 128.
const BATCH: usize = 100;

/// Opens `count` connections, spread round-robin over the nodes.
pub async fn connect(nodes: &[SocketAddr], count: usize) -> Result<Vec<Client>> {
    let connections = nodes.iter().cycle().take(count).map(async |node| {
        let mut client = crate::secure::connect(*node).await?;
        // The client connects lazily, so send a request now.
        let local = GetOptions::new().with_serializable();
        client.get("bench/none", Some(local)).await?;
        Ok(client)
    });
    try_join_all(connections).await
}

/// Runs each caller's request in a loop for `time`. The first error ends the run.
pub async fn repeat<F>(callers: impl Iterator<Item = F>, time: Duration) -> Result<Value>
where
    F: AsyncFnMut() -> Result<()>,
{
    let started_at = Instant::now();
    let callers = callers.map(async |mut request| {
        let mut latencies = Vec::new();
        while started_at.elapsed() < time {
            let sent = Instant::now();
            request().await?;
            latencies.push(sent.elapsed());
        }
        anyhow::Ok(latencies)
    });
    let latencies = try_join_all(callers).await?;
    report(latencies.concat(), started_at.elapsed())
}

/// Each client puts values of `bytes` bytes in a loop.
pub async fn write(clients: Vec<Client>, bytes: usize, time: Duration) -> Result<Value> {
    let callers = with_keys(clients).map(|(mut client, mut keys)| {
        async move || {
            client.put(keys(), vec![b'x'; bytes], None).await?;
            Ok(())
        }
    });
    repeat(callers, time).await
}

/// Reads what [`fill`] or [`write`] has stored.
pub async fn read(clients: Vec<Client>, time: Duration) -> Result<Value> {
    let callers = with_keys(clients).map(|(mut client, mut keys)| {
        async move || {
            let found = client.get(keys(), None).await?;
            ensure!(found.count() == 1, "a key is missing; fill the store first");
            Ok(())
        }
    });
    repeat(callers, time).await
}

/// Writes `count` keys with 256-byte values.
pub async fn fill(clients: Vec<Client>, count: usize) -> Result<Value> {
    let shares = clients.iter().enumerate().map(|(first, client)| {
        let keys = (first..count).step_by(clients.len()).map(key);
        put_all(client.kv_client(), keys, 256)
    });
    try_join_all(shares).await?;
    Ok(json!({"answered": count}))
}

/// Writes a value of `bytes` bytes to each key, in batched transactions.
pub async fn put_all(
    mut client: KvClient,
    keys: impl Iterator<Item = String>,
    bytes: usize,
) -> Result<()> {
    let mut puts = keys.map(|key| TxnOp::put(key, vec![b'x'; bytes], None));
    loop {
        let batch = Vec::from_iter(puts.by_ref().take(BATCH));
        if batch.is_empty() {
            return Ok(());
        }
        client.txn(Txn::new().and_then(batch)).await?;
    }
}

/// Pairs each client with a key generator. Together, the clients cycle through all keys.
fn with_keys(clients: Vec<Client>) -> impl Iterator<Item = (Client, impl FnMut() -> String)> {
    let step = clients.len();
    clients
        .into_iter()
        .zip(0..)
        .map(move |(client, mut index)| {
            let next = move || {
                index = (index + step) % KEYS;
                key(index)
            };
            (client, next)
        })
}

/// The same keys as `raftwerk bench`. They are scattered, because ascending keys are a tree's best
/// case.
fn key(number: usize) -> String {
    // Knuth's multiplicative hash permutes the 32-bit numbers.
    format!("bench/{:010}", (number as u32).wrapping_mul(2_654_435_761))
}
