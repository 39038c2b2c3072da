//! Observers that inspect a world after every event.

use crate::world::World;
use std::any::Any;
use std::fmt;

/// Observes a world after every event.
pub trait Watch {
    /// Called after an event.
    fn look(&mut self, world: &mut World);
}

/// The no-op observer.
impl Watch for () {
    fn look(&mut self, _: &mut World) {}
}

/// An observer that a world owns and clones with itself. Use it when other code steps the world.
pub trait Onlooker: Watch + Any + fmt::Debug + Send + Sync {
    /// Clones the observer.
    fn copy(&self) -> Box<dyn Onlooker>;
}

impl Clone for Box<dyn Onlooker> {
    fn clone(&self) -> Box<dyn Onlooker> {
        (**self).copy()
    }
}
