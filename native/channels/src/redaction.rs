//! Hides the values of earlier log entries from observers, after an explicit compaction.
//!
//! Operators compact to make a deleted secret unreadable, but the log still has it. Automatic
//! compaction proposes the same command, and must not empty the console. So an explicit one is
//! followed by a [`MARKER`] entry, which reaches every replica and survives restarts. Reports are
//! stored unchanged, and redacted as they are sent.

use raftwerk_core::{Entry, EntryBody, LogId, Raft};
use raftwerk_kv::{Command, Request, Store, Transaction};
use raftwerk_wire::observe::{Report, ReportKind, SupervisorEvent};
use raftwerk_wire::view::{CommandView, EntryView};
use std::borrow::Cow;

/// Every release applies this command without effect, and automatic compaction never proposes it.
pub const MARKER: Command = Command::Compact { revision: 0 };

/// Longer entries are not decoded.
const MAX_MARKER_BYTES: usize = 24;

/// What replaces a value.
const HIDDEN: &str = "…";

/// How the operations in a transaction's summary start, after the first.
const OPERATIONS: [&str; 3] = [", put", ", delete", ", get"];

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

/// Prepares the view of `entry` for [`redact`], which has only its summary. If a key or value such as
/// `x, get y` looks like the next operation, no-break spaces keep the summary from being split.
pub fn disambiguate(view: &mut EntryView, entry: &Entry) {
    if let EntryBody::Command(bytes) = &entry.body
        && view.command.is_none()
        && next_operation(view.text.as_bytes()).is_some()
        && next_operation(bytes).is_some()
        && Request::decode(bytes).is_ok_and(|request| is_ambiguous(request.command, &view.text))
    {
        view.text = view.text.replace(", ", ",\u{a0}");
    }
}

/// Whether the part of a key or value that `summary` shows looks like the next operation.
fn is_ambiguous(command: Command, summary: &str) -> bool {
    let Command::Transaction(transaction) = command else {
        return true;
    };
    transaction.success.into_iter().any(|operation| {
        let alone = Transaction {
            success: vec![operation],
            ..Transaction::default()
        };
        let text = Request::from(Command::Transaction(alone)).describe();
        next_operation(text.as_bytes()).is_some() && summary.contains(&text)
    })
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
                entry.text = match entry.command {
                    Some(_) => hide_value(&entry.text),
                    None => hide_each_value(&entry.text),
                };
                if let Some(CommandView::Write(label)) = &mut entry.command
                    && (!label.starts_with("del ") || !entry.text.starts_with("delete "))
                {
                    *label = hide_after_equals(label);
                }
            }
            if view.applied < marker {
                for item in &mut view.store.items {
                    item.value = HIDDEN.to_string();
                    item.value_truncated = true;
                }
            }
        }
        ReportKind::Sent { content, .. } => {
            for (_, text) in content
                .fields
                .iter_mut()
                .filter(|(name, _)| is_earlier_entry(name))
            {
                *text = hide_value(text);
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

/// Prepares an item of another node's recording for [`redact_event`]. Releases up to 0.8.0 do not
/// [`disambiguate`], so a summary that still has a value is cut at the first one.
pub fn cut_unredacted_summaries(event: &mut SupervisorEvent, marker: u64) {
    if let SupervisorEvent::Node(report) | SupervisorEvent::Cached { report, .. } = event
        && let ReportKind::View(view) = &mut report.kind
    {
        for entry in &mut view.log.entries {
            if entry.index < marker && hide_each_value(&entry.text) != entry.text {
                entry.text = hide_value(&entry.text);
            }
        }
    }
}

/// The position of the first comma that starts one of the [`OPERATIONS`].
fn next_operation(text: &[u8]) -> Option<usize> {
    let starts_at = |at: usize, start: &str| text[at..].starts_with(start.as_bytes());
    (0..text.len())
        .find(|at| text[*at] == b',' && OPERATIONS.iter().any(|start| starts_at(*at, start)))
}

/// Hides the value of each operation in a summary that [`disambiguate`] has seen.
fn hide_each_value(text: &str) -> String {
    match next_operation(text.as_bytes()) {
        Some(end) => format!(
            "{},{}",
            hide_value(&text[..end]),
            hide_each_value(&text[end + 1..])
        ),
        None => hide_value(text),
    }
}

fn is_conditional_delete(text: &str) -> bool {
    text.starts_with("delete ") && text.contains(" if =")
}

/// Hides everything from the first value on, including a transaction's later keys.
fn hide_value(text: &str) -> String {
    if text.contains("put ") || is_conditional_delete(text) {
        hide_after_equals(text)
    } else {
        text.to_string()
    }
}

fn hide_after_equals(text: &str) -> String {
    match text.split_once('=') {
        Some((key, _)) => format!("{key}={HIDDEN}"),
        None => text.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Expect, Keys, Operation, Put};
    use raftwerk_wire::view::NodeView;

    #[test]
    fn keys_stay_and_earlier_values_do_not() {
        let secret = || b"s3=cr, get s3"[..].into();
        let key = || b"k"[..].into();
        let transaction = |value: &str| {
            let put = |key| Operation::Put(Put::new(key, value));
            let delete = Operation::Delete {
                keys: Keys::One(key()),
                previous: false,
            };
            Command::Transaction(Transaction {
                success: vec![put("a"), delete, put("b")],
                ..Transaction::default()
            })
        };
        let long = format!("{}, get s3", "x".repeat(100));
        let if_secret = |value| Command::CompareAndSet {
            key: key(),
            expect: Expect::Value(secret()),
            value,
        };
        for (command, expected) in [
            (Command::put("k", "s3, put s3=s3"), "put k=…"),
            (Command::put("del k", "s3"), "put del k=…"),
            (Command::delete("a=b"), "delete a=b"),
            (if_secret(Some(secret())), "put k=…"),
            (if_secret(None), "delete k if =…"),
            (transaction("s3=cr, s3"), "put a=…, delete k, put b=…"),
            (transaction("s3, put s3=s3"), "put a=…"),
            (transaction("s3, delete s3"), "put a=…"),
            (transaction(&long), "put a=…, delete k, put b=…"),
        ] {
            let body = EntryBody::Command(Request::from(command).encode().into());
            let mut view = Box::<NodeView>::default();
            let id = LogId::new(1, 5);
            let entry = Entry { id, body };
            view.log.entries.push(EntryView::from(&entry));
            disambiguate(&mut view.log.entries[0], &entry);
            let report = Report {
                node: 1,
                boot: 1,
                number: 0,
                clock: 0,
                kind: ReportKind::View(view),
            };
            assert_eq!(*redact(&report, 5), report);
            let redacted = format!("{:?}", redact(&report, 6));
            assert!(
                redacted.contains(&format!("{expected:?}")) && !redacted.contains("s3"),
                "{redacted}"
            );
        }
    }

    #[test]
    fn marker_is_short() {
        assert!(Request::from(MARKER).encode().len() <= MAX_MARKER_BYTES);
    }

    #[test]
    fn an_older_peers_summary_is_cut_at_its_first_value() {
        for (received, expected) in [
            ("put a=x, get s3, put b=y", "put a=…"),
            ("put a=…, put b=…", "put a=…, put b=…"),
        ] {
            let mut view = Box::<NodeView>::default();
            view.log.entries.push(EntryView {
                index: 5,
                term: 1,
                kind: "command".into(),
                text: received.into(),
                command: None,
            });
            let mut event = SupervisorEvent::Node(Box::new(Report {
                node: 1,
                boot: 1,
                number: 0,
                clock: 0,
                kind: ReportKind::View(view),
            }));
            cut_unredacted_summaries(&mut event, 6);
            redact_event(&mut event, 6);
            let shown = format!("{event:?}");
            assert!(shown.contains(&format!("{expected:?}")), "{shown}");
        }
    }
}
