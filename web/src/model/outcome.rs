//! What clients were told about their writes.
//!
//! An entry is only one attempt at a write. A client with a session retries, so its write can succeed
//! although an entry for it is overwritten. Only the client's outcome decides a write's fate.

use crate::model::entry::label;
use raftwerk_wire::view::{ClusterView, EntryView, OperationView};

/// The operations that had started by `time` and may have created an entry, each with its client.
/// There are several if the same write was sent more than once.
pub fn operations<'a>(
    view: &'a ClusterView,
    entry: &'a EntryView,
    time: u64,
) -> impl Iterator<Item = (u64, &'a OperationView)> {
    let all = view.clients.iter().flat_map(|client| {
        let own = client.done.iter().chain(&client.current);
        own.map(|op| (client.id, op))
    });
    all.filter(move |(_, op)| op.mode.is_none() && op.label == label(entry) && op.started <= time)
}

/// Whether the write behind an entry had been acknowledged by `time`.
#[must_use]
pub fn is_acknowledged(view: &ClusterView, entry: &EntryView, time: u64) -> bool {
    has_ended(view, entry, time, |outcome| outcome == "ok")
}

/// Whether the client has given up on the write behind an entry, or was told that it failed.
#[must_use]
pub fn is_abandoned(view: &ClusterView, entry: &EntryView) -> bool {
    has_ended(view, entry, u64::MAX, |outcome| outcome != "ok")
}

fn has_ended(view: &ClusterView, entry: &EntryView, time: u64, is_match: fn(&str) -> bool) -> bool {
    let mut candidates = operations(view, entry, time).peekable();
    candidates.peek().is_some()
        && candidates.all(|(_, op)| {
            op.ended.is_some_and(|ended| ended <= time)
                && op.outcome.as_deref().is_some_and(is_match)
        })
}
