//! Names the log entries that an event refers to, and describes their replication progress.

use super::{MAX_RESULT_CHARS, Narrator, join, key};
use crate::panels::logs::entry;
use crate::stage::display::truncate;
use crate::text::t;
use raftwerk_core::LogId;
use raftwerk_core::trace::{CommitReason, Event, Kind};
use raftwerk_sim::{Action as SimAction, TimelineMarker};
use raftwerk_wire::view::{CommandView, EntryView};
use std::collections::BTreeSet;

/// How a sentence refers to a log entry.
#[derive(Clone, Copy, PartialEq)]
pub enum Label<'a> {
    NoOp,
    Session,
    /// The text of its cell.
    Text(&'a str),
}

impl Label<'_> {
    pub fn of(entry: &EntryView) -> Label<'_> {
        match (&entry.command, entry.kind.as_str()) {
            (Some(CommandView::Session), _) => Label::Session,
            (None, "noop") => Label::NoOp,
            _ => Label::Text(entry::label(entry)),
        }
    }
}

impl Narrator<'_> {
    /// Names the entry with this index and term, by its contents if they are known.
    pub(super) fn label(&self, index: u64, term: u64) -> String {
        match self.labels.get(&(index, term)) {
            Some(Label::NoOp) => t!("narration.no_op", term),
            Some(Label::Session) => t!("narration.session").to_string(),
            Some(Label::Text(label)) => truncate(label, MAX_RESULT_CHARS),
            None => t!("narration.entry", index),
        }
    }

    /// The term of log entry `index` as of the event `self.sources.events[at]`, on that event's node.
    fn term_at_event(&self, at: usize, index: u64) -> Option<u64> {
        let Event { node, term, .. } = self.sources.events[at].event;
        // The node's current log is only valid evidence if it was not truncated after the event.
        // `CutLog` is a truncation, and `mine` is the term of the first deleted entry.
        let later_events = self.sources.events[at + 1..]
            .iter()
            .filter(|view| view.event.node == node);
        let truncation = later_events
            .into_iter()
            .find_map(|view| match view.event.kind {
                Kind::CutLog {
                    at,
                    mine: deleted_term,
                    ..
                } if at.0 <= index => Some((at.0, deleted_term.0)),
                _ => None,
            });
        let card = self
            .sources
            .view
            .nodes
            .iter()
            .find(|card| card.id == node.0);
        let mut log = card
            .iter()
            .filter_map(|card| card.view.as_ref())
            .flat_map(|node| &node.log.entries);
        let current_term = log
            .find(|entry| entry.index == index)
            .map(|entry| entry.term);
        match (truncation, current_term) {
            (Some((from, deleted_term)), _) if from == index => Some(deleted_term),
            (None, Some(current_term)) if current_term <= term.0 => Some(current_term),
            // The entry has been deleted. Its term is known only if this index had a single entry.
            _ => {
                let mut known = self
                    .labels
                    .range((index, 0)..=(index, term.0))
                    .map(|((_, term), _)| *term);
                match (known.next(), known.next()) {
                    (Some(only_term), None) => Some(only_term),
                    _ => None,
                }
            }
        }
    }

    /// Names the log entries `first..=last` on the node where the event at index `at` happened.
    pub(super) fn entry_names(&self, at: usize, first: u64, last: u64) -> String {
        let name = |index: u64| match self.term_at_event(at, index) {
            Some(term) => self.label(index, term),
            None => t!("narration.entry", index),
        };
        // List up to three entries by name, and summarize more.
        match last.saturating_sub(first) {
            0..=2 => join((first..=last).map(name).collect()),
            more => t!("narration.up_to", count = more + 1, entry = name(last)),
        }
    }

    /// Describes how many voters store an entry. `None` if it is committed or its history is unknown.
    pub(super) fn replication_progress(&self, at: usize, index: u64) -> Option<String> {
        let events = self.sources.events;
        let Event { node, term, .. } = events[at].event;
        let mut stored_on = BTreeSet::new();
        // Walk back to the leader's append, collecting the followers that have accepted the entry.
        for event in events[..=at]
            .iter()
            .rev()
            .map(|view| &view.event)
            .filter(|event| event.term == term)
        {
            match event.kind {
                Kind::Committed {
                    to,
                    reason: CommitReason::Quorum { .. },
                    ..
                } if to.0 >= index => return None,
                Kind::AcceptedAppend { last, .. } if last.0 >= index => {
                    _ = stored_on.insert(event.node)
                }
                Kind::AppendedCommand { id, .. } | Kind::AppendedNoop { id }
                    if id.index.0 == index =>
                {
                    // Prefer this node's own configuration to that of any other node.
                    let views = self
                        .sources
                        .view
                        .nodes
                        .iter()
                        .filter_map(|card| card.view.as_ref());
                    let config = views
                        .filter(|view| !view.voters.is_empty())
                        .max_by_key(|view| view.id == node.0)?;
                    stored_on.insert(event.node);
                    let count = stored_on
                        .iter()
                        .filter(|id| config.voters.contains(&id.0))
                        .count();
                    let all = config.voters.len();
                    let needed = config.voters.len() / 2 + 1;
                    // A joint configuration needs two majorities, which one count cannot describe.
                    return config.outgoing.is_empty().then(|| match count {
                        _ if count == all => t!("narration.everywhere", all),
                        _ if count < needed => t!("headline.copies", count, all, needed),
                        _ => t!("narration.majority", count, all),
                    });
                }
                _ => {}
            }
        }
        None
    }

    /// Whether the same request was appended before, with no new request for it in between.
    pub(super) fn is_retry(&self, at: usize, id: LogId) -> bool {
        let events = self.sources.events;
        let Some(label) = self.labels.get(&key(id)) else {
            return false;
        };
        let is_request = |action: &&TimelineMarker| {
            action.position <= events[at].step
                && matches!(&action.action, Some(SimAction::Request { op, .. }) if *label == Label::Text(&op.label()))
        };
        let mut requests = self.sources.actions.iter().filter(is_request);
        // With several identical requests, a retry cannot be told from a new request.
        let (Some(request), None) = (requests.next(), requests.next()) else {
            return false;
        };
        events[..at].iter().any(|view| {
            view.step >= request.position
                && matches!(view.event.kind, Kind::AppendedCommand { id, .. } if self.labels.get(&key(id)) == Some(label))
        })
    }
}
