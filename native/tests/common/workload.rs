//! Background traffic that continues while a test injects faults.
//!
//! The workload tracks endpoints and progress. What its workers send, and how the results are checked,
//! is up to the test; [`Writers`](super::Writers) is the default.

use super::{Client, Cluster, wait_for};
use raftwerk_core::rng::Rng;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// State shared by a test and its workers.
#[derive(Default)]
pub struct Workload {
    urls: Mutex<Vec<String>>,
    next_value: AtomicU64,
    acknowledged: AtomicU64,
    stopped: AtomicBool,
}

impl Workload {
    pub fn new(cluster: &Cluster) -> Arc<Workload> {
        let workload = Workload::default();
        workload.set_endpoints(cluster);
        Arc::new(workload)
    }

    /// Updates the endpoints after a membership change.
    pub fn set_endpoints(&self, cluster: &Cluster) {
        let urls = cluster.ids().into_iter().map(|id| cluster.client(id).url);
        *self.urls.lock().unwrap() = urls.collect();
    }

    fn random_endpoint(&self, random: &mut Rng) -> String {
        let urls = self.urls.lock().unwrap();
        urls[random.below(urls.len() as u64) as usize].clone()
    }

    pub fn worker(self: &Arc<Self>, seed: u64) -> Worker {
        let mut random = Rng::new(seed);
        Worker {
            workload: Arc::clone(self),
            client: Client::new(&self.random_endpoint(&mut random)),
            random,
        }
    }

    pub fn unique_value(&self) -> u64 {
        self.next_value.fetch_add(1, SeqCst)
    }

    /// Counts an acknowledged write.
    pub fn acknowledge(&self) {
        self.acknowledged.fetch_add(1, SeqCst);
    }

    /// Waits until `count` more writes are acknowledged. The timeout applies to each write, so a slow
    /// machine passes and a stalled cluster fails.
    pub async fn wait_for_writes(&self, count: u64) {
        let start = self.acknowledged.load(SeqCst);
        for goal in start + 1..=start + count {
            let reached = async || self.acknowledged.load(SeqCst) >= goal;
            wait_for("another write is acknowledged", reached).await;
        }
    }

    pub fn is_running(&self) -> bool {
        !self.stopped.load(SeqCst)
    }

    pub fn stop(&self) {
        self.stopped.store(true, SeqCst);
    }
}

/// One task of a workload, connected to one node at a time.
pub struct Worker {
    pub workload: Arc<Workload>,
    pub client: Client,
    pub random: Rng,
}

impl Worker {
    /// Returns a client of a random node that reuses this worker's HTTP connections.
    pub fn any_node(&mut self) -> Client {
        let url = self.workload.random_endpoint(&mut self.random);
        self.client.with_url(&url)
    }

    /// Drops the connections, switches to a random node and backs off.
    pub async fn fail_over(&mut self) {
        self.client = Client::new(&self.workload.random_endpoint(&mut self.random));
        sleep_up_to_ms(&mut self.random, 40).await;
    }
}

pub async fn sleep_up_to_ms(random: &mut Rng, max_ms: u64) {
    tokio::time::sleep(Duration::from_millis(random.below(max_ms))).await;
}
