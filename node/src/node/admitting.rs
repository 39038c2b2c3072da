//! Applies the [`Admission`] rules to a node, and maintains its set of peers.
//!
//! The driver checks each handshake with [`Admission::meet`], persists what that requires, and
//! reports the result here.

use super::{Caller, MAIN, Node, Output};
use crate::admission::{Admission, Disks};
use crate::replica::Input;
use raftwerk_core::Time;

impl<C: Caller> Node<C> {
    /// The node's admission state.
    #[must_use]
    pub fn admission(&self) -> &Admission {
        &self.admission
    }

    /// Gives an input to a replica. A message is dropped unless the node [is open](Admission::is_open).
    pub(super) fn input(&mut self, now: Time, group: u32, input: Input) {
        if let Input::Message(message) = &input
            && !self.admission.is_open()
        {
            if self.admission.note_dropped(message.term) {
                self.outputs.push_back(Output::Admission);
            }
            return;
        }
        self.replica_mut(group).input(now, input);
    }

    /// Installs the disk IDs from [`Admission::meet`], which are now durable.
    pub(super) fn met(&mut self, disks: Disks) {
        self.admission.recorded(disks);
        self.outputs.push_back(Output::Admission);
    }

    /// A peer has completed this node's handshake.
    pub(super) fn greeted(&mut self, node: u64) {
        if self.admission.is_open() {
            return;
        }
        if self.admission.greeted(node) {
            let message = "joined the cluster: all initial members have connected";
            self.outputs.push_back(Output::Info(message.to_string()));
        }
        self.outputs.push_back(Output::Admission);
    }

    /// Handles a peer's report that it knows this node with a different disk.
    pub(super) fn said_forgot(&mut self, now: Time, peer: u64, peer_is_leader: bool) {
        if self.admission.note_forgot(now, peer, peer_is_leader) {
            self.outputs.extend([Output::Admission, Output::Forgot]);
            self.stay_in_touch(now);
        }
    }

    pub(super) fn note_removed(&mut self, is_removed: bool) {
        if is_removed != self.admission.is_removed() {
            self.admission.note_removed(is_removed);
            self.outputs
                .extend([Output::Removed(is_removed), Output::Admission]);
        }
    }

    /// Updates the set of peers to connect to. A node that has lost its data stops its core instead,
    /// because its membership is not the cluster's.
    pub(super) fn stay_in_touch(&mut self, now: Time) {
        let Some(main) = &mut self.groups[MAIN as usize].replica else {
            return;
        };
        if !self.admission.has_forgotten() {
            let nodes = self.peer_set.update(now, main.raft().view());
            self.outputs.extend(nodes.map(Output::Peers));
        } else if !std::mem::replace(&mut self.is_shut_out, true) {
            main.input(now, Input::Forgot);
            self.outputs.push_back(Output::Run(MAIN));
        }
    }
}
