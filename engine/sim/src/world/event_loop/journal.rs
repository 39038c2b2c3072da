//! Records random faults and workload operations as timed actions, so that a run can be replayed
//! without its fault plan and workload.

use super::{GroupMut, World};
use crate::base::action::{Action, TimedAction};
use crate::base::setup::Setup;

impl World {
    /// Creates a world that records its actions. For `traced`, see [`World::traced`].
    #[must_use]
    pub fn recorded(setup: &Setup, traced: bool) -> World {
        let mut world = World::start(setup, traced);
        world.main_mut().journal = Some(Vec::new());
        world
    }
}

impl GroupMut<'_> {
    /// Appends an action to the group's journal, if it has one.
    pub(super) fn record_action(&mut self, action: Action) {
        let time = self.world.now - self.created_at;
        if let Some(journal) = &mut self.journal {
            journal.push(TimedAction { at: time, action });
        }
    }
}
