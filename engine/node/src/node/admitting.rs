//! Applies the [`Admission`] rules to a node, and maintains its set of peers.
//!
//! The driver checks each handshake with [`Admission::check_peer`], persists what that requires, and
//! reports the result here.

use super::{Caller, MAIN, Node, Output};
use crate::admission::{Admission, Introduction, PeerDiskIds};
use crate::replica::ReplicaInput;
use raftwerk_core::Time;
use raftwerk_wire::ids::{GroupId, NodeId};

impl<C: Caller> Node<C> {
    /// The node's admission state.
    #[must_use]
    pub fn admission(&self) -> &Admission {
        &self.admission
    }

    /// Gives an input to a replica. Raft messages are dropped while this node waits for its peers
    /// to accept it, or if it has lost its data ([`Admission::is_open`]).
    pub(super) fn input(&mut self, now: Time, group: GroupId, input: ReplicaInput) {
        if let ReplicaInput::Message(message) = &input
            && !self.admission.is_open()
        {
            let is_first_sign_of_election = self.admission.on_message_dropped(message.term);
            if is_first_sign_of_election {
                self.outputs.push_back(Output::AdmissionChanged);
            }
            return;
        }
        self.replica_mut(group).input(now, input);
    }

    /// Installs the disk IDs from [`Admission::check_peer`], which are now durable.
    pub(super) fn set_known_peers(&mut self, disks: PeerDiskIds) {
        self.admission.set_known_peers(disks);
        self.outputs.push_back(Output::AdmissionChanged);
    }

    /// A peer has completed this node's handshake.
    pub(super) fn on_handshake_accepted(&mut self, node: NodeId) {
        // A node that already accepts Raft messages waits for no handshake.
        if self.admission.is_open() {
            return;
        }
        let has_joined = self.admission.on_handshake_accepted(node);
        if has_joined {
            let message = "joined the cluster: the required initial members have connected";
            self.outputs.push_back(Output::Info(message.to_string()));
        }
        self.outputs.push_back(Output::AdmissionChanged);
    }

    /// Handles a peer's report that it knows this node with a different disk.
    pub(super) fn on_data_loss_reported(&mut self, now: Time, peer: NodeId, peer_is_leader: bool) {
        if self
            .admission
            .on_data_loss_reported(now, peer, peer_is_leader)
        {
            self.stop_participating(now);
        }
    }

    /// Handles a connection attempt from another cluster.
    pub(super) fn on_claim(&mut self, now: Time, claim: &Introduction) {
        let membership = self[MAIN].raft().view().membership();
        let voters = membership.map_or(0, |membership| membership.members.voters.len());
        if self.admission.on_claim(now, claim, voters) {
            self.stop_participating(now);
        }
    }

    fn stop_participating(&mut self, now: Time) {
        self.outputs
            .extend([Output::AdmissionChanged, Output::DataLossDetected]);
        self.update_peers(now);
    }

    pub(super) fn set_removed(&mut self, is_removed: bool) {
        if is_removed != self.admission.is_removed() {
            self.admission.set_removed(is_removed);
            self.outputs
                .extend([Output::Removed(is_removed), Output::AdmissionChanged]);
        }
    }

    /// Updates the set of peers to connect to. A node that has lost its data stops its core
    /// instead, because the membership in its new log may not be the cluster's.
    pub(super) fn update_peers(&mut self, now: Time) {
        let Some(main) = &mut self.groups[MAIN.index()].replica else {
            return;
        };
        if !self.admission.has_lost_data() {
            let nodes = self.peer_set.update(now, main.raft().view());
            self.outputs.extend(nodes.map(Output::Peers));
        } else if !self.has_stopped_main {
            // A stopped core applies nothing, and a backup needs the users and ranges.
            let view = main.raft().view();
            if self.admission.has_yielded() && view.applied() < view.commit() {
                return;
            }
            self.has_stopped_main = true;
            main.input(now, ReplicaInput::DataLost);
            self.outputs.push_back(Output::Run(MAIN));
        }
    }
}
