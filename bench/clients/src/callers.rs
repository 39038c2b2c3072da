//! Callers that each have a connection, and send their next request when the last one is answered.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use etcd_client::{Client, GetOptions, KvClient, Txn, TxnOp};
use futures_util::future::try_join_all;
use serde_json::{Value, json};

use crate::latencies::report;

/// Different keys that are written and read.
const KEYS: usize = 10_000;

/// Puts in one transaction; etcd allows 128.
const BATCH: usize = 100;

/// Connects to one node after the other.
pub async fn connect(nodes: &[SocketAddr], count: usize) -> Result<Vec<Client>> {
    let connections = nodes.iter().cycle().take(count).map(async |node| {
        let mut client = crate::secure::connect(*node).await?;
        // Only a request opens the connection.
        let local = GetOptions::new().with_serializable();
        client.get("bench/none", Some(local)).await?;
        Ok(client)
    });
    try_join_all(connections).await
}

/// Lets each caller repeat its request until the time is over. The first error ends the run.
pub async fn repeat<F>(callers: impl Iterator<Item = F>, time: Duration) -> Result<Value>
where
    F: AsyncFnMut() -> Result<()>,
{
    let began = Instant::now();
    let callers = callers.map(async |mut request| {
        let mut latencies = Vec::new();
        while began.elapsed() < time {
            let sent = Instant::now();
            request().await?;
            latencies.push(sent.elapsed());
        }
        anyhow::Ok(latencies)
    });
    let latencies = try_join_all(callers).await?;
    report(latencies.concat(), began.elapsed())
}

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

/// Stores this many keys with values of 256 bytes.
pub async fn fill(clients: Vec<Client>, count: usize) -> Result<Value> {
    let shares = clients.iter().enumerate().map(|(first, client)| {
        let keys = (first..count).step_by(clients.len()).map(key);
        put_all(client.kv_client(), keys, 256)
    });
    try_join_all(shares).await?;
    Ok(json!({"answered": count}))
}

/// Gives each key a value of this length, in transactions.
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

/// Each client with a function that returns its next key. Together they use all keys in turn.
fn with_keys(clients: Vec<Client>) -> impl Iterator<Item = (Client, impl FnMut() -> String)> {
    let step = clients.len();
    clients.into_iter().zip(0..).map(move |(client, mut at)| {
        let next = move || {
            at = (at + step) % KEYS;
            key(at)
        };
        (client, next)
    })
}

/// The keys of `raftwerk bench`. They are scattered, since ascending keys are the easiest case for a tree.
fn key(number: usize) -> String {
    format!("bench/{:010}", (number as u32).wrapping_mul(2_654_435_761))
}
