//! Groups the sentences into episodes: an election with its no-op, a request from sending to
//! response, a fault with what it destroys.
//!
//! Episodes overlap, so each sentence joins the latest episode on its [`Topic`]. A finished episode
//! still takes late steps, such as the last follower's copy, but only until the next fault. After
//! that, the same step is news: a node is catching up.
//!
//! A row stands at the time of its key step, and reports only what has happened since the fault
//! before that step. Otherwise, a node would seem to act after its crash.

use super::{Claim, Entries, NamedEntry, Removed, Sources, Statement, statements};
use crate::model::entry::{is_write, label};
use raftwerk_core::trace::{Event, Kind, Role};
use raftwerk_sim::{Action, Defeat, Op};
use raftwerk_wire::view::{CommandView, NodeCondition, NodeView};

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Topic {
    /// By term.
    Election(u64),
    /// The campaigns of nodes that reach no majority.
    Futile,
    /// By the position of the request.
    Request(u64),
    /// The further log entries of a repeated request, by its position.
    Repeat(u64),
    /// By position.
    Fault(u64),
    /// By leader.
    StepDown(u64),
    Overwrite(Removed),
    /// By index, for an entry whose request is unknown.
    Entry(u64),
    CatchUp,
    Membership,
    Snapshot,
    Transfer,
    Lease,
    /// A sentence that stands alone.
    None,
}

pub struct Episode {
    pub(super) topic: Topic,
    /// Oldest first, and never empty.
    pub(super) steps: Vec<Statement>,
    /// The step that says most about the outcome.
    pub(super) key_step: usize,
    /// The step that commits the write of a request.
    pub(super) commit_step: Option<usize>,
    /// The last step that confirms a leader for a read, and its number among all sentences.
    confirmation: Option<(usize, usize)>,
    /// The position of the last fault before the key step.
    pub(super) last_fault: u64,
    pub(super) is_running: bool,
    /// The key step's number among all sentences, which orders the rows.
    order: usize,
    /// The number of faults before its end.
    finished_at: Option<usize>,
}

/// The latest episodes, newest first.
#[must_use]
pub fn episodes(sources: &Sources) -> Vec<Episode> {
    let mut grouping = Grouping {
        sources,
        episodes: Vec::new(),
        faults: 0,
        last_fault: 0,
        futile: Vec::new(),
    };
    let mut remaining = statements(sources);
    let mut order = 0;
    while let Some(statement) = remaining.pop() {
        let topic = grouping.topic(&statement, &remaining);
        grouping.add(topic, statement, order);
        order += 1;
    }
    let mut episodes = grouping.episodes;
    for episode in &mut episodes {
        episode.is_running = episode.continues(sources);
    }
    episodes.sort_by_key(|episode| std::cmp::Reverse(episode.order));
    episodes
}

impl Episode {
    pub(super) fn claims(&self) -> impl Iterator<Item = &Claim> {
        self.steps.iter().map(|step| &step.claim)
    }

    pub(super) fn has_commit(&self) -> bool {
        self.claims()
            .any(|claim| matches!(claim, Claim::Committed { .. }))
    }

    pub(super) fn request(&self) -> Option<(u64, &Op)> {
        match &self.steps.first()?.claim {
            Claim::Request { client, op, .. } => Some((*client, op)),
            _ => None,
        }
    }

    /// Whether `claim` says at least as much about the outcome as the key step.
    fn is_superseded_by(&self, claim: &Claim) -> bool {
        let key = &self.steps[self.key_step].claim;
        match (&self.topic, claim) {
            (Topic::Futile, _) => matches!(claim, Claim::FutileElection { .. }),
            (Topic::Fault(_) | Topic::Lease, _) | (_, Claim::Learned { .. }) => false,
            (Topic::Request(_), Claim::Committed { .. }) => {
                self.commit_step == Some(self.steps.len())
            }
            // The acknowledgment adds nothing to the commit, and may arrive after the next fault.
            (Topic::Request(_), Claim::Result { op, .. })
                if op.outcome.as_deref() == Some("ok") =>
            {
                self.commit_step != Some(self.key_step)
            }
            (Topic::Request(_), _) => client_of(claim).is_some(),
            (Topic::Membership, Claim::Accepted { .. } | Claim::Committed { .. }) => false,
            (Topic::Entry(_), _) => !self.has_commit(),
            _ => significance(claim) >= significance(key),
        }
    }

    /// The confirmation behind a read's result. The row reports it, and so must stand at its time:
    /// when the response arrives, the node may no longer lead.
    fn confirmation_of(&self, claim: &Claim) -> Option<(usize, usize)> {
        let Claim::Result { op, .. } = claim else {
            return None;
        };
        self.confirmation.filter(|(step, _)| {
            op.read.is_some()
                && *step > self.key_step
                && self.steps[*step].claim == Claim::Confirmed { node: op.node }
        })
    }

    fn is_finished_by(&self, claim: &Claim) -> bool {
        match self.topic {
            Topic::Request(_) => matches!(claim, Claim::Result { .. }),
            Topic::Election(_) | Topic::Entry(_) => match claim {
                Claim::Traced(event) => matches!(event.kind, Kind::RefusedVote { pre: true, .. }),
                _ => matches!(
                    claim,
                    Claim::Committed { .. } | Claim::FailedElection { .. }
                ),
            },
            _ => true,
        }
    }

    fn ends_in_crash(&self) -> bool {
        matches!(&self.steps[self.key_step].claim,
            Claim::FailedElection { election, .. } if matches!(election.reason, Defeat::Crashed | Defeat::Restarted))
    }

    fn continues(&self, sources: &Sources) -> bool {
        match (&self.topic, self.request()) {
            (Topic::Election(term), _) => running_nodes(sources).any(|node| match node.role {
                Role::PreCandidate => node.term + 1 == *term,
                Role::Candidate => node.term == *term,
                Role::Leader => {
                    node.term == *term
                        && node
                            .log
                            .entries
                            .iter()
                            .any(|entry| entry.kind == "noop" && entry.index > node.commit)
                }
                Role::Follower => false,
            }),
            (_, Some((id, _))) => sources.view.clients.iter().any(|client| {
                client.id == id
                    && client
                        .current
                        .as_ref()
                        .is_some_and(|op| op.started == self.steps[0].time)
            }),
            _ => false,
        }
    }
}

fn running_nodes<'a>(sources: &Sources<'a>) -> impl Iterator<Item = &'a NodeView> + use<'a> {
    let up = sources
        .view
        .nodes
        .iter()
        .filter(|card| card.condition == NodeCondition::Up);
    up.filter_map(|card| card.view.as_ref())
}

fn significance(claim: &Claim) -> u8 {
    match claim {
        Claim::Elected { .. } | Claim::Deposed { .. } => 5,
        Claim::SplitVote(_) => 4,
        Claim::FailedElection { .. } => 3,
        Claim::Election { .. } => 2,
        Claim::EarlyPreVote { .. } => 1,
        Claim::Traced(event) => match event.kind {
            Kind::BecameLeader { .. } => 5,
            Kind::StartedElection { .. } => 2,
            Kind::StartedPreVote { .. } | Kind::RefusedVote { pre: true, .. } => 1,
            _ => 0,
        },
        _ => 0,
    }
}

fn client_of(claim: &Claim) -> Option<u64> {
    match claim {
        Claim::Redirected { client, .. }
        | Claim::Waiting { client, .. }
        | Claim::Retry { client, .. }
        | Claim::Result { client, .. } => Some(*client),
        _ => None,
    }
}

/// The candidate and the term that a claim starts a campaign for.
pub(super) fn campaign(claim: &Claim) -> Option<(u64, u64)> {
    match claim {
        Claim::Election { node, term, .. } => Some((*node, *term)),
        Claim::Traced(event) => match event.kind {
            Kind::StartedElection { .. } => Some((event.node.0, event.term.0)),
            Kind::StartedPreVote { proposed, .. } => Some((event.node.0, proposed.0)),
            Kind::ElectionTimedOut { .. } => Some((event.node.0, event.term.0 + 1)),
            _ => None,
        },
        _ => None,
    }
}

struct Grouping<'a> {
    sources: &'a Sources<'a>,
    episodes: Vec<Episode>,
    /// The number of faults so far.
    faults: usize,
    /// The position of the latest one.
    last_fault: u64,
    /// The nodes whose latest campaign is futile, each with the position of its start.
    futile: Vec<(u64, u64)>,
}

impl Grouping<'_> {
    fn latest(&self, topic: &Topic) -> Option<&Episode> {
        self.episodes
            .iter()
            .rfind(|episode| episode.topic == *topic)
    }

    fn is_open(&self, episode: &Episode) -> bool {
        episode
            .finished_at
            .is_none_or(|faults| faults == self.faults)
    }

    fn add(&mut self, topic: Topic, statement: Statement, order: usize) {
        let claim = &statement.claim;
        let starts_no_episode = match topic {
            Topic::Futile => !matches!(claim, Claim::FutileElection { .. }),
            Topic::Request(_) | Topic::Fault(_) => true,
            Topic::Election(_) => {
                significance(claim) == 0 && campaign(claim).is_none() && !claim.is_fault()
            }
            Topic::StepDown(node) => {
                matches!(claim, Claim::StaleTerm { from, .. } if *from != node)
            }
            _ => matches!(claim, Claim::Learned { .. }),
        };
        let found = self.episodes.iter().rposition(|episode| {
            episode.topic == topic
                && topic != Topic::None
                && (starts_no_episode || self.is_open(episode))
        });
        // A crash can lose an unsynced term, so that the term gets a second election.
        let found = found
            .filter(|index| campaign(claim).is_none() || !self.episodes[*index].ends_in_crash());
        let index = found.unwrap_or_else(|| {
            if let Topic::Fault(position) = topic {
                self.faults += 1;
                self.last_fault = position;
            }
            self.episodes.push(Episode {
                topic,
                steps: Vec::new(),
                key_step: 0,
                commit_step: None,
                confirmation: None,
                last_fault: self.last_fault,
                is_running: false,
                order,
                finished_at: None,
            });
            self.episodes.len() - 1
        });
        let commits_request = self.commits_request(claim, &self.episodes[index]);
        let episode = &mut self.episodes[index];
        if commits_request {
            episode.commit_step.get_or_insert(episode.steps.len());
        }
        if found.is_some() && episode.is_superseded_by(claim) {
            let confirmation = episode.confirmation_of(claim);
            (episode.key_step, episode.order) =
                confirmation.unwrap_or((episode.steps.len(), order));
            episode.last_fault = self.last_fault;
        }
        if matches!(claim, Claim::Confirmed { .. }) && self.sources.keeps_rules() {
            episode.confirmation = Some((episode.steps.len(), order));
        }
        if episode.is_finished_by(claim) {
            episode.finished_at.get_or_insert(self.faults);
        }
        episode.steps.push(statement);
    }

    /// Whether a claim commits the write that an episode's client has sent.
    fn commits_request(&self, claim: &Claim, episode: &Episode) -> bool {
        let (Claim::Committed { node, entries, .. }, Some((_, op))) = (claim, episode.request())
        else {
            return false;
        };
        let committed = self.all_committed(*node, entries);
        let mut contents = committed.iter().flat_map(|named| &named.contents);
        contents.any(|entry| is_write(entry) && label(entry) == op.label())
    }

    /// `later` holds the following sentences, newest first.
    fn topic(&mut self, statement: &Statement, later: &[Statement]) -> Topic {
        let position = statement.position;
        let claim = &statement.claim;
        if let Some(client) = client_of(claim) {
            return self.pending_request(|id, _| id == client);
        }
        if let Some((node, term)) = campaign(claim) {
            self.futile
                .retain(|(other, start)| *other != node || *start == position);
            return self.election(node, term);
        }
        match claim {
            Claim::Request { .. } => Topic::Request(position),
            Claim::Confirmed { .. } | Claim::ReadIndex { .. } => self.pending_read(),
            Claim::FutileElection { node, .. } => {
                self.futile.push((*node, position));
                Topic::Futile
            }
            Claim::FailedElection { node, election } => self.election(*node, election.term),
            Claim::Voted { to, term, .. } => self.election(*to, *term),
            Claim::Elected { term, .. } => Topic::Election(*term),
            Claim::SplitVote(split) => Topic::Election(split.term),
            Claim::EarlyPreVote { .. } => statement.event_index.map_or(Topic::None, |index| {
                Topic::Election(self.sources.events[index].event.term.0 + 1)
            }),
            Claim::Deposed { node, .. } => Topic::StepDown(*node),
            Claim::StaleTerm {
                nodes,
                from,
                stale,
                term,
            } => {
                let leads = running_nodes(self.sources)
                    .any(|node| (node.id, node.term, node.role) == (*from, *stale, Role::Leader));
                let mut until_fault = later.iter().rev().take_while(|next| !next.claim.is_fault());
                let steps_down = until_fault
                    .any(|next| matches!(next.claim, Claim::Deposed { node, .. } if node == *from));
                let topic = Topic::StepDown(*from);
                if leads
                    || steps_down
                    || self
                        .latest(&topic)
                        .is_some_and(|episode| self.is_open(episode))
                {
                    topic
                } else {
                    // A late message changes nothing, so it joins the episode that outdated it.
                    let step_downs = nodes.iter().map(|node| Topic::StepDown(*node));
                    let mut causes = [Topic::Election(*term)]
                        .into_iter()
                        .chain(step_downs)
                        .chain([Topic::Futile]);
                    causes
                        .find(|topic| self.latest(topic).is_some())
                        .unwrap_or(Topic::Election(*term))
                }
            }
            // The logs now show the write twice, which needs a row at this time.
            Claim::Appended {
                entry, is_repeated, ..
            } => match self.owner(entry) {
                Topic::Request(position) if *is_repeated => Topic::Repeat(position),
                topic => topic,
            },
            Claim::Accepted { nodes, entries, .. } => {
                let topic = self.main_owner(&entries.named);
                let is_current = self
                    .latest(&topic)
                    .is_some_and(|episode| self.is_open(episode));
                let step_down = nodes
                    .iter()
                    .map(|node| Topic::StepDown(*node))
                    .find(|topic| {
                        self.latest(topic)
                            .is_some_and(|episode| self.is_open(episode))
                    });
                if is_current && !self.is_catching_up(nodes) {
                    topic
                } else {
                    step_down
                        .filter(|_| !self.is_catching_up(nodes))
                        .unwrap_or(Topic::CatchUp)
                }
            }
            Claim::Committed { node, entries, .. } => {
                self.main_owner(&self.all_committed(*node, entries))
            }
            Claim::Learned { entry, .. } => self.owner(entry),
            Claim::Overwritten { deleted, .. } if deleted.committed.is_some() => {
                Topic::Overwrite(deleted.clone())
            }
            Claim::Overwritten { .. } => Topic::CatchUp,
            Claim::Joint { .. } if self.sources.simulation.is_some() => Topic::Membership,
            Claim::Traced(event) => self.topic_of_event(event),
            // A forced timeout is the first step of its election.
            Claim::Fault(marker) if matches!(marker.action, Some(Action::TimeOut(_))) => {
                let next = later.last().filter(|next| next.position == position);
                let started = next.and_then(|next| campaign(&next.claim));
                started.map_or(Topic::Fault(position), |(_, term)| Topic::Election(term))
            }
            Claim::Deviation(_) => Topic::None,
            _ if claim.is_fault() && self.sources.simulation.is_some() => Topic::Fault(position),
            _ => Topic::None,
        }
    }

    fn topic_of_event(&self, event: &Event) -> Topic {
        use Kind::*;
        let node = event.node.0;
        match event.kind {
            GrantedVote { to, proposed, .. } | RefusedVote { to, proposed, .. } => {
                self.election(to.0, proposed.0)
            }
            BecameLeader { .. } | CommitWithheld { .. } => Topic::Election(event.term.0),
            BecameFollower {
                was: Role::Candidate | Role::PreCandidate,
                ..
            } => {
                let is_own = |claim: &Claim| campaign(claim).is_some_and(|(id, _)| id == node);
                let own = self
                    .episodes
                    .iter()
                    .rfind(|episode| episode.claims().any(is_own));
                own.map_or(Topic::Election(event.term.0), |episode| {
                    episode.topic.clone()
                })
            }
            RefusedAppend { .. } => Topic::CatchUp,
            ReadConfirmed { .. } | ReadFailed { .. } => self.pending_read(),
            // The console summarizes the changes of a real cluster from its whole history.
            _ if self.sources.simulation.is_none() => Topic::None,
            LeaseTaken { .. } => Topic::Lease,
            TransferStarted { .. }
            | SentTimeoutNow { .. }
            | TransferAborted { .. }
            | LeaseSurrendered { .. } => Topic::Transfer,
            ChangeStarted { .. }
            | LearnerCaughtUp { .. }
            | AppendedMembership { .. }
            | MembershipInForce { .. }
            | MembershipCommitted { .. }
            | ChangeAborted { .. } => Topic::Membership,
            SnapshotTaken { .. } | Trimmed { .. } => Topic::Snapshot,
            SnapshotSent { .. }
            | SnapshotUnsent { .. }
            | InstallingSnapshot { .. }
            | SnapshotInstalled { .. }
            | Committed { .. } => Topic::CatchUp,
            _ => Topic::None,
        }
    }

    fn election(&self, candidate: u64, term: u64) -> Topic {
        if self.futile.iter().any(|(node, _)| *node == candidate) {
            Topic::Futile
        } else {
            Topic::Election(term)
        }
    }

    fn pending_request(&self, is_match: impl Fn(u64, &Op) -> bool) -> Topic {
        let found = self.episodes.iter().rfind(|episode| {
            episode.finished_at.is_none()
                && episode
                    .request()
                    .is_some_and(|(client, op)| is_match(client, op))
        });
        found.map_or(Topic::None, |episode| episode.topic.clone())
    }

    fn pending_read(&self) -> Topic {
        self.pending_request(|_, op| matches!(op, Op::Get { .. }))
    }

    /// Whether one of the nodes has rejected an AppendEntries, and accepted nothing since.
    fn is_catching_up(&self, nodes: &[u64]) -> bool {
        let open = self
            .latest(&Topic::CatchUp)
            .filter(|episode| self.is_open(episode));
        let last = open.and_then(|episode| episode.claims().last());
        matches!(last, Some(Claim::Traced(event)) if nodes.contains(&event.node.0))
    }

    /// The episode that created an entry.
    fn owner(&self, named: &NamedEntry) -> Topic {
        let topic = match &named.contents {
            Some(entry) if entry.kind == "noop" => Topic::Election(entry.term),
            Some(entry) if entry.kind == "members" => Topic::Membership,
            Some(entry) if entry.command == Some(CommandView::Session) => {
                self.pending_request(|_, op| !matches!(op, Op::Get { .. }))
            }
            Some(entry) => {
                let is_sender = |episode: &&Episode| {
                    episode
                        .request()
                        .is_some_and(|(_, op)| op.label() == label(entry))
                };
                self.episodes
                    .iter()
                    .rfind(is_sender)
                    .map_or(Topic::None, |episode| episode.topic.clone())
            }
            None => Topic::None,
        };
        if topic == Topic::None {
            Topic::Entry(named.index)
        } else {
            topic
        }
    }

    /// Adds the entries that a sentence only counts. They are committed, so the log still has them.
    fn all_committed(&self, leader: u64, entries: &Entries) -> Vec<NamedEntry> {
        let end = entries.named.first().map_or(0, |entry| entry.index);
        let unnamed = end.saturating_sub(entries.count - entries.named.len() as u64)..end;
        let cards = self
            .sources
            .view
            .nodes
            .iter()
            .filter(|card| card.id == leader);
        let log = cards
            .flat_map(|card| &card.view)
            .flat_map(|node| &node.log.entries);
        log.filter(|entry| unnamed.contains(&entry.index))
            .map(|entry| NamedEntry {
                index: entry.index,
                contents: Some(entry.clone()),
            })
            .chain(entries.named.iter().cloned())
            .collect()
    }

    /// The owner of the last uncommitted write, or else of the last entry.
    fn main_owner(&self, entries: &[NamedEntry]) -> Topic {
        let writes = entries
            .iter()
            .filter(|entry| entry.contents.as_ref().is_some_and(is_write));
        let mut owners = writes.map(|entry| self.owner(entry));
        let pending = owners.rfind(|topic| {
            self.latest(topic)
                .is_some_and(|episode| !episode.has_commit())
        });
        pending
            .or_else(|| entries.last().map(|entry| self.owner(entry)))
            .unwrap_or(Topic::None)
    }
}
