//! Reduces the nodes' reports and the evidence of their outages to a [`Journal`].

use super::absences::{self, Absence, Verdict};
use super::crashes::MAX_DOWNTIME;
use super::history::{LiveHistory, RETENTION};
use super::node::{Node, SILENCE_TIMEOUT};
use crate::model::live::{Condition, Journal, Member, State};
use crate::model::replicas::Replicas;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{NodeCondition, NodeView};
use std::collections::BTreeSet;

/// The journal reaches back over at most this many changes.
const MAX_CHANGES: usize = 1_000;
/// Further members are left out.
const MAX_MEMBERS: usize = 64;

/// The cluster's states up to `now`.
#[must_use]
pub fn build(history: &LiveHistory, replicas: &Replicas, now: u64) -> Journal {
    let absences = absences::find(history, replicas, now);
    let start = history
        .complete_from()
        .max(now.saturating_sub(RETENTION))
        .min(now);
    let mut times = BTreeSet::from([start, now]);
    times.extend(
        absences
            .iter()
            .flat_map(|Absence { outage, .. }| [outage.start, outage.end.unwrap_or(now)]),
    );
    times.extend(
        history
            .crashes
            .iter()
            .flat_map(|crash| [crash.at, crash.at + MAX_DOWNTIME]),
    );
    for (_, node) in history.nodes() {
        times.extend(node.gaps().iter().flat_map(|gap| [gap.from + 1, gap.to]));
        let states = node.states();
        times.extend(states.front().map(|state| state.at));
        for (index, state) in states.iter().enumerate() {
            let next = states.get(index + 1);
            let until = next.map_or(now, |next| next.at);
            let silent_at = state.node.last_seen.unwrap_or(0) + SILENCE_TIMEOUT;
            if silent_at < until {
                times.extend([silent_at, until]);
            } else if next.is_some_and(|next| facts(&next.node) != facts(&state.node)) {
                times.insert(until);
            }
        }
    }
    let newest = times.range(start..=now).rev().take(MAX_CHANGES);
    let mut states =
        Vec::from_iter(newest.map(|at| (*at, state_at(history, replicas, &absences, *at))));
    states.reverse();
    states.dedup_by(|next, first| next.1 == first.1);
    Journal(states)
}

/// The part of a node's reports on which a [`State`] depends.
fn facts(node: &Node) -> impl PartialEq {
    let view = node.reported_state();
    let raft = view.map(|view| {
        (
            view.term,
            leader_of(view),
            [&view.voters, &view.outgoing, &view.learners],
        )
    });
    (node.boot, node.process, node.connected, &node.cuts, raft)
}

fn leader_of(view: &NodeView) -> Option<u64> {
    match view.role {
        _ if view.fenced.is_some() => None,
        Role::Leader => Some(view.id),
        Role::Follower => view.leader.filter(|leader| *leader != view.id),
        Role::PreCandidate | Role::Candidate => None,
    }
}

fn state_at(
    history: &LiveHistory,
    replicas: &Replicas,
    absences: &[Absence],
    moment: u64,
) -> State {
    let reported = |id: u64| match history
        .state_at(id, moment)
        .map(|node| node.condition(moment))
    {
        _ if history.crash_at(id, moment).is_some() => Condition::Down,
        Some(NodeCondition::Up) if !history.in_gap(id, moment) => Condition::Up,
        Some(NodeCondition::Crashed) => Condition::Down,
        Some(NodeCondition::Frozen) => Condition::Frozen,
        _ => Condition::NoContact,
    };
    let view = |id: u64| history.state_at(id, moment)?.reported_state();
    // A stream opens before its first report arrives.
    let is_known =
        |id| view(id).is_some() || matches!(reported(id), Condition::Down | Condition::Frozen);
    if !history.nodes().any(|(id, _)| is_known(id)) {
        return State::default();
    }
    let config = history.most_current_state(moment);
    let mut ids = BTreeSet::new();
    for (id, _) in history.nodes() {
        // A leader may be removing itself.
        let leader = view(id).and_then(leader_of);
        if config.is_none() || leader == Some(id) && reported(id) == Condition::Up {
            ids.extend(leader.into_iter().chain([id]));
        }
    }
    let lists = config
        .into_iter()
        .flat_map(|view| [&view.voters, &view.outgoing, &view.learners]);
    ids.extend(lists.clone().flatten().take(MAX_MEMBERS));
    let has_witness = ids.iter().any(|id| reported(*id) == Condition::Up);
    let is_confirmed = has_witness
        || history.nodes().any(|(id, _)| {
            history
                .state_at(id, u64::MAX)
                .is_some_and(|node| node.last_seen > Some(moment))
        });
    let mut state = State::default();
    for &id in &ids {
        let own = || absences.iter().filter(|absence| absence.outage.node == id);
        // An outage may end unnoticed while no node reports, so it counts only once one does again.
        let current = Vec::from_iter(own().filter(|Absence { outage, .. }| {
            outage.start <= moment && outage.end.map_or(is_confirmed, |end| moment < end)
        }));
        let has = |verdict| current.iter().any(|absence| absence.verdict == verdict);
        let has_outage =
            |is_later: bool| own().any(|absence| (absence.outage.start > moment) == is_later);
        let condition = match reported(id) {
            known @ (Condition::Down | Condition::Frozen) => known,
            _ if has(Verdict::Down) => Condition::Down,
            _ if has(Verdict::Unreachable) => Condition::Unreachable,
            _ if has(Verdict::Unobserved) => Condition::NoContact,
            // Its reports of that time are lost, but its peers saw it return and fail again.
            Condition::NoContact
                if has_witness
                    && view(id).is_none()
                    && [true, false].into_iter().all(has_outage) =>
            {
                Condition::Up
            }
            condition => condition,
        };
        state.members.push(Member {
            id: replicas.node(id),
            condition,
            is_undated: condition != Condition::Up
                && !current.is_empty()
                && current.iter().all(|absence| absence.is_undated),
            term: view(id).map_or(0, |view| view.term),
            leader: view(id)
                .and_then(leader_of)
                .map(|leader| replicas.node(leader)),
        });
        // Cuts exist only in a node's memory.
        let node = history
            .state_at(id, moment)
            .filter(|_| condition != Condition::Down);
        let cuts = node
            .into_iter()
            .flat_map(|node| &node.cuts)
            .filter(|to| ids.contains(to));
        state
            .cuts
            .extend(cuts.map(|to| (replicas.node(id), replicas.node(*to))));
        if has(Verdict::Isolated) {
            let node = replicas.node(id);
            let peers = ids
                .iter()
                .map(|peer| replicas.node(*peer))
                .filter(|peer| *peer != node);
            state
                .cuts
                .extend(peers.flat_map(|peer| [(node, peer), (peer, node)]));
        }
    }
    // A replica has no node until the range map has arrived.
    state.members.retain(|member| member.id > 0);
    if !has_witness {
        state.cuts.clear();
    }
    let voter_sets = lists.take(2).filter(|voters| !voters.is_empty());
    let translate = |voters: &Vec<u64>| {
        voters
            .iter()
            .take(MAX_MEMBERS)
            .map(|id| replicas.node(*id))
            .collect()
    };
    state.voter_sets = voter_sets.map(translate).collect();
    state
}

#[cfg(test)]
mod tests;
