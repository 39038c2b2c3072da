//! Schedules weighted towards membership changes and leadership transfers (paper 6; thesis 3.10 and 4).

use super::actions::{Action, Setup, Stimulus};
use super::{World, run};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use raftwerk_core::trace::Timer;
use raftwerk_core::*;
use std::collections::BTreeMap;

const NODES: u64 = 6;

pub fn setup() -> impl Strategy<Value = Setup> {
    (1..=4u64, any::<[bool; 2]>()).prop_map(|(size, [fast_disk, pre_vote])| Setup {
        size,
        fast_disk,
        fast_apply: true,
        pre_vote,
        check_quorum: true,
        stickiness: true,
        tight: false,
        changes: true,
        joiners: NODES - size,
        catch_up_rounds: Some(3),
        snapshots: None,
    })
}

pub fn schedule() -> impl Strategy<Value = Vec<Action>> {
    let node = || 1..=NODES;
    let feed = |input| node().prop_map(move |id| Action::Feed(id, vec![input]));
    let message = (any::<usize>(), prop::bool::weighted(0.1));
    let request = prop_oneof![
        8 => Just(Stimulus::Propose(0)),
        2 => Just(Stimulus::Read(ReadPath::Leader)),
        3 => prop::option::of(node()).prop_map(Stimulus::Transfer),
        10 => (1..64u8, 0..64u8).prop_map(|(voters, rest)| Stimulus::Reconfigure(voters, rest)),
    ];
    let action = prop_oneof![
        30 => message.prop_map(|(at, duplicates)| Action::Deliver(at, duplicates)),
        2 => any::<usize>().prop_map(Action::Lose),
        20 => Just(Action::Flush),
        8 => (1..120u64).prop_map(Action::Pass),
        3 => feed(Stimulus::Fire(Timer::Election)),
        8 => feed(Stimulus::Disk),
        23 => (any::<bool>(), request).prop_map(|(highest, it)| Action::Lead(highest, vec![it])),
        2 => node().prop_map(Action::Restart),
        1 => (node(), node()).prop_map(|(from, to)| Action::Cut(from, to)),
        3 => prop::option::of(node()).prop_map(Action::Isolate),
        1 => Just(Action::Heal),
    ];
    prop::collection::vec(action, 1..300)
}

impl World {
    fn change(&mut self, target: &Members) -> bool {
        let leaders = self.cluster.leaders();
        assert_eq!(leaders.len(), 1, "one leads");
        let ticket = self.ticket();
        let asked = self.cluster.reconfigure(leaders[0], ticket.0, target);
        assert_eq!(asked, Ok(()));
        self.cluster.run(Span::millis(1_500));
        self.check();
        let ended = self.cluster.node(leaders[0]).settled.iter();
        let how = ended.rev().find(|(ended, _)| *ended == ticket);
        let how = how.map(|(_, how)| *how).expect("it ended");
        let lost = [Outcome::Aborted(Abort::LeadershipLost), Outcome::Unknown];
        assert!(
            matches!(how, Outcome::Committed(_)) || lost.contains(&how),
            "{how:?}"
        );
        matches!(how, Outcome::Committed(_))
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 160, ..ProptestConfig::default() })]

    #[test]
    fn members_change_safely_and_go_on_when_faults_end(setup in setup(), actions in schedule()) {
        let mut world = run(setup, &actions, false, |_| {});
        world.heal();
        prop_assert!(world.cluster.nodes.values().all(|node| node.open.is_empty()));
        let mut target = Members::of_voters([2, 4, 6].map(NodeId));
        target.learners = vec![NodeId(1), NodeId(3)];
        // Each node that returns with a higher term can depose the leader once.
        prop_assert!((0..NODES).any(|_| world.change(&target)));
        prop_assert!(matches!(world.cluster.leaders()[..], [2 | 4 | 6]));
        world.check_end();
        for id in target.all() {
            prop_assert_eq!(&world.cluster.members(id.0), &target);
        }
    }
}

/// The schedules are worth their time: they meet everything that can happen to members.
#[test]
fn the_schedules_meet_everything() {
    let mut runner = TestRunner::deterministic();
    let mut met: BTreeMap<&str, usize> = BTreeMap::new();
    let expect = [
        "step: Learners",
        "step: Direct",
        "step: Joint",
        "step: Leave",
        "LearnerCaughtUp",
        "ChangeAborted",
        "MembershipCommitted",
        "rolled_back: true",
        "told: true",
        "why: Asked",
        "why: Removed",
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
        let mut world = run(setup, &actions, false, |_| {});
        world.heal();
        for node in world.cluster.nodes.values() {
            let kinds = node.events.iter().map(|event| format!("{:?}", event.kind));
            let ends = node.settled.iter().map(|(_, how)| format!("{how:?}"));
            for text in kinds.chain(ends) {
                for name in expect.iter().filter(|name| text.contains(**name)) {
                    *met.entry(name).or_default() += 1;
                }
            }
        }
    }
    for name in expect {
        let often = met.get(name).copied().unwrap_or_default();
        assert!(often >= 10, "{name}: {often} of {met:?}");
    }
}
