//! Disks that are low on space for a while, and may run out of it (pitfall D7).
//!
//! These faults use their own random stream, so they do not shift other faults.

use super::{ClusterState, Fault};
use crate::base::action::Action;
use crate::base::fault_counts::Class;
use crate::base::rng::{Purpose, Stream};
use crate::base::setup::{FaultPlan, Setup};

/// The schedule of low-space faults.
#[derive(Clone, Debug, Hash)]
pub(super) struct DiskFullInjector {
    pub next_at: u64,
    stream: Stream,
}

impl DiskFullInjector {
    pub fn new(setup: &Setup) -> DiskFullInjector {
        let plan = &setup.faults;
        let mut stream = Stream::new(setup.seed, Purpose::Full, 0);
        let next_at = super::first_fault_time(
            &mut stream,
            plan.fill_pause_max > 0,
            plan.fill_pause_min,
            plan.fill_pause_max,
        );
        DiskFullInjector { next_at, stream }
    }

    /// Draws a low-space fault and its duration. A node that runs out of space stops working, so
    /// the result is `None` if too many nodes are down already.
    pub fn draw(
        &mut self,
        now: u64,
        plan: &FaultPlan,
        state: ClusterState,
    ) -> Option<(Fault, u64)> {
        let rng = &mut self.stream;
        self.next_at = now + rng.within(plan.fill_pause_min.max(1), plan.fill_pause_max);
        let duration = rng.within(plan.duration_min, plan.duration_max);
        let targets_leader = rng.chance(plan.target_leader_per_million);
        let random_node = rng.within(1, state.nodes);
        let left = rng.within(0, plan.fill_left_max);
        let node = state
            .leader
            .filter(|_| targets_leader)
            .unwrap_or(random_node);
        let fault = Fault::single(Class::DiskFull, Action::FillDisk { node, left });
        (state.down < plan.max_down).then_some((fault, duration))
    }
}
