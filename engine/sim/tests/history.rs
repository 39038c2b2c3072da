//! Rewinding: seeking to a position gives the same result as playing to it, on every branch.

use proptest::prelude::*;
use raftwerk_sim::{Action, History, MessageCache, MessageInFlight, Op, Recording, Setup};

use crate::user_steps::{UserStep, any_step, faulty_setup, linear_history, perform, play};

/// Bounds the number of events that one call to `run_until` plays.
const MAX_EVENTS: u64 = 10_000;

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    /// An encoded recording restores the same branches, events and position.
    #[test]
    fn recording_restores_the_history(
        seed in 0..1_000u64,
        has_faults: bool,
        steps in prop::collection::vec(any_step(), 1..40),
    ) {
        let setup = if has_faults { faulty_setup(seed) } else { Setup::playground(3, seed) };
        let mut history = History::new(setup);
        for step in steps {
            perform(&mut history, step);
        }
        let recording = history.recording();
        let read = Recording::from_token(&recording.to_token());
        prop_assert_eq!(read.as_ref(), Ok(&recording));
        let mut replayed = History::of(&recording);
        prop_assert_eq!(replayed.recording(), recording);
        for branch in history.branches() {
            history.switch(branch.id);
            replayed.switch(branch.id);
            history.seek(branch.end);
            replayed.seek(branch.end);
            prop_assert_eq!(replayed.hash(), history.hash());
        }
    }
}

#[test]
fn branch_keeps_spans_that_parent_merged_later() {
    let mut history = History::new(Setup::playground(3, 0));
    // The timeline merges adjacent time spans when it has too many. The parent branch plays long
    // enough for that, and the last action forks from a position before the merge.
    for step in [
        UserStep::Act(Action::StallDisk(1)),
        UserStep::Act(Action::Clog { from: 3, to: 2 }),
        UserStep::Play(3_709),
        UserStep::Seek(1_132),
        UserStep::Act(Action::TimeOut(1)),
    ] {
        perform(&mut history, step);
    }
    assert_eq!(
        linear_history(&history.recording(), 1).timeline(),
        history.timeline()
    );
}

#[test]
fn events_are_the_same_after_seek_and_replay() {
    let mut history = History::new(faulty_setup(3));
    play(&mut history, 3_000);
    let recent = history.recent_events(200);
    assert_eq!(recent.len(), 200);
    assert!(
        recent
            .array_windows()
            .all(|[one, next]| one.id + 1 == next.id)
    );
    history.seek(1_500);
    let middle = history.recent_events(50);
    assert!(middle.iter().all(|event| event.step <= 1_500));
    history.seek(3_000);
    assert_eq!(history.recent_events(200), recent);
    for event in &recent {
        assert_eq!(history.event(event.id).as_ref(), Some(event));
        let cause = event
            .cause
            .map(|cause| history.event(cause).expect("causes are kept"));
        assert!(cause.is_none_or(|cause| cause.id < event.id && cause.step <= event.step));
    }
}

/// Each trace event names its cause, and the chain behind a follower's commit leads to the leader.
#[test]
fn follower_commit_is_caused_by_leader() {
    let mut history = History::new(Setup::playground(3, 5));
    history.run_until(2_000_000, MAX_EVENTS);
    let op = Op::Put {
        key: "x".into(),
        value: "1".into(),
    };
    let now = history.now();
    history
        .act(
            Action::Request {
                client: 1,
                node: 1,
                op,
            },
            now,
        )
        .unwrap();
    history.run_until(now + 300_000, MAX_EVENTS);
    let leader = history
        .world()
        .main()
        .newest_leader()
        .expect("there is a leader");
    let follower = history.recent_events(400).into_iter().rev().find(|event| {
        let commits = matches!(
            event.event.kind,
            raftwerk_core::trace::Kind::Committed { .. }
        );
        commits && event.event.node.0 != leader
    });
    // Follow the causes back from the follower's commit.
    let mut chain = vec![follower.expect("a follower commits")];
    while let Some(cause) = chain.last().and_then(|event| event.cause) {
        chain.push(history.event(cause).expect("causes are kept"));
    }
    assert!(chain.len() > 2, "{chain:#?}");
    assert!(chain.iter().any(|event| event.event.node.0 == leader));
}

#[test]
fn acting_in_the_past_keeps_the_old_branch() {
    let mut history = History::new(Setup::playground(3, 1));
    history.run_until(1_000_000, MAX_EVENTS);
    let end = history.end();
    let hash = history.hash();
    history.seek(end / 2);
    let fork = history.position();
    let now = history.now();
    history.act(Action::Crash(1), now).unwrap();
    assert_eq!((history.position(), history.end()), (fork + 1, fork + 1));
    let branches = history.branches();
    assert_eq!(branches.len(), 2);
    assert_eq!(branches[1].parent, Some(0));
    assert_eq!(
        (branches[1].fork_position, branches[1].fork_time),
        (fork, now)
    );
    let original_branch = 0;
    history.switch(original_branch);
    history.seek(end);
    assert_eq!(history.hash(), hash);
}

#[test]
fn notable_events_are_visited_in_order_both_ways() {
    let mut history = History::new(Setup::playground(3, 2));
    history.run_until(3_000_000, 100_000);
    history.seek(0);
    let mut forward = Vec::new();
    while history.position() < history.end() && history.next_notable_event() {
        forward.push(history.position());
    }
    assert!(
        forward.len() > 5,
        "an election has more than five notable events: {forward:?}"
    );
    assert!(forward.is_sorted_by(|a, b| a < b));
    let mut back = vec![history.position()];
    while history.previous_notable_event() {
        back.push(history.position());
    }
    back.reverse();
    back.retain(|position| *position > 0);
    assert_eq!(back, forward);
}

#[test]
fn idle_cluster_has_no_next_notable_event() {
    let mut history = History::new(Setup::playground(3, 2));
    history.run_until(3_000_000, 100_000);
    let position = history.position();
    let hash = history.hash();
    assert!(!history.next_notable_event());
    assert_eq!((history.position(), history.hash()), (position, hash));
}

#[test]
fn time_and_position_agree() {
    let mut history = History::new(faulty_setup(9));
    play(&mut history, 2_000);
    for position in [0, 1, 500, 1_999, 2_000] {
        history.seek(position);
        let found = history.position_of_time(history.now());
        assert!(found >= position, "several events may share a time");
        history.seek(found);
        let next = history.next_time().unwrap();
        assert!(history.now() < next || found == history.end());
    }
}

#[test]
fn timeline_covers_run_and_is_bounded() {
    let mut history = History::new(faulty_setup(4));
    play(&mut history, 30_000);
    let timeline = history.timeline();
    assert_eq!(timeline.end_time, history.now());
    assert_eq!(timeline.lanes.len(), 3);
    for lane in &timeline.lanes {
        assert!(lane.spans.len() <= raftwerk_sim::MAX_SPANS);
        assert_eq!(lane.spans.first().map(|span| span.from), Some(0));
        assert_eq!(
            lane.spans.last().map(|span| span.to),
            Some(timeline.end_time)
        );
        assert!(
            lane.spans
                .array_windows()
                .all(|[one, next]| one.to == next.from)
        );
    }
    assert!(timeline.marks.len() <= raftwerk_sim::MAX_MARKS);
    assert!(timeline.marks.is_sorted_by_key(|mark| mark.time));
}

/// Each incarnation of a node begins with one event that reports what its disk held.
#[test]
fn boot_is_traced_once_per_incarnation() {
    let booted = |events: &[raftwerk_wire::view::EventView], node: u64| {
        let is_boot = |event: &&raftwerk_wire::view::EventView| {
            let kind = &event.event.kind;
            event.event.node.0 == node && matches!(kind, raftwerk_core::trace::Kind::Booted { .. })
        };
        events.iter().filter(is_boot).count()
    };
    let mut history = History::new(Setup::playground(3, 1));
    let first = history.recent_events(100);
    assert!((1..=3).all(|node| booted(&first, node) == 1), "{first:#?}");
    let shown = history.view(0).nodes[0].last_event.clone();
    assert_eq!(shown.map(|event| event.event.node.0), Some(1));
    history.run_until(1_000_000, MAX_EVENTS);
    let now = history.now();
    history.act(Action::Crash(2), now).unwrap();
    history.act(Action::Restart(2), now).unwrap();
    let all = history.recent_events(100_000);
    assert_eq!([1, 2, 3].map(|node| booted(&all, node)), [1, 2, 1]);
}

#[test]
fn recent_faults_end_at_current_position() {
    let mut history = History::new(Setup::playground(3, 1));
    play(&mut history, 50);
    let from = 1;
    let to = 2;
    for action in [Action::Clog { from, to }, Action::Unclog { from, to }] {
        let now = history.now();
        history.act(action.clone(), now).unwrap();
        let last = history.recent_faults(5).pop().unwrap();
        assert_eq!(last.position, history.position());
        assert_eq!(last.action.as_ref(), Some(&action));
        assert!(action.explanation().is_some());
    }
    assert_eq!(history.recent_faults(5).len(), 2);
    assert_eq!(history.recent_faults(1).len(), 1);
    history.back();
    let last = history.recent_faults(5).pop().unwrap();
    assert_eq!(last.action, Some(Action::Clog { from, to }));
}

/// Plays a run, goes back to event 600, and starts a new branch there with a crash. Returns the
/// history at the end of that branch, and a cache of all the branch's messages.
fn branch_with_messages() -> (History, MessageCache) {
    let mut history = History::new(faulty_setup(5));
    play(&mut history, 1_500);
    history.seek(600);
    // Crash the first node that is still running, which starts branch 1.
    let has_crashed = (1..=3).any(|node| {
        let now = history.now();
        history.act(Action::Crash(node), now).is_ok()
    });
    assert!(has_crashed && history.branch() == 1);
    play(&mut history, 700);
    let mut messages = MessageCache::new(&history);
    // Fill the cache from overlapping ranges of positions, out of order and ten events at a time.
    for (from, to) in [(900, 1_000), (300, 700), (0, u64::MAX)] {
        while history.read_messages(&mut messages, from, to, 10) > 0 {}
    }
    (history, messages)
}

/// Every message that the animation's view (`stage`) shows in flight is in the cache, sent before
/// and delivered after that position.
#[test]
fn cached_messages_match_the_stage_view() {
    let (mut history, messages) = branch_with_messages();
    let end = history.end();
    let mut seen = 0;
    for position in (1..=end).step_by(13) {
        history.seek(position);
        for message in history.stage(history.now(), None).flights {
            let known = messages.get(message.id).expect("the message is cached");
            let MessageInFlight::Peer(cached) = &known.message else {
                panic!("{known:?} should be a peer message");
            };
            let identity = |message: &raftwerk_wire::view::InFlightMessage| {
                (
                    message.from,
                    message.to,
                    message.sent,
                    message.content.clone(),
                )
            };
            assert_eq!(identity(cached), identity(&message));
            assert!(
                known.sent_in_event.is_some_and(|sent| sent <= position),
                "{known:?}"
            );
            assert!(
                known.outcome.is_none_or(|outcome| outcome.event > position),
                "{known:?}"
            );
            seen += 1;
        }
    }
    assert!(seen > 100, "{seen} messages were in flight");
}

/// After a fork, nothing that the parent branch did later is visible on the child.
#[test]
fn branch_has_only_its_own_messages_and_notable_events() {
    let (mut history, messages) = branch_with_messages();
    let last = history.last_event();
    assert!(history.event(last).is_some() && history.event(last + 1).is_none());
    let notable_events = history.notable_events(0);
    // Check every 17th cached message: it must be in flight right after the event that sent it.
    for message in messages.all().step_by(17) {
        history.seek(message.sent_in_event.expect("the whole branch is cached"));
        let view = history.stage(history.now(), None);
        let is_in_flight = match &message.message {
            MessageInFlight::Peer(sent) => view.flights.iter().any(|other| other.id == sent.id),
            MessageInFlight::Client(sent) => {
                view.client_flights.iter().any(|other| other.id == sent.id)
            }
        };
        assert!(is_in_flight, "{message:?}");
    }
    // Notable events, such as elections and commits, are listed as (position, time) pairs. Asking
    // for those after position 700 gives the end of the list.
    assert_eq!(
        history.notable_events(700),
        notable_events[notable_events.partition_point(|(position, _)| *position <= 700)..]
    );
    // Stepping forward visits the same (position, time) pairs as the list.
    let mut found = Vec::new();
    history.seek(0);
    let end = history.end();
    while history.next_notable_event() && history.position() <= end {
        found.push((history.position(), history.now()));
    }
    // Stepping skips only the crash that starts this branch, right after event 600, because the
    // crash is a user's action and not a node's trace event.
    let not_visited = notable_events.iter().filter(|mark| !found.contains(mark));
    let positions: Vec<u64> = not_visited.map(|(position, _)| *position).collect();
    let crash_position = 601;
    assert_eq!(positions, [crash_position]);
    assert!(found.iter().all(|mark| notable_events.contains(mark)));
}

/// A history stores four bytes per event, and copies of the world to seek from. These copies have a
/// budget of 32 MiB. If none were dropped, they would exceed it after about 110,000 events.
#[test]
fn idle_history_stays_within_memory_budget() {
    let mut history = History::new(Setup::playground(5, 1).with_paper_rules());
    let no_time_limit = u64::MAX;
    history.run_until(no_time_limit, 1_000);
    let initial_world_bytes = history.world().main().memory_estimate();
    for _ in 0..25 {
        assert_eq!(history.run_until(no_time_limit, MAX_EVENTS), MAX_EVENTS);
        assert!(history.world().main().memory_estimate() < 2 * initial_world_bytes);
        // 32 MiB of world copies, 1 MiB of slack, and four bytes per event.
        let allowed = (33 << 20) + 4 * history.position();
        assert!(history.memory_estimate() < allowed, "{allowed}");
    }
}
