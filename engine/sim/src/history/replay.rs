//! Converts between a history and its recording.

use super::{History, MAX_POSITION, Simulation};
use crate::history::recording::{
    Annotation, RecordedAction, RecordedBranch, Recording, SavedPosition,
};
use crate::history::run::{Claim, PANIC, Run};
use crate::world::World;
use crate::world::checks::is_found_by_replay;

/// Event limit between two actions that have a time but no event number.
const MAX_EVENTS: u64 = 2_000_000;

impl History {
    /// The setup, all actions and the current position.
    #[must_use]
    pub fn recording(&self) -> Recording {
        self.recording_with(self.setup().clone())
    }

    /// Replays a recording and seeks to its saved position.
    #[must_use]
    pub fn of(recording: &Recording) -> History {
        History::replayed(World::traced(&recording.setup), recording)
    }

    /// Replays a run and seeks to its expected violation, or to its end.
    #[must_use]
    pub fn of_run(run: &Run) -> History {
        History::of(&run.clone().into())
    }

    /// Whether the root branch reaches the claimed event in the claimed state, and has failed the
    /// claimed check by then. A check that only the test tools run is taken on trust.
    pub fn confirms(&mut self, claim: &Claim) -> bool {
        let root = 0;
        self.read_at(root, claim.event, |world| {
            // A tool rechecks every log at the end of its run.
            let mut world = world.clone();
            world.main_mut().check_everything();
            let main = world.main();
            let fails_check = main
                .violation()
                .is_some_and(|found| found.check == claim.check);
            main.events() == claim.event
                && claim.allows(main.fingerprint().into())
                && (fails_check || !is_found_by_replay(&claim.check))
        })
    }
}

impl<S: Simulation> History<S> {
    /// All branches and the current position. `setup` describes the initial state.
    #[must_use]
    pub fn recording_with<T>(&self, setup: T) -> Recording<T, S::Action> {
        let index_of = |id| self.branches.iter().position(|branch| branch.id == id);
        let to_recorded = |branch: &super::Branch<S>| RecordedBranch {
            from: branch
                .parent
                .and_then(index_of)
                .map(|at| (at, branch.fork_position)),
            actions: (branch.actions.iter())
                .map(|(position, (at, action))| RecordedAction {
                    // An action is stored under the position before it.
                    event: position + 1,
                    at: *at,
                    action: action.clone(),
                })
                .collect(),
            annotations: (branch.annotations.iter())
                .map(|(event, text)| Annotation {
                    event: *event,
                    text: text.clone(),
                })
                .collect(),
            end: branch.end,
        };
        Recording {
            branches: self.branches.iter().map(to_recorded).collect(),
            position: SavedPosition {
                branch: self.current,
                event: Some(self.position()),
                at: self.now(),
                fingerprint: self.fingerprint(),
            },
            setup,
            claim: None,
            lesson: None,
        }
    }

    /// Replays a recording from its initial state, and seeks to its saved position.
    ///
    /// A recording of a failed run names the failure and its position in its `claim`. For a panic,
    /// that is the position just before the event that panicked. The replay stops there, so that it
    /// does not panic too.
    #[must_use]
    pub fn replayed<T>(start: S, recording: &Recording<T, S::Action>) -> Self {
        let mut history = History::starting_at(start);
        let claim = recording.claim.as_ref();
        let panic_claim = claim.filter(|claim| claim.check == PANIC);
        let stop_position = panic_claim.map_or(MAX_POSITION, |claim| claim.event);
        for branch in &recording.branches {
            // Every branch except the root starts at an event of its parent.
            if let Some((parent, event)) = branch.from {
                history.switch(parent);
                history.seek(event);
                let result = history.branch_here();
                assert!(
                    result.is_ok(),
                    "a valid recording is within the branch limit: {result:?}"
                );
            }
            history.replay_actions(&branch.actions, stop_position);
            history.play_to(branch.end.min(stop_position));
            let notes = branch.annotations.iter();
            let notes = notes.map(|note| (note.event, note.text.clone()));
            history.branches[history.current].annotations.extend(notes);
        }
        // Go to the saved position: by event number if there is one, otherwise by time. The
        // position may lie beyond the events replayed so far, which `seek` cannot reach, or before
        // the current position, which playing cannot reach. So both cases seek and play.
        let saved = &recording.position;
        history.switch(saved.branch);
        if let Some(event) = saved.event {
            history.play_to(event.min(stop_position));
            history.seek(event);
        } else {
            history.seek(history.position_of_time(saved.at));
            history.play_until(saved.at, stop_position);
            if let Some(claim) = claim {
                // Show the failure that the recording reproduces.
                history.seek(claim.event);
            }
        }
        history
    }

    /// Performs each action at its recorded position, until `stop_position` is reached.
    fn replay_actions(&mut self, actions: &[RecordedAction<S::Action>], stop_position: u64) {
        let mut previous_time = None;
        for action in actions {
            // The action is itself an event, so play up to the event before it. Event number 0
            // means that only the action's time is known.
            match action.event.checked_sub(1) {
                Some(event) => self.play_to(event.min(stop_position)),
                // If several actions have only a time, and it is the same, play the events up to
                // that time only before the first action. The others follow it immediately.
                None if previous_time == Some(action.at) => {}
                None => {
                    previous_time = Some(action.at);
                    self.play_until(action.at, stop_position);
                }
            }
            if self.position() >= stop_position {
                return;
            }
            // A recording may be edited by hand, so an action may be impossible. Skip it.
            let _ = self.act(action.action.clone(), action.at);
        }
    }

    /// Plays forward to a position, unless it has been reached.
    fn play_to(&mut self, event: u64) {
        while self.position() < event && self.forward() {}
    }

    /// Plays all events up to a time, but none after `stop_position`.
    fn play_until(&mut self, time: u64, stop_position: u64) {
        let max_events = stop_position.saturating_sub(self.position());
        self.run_until(time, max_events.min(MAX_EVENTS));
    }
}
