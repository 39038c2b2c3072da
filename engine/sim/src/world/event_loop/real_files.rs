//! Lets a platform put real files beneath the simulated disks.
//!
//! A simulated disk still decides when a write is reported as synced. The platform writes it to its
//! files before that, and starts a crashed replica from those files.

use super::{GroupMut, GroupView};
use crate::base::cause::NO_CAUSE;
use crate::hardware::snapshot::Snapshot;
use crate::world::checks::Check;
use raftwerk_core::{Durable, LogId, SnapshotMeta, Write};
use raftwerk_kv::Store;
use raftwerk_node::ReplicaInput;
use raftwerk_wire::ids::ReplicaId;
use raftwerk_wire::view::NodeCondition;
use std::sync::Arc;

/// The snapshots of a node that need a file, each with its encoded store.
#[derive(Debug)]
pub struct SnapshotFiles<'a> {
    /// The snapshot that a restart would load.
    pub active: Option<(&'a SnapshotMeta, &'a [u8])>,
    /// The local snapshot that is being written.
    pub local: Option<(&'a SnapshotMeta, &'a [u8])>,
    /// Fully received snapshots that are neither active nor discarded.
    pub received: Vec<(&'a SnapshotMeta, &'a [u8])>,
}

/// All functions panic if there is no such node.
impl<'a> GroupView<'a> {
    /// The state that a node's disk has reported as synced.
    #[must_use]
    pub fn synced(self, node: ReplicaId) -> Durable {
        self.nodes[node.0 as usize - 1].disk.device().read()
    }

    /// The writes that a node's disk has not yet reported as synced, oldest first.
    pub fn unsynced(self, node: ReplicaId) -> impl Iterator<Item = &'a Write> {
        self.group.nodes[node.0 as usize - 1].disk.unsynced()
    }

    /// The snapshots of a node that need a file.
    #[must_use]
    pub fn snapshot_files(self, node: ReplicaId) -> SnapshotFiles<'a> {
        fn file(snapshot: &Arc<Snapshot>) -> (&SnapshotMeta, &[u8]) {
            (&snapshot.meta, &snapshot.bytes)
        }
        let node = &self.group.nodes[node.0 as usize - 1];
        let (local, received) = node.snapshots.unsynced();
        let staged = node.disk.device().staged.iter();
        SnapshotFiles {
            active: node.disk.snapshot().map(file),
            local: local.map(file),
            received: staged.chain(received).map(file).collect(),
        }
    }
}

impl GroupMut<'_> {
    /// Replaces the simulated disk of a replica that is about to start with the contents of its
    /// real files. `store` is the snapshot's state, and `applied` the WAL's last applied entry.
    pub fn restore_disk(
        &mut self,
        node: ReplicaId,
        durable: Durable,
        store: &Store,
        applied: Option<LogId>,
    ) {
        let disk = &mut self.nodes[node.0 as usize - 1].disk;
        disk.restore(durable, store);
        disk.applied = applied;
        // The real files must not have lost any committed entry.
        self.check_disks_from(1);
    }

    /// Records whether a node's WAL is low on space, and so uses its emergency reserve. A node that
    /// is running and not busy is told at once when the WAL becomes low.
    pub fn set_disk_low(&mut self, node: ReplicaId, low: bool) {
        let node_index = node.0 as usize - 1;
        let node = &mut self.nodes[node_index];
        let was_low = std::mem::replace(&mut node.disk.uses_reserve, low);
        if low && !was_low && node.condition == NodeCondition::Up && node.busy_until.is_none() {
            self.begin_event(self.world.now);
            self.feed(node_index, NO_CAUSE, ReplicaInput::DiskFull);
            self.end_event();
        }
    }

    /// Fails the run because a node's real files misbehave, for example by losing synced data.
    pub fn report_files(&mut self, detail: String) {
        self.checks.fail(Check::Files, detail);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::action::Action;
    use crate::base::setup::Setup;
    use crate::world::World;
    use raftwerk_core::{Entry, EntryBody, Term};

    /// Restarts a single-node group from a disk that records `applied` as the last applied entry,
    /// and runs it. The log holds the bootstrap entry (term 0, index 1) and an uncommitted no-op
    /// (term 1, index 2).
    fn run_after_recalling(applied: LogId) -> World {
        let nodes = 1;
        let seed = 0;
        let mut world = World::new(&Setup::playground(nodes, seed));
        world.main_mut().act(&Action::Crash(1)).unwrap();
        let mut durable = world.main().synced(ReplicaId(1));
        durable.hard_state.term = Term(1);
        durable.entries.push(Entry {
            id: LogId::new(1, 2),
            body: EntryBody::Noop,
        });
        world
            .main_mut()
            .restore_disk(ReplicaId(1), durable, &Store::new(), Some(applied));
        world.main_mut().act(&Action::Restart(1)).unwrap();
        // Enough events for the node to elect itself and commit.
        for _ in 0..50 {
            world.step();
        }
        world
    }

    /// A restarting node restores (*recalls*) its commit index from the last applied entry. The
    /// bootstrap entry is always safe to restore.
    #[test]
    fn recalled_bootstrap_entry_counts_as_committed() {
        let world = run_after_recalling(LogId::new(0, 1));
        assert_eq!(world.main().violation(), None);
        // The two entries from the disk and the new leader's no-op are committed.
        assert_eq!(world.main().counts().commits, 3);
    }

    #[test]
    fn recalling_an_uncommitted_entry_is_a_violation() {
        let world = run_after_recalling(LogId::new(1, 2));
        let detail = &world.main().violation().unwrap().detail;
        assert_eq!(detail, "S1 recalls the uncommitted index 2");
    }
}
