//! The second phase: under the same faults, an operator splits, merges and removes ranges and takes
//! backups.
//!
//! Groups have independent revisions and key migration ends watches, so there is no single history
//! to check. Instead, each key has one writer, which knows the value that the key must have.

mod backups;
mod caller;
mod lease;
mod mirror;
mod operator;
mod progress;
mod writer;

use super::faults;
use crate::common::{Cluster, TIMEOUT, Workload};
use caller::Caller;
use progress::Progress;
use raftwerk_core::rng::Rng;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Ranges are created and removed within this prefix. `END` is its exclusive upper bound.
const PREFIX: &str = "k/";
const END: &str = "k0";
/// Each writer and the lease have a key under each of these prefixes, so they span most range
/// boundaries.
const PREFIXES: [&str; 4] = ["k/c", "k/j", "k/p", "k/w"];
/// The number of static keys under each prefix.
const STATIC_KEYS: usize = 10;
/// The run continues until each of these events has occurred.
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

/// State shared by the tasks of this phase.
struct SharedState {
    workload: Arc<Workload>,
    progress: Progress,
    counts: Mutex<BTreeMap<&'static str, u64>>,
}

impl SharedState {
    fn count(&self, event: &'static str) {
        *self.counts.lock().unwrap().entry(event).or_default() += 1;
    }

    fn missing_event(&self) -> Option<&'static str> {
        let counts = self.counts.lock().unwrap();
        REQUIRED
            .into_iter()
            .find(|event| !counts.contains_key(event))
    }
}

/// Seeds the keys, injects faults while the tasks run, then removes all ranges and checks that no
/// key was lost.
pub async fn run(cluster: &mut Cluster, random: &mut Rng, duration: Duration) {
    let shared = Arc::new(SharedState {
        workload: Workload::new(cluster),
        progress: Progress::new(),
        counts: Default::default(),
    });
    let node = cluster.ids()[0];
    // Keys that never change, so that every range has data to migrate.
    for prefix in PREFIXES {
        for number in 0..STATIC_KEYS {
            cluster
                .put_with_retry(node, &format!("{prefix}/ballast/{number}"), prefix)
                .await;
        }
    }
    // Give each writer's keys their first values.
    for writer in &shared.progress.writers {
        for (value, key) in writer.keys.iter().enumerate() {
            cluster.put_with_retry(node, key, &value.to_string()).await;
        }
    }
    let mut caller = || Caller::new(&shared, random.bits());
    let lease = lease::grant(&mut caller()).await;
    let key_count = cluster.all_keys(node).await.len();
    // Start the background tasks, each with its own client.
    let mut tasks = vec![
        tokio::spawn(lease::keep_alive(caller(), lease)),
        tokio::spawn(backups::take_and_verify(caller(), key_count)),
        tokio::spawn(operator::run(caller())),
    ];
    let writer_indexes = 0..shared.progress.writers.len();
    tasks.extend(writer_indexes.map(|index| tokio::spawn(writer::run(caller(), index))));
    let mirror = mirror::Mirror::start(caller());
    let mut final_caller = caller();

    let start = Instant::now();
    // Inject faults until the time is up and every required event has occurred.
    let mut round = Vec::new();
    loop {
        if start.elapsed() > duration {
            let Some(event) = shared.missing_event() else {
                break;
            };
            assert!(
                start.elapsed() < duration + 3 * TIMEOUT,
                "this required event never occurred: {event}"
            );
        }
        if round.is_empty() {
            round = faults::shuffled(random);
        }
        let fault = round.pop().unwrap();
        let has_ranges = true;
        faults::inject(cluster, &shared.workload, random, fault, has_ranges).await;
        shared.count("faults");
        shared.progress.all_keys_are_written().await;
        if let Some(finished) = tasks.iter_mut().find(|task| task.is_finished()) {
            panic!("a task has ended early: {:?}", finished.await);
        }
    }

    shared.workload.stop();
    for task in tasks {
        task.await.unwrap();
    }
    mirror.finish(&mut final_caller).await;
    // Migrating everything back to `main` must not change any key.
    let before = cluster.all_keys(cluster.ids()[0]).await;
    operator::remove_all(&mut final_caller).await;
    for node in cluster.ids() {
        assert_eq!(cluster.all_keys(node).await, before, "at node {node}");
    }
    assert_eq!(before.len(), key_count);
    // The lease has one key under each prefix.
    lease::revoke(&mut final_caller, lease).await;
    let remaining = cluster.all_keys(cluster.ids()[0]).await;
    assert_eq!(remaining.len(), key_count - PREFIXES.len());
    let digests = cluster.digests().await;
    assert!(
        digests.iter().all(|digest| *digest == digests[0]),
        "{digests:?}"
    );
    println!("{:#?}", shared.counts.lock().unwrap());
}
