//! The loop of a single node over a log in memory, fed through its inbox.

mod damage;
mod disk;
mod large_command;
mod rig;

use super::*;
use raftwerk_channels::inbox::reply::QueryResult;
use raftwerk_channels::observe::After;
use raftwerk_core::trace::{Cause, Kind};
use raftwerk_core::{EntryBody, Index, LogId, NodeId, Raft, ReadPath, Term};
use raftwerk_kv::{Answer, Store};
use raftwerk_node::{AppliedWrite, WriteOutcome};
use raftwerk_wire::observe::ReportKind;
use rig::start;
use tokio::sync::oneshot;

#[test]
fn it_writes_reads_and_ends() {
    let rig = start();
    assert!(matches!(
        rig.put("1"),
        WriteOutcome::Applied(AppliedWrite {
            answer: Answer::Put { revision: 2, .. },
            term: 1,
            ..
        })
    ));
    let found = rig.get();
    assert_eq!((found.revision, found.term, found.age_ms), (2, 1, None));
    assert!(
        matches!(found.result, QueryResult::Range(Ok(found)) if *found.items[0].value == *b"1")
    );
    rig.inbox.urgent(Urgent::Stop);
    assert!(rig.end().is_ok());
}

#[test]
fn events_are_linked_to_what_led_to_them() {
    let rig = start();
    rig.put("1");
    let subscription = rig.observer.subscribe().expect("room");
    let (reply, view) = oneshot::channel();
    rig.inbox.urgent(Urgent::View(reply));
    assert_eq!(view.blocking_recv().expect("a view").commit, 3);
    rig.put("2");
    rig.inbox.urgent(Urgent::Stop);
    let observer = Arc::clone(&rig.observer);
    rig.end().expect("a clean end");
    let After::Items(items) = observer.after(0) else {
        panic!("nothing is lost yet")
    };
    let events: Vec<_> = items
        .iter()
        .filter_map(|item| match &item.kind {
            ReportKind::Event(event) => Some((**event).clone()),
            _ => None,
        })
        .collect();
    // The start is reported as it was, although the first write came before anybody watched.
    let begun = &events[0].event;
    assert!(
        matches!(begun.kind, Kind::Booted { term: Term(0), last, .. } if last.index == Index(1)),
        "{begun:?}"
    );
    assert_eq!((begun.cause, begun.term), (Cause::Boot, Term(0)));
    assert!(begun.at < events[1].event.at);
    let find = |fits: &dyn Fn(&Kind) -> bool| {
        events
            .iter()
            .find(|e| fits(&e.event.kind))
            .expect("it is told")
    };
    let appended = find(&|k| matches!(k, Kind::AppendedCommand { .. }));
    let persisted = find(&|k| matches!(k, Kind::Persisted { .. }));
    let committed = find(&|k| matches!(k, Kind::Committed { .. }));
    let applying = find(&|k| matches!(k, Kind::Applying { .. }));
    assert!(matches!(persisted.event.cause, Cause::Disk(_)));
    assert_eq!(persisted.cause, Some(appended.id));
    assert_eq!(committed.cause, Some(persisted.id));
    assert_eq!(applying.cause, Some(committed.id));
    assert_eq!(appended.cause, None);
    drop(subscription);
}
