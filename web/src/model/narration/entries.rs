//! Finds out which log entries an event refers to, although the logs may have changed since.

use super::{Entries, NamedEntry, Narrator, deviation};
use crate::model::entry;
use raftwerk_core::trace::Kind;
use raftwerk_sim::{Action as SimAction, TimelineMarker};
use raftwerk_wire::view::EntryView;

impl<'a> Narrator<'a> {
    /// The entry with this index and term. `None` if it is unknown, or if a broken rule has given
    /// two entries the same index and term.
    pub(super) fn known_entry(&self, index: u64, term: u64) -> Option<EntryView> {
        let cards = self.sources.view.nodes.iter();
        let logs = cards.filter_map(|card| self.logged_entry(card.id, index));
        let writes = self.sources.simulation.iter().flat_map(|run| &run.writes);
        let all = logs.chain(writes).chain(&self.seen_entries);
        let mut copies = all.filter(|entry| (entry.index, entry.term) == (index, term));
        let first = copies.next()?;
        let is_unique = self.broken_rule.is_none()
            || copies.all(|copy| entry::label(copy) == entry::label(first));
        is_unique.then(|| entry::labeled_copy(first, &self.sources.view.nodes).clone())
    }

    /// The entry that a node has at `index` now.
    fn logged_entry(&self, node: u64, index: u64) -> Option<&'a EntryView> {
        let entries = &self.node(node)?.log.entries;
        let offset = index.checked_sub(entries.first()?.index)?;
        entries
            .get(usize::try_from(offset).ok()?)
            .filter(|entry| entry.index == index)
    }

    /// The entry that an event's node had at `index` just after the event.
    pub(super) fn entry_at(&self, event_index: usize, index: u64) -> NamedEntry {
        let view = &self.sources.events[event_index];
        let node = view.event.node;
        let term = view.event.term.0;
        let later = self.sources.events[event_index + 1..].iter();
        let removal = later
            .filter(|other| other.event.node == node)
            .find(|other| match other.event.kind {
                Kind::CutLog { at, .. } => at.0 <= index,
                Kind::Booted { last, .. } => last.index.0 < index,
                Kind::InstallingSnapshot { .. } => true,
                _ => false,
            });
        let until = removal.map_or(u64::MAX, |removal| removal.step);
        let observations = self.observations.iter();
        let lost = observations
            .filter(|seen| seen.node == node.0 && (view.step + 1..=until).contains(&seen.position))
            .flat_map(|seen| seen.kind.lost_entries())
            .find(|entry| entry.index == index);
        let kept = || match removal.map(|removal| &removal.event.kind) {
            // Real nodes may have dropped events. An entry of a later term is then a replacement.
            None => {
                let logged = self
                    .logged_entry(node.0, index)
                    .filter(|entry| entry.term <= term)?;
                Some(entry::labeled_copy(logged, &self.sources.view.nodes).clone())
            }
            // A truncation records only the term of the first entry that it deletes.
            Some(Kind::CutLog { at, mine, .. })
                if at.0 == index && self.broken_rule != Some(deviation::CUT_ALL) =>
            {
                self.known_entry(index, mine.0)
            }
            Some(_) => None,
        };
        // The node's log matched its leader's, so an entry that this leader created there is the one.
        let contents = lost.or_else(kept).or_else(|| self.known_entry(index, term));
        NamedEntry { index, contents }
    }

    /// The entries `first..=last` of an event's node just after the event.
    pub(super) fn entries(&self, event_index: usize, first: u64, last: u64) -> Entries {
        Entries::new(first, last, |index| self.entry_at(event_index, index))
    }

    /// The position of the only client request for a write. With several identical requests, a
    /// repeated request cannot be told from a new one.
    pub(super) fn only_request(&self, event_index: usize, write: &EntryView) -> Option<u64> {
        let is_same_command = |action: &&TimelineMarker| {
            action.position <= self.sources.events[event_index].step
                && matches!(&action.action, Some(SimAction::Request { op, .. }) if op.label() == entry::label(write))
        };
        let mut requests = self.sources.actions.iter().filter(is_same_command);
        match (requests.next(), requests.next()) {
            (Some(request), None) => Some(request.position),
            _ => None,
        }
    }

    /// Whether a client sent this command only once, but an earlier event has already appended it.
    pub(super) fn is_repeated(&self, event_index: usize, entry: &NamedEntry) -> bool {
        let Some(write) = &entry.contents else {
            return false;
        };
        let Some(sent) = self.only_request(event_index, write) else {
            return false;
        };
        let earlier = self.sources.events[..event_index].iter().rev();
        earlier
            .take_while(|view| view.step >= sent)
            .any(|view| match view.event.kind {
                Kind::AppendedCommand { id, .. } => self
                    .known_entry(id.index.0, id.term.0)
                    .is_some_and(|other| other.text == write.text),
                _ => false,
            })
    }
}
