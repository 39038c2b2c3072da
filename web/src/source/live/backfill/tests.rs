//! Tests that a UI that connects late, or reconnects, shows the history that it missed.

use super::*;
use crate::model::periods::Phase;
use crate::source::live::overview::{Mark, Overview, overview};
use raftwerk_core::trace::{Cause, FollowerReason, Kind, Role};
use raftwerk_core::{NodeId, Term, Time};
use raftwerk_wire::observe::ProcessView;
use raftwerk_wire::recording::RecordingItem;
use raftwerk_wire::view::{EventView, NodeCondition};

const SECOND: u64 = 1_000_000;
/// The time at which the UI is opened and the nodes' history is captured.
const NOW: u64 = 1_000 * SECOND;

/// The boot IDs of a node before and after a restart.
const BOOT: u64 = 7;
const NEXT_BOOT: u64 = 8;
/// Whether a cluster view includes logs and keys.
const WITH_DETAILS: bool = true;
const WITHOUT_DETAILS: bool = false;
/// What every node's own clock reads at `NOW`.
const NODE_CLOCK: u64 = 5_000 * SECOND;

fn recording(items: Vec<RecordingItem>) -> ClusterRecording {
    ClusterRecording {
        version: 1,
        cluster: "c".into(),
        taken: 0,
        items,
        check: None,
        replay: None,
    }
}

/// A report that a node made `age` seconds ago.
fn report_item(age: u64, node: u64, boot: u64, kind: ReportKind) -> RecordingItem {
    let report = Report {
        node,
        boot,
        // Report numbers increase with time and skip values, as in a node's stored history.
        number: 9_000 - 2 * age,
        clock: NODE_CLOCK - age * SECOND,
        kind,
    };
    RecordingItem {
        age: age * SECOND,
        item: SupervisorEvent::Node(Box::new(report)),
    }
}

fn state_item(age: u64, node: u64, role: Role, term: u64, leader: Option<u64>) -> RecordingItem {
    let view = NodeView {
        id: node,
        role,
        term,
        leader,
        clock: NODE_CLOCK - age * SECOND,
        ..NodeView::default()
    };
    report_item(age, node, BOOT, ReportKind::View(Box::new(view)))
}

fn event_item(age: u64, node: u64, term: u64, kind: Kind) -> RecordingItem {
    event_item_with_cause(age, node, term, Cause::Boot, kind)
}

fn event_item_with_cause(
    age: u64,
    node: u64,
    term: u64,
    cause: Cause,
    kind: Kind,
) -> RecordingItem {
    let event = Event {
        node: NodeId(node),
        at: Time(NODE_CLOCK - age * SECOND),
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
    report_item(age, node, BOOT, ReportKind::Event(Box::new(event)))
}

fn became_leader() -> Kind {
    Kind::BecameLeader { votes: Vec::new() }
}

/// The marks that name a node. The reports of these tests are too sparse to keep contact.
fn node_marks(aggregator: &Aggregator) -> Vec<Mark> {
    let mut marks = overview(aggregator.history(), &Default::default(), NOW).marks;
    marks.retain(|mark| mark.text.starts_with('S'));
    marks
}

/// The terms on a timeline as `(term, leader, start)`, with the start in seconds before `NOW`.
fn terms(timeline: &Overview) -> Vec<(u64, u64, u64)> {
    let periods = timeline.periods.iter();
    periods
        .filter_map(|period| match period.phase {
            Phase::Led { term, leader } => {
                Some((term, leader, (NOW - timeline.from - period.from) / SECOND))
            }
            _ => None,
        })
        .collect()
}

#[test]
fn late_ui_shows_earlier_leaders_and_events() {
    // A node records its state every ten seconds, and events as they happen.
    let states = |ages: std::ops::RangeInclusive<u64>, role, term| {
        let ages = ages.rev().step_by(10);
        ages.map(move |age| state_item(age, 1, role, term, None))
    };
    let stepped_down = Kind::BecameFollower {
        was: Role::Leader,
        reason: FollowerReason::VoteLost,
    };
    let leader = NodeId(2);
    // S1 follows in term 1 until it wins term 2, 250 s before `NOW`.
    let mut items: Vec<RecordingItem> = states(255..=300, Role::Follower, 1).collect();
    items.push(event_item(250, 1, 2, became_leader()));
    items.extend(states(205..=245, Role::Leader, 2));
    // S1 leads term 3 for only a second, so no recorded state shows it.
    items.push(event_item(200, 1, 3, became_leader()));
    items.push(event_item(199, 1, 4, stepped_down));
    items.push(event_item(198, 1, 4, Kind::FoundLeader { leader }));
    items.extend(states(0..=190, Role::Follower, 4));
    let recorded = recording(items);
    // The UI connects, receives one live report, and then backfills the recorded history.
    let mut aggregator = Aggregator::new(NOW);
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
        boot: BOOT,
        number,
        clock: NODE_CLOCK,
        kind,
    };
    let unnumbered = 0;
    aggregator.on_report(NOW, report(unnumbered, view(NODE_CLOCK)));
    // The history arrives a second later, so its oldest item dates from 299 s before `NOW`.
    let before_page_load = 0;
    aggregator.backfill(rebuild(recorded, NOW + SECOND), before_page_load, NOW);
    assert_eq!(aggregator.history().complete_from(), NOW - 299 * SECOND);
    let timeline: Overview = overview(aggregator.history(), &Default::default(), NOW + SECOND);
    assert_eq!(terms(&timeline), [(2, 1, 249), (3, 1, 199), (4, 2, 197)]);
    assert_eq!(timeline.marks.len(), 3, "one mark per election");
    // Sparse states must not be mistaken for gaps: the node was running throughout.
    assert!(
        timeline
            .periods
            .iter()
            .all(|period| period.phase != Phase::Unknown)
    );
    let then = aggregator.view(NOW - 220 * SECOND, WITH_DETAILS);
    assert_eq!(then.nodes[0].condition, NodeCondition::Up);
    // The events are S1's two wins, its stepping down, and its discovery of the next leader.
    assert_eq!(aggregator.events(NOW).len(), 4);
}

#[test]
fn peers_reveal_leadership_before_a_restart() {
    // S1 restarted 50 s ago and lost its history. Only S2's reports show that S1 led term 5.
    let recorded = recording(vec![
        state_item(300, 2, Role::Follower, 5, Some(1)),
        state_item(100, 2, Role::Leader, 6, Some(2)),
        report_item(50, 1, NEXT_BOOT, ReportKind::View(Box::default())),
        state_item(0, 2, Role::Leader, 6, Some(2)),
        report_item(0, 1, NEXT_BOOT, ReportKind::View(Box::default())),
    ]);
    let aggregator = rebuild(recorded, NOW);
    let timeline = overview(aggregator.history(), &Default::default(), NOW);
    // S1 led term 5 from 300 s ago until 100 s ago.
    assert_eq!(terms(&timeline)[..2], [(5, 1, 300), (6, 2, 100)]);
    // S1's own reports are missing from the start of the history until its restart.
    let in_gap = |ago: u64| aggregator.history().in_gap(1, NOW - ago * SECOND);
    assert_eq!([299, 51, 49].map(in_gap), [true, true, false]);
}

#[test]
fn supervisor_process_states_are_backfilled() {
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
    let aggregator = rebuild(
        recording(vec![
            // The first argument is the age in seconds. S1 crashed 199 s ago and restarted 100 s
            // ago.
            process(9_000, NodeCondition::Up),
            state_item(200, 1, Role::Leader, 5, Some(1)),
            process(199, NodeCondition::Crashed),
            process(100, NodeCondition::Up),
            report_item(99, 1, NEXT_BOOT, ReportKind::View(Box::default())),
        ]),
        NOW,
    );
    let at = |ago: u64| aggregator.view(NOW - ago * SECOND, WITHOUT_DETAILS).nodes[0].condition;
    assert_eq!(
        (at(150), at(98)),
        (NodeCondition::Crashed, NodeCondition::Up)
    );
    let marks = node_marks(&aggregator);
    let marks: Vec<&str> = marks.iter().map(|mark| mark.text.as_str()).collect();
    assert_eq!(marks, ["S1 down", "S1 back"]);
}

#[test]
fn old_items_keep_their_timestamps() {
    let items = vec![
        // Items take their age in seconds and then the node. S1 won term 1 900 s ago, and reported
        // its state 100 s and 90 s ago.
        event_item(900, 1, 1, became_leader()),
        state_item(100, 1, Role::Leader, 1, Some(1)),
        state_item(90, 1, Role::Leader, 1, Some(1)),
    ];
    let aggregator = rebuild(recording(items), NOW);
    assert_eq!(NOW - aggregator.events(NOW)[0].event.at.0, 900 * SECOND);
    // 94 s ago, the newest state was the one from 100 s ago, so it was 6 s old.
    let card = &aggregator.view(NOW - 94 * SECOND, WITHOUT_DETAILS).nodes[0];
    assert_eq!((card.condition, card.age), (NodeCondition::Up, 6 * SECOND));
}

#[test]
fn election_during_disconnect_is_backfilled() {
    // The UI is disconnected from 45 s ago until now, and S1 wins an election in between.
    let mut aggregator = Aggregator::new(NOW - 60 * SECOND);
    let before = || state_item(50, 1, Role::Follower, 1, Some(2));
    aggregator.on_item(NOW - 50 * SECOND, before().item);
    aggregator.on_disconnect(NOW - 45 * SECOND);
    aggregator.on_item(NOW, state_item(0, 1, Role::Leader, 2, Some(1)).item);
    let timeout = Kind::ElectionTimedOut {
        waited: raftwerk_core::Span(1),
        leader: Some(NodeId(2)),
    };
    let items = vec![
        before(),
        // S1 timed out in term 1 31 s ago, and won term 2 a second later.
        event_item(31, 1, 1, timeout),
        event_item(30, 1, 2, became_leader()),
    ];
    aggregator.backfill(rebuild(recording(items), NOW), NOW - 50 * SECOND, NOW);
    let marks = node_marks(&aggregator);
    let marks: Vec<&str> = marks.iter().map(|mark| mark.text.as_str()).collect();
    let leader_lost = "S2, the leader, is unreachable from S1";
    assert_eq!(marks, [leader_lost, "S1 leads in term 2"]);
}

#[test]
fn a_failover_without_a_timeout_marks_the_lost_leader() {
    let pre_vote = Kind::StartedPreVote {
        proposed: Term(2),
        last: raftwerk_core::LogId::default(),
    };
    // 31 s ago, S1 started a pre-vote because its connection to the leader, S2, closed.
    let early = event_item_with_cause(31, 1, 1, Cause::Link(NodeId(2)), pre_vote);
    let aggregator = rebuild(
        recording(vec![state_item(50, 1, Role::Follower, 1, Some(2)), early]),
        NOW,
    );
    let marks = node_marks(&aggregator);
    assert_eq!(marks[0].text, "S2, the leader, is unreachable from S1");
}

#[test]
fn a_leader_is_not_blamed_when_its_frozen_followers_wake() {
    let timeout = Kind::ElectionTimedOut {
        waited: raftwerk_core::Span(20 * SECOND),
        leader: Some(NodeId(2)),
    };
    // S2 steps down for lack of a quorum. Much later, S1 wakes and times out.
    let items = vec![
        state_item(55, 2, Role::Leader, 1, Some(2)),
        state_item(49, 2, Role::Follower, 1, None),
        event_item(31, 1, 1, timeout),
        event_item(30, 1, 2, became_leader()),
    ];
    let aggregator = rebuild(recording(items), NOW);
    let marks = node_marks(&aggregator);
    let texts = Vec::from_iter(marks.into_iter().map(|mark| mark.text));
    assert_eq!(texts, ["S1 leads in term 2"]);
}

#[test]
fn only_a_lost_leader_is_marked_and_before_the_election() {
    let timeout = || Kind::ElectionTimedOut {
        waited: raftwerk_core::Span(1),
        leader: Some(NodeId(2)),
    };
    // S1 wakes from a pause and returns to S2. Later, S2 really fails.
    let items = vec![
        event_item(50, 1, 1, timeout()),
        state_item(48, 1, Role::Follower, 1, Some(2)),
        event_item(31, 1, 1, timeout()),
        event_item(30, 1, 2, became_leader()),
        state_item(1, 2, Role::Follower, 2, Some(1)),
    ];
    let mut aggregator = rebuild(recording(items), NOW);
    assert_eq!(node_marks(&aggregator)[0].at, NOW - 31 * SECOND);

    // By the server's clock, the outage began just after the election.
    let outage = raftwerk_wire::metrics::Outage {
        node: 2,
        peer: None,
        start: NOW - 30 * SECOND + 1_000,
        end: Some(NOW - SECOND),
    };
    let health = crate::source::live::health_log::HealthLog {
        outages: Some(vec![outage]),
        ..Default::default()
    };
    aggregator.set_health(health.into());
    let texts = Vec::from_iter(node_marks(&aggregator).into_iter().map(|mark| mark.text));
    assert_eq!(texts, ["S2 unreachable", "S1 leads in term 2", "S2 back"]);
}
