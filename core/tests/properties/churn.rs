//! Schedules weighted towards membership changes and leadership transfers (paper 6; thesis 3.10 and
//! 4).

use super::actions::{Action, Setup, Stimulus, with_any_timeouts};
use super::{NOT_RECORDED, World, run};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use raftwerk_core::trace::Timer;
use raftwerk_core::*;
use std::collections::BTreeMap;

const NODES: u64 = 6;

pub fn setup() -> impl Strategy<Value = Setup> {
    (1..=4u64, any::<[bool; 2]>()).prop_map(|(size, [auto_persist, pre_vote])| Setup {
        size,
        auto_persist,
        auto_apply: true,
        pre_vote,
        check_quorum: true,
        stickiness: true,
        adaptive_bits: 0,
        small_limits: false,
        changes_membership: true,
        joiners: NODES - size,
        catch_up_rounds: Some(3),
        snapshots: None,
    })
}

/// Random actions with weights that favor membership changes.
pub fn schedule() -> impl Strategy<Value = Vec<Action>> {
    let node = || 1..=NODES;
    let feed = |input| node().prop_map(move |id| Action::Feed(id, vec![input]));
    let message = (any::<usize>(), prop::bool::weighted(0.1));
    let request = prop_oneof![
        // The argument is the length of the command's padding.
        8 => Just(Stimulus::Propose(0)),
        2 => Just(Stimulus::Read(ReadPath::Leader)),
        3 => prop::option::of(node()).prop_map(Stimulus::Transfer),
        10 => (1..64u8, 0..64u8).prop_map(|(voter_bits, learner_bits)| Stimulus::Reconfigure {
            voter_bits,
            learner_bits,
        }),
    ];
    let action = prop_oneof![
        30 => message.prop_map(|(pick, leaves_duplicate)| Action::Deliver {
            pick,
            leaves_duplicate,
        }),
        2 => any::<usize>().prop_map(Action::Lose),
        20 => Just(Action::Flush),
        8 => (1..120u64).prop_map(Action::AdvanceTime),
        3 => feed(Stimulus::Fire(Timer::Election)),
        8 => feed(Stimulus::CompleteWrite),
        2 => feed(Stimulus::UncapLeaderCommit),
        23 => (any::<bool>(), request).prop_map(|(picks_highest_id, stimulus)| Action::FeedLeader {
            picks_highest_id,
            stimuli: vec![stimulus],
        }),
        2 => node().prop_map(Action::Restart),
        1 => (node(), node()).prop_map(|(from, to)| Action::Cut(from, to)),
        3 => prop::option::of(node()).prop_map(Action::Isolate),
        1 => Just(Action::Heal),
    ];
    prop::collection::vec(action, 1..300)
}

impl World {
    /// Requests a membership change on a healed cluster, and returns whether it committed.
    fn try_reconfigure(&mut self, target: &Members) -> bool {
        let leaders = self.cluster.leaders();
        assert_eq!(leaders.len(), 1, "exactly one leader");
        let ticket = self.ticket();
        let result = self.cluster.reconfigure(leaders[0], ticket, target);
        assert_eq!(result, Ok(()));
        self.cluster.run_for(Span::millis(1_500));
        self.check();
        let results = self.cluster.node(leaders[0]).completed.iter();
        let outcome = results
            .rev()
            .find(|(settled_ticket, _)| *settled_ticket == ticket);
        let outcome = outcome
            .map(|(_, outcome)| *outcome)
            .expect("the request completed");
        let lost = [Outcome::Aborted(Abort::LeadershipLost), Outcome::Unknown];
        assert!(
            matches!(outcome, Outcome::Committed(_)) || lost.contains(&outcome),
            "{outcome:?}"
        );
        matches!(outcome, Outcome::Committed(_))
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 160, ..ProptestConfig::default() })]

    /// After any schedule, the healed cluster has no pending request and can still commit a change
    /// to voters {2, 4, 6}.
    #[test]
    fn membership_changes_are_safe_and_complete(
        (setup, actions) in with_any_timeouts((setup(), schedule()))
    ) {
        let mut world = run(setup, &actions, NOT_RECORDED, |_| {});
        world.heal();
        prop_assert!(world.cluster.nodes.values().all(|node| node.pending_tickets.is_empty()));
        let mut target = Members::of_voters([2, 4, 6].map(NodeId));
        target.learners = vec![NodeId(1), NodeId(3)];
        // Each node that returns with a higher term can depose the leader once, which fails the
        // change. So allow one attempt per node.
        prop_assert!((0..NODES).any(|_| world.try_reconfigure(&target)));
        prop_assert!(matches!(world.cluster.leaders()[..], [2 | 4 | 6]));
        world.check_end();
        for id in target.all() {
            prop_assert_eq!(&world.cluster.members(id.0), &target);
        }
    }
}

/// Guards against schedules that are too tame to exercise membership changes.
#[test]
fn schedules_cover_all_membership_events() {
    let mut runner = TestRunner::deterministic();
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    // Substrings of the `Debug` output of trace events and outcomes. Each must occur often.
    let required_events = [
        "step: Learners",
        "step: Direct",
        "step: Joint",
        "step: Leave",
        "LearnerCaughtUp",
        "ChangeAborted",
        "MembershipCommitted",
        "rolled_back: true",
        "told: true",   // A removed node learned of its removal.
        "why: Asked",   // A client requested a leadership transfer.
        "why: Removed", // A removed leader started a transfer.
        "SentTimeoutNow",
        "TransferAborted",
        "reason: TimeoutNow",
        "HandedOver",
        "LeadershipLost",
        "TimeLimit",
        "Removed",
        "Unknown",
    ];
    for _ in 0..300 {
        let tree = (setup(), schedule()).new_tree(&mut runner);
        let (setup, actions) = tree.expect("a schedule").current();
        let mut world = run(setup, &actions, NOT_RECORDED, |_| {});
        world.heal();
        for node in world.cluster.nodes.values() {
            let kinds = node.events.iter().map(|event| format!("{:?}", event.kind));
            let outcomes = node
                .completed
                .iter()
                .map(|(_, outcome)| format!("{outcome:?}"));
            for text in kinds.chain(outcomes) {
                for name in required_events.iter().filter(|name| text.contains(**name)) {
                    *counts.entry(name).or_default() += 1;
                }
            }
        }
    }
    for name in required_events {
        let count = counts.get(name).copied().unwrap_or_default();
        assert!(
            count >= 10,
            "{name} occurred only {count} times: {counts:?}"
        );
    }
}
