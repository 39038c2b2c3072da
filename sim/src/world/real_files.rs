//! Lets a platform put real files beneath the simulated disks.
//!
//! A simulated disk still decides when a write is reported as synced. The platform writes it to its files
//! before that, and starts a crashed replica from those files.

use super::World;
use crate::checks::Check;
use crate::snapshot::Snapshot;
use raftwerk_core::{Durable, LogId, SnapshotMeta, Write};
use raftwerk_kv::Store;
use raftwerk_node::Input;
use raftwerk_wire::view::NodeCondition;
use std::sync::Arc;

/// The snapshots of a node that need a file, each with its encoded store.
#[derive(Debug)]
pub struct SnapshotFiles<'a> {
    /// The snapshot that a restart would load.
    pub in_force: Option<(&'a SnapshotMeta, &'a [u8])>,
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

    /// The snapshots of a node that need a file.
    #[must_use]
    pub fn snapshot_files(&self, node: u64) -> SnapshotFiles<'_> {
        fn file(snapshot: &Arc<Snapshot>) -> (&SnapshotMeta, &[u8]) {
            (&snapshot.meta, &snapshot.bytes)
        }
        let node = &self.nodes[node as usize - 1];
        let (own, received) = node.snapshots.unsynced();
        let staged = node.disk.device().staged.iter();
        SnapshotFiles {
            in_force: node.disk.snapshot().map(file),
            own: own.map(file),
            received: staged.chain(received).map(file).collect(),
        }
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
}
