//! The status of a node, and the gauges of its metrics.

use raftwerk_channels::members;
use raftwerk_channels::metrics::Metrics;
use raftwerk_core::Raft;
use raftwerk_core::trace::Role;
use raftwerk_kv::Store;
use raftwerk_node::comparison::GroupMember;
use raftwerk_wire::client::{MemberStatus, Status};
use raftwerk_wire::explain::{role_name, suspicion};
use raftwerk_wire::ids::{NodeId, ReplicaId};
use std::sync::atomic::Ordering::Relaxed;

/// The status of a node. `constant` holds the fields that never change; the caller fills in the
/// connections. `was_suspect` is true if the log had lost entries at startup.
#[must_use]
pub fn status(
    constant: &Status,
    was_suspect: bool,
    raft: &Raft,
    store: &Store,
    node_of: impl Fn(ReplicaId) -> NodeId,
) -> Status {
    let view = raft.view();
    // A log is suspect while it lacks entries that corruption has destroyed. `constant.disk`
    // describes the log as it was at startup, so add a note if it has recovered since.
    let suspect = view.suspect().map(suspicion);
    let disk = if was_suspect && suspect.is_none() {
        format!(
            "{}. All lost entries have since been recovered",
            constant.disk
        )
    } else {
        constant.disk.clone()
    };
    Status {
        disk,
        suspect,
        // The API spells roles with underscores, such as `pre_candidate`.
        role: role_name(view.role()).replace('-', "_"),
        term: view.term().0,
        leader: view.leader().map(&node_of),
        last: view.last().index.0,
        commit: view.commit().0,
        applied: view.applied().0,
        revision: store.revision(),
        members: member_list(raft, node_of),
        ..constant.clone()
    }
}

/// What a leader reports about a member that lost entries after acknowledging them.
pub const LOST_ENTRIES_MESSAGE: &str = "it has lost entries that it acknowledged, so it no longer counts toward \
                          quorum. An old data directory may have been restored. Remove the node \
                          and add a new one with an empty data directory";

/// The current members. The caller fills in their URLs.
fn member_list(raft: &Raft, node_of: impl Fn(ReplicaId) -> NodeId) -> Vec<MemberStatus> {
    let membership = raft.view().membership();
    // `broken` lists the peers that have lost entries which they acknowledged to this leader.
    let with_data_loss = raft.view().broken();
    let mut members =
        membership.map_or_else(Vec::new, |config| members::list(&config.members, &node_of));
    for member in &mut members {
        let has_lost_entries = with_data_loss.iter().any(|id| node_of(*id) == member.id);
        member.last_error = has_lost_entries.then(|| LOST_ENTRIES_MESSAGE.to_string());
    }
    members
}

/// The current members with their replication progress. Empty unless this replica is the leader.
pub fn group_members(raft: &Raft) -> Vec<GroupMember> {
    let view = raft.view();
    let Some(membership) = view.membership().filter(|_| view.role() == Role::Leader) else {
        return Vec::new();
    };
    let peers = view.peers();
    let member = |id: ReplicaId| {
        let peer = peers.iter().find(|peer| peer.id == id);
        GroupMember {
            id,
            is_voter: membership.members.is_voter(id),
            // The leader is not among its own peers, and has its whole log.
            match_index: peer.map_or(view.last().index, |peer| peer.matched).0,
        }
    };
    membership.members.all().into_iter().map(member).collect()
}

/// Sets all gauges; `waiting` counts requests that wait for the core.
pub fn gauges(metrics: &Metrics, raft: &Raft, store: &Store, waiting: usize) {
    let view = raft.view();
    let role = match view.role() {
        Role::Follower => 0,
        Role::PreCandidate => 1,
        Role::Candidate => 2,
        Role::Leader => 3,
    };
    let snapshot = view.snapshot();
    let learner = view
        .membership()
        .is_some_and(|config| config.members.learners.contains(&view.id()));
    let members = view
        .membership()
        .map_or(0, |config| config.members.all().len());
    for (gauge, value) in [
        (&metrics.role, role),
        (&metrics.members, members as u64),
        (&metrics.term, view.term().0),
        // 0 means that there is no known leader.
        (&metrics.leader, view.leader().map_or(0, |node| node.0)),
        (&metrics.last, view.last().index.0),
        (&metrics.durable, view.durable().0),
        (&metrics.commit, view.commit().0),
        (&metrics.applied, view.applied().0),
        (&metrics.revision, store.revision()),
        (&metrics.compacted, store.oldest_revision()),
        (&metrics.history_bytes, store.history_bytes()),
        (&metrics.keys, store.keys() as u64),
        (&metrics.bytes, store.bytes()),
        (&metrics.learner, u64::from(learner)),
        (&metrics.open, waiting as u64),
        (
            &metrics.snapshot,
            snapshot.map_or(0, |meta| meta.last.index.0),
        ),
        (&metrics.suspect, u64::from(view.suspect().is_some())),
    ] {
        // This runs in every loop iteration, and `Gauge::set` uses a more expensive atomic swap.
        gauge.inner().store(value, Relaxed);
    }
}
