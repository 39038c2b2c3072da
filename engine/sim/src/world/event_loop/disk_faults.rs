//! Disk faults: a wiped disk, whose machine returns as a new node (pitfall D9), and corrupt logs,
//! snapshots and hard state (D3).

use super::GroupMut;
use crate::base::fault_counts::Class;
use crate::hardware::disk::NextWrite;
use crate::world::node::{Node, Presence};
use raftwerk_core::Durable;

impl GroupMut<'_> {
    /// The index of the next spare node.
    fn next_spare(&self) -> Option<usize> {
        let is_spare = |node: &Node| node.presence == Presence::Spare;
        self.nodes.iter().position(is_spare)
    }

    /// Corrupts the entry that is `distance_from_end` entries before the last one in the node's
    /// log.
    pub(super) fn corrupt_record(&mut self, node: u64, distance_from_end: u64) {
        self.nodes[node as usize - 1]
            .disk
            .corrupt_record(distance_from_end);
    }

    /// Corrupts the node's currentTerm and votedFor.
    pub(super) fn corrupt_vote(&mut self, node: u64) {
        let disk = &mut self.nodes[node as usize - 1].disk;
        disk.corruption.is_hard_state_corrupt = true;
    }

    /// Corrupts a byte of the node's snapshot.
    pub(super) fn corrupt_snapshot(&mut self, node: u64) {
        self.nodes[node as usize - 1].corrupt_snapshot();
    }

    /// Handles a node whose hard state is unreadable at startup (`WalError::Unrecoverable` in the
    /// server). Its past votes are unknown, so it must never use its ID again: with a guessed or
    /// empty hard state it could vote twice. The disk is wiped, and the machine starts as a new
    /// node.
    pub(super) fn fail_start(&mut self, node_index: usize) {
        self.nodes[node_index].injected.count(Class::StartRefused);
        self.wipe(node_index as u64 + 1);
    }

    /// Injects a fault into the node's next log append.
    pub(super) fn corrupt_next_write(&mut self, node: u64, fault: NextWrite) {
        let disk = &mut self.nodes[node as usize - 1].disk;
        disk.corruption.next_append_fault = Some(fault);
    }

    /// Wipes a node's disk and starts its machine as the next spare node. The checks keep a copy of
    /// the old disk, because it still counts for past commits.
    pub(super) fn wipe(&mut self, node: u64) {
        let node_index = node as usize - 1;
        self.crash(node);
        #[cfg(feature = "mutants")]
        if self.nodes[node_index].host_mutant == Some(crate::base::setup::HostMutant::NewId) {
            // A deliberate bug for mutation testing: bootstrap again under the same ID.
            let initial_disk = self.setup.initial_disk();
            self.nodes[node_index].wipe(initial_disk);
            return self.boot(node_index);
        }
        self.nodes[node_index].wipe_keeping_copy(Durable::default());
        self.nodes[node_index].presence = Presence::Wiped;
        // The machine returns under the ID of an unused spare node.
        if let Some(spare_index) = self.next_spare() {
            self.nodes[spare_index].presence = Presence::Present;
            self.world.faults.wipe.on_machine_returned(
                self.world.now,
                node,
                spare_index as u64 + 1,
            );
            self.schedule_faults();
            self.boot(spare_index);
        }
    }
}
