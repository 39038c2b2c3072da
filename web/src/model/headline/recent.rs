//! What has just happened. The cluster's state alone does not show why it is as it is.

use super::claim::TimeoutReason;
use crate::model::narration::Sources;
use crate::model::nodes::is_cut;
use raftwerk_core::trace::{ElectionReason, FollowerReason, Kind, Role};
use raftwerk_core::{NodeId, Term};
use raftwerk_sim::{Action, Observation, Observed, Obstacle, Op, SplitVote};
use raftwerk_wire::view::{EntryView, EventView, OperationView};
use std::collections::BTreeSet;

/// A needless election: `by` timed out, and its term deposed the leader `old`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Disruption {
    pub old: u64,
    pub by: u64,
    pub reason: TimeoutReason,
}

/// An event stays recent until the user's next action.
#[derive(Debug, Default)]
pub(super) struct Recent {
    /// The leader that stepped down since the last election.
    pub deposed: Option<u64>,
    /// The events since the last election in which nodes deleted conflicting entries.
    pub truncations: Vec<EventView>,
    /// The uncommitted entries that nodes have removed from their logs, also before the last action.
    /// Those whose write has succeeded in another attempt are left out.
    pub removed: Vec<EntryView>,
    pub disruption: Option<Disruption>,
    /// The leader whose silence made the winner of the last election time out.
    pub predecessor: Option<u64>,
    pub split_vote: Option<SplitVote>,
    /// A pending write that was lost in a crash, and that its client must not repeat.
    pub lost_request: Option<OperationView>,
    /// The node that last redirected a client, and the leader that it named.
    pub redirect: Option<(u64, u64)>,
    /// Whether the user's last action was to send a read.
    pub has_sent_read: bool,
}

impl Recent {
    pub fn of(sources: &Sources) -> Recent {
        let since = sources
            .actions
            .iter()
            .map(|action| action.position)
            .max()
            .unwrap_or(0);
        let mut recent = Recent {
            split_vote: sources
                .simulation
                .as_ref()
                .and_then(|run| run.split_vote.clone()),
            lost_request: lost_request(sources),
            removed: observations(sources)
                .flat_map(|seen| match seen.kind {
                    Observed::LostEntries { committed, .. } => seen
                        .kind
                        .lost_entries()
                        .into_iter()
                        .skip(committed)
                        .collect(),
                    _ => Vec::new(),
                })
                .filter(|entry| !sources.is_retried(entry, u64::MAX))
                .collect(),
            redirect: observations(sources)
                .rev()
                .take_while(|seen| seen.position >= since)
                .find_map(|seen| match seen.kind {
                    Observed::Redirected { to, .. } => Some((seen.node, to)),
                    _ => None,
                }),
            has_sent_read: sources.actions.iter().any(|marker| {
                let is_read = matches!(
                    marker.action,
                    Some(Action::Request {
                        op: Op::Get { .. },
                        ..
                    })
                );
                is_read && marker.position == since
            }),
            ..Recent::default()
        };
        let mut silent = None;
        let mut timed_out = BTreeSet::new();
        let events = sources.events.iter().enumerate();
        for (index, view) in events.filter(|(_, view)| view.step >= since) {
            let node = view.event.node.0;
            match &view.event.kind {
                // The requests of a real cluster, and retries, are not among the actions.
                Kind::AppendedCommand { .. }
                | Kind::ReadConfirmed { .. }
                | Kind::BecameLeader { .. } => {
                    recent.deposed = None;
                    recent.truncations.clear();
                    if matches!(view.event.kind, Kind::BecameLeader { .. }) {
                        recent.predecessor = silent.take().filter(|_| timed_out.contains(&node));
                        timed_out.clear();
                    }
                }
                Kind::ElectionTimedOut { leader, .. } => {
                    silent = leader.map(|id| id.0).or(silent);
                    timed_out.insert(node);
                }
                Kind::BecameFollower {
                    was: Role::Leader, ..
                } => {
                    recent.deposed = Some(node);
                    recent.disruption = disruption(sources, index, since);
                }
                Kind::CutLog { .. } => recent.truncations.push(view.clone()),
                _ => {}
            }
        }
        recent
    }
}

fn observations<'a>(sources: &'a Sources) -> std::slice::Iter<'a, Observation> {
    let run = sources.simulation.as_ref();
    run.map_or(&[][..], |run| &run.observations).iter()
}

/// Explains the step-down at `event_index`, if a needless timeout caused it. The user last acted at
/// position `since`.
fn disruption(sources: &Sources, event_index: usize, since: u64) -> Option<Disruption> {
    let step_down = &sources.events[event_index].event;
    let Kind::BecameFollower {
        reason: FollowerReason::HigherTerm { from, mine, theirs },
        ..
    } = step_down.kind
    else {
        return None;
    };
    let earlier = &sources.events[..event_index];
    let start = timeout_behind(from, theirs, earlier)?;
    let old = step_down.node.0;
    let by = start.event.node.0;
    let is_forced = sources
        .actions
        .iter()
        .any(|marker| marker.position == start.step && marker.action == Some(Action::TimeOut(by)));
    let was_futile = observations(sources).any(|seen| {
        seen.position == start.step && matches!(seen.kind, Observed::FutileElection(_))
    });
    let reason = match start.step >= since {
        true if is_forced => TimeoutReason::Forced,
        true if is_cut(sources.view, old, by) => TimeoutReason::LinkCut,
        _ if was_futile => TimeoutReason::NoMajority,
        true => TimeoutReason::NoHeartbeat,
        // The election may have had a good reason, which the user's action has removed.
        false => return None,
    };
    let has_successor = earlier.iter().any(|view| {
        view.event.term > mine
            && matches!(
                view.event.kind,
                Kind::BecameLeader { .. } | Kind::AcceptedAppend { .. }
            )
    });
    // Behind a cut link, the candidate can win before the old leader learns of its term.
    (reason == TimeoutReason::LinkCut || !has_successor).then_some(Disruption { old, by, reason })
}

/// The election from which `node` has `term`, if a timeout started it without a pre-vote. Any
/// response carries a term, so it may have passed through several nodes.
fn timeout_behind(mut node: NodeId, term: Term, events: &[EventView]) -> Option<&EventView> {
    for view in events.iter().rev().filter(|view| view.event.term == term) {
        match view.event.kind {
            _ if view.event.node != node => {}
            Kind::BecameFollower {
                reason: FollowerReason::HigherTerm { from, .. },
                ..
            } => node = from,
            Kind::StartedElection { reason, .. } => {
                return (reason == ElectionReason::Timeout).then_some(view);
            }
            _ => {}
        }
    }
    None
}

fn lost_request(sources: &Sources) -> Option<OperationView> {
    let run = sources
        .simulation
        .as_ref()
        .filter(|_| sources.is_sessionless())?;
    sources.view.clients.iter().find_map(|client| {
        let write = client.current.as_ref().filter(|op| op.mode.is_none())?;
        let sent = sources.actions.iter().rfind(|marker| {
            matches!(marker.action, Some(Action::Request { client: id, .. }) if id == client.id)
        })?;
        let lost = Observed::Waiting {
            client: client.id,
            obstacle: Obstacle::Down,
        };
        let mut observations = run.observations.iter();
        let is_lost = observations.any(|seen| {
            seen.position >= sent.position && seen.node == write.node && seen.kind == lost
        });
        is_lost.then(|| write.clone())
    })
}
