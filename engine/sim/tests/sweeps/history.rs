//! Rewinding and branching after random user steps.

use proptest::prelude::*;
use raftwerk_sim::{History, Setup};

use crate::user_steps::{any_step, faulty_setup, linear_history, perform};

/// For each position: the state hash, the time and the ID of the last trace event.
type States = Vec<(u64, u64, Option<u64>)>;

fn play_branch(history: &mut History) -> States {
    history.seek(0);
    let mut states = Vec::new();
    loop {
        let last = history.recent_events(1).last().map(|event| event.id);
        states.push((history.hash(), history.now(), last));
        if history.position() == history.end() {
            return states;
        }
        assert!(history.forward());
    }
}

/// The positions of a branch's notable events, such as elections and commits, newest first.
fn notable_events(history: &mut History) -> Vec<u64> {
    history.seek(history.end());
    let mut all = Vec::new();
    while history.previous_notable_event() {
        all.push(history.position());
    }
    all
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    /// After random steps, seeking to any position on any branch gives the state that playing
    /// gives.
    #[test]
    fn seeking_is_the_same_as_playing(
        seed in 0..1_000u64,
        has_faults: bool,
        steps in prop::collection::vec(any_step(), 1..40),
        targets in prop::collection::vec((0..6usize, 0..4_000u64), 1..25),
    ) {
        let setup = if has_faults { faulty_setup(seed) } else { Setup::playground(3, seed) };
        let mut history = History::new(setup);
        for step in steps {
            perform(&mut history, step);
        }
        // Play each branch from its start, then compare with seeking to random positions.
        let mut branch_states = Vec::new();
        for branch in history.branches() {
            history.switch(branch.id);
            prop_assert_eq!(history.branch(), branch.id);
            branch_states.push((branch.id, play_branch(&mut history)));
        }
        for (pick, position) in targets {
            let (id, states) = &branch_states[pick % branch_states.len()];
            history.switch(*id);
            let position = position % states.len() as u64;
            history.seek(position);
            prop_assert_eq!(history.position(), position);
            let last = history.recent_events(1).last().map(|event| event.id);
            prop_assert_eq!((history.hash(), history.now(), last), states[position as usize]);
        }
        prop_assert_eq!(history.world().main().violation(), None);
    }

    /// A branch has the same timeline and notable events as the same run without other branches.
    #[test]
    fn branches_are_independent(
        seed in 0..1_000u64,
        steps in prop::collection::vec(any_step(), 1..40),
    ) {
        let mut history = History::new(Setup::playground(3, seed));
        for step in steps {
            perform(&mut history, step);
        }
        let recording = history.recording();
        for (index, branch) in history.branches().into_iter().enumerate() {
            history.switch(branch.id);
            let mut linear = linear_history(&recording, index);
            prop_assert_eq!(linear.timeline(), history.timeline());
            prop_assert_eq!(notable_events(&mut linear), notable_events(&mut history));
        }
    }
}
