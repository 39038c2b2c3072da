//! Converts between a history and its recording.

use super::{History, MAX_POSITION, Simulation};
use crate::recording::{Line, Moment, RecordedAction, Recording, Remark};
use crate::run::{PANIC, Run};
use crate::world::World;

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

    /// Replays a run and seeks to its claimed violation, or to its end.
    #[must_use]
    pub fn of_run(run: &Run) -> History {
        History::of(&run.clone().into())
    }
}

impl<S: Simulation> History<S> {
    /// All branches and the current position. `setup` describes the initial state.
    #[must_use]
    pub fn recording_with<T>(&self, setup: T) -> Recording<T, S::Action> {
        let place = |id| self.branches.iter().position(|branch| branch.id == id);
        let line = |branch: &super::Branch<S>| Line {
            from: branch.parent.and_then(place).map(|at| (at, branch.fork)),
            actions: (branch.actions.iter())
                .map(|(position, (at, what))| RecordedAction {
                    event: position + 1,
                    at: *at,
                    what: what.clone(),
                })
                .collect(),
            remarks: (branch.remarks.iter())
                .map(|(event, text)| Remark {
                    event: *event,
                    text: text.clone(),
                })
                .collect(),
            end: branch.end,
        };
        Recording {
            branches: self.branches.iter().map(line).collect(),
            here: Moment {
                branch: self.current,
                event: Some(self.position()),
                at: self.now(),
                hash: self.hash() as u32,
            },
            setup,
            claim: None,
            lesson: None,
        }
    }

    /// Replays a recording from its initial state. If it claims a panic, the replay stops there so
    /// that the caller does not panic too.
    #[must_use]
    pub fn replayed<T>(start: S, recording: &Recording<T, S::Action>) -> Self {
        let mut history = History::starting_at(start);
        let claim = recording.claim.as_ref();
        let stops = claim.filter(|claim| claim.check == PANIC);
        let last = stops.map_or(MAX_POSITION, |claim| claim.event);
        for line in &recording.branches {
            if let Some((parent, event)) = line.from {
                history.switch(parent);
                history.seek(event);
                let room = history.branch_here();
                assert!(room.is_ok(), "a recording has as many branches: {room:?}");
            }
            history.repeat(&line.actions, last);
            history.play_to(line.end.min(last));
            let remarks = line.remarks.iter();
            let remarks = remarks.map(|remark| (remark.event, remark.text.clone()));
            history.branches[history.current].remarks.extend(remarks);
        }
        let here = &recording.here;
        history.switch(here.branch);
        if let Some(event) = here.event {
            history.play_to(event.min(last));
            history.seek(event);
        } else {
            history.seek(history.position_of_time(here.at));
            history.play_until(here.at, last);
            if let Some(claim) = claim {
                history.seek(claim.event);
            }
        }
        history
    }

    fn repeat(&mut self, actions: &[RecordedAction<S::Action>], last: u64) {
        let mut before = None;
        for action in actions {
            match action.event.checked_sub(1) {
                Some(event) => self.play_to(event.min(last)),
                None if before.replace(action.at) != Some(action.at) => {
                    self.play_until(action.at, last)
                }
                None => {}
            }
            if self.position() >= last {
                return;
            }
            // Like every replay, skip actions that are not possible.
            let _ = self.act(action.what.clone(), action.at);
        }
    }

    /// Plays forward to a position, unless it has been reached.
    fn play_to(&mut self, event: u64) {
        while self.position() < event && self.forward() {}
    }

    /// Plays all events up to a time, but none after `last`.
    fn play_until(&mut self, time: u64, last: u64) {
        let most = last.saturating_sub(self.position());
        self.run_until(time, most.min(MAX_EVENTS));
    }
}
