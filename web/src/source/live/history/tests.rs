//! Tests of the live history: its bounds, its gaps, and seeking in it.

use super::*;
use crate::model::action::Action;
use crate::model::cluster::SeekOutcome;
use crate::model::periods::Phase;
use crate::source::live::aggregator::Aggregator;
use crate::source::live::cursor::Cursor;
use crate::source::live::overview::overview;
use raftwerk_core::trace::{Cause, Event, Kind, Role};
use raftwerk_core::{NodeId, Span, Term, Time};
use raftwerk_wire::observe::{ProcessView, Report, ReportKind, SupervisorEvent};
use raftwerk_wire::view::{EntryView, NodeCondition, NodeView};
use std::assert_matches;

const SECOND: u64 = 1_000_000;

/// A report from S1. Number 0 marks an unnumbered report, which never implies a gap.
fn report(number: u64, clock: u64, mut kind: ReportKind) -> Report {
    if let ReportKind::Event(view) = &mut kind {
        view.event.at = Time(clock);
    }
    Report {
        node: 1,
        boot: 7,
        number,
        clock,
        kind,
    }
}

/// A state report of S1 with 64 log entries, starting at index `first_index`.
fn state_report(term: u64, role: Role, first_index: u64) -> ReportKind {
    let mut view = NodeView {
        id: 1,
        term,
        role,
        ..NodeView::default()
    };
    let entry = |index| EntryView {
        index,
        term,
        kind: "command".into(),
        text: format!("put key-{index}={term}"),
        ..EntryView::default()
    };
    view.log.entries = (first_index..first_index + 64).map(entry).collect();
    ReportKind::View(Box::new(view))
}

fn event(id: u64, kind: Kind) -> ReportKind {
    let event = Event {
        node: NodeId(1),
        at: Time(0),
        term: Term(1),
        cause: Cause::Boot,
        kind,
    };
    ReportKind::Event(Box::new(EventView {
        id,
        step: id,
        cause: None,
        event,
    }))
}

fn routine() -> Kind {
    Kind::ElectionTimedOut {
        waited: Span(1),
        leader: None,
    }
}

fn became_leader() -> Kind {
    Kind::BecameLeader { votes: Vec::new() }
}

fn process(condition: NodeCondition) -> SupervisorEvent {
    let nodes = vec![ProcessView {
        node: 1,
        condition,
        pid: None,
        url: String::new(),
    }];
    SupervisorEvent::Processes { nodes, chaos: true }
}

#[test]
fn idle_node_keeps_ten_minutes_of_history() {
    let mut aggregator = Aggregator::default();
    // Fifteen minutes of identical reports, twenty per second.
    for tick in 0..20 * 900 {
        let now = tick * 50_000;
        aggregator.on_report(now, report(0, now, state_report(1, Role::Follower, 1)));
    }
    let (_, node_history) = aggregator.history().nodes().next().unwrap();
    let now = 900 * SECOND;
    assert_eq!(
        aggregator.history().complete_from(),
        node_history.states_from.max(node_history.states[0].at)
    );
    let retained = now - aggregator.history().complete_from();
    let (_, longest_merge_interval) = MERGE_INTERVALS[1];
    assert!(
        (RETENTION - 2 * SECOND..=RETENTION + longest_merge_interval).contains(&retained),
        "{retained}"
    );
    assert!(
        node_history.states.len() < 3_600,
        "similar states are merged"
    );
    assert!(node_history.state_bytes <= MAX_STATE_BYTES);
    // Merging must not move a state far from the time at which it was reported.
    let state = aggregator
        .history()
        .state_at(1, now - 300 * SECOND)
        .unwrap();
    assert!(now - 300 * SECOND - state.last_seen.unwrap() < 2 * longest_merge_interval);
}

#[test]
fn busy_node_history_is_bounded_in_bytes() {
    let mut aggregator = Aggregator::default();
    for tick in 0..20 * 600 {
        let now = tick * 50_000;
        // Every report has a different role and all new log entries, so nothing can be shared.
        let role = if tick % 2 == 0 {
            Role::Leader
        } else {
            Role::Follower
        };
        aggregator.on_report(now, report(0, now, state_report(1, role, 64 * tick)));
        aggregator.on_report(now, report(tick + 1, now, event(tick, routine())));
    }
    let (_, node_history) = aggregator.history().nodes().next().unwrap();
    assert!(node_history.state_bytes <= MAX_STATE_BYTES && node_history.states.len() <= MAX_STATES);
    assert!(aggregator.history().events(u64::MAX, usize::MAX).len() <= events::MAX_EVENTS);
    let total_size: usize = node_history
        .states
        .iter()
        .map(|state| state.node.estimated_size())
        .sum();
    assert_eq!(total_size, node_history.state_bytes);
    assert!(aggregator.history().complete_from() > 0 && aggregator.history().events_from() > 0);
    assert!(
        aggregator
            .history()
            .state_at(1, aggregator.history().complete_from())
            .is_some()
    );
}

#[test]
fn timeline_shows_roles_faults_and_gaps() {
    let mut aggregator = Aggregator::default();
    aggregator.on_item(0, process(NodeCondition::Up));
    // A report as the supervisor relays it. Report number 0 means unnumbered, and `clock` is the
    // time on S1's own clock.
    let relayed =
        |number, clock, kind| SupervisorEvent::Node(Box::new(report(number, clock, kind)));
    for second in 1..4 {
        let now = second * SECOND;
        aggregator.on_item(
            now,
            relayed(second, now, state_report(1, Role::Follower, 1)),
        );
    }
    // S1 wins at second 4, crashes at second 6, restarts at 8, and reports for the last time at 9.
    aggregator.on_item(4 * SECOND, relayed(4, 0, event(1, became_leader())));
    aggregator.on_item(
        4 * SECOND,
        relayed(0, 4 * SECOND, state_report(1, Role::Leader, 1)),
    );
    aggregator.on_item(6 * SECOND, process(NodeCondition::Crashed));
    aggregator.on_item(8 * SECOND, process(NodeCondition::Up));
    aggregator.on_item(
        9 * SECOND,
        relayed(0, 9 * SECOND, state_report(2, Role::Follower, 1)),
    );
    let timeline = overview(aggregator.history(), &Default::default(), 20 * SECOND);
    use Phase::{Led, NoLeader, NoMajority, Unknown};
    let phases = Vec::from_iter(timeline.periods.iter().map(|period| period.phase));
    // The node is unknown from its restart until its first report, and again once it falls silent.
    assert_eq!(
        phases,
        [
            NoLeader,
            Led { term: 1, leader: 1 },
            NoMajority,
            Unknown,
            NoLeader,
            Unknown
        ]
    );
    assert_eq!(timeline.periods[5].from / SECOND, 9 + 5);
    let marks: Vec<&str> = timeline
        .marks
        .iter()
        .map(|mark| mark.text.as_str())
        .collect();
    assert_eq!(
        marks,
        ["S1 leads in term 1", "S1 down", "S1 back", "no contact"]
    );
}

#[test]
fn cursor_seeks_by_event_and_time() {
    let mut aggregator = Aggregator::default();
    aggregator.on_report(SECOND, report(0, 0, state_report(1, Role::Follower, 1)));
    // Events happen at seconds 2 to 5. Only the election at second 3 is notable.
    for (number, kind) in (1..).zip([routine(), became_leader(), routine(), routine()]) {
        let now = (number + 1) * SECOND;
        aggregator.on_report(now, report(number, now, event(number, kind)));
    }
    let now = 10 * SECOND;
    let mut cursor = Cursor::default();
    // Returns the outcome and the time shown afterward, which is `None` for the present.
    let mut navigate = |action: Action| (cursor.seek(&action, &aggregator, now), cursor.paused_at);
    assert_eq!(
        navigate(Action::TogglePlay),
        (SeekOutcome::Moved, Some(now))
    );
    assert_eq!(navigate(Action::Back).1, Some(5 * SECOND));
    assert_eq!(navigate(Action::Back).1, Some(4 * SECOND));
    assert_eq!(navigate(Action::PreviousNotableEvent).1, Some(3 * SECOND));
    assert_eq!(navigate(Action::Forward).1, Some(4 * SECOND));
    // `BackTime` moves back by one second.
    assert_eq!(navigate(Action::BackTime).1, Some(3 * SECOND));
    assert_eq!(
        navigate(Action::Start).1,
        Some(SECOND),
        "the history starts here"
    );
    assert_matches!(
        navigate(Action::Back),
        (SeekOutcome::Failed(_), Some(SECOND))
    );
    let third_event = aggregator.events(now)[2].step;
    assert_eq!(navigate(Action::Seek(third_event)).1, Some(4 * SECOND));
    let before_history = 99;
    assert_matches!(
        navigate(Action::Seek(before_history)).0,
        SeekOutcome::Failed(_)
    );
    assert_eq!(navigate(Action::SeekTime(7 * SECOND)).1, Some(7 * SECOND));
    assert_matches!(navigate(Action::Forward).0, SeekOutcome::Failed(_));
    // Seeking past `now` returns to the present, where the cursor has no time of its own.
    assert_eq!(
        navigate(Action::SeekTime(11 * SECOND)),
        (SeekOutcome::Moved, None)
    );
    assert_eq!(navigate(Action::Play(false)).1, Some(now));
    assert_eq!(navigate(Action::End), (SeekOutcome::Moved, None));
    assert_eq!(navigate(Action::Unlock(true)).0, SeekOutcome::NotHandled);
}

/// Simulates an hour with a new term every twenty seconds and a constantly growing log.
#[test]
fn timeline_keeps_every_recent_leadership() {
    let mut aggregator = Aggregator::default();
    for tick in 0..20 * 3_600 {
        let now = tick * 50_000;
        // A tick is 50 ms, so a period is one term of 20 s. S1 leads in every third period.
        let period = tick / 400;
        let role = match period % 3 {
            1 => Role::Leader,
            _ => Role::Follower,
        };
        // Some leaderships last only a tenth of a second.
        let is_over = period % 30 == 1 && tick % 400 > 1;
        let role = if is_over { Role::Follower } else { role };
        aggregator.on_report(
            now,
            report(0, now, state_report(period + 1, role, 64 * tick)),
        );
    }
    let now = 3_600 * SECOND;
    assert!(
        now - aggregator.history().complete_from() >= RETENTION - 2 * SECOND,
        "all ten minutes"
    );
    let timeline = overview(aggregator.history(), &Default::default(), now);
    let terms = Vec::from_iter(
        timeline
            .periods
            .iter()
            .filter_map(|period| match period.phase {
                Phase::Led { term, .. } => Some(term),
                _ => None,
            }),
    );
    // Of the 20 s periods in the last ten minutes, S1 led in every third.
    let periods = (3_000 / 20..3_600 / 20).filter(|period| period % 3 == 1);
    assert_eq!(
        terms,
        periods.map(|period| period + 1).collect::<Vec<u64>>()
    );
}

#[test]
fn current_state_and_election_outlive_a_flood_of_events() {
    let mut aggregator = Aggregator::default();
    aggregator.on_report(1, report(0, 1, state_report(1, Role::Leader, 1)));
    aggregator.on_report(2, report(0, 2, event(2, became_leader())));
    let end = 2 * events::MAX_EVENTS as u64;
    for now in 3..end {
        aggregator.on_report(now, report(0, now, event(now, routine())));
    }
    let history = aggregator.history();
    let events = history.events(end, usize::MAX);
    assert!(events.len() <= events::MAX_EVENTS + 1);
    assert_eq!(events[0].event.kind, became_leader());

    let late = 2 * RETENTION;
    aggregator.on_report(late, report(0, late, event(late, routine())));
    let node = aggregator.history().state_at(1, late).unwrap();
    assert_eq!(node.reported_state().unwrap().role, Role::Leader);
}
