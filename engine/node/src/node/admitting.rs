//! Applies the [`Admission`] rules to a node, and maintains its set of peers.
//!
//! The driver checks each handshake with [`Admission::check_peer`], persists what that requires, and
//! reports the result here.

use super::{Caller, MAIN, Node, Output, Recipient};
use crate::admission::{Admission, Meeting, NewerLog, PeerDiskIds, Tenure};
use crate::replica::{Replica, ReplicaInput};
use raftwerk_core::trace::Role;
use raftwerk_core::{EntryBody, Index, LogId, Span, Term, Time};
use raftwerk_kv::{Command, Request};
use raftwerk_wire::ids::{GroupId, NodeId};

/// How many heartbeats of a former leader a range's sole voter waits for, once its peers are connected.
const RANGE_HEARTBEATS: u64 = 5;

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
        let replica = self.replica_mut(group);
        replica.input(now, input);
        if let Some(position) = replica.take_newer_log() {
            self.store_newer_log(group, position);
        }
    }

    pub(super) fn start_replica(
        &mut self,
        now: Time,
        group: GroupId,
        mut replica: Box<Replica<Recipient>>,
    ) {
        if group == MAIN {
            self.admission.started_at = now;
        }
        let view = replica.raft().view();
        let is_new = view.term() == Term(0);
        let leads_main = || self[MAIN].raft().view().role() == Role::Leader;
        let contact_time = if group == MAIN {
            self.admission.origin.contact_time()
        } else if is_new && leads_main() {
            // Any other node may be replaying the creation of a range that has grown since.
            Span(0)
        } else {
            // Only a message of the range itself shows its newer log.
            let heartbeat = view.config().timing.heartbeat;
            let connected_at = self.admission.started_at + self.admission.origin.contact_time();
            Span(connected_at.since(now).0 + RANGE_HEARTBEATS * heartbeat.0)
        };
        let newer_log = self.admission.newer_log(group, view.id());
        replica.await_former_peers(now, contact_time, newer_log);
        self.group(group).replica = Some(replica);
    }

    pub(super) fn on_peer_commit(&mut self, index: Index) {
        let main = self.replica_mut(MAIN);
        main.on_peer_commit(index);
        if let Some(position) = main.take_newer_log() {
            self.store_newer_log(MAIN, position);
        }
    }

    fn store_newer_log(&mut self, group: GroupId, position: LogId) {
        let replica = self[group].raft().view().id();
        self.outputs.push_back(Output::NewerLog(NewerLog {
            group,
            replica,
            position,
        }));
    }

    /// Lets the status report whether `main` is outdated.
    pub(super) fn publish_outdated(&mut self) {
        let is_outdated = self[MAIN].is_outdated();
        if is_outdated != self.admission.is_outdated {
            self.admission.is_outdated = is_outdated;
            self.outputs.push_back(Output::AdmissionChanged);
        }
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

    pub(super) fn on_meeting(&mut self, now: Time, meeting: &Meeting) {
        let Some(main) = &self.groups[MAIN.index()].replica else {
            return;
        };
        let view = main.raft().view();
        let voters = view
            .membership()
            .map_or(&[][..], |membership| &membership.members.voters);
        let tenure = Tenure {
            age: self.admission.age(now),
            voters: voters.len(),
            is_voter: voters.contains(&view.id()),
            has_leader: view.leader().is_some(),
            has_keys: main.store().keys() > 0,
            is_restored: &|| is_restored(main),
        };
        let before = self.admission.verdicts().clone();
        if self.admission.on_meeting(now, meeting, &tenure) {
            self.stop_participating(now);
        }
        self.outputs.push_back(Output::AdmissionChanged);
        if self.admission.verdicts().differ_from(&before) {
            self.outputs.push_back(Output::VerdictsChanged);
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

/// Whether a full restore has begun. After a restart, its entries may not be applied yet.
fn is_restored<T>(main: &Replica<T>) -> bool {
    let view = main.raft().view();
    let is_import = |body: &EntryBody| match body {
        EntryBody::Command(bytes) => Request::decode(bytes)
            .is_ok_and(|request| matches!(request.command, Command::Import { .. })),
        _ => false,
    };
    let first = Index(main.applied().max(view.base().index).0 + 1);
    let last = view.last().index;
    main.store().has_imported()
        || main.store().is_importing()
        || (first <= last
            && main
                .raft()
                .entries(first, last)
                .any(|entry| is_import(&entry.body)))
}
