//! A page that is opened late shows what was before.

use super::*;
use crate::live::overview::{Lane, Overview, SpanState, overview};
use raftwerk_core::trace::{Cause, FollowerReason, Kind, Role};
use raftwerk_core::{NodeId, Term, Time};
use raftwerk_wire::observe::ProcessView;
use raftwerk_wire::recording::RecordingItem;
use raftwerk_wire::view::{EventView, NodeCondition};

const SECOND: u64 = 1_000_000;
/// When it was taken, and when the page was opened.
const NOW: u64 = 1_000 * SECOND;

fn past(items: Vec<RecordingItem>) -> ClusterRecording {
    ClusterRecording {
        past: 1,
        cluster: "c".into(),
        taken: 0,
        items,
        check: None,
        replay: None,
    }
}

/// What a node said so many seconds ago, by its own clock.
fn said(age: u64, node: u64, boot: u64, kind: ReportKind) -> RecordingItem {
    let report = Report {
        node,
        boot,
        number: 9_000 - 2 * age,
        clock: 5_000 * SECOND - age * SECOND,
        kind,
    };
    RecordingItem {
        age: age * SECOND,
        item: SupervisorEvent::Node(Box::new(report)),
    }
}

fn state(age: u64, node: u64, role: Role, term: u64, leader: Option<u64>) -> RecordingItem {
    let view = NodeView {
        id: node,
        role,
        term,
        leader,
        clock: 5_000 * SECOND - age * SECOND,
        ..NodeView::default()
    };
    said(age, node, 7, ReportKind::View(Box::new(view)))
}

fn happened(age: u64, node: u64, term: u64, kind: Kind) -> RecordingItem {
    caused(age, node, term, Cause::Boot, kind)
}

fn caused(age: u64, node: u64, term: u64, cause: Cause, kind: Kind) -> RecordingItem {
    let event = Event {
        node: NodeId(node),
        at: Time(5_000 * SECOND - age * SECOND),
        term: Term(term),
        cause,
        kind,
    };
    let event = EventView {
        id: age,
        step: 0,
        cause: None,
        event,
    };
    said(age, node, 7, ReportKind::Event(Box::new(event)))
}

fn won() -> Kind {
    Kind::BecameLeader { votes: Vec::new() }
}

fn led(lane: &Lane) -> Vec<(u64, u64, u64)> {
    let spans = lane
        .spans
        .iter()
        .filter(|span| span.state == SpanState::Leader);
    let ago = |at: u64| (NOW - at) / SECOND;
    spans
        .map(|span| (span.term, ago(span.from), ago(span.to)))
        .collect()
}

#[test]
fn a_page_that_is_opened_late_shows_who_led_and_what_was_said_since() {
    // It keeps a state every ten seconds, and events when they happen.
    let states = |ages: std::ops::RangeInclusive<u64>, role, term| {
        let ages = ages.rev().step_by(10);
        ages.map(move |age| state(age, 1, role, term, None))
    };
    let lost = Kind::BecameFollower {
        was: Role::Leader,
        reason: FollowerReason::VoteLost,
    };
    let leader = NodeId(2);
    let mut items: Vec<RecordingItem> = states(255..=300, Role::Follower, 1).collect();
    items.push(happened(250, 1, 2, won()));
    items.extend(states(205..=245, Role::Leader, 2));
    // It led for a second, and kept no state meanwhile.
    items.push(happened(200, 1, 3, won()));
    items.push(happened(199, 1, 4, lost));
    items.push(happened(198, 1, 4, Kind::FoundLeader { leader }));
    items.extend(states(0..=190, Role::Follower, 4));
    let older = past(items);
    let mut fold = Aggregator::new(NOW);
    let view = |clock| {
        let view = NodeView {
            id: 1,
            term: 4,
            clock,
            ..NodeView::default()
        };
        ReportKind::View(Box::new(view))
    };
    let report = |number, kind| Report {
        node: 1,
        boot: 7,
        number,
        clock: 5_000 * SECOND,
        kind,
    };
    fold.on_report(NOW, report(0, view(5_000 * SECOND)));
    fold.backfill(rebuild(older, NOW + SECOND), 0, NOW);
    assert_eq!(fold.history().complete_from(), NOW - 299 * SECOND);
    let strip: Overview = overview(fold.history(), NOW + SECOND);
    assert_eq!(led(&strip.lanes[0])[0].0, 2);
    assert_eq!(led(&strip.lanes[0])[1].0, 3);
    assert_eq!(strip.marks.len(), 2, "who won");
    // It ran all the time, although it kept little.
    assert_eq!(strip.lanes[0].gaps, []);
    let unknown = |span: &&crate::live::overview::Span| span.state == SpanState::Unknown;
    assert_eq!(strip.lanes[0].spans.iter().find(unknown), None);
    let then = fold.view(NOW - 220 * SECOND, true);
    assert_eq!(then.nodes[0].condition, NodeCondition::Up);
    assert_eq!(fold.events(NOW).len(), 4);
}

#[test]
fn a_restarted_node_has_a_hole_and_the_others_say_when_it_led() {
    let older = past(vec![
        state(300, 2, Role::Follower, 5, Some(1)),
        state(100, 2, Role::Leader, 6, Some(2)),
        said(50, 1, 8, ReportKind::View(Box::default())),
        state(0, 2, Role::Leader, 6, Some(2)),
        said(0, 1, 8, ReportKind::View(Box::default())),
    ]);
    let fold = rebuild(older, NOW);
    let strip = overview(fold.history(), NOW);
    assert_eq!(led(&strip.lanes[0]), [(5, 300, 100)]);
    let gap = strip.lanes[0].gaps[0];
    assert_eq!((NOW - gap.0) / SECOND, 300);
    assert_eq!((NOW - gap.1) / SECOND, 50);
}

#[test]
fn what_a_supervisor_saw_of_a_process_is_there() {
    let process = |age: u64, condition| RecordingItem {
        age: age * SECOND,
        item: SupervisorEvent::Processes {
            nodes: vec![ProcessView {
                node: 1,
                condition,
                pid: None,
                url: String::new(),
            }],
            chaos: true,
        },
    };
    let fold = rebuild(
        past(vec![
            process(9_000, NodeCondition::Up),
            state(200, 1, Role::Leader, 5, Some(1)),
            process(199, NodeCondition::Crashed),
            process(100, NodeCondition::Up),
            said(99, 1, 8, ReportKind::View(Box::default())),
        ]),
        NOW,
    );
    let at = |ago: u64| fold.view(NOW - ago * SECOND, false).nodes[0].condition;
    assert_eq!(
        (at(150), at(98)),
        (NodeCondition::Crashed, NodeCondition::Up)
    );
    let marks = overview(fold.history(), NOW).marks;
    let marks: Vec<&str> = marks.iter().map(|mark| mark.text.as_str()).collect();
    assert_eq!(marks, ["S1 crashed", "S1 was started"]);
}

#[test]
fn what_is_older_than_ten_minutes_keeps_its_date_and_a_state_its_age() {
    let items = vec![
        happened(900, 1, 1, won()),
        state(100, 1, Role::Leader, 1, Some(1)),
        state(90, 1, Role::Leader, 1, Some(1)),
    ];
    let fold = rebuild(past(items), NOW);
    assert_eq!(NOW - fold.events(NOW)[0].event.at.0, 900 * SECOND);
    let card = &fold.view(NOW - 94 * SECOND, false).nodes[0];
    assert_eq!((card.condition, card.age), (NodeCondition::Up, 6 * SECOND));
}

#[test]
fn an_election_that_the_page_has_missed_is_filled_in() {
    let mut fold = Aggregator::new(NOW - 60 * SECOND);
    let before = || state(50, 1, Role::Follower, 1, Some(2));
    fold.on_item(NOW - 50 * SECOND, before().item);
    fold.on_disconnect(NOW - 45 * SECOND);
    fold.on_item(NOW, state(0, 1, Role::Leader, 2, Some(1)).item);
    let missed = Kind::ElectionTimedOut {
        waited: raftwerk_core::Span(1),
        leader: Some(NodeId(2)),
    };
    let kept = vec![
        before(),
        happened(31, 1, 1, missed),
        happened(30, 1, 2, won()),
    ];
    fold.backfill(rebuild(past(kept), NOW), NOW - 50 * SECOND, NOW);
    let marks = overview(fold.history(), NOW).marks;
    let marks: Vec<&str> = marks.iter().map(|mark| mark.text.as_str()).collect();
    let silence = "S2, the leader, is unreachable from S1";
    assert_eq!(marks, [silence, "S1 leads in term 2"]);
}

#[test]
fn a_failover_without_a_timeout_marks_the_lost_leader() {
    let pre_vote = Kind::StartedPreVote {
        proposed: Term(2),
        last: raftwerk_core::LogId::default(),
    };
    let early = caused(31, 1, 1, Cause::Link(NodeId(2)), pre_vote);
    let fold = rebuild(
        past(vec![state(50, 1, Role::Follower, 1, Some(2)), early]),
        NOW,
    );
    let marks = overview(fold.history(), NOW).marks;
    assert_eq!(marks[0].text, "S2, the leader, is unreachable from S1");
}
