//! Membership changes and leadership transfer (P6; T4.1 to T4.3, T3.10).

use super::replication::appended;
use super::state::{State, has};
use super::{Rule, RuleResult, must};
use raftwerk_core::trace::{Kind, Step};
use raftwerk_core::{Index, LogId, Members, NodeId};
use std::sync::Arc;

const LEADER_CHANGES: Rule = Rule {
    says: "only a leader changes the members or transfers leadership",
    section: "P6, T3.10, T4.1",
};
const ONE_AT_A_TIME: Rule = Rule {
    says: "a change begins when the one before it is committed, and an entry of its own term",
    section: "P6, T4.1",
};
const IN_THE_LOG: Rule = Rule {
    says: "the newest membership in the log is in effect, committed or not",
    section: "P6, T4.1",
};
const OVERLAP: Rule = Rule {
    says: "majorities before and after a change overlap: one voter at a time, or both sets",
    section: "P6, T4.1, T4.3",
};
const COMMITTED: Rule = Rule {
    says: "a membership is committed with its entry",
    section: "P6",
};
const CAUGHT_UP: Rule = Rule {
    says: "a node that is asked to campaign has the whole log, all of it committed",
    section: "T3.10",
};
const ONE_TRANSFER: Rule = Rule {
    says: "leadership transfers to one voter at a time",
    section: "T3.10",
};

/// The membership and leadership transfer rules.
pub(super) const RULES: &[Rule] = &[
    LEADER_CHANGES,
    ONE_AT_A_TIME,
    IN_THE_LOG,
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
        } => in_force(state, id, *entry, members),
        Kind::AppendedMembership { id: entry, step } => announced(state, id, *entry, *step),
        Kind::MembershipCommitted { id: entry } => {
            let node = state.node(id);
            let fits = entry.index <= node.commit && has(&node.log, *entry);
            // After a start from a snapshot, the trace does not name the commit index.
            must(fits || node.starting, COMMITTED, || {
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
        Kind::Decided { .. }
        | Kind::ChangeStarted { .. }
        | Kind::LearnerCaughtUp { .. }
        | Kind::MetOutsider { .. }
        | Kind::Parted { .. } => must(state.leader_state_of(id).is_some(), LEADER_CHANGES, || {
            format!("{id} does not lead")
        }),
        _ => Ok(()),
    }
}

/// T4.1, and the single-server change bug of 2015: no other change may be in progress, and the leader must
/// have committed an entry of its own term.
fn announced(state: &mut State, id: NodeId, entry: LogId, step: Step) -> RuleResult {
    let commit = state.node(id).commit;
    let before = state.membership(id).map(|(entry, _)| entry.index);
    let opened = state
        .leader_state_of(id)
        .and_then(|leader_state| leader_state.noop);
    let free = before.is_none_or(|before| before <= commit);
    let opened = opened.is_some_and(|opened| opened <= commit);
    must(free && opened, ONE_AT_A_TIME, || {
        format!("{entry}; the one before at {before:?}, committed up to {commit}")
    })?;
    appended(state, id, entry, false)?;
    if let Some(leader_state) = state.leader_state_of_mut(id) {
        leader_state.announced = Some((entry, step));
    }
    Ok(())
}

/// P6: a node uses the newest membership in its log. On a follower, the entry may be part of the append that
/// it is currently accepting.
fn in_force(state: &mut State, id: NodeId, entry: LogId, members: &Members) -> RuleResult {
    let announced = state
        .leader_state_of_mut(id)
        .and_then(|leader_state| leader_state.announced.take());
    if let Some((announced, step)) = announced {
        must(announced == entry, IN_THE_LOG, || {
            format!("{entry}, appended was {announced}")
        })?;
        // The new entry is not in `memberships` yet, so this is still the previous membership.
        let before = state.membership(id).map(|(_, members)| members.clone());
        overlaps(&before.unwrap_or_default(), members, step)?;
        let fresh = !state.memberships.contains_key(&entry);
        must(fresh, IN_THE_LOG, || format!("{entry} is named already"))?;
        Arc::make_mut(&mut state.memberships).insert(entry, members.clone());
        readmit(state, id, members);
    }
    let node = state.node(id);
    let leader_state = state.leader_states.get(&node.term);
    let arriving = leader_state.is_some_and(|leader_state| has(&leader_state.log, entry));
    let known = state.memberships.get(&entry) == Some(members);
    must(
        known && (has(&node.log, entry) || arriving),
        IN_THE_LOG,
        || format!("{entry} {members:?}"),
    )
}

/// A new or returning peer starts with an unknown log.
fn readmit(state: &mut State, id: NodeId, members: &Members) {
    let before = state.membership_before(id).cloned().unwrap_or_default();
    let node = state.node_mut(id);
    let stays = |peer: &NodeId| before.contains(*peer) || !members.contains(*peer);
    node.matched.retain(|peer, _| stays(peer));
}

/// T4.1: a single-server change adds or removes one voter. P6, T4.3: any other change goes through joint
/// consensus before the new voter set decides alone.
fn overlaps(before: &Members, after: &Members, step: Step) -> RuleResult {
    let (old, new) = (&before.voters, &after.voters);
    let come = new.iter().filter(|voter| !old.contains(voter)).count();
    let go = old.iter().filter(|voter| !new.contains(voter)).count();
    let joint = (before.is_joint(), after.is_joint());
    let fits = match step {
        Step::Learners => come + go == 0 && joint == (false, false),
        Step::Direct => come + go <= 1 && joint == (false, false),
        Step::Joint => joint == (false, true) && after.outgoing == *old,
        Step::Leave => joint == (true, false) && come + go == 0,
    };
    must(fits, OVERLAP, || format!("{step:?}: {before:?}, {after:?}"))
}

/// T3.10: transfers leadership to another voter.
fn transfer_started(state: &mut State, id: NodeId, to: NodeId) -> RuleResult {
    let voter = state.membership(id).is_some_and(|(_, m)| m.is_voter(to));
    let Some(leader_state) = state.leader_state_of_mut(id) else {
        return must(false, LEADER_CHANGES, || format!("{id} does not lead"));
    };
    let free = leader_state.transfer.is_none();
    must(free && voter && to != id, ONE_TRANSFER, || {
        format!("to {to}, running to {:?}", leader_state.transfer)
    })?;
    leader_state.transfer = Some(to);
    Ok(())
}

/// T3.10: the transfer target has the full log.
fn sent_timeout_now(state: &mut State, id: NodeId, to: NodeId, last: LogId) -> RuleResult {
    let node = state.node(id);
    let matched = node.matched.get(&to).copied().unwrap_or(Index(0));
    let all = last == node.last() && matched >= last.index && node.commit >= last.index;
    must(all, CAUGHT_UP, || {
        let commit = node.commit;
        format!("{to} matches up to {matched}, committed {commit}, log ends at {last}")
    })?;
    let Some(leader_state) = state.leader_state_of_mut(id) else {
        return must(false, LEADER_CHANGES, || format!("{id} does not lead"));
    };
    must(leader_state.transfer == Some(to), ONE_TRANSFER, || {
        format!("to {to}, running to {:?}", leader_state.transfer)
    })?;
    leader_state.handed.insert((to, last));
    Ok(())
}
