//! The operations that can be undone. They keep the old values, and so outlast a compaction.

use super::task::{Task, display};
use super::{Bulk, Msg, callback, sentence};
use crate::base::text::t;
use crate::model::page::DataLocation;
use crate::pages::data::button;
use raftwerk_bulk::{Change, Outcome};
use std::rc::Rc;
use yew::prelude::*;

const MAX_ENTRIES: usize = 10;
/// The memory limit. The newest entry is kept even if it is larger.
const MAX_BYTES: usize = 128 << 20;

#[derive(Clone, Default)]
pub struct Entry {
    pub title: String,
    pub origin: Option<DataLocation>,
    /// The changes of all attempts, including those with an unknown outcome.
    pub changes: Vec<Change>,
    bytes: usize,
    is_complete: bool,
    /// How the result differs from the preview.
    warnings: Vec<String>,
}

/// A stack of operations, oldest first.
#[derive(Default)]
pub struct History(Vec<Rc<Entry>>);

fn size(change: &Change) -> usize {
    let before = change
        .before
        .as_ref()
        .map_or(0, |stored| stored.value.len());
    let after = change.after.as_ref().map_or(0, |value| value.len());
    size_of::<Change>() + change.key.len() + before + after
}

impl History {
    pub fn last(&self) -> Option<&Rc<Entry>> {
        self.0.last()
    }

    pub fn pop(&mut self) {
        self.0.pop();
    }

    pub fn has_interrupted(&self) -> bool {
        self.0.iter().any(|entry| !entry.is_complete)
    }

    /// Records that the last operation was undone only in part.
    pub fn interrupt(&mut self) {
        if let Some(entry) = self.0.last_mut() {
            Rc::make_mut(entry).is_complete = false;
        }
    }

    /// Records that nothing is left to write of the last operation.
    pub fn complete(&mut self) {
        if let Some(entry) = self.0.last_mut() {
            Rc::make_mut(entry).is_complete = true;
        }
    }

    /// Records an attempt. All attempts of a task share one entry, and are undone together.
    pub fn record(
        &mut self,
        task: &Task,
        changes: Vec<Change>,
        outcome: &Outcome,
        warnings: Vec<String>,
    ) {
        if changes.is_empty() {
            return;
        }
        let earlier = self.0.pop_if(|_| task.has_written);
        let mut entry = earlier.map_or_default(Rc::unwrap_or_clone);
        entry.title = task.title_with_destination();
        entry.origin = task.origin();
        entry.bytes += changes.iter().map(size).sum::<usize>();
        entry.changes.extend(changes);
        entry.warnings = warnings;
        entry.is_complete = outcome.error.is_none();
        self.push(entry);
    }

    /// Records a key's deletion, below the newest entry if `keeps_newest`.
    pub fn record_deletion(&mut self, change: Change, keeps_newest: bool) {
        let newest = self.0.pop_if(|_| keeps_newest);
        self.push(Entry {
            title: t!("bulk.delete_title", name = display(&change.key)),
            bytes: size(&change),
            changes: vec![change],
            is_complete: true,
            ..Entry::default()
        });
        if let Some(newest) = newest {
            self.push(Rc::unwrap_or_clone(newest));
        }
    }

    fn push(&mut self, entry: Entry) {
        let mut bytes = entry.bytes;
        let kept = self
            .0
            .iter()
            .rev()
            .take(MAX_ENTRIES - 1)
            .take_while(|older| {
                bytes += older.bytes;
                bytes <= MAX_BYTES
            });
        let evicted = self.0.len() - kept.count();
        self.0.drain(..evicted);
        self.0.push(Rc::new(entry));
    }
}

/// Offers to undo the last operation, unless a task is open.
pub fn undo_bar(bulk: &Bulk) -> Html {
    let session = bulk.borrow();
    let Some(entry) = session.history.last().filter(|_| !session.is_open()) else {
        return html! {};
    };
    let state = if entry.is_complete {
        t!("bulk.done")
    } else {
        t!("bulk.interrupted")
    };
    html! {
        <div id="bulk-last" class={classes!("row", (!entry.is_complete).then_some("interrupted"))} tabindex="-1">
            <p class="grow" role="status"><b>{ state }</b>{ " " }{ &entry.title }
                { for entry.warnings.iter().map(|warning| html! { <strong>{ sentence(warning) }</strong> }) }
            </p>
            { button("bulk-undo", t!("bulk.undo"), Some(callback(bulk, |_| Msg::OpenUndo))) }
            <button id="bulk-dismiss" class="quiet" aria-label={t!("bulk.dismiss")} title={t!("bulk.dismiss")}
                onclick={callback(bulk, |_| Msg::DismissUndo)}>{ "\u{d7}" }</button>
        </div>
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_entries_are_evicted_by_count_and_size() {
        let mut history = History::default();
        let mut push = |bytes| {
            history.push(Entry {
                bytes,
                ..Entry::default()
            });
            Vec::from_iter(history.0.iter().map(|entry| entry.bytes))
        };
        for bytes in 0..MAX_ENTRIES {
            push(bytes);
        }
        assert_eq!(push(10), Vec::from_iter(1..=10));
        assert_eq!(push(MAX_BYTES - 10), [10, MAX_BYTES - 10]);
        assert_eq!(push(2 * MAX_BYTES), [2 * MAX_BYTES]);
    }
}
