//! One sentence for each meaningful event, in the reader's language. `episodes` groups the sentences
//! into the rows of the feed, and `summary` words each row.
//!
//! Each sentence is a typed [`Claim`], which `claim_tests` checks against the simulator. Claims come
//! from trace events, faults, client requests, their results and the simulator's observations. Entries
//! are named by their label (`x=1`) where it is known. Consecutive events that differ only in their
//! node, such as three followers storing one entry, share a sentence.

mod claim;
mod deviation;
mod elections;
mod entries;
mod episodes;
mod line;
mod losses;
mod messages;
mod requests;
mod summary;

pub use claim::{Claim, Entries, NamedEntry, client_name};
pub use deviation::Deviation;
pub use elections::text as failed_election_text;
pub use episodes::episodes;
pub use line::{Line, current_line, newest_step};
pub use losses::Removed;
pub use messages::name_messages;
pub use requests::{Request, Setback, failure_text, obstacle_text};

use crate::base::text::t;
use crate::model::entry::Copies;
use crate::model::fired_rules;
use raftwerk_core::trace::{
    Cause, CommitReason, Event, FollowerReason, IgnoreReason, Kind, ReadProof, Role,
};
use raftwerk_sim::{
    Action as SimAction, History, Observation, Observed, Setup, SplitVote, TimelineMarker,
};
use raftwerk_wire::view::{ClientView, ClusterView, EntryView, EventView, NodeView};
use std::collections::BTreeSet;

/// The events and actions of a simulated run that the narrator reads.
pub const LISTED_EVENTS: usize = 400;
const LISTED_ACTIONS: usize = 60;
const MAX_LINES: usize = 40;
/// The steps of all rows together.
const MAX_STATEMENTS: usize = 120;
/// The simulator's observations that cover a full feed.
pub const MAX_OBSERVATIONS: usize = 400;

/// What [`narrate`] reads. Lists are ordered oldest first.
pub struct Sources<'a> {
    /// The cluster now, with its logs.
    pub view: &'a ClusterView,
    pub events: &'a [EventView],
    /// Whether `events` is a sample, so that its oldest event says nothing about what is missing.
    pub is_sampled: bool,
    /// Faults and client requests.
    pub actions: &'a [TimelineMarker],
    /// What a simulated run knows beyond its events.
    pub simulation: Option<Simulation<'a>>,
    /// Which events get a sentence.
    pub is_notable: &'a dyn Fn(&EventView) -> bool,
    /// The position of the last event at or before a time.
    pub position_at: &'a dyn Fn(u64) -> u64,
}

impl Sources<'_> {
    /// Calls `read` with the sources of a simulated run.
    pub fn with<T>(history: &History, read: impl FnOnce(Sources) -> T) -> T {
        Self::with_events(history, &history.recent_events(LISTED_EVENTS), read)
    }

    /// Like [`Sources::with`], for a caller that has already decoded the events.
    pub fn with_events<T>(
        history: &History,
        events: &[EventView],
        read: impl FnOnce(Sources) -> T,
    ) -> T {
        let requests = history.requests(history.position(), LISTED_ACTIONS);
        read(Sources {
            view: &history.view(history.now()),
            events,
            is_sampled: false,
            actions: &[history.recent_faults(LISTED_ACTIONS), requests].concat(),
            simulation: Simulation::of(history),
            is_notable: &|view| is_narrated(&view.event.kind),
            position_at: &|time| history.position_of_time(time).min(history.position()),
        })
    }

    /// Whether clients have no session, and so never repeat a write that may have been executed.
    #[must_use]
    pub fn is_sessionless(&self) -> bool {
        self.simulation
            .as_ref()
            .is_some_and(|run| run.setup.paper_log)
    }

    /// Whether only the first client has been used.
    #[must_use]
    pub fn has_one_client(&self) -> bool {
        let is_used = |client: &&ClientView| client.current.is_some() || !client.done.is_empty();
        let mut used = self.view.clients.iter().filter(is_used);
        used.all(|client| client.id == 1)
    }
}

/// Real nodes report none of this, so their feed has no redirects, lost entries or copy counts.
pub struct Simulation<'a> {
    pub setup: &'a Setup,
    /// Recent writes, including those that no log contains any more.
    pub writes: Vec<EntryView>,
    pub observations: Vec<Observation>,
    /// The split vote that is going on now.
    pub split_vote: Option<SplitVote>,
    /// Whether to point out where a broken rule takes effect. That would give a challenge away.
    pub shows_deviations: bool,
}

impl Simulation<'_> {
    /// `None` unless the run is that of a single Raft group.
    #[must_use]
    pub fn of<S: raftwerk_sim::Simulation>(history: &History<S>) -> Option<Simulation<'_>> {
        let group = history.world().as_world()?.main();
        Some(Simulation {
            setup: group.setup(),
            split_vote: group.split_vote(),
            writes: history.recent_writes(),
            observations: history.recent_observations(MAX_OBSERVATIONS),
            shows_deviations: true,
        })
    }
}

/// Whether a simulated event gets a sentence. Step and Back stop at these.
#[must_use]
pub fn is_narrated(kind: &Kind) -> bool {
    match kind {
        Kind::AppendedCommand { .. } | Kind::ReadConfirmed { .. } => true,
        Kind::Ignored { reason, .. } => matches!(reason, IgnoreReason::StaleTerm { .. }),
        // The initial configuration has term 0 and gets no sentence.
        Kind::MembershipInForce { id, .. } | Kind::MembershipCommitted { id } => id.term.0 > 0,
        kind => kind.is_landmark(),
    }
}

/// A claim, and the moment of the run at which it holds.
pub struct Statement {
    pub position: u64,
    pub time: u64,
    pub claim: Claim,
    /// The trace event behind it, as an index into [`Sources::events`].
    event_index: Option<usize>,
}

/// The latest episodes, newest first.
#[must_use]
pub fn narrate(sources: &Sources) -> Vec<Line> {
    let episodes = episodes(sources).into_iter().take(MAX_LINES);
    episodes.map(|episode| episode.row(sources)).collect()
}

impl Statement {
    #[must_use]
    pub fn line(&self, sources: &Sources) -> Line {
        let events = sources.events;
        Line {
            event: self.event_index.map(|index| events[index].clone()),
            focus: self.claim.focus(),
            rule: self
                .event_index
                .and_then(|index| fired_rules::rule_of(&events[index], &events[..index])),
            is_fault: self.claim.is_fault(),
            ..Line::new(
                self.position,
                self.time,
                self.claim.text(sources.has_one_client()),
            )
        }
    }
}

/// Adds lines that summarize several events, oldest first, to the result of [`narrate`]. They replace
/// the lines of those events.
#[must_use]
pub fn with_summaries(mut lines: Vec<Line>, summaries: Vec<Line>) -> Vec<Line> {
    let steps = summaries.iter().flat_map(|line| &line.steps);
    let covered = BTreeSet::from_iter(steps.filter_map(|step| Some(step.event.as_ref()?.id)));
    lines.retain(|line| {
        line.event
            .as_ref()
            .is_none_or(|event| !covered.contains(&event.id))
    });
    lines.extend(summaries.into_iter().rev());
    lines.sort_by_key(|line| std::cmp::Reverse(line.position));
    lines.truncate(MAX_LINES);
    lines
}

/// The claims behind [`narrate`], newest first.
#[must_use]
pub fn statements(sources: &Sources) -> Vec<Statement> {
    let narrator = Narrator::new(sources);
    // Collect the items with their positions in the run. Within a position, they keep this order.
    let actions = sources.actions.iter();
    let mut items = Vec::from_iter(actions.map(|action| (action.position, Item::Action(action))));
    for (seen, election) in narrator.failed_elections() {
        let claim = Claim::FailedElection {
            node: seen.node,
            election: election.clone(),
        };
        items.push((seen.position, Item::Claim(seen.time, claim)));
    }
    for seen in narrator.observations {
        if let Observed::FutileElection(election) = &seen.kind {
            let claim = Claim::FutileElection {
                node: seen.node,
                election: election.clone(),
            };
            items.push((seen.position, Item::Claim(seen.time, claim)));
        }
    }
    for (index, event) in sources.events.iter().enumerate() {
        if narrator.has_own_sentence(index) {
            items.push((event.step, Item::Event(index)));
        }
        let deviation = narrator.deviation(index);
        items.extend(deviation.map(|found| {
            (
                event.step,
                Item::Claim(event.event.at.0, Claim::Deviation(found)),
            )
        }));
    }
    for seen in narrator.observations {
        if let Observed::SplitVote(split) = &seen.kind {
            items.push((
                seen.position,
                Item::Claim(seen.time, Claim::SplitVote(split.clone())),
            ));
        }
        let Some(claim) = narrator.loss(seen) else {
            continue;
        };
        items.push((seen.position, Item::Claim(seen.time, claim)));
        let deviation = narrator.lost_acknowledged_entry(seen);
        items.extend(deviation.map(|found| {
            (
                seen.position,
                Item::Claim(seen.time, Claim::Deviation(found)),
            )
        }));
    }
    for client in &sources.view.clients {
        let claims = narrator.operations(client).into_iter();
        items.extend(claims.map(|(position, time, claim)| (position, Item::Claim(time, claim))));
    }
    // `events` holds only recent events, so an oldest ID above 1 means that earlier ones are
    // missing. An action or result from that period would appear without its events. Drop those
    // items, unless there are too few events to fill the feed.
    if let Some(oldest) = sources.events.first()
        && !sources.is_sampled
        && oldest.id > 1
        && sources.events.len() >= MAX_LINES
    {
        items.retain(|(position, _)| *position >= oldest.step);
    }
    items.sort_by_key(|(position, _)| *position);
    // Every follower learns of every commit, so keep those events only at the end of the feed.
    let is_commit_item = |item: &Item| match item {
        Item::Event(index) => is_follower_commit(&sources.events[*index].event.kind),
        _ => false,
    };
    let last_other_item = items.iter().rposition(|(_, item)| !is_commit_item(item));
    let trailing_commits = items.split_off(last_other_item.map_or(0, |index| index + 1));
    items.retain(|(_, item)| !is_commit_item(item));
    items.extend(trailing_commits);
    // Merge adjacent events that share a sentence.
    let is_same = |(_, a): &(u64, Item), (_, b): &(u64, Item)| match (a, b) {
        (Item::Event(a), Item::Event(b)) => {
            shares_sentence(&sources.events[*a].event, &sources.events[*b].event)
        }
        _ => false,
    };
    items
        .chunk_by(is_same)
        .rev()
        .take(MAX_STATEMENTS)
        .map(|group| narrator.statement(group))
        .collect()
}

/// "S1", "S1 and S2", or "S1, S2 and S3".
#[must_use]
pub fn node_list(nodes: &[u64]) -> String {
    join(nodes.iter().map(|node| format!("S{node}")).collect())
}

/// "a", "a and b", or "a, b and c".
#[must_use]
pub fn join(mut names: Vec<String>) -> String {
    match names.pop() {
        Some(last) if !names.is_empty() => t!("common.and", first = names.join(", "), last),
        only => only.unwrap_or_default(),
    }
}

/// What one line of the feed describes.
enum Item<'a> {
    Action(&'a TimelineMarker),
    /// An index into [`Sources::events`].
    Event(usize),

    /// A claim with its time.
    Claim(u64, Claim),
}

fn is_follower_commit(kind: &Kind) -> bool {
    matches!(
        kind,
        Kind::Committed {
            reason: CommitReason::Leader(_),
            ..
        }
    )
}

/// Whether two events report the same fact about different nodes, and so can be merged.
fn shares_sentence(a: &Event, b: &Event) -> bool {
    use Kind::{AcceptedAppend, Committed, GrantedVote};
    let is_same_fact = match (&a.kind, &b.kind) {
        (
            AcceptedAppend { last, new, .. },
            AcceptedAppend {
                last: other_last,
                new: other_new,
                ..
            },
        ) => (last, new) == (other_last, other_new),
        (
            GrantedVote { to, pre: false, .. },
            GrantedVote {
                to: other,
                pre: false,
                ..
            },
        ) => to == other,
        (
            Kind::Ignored {
                reason: IgnoreReason::StaleTerm { .. },
                ..
            },
            Kind::Ignored { .. },
        ) => a.kind == b.kind,
        (Committed { to, .. }, Committed { to: other, .. }) => {
            to == other && is_follower_commit(&a.kind) && is_follower_commit(&b.kind)
        }
        _ => false,
    };
    is_same_fact && a.term == b.term && a.node != b.node
}

/// Turns items into claims. An `event_index` is an index into [`Sources::events`].
struct Narrator<'a> {
    sources: &'a Sources<'a>,
    observations: &'a [Observation],
    /// The name of the broken rule, if any.
    broken_rule: Option<&'static str>,
    /// The entries that are known from the events and observations, and may be in no log.
    seen_entries: Vec<EntryView>,
}

impl<'a> Narrator<'a> {
    fn new(sources: &'a Sources<'a>) -> Narrator<'a> {
        let simulation = sources.simulation.as_ref();
        let observations = simulation.map_or(&[][..], |run| &run.observations);
        let no_ops = sources
            .events
            .iter()
            .filter_map(|view| match view.event.kind {
                Kind::AppendedNoop { id } => Some(EntryView {
                    index: id.index.0,
                    term: id.term.0,
                    kind: "noop".to_string(),
                    ..EntryView::default()
                }),
                _ => None,
            });
        let lost = observations
            .iter()
            .flat_map(|seen| seen.kind.lost_entries());
        Narrator {
            sources,
            observations,
            broken_rule: simulation.and_then(|run| run.setup.mutant_name()),
            seen_entries: no_ops.chain(lost).collect(),
        }
    }

    /// A node as it is now.
    fn node(&self, id: u64) -> Option<&'a NodeView> {
        let mut cards = self.sources.view.nodes.iter();
        cards.find(|card| card.id == id)?.view.as_ref()
    }

    /// Whether the user fired the election timer, so that the time it had run means nothing.
    fn is_forced_timeout(&self, event_index: usize) -> bool {
        let step = self.sources.events[event_index].step;
        let mut actions = self.sources.actions.iter();
        actions.any(|action| {
            action.position == step && matches!(action.action, Some(SimAction::TimeOut(_)))
        })
    }

    /// The siblings of an event: all events of the same simulation step on the same
    /// node, including that event itself.
    fn sibling_events(&self, event_index: usize) -> impl Iterator<Item = &'a Kind> {
        let events = self.sources.events;
        let is_sibling = move |other: &&EventView| {
            (other.step, other.event.node)
                == (events[event_index].step, events[event_index].event.node)
        };
        let before = events[..event_index].iter().rev().take_while(is_sibling);
        before
            .chain(events[event_index..].iter().take_while(is_sibling))
            .map(|view| &view.event.kind)
    }

    /// False for an event that is routine, or that a sibling's sentence covers.
    fn has_own_sentence(&self, event_index: usize) -> bool {
        let event = &self.sources.events[event_index];
        // For example, "starts an election" already mentions the timeout that caused it.
        let is_covered = |sibling: &Kind| {
            matches!(
                (&event.event.kind, sibling),
                (Kind::ElectionTimedOut { .. }, Kind::StartedElection { .. })
                    | (Kind::AcceptedAppend { .. }, Kind::CutLog { .. })
                    // A pre-vote from an older term is traced as stale, but it counts.
                    | (Kind::Ignored { .. }, Kind::CountedVote { .. })
                    | (
                        Kind::Committed { .. },
                        Kind::CutLog { .. } | Kind::AcceptedAppend { new: 1.., .. }
                    )
            )
        };
        let is_timeout = matches!(event.event.kind, Kind::ElectionTimedOut { .. });
        (self.sources.is_notable)(event)
            && !self.sibling_events(event_index).any(is_covered)
            && !(is_timeout && self.is_forced_timeout(event_index))
    }

    /// The statement for a non-empty group of items that share a sentence. Each item comes with its
    /// position in the run.
    fn statement(&self, group: &[(u64, Item)]) -> Statement {
        let (position, last) = &group[group.len() - 1];
        let events = self.sources.events;
        let (time, claim, event_index) = match last {
            Item::Action(action) => {
                let claim = self.action(action);
                let is_boot = |view: &EventView| {
                    view.step == *position && matches!(view.event.kind, Kind::Booted { .. })
                };
                let boot = matches!(claim, Claim::Restarted { .. })
                    .then(|| events.iter().position(is_boot));
                (action.time, claim, boot.flatten())
            }

            Item::Claim(time, claim) => (*time, claim.clone(), None),
            Item::Event(index) => {
                let node = |(_, item): &(u64, Item)| match item {
                    Item::Event(index) => Some(events[*index].event.node.0),
                    _ => None,
                };
                let nodes = Vec::from_iter(BTreeSet::from_iter(group.iter().filter_map(node)));
                let event = &events[*index].event;
                let claim = self
                    .event(*index, nodes)
                    .unwrap_or_else(|| Claim::Traced(Box::new(event.clone())));
                // "Why?" would justify these with the rule that is broken.
                let has_reason =
                    !matches!(claim, Claim::ReadIndex { .. } | Claim::Truncated { .. });
                (event.at.0, claim, has_reason.then_some(*index))
            }
        };
        Statement {
            position: *position,
            time,
            claim,
            event_index,
        }
    }

    /// The claim for a client request or an injected fault.
    fn action(&self, action: &TimelineMarker) -> Claim {
        match &action.action {
            Some(SimAction::Request { client, node, op }) => Claim::Request {
                client: *client,
                node: *node,
                op: op.clone(),
            },
            Some(SimAction::Partition(groups)) => {
                // Nodes that no group lists form one more side, unless they joined afterward.
                let mut listed = groups.concat();
                let later = self
                    .sources
                    .actions
                    .iter()
                    .filter(|other| other.position > action.position);
                listed.extend(later.filter_map(|other| match other.action {
                    Some(SimAction::Join(node)) => Some(node),
                    _ => None,
                }));
                let all = self.sources.view.nodes.iter().map(|card| card.id);
                let mut sides = groups.clone();
                sides.push(all.filter(|id| !listed.contains(id)).collect());
                sides.retain(|side| !side.is_empty());
                // With a single side, the action only removes the earlier cuts.
                if sides.len() > 1 {
                    Claim::Partition { sides }
                } else {
                    Claim::Healed
                }
            }
            Some(SimAction::Heal) => Claim::Healed,
            Some(SimAction::Restart(node)) if self.sources.simulation.is_some() => {
                Claim::Restarted { node: *node }
            }
            _ => self
                .message_fault(action)
                .unwrap_or_else(|| Claim::Fault(action.clone())),
        }
    }

    /// The claim for an event that `nodes` share. `None` if the event's own explanation serves.
    fn event(&self, event_index: usize, nodes: Vec<u64>) -> Option<Claim> {
        let Event {
            node,
            term,
            kind,
            cause,
            ..
        } = &self.sources.events[event_index].event;
        let node = node.0;
        let term = term.0;
        Some(match kind {
            // `Cause::Link` marks a pre-vote that starts before the timeout, because the connection
            // to the leader was lost. Any other pre-vote has no special wording.
            Kind::StartedPreVote { .. } => {
                let Cause::Link(leader) = cause else {
                    return None;
                };
                Claim::EarlyPreVote {
                    node,
                    leader: leader.0,
                }
            }
            // The wording names the timeout, so it applies only if the same step reports one.
            Kind::StartedElection { .. } => {
                let waited = self
                    .sibling_events(event_index)
                    .find_map(|kind| match kind {
                        Kind::ElectionTimedOut { waited, .. } => Some(waited.0),
                        _ => None,
                    })?;
                let timeout = (!self.is_forced_timeout(event_index)).then_some(waited);
                Claim::Election {
                    node,
                    term,
                    timeout,
                }
            }
            Kind::GrantedVote { to, pre: false, .. } => Claim::Voted {
                nodes,
                to: to.0,
                term,
            },
            Kind::MembershipInForce {
                id,
                members,
                rolled_back: false,
            } if members.is_joint() => Claim::Joint {
                node,
                index: id.index.0,
            },
            Kind::BecameLeader { votes } => {
                let (own, voters): (Vec<u64>, Vec<u64>) = self
                    .valid_votes(event_index, votes)
                    .into_iter()
                    .partition(|voter| *voter == node);
                if own.is_empty() || voters.is_empty() {
                    return None;
                }
                Claim::Elected { node, term, voters }
            }
            Kind::BecameFollower {
                was: Role::Leader,
                reason: FollowerReason::HigherTerm { from, theirs, .. },
            } => Claim::Deposed {
                node,
                term: theirs.0,
                from: from.0,
            },
            Kind::Ignored {
                from,
                reason: IgnoreReason::StaleTerm { theirs, .. },
            } => Claim::StaleTerm {
                nodes,
                from: from.0,
                stale: theirs.0,
                term,
            },
            Kind::AppendedCommand { id, .. } => {
                let entry = self.entry_at(event_index, id.index.0);
                let is_repeated = self.is_repeated(event_index, &entry);
                Claim::Appended {
                    node,
                    entry,
                    is_repeated,
                }
            }
            // A follower has appended `new` entries, which end at index `last`.
            Kind::AcceptedAppend { last, new, .. } => {
                let first = (last.0 + 1).saturating_sub(*new as u64);
                Claim::Accepted {
                    nodes,
                    entries: self.entries(event_index, first, last.0),
                    copies: self.copies(event_index),
                }
            }
            Kind::CutLog {
                at, mine, removed, ..
            } => {
                // The same step appends the entries that replace the deleted ones.
                let leader = self
                    .sibling_events(event_index)
                    .find_map(|kind| match kind {
                        Kind::AcceptedAppend { leader, last, .. } if last >= at => Some(leader.0),
                        _ => None,
                    });
                let index = at.0;
                let deleted = self
                    .deleted_entries(event_index)
                    .unwrap_or_else(|| Removed {
                        named: vec![NamedEntry {
                            index,
                            contents: self.known_entry(index, mine.0),
                        }],
                        more: removed.saturating_sub(1),
                        committed: None,
                    });
                match leader {
                    Some(leader) => Claim::Overwritten {
                        node,
                        leader,
                        index,
                        deleted,
                    },
                    None => Claim::Truncated { node, deleted },
                }
            }
            Kind::Committed { from, to, reason } => match reason {
                // The leader commits. `matched` holds each voter's matchIndex.
                CommitReason::Quorum { matched } => {
                    let holders = matched.iter().filter(|(_, index)| index >= to);
                    Claim::Committed {
                        node,
                        entries: self.entries(event_index, from.0 + 1, to.0),
                        acknowledged: holders.map(|(id, _)| id.0).collect(),
                        all: matched.len(),
                    }
                }
                // A follower learns the commit index from its leader.
                CommitReason::Leader(_) => Claim::Learned {
                    nodes,
                    entry: self.entry_at(event_index, to.0),
                },
                CommitReason::Snapshot(_) => return None,
            },
            // The event names a heartbeat round even if the leader has not waited for it.
            Kind::ReadConfirmed {
                proof: ReadProof::Round(_),
                index,
                reads,
            } if self.broken_rule == Some(deviation::NO_READ_ROUND) => Claim::ReadIndex {
                node,
                index: index.0,
                reads: *reads,
            },
            Kind::ReadConfirmed {
                proof: ReadProof::Round(_),
                ..
            } if self.broken_rule.is_none() => Claim::Confirmed { node },
            _ => return None,
        })
    }

    /// The copies of the last entry that a follower has accepted, as the simulator counted them.
    fn copies(&self, event_index: usize) -> Option<Copies> {
        let view = &self.sources.events[event_index];
        let mut observations = self.observations.iter();
        observations.find_map(|seen| match seen.kind {
            Observed::Copies { count, all } if seen.position == view.step => {
                Some(Copies::new(count, all, self.broken_rule.is_none()))
            }
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests;
