//! Records what the web UI narrates but no node traces: the progress of clients, lost state,
//! failed elections, and the number of copies of an entry.

use super::elections::{Candidates, Defeat, FailedElection, SplitVote};
use super::losses::{LossCause, PersistentState, has_entry};
use super::messages::{self, MessageKind};
use crate::world::World;
use crate::world::group::GroupView;
use crate::world::obstacles::Obstacle;
use raftwerk_core::trace::Kind;
use raftwerk_core::{Entry, Index, LogId};
use raftwerk_wire::view::EntryView;
use std::collections::VecDeque;

const MAX_OBSERVATIONS: usize = 2_048;

/// A fact about one event of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observation {
    /// The event number.
    pub position: u64,
    /// The time in microseconds.
    pub time: u64,
    /// The node that the fact is about.
    pub node: u64,
    /// What happened.
    pub kind: Observed,
}

/// The kinds of [`Observation`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Observed {
    /// A client's operation ended. The node is the last one that it contacted.
    Finished {
        /// The client.
        client: u64,
    },
    /// A client follows the node's leader hint.
    Redirected {
        /// The client.
        client: u64,
        /// The hinted leader.
        to: u64,
    },
    /// A client's request is stuck at the node.
    Waiting {
        /// The client.
        client: u64,
        /// The reason.
        obstacle: Obstacle,
    },
    /// A client's attempt at the node has failed, other than by a redirect.
    AttemptFailed {
        /// The client.
        client: u64,
        /// The reason as the client sees it.
        obstacle: Obstacle,
        /// The node that the client tries next, unless it gives up.
        next: Option<u64>,
    },
    /// The node's log no longer has these entries.
    LostEntries {
        /// In log order.
        entries: Vec<Entry>,
        /// The reason.
        cause: LossCause,
        /// How many of them are committed.
        committed: usize,
    },
    /// The node crashed before it had synced the deletion of these entries.
    RestoredEntries(Vec<Entry>),
    /// The node's currentTerm or votedFor has gone back.
    LostHardState {
        /// Its previous currentTerm.
        term: u64,
        /// Its previous votedFor.
        vote: Option<u64>,
        /// Its currentTerm now.
        kept_term: u64,
        /// The reason.
        cause: LossCause,
    },
    /// The node was a candidate.
    FailedElection(FailedElection),
    /// The node has just started to campaign, but reaches no majority.
    FutileElection(FailedElection),
    /// The last vote of a tie has been counted. The node is the first candidate.
    SplitVote(SplitVote),
    /// An action has dropped, held, released, duplicated or delivered a message of the node.
    Message {
        /// Its purpose.
        kind: MessageKind,
        /// The receiver, or the node itself if the other end is a client.
        to: u64,
    },
    /// A voter has accepted entries, the last of which is not committed.
    Copies {
        /// The voters whose log has that entry. The log of a crashed node is its disk.
        count: usize,
        /// All voters.
        all: usize,
    },
}

impl Observation {
    /// Replaces each replica ID, for example with the ID of its node.
    pub fn map_nodes(&mut self, map: impl Fn(u64) -> u64) {
        self.node = map(self.node);
        match &mut self.kind {
            Observed::Redirected { to: id, .. }
            | Observed::Message { to: id, .. }
            | Observed::AttemptFailed { next: Some(id), .. }
            | Observed::LostHardState { vote: Some(id), .. } => *id = map(*id),
            Observed::SplitVote(SplitVote {
                candidates: ids, ..
            })
            | Observed::FailedElection(FailedElection {
                reason: Defeat::SplitVote(ids),
                ..
            }) => ids.iter_mut().for_each(|id| *id = map(*id)),
            _ => {}
        }
    }
}

impl Observed {
    /// The entries of [`Observed::LostEntries`], in the current language.
    #[must_use]
    pub fn lost_entries(&self) -> Vec<EntryView> {
        match self {
            Observed::LostEntries { entries, .. } => entries.iter().map(EntryView::from).collect(),
            _ => Vec::new(),
        }
    }
}

/// The latest observations of one branch, and the state that the next ones are compared with.
#[derive(Clone, Debug, Default)]
pub struct Observations {
    recent: VecDeque<Observation>,
    /// These hold the state as of the previous event.
    clients: Vec<ClientProgress>,
    nodes: Vec<PersistentState>,
    candidates: Candidates,
    split_term: Option<u64>,
    messages: Vec<(u64, u64, Observed)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct ClientProgress {
    /// A busy client's node and number of followed hints.
    route: Option<(u64, u32)>,
    last_failure: Option<(u64, Obstacle)>,
    stuck_at: Option<(u64, Obstacle)>,
}

impl ClientProgress {
    /// What has happened since `before`, each with its node.
    fn changes(self, before: ClientProgress, client: u64) -> Vec<(u64, Observed)> {
        let mut changes = Vec::new();
        let Some((node, old_hops)) = before.route else {
            return changes;
        };
        if let Some((to, hops)) = self.route
            && hops > old_hops
        {
            changes.push((node, Observed::Redirected { client, to }));
        } else if let Some((_, obstacle)) = self.last_failure
            && self.last_failure != before.last_failure
        {
            let next = self.route.map(|(next, _)| next);
            changes.push((
                node,
                Observed::AttemptFailed {
                    client,
                    obstacle,
                    next,
                },
            ));
        }
        if let Some((node, obstacle)) = self.stuck_at
            && self.stuck_at != before.stuck_at
        {
            changes.push((node, Observed::Waiting { client, obstacle }));
        }
        if self.route.is_none() {
            changes.push((node, Observed::Finished { client }));
        }
        changes
    }
}

impl Observations {
    /// Compares the world with its state before the last event.
    /// `message` is the ID of the message that the event acted on, if any.
    pub(crate) fn record(&mut self, world: &World, message: Option<u64>) {
        let group = world.main();
        let before = std::mem::replace(&mut self.messages, messages::in_flight(group));
        let target = before.into_iter().find(|(id, ..)| Some(*id) == message);
        let target = target.map(|(_, node, kind)| (node, kind));
        for (node, kind) in target.into_iter().chain(self.update(group)) {
            self.recent.push_back(Observation {
                position: group.events(),
                time: world.now(),
                node,
                kind,
            });
        }
        self.recent
            .drain(..self.recent.len().saturating_sub(MAX_OBSERVATIONS));
    }

    /// Forgets what happened after the last event of `world`, and continues from there.
    pub(crate) fn rewind(&mut self, world: &World) {
        let position = world.main().events();
        self.recent.retain(|seen| seen.position <= position);
        self.nodes.clear();
        self.messages = messages::in_flight(world.main());
        self.update(world.main());
    }

    /// Stores the current state, and returns how it has changed, each fact with its node.
    pub fn update(&mut self, group: GroupView) -> Vec<(u64, Observed)> {
        let mut changes = Vec::new();
        self.nodes
            .resize_with(group.nodes.len(), PersistentState::default);
        for (state, node) in self.nodes.iter_mut().zip(group.replicas()) {
            changes.extend(
                state
                    .update(group, node)
                    .into_iter()
                    .map(|loss| (node.id, loss)),
            );
        }
        for (node, election) in self.candidates.update(group) {
            changes.push((node, Observed::FailedElection(election)));
        }
        if let Some((node, election)) = self.candidates.futile_start(group) {
            changes.push((node, Observed::FutileElection(election)));
        }
        let split = group.split_vote();
        let known = std::mem::replace(&mut self.split_term, split.as_ref().map(|split| split.term));
        if let Some(split) = split.filter(|split| Some(split.term) != known) {
            changes.push((split.candidates[0], Observed::SplitVote(split)));
        }
        self.clients
            .resize(group.clients.len(), ClientProgress::default());
        for (progress, client) in self.clients.iter_mut().zip(&group.clients) {
            let current = ClientProgress {
                route: client.route(),
                last_failure: client.last_failure,
                stuck_at: group.obstacle(client.id),
            };
            changes.extend(current.changes(*progress, client.id));
            *progress = current;
        }
        for view in group.world.last_step_events() {
            let node = view.event.node.0;
            if let Kind::AcceptedAppend { last, new: 1.., .. } = view.event.kind {
                changes.extend(copies(group, node, last).map(|copies| (node, copies)));
            }
        }
        changes
    }

    /// The last `count` up to a position, oldest first.
    pub(crate) fn until(&self, position: u64, count: usize) -> Vec<Observation> {
        let end = self
            .recent
            .partition_point(|seen| seen.position <= position);
        let last = self.recent.range(end.saturating_sub(count)..end);
        last.cloned().collect()
    }

    /// Approximate memory use in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.recent.len() * size_of::<Observation>()
    }
}

fn copies(group: GroupView, node: u64, index: Index) -> Option<Observed> {
    let view = group.raft(node)?.view();
    let members = &view.membership()?.members;
    // A joint configuration needs two majorities, which one count cannot describe.
    if index.0 <= group.committed() || members.is_joint() || !members.is_voter(view.id()) {
        return None;
    }
    let term = view.term_at(index)?;
    let has_copy = |voter: u64| has_entry(group, voter, LogId { term, index });
    let voters = members.voters.iter();
    Some(Observed::Copies {
        count: voters.filter(|voter| has_copy(voter.0)).count(),
        all: members.voters.len(),
    })
}
