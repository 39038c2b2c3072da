//! The workload of a Kubernetes API server: watched conditional updates, and paginated lists.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use etcd_client::{Client, Compare, CompareOp, GetOptions, Txn, TxnOp, WatchOptions, WatchStream};
use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::callers::{put_all, repeat};
use crate::latencies::report;

const OBJECTS: usize = 10_000;
const OBJECT_BYTES: usize = 2_000;

/// All objects lie between these keys.
const FIRST: &str = "/registry/";
const END: &str = "/registry0";

/// Each kind of object has a prefix, which each API server watches.
const KINDS: usize = 250;
const WATCHERS_PER_KIND: usize = 4;

/// The page size that `kubectl` and the controllers request.
const PAGE_KEYS: i64 = 500;

/// How long to wait for outstanding events after the last update.
const EVENT_TIMEOUT: Duration = Duration::from_secs(30);

fn prefix(kind: usize) -> String {
    format!("{FIRST}kind-{kind}/")
}

pub async fn store(client: Client) -> Result<Value> {
    let keys = (0..OBJECTS).map(|index| format!("{}default/object-{index}", prefix(index % KINDS)));
    put_all(client.kv_client(), keys, OBJECT_BYTES).await?;
    Ok(json!({"answered": OBJECTS}))
}

/// Each caller updates its own share of the objects. An object starts with its send time, from
/// which the watchers compute the event latency.
pub async fn update(mut clients: Vec<Client>, time: Duration) -> Result<Value> {
    let started_at = Instant::now();
    let event_latencies = RefCell::new(Vec::new());
    let all = GetOptions::new().with_range(END).with_keys_only();
    let objects = clients[0].get(FIRST, Some(all)).await?.take_kvs();
    ensure!(objects.len() == OBJECTS, "store the objects first");
    // Open the watches first, spread over the clients, so that they see every update.
    let watches = (0..KINDS * WATCHERS_PER_KIND)
        .zip(clients.iter().cycle())
        .map(|(index, client)| open_watch(client, index / WATCHERS_PER_KIND));
    let watches = try_join_all(watches).await?.into_iter();
    let watchers = watches.map(|watch| receive(watch, started_at, &event_latencies));

    let count = clients.len();
    let callers = clients.into_iter().zip(0..).map(|(mut client, first)| {
        // Caller number `first` gets every `count`-th object, with the revision that it expects.
        let assigned = objects.iter().skip(first).step_by(count);
        let mut assigned = Vec::from_iter(
            assigned
                .map(|stored_object| (stored_object.key().to_vec(), stored_object.mod_revision())),
        );
        // Start each caller at a different point of its list, so that they update different kinds.
        let mut index = first * assigned.len() / count;
        async move || {
            index = (index + 1) % assigned.len();
            let (key, revision) = &mut assigned[index];
            *revision = replace(&mut client, key, *revision, started_at.elapsed()).await?;
            Ok(())
        }
    });
    // Run the updates, and then wait until every watcher has received every event.
    let updates = async {
        let mut result = repeat(callers, time).await?;
        // `answered` is the number of completed requests.
        let updates = result["answered"].as_u64().context("a count")? as usize;
        let delivered = async {
            while event_latencies.borrow().len() != updates * WATCHERS_PER_KIND {
                sleep(Duration::from_millis(10)).await;
            }
        };
        let delivered = timeout(EVENT_TIMEOUT, delivered).await;
        delivered.context("the watchers did not receive each event exactly once")?;
        result["event_p99_ms"] = report(event_latencies.take(), time)?["p99_ms"].take();
        Ok(result)
    };
    tokio::select! {
        result = updates => result,
        Err(error) = try_join_all(watchers) => Err(error),
    }
}

async fn open_watch(client: &Client, kind: usize) -> Result<WatchStream> {
    let options = WatchOptions::new().with_prefix().with_prev_key();
    let mut watches = client.watch_client();
    let mut watch = watches.watch(prefix(kind), Some(options)).await?;
    let first = watch.message().await?;
    let is_open = first.is_some_and(|first| first.created() && !first.canceled());
    ensure!(is_open, "a watch was refused");
    Ok(watch)
}

/// Records the latency of each event. Returns only on error.
async fn receive(
    mut watch: WatchStream,
    started_at: Instant,
    event_latencies: &RefCell<Vec<Duration>>,
) -> Result<()> {
    loop {
        let response = watch.message().await?.context("a watch has ended")?;
        ensure!(!response.canceled(), "a watch was cancelled");
        for event in response.events() {
            ensure!(event.prev_kv().is_some(), "an event lacks the old object");
            let sent = event.kv().and_then(|object| object.value().first_chunk());
            let sent = u64::from_le_bytes(*sent.context("an event lacks its object")?);
            let latency = started_at.elapsed() - Duration::from_micros(sent);
            event_latencies.borrow_mut().push(latency);
        }
    }
}

/// The transaction with which Kubernetes updates an object. Returns the new revision.
async fn replace(client: &mut Client, key: &[u8], revision: i64, now: Duration) -> Result<i64> {
    let mut object = vec![b'x'; OBJECT_BYTES];
    object[..8].copy_from_slice(&(now.as_micros() as u64).to_le_bytes());
    let txn = Txn::new()
        .when([Compare::mod_revision(key, CompareOp::Equal, revision)])
        .and_then([TxnOp::put(key, object, None)])
        .or_else([TxnOp::get(key, None)]);
    let response = client.txn(txn).await?;
    ensure!(response.succeeded(), "another client has changed an object");
    Ok(response.header().context("no header")?.revision())
}

/// Each caller lists all objects in a loop. A complete list counts as one request.
pub async fn list(clients: Vec<Client>, time: Duration) -> Result<Value> {
    let callers = clients.into_iter();
    repeat(
        callers.map(|mut client| async move || list_once(&mut client).await),
        time,
    )
    .await
}

/// Lists all objects page by page, at the revision of the first page.
async fn list_once(client: &mut Client) -> Result<()> {
    let mut from = FIRST.as_bytes().to_vec();
    // 0 requests the latest revision.
    let mut revision = 0;
    let mut count = 0;
    while count < OBJECTS {
        let options = GetOptions::new().with_range(END).with_limit(PAGE_KEYS);
        let options = options.with_revision(revision);
        let page = client.get(from, Some(options)).await?;
        let last = page.kvs().last().context("objects are missing")?;
        // The next page starts at the smallest key after the last one.
        from = [last.key(), &[0]].concat();
        count += page.kvs().len();
        ensure!(page.more() == (count < OBJECTS), "a list has a wrong end");
        if revision == 0 {
            revision = page.header().context("no header")?.revision();
            // A real cluster is never idle, so make the remaining pages read a past revision.
            client.put("/heartbeat", "", None).await?;
        }
    }
    Ok(())
}
