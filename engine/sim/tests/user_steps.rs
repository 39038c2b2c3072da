//! Random user steps on a history. The `sweeps` target shares this module.

use proptest::prelude::*;
use raftwerk_sim::{Action, History, Op, RecordedBranch, Recording, Setup};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::{LinkQuality, Timeouts};

/// A setup with faults, a workload and message loss.
pub fn faulty_setup(seed: u64) -> Setup {
    let mut setup = Setup::random(seed);
    setup.nodes = 3;
    setup.learners = 0;
    setup.autopilot = None;
    setup.faults.max_down = 1;
    setup.faults.permanent_failure = 0;
    setup.faults.wiped = 0;
    setup
}

/// Something that a user can do to a history.
#[derive(Clone, Debug)]
pub enum UserStep {
    Play(u64),
    Seek(u64),
    Back,
    Act(Action),
    Switch(usize),
    NextNotableEvent,
    PreviousNotableEvent,
}

/// Any action on a three-node cluster. Many are invalid in a given state, which is part of the
/// test.
fn any_action() -> impl Strategy<Value = Action> {
    let node = || 1..=3u64;
    let key = prop_oneof![Just("x".to_string()), Just("y".to_string())];
    let op = prop_oneof![
        (key.clone(), 0..9u8).prop_map(|(key, n)| Op::Put {
            key,
            value: n.to_string()
        }),
        key.prop_map(|key| Op::Get {
            key,
            mode: ReadMode::Follower
        }),
    ];
    prop_oneof![
        node().prop_map(Action::Crash),
        node().prop_map(Action::Restart),
        node().prop_map(Action::Freeze),
        node().prop_map(Action::Thaw),
        node().prop_map(Action::TimeOut),
        node().prop_map(Action::StallDisk),
        node().prop_map(Action::ResumeDisk),
        (node(), 0..3_000u64).prop_map(|(node, left)| Action::FillDisk { node, left }),
        node().prop_map(Action::FreeDisk),
        (node(), 1..3_000_000u32).prop_map(|(node, rate)| Action::SetClockRate { node, rate }),
        (node(), 0..5_000_000u64).prop_map(|(node, by)| Action::JumpClock { node, by }),
        node().prop_map(Action::Isolate),
        node().prop_map(Action::Reconnect),
        (node(), node()).prop_map(|(from, to)| Action::Cut { from, to }),
        node().prop_map(|node| Action::Partition(vec![vec![node]])),
        Just(Action::Heal),
        (node(), node()).prop_map(|(from, to)| Action::Clog { from, to }),
        (node(), node()).prop_map(|(from, to)| Action::Unclog { from, to }),
        (3..6u64).prop_map(Action::Join),
        (node(), node(), 0..90_000u64).prop_map(|(a, b, delay)| {
            let quality = LinkQuality {
                delay_min: delay / 2,
                delay_max: delay,
                loss_per_million: 100_000,
                duplicate_per_million: 100_000,
            };
            // A small delay stands for resetting the link, and two equal nodes stand for all links.
            let quality = (delay > 9_000).then_some(quality);
            let ends = (a != b).then_some((a, b));
            Action::Link { ends, quality }
        }),
        (2..9u64).prop_map(|scale| {
            let timeouts = Timeouts {
                election_min: 20_000 * scale,
                election_max: 40_000 * scale,
                heartbeat: 10_000 * scale,
            };
            // The smallest scale stands for restoring the default timeouts.
            Action::Timeouts((scale > 2).then_some(timeouts))
        }),
        // These take a message ID, which may or may not be in flight.
        (1..400u64).prop_map(Action::Drop),
        (1..400u64).prop_map(Action::Deliver),
        (1..400u64).prop_map(Action::Duplicate),
        (1..=2u64, node(), op).prop_map(|(client, node, op)| Action::Request { client, node, op }),
    ]
}

pub fn any_step() -> impl Strategy<Value = UserStep> {
    prop_oneof![
        4 => (1..700u64).prop_map(UserStep::Play),
        3 => (0..3_000u64).prop_map(UserStep::Seek),
        2 => Just(UserStep::Back),
        5 => any_action().prop_map(UserStep::Act),
        1 => (0..6usize).prop_map(UserStep::Switch),
        1 => Just(UserStep::NextNotableEvent),
        1 => Just(UserStep::PreviousNotableEvent),
    ]
}

/// Performs a step. A rejected action must leave the history unchanged.
pub fn perform(history: &mut History, step: UserStep) {
    match step {
        UserStep::Play(count) => play(history, count),
        UserStep::Seek(position) => history.seek(position),
        UserStep::Back => {
            history.back();
        }
        UserStep::Act(action) => {
            // Act halfway between now and the next event.
            let at = history
                .next_time()
                .map_or(history.now(), |next| (history.now() + next) / 2);
            let before = history.hash();
            let position = history.position();
            let branches = history.branches().len();
            if history.act(action, at).is_err() {
                let after = (history.position(), history.branches().len());
                assert_eq!((history.hash(), after), (before, (position, branches)));
            }
        }
        UserStep::Switch(id) => history.switch(id),
        UserStep::NextNotableEvent => {
            history.next_notable_event();
        }
        UserStep::PreviousNotableEvent => {
            history.previous_notable_event();
        }
    }
}

pub fn play(history: &mut History, count: u64) {
    for _ in 0..count {
        if !history.forward() {
            break;
        }
    }
}

/// A history that contains only the path to one branch's end.
pub fn linear_history(recording: &Recording, mut branch: usize) -> History {
    let end = recording.branches[branch].end;
    // All of the branch's own actions count.
    let mut last_shared_event = u64::MAX;
    let mut actions = Vec::new();
    // Walk from the branch to the root. Each ancestor contributes its actions up to the event at
    // which its child forked.
    loop {
        let recorded = &recording.branches[branch];
        let shared = recorded
            .actions
            .iter()
            .rev()
            .filter(|action| action.event <= last_shared_event);
        actions.extend(shared.cloned());
        let Some((parent, fork_event)) = recorded.from else {
            break;
        };
        branch = parent;
        last_shared_event = fork_event;
    }
    actions.reverse();
    let recorded = RecordedBranch {
        actions,
        end,
        ..RecordedBranch::default()
    };
    History::of(&Recording {
        branches: vec![recorded],
        ..Recording::new(recording.setup.clone())
    })
}
