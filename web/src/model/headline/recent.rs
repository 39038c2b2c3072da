//! What has just happened. The cluster's state alone does not show why it is as it is.

use crate::model::narration::Sources;
use raftwerk_core::trace::{ElectionReason, FollowerReason, Kind, Role};
use raftwerk_sim::{Action, Observed, Obstacle, SplitVote};
use raftwerk_wire::view::{EventView, OperationView};

/// An event stays recent until the user's next action.
#[derive(Debug, Default)]
pub(super) struct Recent {
    /// The leader that stepped down since the last election.
    pub deposed: Option<u64>,
    /// The events since the last election in which nodes deleted conflicting entries.
    pub truncations: Vec<EventView>,
    /// A leader that had no successor yet, and the node whose higher term deposed it.
    pub disruption: Option<(u64, u64)>,
    /// The leader whose silence led to an election that has been won.
    pub predecessor: Option<u64>,
    pub split_vote: Option<SplitVote>,
    /// A pending write that was lost in a crash, and that its client must not repeat.
    pub lost_request: Option<OperationView>,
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
            ..Recent::default()
        };
        // An earlier election may have had a good reason, which the user's action has removed.
        let is_needless = |start: &EventView| {
            let mut observations = sources.simulation.iter().flat_map(|run| &run.observations);
            start.step >= since
                || observations.any(|seen| {
                    seen.position == start.step && matches!(seen.kind, Observed::FutileElection(_))
                })
        };
        let mut silent = None;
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
                        recent.predecessor = silent.take();
                    }
                }
                Kind::ElectionTimedOut {
                    leader: Some(leader),
                    ..
                } => silent = Some(leader.0),
                Kind::BecameFollower {
                    was: Role::Leader,
                    reason,
                } => {
                    recent.deposed = Some(node);
                    recent.disruption = disruptor(reason, &sources.events[..index], is_needless)
                        .map(|by| (node, by));
                }
                Kind::CutLog { .. } => recent.truncations.push(view.clone()),
                _ => {}
            }
        }
        recent
    }
}

/// The node that deposed a leader with a term that began without a pre-vote, and that nobody has won.
fn disruptor(
    reason: &FollowerReason,
    earlier: &[EventView],
    is_needless: impl Fn(&EventView) -> bool,
) -> Option<u64> {
    let FollowerReason::HigherTerm { from, mine, theirs } = reason else {
        return None;
    };
    let newer = || earlier.iter().filter(|view| view.event.term > *mine);
    let start = newer().find(|view| {
        view.event.term == *theirs
            && matches!(
                view.event.kind,
                Kind::StartedElection {
                    reason: ElectionReason::Timeout,
                    ..
                }
            )
    })?;
    let has_successor = newer().any(|view| {
        matches!(
            view.event.kind,
            Kind::BecameLeader { .. } | Kind::AcceptedAppend { .. }
        )
    });
    (is_needless(start) && !has_successor).then_some(from.0)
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
