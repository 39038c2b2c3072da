//! Compact storage for the views that a node reports. The log and the keys rarely change, so each view
//! shares them with the previous one when they are equal.

use raftwerk_wire::view::{EntryView, ItemView, NodeView, RedactedSummary};
use std::rc::Rc;

/// A [`NodeView`] with a shared log and key list. Compared by identity.
#[derive(Clone, Debug)]
pub struct SharedView {
    /// The view without its log entries and keys.
    summary: Rc<NodeView>,
    entries: Rc<Vec<EntryView>>,
    items: Rc<Vec<ItemView>>,
    estimated_size: usize,
}

impl PartialEq for SharedView {
    fn eq(&self, other: &SharedView) -> bool {
        Rc::ptr_eq(&self.summary, &other.summary)
    }
}

impl SharedView {
    /// Wraps a view, sharing what it has in common with the node's previous report.
    #[must_use]
    pub fn new(mut view: NodeView, previous: Option<&SharedView>) -> SharedView {
        let entries = std::mem::take(&mut view.log.entries);
        let items = std::mem::take(&mut view.store.items);
        let mut size = size_of::<NodeView>() + heap_size(&view);
        let unchanged = previous.filter(|previous| *previous.entries == entries);
        let entries = unchanged.map_or_else(
            || {
                size += entries.iter().map(entry_size).sum::<usize>();
                Rc::new(entries)
            },
            |previous| previous.entries.clone(),
        );
        let unchanged = previous.filter(|previous| *previous.items == items);
        let items = unchanged.map_or_else(
            || {
                size += items.iter().map(item_size).sum::<usize>();
                Rc::new(items)
            },
            |previous| previous.items.clone(),
        );
        let summary = Rc::new(view);
        SharedView {
            summary,
            entries,
            items,
            estimated_size: size,
        }
    }

    /// A copy with the same log and keys, but with all other fields from `summary`.
    #[must_use]
    pub fn with_summary(&self, summary: NodeView) -> SharedView {
        let size = size_of::<NodeView>() + heap_size(&summary);
        SharedView {
            summary: Rc::new(summary),
            estimated_size: size,
            ..self.clone()
        }
    }

    /// Reassembles the full view.
    #[must_use]
    pub fn view(&self) -> NodeView {
        let mut view = (*self.summary).clone();
        view.log.entries.clone_from(&self.entries);
        view.store.items.clone_from(&self.items);
        view
    }

    /// A copy of the view without its log and keys.
    #[must_use]
    pub fn cloned_summary(&self) -> NodeView {
        (*self.summary).clone()
    }

    /// Borrows the view without its log and keys.
    #[must_use]
    pub fn summary(&self) -> &NodeView {
        &self.summary
    }

    /// The approximate number of bytes that it does not share with the previous view.
    #[must_use]
    pub fn estimated_size(&self) -> usize {
        self.estimated_size
    }

    /// Whether two views differ only in routine progress: timers, the log, and the commit, applied
    /// and durable indexes.
    #[must_use]
    pub fn is_similar(&self, other: &SharedView) -> bool {
        let a = &*self.summary;
        let b = &*other.summary;
        // `fenced`, `suspect` and `exclusion` are the reasons why a node may not participate.
        (a.role, a.term, a.vote, a.leader) == (b.role, b.term, b.vote, b.leader)
            && a.votes == b.votes
            && (&a.fenced, &a.suspect, &a.exclusion) == (&b.fenced, &b.suspect, &b.exclusion)
            && (&a.voters, &a.learners) == (&b.voters, &b.learners)
            && (&a.outgoing, &a.change) == (&b.outgoing, &b.change)
            && a.autopilot == b.autopilot
    }
}

/// The approximate heap size of a view without its log and keys.
fn heap_size(view: &NodeView) -> usize {
    let strings = view.held.iter().chain(&view.switches);
    let strings: usize = strings.map(|text| size_of::<String>() + text.len()).sum();
    let change = view.change.as_ref().map_or(0, |change| {
        size_of_val(change.voters.as_slice())
            + size_of_val(change.learners.as_slice())
            + size_of_val(change.rounds.as_slice())
    });
    let last = view
        .autopilot
        .as_ref()
        .and_then(|autopilot| autopilot.last.as_ref());
    let decision = last.map_or(0, |(_, text)| text.len());
    size_of_val(view.votes.as_slice())
        + size_of_val(view.voters.as_slice())
        + size_of_val(view.learners.as_slice())
        + size_of_val(view.outgoing.as_slice())
        + size_of_val(view.demote_later.as_slice())
        + change
        + decision
        + size_of_val(view.peers.as_slice())
        + size_of_val(view.reads.as_slice())
        + strings
}

fn entry_size(entry: &EntryView) -> usize {
    let command_kind = entry.command_kind.as_ref().map_or(0, |kind| kind.bytes());
    let redacted = entry.redacted.as_ref();
    let redacted = redacted.map_or(0, |summary| {
        size_of::<RedactedSummary>() + summary.text.len()
    });
    size_of::<EntryView>() + entry.kind.len() + entry.text.len() + command_kind + redacted
}

fn item_size(item: &ItemView) -> usize {
    size_of::<ItemView>() + item.key.len() + item.value.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::trace::Role;

    fn view(count: u64, commit: u64) -> NodeView {
        let mut view = NodeView {
            commit,
            ..NodeView::default()
        };
        let entry = |index| EntryView {
            index,
            term: 1,
            kind: "command".into(),
            text: "put x=1".into(),
            ..EntryView::default()
        };
        view.log.entries = (1..=count).map(entry).collect();
        view
    }

    #[test]
    fn unchanged_log_is_shared() {
        let first = SharedView::new(view(60, 1), None);
        let second = SharedView::new(view(60, 2), Some(&first));
        assert!(Rc::ptr_eq(&first.entries, &second.entries));
        assert!(second.estimated_size() < first.estimated_size() / 2);
        assert_eq!(second.view(), view(60, 2), "the full view is restored");
        let third = SharedView::new(view(61, 2), Some(&second));
        assert_eq!(third.view().log.entries.len(), 61);
    }

    #[test]
    fn progress_is_routine_but_a_role_change_is_not() {
        let first = SharedView::new(view(1, 1), None);
        assert!(first.is_similar(&SharedView::new(view(9, 9), None)));
        let mut leader = view(1, 1);
        leader.role = Role::Leader;
        assert!(!first.is_similar(&SharedView::new(leader, None)));
    }
}
