//! Lets a laboratory put real files beneath the simulated disks.
//!
//! A simulated disk still decides when a write is reported as synced. The laboratory sees what is
//! waiting, and puts it into its files before that time. After a crash, it starts the node from what
//! those files hold.

use super::World;
use crate::checks::{Check, Violation};
use crate::intervention::Intervention;
use crate::snapshot::Snapshot;
use raftwerk_core::{Durable, LogId, SnapshotMeta, Write};
use raftwerk_kv::Store;
use raftwerk_node::Input;
use raftwerk_wire::view::NodeCondition;
use std::sync::Arc;

/// The snapshots of a node that need a file, each with its encoded store.
#[derive(Debug)]
pub struct SnapshotFiles<'a> {
    /// The last entry of the one in force.
    pub in_force: Option<LogId>,
    /// The node's own, while it is being written.
    pub own: Option<(&'a SnapshotMeta, &'a [u8])>,
    /// Those that were received completely, and are neither in force nor discarded.
    pub received: Vec<(&'a SnapshotMeta, &'a [u8])>,
}

/// All functions panic if there is no such node.
impl World {
    /// What the disk of a node has reported as synced.
    #[must_use]
    pub fn synced(&self, node: u64) -> Durable {
        self.nodes[node as usize - 1].disk.device().read()
    }

    /// The writes that it has not reported yet, oldest first.
    pub fn unsynced(&self, node: u64) -> impl Iterator<Item = &Write> {
        self.nodes[node as usize - 1].disk.unsynced()
    }

    /// It reports none of them before this time.
    #[must_use]
    pub fn sync_due(&self, node: u64) -> u64 {
        self.nodes[node as usize - 1].sync_due()
    }

    /// The snapshots of a node. Each appears here in an earlier event than its report.
    #[must_use]
    pub fn snapshot_files(&self, node: u64) -> SnapshotFiles<'_> {
        fn file(snapshot: &Arc<Snapshot>) -> (&SnapshotMeta, &[u8]) {
            (&snapshot.meta, &snapshot.bytes)
        }
        let node = &self.nodes[node as usize - 1];
        let (own, received) = node.snapshots.unsynced();
        let staged = node.disk.device().staged.iter();
        SnapshotFiles {
            in_force: node.disk.snapshot().map(|snapshot| snapshot.meta.last),
            own: own.map(file),
            received: staged.chain(received).map(file).collect(),
        }
    }

    /// Starts a crashed node at a time, from this content instead of its simulated disk. `store` is
    /// the one in its snapshot, and `applied` its record of what it had applied.
    pub fn restart_from(
        &mut self,
        node: u64,
        at: u64,
        durable: Durable,
        store: &Store,
        applied: Option<LogId>,
    ) {
        let disk = &mut self.nodes[node as usize - 1].disk;
        disk.restore(durable, store);
        disk.applied = applied;
        let restarted = self.act_at(&Intervention::Restart(node), at);
        restarted.expect("the node has crashed");
        self.check_disks_from(1);
    }

    /// Replaces the simulated disk of a replica that is about to start.
    pub fn restore_disk(
        &mut self,
        node: u64,
        durable: Durable,
        store: &Store,
        applied: Option<LogId>,
    ) {
        let disk = &mut self.nodes[node as usize - 1].disk;
        disk.restore(durable, store);
        disk.applied = applied;
        self.check_disks_from(1);
    }

    /// The log of a node has begun to use its reserve, or has restored it.
    pub fn set_disk_low(&mut self, node: u64, low: bool) {
        let at = node as usize - 1;
        let node = &mut self.nodes[at];
        let was_low = std::mem::replace(&mut node.disk.uses_reserve, low);
        if low && !was_low && node.condition == NodeCondition::Up && node.busy_until.is_none() {
            self.begin(self.now);
            self.feed(at, 0, Input::DiskFull);
            self.settle();
        }
    }

    /// Reports that the files of a node have not kept what was reported as synced.
    pub fn report_files(&mut self, detail: String) {
        self.checks.fail(Check::Files, detail);
    }

    /// Reports what has failed in the world of another group on the same nodes.
    pub fn report_of_group(&mut self, group: usize, violation: &Violation) {
        let detail = format!("group {group}: {}", violation.detail);
        self.checks.fail(Check::named(violation.check), detail);
    }
}
