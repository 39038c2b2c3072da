//! Tests that the aggregated view shows exactly what the nodes reported.

use super::*;
use crate::model::live::Condition;
use crate::model::replicas::Replicas;
use crate::source::live::backfill::end_bounds;
use crate::source::live::journal;
use crate::source::live::overview::last_faults;
use raftwerk_core::trace::{Cause, Event, Kind, Role};
use raftwerk_core::{NodeId, Span, Term, Time};
use raftwerk_wire::metrics::Outage;
use raftwerk_wire::recording::RecordingItem;
use raftwerk_wire::view::{MessageView, NodeView, TimerView};

/// The boot IDs of a node before and after a restart.
const BOOT: u64 = 7;
const NEXT_BOOT: u64 = 8;
/// The commitIndex in every state report.
const COMMIT_INDEX: u64 = 4;
/// Whether a cluster view includes logs and keys.
const WITH_DETAILS: bool = true;
const WITHOUT_DETAILS: bool = false;

/// A report from `node` in incarnation `boot`, sent when its own clock read `clock`.
fn report(node: u64, boot: u64, clock: u64, kind: ReportKind) -> Report {
    Report {
        node,
        boot,
        number: 1,
        clock,
        kind,
    }
}

/// A state report of a node in a three-voter cluster.
fn state_report(node: u64, term: u64, role: Role) -> ReportKind {
    let timer = TimerView {
        set: 500,
        due: 1_500,
    };
    ReportKind::View(Box::new(NodeView {
        id: node,
        term,
        role,
        clock: 1_000,
        election: Some(timer),
        voters: vec![1, 2, 3],
        commit: COMMIT_INDEX,
        ..NodeView::default()
    }))
}

/// A supervisor's report of the process states of S1, S2 and S3.
fn processes(conditions: [NodeCondition; 3]) -> SupervisorEvent {
    let nodes = (1..).zip(conditions).map(|(node, condition)| ProcessView {
        node,
        condition,
        pid: None,
        url: String::new(),
    });
    SupervisorEvent::Processes {
        nodes: nodes.collect(),
        chaos: true,
    }
}

/// An election timeout on S1, at 900 µs on its clock. `cause` is the ID of an earlier event.
fn timeout_event(id: u64, cause: Option<u64>) -> ReportKind {
    let kind = Kind::ElectionTimedOut {
        waited: Span(5),
        leader: None,
    };
    let event = Event {
        node: NodeId(1),
        at: Time(900),
        term: Term(1),
        cause: Cause::Boot,
        kind,
    };
    ReportKind::Event(Box::new(EventView {
        id,
        step: id,
        cause,
        event,
    }))
}

#[test]
fn members_are_discovered_from_a_state_report() {
    let mut aggregator = Aggregator::default();
    aggregator.on_report(10, report(1, BOOT, 1_000, state_report(1, 2, Role::Leader)));
    aggregator.discover_members(1);
    assert_eq!(aggregator.members(), [1, 2, 3]);
}

#[test]
fn leaders_of_different_terms_are_both_shown() {
    let mut aggregator = Aggregator::default();
    aggregator.on_report(10, report(1, BOOT, 1_000, state_report(1, 2, Role::Leader)));
    // S1 has reported that it leads term 2. Now S3 reports that it leads term 3.
    aggregator.on_report(20, report(3, BOOT, 1_000, state_report(3, 3, Role::Leader)));
    let view = aggregator.view(30, WITH_DETAILS);
    let leaders: Vec<(u64, u64)> = view
        .nodes
        .iter()
        .filter_map(|card| card.view.as_ref())
        .filter(|view| view.role == Role::Leader)
        .map(|view| (view.id, view.term))
        .collect();
    assert_eq!(leaders, [(1, 2), (3, 3)]);
    assert_eq!(view.committed, COMMIT_INDEX);
}

#[test]
fn silent_node_is_unknown_and_reports_show_their_age() {
    let mut aggregator = Aggregator::default();
    let members = vec![(1, "a".to_string()), (2, "b".to_string())];
    let hello = ReportKind::Hello {
        protocol: 1,
        cluster: "c".into(),
        members,
        chaos: true,
        insecure_warning: String::new(),
    };
    aggregator.on_report(1_000, report(1, BOOT, 50, hello));
    aggregator.on_report(
        1_000,
        report(1, BOOT, 50, state_report(1, 1, Role::Follower)),
    );
    // Each report gets a unique timestamp, so the second one counts as a microsecond later.
    let view = aggregator.view(201_001, WITH_DETAILS);
    assert_eq!(view.nodes[0].condition, NodeCondition::Up);
    assert_eq!(view.nodes[0].age, 200_000);
    assert_eq!(view.nodes[1].condition, NodeCondition::Unknown);
    assert!(view.nodes[1].view.is_none());
    assert!(aggregator.allows_faults() && !aggregator.has_supervisor());
    aggregator.on_disconnect(201_000);
    let view = aggregator.view(301_000, WITH_DETAILS);
    assert_eq!(view.nodes[0].condition, NodeCondition::Unknown);
    assert!(view.nodes[0].view.is_some(), "the last report is kept");
}

#[test]
fn supervisor_reports_crashed_and_frozen_nodes() {
    let mut aggregator = Aggregator::default();
    use NodeCondition::{Crashed, Frozen, Up};
    aggregator.on_item(0, processes([Crashed, Frozen, Up]));
    let view = aggregator.view(10, WITH_DETAILS);
    assert_eq!(view.nodes[0].condition, Crashed);
    assert_eq!(view.nodes[1].condition, Frozen);
    assert_eq!(
        view.nodes[2].condition,
        NodeCondition::Unknown,
        "it has not reported yet"
    );
    let relayed = SupervisorEvent::Node(Box::new(report(
        3,
        BOOT,
        0,
        state_report(3, 1, Role::Follower),
    )));
    aggregator.on_item(20, relayed);
    assert_eq!(aggregator.view(30, WITH_DETAILS).nodes[2].condition, Up);
    // `connected` returns the number of reporting nodes and the number of known nodes.
    assert_eq!(aggregator.connected(30), (1, 3));
    assert_eq!(aggregator.connected(60_000_000), (0, 3), "open, but silent");
    aggregator.on_item(
        40,
        SupervisorEvent::Stream {
            node: 3,
            connected: false,
        },
    );
    assert_eq!(
        aggregator.view(50, WITH_DETAILS).nodes[2].condition,
        NodeCondition::Unknown
    );
}

#[test]
fn cached_report_keeps_its_age() {
    let mut aggregator = Aggregator::default();
    use NodeCondition::{Crashed, Up};
    aggregator.on_item(0, processes([Crashed, Up, Up]));
    let report = Box::new(report(1, BOOT, 0, state_report(1, 4, Role::Leader)));
    aggregator.on_item(
        60_000_000,
        SupervisorEvent::Cached {
            age_ms: 40_000,
            report,
        },
    );
    let card = &aggregator.view(61_000_000, WITH_DETAILS).nodes[0];
    assert_eq!((card.condition, card.age), (Crashed, 41_000_000));
    assert_eq!(card.view.as_ref().unwrap().term, 4);
    assert_eq!(
        aggregator.connected(61_000_000).0,
        0,
        "a cached report does not count as a connection"
    );
}

#[test]
fn timers_are_converted_to_the_browser_clock() {
    let mut aggregator = Aggregator::default();
    aggregator.on_report(
        101_000,
        report(1, BOOT, 1_000, state_report(1, 1, Role::Follower)),
    );
    // The browser's clock is 100,000 µs ahead of the node's, on which the timer runs from 500 to
    // 1,500.
    let timer = aggregator.view(101_000, WITH_DETAILS).nodes[0]
        .view
        .as_ref()
        .unwrap()
        .election
        .unwrap();
    assert_eq!((timer.set, timer.due), (100_500, 101_500));
}

#[test]
fn causes_resolve_within_one_incarnation() {
    let mut aggregator = Aggregator::default();
    aggregator.on_report(5_000, report(1, BOOT, 1_000, timeout_event(1, None)));
    aggregator.on_report(5_001, report(1, BOOT, 1_001, timeout_event(2, Some(1))));
    // Event 2 is reported again, and then a new incarnation reports its own event 2.
    aggregator.on_report(5_002, report(1, BOOT, 1_001, timeout_event(2, Some(1))));
    aggregator.on_report(6_000, report(1, NEXT_BOOT, 10, timeout_event(2, Some(1))));
    let events = aggregator.events(u64::MAX);
    assert_eq!(events.len(), 3, "duplicate events are dropped");
    assert_eq!(events[1].cause, Some(events[0].id));
    assert_eq!(events[2].cause, None, "the new incarnation has no event 1");
    assert_eq!(events[0].event.at, Time(4_900), "in browser time");
    assert!(
        aggregator.view(7_000, WITH_DETAILS).nodes[0]
            .last_event
            .is_some()
    );
}

#[test]
fn receive_report_confirms_a_sent_message() {
    let mut aggregator = Aggregator::default();
    let content = MessageView {
        kind: "Vote".into(),
        term: 1,
        reply: false,
        accepted: None,
        entries: 0,
        ..MessageView::default()
    };
    // S1 reports that it sent a message to S2. The message has no arrival time (`due`) until S2
    // reports that it received the message.
    let receiver_boot = 9;
    aggregator.on_report(
        100,
        report(
            1,
            BOOT,
            0,
            ReportKind::Sent {
                serial: 1,
                to: 2,
                content,
            },
        ),
    );
    assert_eq!(aggregator.view(100, WITH_DETAILS).flights[0].due, None);
    aggregator.on_report(
        150,
        report(
            2,
            receiver_boot,
            0,
            ReportKind::Received {
                serial: 1,
                from: 1,
                boot: BOOT,
            },
        ),
    );
    assert!(aggregator.view(150, WITH_DETAILS).flights[0].due.is_some());
}

#[test]
fn cut_links_form_partitions() {
    let mut aggregator = Aggregator::default();
    // Each node reports the peers that it cannot send to. S3 is cut off in both directions.
    for (node, to) in [(1, vec![3]), (2, vec![3]), (3, vec![1, 2])] {
        aggregator.on_report(
            10,
            report(node, BOOT, 0, state_report(node, 1, Role::Follower)),
        );
        aggregator.on_report(10, report(node, BOOT, 0, ReportKind::Cuts { to }));
    }
    let view = aggregator.view(20, WITH_DETAILS);
    assert_eq!(view.cuts.len(), 4);
    assert_eq!(view.groups.len(), 2);
    assert!(view.groups[0].quorum && !view.groups[1].quorum);
}

#[test]
fn stream_items_round_trip_through_json() {
    let item = SupervisorEvent::Node(Box::new(report(
        1,
        BOOT,
        3,
        state_report(1, 1, Role::Leader),
    )));
    let text = serde_json::to_string(&item).unwrap();
    assert_eq!(
        serde_json::from_str::<SupervisorEvent>(&text).unwrap(),
        item
    );
    let bare_report =
        serde_json::to_string(&report(1, BOOT, 3, state_report(1, 1, Role::Leader))).unwrap();
    assert!(serde_json::from_str::<SupervisorEvent>(&bare_report).is_err());
    assert!(serde_json::from_str::<Report>(&bare_report).is_ok());
}

#[test]
fn every_buffer_is_bounded() {
    let mut aggregator = Aggregator::default();
    // Each round adds a new event of S1, and a report from a node that was unknown so far.
    for number in 0..2 * MAX_EVENT_IDS as u64 {
        aggregator.on_report(number, report(1, BOOT, number, timeout_event(number, None)));
        aggregator.on_report(
            number,
            report(
                100 + number,
                BOOT,
                number,
                state_report(1, 1, Role::Follower),
            ),
        );
    }
    assert_eq!(aggregator.events(u64::MAX).len(), SHOWN_EVENTS);
    assert_eq!(aggregator.event_ids.len(), MAX_EVENT_IDS);
    assert!(aggregator.members().len() <= MAX_NODES);
}

/// A report from S1 with this sequence number.
fn numbered_report(number: u64, kind: ReportKind) -> Report {
    Report {
        number,
        ..report(1, BOOT, number, kind)
    }
}

#[test]
fn past_view_shows_the_state_at_that_time() {
    let mut aggregator = Aggregator::default();
    let second = 1_000_000;
    // S1 follows in term 1 at second 1, and reports an event at second 2. At second 3, it leads
    // term 2 and its link to S2 is cut.
    aggregator.on_report(
        second,
        report(1, BOOT, second, state_report(1, 1, Role::Follower)),
    );
    aggregator.on_report(2 * second, numbered_report(1, timeout_event(1, None)));
    aggregator.on_report(
        3 * second,
        report(1, BOOT, 3 * second, state_report(1, 2, Role::Leader)),
    );
    aggregator.on_report(
        3 * second,
        report(1, BOOT, 3 * second, ReportKind::Cuts { to: vec![2] }),
    );
    let then = aggregator.view(2 * second + 1, WITH_DETAILS);
    let view = then.nodes[0].view.as_ref().unwrap();
    assert_eq!((view.term, view.role), (1, Role::Follower));
    assert_eq!(then.nodes[0].age, second + 1, "as old as its state");
    assert!(then.cuts.is_empty());
    assert_eq!(
        aggregator.events(2 * second - 1).len(),
        0,
        "the event had not been reported yet"
    );
    assert_eq!(aggregator.events(2 * second).len(), 1);
    let now = aggregator.view(4 * second, WITH_DETAILS);
    assert_eq!(now.nodes[0].view.as_ref().unwrap().term, 2);
    assert_eq!(now.cuts, [(1, 2)]);
    let before = &aggregator.view(second - 1, WITH_DETAILS).nodes[0];
    assert!(before.condition == NodeCondition::Unknown && before.view.is_none());
}

#[test]
fn node_is_unknown_during_a_report_gap() {
    let mut aggregator = Aggregator::default();
    let second = 1_000_000;
    let up = |aggregator: &Aggregator, at| {
        aggregator.view(at, WITH_DETAILS).nodes[0].condition == NodeCondition::Up
    };
    aggregator.on_report(
        second,
        report(1, BOOT, 0, state_report(1, 1, Role::Follower)),
    );
    aggregator.on_report(second, numbered_report(1, timeout_event(1, None)));
    aggregator.on_report(2 * second, numbered_report(2, timeout_event(2, None)));
    assert!(up(&aggregator, second + 500_000), "nothing is missing");
    aggregator.on_report(3 * second, numbered_report(9, timeout_event(9, None)));
    assert!(
        !up(&aggregator, 2 * second + 500_000),
        "reports 3 to 8 are missing"
    );
    assert!(up(&aggregator, 3 * second + 1));
    aggregator.on_report(
        4 * second,
        report(1, BOOT, 4, ReportKind::Gap { from: 10, to: 20 }),
    );
    aggregator.on_report(4 * second, numbered_report(21, timeout_event(21, None)));
    assert!(
        !up(&aggregator, 3 * second + 500_000),
        "the node reported a gap"
    );
    // A restart resets the sequence numbers, which is not a gap.
    let mut restarted = numbered_report(5, timeout_event(1, None));
    restarted.boot = NEXT_BOOT;
    aggregator.on_report(5 * second, restarted);
    assert!(up(&aggregator, 4 * second + 500_000));
    // The browser disconnects and reconnects.
    aggregator.on_disconnect(6 * second);
    aggregator.on_report(
        8 * second,
        report(1, NEXT_BOOT, 8, state_report(1, 1, Role::Follower)),
    );
    assert!(!up(&aggregator, 7 * second) && up(&aggregator, 8 * second));
}

#[test]
fn late_boot_event_keeps_its_original_time() {
    // The node booted a minute before the UI opened, and reports its boot event on connection.
    let opened_at = 1_u64 << 45;
    let minute = 60_000_000;
    let mut aggregator = Aggregator::new(opened_at);
    let now = opened_at + 5_000_000;
    let uptime = minute + 5_000_000;
    aggregator.on_report(
        now,
        report(1, BOOT, uptime, state_report(1, 9, Role::Leader)),
    );
    let kind = Kind::Booted {
        term: Term(3),
        vote: None,
        last: raftwerk_core::LogId::default(),
    };
    let start = Event {
        node: NodeId(1),
        at: Time(1_000),
        term: Term(3),
        cause: Cause::Boot,
        kind,
    };
    let start = EventView {
        id: 1,
        step: 1,
        cause: None,
        event: start,
    };
    aggregator.on_report(
        now + 10,
        numbered_report(1, ReportKind::Event(Box::new(start))),
    );
    let events = aggregator.events(now + 10);
    let at = events[0].event.at.0;
    assert_eq!(now - at, uptime - 1_000, "the event keeps its age");
    assert_eq!(events[0].event.term, Term(3), "and its term");
    let card = &aggregator.view(now + 20, WITH_DETAILS).nodes[0];
    assert_eq!(
        card.view.as_ref().unwrap().term,
        9,
        "the old event does not change the current term"
    );
}

#[test]
fn only_direct_streams_resume_from_the_last_report() {
    let mut aggregator = Aggregator::default();
    let node = numbered_report(4, timeout_event(1, None)).node;
    assert_eq!(aggregator.resume_position(node), None);
    aggregator.on_report(1, numbered_report(4, timeout_event(1, None)));
    assert_eq!(aggregator.resume_position(node), Some((BOOT, 4)));
    assert_eq!(
        aggregator.resume_position(node + 1),
        None,
        "it never reported"
    );
    // Only a supervisor reports process states, and its stream cannot be resumed.
    aggregator.on_item(2, processes([NodeCondition::Up; 3]));
    assert_eq!(aggregator.resume_position(node), None);
}

#[test]
fn relayed_stream_does_not_enable_faults_and_can_close() {
    let mut aggregator = Aggregator::default();
    let hello = |node, chaos| Report {
        node,
        ..numbered_report(
            0,
            ReportKind::Hello {
                protocol: 3,
                cluster: String::new(),
                members: vec![(1, String::new()), (2, String::new())],
                chaos,
                insecure_warning: String::new(),
            },
        )
    };
    // S1 serves the UI and forbids fault injection. S2 allows it, but its report is only relayed.
    aggregator.on_report(1, hello(1, false));
    aggregator.on_relayed(2, hello(2, true));
    assert_eq!(
        (aggregator.connected(2), aggregator.allows_faults()),
        ((2, 2), false)
    );
    let relayed_node = 2;
    aggregator.on_stream_closed(3, relayed_node);
    assert_eq!(aggregator.connected(3), (1, 2));
}

#[test]
fn became_leader_event_updates_the_role() {
    let mut aggregator = Aggregator::new(0);
    aggregator.on_report(
        10,
        report(1, BOOT, 1_000, state_report(1, 4, Role::Candidate)),
    );
    let ReportKind::Event(mut won) = timeout_event(1, None) else {
        unreachable!()
    };
    won.event.kind = Kind::BecameLeader { votes: Vec::new() };
    won.event.at = Time(1_010);
    won.event.term = Term(5);
    aggregator.on_report(20, report(1, BOOT, 1_010, ReportKind::Event(won)));
    let at = |moment| {
        let view = aggregator
            .view(moment, WITHOUT_DETAILS)
            .nodes
            .remove(0)
            .view
            .unwrap();
        (view.role, view.term)
    };
    assert_eq!((at(19), at(20)), ((Role::Candidate, 4), (Role::Leader, 5)));
}

#[test]
fn delayed_processing_does_not_mark_a_node_silent() {
    let mut aggregator = Aggregator::default();
    let second = 1_000_000;
    // Reports from seconds 1 and 2 reach the browser together, at second 20.
    let is_sampled = false;
    aggregator.on_batch(20 * second, is_sampled);
    aggregator.on_report(second, numbered_report(1, state_report(1, 1, Role::Leader)));
    aggregator.on_report(2 * second, numbered_report(9, timeout_event(1, None)));
    let card = &aggregator.view(20 * second, WITHOUT_DETAILS).nodes[0];
    assert_eq!((card.condition, card.age), (NodeCondition::Up, 19 * second));
    let (_, history) = aggregator.history().nodes().next().unwrap();
    assert!(history.gaps().iter().all(|gap| gap.from <= gap.to));
}

#[test]
fn replayed_events_are_deduplicated_and_ordered() {
    const SECOND: u64 = 1_000_000;
    // The stored history has an event of S1 from second 50.
    let mut stored = Aggregator::default();
    let event_at = 50 * SECOND;
    stored.on_backfilled(
        event_at,
        event_at,
        event_at,
        report(1, BOOT, 900, timeout_event(1, None)),
    );
    let mut aggregator = Aggregator::default();
    aggregator.backfill(stored, 0, 60 * SECOND);
    // At second 60, S1 has been up for 10 s and S2 for 40 s. Each resends an event from just after
    // its boot. S1's is the stored event again, while S2's is new and happened at second 20.
    for (node, uptime) in [(1, 10), (2, 40)] {
        let state = state_report(node, 1, Role::Follower);
        aggregator.on_report(60 * SECOND, report(node, BOOT, uptime * SECOND, state));
        aggregator.on_report(60 * SECOND, report(node, BOOT, 900, timeout_event(1, None)));
    }
    let events = aggregator.history().events(61 * SECOND, 10);
    let seconds = Vec::from_iter(events.iter().map(|view| view.event.at.0 / SECOND));
    assert_eq!(seconds, [20, 50]);
}

#[test]
fn a_crash_that_peers_notice_late_is_one_fault() {
    use NodeCondition::{Crashed, Up};
    let mut aggregator = Aggregator::default();
    aggregator.on_item(0, processes([Up, Up, Up]));
    aggregator.on_item(1_000_000, processes([Up, Crashed, Up]));
    let outage = Outage {
        node: 2,
        peer: None,
        start: 5_000_000,
        end: None,
    };
    aggregator.set_health(Rc::new(HealthLog {
        outages: Some(vec![outage]),
        ..HealthLog::default()
    }));
    let faults = last_faults(aggregator.history(), &Replicas::default(), 6_000_000, 9);
    assert_eq!(
        Vec::from_iter(faults.into_iter().map(|fault| fault.text)),
        ["S2 down"]
    );
}

#[test]
fn a_delayed_recording_is_dated_by_the_nodes_clocks() {
    let state = || report(1, BOOT, 1_000, state_report(1, 1, Role::Leader));
    let mut aggregator = Aggregator::default();
    aggregator.on_report(10_000_000, state());
    let items = [RecordingItem {
        age: 3_000_000,
        item: SupervisorEvent::Node(Box::new(state())),
    }];
    let end = end_bounds(&items, aggregator.history(), 10_000_000..=20_000_000);
    assert_eq!(end, 12_500_000..=13_500_000);
}

/// A state report of S1, the leader of these voters.
fn leader_of_voters(voters: Vec<u64>) -> ReportKind {
    ReportKind::View(Box::new(NodeView {
        id: 1,
        role: Role::Leader,
        commit: COMMIT_INDEX + 1,
        voters,
        ..NodeView::default()
    }))
}

#[test]
fn members_outlive_any_number_of_replacements() {
    let second = 1_000_000;
    let mut aggregator = Aggregator::default();
    // S2 stays a member, but never reports again.
    aggregator.on_report(0, report(2, BOOT, 0, state_report(2, 1, Role::Follower)));
    let newest = 3 * MAX_NODES as u64;
    for node in 3..=newest {
        let now = node * second;
        aggregator.on_report(
            now,
            report(1, BOOT, now, leader_of_voters(vec![1, 2, node])),
        );
        aggregator.discover_members(1);
        let state = state_report(node, 1, Role::Follower);
        aggregator.on_relayed(now, report(node, BOOT, now, state));
        assert_eq!(aggregator.members_at(now + 10), [1, 2, node]);
        assert_eq!(
            aggregator.history().state_at(node, now + 10).unwrap().boot,
            BOOT
        );
    }
    assert!(aggregator.history().state_at(2, second).is_some());
    assert_eq!(aggregator.history().nodes().count(), MAX_NODES);
    assert_eq!(aggregator.last_reports.len(), MAX_NODES);
    aggregator.evict_expired(newest * second + 2 * RETENTION);
    let retained = aggregator.history().nodes().map(|(id, _)| id);
    assert_eq!(Vec::from_iter(retained), [1, 2, newest]);
}

/// S1 serves the page, and is killed at second 10. The page reads its last report `read_delay`
/// later, and needs `move_delay` to continue on S2. Returns what is known of S1 at second 20, and
/// after the same process has reported again.
fn conditions_of_killed_leader(read_delay: u64, move_delay: u64) -> [Option<Condition>; 2] {
    let killed = 10_000_000;
    let end = 2 * killed;
    let state = |node, clock, term, leader| {
        let view = NodeView {
            id: node,
            term,
            clock,
            role: if node == leader {
                Role::Leader
            } else {
                Role::Follower
            },
            leader: Some(leader),
            voters: vec![1, 2, 3],
            commit: term,
            ..NodeView::default()
        };
        report(node, BOOT, clock, ReportKind::View(Box::new(view)))
    };
    let mut aggregator = Aggregator::default();
    aggregator.on_report(killed, state(2, killed, 1, 1));
    aggregator.on_batch(killed + read_delay, true);
    aggregator.on_report(killed, state(1, killed, 1, 1));
    aggregator.on_disconnect(killed + read_delay + move_delay);
    let ReportKind::Event(mut refusal) = timeout_event(1, None) else {
        unreachable!()
    };
    refusal.event = Event {
        node: NodeId(2),
        at: Time(killed + 10_000),
        cause: Cause::Link(NodeId(1)),
        kind: Kind::StartedPreVote {
            proposed: Term(2),
            last: raftwerk_core::LogId::ORIGIN,
        },
        ..refusal.event
    };
    let at = refusal.event.at.0;
    aggregator.on_report(at, report(2, BOOT, at, ReportKind::Event(refusal)));
    let mut stored = Aggregator::default();
    stored.on_report(at + 1, state(2, at + 1, 2, 2));
    aggregator.backfill(stored, killed, killed + read_delay + move_delay);
    aggregator.on_report(end, state(2, end, 2, 2));
    aggregator.on_disconnected_peers(end + 10, 2, &[1]);
    let outage = Outage {
        node: 1,
        peer: None,
        start: killed + read_delay,
        end: None,
    };
    aggregator.set_health(Rc::new(HealthLog {
        outages: Some(vec![outage]),
        ..HealthLog::default()
    }));
    let condition = |aggregator: &Aggregator| {
        let journal = journal::build(aggregator.history(), &Replicas::default(), end + 1_000);
        journal.at(end + 20).1.condition(1)
    };
    let before = condition(&aggregator);
    aggregator.on_report(end + 100, state(1, end + 100, 2, 2));
    [before, condition(&aggregator)]
}

#[test]
fn killed_leader_is_down_however_late_a_busy_page_notices() {
    for (read_delay, move_delay) in [(0, 1_000), (0, 1_000_000), (3_000_000, 1_000)] {
        assert_eq!(
            conditions_of_killed_leader(read_delay, move_delay),
            [Some(Condition::Down), Some(Condition::Unreachable)],
            "{read_delay} {move_delay}"
        );
    }
}

#[test]
fn crashed_node_stays_down_through_more_changes_than_the_journal_holds() {
    use NodeCondition::{Crashed, Up};
    let mut aggregator = Aggregator::default();
    aggregator.on_item(1, processes([Up, Crashed, Up]));
    let terms = 1_500;
    for term in 1..=terms {
        let now = term * 100_000;
        aggregator.on_report(
            now,
            report(1, BOOT, now, state_report(1, term, Role::Leader)),
        );
    }
    let journal = journal::build(aggregator.history(), &Replicas::default(), terms * 100_000);
    assert!(journal.0.len() < terms as usize, "the journal is cut short");
    let mut conditions = journal.0.iter().map(|(_, state)| state.condition(2));
    assert!(conditions.all(|condition| condition == Some(Condition::Down)));
}
