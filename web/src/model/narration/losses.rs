//! The entries, terms and votes that a node loses.

use super::{Claim, NamedEntry, Narrator, join};
use crate::base::text::t;
use crate::model::entry::is_write;
use raftwerk_sim::{LossCause, Observation, Observed};
use raftwerk_wire::view::EntryView;

/// A sentence only counts further lost entries.
const MAX_NAMED_LOSSES: usize = 8;

/// Entries that leave a log. If any are client writes, the others are left out.
#[derive(Clone, Debug, PartialEq)]
pub struct Removed {
    pub named: Vec<NamedEntry>,
    /// The number of later ones.
    pub more: u64,
    /// How many of `named` are committed. `None` unless they are writes of a simulated run.
    pub committed: Option<usize>,
    /// The uncommitted ones whose client had already retried the write with success.
    pub retried: Vec<NamedEntry>,
}

impl Removed {
    /// The first `committed` of the entries are committed.
    fn new(mut entries: Vec<EntryView>, committed: usize) -> Removed {
        let has_writes = entries.iter().any(is_write);
        let committed = entries
            .iter()
            .take(committed)
            .filter(|entry| is_write(entry))
            .count();
        entries.retain(|entry| is_write(entry) || !has_writes);
        let name = |entry: EntryView| NamedEntry {
            index: entry.index,
            contents: Some(entry),
        };
        Removed {
            more: entries.len().saturating_sub(MAX_NAMED_LOSSES) as u64,
            named: entries
                .into_iter()
                .take(MAX_NAMED_LOSSES)
                .map(name)
                .collect(),
            committed: has_writes.then_some(committed.min(MAX_NAMED_LOSSES)),
            retried: Vec::new(),
        }
    }

    /// A bare label such as `x=1` would read as the client's write, so it is called an entry.
    #[must_use]
    pub fn text(&self) -> String {
        let names = Vec::from_iter(self.named.iter().map(NamedEntry::text));
        let entries = match self.more {
            0 => join(names),
            count => t!("narration.and_later", entry = names.join(", "), count),
        };
        let is_named_write = |named: &NamedEntry| named.contents.as_ref().is_some_and(is_write);
        if self.named.first().is_some_and(is_named_write) {
            t!("narration.removed", entries, count = self.named.len())
        } else {
            entries
        }
    }

    /// Adds to a sentence whether the entries were committed, or retries in their place.
    #[must_use]
    pub fn with_commit_status(&self, sentence: String) -> String {
        let status = match self.committed {
            None => return sentence,
            Some(0) => t!("narration.was_uncommitted", count = self.named.len()),
            Some(count) => t!(
                "narration.was_committed",
                entries = join(self.named[..count].iter().map(NamedEntry::text).collect()),
                count
            ),
        };
        if self.retried.is_empty() {
            return format!("{sentence} {status}");
        }
        let retries = t!(
            "narration.retry_committed",
            writes = join(self.retried.iter().map(NamedEntry::text).collect()),
            count = self.retried.len()
        );
        format!("{sentence} {status} {retries}")
    }
}

impl Narrator<'_> {
    /// The claim for a loss that no trace event reports.
    pub(super) fn loss(&self, seen: &Observation) -> Option<Claim> {
        let node = seen.node;
        Some(match seen.kind {
            Observed::LostEntries {
                cause, committed, ..
            } if cause != LossCause::Conflict => Claim::Lost {
                node,
                entries: self.removed(seen, committed),
                cause,
            },
            Observed::RestoredEntries(ref entries) => Claim::Restored {
                node,
                entries: Removed::new(entries.iter().map(EntryView::from).collect(), 0),
            },
            Observed::LostHardState {
                term,
                vote,
                kept_term,
                cause,
            } => Claim::Forgot {
                node,
                term,
                vote,
                kept_term,
                cause,
                was_never_counted: vote.is_some()
                    && cause == LossCause::Unsynced
                    && self.broken_rule.is_none(),
            },
            _ => return None,
        })
    }

    /// The entries that an event has deleted, if the simulator has recorded them.
    pub(super) fn deleted_entries(&self, event_index: usize) -> Option<Removed> {
        let view = &self.sources.events[event_index];
        self.observations.iter().find_map(|seen| match seen.kind {
            Observed::LostEntries { committed, .. } if seen.position == view.step => {
                Some(self.removed(seen, committed))
            }
            _ => None,
        })
    }

    /// The entries that a node has lost, of which the first `committed` are committed.
    fn removed(&self, seen: &Observation, committed: usize) -> Removed {
        let mut removed = Removed::new(seen.kind.lost_entries(), committed);
        let uncommitted = removed.named.iter().skip(removed.committed.unwrap_or(0));
        // A later success belongs to a later row.
        let is_retried = |named: &&NamedEntry| {
            let entry = named.contents.as_ref();
            entry.is_some_and(|entry| self.sources.is_retried(entry, seen.position))
        };
        removed.retried = uncommitted.filter(is_retried).cloned().collect();
        removed
    }
}

pub(super) fn lost_text(node: u64, lost: &Removed, cause: LossCause) -> String {
    let entries = lost.text();
    let count = lost.named.len();
    match cause {
        LossCause::Unsynced => t!("narration.lost", node, entries, count),
        LossCause::Disk => t!("narration.lost_by_disk", node, entries),
        LossCause::Conflict | LossCause::Snapshot => {
            lost.with_commit_status(t!("narration.lost_to_snapshot", node, entries))
        }
    }
}

pub(super) fn forgot_text(
    node: u64,
    term: u64,
    vote: Option<u64>,
    kept_term: u64,
    cause: LossCause,
) -> String {
    let what = match vote {
        Some(to) if to == node => t!("narration.own_vote", term),
        Some(to) => t!("narration.its_vote", to, term),
        None => t!("narration.its_term", term),
    };
    let forgot = match cause {
        LossCause::Unsynced => t!("narration.forgot", node, what),
        _ => t!("narration.forgot_by_disk", node, what),
    };
    if kept_term == term {
        return forgot;
    }
    format!(
        "{forgot} {}",
        t!("narration.back_in_term", term = kept_term)
    )
}
