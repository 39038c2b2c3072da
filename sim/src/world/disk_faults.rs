//! Disk faults: a wiped disk, whose machine returns as a new node (pitfall D9), and corrupt logs,
//! snapshots and hard state (D3).

use super::World;
use crate::disk::NextWrite;
use crate::faults::Class;
use crate::node::{Node, Presence};
use raftwerk_core::Durable;
use std::sync::Arc;

impl World {
    /// The index of the next spare node.
    fn newcomer(&self) -> Option<usize> {
        let not_yet = |node: &Node| node.presence == Presence::NotYet;
        self.nodes.iter().position(not_yet)
    }

    /// Corrupts a record in the node's log.
    pub(super) fn rot(&mut self, node: u64, before: u64) {
        self.nodes[node as usize - 1].disk.rot(before);
    }

    /// Corrupts the node's currentTerm and votedFor.
    pub(super) fn corrupt_vote(&mut self, node: u64) {
        self.nodes[node as usize - 1].disk.damage.hard_state = true;
    }

    /// Corrupts a byte of the node's snapshot.
    pub(super) fn corrupt_snapshot(&mut self, node: u64) {
        self.nodes[node as usize - 1].corrupt_snapshot();
    }

    /// Handles a node whose hard state is unreadable at startup (`WalError::Suspect` in the
    /// server). Its past votes are unknown, so it must never use its ID again: with a guessed or
    /// empty hard state it could vote twice. The disk is wiped, and the machine starts as a new
    /// node.
    pub(super) fn fail_start(&mut self, at: usize) {
        self.nodes[at].injected.once(Class::Refused);
        self.wipe(at as u64 + 1);
    }

    /// Injects a fault into the node's next log append.
    pub(super) fn corrupt_next_write(&mut self, node: u64, how: NextWrite) {
        self.nodes[node as usize - 1].disk.damage.next = Some(how);
    }

    pub(super) fn wipe(&mut self, node: u64) {
        let at = node as usize - 1;
        self.crash(node);
        #[cfg(feature = "sabotage")]
        if self.nodes[at].host_mutant == Some(crate::setup::HostMutant::NewId) {
            // Bootstrap again under the same ID.
            let first = self.setup.initial_disk();
            self.nodes[at].wipe(first);
            return self.boot(at);
        }
        let mut held = std::mem::take(&mut self.nodes[at].disk.damage.held);
        held.push(Arc::new(self.nodes[at].disk.device().clone()));
        self.nodes[at].wipe(Durable::default());
        self.nodes[at].disk.damage.held = held;
        self.nodes[at].presence = Presence::Wiped;
        if let Some(new) = self.newcomer() {
            self.nodes[new].presence = Presence::Here;
            self.faults.wipe.came_back(self.now, node, new as u64 + 1);
            self.arrange_faults();
            self.boot(new);
        }
    }
}
