//! Membership changes and leadership transfer (paper 6; thesis 4.1 to thesis 4.3, thesis 3.10).

use super::replication::appended;
use super::state::{State, contains};
use super::{Rule, RuleResult, require};
use raftwerk_core::trace::{Kind, Step};
use raftwerk_core::{Index, LogId, Members, NodeId};
use std::sync::Arc;

const LEADER_CHANGES: Rule = Rule {
    text: "only a leader changes the membership or transfers leadership",
    section: "P6, T3.10, T4.1",
};
const ONE_AT_A_TIME: Rule = Rule {
    text: "a membership change starts only after the previous one and an entry of the current \
           term are committed",
    section: "P6, T4.1",
};
const NEWEST_IS_ACTIVE: Rule = Rule {
    text: "the newest membership in the log is active, whether or not it is committed",
    section: "P6, T4.1",
};
const OVERLAP: Rule = Rule {
    text: "majorities before and after a change overlap: one voter changes, or consensus is joint",
    section: "P6, T4.1, T4.3",
};
const COMMITTED: Rule = Rule {
    text: "a membership is committed with its entry",
    section: "P6",
};
const CAUGHT_UP: Rule = Rule {
    text: "the target of TimeoutNow has the full log, all of which is committed",
    section: "T3.10",
};
const ONE_TRANSFER: Rule = Rule {
    text: "leadership transfers to one voter at a time",
    section: "T3.10",
};

/// The membership and leadership transfer rules.
/// In their `section`, "P" stands for the Raft paper and "T" for the Raft thesis.
pub(super) const RULES: &[Rule] = &[
    LEADER_CHANGES,
    ONE_AT_A_TIME,
    NEWEST_IS_ACTIVE,
    OVERLAP,
    COMMITTED,
    CAUGHT_UP,
    ONE_TRANSFER,
];

/// Checks membership and leadership transfer events.
pub(super) fn validate(state: &mut State, id: NodeId, kind: &Kind) -> RuleResult {
    match kind {
        Kind::MembershipInForce {
            id: entry, members, ..
        } => membership_activated(state, id, *entry, members),
        Kind::AppendedMembership { id: entry, step } => {
            membership_appended(state, id, *entry, *step)
        }
        Kind::MembershipCommitted { id: entry } => {
            let node = state.node(id);
            let is_valid = entry.index <= node.commit && contains(&node.log, *entry);
            // After a restart from a snapshot, the trace does not reveal the commit index.
            require(is_valid || node.is_startup_snapshot_unknown, COMMITTED, || {
                format!("{entry}, committed up to {}", node.commit)
            })
        }
        Kind::TransferStarted { to, .. } => transfer_started(state, id, *to),
        Kind::SentTimeoutNow { to, last } => sent_timeout_now(state, id, *to, *last),
        Kind::TransferAborted { .. } => {
            // The node may have stepped down, so look up the leader state by term.
            let term = state.node(id).term;
            let leader_state = state.leader_states.get_mut(&term);
            if let Some(leader_state) =
                leader_state.filter(|leader_state| leader_state.leader == id)
            {
                Arc::make_mut(leader_state).transfer = None;
            }
            Ok(())
        }
        // Only a leader emits these events, which change no state that the machine tracks.
        // The leader's autopilot has decided to change the membership.
        Kind::Decided { .. }
        | Kind::ChangeStarted { .. }
        | Kind::LearnerCaughtUp { .. }
        // A non-member has asked the leader for its vote.
        | Kind::MetOutsider { .. }
        // The leader has stopped replicating to a removed peer.
        | Kind::Parted { .. } => {
            require(state.leader_state_of(id).is_some(), LEADER_CHANGES, || {
                format!("{id} does not lead")
            })
        }
        _ => Ok(()),
    }
}

/// Thesis 4.1, and the single-server change bug of 2015: no other change may be in progress, and
/// the leader must have committed an entry of its own term.
fn membership_appended(state: &mut State, id: NodeId, entry: LogId, step: Step) -> RuleResult {
    let commit = state.node(id).commit;
    let before = state.membership(id).map(|(entry, _)| entry.index);
    let noop = state
        .leader_state_of(id)
        .and_then(|leader_state| leader_state.noop);
    let is_idle = before.is_none_or(|before| before <= commit);
    let noop_committed = noop.is_some_and(|index| index <= commit);
    require(is_idle && noop_committed, ONE_AT_A_TIME, || {
        format!("{entry}; the one before at {before:?}, committed up to {commit}")
    })?;
    let is_command = false;
    appended(state, id, entry, is_command)?;
    if let Some(leader_state) = state.leader_state_of_mut(id) {
        leader_state.pending_membership = Some((entry, step));
    }
    Ok(())
}

/// Paper 6: a node uses the newest membership in its log.
///
/// A leader reports a change in two events. The first names the appended entry, and this one lists
/// its members. So on a leader, this checks the change and records the members of the entry. Any other
/// node must report the members that were recorded for that entry.
fn membership_activated(
    state: &mut State,
    id: NodeId,
    entry: LogId,
    members: &Members,
) -> RuleResult {
    let pending_membership = state
        .leader_state_of_mut(id)
        .and_then(|leader_state| leader_state.pending_membership.take());
    if let Some((appended_entry, step)) = pending_membership {
        require(appended_entry == entry, NEWEST_IS_ACTIVE, || {
            format!("{entry}, appended was {appended_entry}")
        })?;
        // The new entry is not in `memberships` yet, so this is still the previous membership.
        let before = state.membership(id).map(|(_, members)| members.clone());
        check_overlap(&before.unwrap_or_default(), members, step)?;
        let is_new = !state.memberships.contains_key(&entry);
        require(is_new, NEWEST_IS_ACTIVE, || {
            format!("{entry} already has a membership")
        })?;
        Arc::make_mut(&mut state.memberships).insert(entry, members.clone());
        reset_new_peers(state, id, members);
    }
    let node = state.node(id);
    let leader_state = state.leader_states.get(&node.term);
    // A follower reports the membership while it accepts an append, so the entry may still be only in
    // the leader's log.
    let is_arriving = leader_state.is_some_and(|leader_state| contains(&leader_state.log, entry));
    let is_known = state.memberships.get(&entry) == Some(members);
    require(
        is_known && (contains(&node.log, entry) || is_arriving),
        NEWEST_IS_ACTIVE,
        || format!("{entry} {members:?}"),
    )
}

/// Forgets the matchIndex of each peer that is in `members` but was not in the previous membership.
/// Such a peer may have been a member earlier, and what the leader knew about its log is outdated.
fn reset_new_peers(state: &mut State, id: NodeId, members: &Members) {
    let before = state.membership_before(id).cloned().unwrap_or_default();
    let node = state.node_mut(id);
    let is_added = |peer: &NodeId| !before.contains(*peer) && members.contains(*peer);
    node.matched.retain(|peer, _| !is_added(peer));
}

/// Checks that majorities before and after a change overlap. A direct change adds or removes at most
/// one voter (thesis 4.1). Any larger change takes two steps: `Joint` enters joint consensus, and
/// `Leave` ends it (paper 6, thesis 4.3).
fn check_overlap(before: &Members, after: &Members, step: Step) -> RuleResult {
    let old = &before.voters;
    let new = &after.voters;
    let added = new.iter().filter(|voter| !old.contains(voter)).count();
    let removed = old.iter().filter(|voter| !new.contains(voter)).count();
    // Whether consensus is joint before and after the change.
    let joint = (before.is_joint(), after.is_joint());
    let is_valid = match step {
        Step::Learners => added + removed == 0 && joint == (false, false),
        Step::Direct => added + removed <= 1 && joint == (false, false),
        Step::Joint => joint == (false, true) && after.outgoing == *old,
        Step::Leave => joint == (true, false) && added + removed == 0,
    };
    require(is_valid, OVERLAP, || {
        format!("{step:?}: {before:?}, {after:?}")
    })
}

/// Thesis 3.10: a leader transfers leadership to one other voter at a time.
fn transfer_started(state: &mut State, id: NodeId, to: NodeId) -> RuleResult {
    let is_voter = state
        .membership(id)
        .is_some_and(|(_, members)| members.is_voter(to));
    let Some(leader_state) = state.leader_state_of_mut(id) else {
        return require(false, LEADER_CHANGES, || format!("{id} does not lead"));
    };
    let is_idle = leader_state.transfer.is_none();
    require(is_idle && is_voter && to != id, ONE_TRANSFER, || {
        format!("to {to}, in progress to {:?}", leader_state.transfer)
    })?;
    leader_state.transfer = Some(to);
    Ok(())
}

/// Thesis 3.10: the target of TimeoutNow must have the full log.
fn sent_timeout_now(state: &mut State, id: NodeId, to: NodeId, last: LogId) -> RuleResult {
    let node = state.node(id);
    let matched = node.matched.get(&to).copied().unwrap_or(Index(0));
    let is_caught_up = last == node.last() && matched >= last.index && node.commit >= last.index;
    require(is_caught_up, CAUGHT_UP, || {
        let commit = node.commit;
        format!("{to} matches up to {matched}, committed {commit}, log ends at {last}")
    })?;
    let Some(leader_state) = state.leader_state_of_mut(id) else {
        return require(false, LEADER_CHANGES, || format!("{id} does not lead"));
    };
    require(leader_state.transfer == Some(to), ONE_TRANSFER, || {
        format!("to {to}, in progress to {:?}", leader_state.transfer)
    })?;
    leader_state.timeout_now_sent.insert((to, last));
    Ok(())
}
