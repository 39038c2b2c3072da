//! Replays the fault phase of a run. The order of events and actions is part of the link format.

use crate::history::run::Run;
use crate::world::World;

/// The maximum number of events between two actions.
const MAX_EVENTS: u64 = 2_000_000;

impl Run {
    /// The number of actions before healing.
    #[must_use]
    pub fn fault_phase_len(&self) -> usize {
        self.actions
            .iter()
            .take_while(|action| !action.action.stops_faults())
            .count()
    }

    /// Replays the run's actions in `world`, which must be newly created from the run's setup.
    /// Stops when a check fails, or just before the action that ends all faults (*healing*).
    pub fn replay(&self, world: &mut World) {
        let (faults, healing) = self.actions.split_at(self.fault_phase_len());
        let mut previous_time = None;
        for action in faults {
            // Actions with the same time follow each other with no event in between.
            if previous_time != Some(action.at) {
                run_to(world, action.at);
            }
            previous_time = Some(action.at);
            if world.main().violation().is_some() {
                return;
            }
            // An action that is no longer possible is skipped.
            let _ = world.main_mut().act_at(&action.action, action.at);
        }
        // If the run goes on to end all faults, stop at the time of that action.
        let Some(heal) = healing.first() else {
            return run_to(world, self.until);
        };
        if previous_time != Some(heal.at) {
            run_to(world, heal.at);
        }
        if world.main().violation().is_none() {
            // In the original run, the clock may have reached `heal.at` through a random fault that
            // had no effect. Such a fault is not recorded, so advance the clock here.
            world.now = world.now.max(heal.at);
        }
    }
}

/// Runs all events up to `time`. Stops early after a violation or `MAX_EVENTS` events.
fn run_to(world: &mut World, time: u64) {
    let limit = world.main().events() + MAX_EVENTS;
    let is_due = |world: &World| world.next_time().is_some_and(|next| next <= time);
    while world.main().violation().is_none() && world.main().events() < limit && is_due(world) {
        world.step();
    }
}
