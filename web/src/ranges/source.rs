//! Where the screen of ranges gets its cluster. It outlives the screen: the simulated run waits while
//! one of its groups is looked at.

use super::{Remote, Run};
use crate::live::Live;
use raftwerk_sim::ranges::TICK;
use std::cell::{Cell, RefCell, RefMut};

/// What the app and the frame loop share about ranges.
#[derive(Default)]
pub struct Source {
    /// Whether the screen is open.
    pub is_open: Cell<bool>,
    /// Made when it is first needed.
    run: RefCell<Option<Run>>,
    /// The ranges of the live cluster.
    pub remote: Remote,
}

impl Source {
    /// The simulated run.
    pub fn run(&self) -> RefMut<'_, Run> {
        RefMut::map(self.run.borrow_mut(), |run| {
            run.get_or_insert_with(|| Run::new(None))
        })
    }

    /// Shows another run, at the speed of the last.
    pub fn begin(&self, mut run: Run) {
        let mut old = self.run.borrow_mut();
        run.notch = old.as_ref().map_or(run.notch, |old| old.notch);
        *old = Some(run);
    }

    /// The moment of the simulated run in microseconds, if the screen is open.
    pub fn time(&self) -> Option<f64> {
        self.is_open
            .get()
            .then(|| (self.run().position().0 * TICK) as f64)
    }

    /// One animation frame; true if there is something new to draw. The stage of a live range needs the
    /// map as well, to know the nodes of its replicas.
    pub fn frame(&self, live: Option<&Live>, real_ms: f64) -> bool {
        match live {
            Some(live) => (self.is_open.get() || live.range().is_some()) && self.remote.frame(live),
            None => self.is_open.get() && self.run().frame(real_ms),
        }
    }
}
