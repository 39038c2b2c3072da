//! Simulates apply latency: the state machine applies batches and loads snapshots over time.

use super::{Node, NodeMut, NodeRef};
use crate::node_events::NodeEvent;
use crate::queue::NEVER;
use crate::setup::HostModel;
use raftwerk_core::{Index, SnapshotMeta};
use raftwerk_node::node::ReplicaWork;

impl Node {
    /// When the current batch is done.
    pub fn apply_due(&self) -> u64 {
        self.apply_at
    }

    /// Queues the active snapshot for loading. Returns false if it is missing or corrupt.
    pub fn queue_snapshot_load(&mut self, meta: &SnapshotMeta) -> bool {
        let snapshot = self.disk.snapshot();
        self.loading = snapshot.filter(|snapshot| snapshot.meta == *meta).cloned();
        // It may have been corrupted after it was received.
        let corrupt = self.loading.take_if(|snapshot| !snapshot.is_intact());
        self.has_unloadable_snapshot |= corrupt.is_some();
        self.loading.is_some()
    }
}

impl NodeRef<'_> {
    /// The last index applied in this incarnation.
    pub fn applied(&self) -> u64 {
        self.replica().map_or(0, |replica| replica.applied().0)
    }

    /// The last index that the core has emitted for applying in this incarnation.
    pub fn last_emitted_index(&self) -> u64 {
        self.replica().map_or(0, |replica| replica.applicable().0)
    }

    /// Whether the state machine has entries to apply, and no snapshot to load.
    pub fn has_entries_to_apply(&self) -> bool {
        let installing = self
            .replica()
            .is_some_and(|replica| replica.is_installing());
        self.last_emitted_index() > self.applied() && !installing
    }
}

impl NodeMut<'_> {
    /// Starts the next batch if the state machine is idle and has work. Returns true if the batch
    /// takes no time and is therefore already done.
    pub fn begin_apply(&mut self, now: u64, model: &HostModel) -> bool {
        let applied = self.reborrow().applied();
        let is_batch_running = self.apply_batch_end > applied;
        if is_batch_running || self.has_unloadable_snapshot {
            return false;
        }
        self.apply_batch_end = match &self.loading {
            Some(snapshot) => snapshot.meta.last.index.0,
            None if self.reborrow().has_entries_to_apply() => self
                .reborrow()
                .last_emitted_index()
                .min(applied + model.apply_entries),
            None => return false,
        };
        let latency = self.apply_rng.within(model.apply_min, model.apply_max);
        self.apply_at = now + latency;
        self.apply_cause = 0;
        latency == 0
    }

    /// Completes the current batch of entries or, if a snapshot is queued, loads it instead.
    pub fn apply(&mut self, now: u64) {
        #[cfg(feature = "mutants")]
        let _mutant = self.host_mutant.map(crate::HostMutant::activate);
        self.apply_at = NEVER;
        let node = self.id;
        let now = self.time(now);
        let to = Index(self.apply_batch_end);
        let loading = self.loading.take();
        let Some((process, mut host)) = self.process_and_host() else {
            return;
        };
        let replica = &process[host.group];
        if let Some(apply_limiter) = host.apply_limiter() {
            apply_limiter.begin();
        }
        let Some(snapshot) = loading else {
            // No snapshot is queued, so apply entries. A replica that nevertheless waits for a
            // snapshot has hit a bug, which a check has already reported.
            if !replica.is_installing() {
                process.step(now, host.group, ReplicaWork::Apply(to), &mut host);
                // Entries that did not fit in the apply budget belong to the next batch.
                let limiter = host.apply_limiter();
                if limiter.is_some_and(|limiter| limiter.has_deferred_entries()) {
                    self.apply_batch_end = self.reborrow().applied();
                }
            }
            return;
        };
        // Decode the snapshot, let the checks verify it, and replace the store with it.
        let last = snapshot.meta.last.index.0;
        let checks = &mut *host.checks;
        let store = snapshot.load().unwrap_or_else(|err| {
            checks.on_unreadable(node, last, &err.to_string());
            replica.store().clone()
        });
        checks.on_installed(node, last, &store);
        checks
            .node_events
            .add(node, &store, || NodeEvent::Installed);
        if let Some(apply_limiter) = host.apply_limiter() {
            apply_limiter.drop_background_entry();
        }
        process.step(
            now,
            host.group,
            ReplicaWork::Install(store.into()),
            &mut host,
        );
    }
}
