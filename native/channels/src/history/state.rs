//! A node's state, in a compact form that becomes a report only when someone asks for it.
//!
//! A thin stream sends each state as a difference from the previous one. If the log held entries
//! 5 to 8 and now holds 6 to 9, the view has `first_shown` 6 but only entry 9. It also has no keys
//! if the store has applied nothing. [`restore_omitted`] takes the rest from the previous view.

use super::state_bytes;
use raftwerk_core::{Entry, LogId};
use raftwerk_wire::observe::{Report, ReportKind};
use raftwerk_wire::view::{EntryPreview, NodeView};
use std::sync::Arc;

/// A node's state at one moment.
#[derive(Debug)]
pub struct StateRecord {
    node: u64,
    boot: u64,
    pub(crate) clock: u64,
    /// Everything but the log entries.
    view: NodeView,
    /// Contiguous, and shared with the previous record, so that each entry is decoded only once.
    entries: Vec<Arc<EntryPreview>>,
}

impl StateRecord {
    /// Records a `view` that has no log entries, and the `tail` of the log.
    pub(crate) fn new(
        (node, boot): (u64, u64),
        clock: u64,
        mut view: NodeView,
        tail: &[Entry],
        previous: Option<&StateRecord>,
    ) -> StateRecord {
        if let Some(first) = tail.first() {
            view.log.first_shown = first.id.index.0;
        }
        let preview = |entry: &Entry| {
            let known = previous.and_then(|previous| previous.entry(entry.id));
            known.map_or_else(|| Arc::new(entry.into()), Arc::clone)
        };
        let entries = tail.iter().map(preview).collect();
        StateRecord {
            node,
            boot,
            clock,
            view,
            entries,
        }
    }

    fn entry(&self, id: LogId) -> Option<&Arc<EntryPreview>> {
        let position = id.index.0.checked_sub(self.view.log.first_shown)?;
        let entry = self.entries.get(usize::try_from(position).ok()?)?;
        (entry.id() == id).then_some(entry)
    }

    /// Formats the state, omitting what the receiver already has from the state `known`.
    #[must_use]
    pub fn report(&self, known: Option<&StateRecord>) -> Report {
        let mut view = Box::new(self.view.clone());
        let is_known = |id| known.is_some_and(|known| known.entry(id).is_some());
        let new_entries = self.entries.iter().skip_while(|entry| is_known(entry.id()));
        view.log.entries = new_entries.map(|entry| entry.view()).collect();
        // Equal keys are not enough, because the applied index decides whether they were redacted.
        if known.is_some_and(|known| {
            known.view.applied == view.applied && known.view.store == view.store
        }) {
            view.store.items.clear();
        }
        Report {
            node: self.node,
            boot: self.boot,
            number: 0,
            clock: self.clock,
            kind: ReportKind::View(view),
        }
    }

    /// Its approximate memory, if it shared no entries.
    pub(super) fn bytes(&self) -> usize {
        let entries = self.entries.iter().map(|entry| entry.bytes());
        state_bytes(&self.view) + size_of_val(self.entries.as_slice()) + entries.sum::<usize>()
    }
}

/// Completes a view from a thin stream with the `previous` one. A complete view stays unchanged.
pub fn restore_omitted(view: &mut NodeView, previous: &NodeView) {
    let log = &mut view.log;
    let end = log.last.saturating_add(1);
    let first_sent = log.entries.first().map_or(end, |entry| entry.index);
    let omitted = log.first_shown..first_sent;
    let known = previous.log.entries.iter();
    let known = known.filter(|entry| omitted.contains(&entry.index));
    log.entries.splice(..0, known.cloned());
    if view.store.items.is_empty() && view.store.keys > 0 {
        view.store.items.clone_from(&previous.store.items);
    }
}
