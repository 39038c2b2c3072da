//! One sentence for each meaningful event, in the reader's language.
//!
//! Sentences come from four sources: trace events, faults, client requests and their results. Entries
//! are named by their label (`x=1`) where it is known. Consecutive events that differ only in their
//! node, such as three followers storing one entry, share a sentence.

mod entries;

use crate::base::text::{sentence, t};
use crate::model::display::truncate;
use crate::model::fired_rules::{self, RuleHighlight};
use entries::Label;
use raftwerk_core::LogId;
use raftwerk_core::trace::{Cause, CommitReason, Event, FollowerReason, IgnoreReason, Kind, Role};
use raftwerk_sim::{Action as SimAction, Op, TimelineMarker};
use raftwerk_wire::explain::explain;
use raftwerk_wire::view::{ClusterView, EntryView, EventView, OperationView};
use std::collections::{BTreeMap, BTreeSet};

const MAX_LINES: usize = 40;
/// Longer results are truncated. The Clients tab shows them in full.
const MAX_RESULT_CHARS: usize = 80;

/// One sentence of the feed.
#[derive(Clone, Debug, PartialEq)]
pub struct Line {
    /// The event number to which [`Action::Seek`](crate::model::action::Action::Seek) goes.
    pub position: u64,
    pub time: u64,
    pub text: String,
    /// The trace event behind it, for "Why?".
    pub event: Option<EventView>,
    /// The rule of Figure 2 that fired.
    pub rule: Option<RuleHighlight>,
    pub is_fault: bool,
}

/// What [`narrate`] reads. Lists are ordered oldest first.
pub struct Sources<'a> {
    /// The cluster now, with its logs.
    pub view: &'a ClusterView,
    pub events: &'a [EventView],
    /// Whether `events` is a sample, so that its oldest event says nothing about what is missing.
    pub is_sampled: bool,
    /// Faults and client requests.
    pub actions: &'a [TimelineMarker],
    /// Recent writes, including those that no log contains any more.
    pub writes: &'a [EntryView],
    /// Which events get a sentence.
    pub is_notable: &'a dyn Fn(&EventView) -> bool,
    /// The position of the last event at or before a time.
    pub position_at: &'a dyn Fn(u64) -> u64,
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

/// The latest sentences, newest first.
#[must_use]
pub fn narrate(sources: &Sources) -> Vec<Line> {
    let narrator = Narrator::new(sources);
    // Collect actions, events and results, each with its position in the run.
    let mut items = Vec::new();
    items.extend(
        sources
            .actions
            .iter()
            .map(|action| (action.position, Item::Action(action))),
    );
    let events = sources
        .events
        .iter()
        .enumerate()
        .filter(|(index, _)| narrator.has_own_sentence(*index));
    items.extend(events.map(|(index, event)| (event.step, Item::Event(index))));
    for client in &sources.view.clients {
        let results = client.done.iter().filter_map(|op| Some((op, op.ended?)));
        items.extend(
            results.map(|(op, ended)| ((sources.position_at)(ended), Item::Result(client.id, op))),
        );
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
        .take(MAX_LINES)
        .map(|group| narrator.line(group))
        .collect()
}

/// "S1", "S1 and S2", or "S1, S2 and S3".
#[must_use]
pub fn node_list(nodes: &[u64]) -> String {
    join(nodes.iter().map(|node| format!("S{node}")).collect())
}

fn join(mut names: Vec<String>) -> String {
    match names.pop() {
        Some(last) if !names.is_empty() => t!("common.and", first = names.join(", "), last),
        only => only.unwrap_or_default(),
    }
}

/// What one line of the feed describes.
#[derive(Clone, Copy)]
enum Item<'a> {
    Action(&'a TimelineMarker),
    /// An index into [`Sources::events`].
    Event(usize),
    /// A client's ID and its finished operation.
    Result(u64, &'a OperationView),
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
        (Kind::Ignored { .. }, Kind::Ignored { .. }) => a.kind == b.kind,
        (Committed { to, .. }, Committed { to: other, .. }) => {
            to == other && is_follower_commit(&a.kind) && is_follower_commit(&b.kind)
        }
        _ => false,
    };
    is_same_fact && a.term == b.term && a.node != b.node
}

/// Turns items into sentences. An `event_index` is an index into [`Sources::events`].
struct Narrator<'a> {
    sources: &'a Sources<'a>,
    /// Every entry whose label is known, by index and term.
    labels: BTreeMap<(u64, u64), Label<'a>>,
}

impl<'a> Narrator<'a> {
    fn new(sources: &'a Sources<'a>) -> Narrator<'a> {
        let logs = sources
            .view
            .nodes
            .iter()
            .filter_map(|card| card.view.as_ref());
        let entries = logs
            .flat_map(|node| &node.log.entries)
            .chain(sources.writes);
        let mut labels =
            BTreeMap::from_iter(entries.map(|entry| ((entry.index, entry.term), Label::of(entry))));
        for view in sources.events {
            if let Kind::AppendedNoop { id } = view.event.kind {
                labels.insert(index_and_term(id), Label::NoOp);
            }
        }
        Narrator { sources, labels }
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
                    | (
                        Kind::Committed { .. },
                        Kind::CutLog { .. } | Kind::AcceptedAppend { new: 1.., .. }
                    )
            )
        };
        (self.sources.is_notable)(event) && !self.sibling_events(event_index).any(is_covered)
    }

    /// Builds the feed line for a non-empty group of items that share a sentence. Each item comes
    /// with its position in the run.
    fn line(&self, group: &[(u64, Item)]) -> Line {
        let (position, last) = group[group.len() - 1];
        let line = |time: u64, text: String| Line {
            position,
            time,
            text,
            event: None,
            rule: None,
            is_fault: false,
        };
        match last {
            Item::Action(action) => Line {
                is_fault: !matches!(action.action, Some(SimAction::Request { .. })),
                ..line(action.time, self.action(action))
            },
            Item::Result(client, op) => {
                line(op.ended.unwrap_or(op.started), self.result(client, op))
            }
            Item::Event(event_index) => {
                let events = self.sources.events;
                let node = |(_, item): &(u64, Item)| match item {
                    Item::Event(event_index) => Some(events[*event_index].event.node.0),
                    _ => None,
                };
                let nodes = Vec::from_iter(BTreeSet::from_iter(group.iter().filter_map(node)));
                let text = self
                    .event(event_index, &nodes)
                    .unwrap_or_else(|| explain(&events[event_index].event).what);
                Line {
                    event: Some(events[event_index].clone()),
                    rule: fired_rules::rule_of(&events[event_index], &events[..event_index]),
                    ..line(events[event_index].event.at.0, text)
                }
            }
        }
    }

    /// A client's display name. It omits the number if only the first client has been used.
    fn client(&self, id: u64) -> String {
        let mut others = self
            .sources
            .view
            .clients
            .iter()
            .filter(|client| client.id != 1);
        if id == 1 && others.all(|client| client.current.is_none() && client.done.is_empty()) {
            t!("narration.the_client").to_string()
        } else {
            format!("{} {id}", t!("client.name"))
        }
    }

    /// The sentence for a client request or an injected fault.
    fn action(&self, action: &TimelineMarker) -> String {
        match &action.action {
            Some(SimAction::Request { client, node, op }) => {
                let client = self.client(*client);
                let label = op.label();
                match op {
                    Op::Get { .. } => t!("narration.read_request", client, label, node),
                    _ => t!("narration.write_request", client, label, node),
                }
            }
            Some(SimAction::Partition(groups)) => {
                // Nodes that no group lists form one more side.
                let listed = groups.concat();
                let all = self.sources.view.nodes.iter().map(|card| card.id);
                let rest = Vec::from_iter(all.filter(|id| !listed.contains(id)));
                let sides = groups.iter().chain([&rest]).filter(|side| !side.is_empty());
                match &Vec::from_iter(sides.map(|side| node_list(side)))[..] {
                    [first, second] => t!("narration.partition", first, second),
                    sides => t!("narration.shatter", count = sides.len()),
                }
            }
            Some(SimAction::Heal) => t!("narration.heal").to_string(),
            _ => sentence(&action.text),
        }
    }

    /// The sentence for a finished operation. Only reads have a `mode`.
    fn result(&self, client: u64, op: &OperationView) -> String {
        let client = self.client(client);
        let label = &op.label;
        let node = op.node;
        // Prefer the value that was read to the response's full text.
        let result = truncate(
            op.read
                .as_ref()
                .or(op.answer.as_ref())
                .map_or("", String::as_str),
            MAX_RESULT_CHARS,
        );
        let is_read = op.mode.is_some();
        match (op.outcome.as_deref(), is_read) {
            (Some("ok"), false) => t!("narration.written", client, label, node),
            (Some("ok"), true) => t!("narration.read", client, result, node),
            (Some("unknown"), false) => t!("narration.unknown", client, label),
            _ => t!("narration.failed", client, label, result),
        }
    }

    /// The sentence for an event that `nodes` share. `None` if it has no special wording, in which
    /// case the caller uses [`explain`].
    fn event(&self, event_index: usize, nodes: &[u64]) -> Option<String> {
        let Event {
            node,
            term,
            kind,
            cause,
            ..
        } = &self.sources.events[event_index].event;
        let node = node.0;
        let term = term.0;
        let count = nodes.len();
        let nodes = node_list(nodes);
        Some(match kind {
            // `Cause::Link` marks a pre-vote that starts before the timeout, because the connection
            // to the leader was lost. Any other pre-vote has no special wording.
            Kind::StartedPreVote { .. } => {
                let Cause::Link(leader) = cause else {
                    return None;
                };
                t!("narration.early_pre_vote", node, leader)
            }
            // The wording names the timeout, so it applies only if the same step reports one.
            Kind::StartedElection { .. } => {
                let timeout_ms = self
                    .sibling_events(event_index)
                    .find_map(|kind| match kind {
                        Kind::ElectionTimedOut { waited, .. } => Some(waited.0 / 1_000),
                        _ => None,
                    });
                t!("narration.election", node, ms = timeout_ms?, term)
            }
            Kind::GrantedVote { to, pre: false, .. } => {
                t!("narration.vote", nodes, count, to, term)
            }
            Kind::MembershipInForce {
                id,
                members,
                rolled_back: false,
            } if members.is_joint() => {
                t!("narration.joint", node, index = id.index)
            }
            Kind::BecameLeader { votes } => {
                let other_voters = Vec::from_iter(
                    votes
                        .iter()
                        .map(|voter| voter.0)
                        .filter(|voter| *voter != node),
                );
                if other_voters.is_empty() {
                    return None;
                }
                t!(
                    "narration.elected",
                    node,
                    term,
                    voters = node_list(&other_voters),
                    count = other_voters.len()
                )
            }
            Kind::BecameFollower {
                was: Role::Leader,
                reason: FollowerReason::HigherTerm { from, .. },
            } => {
                t!("narration.deposed", node, term, from)
            }
            Kind::Ignored {
                from,
                reason: IgnoreReason::StaleTerm { theirs, .. },
            } => t!(
                "narration.stale_term",
                nodes,
                count,
                from,
                stale = theirs.0,
                term
            ),
            // The leader has appended a client's command.
            Kind::AppendedCommand { id, .. } => {
                let entry = self.label(id.index.0, id.term.0);
                let index = id.index;
                if self.is_retry(event_index, *id) {
                    t!("narration.retried", node, entry, index)
                } else {
                    t!("narration.appended", node, entry, index)
                }
            }
            // A follower has stored `new` entries, which end at index `last`.
            Kind::AcceptedAppend { last, new, .. } => {
                let entries = self.entry_names(
                    event_index,
                    (last.0 + 1).saturating_sub(*new as u64),
                    last.0,
                );
                let stored = t!("narration.stored", nodes, count, entries);
                self.replication_progress(event_index, last.0)
                    .map_or(stored.clone(), |copies| format!("{stored} {copies}"))
            }
            // A follower has truncated its log, starting at `index`.
            Kind::CutLog {
                at: index,
                mine: first_deleted_term,
                removed,
                ..
            } => {
                let entry = match removed {
                    0 | 1 => self.label(index.0, first_deleted_term.0),
                    _ => t!(
                        "narration.and_later",
                        entry = self.label(index.0, first_deleted_term.0),
                        count = removed - 1
                    ),
                };
                // The same step appends the entries that replace the deleted ones.
                let last = self
                    .sibling_events(event_index)
                    .find_map(|kind| match kind {
                        Kind::AcceptedAppend { last, .. } => Some(last.0),
                        _ => None,
                    });
                let entries = self.entry_names(event_index, index.0, last.unwrap_or(index.0));
                t!("narration.overwritten", node, entry, index, entries)
            }
            Kind::Committed { from, to, reason } => match reason {
                // The leader commits. `matched` holds each voter's matchIndex.
                CommitReason::Quorum { matched } => {
                    let entries = self.entry_names(event_index, from.0 + 1, to.0);
                    // List the acknowledging followers first, and the leader ("itself") last.
                    let holders = matched.iter().filter(|(_, index)| index >= to);
                    let (leader_ack, others): (Vec<u64>, _) =
                        holders.map(|(id, _)| id.0).partition(|id| *id == node);
                    let names = others.iter().map(|id| format!("S{id}"));
                    let itself = leader_ack
                        .iter()
                        .map(|_| t!("narration.itself").to_string());
                    let names = Vec::from_iter(names.chain(itself));
                    let count = names.len();
                    let all = matched.len();
                    t!(
                        "narration.committed",
                        node,
                        entries,
                        count,
                        all,
                        nodes = join(names)
                    )
                }
                // A follower learns the commit index from its leader.
                CommitReason::Leader(_) => {
                    let entry = self.entry_names(event_index, to.0, to.0);
                    t!("narration.learned", nodes, count, entry, index = to)
                }
                CommitReason::Snapshot(_) => return None,
            },
            _ => return None,
        })
    }
}

fn index_and_term(id: LogId) -> (u64, u64) {
    (id.index.0, id.term.0)
}

#[cfg(test)]
mod tests;
