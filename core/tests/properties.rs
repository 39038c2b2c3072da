//! Property tests of the host contract, with random schedules on a small cluster.
//!
//! The kit checks every drain. These schedules also batch several inputs before a drain.

mod actions;
mod churn;
mod quorum;
mod snapshots;
mod world;

use crate::kit::*;
use actions::{Action, Setup, action, setup, with_any_timeouts};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use raftwerk_core::trace::Timer;
use raftwerk_core::*;
use std::collections::BTreeMap;
use world::World;

/// Values for `run`'s `is_recording`: whether each node's inputs are kept for replay.
const RECORDED: bool = true;
const NOT_RECORDED: bool = false;

fn schedule() -> impl Strategy<Value = Vec<Action>> {
    prop::collection::vec(action(), 1..250)
}

fn any_run() -> impl Strategy<Value = (Setup, Vec<Action>)> {
    with_any_timeouts(prop_oneof![
        (setup(), schedule()),
        (churn::setup(), churn::schedule())
    ])
}

/// Runs a schedule, and calls `after` after each action.
fn run(
    setup: Setup,
    actions: &[Action],
    is_recording: bool,
    mut after: impl FnMut(&World),
) -> World {
    let mut world = World::new(setup);
    if is_recording {
        world.cluster.is_recording = true;
        for id in 1..=setup.size + setup.joiners {
            // Restart, so that the recording begins at boot.
            world.perform(&Action::Restart(id));
        }
        world.cluster.past_recordings.clear();
    }
    for action in actions {
        world.perform(action);
        after(&world);
    }
    world
}

fn drained(raft: &mut Raft) -> Vec<Output> {
    std::iter::from_fn(|| raft.poll()).collect()
}

/// Asserts that two nodes react identically to a sample of next inputs.
fn assert_same_behavior(left: &Raft, right: &Raft, now: Time, world: &World) {
    let in_flight = world.cluster.messages.iter().cloned().map(Input::Receive);
    let next = [
        Input::Fire(Timer::Election),
        Input::Fire(Timer::Heartbeat),
        Input::Propose(Ticket(u64::MAX), Payload::from(&b"next"[..])),
        Input::Read(Ticket(u64::MAX), ReadPath::Follower),
    ];
    for input in next.into_iter().chain(in_flight.take(2)) {
        let mut left = left.clone();
        let mut right = right.clone();
        let results = [&mut left, &mut right].map(|raft| input.clone().feed(raft, now));
        assert_eq!(results[0], results[1], "{input:?}");
        assert_eq!(drained(&mut left), drained(&mut right), "{input:?}");
        assert_eq!(left.digest(), right.digest(), "{input:?}");
        assert!(left == right, "{input:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 192, ..ProptestConfig::default() })]

    /// In any schedule, each term has at most one leader and the state machines agree. Once the
    /// faults end, every ticket is settled exactly once.
    #[test]
    fn schedules_are_safe_and_settle_every_ticket(
        (setup, actions) in with_any_timeouts((setup(), schedule()))
    ) {
        let mut world = run(setup, &actions, NOT_RECORDED, |_| {});
        world.heal();
        world.check_end();
    }

    #[test]
    fn replay_is_deterministic_with_or_without_tracing(
        (setup, actions) in with_any_timeouts((setup(), schedule()))
    ) {
        let mut world = run(setup, &actions, RECORDED, |_| {});
        world.heal();
        let nodes = world.cluster.nodes.values();
        for recording in nodes.clone().map(|node| &node.recording).chain(&world.cluster.past_recordings) {
            // Replay with tracing always on, and then with it on for every third batch of inputs.
            recording.replay(|_| true);
            recording.replay(|drain| drain % 3 == 0);
        }
        for node in nodes {
            let untraced = node.recording.replay(|_| false);
            prop_assert!(untraced == node.raft);
        }
    }

    /// Polling an idle node, or calling `expire` before its deadline, has no observable effect.
    #[test]
    fn extra_poll_and_early_expire_change_nothing((setup, actions) in any_run()) {
        run(setup, &actions, NOT_RECORDED, |world| {
            let now = world.cluster.now;
            for node in world.cluster.nodes.values() {
                let mut raft = node.raft.clone();
                assert_eq!(raft.poll(), None);
                assert_eq!(raft.digest(), node.raft.digest());
                if raft.deadline() > now {
                    raft.expire(now);
                    assert_eq!(raft.poll(), None, "nothing is due");
                    assert_eq!(raft.deadline(), node.raft.deadline());
                    assert_same_behavior(&node.raft, &raft, now, world);
                }
            }
        });
    }

    /// Firing the timers at the deadline must move the deadline, or a host that sleeps until then
    /// would spin.
    #[test]
    fn expire_always_advances_the_deadline((setup, actions) in any_run()) {
        run(setup, &actions, NOT_RECORDED, |world| {
            for node in world.cluster.nodes.values() {
                let mut raft = node.raft.clone();
                let due = raft.deadline().max(world.cluster.now);
                if due < Time::NEVER {
                    raft.expire(due);
                    drained(&mut raft);
                    assert!(raft.deadline() > due, "{:?}", raft.deadline());
                }
            }
        });
    }
}

/// Guards against schedules that are too tame to exercise the core: 200 of them must produce each
/// important trace event and request outcome at least five times.
#[test]
fn schedules_cover_all_events() {
    let mut runner = TestRunner::deterministic();
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for _ in 0..200 {
        let tree = (setup(), schedule()).new_tree(&mut runner);
        let (setup, actions) = tree.expect("a schedule").current();
        let world = run(setup, &actions, NOT_RECORDED, |_| {});
        for node in world.cluster.nodes.values() {
            let kinds = node.events.iter().map(|event| format!("{:?}", event.kind));
            let outcomes = node
                .completed
                .iter()
                .map(|(_, outcome)| format!("Settled{outcome:?}"));
            for text in kinds.chain(outcomes) {
                // The variant's name is the first word of its `Debug` output.
                let name = text.split([' ', '(']).next().unwrap_or_default();
                *counts.entry(name.to_string()).or_default() += 1;
            }
        }
    }
    let required_events = [
        "AcceptedAppend",
        "Backtracked",
        "BecameLeader",
        "ChangeAborted",
        "ChangedPace", // A peer switched between probing, pipelining and snapshot mode.
        "CommitWithheld",
        "Committed",
        "CutLog",      // A follower truncated conflicting entries.
        "Fenced",      // A node halted.
        "FoundRot",    // A node started with a corrupt log.
        "HeldForDisk", // A reply waited for a write.
        "LearnerCaughtUp",
        "MembershipInForce",
        "PeerSuspect", // The leader learned that a peer's log is corrupt.
        "ReadFailed",
        "ReadServed",
        "RefusedAppend",
        "RefusedVote",
        "Released", // A reply that had waited for a write was sent.
        "SentTimeoutNow",
        "SettledCommitted", // `Settled...` is the outcome of a client request.
        "SettledHandedOver",
        "SettledUnknown",
        "Trusted", // A node finished recovering its corrupt log.
    ];
    for name in required_events {
        let count = counts.get(name).copied().unwrap_or_default();

        assert!(count >= 5, "{name}: {count} of {counts:?}");
    }
}
