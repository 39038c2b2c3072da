//! The faults that change no node's condition: a broken link, and the server's other health problems.
//! A recording has no health data, and shows the leaders that were lost instead.

use super::{Mark, MarkKind};
use crate::base::text::t;
use crate::base::units::format_coarse;
use crate::model::live::{Condition, Journal};
use crate::model::replicas::Replicas;
use crate::source::live::absences::is_injected;
use crate::source::live::health_log::{ProblemPeriod, sentence};
use crate::source::live::history::{LiveHistory, NodeHistory};
use raftwerk_core::NodeId;
use raftwerk_core::trace::{Cause, Kind, Role};
use raftwerk_wire::metrics::Outage;
use std::collections::BTreeMap;

/// How far apart two sources may date the same fault (microseconds).
pub const TOLERANCE: u64 = 2_000_000;
/// A state that is reported this soon after an event may still predate it (microseconds).
const REPORT_DELAY: u64 = 500_000;

/// The first campaign against the leader of a term. The IDs are replica IDs.
#[derive(Clone, Copy)]
pub struct LeaderLoss {
    at: u64,
    leader: u64,
    follower: u64,
    pub term: u64,
    /// The leader's host refused a connection, as it does once the process has ended.
    pub is_refusal: bool,
}

impl LeaderLoss {
    pub fn concerns(&self, history: &LiveHistory, outage: &Outage) -> bool {
        // A busy page dates an outage poorly, but knows whether the leader reported in between.
        let is_same_silence = || {
            let state = history.state_at(self.leader, self.at.max(outage.start));
            let reported_at = state.and_then(|node| node.reported_at);
            outage.end.is_none_or(|end| self.at < end)
                && reported_at.is_some_and(|at| at < self.at.min(outage.start) + REPORT_DELAY)
        };
        self.leader == outage.node
            && (self.at.abs_diff(outage.start) <= TOLERANCE || self.is_refusal && is_same_silence())
    }
}

/// The start and end of each such fault up to `now`, unsorted.
pub fn marks(history: &LiveHistory, replicas: &Replicas, journal: &Journal, now: u64) -> Vec<Mark> {
    let health = &history.health;
    let mut marks = Vec::from_iter(health.problems.iter().flat_map(problem_marks));
    for outage in health.outages.iter().flatten() {
        let Some(peer) = outage.peer else { continue };
        let (_, state) = journal.at(outage.start.midpoint(outage.end.unwrap_or(now)));
        let ends = [outage.node, peer];
        let may_run = |id: &u64| {
            matches!(
                state.condition(*id),
                Some(Condition::Up | Condition::NoContact)
            )
        };
        if ends.iter().all(may_run) && !is_injected(history, outage, now) {
            let [node, peer] = ends.map(|id| health.names.label(id));
            marks.push(Mark::new(
                outage.start,
                MarkKind::Fault,
                t!("live.link_down", node, peer),
            ));
            marks.extend(outage.end.map(|end| {
                let time = format_coarse(end.saturating_sub(outage.start));
                Mark::new(
                    end,
                    MarkKind::Recovery,
                    t!("account.link_up", node, peer, time),
                )
            }));
        }
    }
    if health.outages.is_none() {
        for loss in leader_losses(history) {
            let [leader, node] = [loss.leader, loss.follower].map(|id| NodeId(replicas.node(id)));
            if !journal.at(loss.at + REPORT_DELAY).1.has_fault() {
                let text = t!("live.leader_unreachable", leader, node);
                marks.push(Mark {
                    nodes: vec![leader.0],
                    ..Mark::new(loss.at, MarkKind::Fault, text)
                });
            }
        }
    }
    marks.retain(|mark| mark.at <= now);
    marks
}

/// A failover takes milliseconds, which is less than the error between clocks. A leader's outage had
/// certainly begun when a follower campaigned because of it.
pub fn before_election(history: &LiveHistory, outage: Outage, losses: &[LeaderLoss]) -> Outage {
    let caused = losses.iter().filter(|loss| loss.concerns(history, &outage));
    let start = caused
        .map(|loss| loss.at.saturating_sub(1))
        .fold(outage.start, u64::min);
    Outage { start, ..outage }
}

fn problem_marks(period: &ProblemPeriod) -> Vec<Mark> {
    let text = sentence(&period.problem);
    let problem = text.trim_end_matches('.');
    // The timeline has no room for a sentence.
    let name = period.problem.kind.replace('_', " ");
    let mark = |at, kind, caption, sentence| Mark {
        sentence: Some(sentence),
        nodes: Vec::from_iter(period.problem.node.map(|node| node.0)),
        ..Mark::new(at, kind, caption)
    };
    let began = period
        .start
        .map(|at| mark(at, MarkKind::Fault, name, problem.to_string()));
    let ended = period.end.map(|at| {
        let caption = t!("account.resolved_short").to_string();
        mark(
            at,
            MarkKind::Recovery,
            caption,
            t!("account.problem_ended", problem),
        )
    });
    began.into_iter().chain(ended).collect()
}

pub fn leader_losses(history: &LiveHistory) -> Vec<LeaderLoss> {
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
            let term = event.term.0;
            let loss = LeaderLoss {
                at: record.at.min(event.at.0),
                leader: leader.0,
                follower,
                term,
                is_refusal: matches!(event.kind, Kind::StartedPreVote { .. }),
            };
            if follows_after(node, term, record.at) || had_stepped_down(history, &loss) {
                continue;
            }
            let first = by_term.entry(term).or_insert(loss);
            // On a busy host, one follower may time out just before another is refused.
            let is_refusal = first.is_refusal || loss.is_refusal;
            if loss.at < first.at {
                *first = loss;
            }
            first.is_refusal = is_refusal;
        }
    }
    by_term.into_values().collect()
}

/// Whether the leader had already given up its term, as it does while its followers are frozen.
fn had_stepped_down(history: &LiveHistory, loss: &LeaderLoss) -> bool {
    let state = history.state_at(loss.leader, loss.at.saturating_sub(REPORT_DELAY));
    let view = state.and_then(|node| node.reported_state());
    view.is_some_and(|view| {
        view.term == loss.term && matches!(view.role, Role::Follower | Role::PreCandidate)
    })
}

/// Whether a node returned to the leader of `term`, as one does that was itself frozen or cut off.
fn follows_after(node: &NodeHistory, term: u64, time: u64) -> bool {
    let after = time + REPORT_DELAY;
    // The start of a state proves nothing. A stream that closes or opens repeats the last report.
    let states = node.states().iter().map(|state| &state.node);
    let later = states.filter(|state| state.reported_at > Some(after));
    later
        .filter_map(|state| state.reported_state())
        .any(|view| view.term == term && view.role == Role::Follower && view.leader.is_some())
        || node.events().notable().any(|record| {
            let event = &record.event.event;
            matches!(event.kind, Kind::FoundLeader { .. })
                && event.term.0 == term
                && record.at.min(event.at.0) > after
        })
}
