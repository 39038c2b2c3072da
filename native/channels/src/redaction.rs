//! Hides the values of earlier log entries from observers, after an explicit compaction.
//!
//! Operators compact to make a deleted secret unreadable, but the log still has it. Automatic
//! compaction proposes the same command, and must not empty the console. So an explicit one is
//! followed by a [`MARKER`] entry, which reaches every replica and survives restarts. Reports are
//! stored unchanged, and redacted as they are sent. By then the command may have left the log, or be
//! on another node, so each entry's view carries its own [summary](EntryView::redacted).

use raftwerk_core::{EntryBody, LogId, Raft};
use raftwerk_kv::{Command, Request, Store};
use raftwerk_wire::observe::{Report, ReportKind, SupervisorEvent};
use raftwerk_wire::view::{EntryView, HIDDEN};
use std::borrow::Cow;

/// Every release applies this command without effect, and automatic compaction never proposes it.
pub const MARKER: Command = Command::Compact { revision: 0 };

/// Longer entries are not decoded.
const MAX_MARKER_BYTES: usize = 24;

/// Finds the markers in a replica's log, looking at each entry once.
#[derive(Default)]
pub struct MarkerSearch {
    /// The last entry that was searched, and the commit index at that time.
    searched: Option<(LogId, u64)>,
    /// The store's applied index and compacted revision, as of the last call.
    store: (u64, u64),
    /// The end of a snapshot that has replaced unseen entries, until the store has loaded it.
    snapshot_end: Option<u64>,
}

impl MarkerSearch {
    /// Returns the index of the last marker that was appended since the previous call.
    pub fn in_log(&mut self, raft: &Raft) -> Option<u64> {
        let log = raft.view();
        let last = log.last();
        let after = match self.searched.replace((last, log.commit().0)) {
            None => 0,
            Some((searched, _)) if searched == last => return None,
            Some((searched, commit)) => {
                if log.base().index > searched.index {
                    self.snapshot_end = Some(log.base().index.0);
                }
                // A new leader may have replaced the uncommitted entries.
                if searched.term == last.term {
                    searched.index.0
                } else {
                    commit
                }
            }
        };
        let entries = log.tail(last.index.0.saturating_sub(after) as usize);
        let marker = entries.iter().rfind(|entry| match &entry.body {
            EntryBody::Command(bytes) if bytes.len() <= MAX_MARKER_BYTES => {
                Request::decode(bytes).is_ok_and(|request| request.command == MARKER)
            }
            _ => false,
        });
        marker.map(|entry| entry.id.index.0)
    }

    /// Returns the end of a leader's snapshot that may hold a marker, because it includes a
    /// compaction.
    pub fn in_snapshot(&mut self, store: &Store) -> Option<u64> {
        let current = (store.applied(), store.compacted_revision());
        let (applied, compacted) = std::mem::replace(&mut self.store, current);
        let end = self.snapshot_end.take_if(|_| store.applied() != applied)?;
        (store.compacted_revision() > compacted).then_some(end)
    }
}

/// The report without the values that were written before the log index `marker`. Keys stay, and so
/// do the values that a store has after it.
#[must_use]
pub fn redact(report: &Report, marker: u64) -> Cow<'_, Report> {
    let mut report = Cow::Borrowed(report);
    let is_earlier_entry = |name: &str| {
        let index = name
            .strip_prefix("log[")
            .and_then(|rest| rest.strip_suffix(']'));
        index
            .and_then(|index| index.parse().ok())
            .is_some_and(|index: u64| index < marker)
    };
    let is_affected = match &report.kind {
        ReportKind::View(view) => view.log.first_shown.min(view.applied) < marker,
        ReportKind::Sent { content, .. } => content
            .fields
            .iter()
            .any(|(name, _)| is_earlier_entry(name)),
        _ => false,
    };
    if !is_affected {
        return report;
    }
    match &mut report.to_mut().kind {
        ReportKind::View(view) => {
            for entry in view
                .log
                .entries
                .iter_mut()
                .filter(|entry| entry.index < marker)
            {
                redact_entry(entry);
            }
            if view.applied < marker {
                for item in &mut view.store.items {
                    item.value = HIDDEN.to_string();
                    item.value_truncated = true;
                }
            }
        }
        ReportKind::Sent { content, .. } => {
            for (name, text) in content
                .fields
                .iter_mut()
                .filter(|(name, _)| is_earlier_entry(name))
            {
                let redacted = content
                    .redacted_fields
                    .iter()
                    .find(|(other, _)| other == name);
                *text = redacted.map_or(HIDDEN, |(_, text)| text).to_string();
            }
        }
        _ => {}
    }
    report
}

/// Applies [`redact`] to an item of a recording or of the supervisor's stream.
pub fn redact_event(event: &mut SupervisorEvent, marker: u64) {
    if let SupervisorEvent::Node(report) | SupervisorEvent::Cached { report, .. } = event
        && let Cow::Owned(redacted) = redact(report, marker)
    {
        **report = redacted;
    }
}

/// Keeps `entry.redacted`, because the receiver of a report may redact it again.
fn redact_entry(entry: &mut EntryView) {
    let summary = entry.redacted.as_deref();
    entry.text = summary.map_or(HIDDEN, |summary| &summary.text).to_string();
    entry.command = summary.and_then(|summary| summary.command.clone());
}

#[cfg(test)]
mod tests;
