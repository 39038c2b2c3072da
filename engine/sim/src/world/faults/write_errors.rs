//! Write errors: the node must fence itself (pitfall D2) and is restarted later.
//!
//! Write errors use their own random stream, so they do not shift other faults.

use super::ClusterState;
use crate::base::rng::{Purpose, Stream};
use crate::base::setup::{FaultPlan, Setup};

/// The write error schedule.
#[derive(Clone, Debug, Hash)]
pub(super) struct WriteErrorInjector {
    pub next_at: u64,
    stream: Stream,
}

impl WriteErrorInjector {
    pub fn new(setup: &Setup) -> WriteErrorInjector {
        let plan = &setup.faults;
        let mut stream = Stream::new(setup.seed, Purpose::DiskFailure, 0);
        let next_at = super::first_fault_time(
            &mut stream,
            plan.fail_pause_max > 0,
            plan.fail_pause_min,
            plan.fail_pause_max,
        );
        WriteErrorInjector { next_at, stream }
    }

    /// Draws a node and the delay until its restart. `None` if too many nodes are down.
    pub fn draw(&mut self, now: u64, plan: &FaultPlan, state: ClusterState) -> Option<(u64, u64)> {
        let rng = &mut self.stream;
        self.next_at = now + rng.within(plan.fail_pause_min.max(1), plan.fail_pause_max);
        let duration = rng.within(plan.duration_min, plan.duration_max);
        let node = rng.within(1, state.nodes);
        (state.down < plan.max_down).then_some((node, duration))
    }
}
