//! Lets external checkers see every event of every group.

use super::{GroupMut, World};
use std::fmt;

type Observer = Box<dyn FnMut(&mut GroupMut)>;

#[derive(Default)]
pub(super) struct Observers(Vec<Observer>);

/// A copy of a world has a different future, which the original's observers must not see.
impl Clone for Observers {
    fn clone(&self) -> Observers {
        Observers::default()
    }
}

impl fmt::Debug for Observers {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        write!(out, "{} observers", self.0.len())
    }
}

impl World {
    /// Calls `observer` now with `main`, and at least once per event with that event's group. It may
    /// report violations, but must change nothing else.
    pub fn observe(&mut self, mut observer: impl FnMut(&mut GroupMut) + 'static) {
        observer(&mut self.main_mut());
        self.observers.0.push(Box::new(observer));
    }
}

impl GroupMut<'_> {
    pub(super) fn notify_observers(&mut self) {
        let mut observers = std::mem::take(&mut self.world.observers);
        for observer in &mut observers.0 {
            observer(self);
        }
        self.world.observers = observers;
    }
}
