//! The second half of a storm. Under the same faults, an operator splits, merges and removes ranges,
//! and takes backups.
//!
//! Groups share no revisions, and a hand-over ends watches, so no one history can explain the answers.
//! Instead each key has one writer, which knows what the key must hold.

mod backups;
mod caller;
mod lease;
mod ledger;
mod mirror;
mod operator;
mod writer;

use super::faults;
use crate::common::{Cluster, TIMEOUT, Workload};
use caller::Caller;
use ledger::Ledger;
use raftwerk_core::rng::Rng;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Ranges come and go among the keys with this prefix; `END` is the first key after them.
const PREFIX: &str = "k/";
const END: &str = "k0";
/// Writers and the lease have a key below each of these, so they are on both sides of most borders.
const PARTS: [&str; 4] = ["k/c", "k/j", "k/p", "k/w"];
/// Keys below each part that nobody changes.
const BALLAST: usize = 10;
/// A run goes on until each of these has happened.
const REQUIRED: [&str; 9] = [
    "add",
    "split",
    "merge",
    "remove",
    "abort",
    "restored backups",
    "renewals seen in another group",
    "sessions that a migration ended",
    "watches that ended as compacted",
];

/// What the tasks of this half share.
struct Scene {
    workload: Arc<Workload>,
    ledger: Ledger,
    counts: Mutex<BTreeMap<&'static str, u64>>,
}

impl Scene {
    fn count(&self, what: &'static str) {
        *self.counts.lock().unwrap().entry(what).or_default() += 1;
    }

    fn lacks(&self) -> Option<&'static str> {
        let counts = self.counts.lock().unwrap();
        REQUIRED.into_iter().find(|what| !counts.contains_key(what))
    }
}

pub async fn run(cluster: &mut Cluster, random: &mut Rng, length: Duration) {
    let scene = Arc::new(Scene {
        workload: Workload::new(cluster),
        ledger: Ledger::new(),
        counts: Default::default(),
    });
    let node = cluster.ids()[0];
    for part in PARTS {
        for number in 0..BALLAST {
            cluster
                .put_with_retry(node, &format!("{part}/ballast/{number}"), part)
                .await;
        }
    }
    for chain in &scene.ledger.chains {
        for (value, key) in chain.keys.iter().enumerate() {
            cluster.put_with_retry(node, key, &value.to_string()).await;
        }
    }
    let mut caller = || Caller::new(&scene, random.bits());
    let lease = lease::grant(&mut caller()).await;
    let keys = cluster.all_keys(node).await.len();
    let mut tasks = vec![
        tokio::spawn(lease::keep(caller(), lease)),
        tokio::spawn(backups::take(caller(), keys)),
        tokio::spawn(operator::run(caller())),
    ];
    let writers = 0..scene.ledger.chains.len();
    tasks.extend(writers.map(|chain| tokio::spawn(writer::run(caller(), chain))));
    let mirror = mirror::Mirror::start(caller());
    let mut last = caller();

    let (start, mut round) = (Instant::now(), Vec::new());
    loop {
        if start.elapsed() > length {
            let Some(what) = scene.lacks() else { break };
            assert!(
                start.elapsed() < length + 3 * TIMEOUT,
                "there is no: {what}"
            );
        }
        if round.is_empty() {
            round = faults::shuffled(random);
        }
        faults::inflict(cluster, &scene.workload, random, round.pop().unwrap(), true).await;
        scene.count("faults");
        scene.ledger.all_keys_are_written().await;
        if let Some(ended) = tasks.iter_mut().find(|task| task.is_finished()) {
            panic!("a task has ended early: {:?}", ended.await);
        }
    }

    scene.workload.stop();
    for task in tasks {
        task.await.unwrap();
    }
    mirror.finish(&mut last).await;
    let before = cluster.all_keys(cluster.ids()[0]).await;
    operator::remove_all(&mut last).await;
    for node in cluster.ids() {
        assert_eq!(cluster.all_keys(node).await, before, "at node {node}");
    }
    assert_eq!(before.len(), keys);
    lease::revoke(&mut last, lease).await;
    let left = cluster.all_keys(cluster.ids()[0]).await;
    assert_eq!(left.len(), keys - PARTS.len());
    let digests = cluster.digests().await;
    assert!(digests.iter().all(|one| *one == digests[0]), "{digests:?}");
    println!("{:#?}", scene.counts.lock().unwrap());
}
