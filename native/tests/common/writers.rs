//! The default traffic of a workload. It checks that no acknowledged write is lost or applied twice.

use super::{Client, Cluster, Worker, Workload, sleep_up_to_ms};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::sleep;

const WRITERS: u64 = 3;
const SESSIONS: u64 = 2;
const SEED: u64 = 0x5eed_0001;

/// The state in which a worker's acknowledged writes must have left a key.
struct Expected {
    key: String,
    value: String,
    /// How many times the key was written.
    version: u64,
}

/// Workers that send each write to a random node.
pub struct Writers {
    workload: Arc<Workload>,
    tasks: Vec<JoinHandle<Vec<Expected>>>,
}

impl Writers {
    /// Starts workers that write as fast as they can.
    pub fn start(cluster: &Cluster) -> Writers {
        Writers::with_pause(cluster, Duration::ZERO)
    }

    /// Starts workers that pause after each write. Without pauses they use every core, which slows a
    /// long test and all that run beside it.
    pub fn with_pause(cluster: &Cluster, pause: Duration) -> Writers {
        let workload = Workload::new(cluster);
        let worker = |id| workload.worker(SEED ^ id);
        let plain = (1..=WRITERS).map(|id| tokio::spawn(write_new_keys(worker(id), id, pause)));
        let sessions =
            (1..=SESSIONS).map(|id| tokio::spawn(increment(worker(100 + id), id, pause)));
        let tasks = plain.chain(sessions).collect();
        Writers { workload, tasks }
    }

    pub async fn wait_for_writes(&self, count: u64) {
        self.workload.wait_for_writes(count).await;
    }

    /// Stops the workers. Every node must have applied each acknowledged write exactly once, and all
    /// nodes must have the same digest.
    pub async fn finish(self, cluster: &Cluster) {
        self.workload.stop();
        let mut expected = Vec::new();
        for task in self.tasks {
            expected.extend(task.await.unwrap());
        }
        cluster.leader().await;
        for id in cluster.ids() {
            let items = cluster.all_keys(id).await;
            for Expected {
                key,
                value,
                version,
            } in &expected
            {
                let found = items.get(key).map(|item| (&item.value, item.version));
                assert_eq!(found, Some((value, *version)), "{key} at node {id}");
            }
        }
        let digests = cluster.digests().await;
        assert!(
            digests.iter().all(|digest| *digest == digests[0]),
            "{digests:?}"
        );
    }
}

/// Writes the keys `wID/000000`, `wID/000001` and so on, without retries.
async fn write_new_keys(mut worker: Worker, id: u64, pause: Duration) -> Vec<Expected> {
    let mut expected = Vec::new();
    let mut number = 0;
    while worker.workload.is_running() {
        let key = format!("w{id}/{number:06}");
        let value = "v".repeat(worker.random.below(300) as usize) + &number.to_string();
        if try_put(worker.any_node(), &mut worker, &key, &value).await {
            expected.push(Expected {
                key,
                value,
                version: 1,
            });
        }
        number += 1;
        sleep(pause).await;
    }
    expected
}

/// Counts up in the key `sID`, retrying each write in a session until it is acknowledged.
async fn increment(mut worker: Worker, id: u64, pause: Duration) -> Vec<Expected> {
    let session = loop {
        match worker.any_node().try_open_session().await {
            Some(session) => break session,
            None => sleep_up_to_ms(&mut worker.random, 20).await,
        }
    };
    // With `prev`, the session has to cache the previous value for retries.
    let key = format!("s{id}?prev");
    let mut count = 0;
    while worker.workload.is_running() {
        count += 1;
        loop {
            let client = worker.any_node().with_session(session, count);
            if try_put(client, &mut worker, &key, &count.to_string()).await {
                break;
            }
        }
        sleep(pause).await;
    }
    vec![Expected {
        key: format!("s{id}"),
        value: count.to_string(),
        version: count,
    }]
}

/// Returns whether the write was acknowledged, and backs off if not.
async fn try_put(client: Client, worker: &mut Worker, key: &str, value: &str) -> bool {
    let sent = client.try_put(&format!("/v1/kv/{key}"), value);
    let status = sent.await.map(|response| response.status.as_u16());
    match status {
        Ok(200) => worker.workload.acknowledge(),
        Ok(503 | 504) | Err(_) => sleep_up_to_ms(&mut worker.random, 20).await,
        Ok(other) => panic!("{key}={value}: {other}"),
    }
    status == Ok(200)
}
