//! Tests a single node's event loop through its inbox, with an in-memory WAL.

mod corruption;
mod disk;
mod harness;
mod large_command;

use super::*;
use harness::start;
use raftwerk_channels::inbox::reply::QueryResult;
use raftwerk_channels::observe::ItemsAfter;
use raftwerk_core::trace::{Cause, Kind};
use raftwerk_core::{EntryBody, Index, LogId, Raft, ReadPath, Term};
use raftwerk_kv::{CommandResult, Store};
use raftwerk_node::{AppliedWrite, WriteOutcome};
use raftwerk_wire::observe::ReportKind;
use std::assert_matches;
use tokio::sync::oneshot;

#[test]
fn writes_reads_and_stops() {
    let harness = start();
    assert_matches!(
        harness.put("1"),
        WriteOutcome::Applied(AppliedWrite {
            result: CommandResult::Put { revision: 2, .. },
            term: 1,
            ..
        })
    );
    let found = harness.get();
    // Revision 1 is the empty store, and a leader read has no age.
    assert_eq!((found.revision, found.term, found.age_ms), (2, 1, None));
    assert_matches!(found.result, QueryResult::Range(Ok(found)) if *found.items[0].value == *b"1");
    harness.inbox.push_event(PriorityEvent::Stop);
    assert!(harness.end().is_ok());
}

#[test]
fn observed_events_link_to_their_causes() {
    let harness = start();
    harness.put("1");
    let subscription = harness
        .observer
        .subscribe()
        .expect("below the subscriber limit");
    let (reply, view) = oneshot::channel();
    harness.inbox.push_event(PriorityEvent::View(reply));
    // The log holds the initial membership, the leader's no-op and the put.
    assert_eq!(view.blocking_recv().expect("a view").commit, 3);
    harness.put("2");
    harness.inbox.push_event(PriorityEvent::Stop);
    let observer = Arc::clone(&harness.observer);
    harness.end().expect("a clean shutdown");
    let ItemsAfter::Items(items) = observer.after(0) else {
        panic!("no events should have been evicted")
    };
    let events: Vec<_> = items
        .iter()
        .filter_map(|item| match &item.kind {
            ReportKind::Event(event) => Some((**event).clone()),
            _ => None,
        })
        .collect();
    // The boot event is retained, although nobody had subscribed when it happened.
    let booted = &events[0].event;
    assert_matches!(
        booted.kind, Kind::Booted { term: Term(0), last, .. } if last.index == Index(1),
        "{booted:?}"
    );
    assert_eq!((booted.cause, booted.term), (Cause::Boot, Term(0)));
    assert!(booted.at < events[1].event.at);
    // A write forms one causal chain: appended, persisted, committed, applied.
    let find = |predicate: &dyn Fn(&Kind) -> bool| {
        events
            .iter()
            .find(|view_event| predicate(&view_event.event.kind))
            .expect("the event is reported")
    };
    let appended = find(&|kind| matches!(kind, Kind::AppendedCommand { .. }));
    let persisted = find(&|kind| matches!(kind, Kind::Persisted { .. }));
    let committed = find(&|kind| matches!(kind, Kind::Committed { .. }));
    let applying = find(&|kind| matches!(kind, Kind::Applying { .. }));
    assert_matches!(persisted.event.cause, Cause::Disk(_));
    assert_eq!(persisted.cause, Some(appended.id));
    assert_eq!(committed.cause, Some(persisted.id));
    assert_eq!(applying.cause, Some(committed.id));
    assert_eq!(appended.cause, None);
    drop(subscription);
}
