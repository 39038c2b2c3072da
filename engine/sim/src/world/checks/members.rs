//! Membership checks (paper 6, thesis 4): the log alone determines the membership, and a leader
//! changes it one step at a time.
//!
//! In each step, every old majority overlaps every new majority. A step starts only after the
//! previous step and an entry of the leader's own term are committed (the 2015 single-server change
//! bug, pitfall M1). A new voter must catch up first (pitfall M8).

use super::node::NodeSummary;
use super::{Check, Checks};
use crate::hardware::disk::Device;
use crate::world::node::Node;
use raftwerk_core::trace::Role;
use raftwerk_core::{Index, LogId, Members, NodeId, Raft, Term, Time};

impl Checks {
    /// A log has changed: the active membership must match its newest membership entry. If this
    /// node is the leader that just appended the entry, the change must have been allowed.
    pub(super) fn check_membership(
        &mut self,
        nodes: &[Node],
        raft: &Raft,
        before: &NodeSummary,
        after: &NodeSummary,
    ) {
        if let Some(problem) = self.membership_violation(nodes, raft, before, after) {
            self.fail(Check::Members, format!("{} {problem}", raft.view().id()));
        }
    }

    /// A node may conclude that it was removed only from a committed membership.
    pub fn on_removed(&mut self, raft: &Raft) {
        let view = raft.view();
        let node = view.id();
        let membership = view.membership();
        let is_removal_committed = membership.is_some_and(|membership| {
            self.global_log.is_committed(membership.id) && !membership.members.contains(node)
        });
        if !is_removal_committed {
            let id = membership.map(|membership| membership.id);
            let detail = format!(
                "{node} concludes that it was removed, but its membership entry {id:?} still \
                 includes it or is not committed"
            );
            self.fail(Check::Members, detail);
        }
    }

    /// Describes the first membership rule that a log change has broken, if any.
    fn membership_violation(
        &self,
        nodes: &[Node],
        raft: &Raft,
        before: &NodeSummary,
        after: &NodeSummary,
    ) -> Option<String> {
        let view = raft.view();
        let active = view.membership().map(|membership| membership.id);
        let mut log_memberships = self.global_log.members_in(raft, after.last.index);
        let newest = log_memberships.next();
        let in_log = newest.map(|(id, _)| id);
        if in_log != active {
            return Some(format!(
                "uses membership entry {active:?}, but the newest in its log is {in_log:?}"
            ));
        }

        // The remaining rules apply to the leader that has just appended the membership.
        let (new_id, new) = newest?;
        let (old_id, old) = log_memberships.next()?;
        let is_appended = new_id.index > before.last.index && new_id.term.0 == after.term;
        if after.role != Role::Leader || !is_appended {
            return None;
        }
        // Find the first precondition of a membership change that does not hold.
        let added_voters = || new.voters.iter().filter(|node| !old.is_voter(**node));
        let problem = if autopilot_removed_too_many(raft, old, new) {
            "which leaves fewer voters than the autopilot's target".to_string()
        } else if old_id.index.0 > after.commit {
            "although the previous membership is not committed".to_string()
        } else if view.term_at(Index(after.commit)) != Some(Term(after.term)) {
            "without a committed entry of its own term".to_string()
        } else if !is_safe_step(old, new) {
            "which changes too many voters in one step".to_string()
        } else if let Some(node) =
            added_voters().find(|node| !has_entry_on_disk(nodes, **node, old_id))
        {
            format!("which promotes {node} before its disk has the previous membership")
        } else {
            // The last precondition is that each new voter has caught up. That is timed on the
            // leader's own clock. If all have caught up, `?` returns `None`: no rule is broken.
            let leader = nodes.get(view.id().0 as usize - 1);
            let now = leader.map_or(Time(0), |leader| leader.time(self.now));
            let last_index = new_id.index.prev();
            let node = added_voters()
                .find(|node| self.is_promoted_too_early(view, **node, last_index, now))?;
            format!("which promotes {node} before it has caught up")
        };
        Some(format!(
            "appends membership entry {new_id} after {old_id}, {problem}"
        ))
    }
}

/// Whether the autopilot has made this change and removed too many voters. The autopilot changes
/// the membership without a request, and may remove voters only down to its target count.
fn autopilot_removed_too_many(raft: &Raft, old: &Members, new: &Members) -> bool {
    let view = raft.view();
    // Only a requested change has a request ID (`ticket`).
    let is_automatic = view.change().is_some_and(|change| change.ticket.is_none());
    let policy = view.config().autopilot.filter(|_| is_automatic);
    policy.is_some_and(|policy| {
        let target = usize::try_from(policy.target).unwrap_or(usize::MAX);
        new.voters.len() < old.voters.len().min(target)
    })
}

/// Whether every majority of `old` overlaps every majority of `new`.
fn is_safe_step(old: &Members, new: &Members) -> bool {
    // Joint consensus may only end in its new voters, and only begin from the current voters.
    if old.is_joint() {
        return new.voters == old.voters && !new.is_joint();
    }
    if new.is_joint() {
        return new.outgoing == old.voters;
    }
    // Without joint consensus, at most one voter may be added or removed.
    let voters_only_in_first = |members: &Members, other: &Members| {
        members
            .voters
            .iter()
            .filter(|node| !other.is_voter(**node))
            .count()
    };
    let removed = voters_only_in_first(old, new);
    let added = voters_only_in_first(new, old);
    removed + added <= 1
}

/// Whether a node's disk holds an entry, in its log or inside its snapshot.
///
/// An entry still counts after an injected wipe or corruption has destroyed it. What matters is
/// that the node never votes for a candidate that lacks the entry, and that remains true: a wiped
/// node never votes again, and a node with a corrupt log does not vote until the log is repaired
/// (pitfalls D3, D9, `faults::tolerance`).
pub(super) fn has_entry_on_disk(nodes: &[Node], node: NodeId, id: LogId) -> bool {
    let holds = |device: &Device| device.has_entry(id.index.0, Some(id.term.0));
    let node = nodes.get(node.0 as usize - 1);
    node.is_some_and(|node| {
        // The simulator saves a copy of the disk before each wipe or corruption.
        let mut copies_before_loss = node.disk.corruption.copies_before_loss.iter();
        holds(node.disk.device()) || copies_before_loss.any(|device| holds(device))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_memberships_have_overlapping_majorities() {
        // `outgoing` is the old voter set of a joint membership.
        let members = |voters: &[u64], outgoing: &[u64]| Members {
            outgoing: outgoing.iter().copied().map(NodeId).collect(),
            ..Members::of_voters(voters.iter().copied().map(NodeId))
        };
        let three = members(&[1, 2, 3], &[]);
        let four = members(&[1, 2, 3, 4], &[]);
        assert!(is_safe_step(&three, &four) && is_safe_step(&four, &three));
        assert!(
            !is_safe_step(&three, &members(&[1, 2, 4], &[])),
            "replacing a voter needs joint consensus"
        );
        assert!(!is_safe_step(&three, &members(&[1, 2, 3, 4, 5], &[])));
        let joint = members(&[1, 4, 5], &[1, 2, 3]);
        assert!(is_safe_step(&three, &joint) && !is_safe_step(&four, &joint));
        assert!(is_safe_step(&joint, &members(&[1, 4, 5], &[])));
        assert!(!is_safe_step(&joint, &three));
    }
}
