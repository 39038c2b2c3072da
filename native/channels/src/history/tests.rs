//! Tests that the event history is bounded, and that frequent events never evict leader changes.

use super::*;
use raftwerk_core::trace::{Cause, Event, Kind};
use raftwerk_core::{Entry, EntryBody, LogId, Span, Term, Time};
use raftwerk_kv::{Command, Request};
use raftwerk_wire::ids::ReplicaId;
use raftwerk_wire::view::{ItemView, RedactedSummary, SHOWN_CHARS, SHOWN_ENTRIES, SHOWN_KEYS};

const SECOND: u64 = 1_000_000;

fn report(kind: ReportKind) -> Report {
    Report {
        node: 1,
        boot: 7,
        number: 0,
        clock: 0,
        kind,
    }
}

fn event(term: u64, kind: Kind) -> Report {
    let event = Event {
        node: ReplicaId(1),
        at: Time(0),
        term: Term(term),
        cause: Cause::Boot,
        kind,
    };
    report(ReportKind::Event(Box::new(EventView {
        id: term,
        step: 0,
        cause: None,
        event,
    })))
}

/// A report of a node state with 64 log entries, and as many long keys as a view shows.
fn state(now: u64) -> Report {
    let mut view = NodeView::default();
    let entry = |index| EntryView {
        index,
        term: 1,
        kind: "command".into(),
        text: format!("put key-{index}=a value of some length"),
        command: None,
        command_kind: None,
        redacted: Some(Box::new(RedactedSummary {
            text: format!("put key-{index}=…"),
            command: None,
        })),
    };
    let item = ItemView {
        key: "k".repeat(SHOWN_CHARS),
        value: "v".repeat(SHOWN_CHARS),
        ..ItemView::default()
    };
    view.store.items = vec![item; SHOWN_KEYS];
    view.log.entries = (now..now + 64).map(entry).collect();
    report(ReportKind::View(Box::new(view)))
}

/// The terms in which the node became leader, according to the retained history.
fn leader_terms(history: &EventHistory, now: u64) -> Vec<u64> {
    let items = sort_by_time(history.items(now));
    let event = |item: &RecordingItem| match &item.item {
        SupervisorEvent::Node(report) => match &report.kind {
            ReportKind::Event(event) => Some(event.event.clone()),
            _ => None,
        },
        _ => None,
    };
    let led = items.iter().filter_map(event);
    led.filter(|event| matches!(event.kind, Kind::BecameLeader { .. }))
        .map(|event| event.term.0)
        .collect()
}

#[test]
fn heartbeats_do_not_evict_a_write() {
    let mut history = EventHistory::default();
    let heartbeat = report(ReportKind::Received {
        serial: 1,
        from: 2,
        boot: 1,
    });
    let matched = event(
        1,
        Kind::Matched {
            peer: ReplicaId(2),
            to: raftwerk_core::Index(5),
        },
    );
    let interval = 10_000;
    for now in (0..30_000).map(|tick| tick * interval) {
        history.report(now, if now == SECOND { &matched } else { &heartbeat });
    }
    for kept in [SECOND - interval, SECOND, SECOND + interval] {
        assert!(history.trace.records().any(|record| record.at == kept));
    }
    assert!(
        !history
            .trace
            .records()
            .any(|record| record.at == 2 * SECOND)
    );
}

#[test]
fn busy_node_stays_in_budget_and_keeps_recent_elections() {
    let mut history = EventHistory::default();
    // Simulate one hour at 20 ticks per second.
    for tick in 0..20 * 3_600 {
        let now = tick * SECOND / 20;
        history.report(now, &state(now));
        // A partitioned node's election timer fires constantly.
        let timed_out = Kind::ElectionTimedOut {
            waited: Span(1),
            leader: None,
        };
        history.report(now, &event(1, timed_out));
        // The node wins an election every 30 seconds.
        if tick % 600 == 0 {
            let votes = Vec::new();
            history.report(now, &event(tick / 600, Kind::BecameLeader { votes }));
        }
    }
    let now = 3_600 * SECOND;
    // The node has won terms 0 to 119. The ten-minute window holds terms 100 to 119, and the last
    // election before the window is retained too.
    assert_eq!(leader_terms(&history, now), (99..120).collect::<Vec<u64>>());
    let rings = [
        &history.milestones,
        &history.details,
        &history.recent_states,
        &history.older_states,
    ];
    let bytes: usize = rings.iter().map(|ring| ring.bytes).sum();
    assert!(bytes <= EVENT_HISTORY_BYTES, "{bytes}");
    for ring in rings {
        let counted: usize = ring.items.iter().map(|record| record.bytes).sum();
        assert_eq!(counted, ring.bytes);
    }
    // State samples cover the whole window without large gaps.
    let mut states: Vec<u64> = history
        .older_states
        .items
        .iter()
        .map(|record| record.at)
        .collect();
    states.extend(history.recent_states.items.iter().map(|record| record.at));
    assert!(states[0] <= now - HISTORY_WINDOW + 2 * MAX_STATE_INTERVAL);
    let has_gap = |[one, next]: &[u64; 2]| next - one > MAX_STATE_INTERVAL + STATE_INTERVAL;
    assert!(!states.array_windows().any(has_gap), "{states:?}");
}

#[test]
fn state_is_sampled_sooner_after_a_change() {
    let mut history = EventHistory::default();
    history.report(0, &state(0));
    assert!(!history.wants_state(SECOND));
    history.report(SECOND, &event(1, Kind::BecameLeader { votes: Vec::new() }));
    assert!(history.wants_state(SECOND));
    history.report(SECOND, &state(1));
    assert!(!history.wants_state(2 * SECOND) && history.wants_state(3 * SECOND));
}

#[test]
fn keeps_last_item_before_the_window() {
    let mut history = EventHistory::default();
    let stream = |connected| SupervisorEvent::Stream { node: 1, connected };
    history.record(0, stream(true));
    history.record(SECOND, stream(false));
    history.record(HISTORY_WINDOW + 9 * SECOND, stream(true));
    // The window now starts at second 9, after the first two records. Only the later of those is
    // kept, because it says whether the stream was connected at the window's start.
    let items = sort_by_time(history.items(HISTORY_WINDOW + 9 * SECOND));
    let ages: Vec<u64> = items.iter().map(|item| item.age).collect();
    assert_eq!(ages, [HISTORY_WINDOW + 8 * SECOND, 0]);
    assert_eq!(items[0].item, stream(false));
}

/// A put of a 1,000-byte value, whose key is nearly too long for a clipped preview.
fn put(term: u64, index: u64) -> Entry {
    let command = Command::put(format!("{index:<130}"), format!("{term:<1000}"));
    Entry {
        id: LogId::new(term, index),
        body: EntryBody::Command(Request::from(command).encode().into()),
    }
}

/// A node's own record of a state with as many long keys as a view shows.
fn record(now: u64, log: &[Entry], applied: u64, previous: Option<&StateRecord>) -> StateRecord {
    let mut view = view_of(state(now));
    view.log.entries.clear();
    view.log.last = log.last().unwrap().id.index.0;
    view.store.keys = SHOWN_KEYS;
    view.applied = applied;
    let tail = &log[log.len().saturating_sub(SHOWN_ENTRIES)..];
    StateRecord::new((1, 7), now, view, tail, previous)
}

fn view_of(report: Report) -> NodeView {
    match report.kind {
        ReportKind::View(view) => *view,
        other => panic!("{other:?}"),
    }
}

#[test]
fn own_states_cover_ten_minutes_within_the_budget() {
    let mut history = EventHistory::default();
    let log = Vec::from_iter((1..=64).map(|index| put(1, index)));
    let end = 2 * HISTORY_WINDOW;
    let mut previous: Option<Arc<StateRecord>> = None;
    for now in (0..=end).step_by(STATE_INTERVAL as usize) {
        let state = Arc::new(record(now, &log, 64, previous.as_deref()));
        history.record_state(Arc::clone(&state));
        previous = Some(state);
    }
    let bytes = history.recent_states.bytes + history.older_states.bytes;
    assert!(bytes <= RECENT_STATE_BYTES + OLDER_STATE_BYTES, "{bytes}");
    let items = sort_by_time(history.items(end));
    let ages = Vec::from_iter(items.iter().map(|item| item.age));
    assert!(ages[0] >= HISTORY_WINDOW, "{ages:?}");
    assert!(ages.is_sorted_by(|older, newer| older - newer <= MAX_STATE_INTERVAL));
    let oldest = serde_json::to_string(&items[0]).unwrap();
    assert_eq!(oldest.matches("put ").count(), 2 * SHOWN_ENTRIES);
}

#[test]
fn thin_stream_describes_each_entry_once() {
    let mut log = Vec::from_iter((1..=100).map(|index| put(1, index)));
    let mut known = record(0, &log, 90, None);
    let mut received = view_of(known.report(None));
    // Sends the next state, and returns the number of its entries and keys.
    let mut send = |log: &[Entry], applied| {
        let state = record(0, log, applied, Some(&known));
        let mut view = view_of(state.report(Some(&known)));
        let sent = (view.log.entries.len(), view.store.items.len());
        restore_omitted(&mut view, &received);
        assert_eq!(view, view_of(record(0, log, applied, None).report(None)));
        known = state;
        received = view;
        sent
    };
    assert_eq!(send(&log, 90), (0, 0));
    log.extend([put(1, 101), put(1, 102)]);
    assert_eq!(send(&log, 90), (2, 0));
    assert_eq!(send(&log, 91), (0, SHOWN_KEYS));
    // A new leader replaces the last entry.
    log[101] = put(2, 102);
    assert_eq!(send(&log, 91), (1, 0));
    // A shorter log shows earlier entries again.
    log.truncate(95);
    assert_eq!(send(&log, 91), (SHOWN_ENTRIES, 0));
    log.extend((96..300).map(|index| put(3, index)));
    assert_eq!(send(&log, 91), (SHOWN_ENTRIES, 0));
}
