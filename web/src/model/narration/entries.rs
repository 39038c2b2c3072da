//! Names the log entries that an event refers to, and describes their replication progress.

use super::{MAX_RESULT_CHARS, Narrator, index_and_term, join};
use crate::base::text::t;
use crate::model::display::truncate;
use crate::model::entry;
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

    /// The term that log entry `index` had at the time of an event, on that event's node.
    fn term_at_event(&self, event_index: usize, index: u64) -> Option<u64> {
        let Event { node, term, .. } = self.sources.events[event_index].event;
        // Find the first later truncation (`CutLog`) on this node that starts at or before `index`.
        let mut later_events = self.sources.events[event_index + 1..]
            .iter()
            .filter(|view| view.event.node == node);
        let truncation = later_events.find_map(|view| match view.event.kind {
            Kind::CutLog {
                at: first_deleted,
                mine: first_deleted_term,
                ..
            } if first_deleted.0 <= index => Some((first_deleted.0, first_deleted_term.0)),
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
            .flat_map(|view| &view.log.entries);
        let logged_term = log
            .find(|entry| entry.index == index)
            .map(|entry| entry.term);
        match (truncation, logged_term) {
            // A truncation records only the term of the first entry that it deletes.
            (Some((first_deleted, its_term)), _) if first_deleted == index => Some(its_term),
            // The log still has the entry. An entry of a later term than the event would be a
            // replacement.
            (None, Some(logged_term)) if logged_term <= term.0 => Some(logged_term),
            // The entry is gone. Its term is certain only if a single known entry has this index
            // and is from the event's term or earlier.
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

    /// Names the log entries `first..=last` as they were at the time of an event, on its node.
    pub(super) fn entry_names(&self, event_index: usize, first: u64, last: u64) -> String {
        let name = |index: u64| match self.term_at_event(event_index, index) {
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
    pub(super) fn replication_progress(&self, event_index: usize, index: u64) -> Option<String> {
        let events = self.sources.events;
        let Event { node, term, .. } = events[event_index].event;
        let mut stored_on = BTreeSet::new();
        // Walk back to the leader's append, collecting the followers that have accepted the entry.
        for event in events[..=event_index]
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
                // The leader's own append is the entry's first copy, so the backward walk ends here.
                Kind::AppendedCommand { id, .. } | Kind::AppendedNoop { id }
                    if id.index.0 == index =>
                {
                    // Take the voters from `node`, whose event is being narrated, or from any other
                    // node if it has no configuration. `max_by_key` prefers `true` to `false`.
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

    /// Whether the entry `id` is a retry: a client sent its command only once, but an earlier event
    /// has already appended that command.
    pub(super) fn is_retry(&self, event_index: usize, id: LogId) -> bool {
        let events = self.sources.events;
        let Some(label) = self.labels.get(&index_and_term(id)) else {
            return false;
        };
        let is_same_command = |action: &&TimelineMarker| {
            action.position <= events[event_index].step
                && match &action.action {
                    Some(SimAction::Request { op, .. }) => *label == Label::Text(&op.label()),
                    _ => false,
                }
        };
        let mut requests = self.sources.actions.iter().filter(is_same_command);
        // With several identical requests, a retry cannot be told from a new request.
        let (Some(request), None) = (requests.next(), requests.next()) else {
            return false;
        };
        let appends_same_command = |kind: &Kind| match kind {
            Kind::AppendedCommand { id: earlier, .. } => {
                self.labels.get(&index_and_term(*earlier)) == Some(label)
            }
            _ => false,
        };
        events[..event_index]
            .iter()
            .any(|view| view.step >= request.position && appends_same_command(&view.event.kind))
    }
}
