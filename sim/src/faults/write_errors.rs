//! Write errors: the node must fence itself (pitfall D2) and is restarted later.
//!
//! Write errors use their own random stream, so they do not shift other faults.

use super::State;
use crate::rng::{Purpose, Stream};
use crate::setup::{FaultPlan, Setup};

/// The write error schedule.
#[derive(Clone, Debug, Hash)]
pub(super) struct Failures {
    pub next: u64,
    stream: Stream,
}

impl Failures {
    pub fn new(setup: &Setup) -> Failures {
        let plan = &setup.faults;
        let mut stream = Stream::new(setup.seed, Purpose::DiskFailure, 0);
        let next = super::first(
            &mut stream,
            plan.fail_pause_max > 0,
            plan.fail_pause_min,
            plan.fail_pause_max,
        );
        Failures { next, stream }
    }

    /// Draws a node and the delay until its restart. `None` if too many nodes are down.
    pub fn draw(&mut self, now: u64, plan: &FaultPlan, state: State) -> Option<(u64, u64)> {
        let draw = &mut self.stream;
        self.next = now + draw.within(plan.fail_pause_min.max(1), plan.fail_pause_max);
        let lasts = draw.within(plan.lasts_min, plan.lasts_max);
        let node = draw.within(1, state.nodes);
        (state.down < plan.max_down).then_some((node, lasts))
    }
}
