//! Snapshots (paper 7, paper figure 13; thesis 5.1).

use super::state::{Log, State, contains, last, last_matching_index, term_at};
use super::{Rule, RuleResult, require};
use raftwerk_core::trace::{InstallReason, Kind, Role, SnapshotUseless};
use raftwerk_core::{Index, LogId, NodeId};

const COVERS_APPLIED: Rule = Rule {
    text: "a snapshot covers only applied entries, and only covered entries are compacted",
    section: "P7, T5.1",
};
const COMMITTED_ONLY: Rule = Rule {
    text: "a received snapshot covers only committed entries",
    section: "P7",
};
const NEEDED: Rule = Rule {
    text: "a snapshot replaces only a log that ends before it or conflicts with it",
    section: "P7, P figure 13",
};
const REDUNDANT: Rule = Rule {
    text: "a snapshot is ignored only if the node already has its content",
    section: "P7, P figure 13",
};
const LEADER_SENDS: Rule = Rule {
    text: "only a leader sends a snapshot, and only one that it has",
    section: "P7, T5.1",
};
const ON_DISK_FIRST: Rule = Rule {
    text: "the state machine loads a snapshot only after it has replaced the log on disk",
    section: "P7, T10.2.1",
};

/// The snapshot rules.
/// In their `section`, "P" stands for the Raft paper and "T" for the Raft thesis.
pub(super) const RULES: &[Rule] = &[
    COVERS_APPLIED,
    COMMITTED_ONLY,
    NEEDED,
    REDUNDANT,
    LEADER_SENDS,
    ON_DISK_FIRST,
];

/// Checks snapshot events.
pub(super) fn validate(state: &mut State, id: NodeId, kind: &Kind) -> RuleResult {
    match *kind {
        Kind::SnapshotTaken { last, .. } => taken(state, id, last),
        Kind::Trimmed { base, .. } => trimmed(state, id, base),
        // The core asks its host for a snapshot that reaches index `at_least`.
        Kind::SnapshotDue { at_least, .. } => {
            state.node_mut(id).snapshot_requested = true;
            let applied = state.node(id).applied;
            require(at_least <= applied, COVERS_APPLIED, || {
                format!("{at_least}, applied {applied}")
            })
        }
        Kind::SnapshotIgnored { last, why: reason } => {
            ignored(state, id, last, reason)?;
            if matches!(reason, SnapshotUseless::Older { .. }) {
                // The host has stored this snapshot, and the core ignores it in favor of a newer one.
                // The newer one may not be on disk yet, so a restart could still load the older one.
                state.node_mut(id).add_possible_snapshot(last.index);
            }
            Ok(())
        }
        Kind::SnapshotSent { last, .. } => sent(state, id, last),
        Kind::InstallingSnapshot { last, reason, .. } => installing(state, id, last, reason),
        Kind::SnapshotInstalled { last } => installed(state, id, last),
        _ => Ok(()),
    }
}

/// Paper 7: a node's own snapshot covers only applied entries.
fn taken(state: &mut State, id: NodeId, last: LogId) -> RuleResult {
    let node = state.node_mut(id);
    let is_valid = last.index <= node.applied && contains(&node.log, last);
    require(is_valid, COVERS_APPLIED, || {
        format!("{last}, applied {}", node.applied)
    })?;
    record_durable_snapshot(&mut node.snapshots, last.index);
    Ok(())
}

/// Records that a snapshot is on disk, so the node cannot restart from an older snapshot.
pub(super) fn record_durable_snapshot(
    snapshots: &mut std::collections::BTreeSet<Index>,
    end: Index,
) {
    *snapshots = snapshots.split_off(&end);
    snapshots.insert(end);
}

/// Paper 7: entries covered by a snapshot may be compacted.
fn trimmed(state: &State, id: NodeId, base: LogId) -> RuleResult {
    let node = state.node(id);
    let newest = node.snapshots.last().copied().unwrap_or_default();
    let is_valid = base.index <= newest && contains(&node.log, base);
    require(is_valid, COVERS_APPLIED, || {
        format!("{base}, snapshot of {newest}")
    })
}

/// Paper figure 13: a received snapshot may be ignored only if the node does not need it.
fn ignored(state: &State, id: NodeId, end: LogId, reason: SnapshotUseless) -> RuleResult {
    let node = state.node(id);
    let is_valid = match reason {
        SnapshotUseless::Older { newest } => end.index <= newest.index,
        SnapshotUseless::Committed { commit } => commit == node.commit && end.index <= commit,
        SnapshotUseless::InLog => contains(&node.log, end),
        SnapshotUseless::Leading => node.role == Role::Leader,
    };
    // After a restart, the node may hold a snapshot that the trace has not revealed yet. Its reason
    // cannot be checked then, so it is accepted.
    require(
        is_valid || node.is_startup_snapshot_unknown,
        REDUNDANT,
        || format!("{end}: {reason:?}"),
    )
}

/// Thesis 5.1: a leader sends its snapshot to a peer that needs compacted entries.
fn sent(state: &State, id: NodeId, end: LogId) -> RuleResult {
    let node = state.node(id);
    // The node may have restarted from a snapshot that it finished just before the crash, and never
    // reported. `unreported_snapshot` is the highest index at which such a snapshot could end.
    let may_be_startup_snapshot =
        node.is_startup_snapshot_unknown && end.index <= node.unreported_snapshot;
    let has_snapshot = (node.snapshots.contains(&end.index) || may_be_startup_snapshot)
        && contains(&node.log, end);
    require(
        state.leader_state_of(id).is_some() && has_snapshot,
        LEADER_SENDS,
        || format!("{end}, its snapshots end at {:?}", node.snapshots),
    )
}

/// Paper figure 13: a snapshot replaces a log that ends before it or conflicts with it.
fn installing(state: &mut State, id: NodeId, end: LogId, reason: InstallReason) -> RuleResult {
    require(contains(&state.committed, end), COMMITTED_ONLY, || {
        format!("{end}, committed up to {}", last(&state.committed))
    })?;
    let node = state.node(id);
    // The snapshot ends with the entry `end`. The node reports why its own log is not enough.
    let is_reason_true = match reason {
        InstallReason::Ahead { end: log_end } => {
            log_end == node.last() && log_end.index < end.index
        }
        InstallReason::Conflict { mine: local_term } => {
            term_at(&node.log, end.index) == Some(local_term) && local_term != end.term
        }
    };
    let is_follower = node.role == Role::Follower;
    // Just after a restart from a snapshot, the commit index is not known, so it cannot be compared.
    let is_beyond_commit = end.index > node.commit || node.is_startup_snapshot_unknown;
    require(
        is_reason_true && is_follower && is_beyond_commit,
        NEEDED,
        || format!("{end} in place of a log that ends at {}", node.last()),
    )?;
    // Acknowledgments of the old log may still be in flight, so remember how far they could reach.
    state.record_ack_bound(id);
    // The validator keeps whole logs, so a snapshot stands for the committed entries that it covers.
    let log: Log = state.committed[..end.index.0 as usize].to_vec();
    let node = state.node_mut(id);
    // The disk still holds the old log, of which only the committed part is sure to match the new log.
    node.durable = node.durable.min(node.highest_commit());
    let unchanged_up_to = last_matching_index(&node.log, &log);
    node.log.clone_from(&log);
    node.disk.replace(log, unchanged_up_to);
    node.add_possible_snapshot(end.index);
    node.installing = Some(end);
    Ok(())
}

/// Paper figure 13: reset the state machine from the snapshot.
fn installed(state: &mut State, id: NodeId, end: LogId) -> RuleResult {
    let node = state.node_mut(id);
    let is_valid = node.installing.take() == Some(end) && node.durable >= end.index;
    require(is_valid, ON_DISK_FIRST, || {
        format!("{end}, on disk up to {}", node.durable)
    })?;
    node.applied = end.index;
    record_durable_snapshot(&mut node.snapshots, end.index);
    Ok(())
}
