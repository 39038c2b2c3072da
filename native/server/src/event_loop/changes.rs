//! Handles changes to a replica's leader, membership and disk state, and its fatal errors.

use super::iteration::Iteration;
use crate::report::LOST_ENTRIES_MESSAGE;
use raftwerk_channels::error::NodeError;
use raftwerk_wire::ids::{NodeId, ReplicaId};

use raftwerk_core::trace::{FollowerReason, Kind, TransferReason};
use raftwerk_core::{EntryBody, Fence, LogId, Members, Membership, Output, Term, Time};

use raftwerk_node::{Halt, ReplicaInput};
use raftwerk_wire::entries::newer_entry_error;
use std::collections::BTreeSet;
use tracing::{error, info, warn};

const DISK_LOW: &str = "the disk is full and the node is using its reserve. It rejects client \
                   writes as leader, and stops when the reserve runs out. Free disk space";

/// The fatal error for an entry that fails its checksum.
fn corrupt_entry_error(entry: LogId) -> String {
    format!(
        "entry {entry} failed its checksum: it was corrupted in this host's memory. The node \
         stopped before applying it. Run a memory test, then restart the node to fetch an intact \
         copy from a peer. A node with ranges may refuse to start and must then be replaced. If \
         all nodes report this entry, restore the cluster from a backup"
    )
}

impl Iteration<'_> {
    /// If `output` reports a committed membership of `main`, records it, and marks its node IDs as
    /// used so that they are never given to another node. Other groups are ignored, because only
    /// the members of `main` are the nodes of the cluster.
    pub(super) fn track_membership(&mut self, output: &Output) {
        if !self.is_main() {
            return;
        }
        let raft = self.node[self.group].raft();
        match output {
            Output::Apply { from, to } => {
                for entry in raft.entries(*from, *to) {
                    if let EntryBody::Membership(members) = &entry.body {
                        self.peers.roster.mark_ids_used(members);
                    }
                }
            }
            Output::Members {
                membership,
                committed: true,
            } => {
                let roster = &self.peers.roster;
                roster.set_membership(Membership::clone(membership));
                roster.mark_ids_used(&membership.members);
            }
            _ => {}
        }
    }

    /// Logs the first committed members that include this replica, and then one line per change.
    pub(super) fn log_members(&mut self, members: &Members) {
        let me = self.node[self.group].raft().view().id();
        // A new member replays the changes from before its time.
        if self.driver.logged_members.is_none() && !members.contains(me) {
            return;
        }
        let role = |members: &Members, id| match members.is_voter(id) {
            true => Some("voter"),
            false => members.contains(id).then_some("learner"),
        };
        let Some(before) = self.driver.logged_members.replace(members.clone()) else {
            let describe = |id| Some(format!("{} ({})", self.name_of(id), role(members, id)?));
            let all = Vec::from_iter(members.all().into_iter().filter_map(describe));
            return info!("members: {}", all.join(", "));
        };
        let explained = self.node.member_being_changed().filter(|_| self.is_main());
        let mut ids = BTreeSet::from_iter(before.all().into_iter().chain(members.all()));
        ids.retain(|id| Some(*id) != explained.map(NodeId::main_replica));
        for id in ids {
            let name = self.name_of(id);
            match (role(&before, id), role(members, id)) {
                (None, Some(new)) => info!("{name} joins as a {new}"),
                (Some(old), Some(new)) if old != new => info!("{name} becomes a {new}"),
                // This node announces its own removal together with what follows from it.
                (_, None) if id != me || !self.is_main() => info!("{name} is removed"),
                _ => {}
            }
        }
    }

    /// The members of a range have replica IDs, but operators know node IDs.
    fn name_of(&self, member: ReplicaId) -> String {
        match self.peers.groups.node_of(self.group, member) {
            // The host is unknown, because the replica is new or was removed.
            NodeId(0) => format!("replica {}", member.0),
            node => format!("node {node}"),
        }
    }

    /// Handles the disk filling up or recovering. A snapshot may free space.
    pub(super) fn on_disk_space_changed(&mut self, now: Time, low: bool) {
        self.driver.host.disk_full = low;
        self.driver.inbox.progress().set_disk_full(low);
        self.driver.metrics.disk_low.set(u64::from(low));
        if low {
            warn!("{DISK_LOW}");
            self.input(now, ReplicaInput::DiskFull);
        } else {
            info!("disk space is available again; accepting writes");
        }
    }

    /// Logs a warning for each member that this leader finds to have lost acknowledged entries.
    /// Each warning is logged only once.
    pub(super) fn warn_about_data_loss(&mut self) {
        let with_data_loss = self.node[self.group].raft().view().broken();
        if with_data_loss != self.driver.members_with_data_loss {
            for id in with_data_loss
                .iter()
                .filter(|id| !self.driver.members_with_data_loss.contains(id))
            {
                let node = self.peers.groups.node_of(self.group, *id);
                warn!("node {node}: {LOST_ENTRIES_MESSAGE}");
            }
            self.driver.members_with_data_loss = with_data_loss;
        }
    }

    /// Handles a change of the known leader.
    pub(super) fn on_leader_changed(&mut self, term: Term, id: Option<ReplicaId>) {
        let groups = &self.peers.groups;
        let group = self.group;
        let me = self.node[self.group].raft().view().id();
        // Count each term once, even if contact with its leader is lost and regained.
        if id.is_some() && self.driver.last_leader_term != term.0 {
            self.driver.last_leader_term = term.0;
            self.driver.metrics.leader_changes.inc();
        }
        // Only a leader sends snapshots, so stop any that this replica is still sending.
        if id != Some(me) {
            self.peers.transfers.abort_group(group);
        }
        match id {
            Some(id) if id == me => info!("elected leader in term {term}"),
            Some(id) => info!(
                "following node {} in term {term}",
                groups.node_of(group, id)
            ),
            None => info!("no known leader in term {term}"),
        }
    }

    /// Logs the cause if this trace event is a leader's resignation.
    pub(super) fn log_resignation(&self, event: &Kind) {
        match *event {
            Kind::TransferStarted {
                to,
                why: TransferReason::DiskStalled,
                ..
            } => {
                let timing = self.node[self.group].raft().view().config().timing;
                warn!(
                    "resigning as leader in favor of node {}: a disk write has been waiting for its \
                     fsync for over {} ms",
                    self.peers.groups.node_of(self.group, to),
                    timing.election_max.0 / 1_000
                );
            }
            Kind::BecameFollower {
                reason: FollowerReason::DiskStalled { waited },
                ..
            } => warn!(
                "resigned as leader: a disk write has been waiting for its fsync for {} ms",
                waited.0 / 1_000
            ),
            Kind::BecameFollower {
                reason: FollowerReason::QuorumSilent { .. },
                ..
            } => warn!("resigned as leader: no majority has responded within an election timeout"),
            _ => {}
        }
    }

    /// Handles a Raft core that has stopped permanently (is fenced) for the reason `fence`.
    pub(super) fn on_fenced(&mut self, fence: Fence) {
        self.driver.metrics.fenced.set(1);
        if fence == Fence::Forgot {
            // `Forgot` means that a peer has reported that this node lost its data. Keep the
            // process running, so that it can tell clients and operators why it is excluded.
            let not_admitted = self.peers.records.not_admitted();
            let not_admitted = not_admitted.map_or_default(|reason| reason.to_string());
            error!("{not_admitted}");
            return;
        }
        let error = match (fence, self.driver.disk_error.take()) {
            (Fence::Storage, Some(detail)) => NodeError::disk(&detail),
            (fence, _) => NodeError::Fenced(format!(
                "the node stopped because an invariant was violated ({fence:?}). Keep its data \
                 directory and report this bug"
            )),
        };
        self.fail(error);
    }

    /// Handles an entry that the replica cannot apply.
    pub(super) fn on_halted(&mut self, halt: Halt) {
        let error = match halt {
            Halt::Corrupt(id) => NodeError::Fenced(corrupt_entry_error(id)),
            // The entry is intact, but a newer version wrote it in a format unknown to this one.
            Halt::Unreadable(id) => {
                let entry = self.node[self.group]
                    .raft()
                    .entries(id.index, id.index)
                    .next();
                let Some(EntryBody::Command(command)) = entry.map(|entry| &entry.body) else {
                    unreachable!("the replica has just read this command")
                };
                NodeError::Newer(newer_entry_error(id, command))
            }
        };
        self.fail(error);
    }

    pub(super) fn fail(&mut self, error: NodeError) {
        error!("{error}");
        self.driver.exit = Some(Err(error));
    }
}
