//! Tests replays against the recorded failover and variations of it.

use super::gaps::GapKind;
use super::*;
use crate::model::action::{Action, Contents};
use crate::model::cluster::Cluster;
use crate::model::narration::{Sources, is_narrated, narrate};
use crate::model::periods::Phase;
use raftwerk_core::trace::Role;
use raftwerk_wire::observe::{Report, SupervisorEvent};
use raftwerk_wire::recording::{RecordingItem, ReplaySubject, ReplayTarget};
use raftwerk_wire::view::{CommandKind, CommandView, ItemView, RedactedSummary};
use std::rc::Rc;

/// A recording of a leader crash in a cluster of five real processes.
fn failover() -> ClusterRecording {
    serde_json::from_str(include_str!("../../../../../static/failover.json")).unwrap()
}

fn reports(recording: &mut ClusterRecording) -> impl Iterator<Item = &mut Report> {
    recording
        .items
        .iter_mut()
        .filter_map(|item| match &mut item.item {
            SupervisorEvent::Node(report) => Some(&mut **report),
            _ => None,
        })
}

/// Removes the matching reports, as if they had not been recorded.
fn remove(recording: &mut ClusterRecording, is_lost: impl Fn(&Report) -> bool) {
    let is_lost = |item: &RecordingItem| matches!(&item.item, SupervisorEvent::Node(report) if is_lost(report));
    recording.items.retain(|item| !is_lost(item));
}

fn is_message(report: &Report) -> bool {
    matches!(
        report.kind,
        ReportKind::Sent { .. } | ReportKind::Received { .. }
    )
}

/// The leaders before and after the replay.
fn leaders(replay: &Replay) -> (u64, u64) {
    let scope = &replay.scope;
    (
        scope.old_leader.unwrap().node,
        scope.new_leader.unwrap().node,
    )
}

fn gaps(recording: ClusterRecording) -> Vec<(u64, GapKind)> {
    let gaps = Replay::new(recording).unwrap().gaps;
    gaps.iter().map(|gap| (gap.node, gap.kind)).collect()
}

/// Asserts that the steps are in time order, and that no message is sent after its arrival.
fn assert_causal(replay: &Replay) {
    assert!(replay.steps.is_sorted_by_key(|step| step.time) && replay.positions.is_sorted());
    for (index, step) in replay.steps.iter().enumerate() {
        if let Some(message) = step.received() {
            let mut later = replay.steps[index..].iter();
            assert!(later.all(|step| step.sent() != Some(message)));
        }
    }
}

#[test]
fn failover_has_three_phases_and_commits_the_no_op() {
    let replay = Replay::new(failover()).unwrap();
    assert_causal(&replay);
    let names = Vec::from_iter(replay.phases().map(|(name, _)| name));
    assert_eq!(names, ["detection", "election", "first commit"]);
    assert_eq!(replay.gaps, []);

    let (old, new) = leaders(&replay);
    let card = |position, node: u64| replay.view(position).nodes.remove(node as usize - 1);
    assert_eq!(card(0, old).view.unwrap().role, Role::Leader);
    assert_eq!(card(replay.length(), old).condition, NodeCondition::Crashed);
    let leader = card(replay.length(), new).view.unwrap();
    let last = leader.log.entries.last().unwrap();
    assert_eq!(
        (leader.role, leader.commit, &*last.kind),
        (Role::Leader, last.index, "noop")
    );

    // The three surviving peers receive a RequestVote, each with a visible flight.
    let votes = replay
        .flights
        .iter()
        .filter(|flight| flight.content.kind == "Vote");
    let delivered = Vec::from_iter(votes.filter(|flight| flight.to != old));
    assert_eq!(delivered.len(), 3);
    assert!(
        delivered
            .iter()
            .all(|flight| flight.due >= Some(flight.sent + FLIGHT))
    );
}

#[test]
fn the_state_of_a_crashed_node_ages() {
    let replay = Replay::new(failover()).unwrap();
    let (old, new) = leaders(&replay);
    let nodes = replay.view(replay.length()).nodes;
    let age = |node: u64| nodes[node as usize - 1].age;
    assert!(age(old) > 0);
    assert_eq!(age(new), 0);
}

#[test]
fn stepping_shows_each_broadcast_in_mid_flight() {
    let replay = Rc::new(Replay::new(failover()).unwrap());
    let mut player = Player::new(Rc::clone(&replay), AtEnd::Pause, Vec::new());
    let mut broadcasts = Vec::new();
    while player.time() < replay.length() as f64 {
        player.navigate(&Action::NextNotableEvent);
        let view = player.full_view();
        let under_way = view.flights.iter().filter(|flight| {
            let is_heartbeat = flight.content.kind == "Append" && flight.content.entries == 0;
            !is_heartbeat && view.now - flight.sent >= FLIGHT / 3
        });
        // In a cluster of five, a broadcast is four copies of a message.
        for kind in ["PreVote", "Vote", "Append"] {
            let copies = under_way
                .clone()
                .filter(|flight| flight.content.kind == kind);
            if copies.count() == 4 {
                broadcasts.push(kind);
            }
        }
    }
    broadcasts.dedup();
    assert_eq!(broadcasts, ["PreVote", "Vote", "Append"]);
}

#[test]
fn a_late_pre_vote_is_not_narrated() {
    let replay = Rc::new(Replay::new(failover()).unwrap());
    let player = Player::new(Rc::clone(&replay), AtEnd::Pause, Vec::new());
    let mut events = replay.events.iter();
    let ignored = events.find(|view| matches!(view.event.kind, Kind::Ignored { .. }));
    let ignored = ignored.unwrap();
    assert!(is_narrated(&ignored.event.kind) && !player.is_notable(ignored));
}

#[test]
fn the_no_op_is_named_on_every_link() {
    let replay = Replay::new(failover()).unwrap();
    let appends = replay
        .flights
        .iter()
        .filter(|flight| flight.content.entries > 0);
    let kinds = appends.map(|flight| flight.content.last_entry.as_ref().map(|entry| &*entry.kind));
    // One copy goes to the crashed node, and has no arrival to take its entry from.
    assert_eq!(Vec::from_iter(kinds), [Some("noop"); 4]);
}

#[test]
fn the_new_term_starts_on_the_timeline_when_its_leader_wins() {
    let replay = Rc::new(Replay::new(failover()).unwrap());
    let scope::Leader { node: leader, term } = replay.scope.new_leader.unwrap();
    let (_, phases) = replay.timeline();
    let last = phases.periods.last().unwrap();
    assert_eq!(last.phase, Phase::Led { term, leader });
    assert_eq!(phases.bracket.unwrap().offsets.start, last.from);

    let mut player = Player::new(Rc::clone(&replay), AtEnd::Pause, Vec::new());
    // The winner is not yet the leader just before that point on the timeline, but is just after it.
    for (offset, leads) in [(last.from - 20_000, false), (last.from + 20_000, true)] {
        player.navigate(&Action::SeekTime(offset));
        assert!(player.playhead().abs_diff(offset) < 100);
        let node = player.full_view().nodes.remove(leader as usize - 1);
        assert_eq!(node.view.unwrap().role == Role::Leader, leads);
    }
}

#[test]
fn acknowledgments_report_the_no_op() {
    let replay = Replay::new(failover()).unwrap();
    let no_op = replay.view(replay.length()).committed;
    let mut contents = replay.flights.iter().map(|flight| &flight.content);
    assert!(contents.any(|content| {
        content.received_index == Some(no_op) && content.match_index == Some(no_op)
    }));
}

#[test]
fn detection_is_a_lower_bound_without_a_supervisor() {
    let mut recording = failover();
    // Without the supervisor's items, nothing records the crash itself.
    let items = &mut recording.items;
    items.retain(|item| matches!(item.item, SupervisorEvent::Node(_)));
    let complete = Replay::new(failover()).unwrap();
    let term = complete.scope.new_leader.unwrap().term;
    recording.replay.as_mut().unwrap().subject = ReplaySubject::Election { term };
    let replay = Replay::new(recording).unwrap();
    let names = Vec::from_iter(replay.phases().map(|(name, _)| name));
    assert_eq!(names, ["detection at least", "election", "first commit"]);
    assert!(replay.title().starts_with("Failover took at least "));
    assert!(!complete.title().contains("at least"));
    assert!(
        replay.timeline_markers()[0]
            .text
            .contains("cannot reconnect")
    );
    let explains_start = [replay, complete].map(|replay| {
        let mut player = Player::new(Rc::new(replay), AtEnd::Pause, Vec::new());
        player.navigate(&Action::End);
        let faults = player.recent_faults(usize::MAX, &Default::default());
        faults[0].text.contains("timed from this first sign")
    });
    assert_eq!(explains_start, [true, false]);
}

/// The sentences of the feed at the end of the recorded failover, oldest first.
fn narration() -> Vec<String> {
    let replay = Rc::new(Replay::new(failover()).unwrap());
    let mut player = Player::new(replay, AtEnd::Pause, Vec::new());
    player.navigate(&Action::End);
    let lines = narrate(&Sources {
        is_sampled: false,
        view: &player.full_view(),
        events: &player.listed_events(),
        actions: &player.recent_faults(usize::MAX, &Default::default()),
        simulation: None,
        is_notable: &|event| player.is_notable(event),
        position_at: &|time| time,
    });
    let steps = lines.iter().rev().flat_map(|row| row.sentences());
    steps.map(|step| step.text.clone()).collect()
}

#[test]
fn the_feed_explains_detection() {
    let lines = narration();
    let expected = ["crashed", "cannot reconnect", "without waiting"];
    for (index, text) in expected.into_iter().enumerate() {
        assert!(lines[index].contains(text), "{lines:?}");
    }
}

#[test]
fn no_pre_vote_is_narrated_after_the_candidacy() {
    let lines = narration();
    let last = |text| lines.iter().rposition(|line| line.contains(text)).unwrap();
    assert!(
        last("its pre-vote") < last("becomes a candidate"),
        "{lines:?}"
    );
}

#[test]
fn the_clock_agrees_with_the_playhead() {
    let replay = Rc::new(Replay::new(failover()).unwrap());
    let start = replay.axis.phases.first().unwrap().offsets.start;
    let end = replay.axis.phases.last().unwrap().offsets.end;
    let mut player = Player::new(Rc::clone(&replay), AtEnd::Pause, Vec::new());
    for offset in (start..end).step_by(100_000) {
        player.navigate(&Action::SeekTime(offset));
        let time = (player.playhead() - start) * replay.scope.duration() / (end - start);
        assert!(player.elapsed().abs_diff(time) < 100, "at {time}");
    }
}

#[test]
fn clock_skew_changes_neither_the_causal_order_nor_the_outcome() {
    let exact = Replay::new(failover()).unwrap();
    let mut skewed = failover();
    for item in &mut skewed.items {
        // Each host has its own clock, and responds to the collecting node a little later.
        if let SupervisorEvent::Node(report) = &mut item.item {
            report.clock += report.node * 3_600_000_000;
            item.age += (report.node - 1) * 700;
        }
    }
    let skewed = Replay::new(skewed).unwrap();
    assert_causal(&skewed);
    assert_eq!(leaders(&skewed), leaders(&exact));
    let election = |replay: &Replay| {
        let (_, micros) = replay
            .phases()
            .find(|(name, _)| *name == "election")
            .unwrap();
        micros
    };
    assert!(election(&skewed).abs_diff(election(&exact)) < 5_000);
}

#[test]
fn votes_follow_their_campaign_even_without_messages() {
    let (_, winner) = leaders(&Replay::new(failover()).unwrap());
    let mut recording = failover();
    remove(&mut recording, is_message);
    for item in &mut recording.items {
        // Put the voters' clocks an hour ahead, and make their reports seem two seconds older than
        // they are.
        if let SupervisorEvent::Node(report) = &mut item.item
            && report.node != winner
        {
            report.clock += 3_600_000_000;
            item.age += 2_000_000;
        }
    }
    let steps = order::causal_order(&recording.items).unwrap();
    let last = |is_kind: fn(&Kind) -> bool| {
        steps
            .iter()
            .rposition(|step| step.event().is_some_and(|event| is_kind(&event.kind)))
    };
    let campaign = last(|kind| matches!(kind, Kind::StartedElection { .. }));
    let win = last(|kind| matches!(kind, Kind::BecameLeader { .. }));
    assert!(campaign < last(|kind| matches!(kind, Kind::GrantedVote { pre: false, .. })));
    assert!(win < last(|kind| matches!(kind, Kind::FoundLeader { .. })));
}

#[test]
fn a_drifting_clock_cannot_make_a_message_arrive_early() {
    let mut recording = failover();
    let (_, winner) = leaders(&Replay::new(failover()).unwrap());
    for report in reports(&mut recording).filter(|report| report.node == winner) {
        report.clock *= 3;
    }
    // Search the whole recording for the failover, since the drift has moved it.
    recording.replay.as_mut().unwrap().age = u64::MAX;
    assert_causal(&Replay::new(recording).unwrap());
}

#[test]
fn missing_steps_are_reported_and_not_invented() {
    let (old, new) = leaders(&Replay::new(failover()).unwrap());

    let mut without_dead = failover();
    remove(&mut without_dead, |report| report.node == old);
    assert_eq!(gaps(without_dead), []);

    let mut older_release = failover();
    remove(&mut older_release, |report| {
        report.node == new && is_message(report)
    });
    assert_eq!(gaps(older_release.clone()), [(new, GapKind::NoMessages)]);
    // No message from that node is invented, and messages to it neither arrive nor count as lost.
    for flight in Replay::new(older_release).unwrap().flights {
        assert!(flight.from != new && (flight.to != new || flight.due.is_none() && !flight.lost));
    }

    let mut sampled = failover();
    remove(
        &mut sampled,
        |report| matches!(&report.kind, ReportKind::Event(view) if matches!(view.event.kind, Kind::AppendedNoop { .. })),
    );
    assert_eq!(gaps(sampled), [(new, GapKind::Incomplete)]);
}

#[test]
fn saved_replay_keeps_phases_and_redacts_data() {
    let mut recording = failover();
    for report in reports(&mut recording) {
        match &mut report.kind {
            ReportKind::View(view) => {
                for entry in view
                    .log
                    .entries
                    .iter_mut()
                    .filter(|entry| entry.kind == "command")
                {
                    entry.text = "add user secret".to_string();
                    entry.command = Some(CommandView::Write("secret=1".to_string()));
                    let key = "secret".to_string();
                    entry.command_kind = Some(Box::new(CommandKind::Put { key }));
                    entry.redacted = Some(Box::new(RedactedSummary {
                        text: "put secret=…".to_string(),
                        command: None,
                    }));
                }
                view.store.items.push(ItemView {
                    key: "secret".to_string(),
                    value: "secret".to_string(),
                    create_revision: 1,
                    mod_revision: 1,
                    version: 1,
                    ..ItemView::default()
                });
            }
            ReportKind::Sent { content, .. } => {
                content.fields.push(("log".into(), "secret".into()))
            }
            _ => {}
        }
    }
    let replay = Replay::new(recording).unwrap();
    for (contents, has_data) in [(Contents::Redacted, false), (Contents::WithData, true)] {
        let text = serde_json::to_string(&replay.to_recording(contents)).unwrap();
        assert_eq!(text.contains("secret"), has_data);
        assert!(!text.contains("127.0.0.1"));
        let reopened = Replay::new(serde_json::from_str(&text).unwrap()).unwrap();
        assert!(reopened.phases().eq(replay.phases()));
    }
}

#[test]
fn extreme_values_and_missing_subjects_are_handled() {
    // Clocks that jump between the extremes may be rejected, but must not cause a panic.
    let mut extreme = failover();
    for (index, report) in reports(&mut extreme).enumerate() {
        report.clock = if index % 2 == 0 { u64::MAX } else { 0 };
    }
    extreme.replay.as_mut().unwrap().age = u64::MAX;
    if let Ok(replay) = Replay::new(extreme) {
        assert_eq!(replay.view(replay.length()).nodes.len(), 5);
    }

    let mut absent = failover();
    let subject = ReplaySubject::Election { term: 99 };
    absent.replay = Some(ReplayTarget {
        subject,
        age: u64::MAX,
    });
    assert_eq!(Replay::new(absent).err(), Some(ReplayError::NotRecorded));

    // Giving every report its own boot ID exceeds the limit on processes.
    let mut too_many_processes = failover();
    for (boot, report) in (0..).zip(reports(&mut too_many_processes)) {
        report.boot = boot;
    }
    assert_eq!(
        Replay::new(too_many_processes).err(),
        Some(ReplayError::TooLarge)
    );
}

#[test]
fn an_entry_is_replayed_without_its_leaders_recording() {
    let election = Replay::new(failover()).unwrap();
    let (_, leader) = leaders(&election);
    let index = election.view(election.length()).committed;
    let mut recording = failover();
    remove(&mut recording, |report| report.node == leader);
    recording.replay.as_mut().unwrap().subject = ReplaySubject::Write { index };
    let replay = Replay::new(recording).unwrap();
    assert_eq!(replay.title(), "The write, as the followers saw it");
    assert!(
        replay
            .flights
            .iter()
            .any(|flight| flight.from == leader && flight.content.entries == 1)
    );
    assert_eq!(replay.view(replay.length()).committed, index);
}

#[test]
fn the_takeover_headline_has_the_replays_time_and_needs_a_majority() {
    let replay = Replay::new(failover()).unwrap();
    assert!(replay.takeover(&replay.view(0), 0).is_none());
    let mut view = replay.view(replay.length());
    let takeover = replay.takeover(&view, 0).unwrap();
    assert_eq!(
        takeover.micros,
        replay.phases().map(|(_, micros)| micros).sum::<u64>()
    );
    let winner = replay.scope.new_leader.unwrap().node;
    for condition in [NodeCondition::Up, NodeCondition::Unknown] {
        for card in view.nodes.iter_mut().filter(|card| card.id != winner) {
            card.condition = condition;
        }
        assert!(replay.takeover(&view, 0).is_none());
    }
}
