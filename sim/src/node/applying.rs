//! Simulates apply latency: the state machine applies batches and loads snapshots over time.

use super::{Node, NodeMut, NodeRef};
use crate::node_events::NodeEvent;
use crate::queue::NEVER;
use crate::setup::HostModel;
use raftwerk_core::{Index, SnapshotMeta};
use raftwerk_node::node::Step;

impl Node {
    /// When the current batch is done.
    pub fn apply_due(&self) -> u64 {
        self.apply_at
    }

    /// Queues the active snapshot for loading. Returns false if it is missing or corrupt.
    pub fn hand_out_snapshot(&mut self, meta: &SnapshotMeta) -> bool {
        let snapshot = self.disk.snapshot();
        self.loading = snapshot.filter(|one| one.meta == *meta).cloned();
        // It may have been corrupted after it was received.
        self.spoiled |= self.loading.take_if(|one| !one.is_whole()).is_some();
        self.loading.is_some()
    }
}

impl NodeRef<'_> {
    /// The last index applied in this incarnation.
    pub fn applied(&self) -> u64 {
        self.replica().map_or(0, |one| one.applied().0)
    }

    /// The last index that the core has emitted for applying in this incarnation.
    pub fn given(&self) -> u64 {
        self.replica().map_or(0, |one| one.applicable().0)
    }

    /// Whether the state machine has entries to apply, and no snapshot to load.
    pub fn is_at_work(&self) -> bool {
        let installing = self.replica().is_some_and(|one| one.is_installing());
        self.given() > self.applied() && !installing
    }
}

impl NodeMut<'_> {
    /// Starts the next batch if the state machine is idle and has work. Returns true if the batch
    /// takes no time and is therefore already done.
    pub fn begin_apply(&mut self, now: u64, model: &HostModel) -> bool {
        let applied = self.view().applied();
        if self.applying > applied || self.spoiled {
            return false;
        }
        self.applying = match &self.loading {
            Some(snapshot) => snapshot.meta.last.index.0,
            None if self.view().is_at_work() => {
                self.view().given().min(applied + model.apply_entries)
            }
            None => return false,
        };
        let takes = self.pace.within(model.apply_min, model.apply_max);
        (self.apply_at, self.apply_cause) = (now + takes, 0);
        takes == 0
    }

    /// Completes the current batch or snapshot load.
    pub fn apply(&mut self, now: u64) {
        #[cfg(feature = "sabotage")]
        let _mutant = self.host_mutant.map(crate::HostMutant::activate);
        self.apply_at = NEVER;
        let (node, now, to) = (self.id, self.time(now), Index(self.applying));
        let loading = self.loading.take();
        let Some((process, mut host)) = self.hosted() else {
            return;
        };
        let replica = &process[host.group];
        if let Some(apply_limiter) = host.apply_limiter() {
            apply_limiter.begin();
        }
        let Some(snapshot) = loading else {
            // Otherwise the snapshot to install is missing, which a check has reported.
            if !replica.is_installing() {
                process.step(now, host.group, Step::Apply(to), &mut host);
                // Entries that the host deferred belong to the next batch.
                if host.apply_limiter().is_some_and(|it| it.is_executing()) {
                    self.applying = self.view().applied();
                }
            }
            return;
        };
        let last = snapshot.meta.last.index.0;
        let checks = &mut *host.checks;
        let store = snapshot.load().unwrap_or_else(|why| {
            checks.on_unreadable(node, last, &why.to_string());
            replica.store().clone()
        });
        checks.on_installed(node, last, &store);
        checks
            .node_events
            .add(node, &store, || NodeEvent::Installed);
        if let Some(apply_limiter) = host.apply_limiter() {
            apply_limiter.forget();
        }
        process.step(now, host.group, Step::Install(store.into()), &mut host);
    }
}
