//! Lets external checkers see every event of every group.

use super::World;
use std::fmt;

type Observer = Box<dyn FnMut(&mut World)>;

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
    /// Calls `observer` now, and at least once per event with that event's group selected. It may
    /// report violations, but must change nothing else.
    pub fn observe(&mut self, mut observer: impl FnMut(&mut World) + 'static) {
        observer(self);
        self.observers.0.push(Box::new(observer));
    }

    pub(super) fn notify_observers(&mut self) {
        let mut observers = std::mem::take(&mut self.observers);
        for observer in &mut observers.0 {
            observer(self);
        }
        self.observers = observers;
    }
}
