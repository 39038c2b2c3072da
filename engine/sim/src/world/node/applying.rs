//! Simulates apply latency: the state machine applies batches and loads snapshots over time.

use super::{Node, NodeMut, NodeRef};
use crate::base::queue::NEVER;
use crate::base::setup::HostModel;
use crate::world::node_events::NodeEvent;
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

    /// The last committed index that the Raft core has handed to the state machine since the node
    /// last started. The state machine may not have applied it yet.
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
    /// Starts the next batch if the state machine is idle and has work. A batch is either a
    /// snapshot to load or up to `model.apply_entries` entries. Returns true if the batch takes no
    /// simulated time, in which case the caller must complete it at once with
    /// [`apply`](Self::apply).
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
        // No trace event is known yet as this batch's cause. `GroupMut::attribute_causes` sets it.
        self.apply_cause = crate::base::cause::NO_CAUSE;
        latency == 0
    }

    /// Completes the current batch of entries or, if a snapshot is queued, loads it instead.
    pub fn apply(&mut self, now: u64) {
        #[cfg(feature = "mutants")]
        let _mutant = self
            .host_mutant
            .map(crate::base::setup::HostMutant::activate);
        self.apply_at = NEVER;
        let node = self.id;
        let now = self.time(now);
        let batch_end = Index(self.apply_batch_end);
        let queued_snapshot = self.loading.take();
        let Some((process, mut host)) = self.process_and_host() else {
            return;
        };
        let replica = &process[host.group];
        if let Some(apply_limiter) = host.apply_limiter() {
            apply_limiter.begin_iteration();
        }
        let Some(snapshot) = queued_snapshot else {
            // No snapshot is queued, so apply entries. If the replica nevertheless waits for a
            // snapshot, that snapshot could not be queued, and no entry may be applied without it.
            if !replica.is_installing() {
                process.step(now, host.group, ReplicaWork::Apply(batch_end), &mut host);
                // The limiter bounds the work of one batch. If it has deferred some entries, end
                // the batch before them, so that they become part of the next batch.
                let limiter = host.apply_limiter();
                if limiter.is_some_and(|limiter| limiter.has_deferred_entries()) {
                    self.apply_batch_end = self.reborrow().applied();
                }
            }
            return;
        };
        // Decode the snapshot, let the checks verify it, and replace the store with it.
        let snapshot_index = snapshot.meta.last.index.0;
        let checks = &mut *host.checks;
        let store = snapshot.load().unwrap_or_else(|err| {
            // This fails the run, so the old store is only a placeholder.
            checks.on_unreadable(node, snapshot_index, &err.to_string());
            replica.store().clone()
        });
        let store = store.with_capacities(replica.store().capacities());
        checks.on_installed(node, snapshot_index, &store);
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
