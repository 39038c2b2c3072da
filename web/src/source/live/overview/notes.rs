//! Marks the start and end of each fault.
//!
//! They come from the server's health model. A supervisor knows more about the faults that it injects,
//! so its marks take precedence. A recording has no health data, and shows the leaders that were lost.

use super::{Mark, MarkKind, injected_marks};
use crate::base::text::t;
use crate::model::replicas::Replicas;
use crate::source::live::changes::Change;
use crate::source::live::crashes::{CRASH_DOWNTIME, Crash};
use crate::source::live::health_log::{ProblemPeriod, sentence};
use crate::source::live::history::{LiveHistory, NodeHistory};
use raftwerk_core::NodeId;
use raftwerk_core::trace::{Cause, Kind, Role};
use raftwerk_wire::metrics::Outage;
use raftwerk_wire::view::NodeCondition;
use std::collections::BTreeMap;

/// How far apart two sources may date the same fault (microseconds).
const TOLERANCE: u64 = 2_000_000;
/// A state that is reported this soon after an event may still predate it (microseconds).
const REPORT_DELAY: u64 = 500_000;

/// The first campaign against the leader of a term. The IDs are replica IDs.
struct LeaderLoss {
    at: u64,
    leader: u64,
    follower: u64,
}

/// All faults and recoveries, unsorted.
pub(super) fn marks(history: &LiveHistory, replicas: &Replicas, changes: &[Change]) -> Vec<Mark> {
    let health = &history.health;
    let is_supervised = history.nodes().any(|(_, node)| {
        node.states()
            .iter()
            .any(|state| state.node.process.is_some())
    });
    let mut marks = Vec::new();
    if is_supervised || health.outages.is_none() {
        marks.extend(
            history
                .nodes()
                .flat_map(|(id, node)| injected_marks(id, node, replicas)),
        );
    }
    let injected_at = Vec::from_iter(marks.iter().map(|mark| mark.at));
    let losses = leader_losses(history);
    for outage in health.outages.iter().flatten() {
        // On a busy host, peers can notice a stopped process much later than its supervisor.
        let is_stopped = |node: u64| {
            let process = history
                .state_at(node, outage.start)
                .and_then(|state| state.process);
            matches!(
                process,
                Some(NodeCondition::Crashed | NodeCondition::Frozen)
            )
        };
        if !is_stopped(outage.node)
            && !outage.peer.is_some_and(is_stopped)
            && injected_at
                .iter()
                .all(|at| at.abs_diff(outage.start) > TOLERANCE)
        {
            marks.extend(outage_marks(
                history,
                changes,
                before_election(*outage, &losses, replicas),
            ));
        }
    }
    if !is_supervised && health.outages.is_none() {
        marks.extend(losses.iter().map(|loss| {
            let leader = NodeId(replicas.node(loss.leader));
            let node = NodeId(replicas.node(loss.follower));
            mark(
                loss.at,
                MarkKind::Fault,
                t!("live.leader_unreachable", leader, node),
            )
        }));
    }
    marks.extend(
        history
            .crashes
            .iter()
            .map(|crash| crash_mark(history, crash)),
    );
    marks.extend(health.problems.iter().flat_map(problem_marks));
    marks
}

pub(super) fn mark(at: u64, kind: MarkKind, text: String) -> Mark {
    Mark {
        at,
        kind,
        text,
        long_text: None,
        is_link_change: false,
    }
}

/// A failover takes milliseconds, which is less than the error between clocks. A leader's outage had
/// certainly begun when a follower campaigned because of it.
fn before_election(outage: Outage, losses: &[LeaderLoss], replicas: &Replicas) -> Outage {
    let caused = losses.iter().filter(|loss| {
        [Some(outage.node), outage.peer].contains(&Some(replicas.node(loss.leader)))
            && loss.at.abs_diff(outage.start) <= TOLERANCE
    });
    let start = caused
        .map(|loss| loss.at.saturating_sub(1))
        .fold(outage.start, u64::min);
    Outage { start, ..outage }
}

fn crash_mark(history: &LiveHistory, crash: &Crash) -> Mark {
    let node = history.health.names.label(crash.node);
    let text = if crash.was_leader {
        t!("change.crashed_leader", node)
    } else {
        t!("change.crashed", node)
    };
    Mark {
        long_text: Some(text),
        ..mark(
            crash.at,
            MarkKind::Fault,
            t!("live.crashed", node = crash.node),
        )
    }
}

fn outage_marks(history: &LiveHistory, changes: &[Change], outage: Outage) -> Vec<Mark> {
    let names = &history.health.names;
    let node = names.label(outage.node);
    let (began, ended) = match outage.peer.map(|peer| names.label(peer)) {
        Some(peer) => (
            t!("live.link_down", node, peer),
            t!("live.link_up", node, peer),
        ),
        None => (t!("live.unresponsive", node), t!("live.responsive", node)),
    };
    let is_explained = outage.peer.is_none()
        && history
            .crash_at(outage.node, outage.start.saturating_add(TOLERANCE))
            .is_some_and(|crash| outage.start < crash.at + CRASH_DOWNTIME)
        || changes
            .iter()
            .any(|change| change.explains(&outage, history));
    let mut marks =
        Vec::from_iter((!is_explained).then(|| mark(outage.start, MarkKind::Fault, began)));
    marks.extend(outage.end.map(|end| mark(end, MarkKind::Recovery, ended)));
    // A removed node stops, or connects once more to learn of its removal. Neither is news.
    for node in outage.peer.into_iter().chain([outage.node]) {
        marks.retain(|mark| {
            !changes
                .iter()
                .any(|change| change.has_removed(node, mark.at))
        });
    }
    for mark in &mut marks {
        mark.is_link_change = outage.peer.is_some();
    }
    marks
}

fn problem_marks(period: &ProblemPeriod) -> Vec<Mark> {
    let text = sentence(&period.problem);
    let problem = text.trim_end_matches('.');
    let began = period
        .start
        .map(|at| mark(at, MarkKind::Fault, problem.to_string()));
    let ended = period
        .end
        .map(|at| mark(at, MarkKind::Recovery, t!("live.resolved", problem)));
    began.into_iter().chain(ended).collect()
}

fn leader_losses(history: &LiveHistory) -> Vec<LeaderLoss> {
    let mut by_term: BTreeMap<u64, LeaderLoss> = BTreeMap::new();
    for (follower, node) in history.nodes() {
        for record in node.events().notable() {
            let event = &record.event.event;
            // `Cause::Link` means that the connection to the leader closed.
            let ((
                Kind::ElectionTimedOut {
                    leader: Some(leader),
                    ..
                },
                _,
            )
            | (Kind::StartedPreVote { .. }, Cause::Link(leader))) = (&event.kind, &event.cause)
            else {
                continue;
            };
            let loss = LeaderLoss {
                at: record.at.min(event.at.0),
                leader: leader.0,
                follower,
            };
            let term = event.term.0;
            if by_term.get(&term).is_none_or(|first| loss.at < first.at)
                && !follows_after(node, term, record.at)
                && !had_stepped_down(history, &loss, term)
            {
                by_term.insert(term, loss);
            }
        }
    }
    by_term.into_values().collect()
}

/// Whether the leader had already given up its term, as it does while its followers are frozen.
fn had_stepped_down(history: &LiveHistory, loss: &LeaderLoss, term: u64) -> bool {
    let state = history.state_at(loss.leader, loss.at.saturating_sub(REPORT_DELAY));
    let view = state.and_then(|node| node.reported_state());
    view.is_some_and(|view| {
        view.term == term && matches!(view.role, Role::Follower | Role::PreCandidate)
    })
}

/// Whether a node returned to the leader of `term`, as one does that was itself frozen or cut off.
fn follows_after(node: &NodeHistory, term: u64, time: u64) -> bool {
    let later = node
        .states()
        .iter()
        .filter(|state| state.at > time + REPORT_DELAY);
    later
        .filter_map(|state| state.node.reported_state())
        .any(|view| view.term == term && view.role == Role::Follower && view.leader.is_some())
}
