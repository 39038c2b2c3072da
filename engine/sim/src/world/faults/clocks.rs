//! Clock faults: each node's clock drifts at a changing rate and may jump forward (pitfalls L6 and
//! L10).
//!
//! Only leases depend on clocks. With leases enabled, every rate stays within the configured bound
//! (`Timing::drift_ppm`) and no clock jumps. Without leases there are no limits. Clock faults use
//! their own random stream, so they do not shift other faults.

use super::{ClusterState, Fault};
use crate::base::action::Action;
use crate::base::fault_counts::Class;
use crate::base::queue::NEVER;
use crate::base::rng::{Purpose, Stream};
use crate::base::setup::{Clocks, MILLION, Setup};

/// The clock fault schedule.
#[derive(Clone, Debug, Hash)]
pub(super) struct DriftInjector {
    pub next_at: u64,
    /// The number of nodes that have been given their initial rate, at time zero.
    initialized_nodes: u64,
    stream: Stream,
}

impl DriftInjector {
    pub fn new(setup: &Setup) -> DriftInjector {
        let is_enabled = setup.faults.clocks.is_on();
        DriftInjector {
            next_at: if is_enabled { 0 } else { NEVER },
            initialized_nodes: 0,
            stream: Stream::new(setup.seed, Purpose::Clock, 0),
        }
    }

    /// Draws the clock that changes next, and the change.
    pub fn draw(&mut self, now: u64, plan: &Clocks, state: ClusterState) -> Fault {
        let rng = &mut self.stream;
        // The first draws, all at time zero, give each node in turn its initial rate.
        if self.initialized_nodes < state.nodes {
            self.initialized_nodes += 1;
            if self.initialized_nodes == state.nodes {
                self.next_at = now + rng.within(plan.pause_min, plan.pause_max);
            }
            let node = self.initialized_nodes;
            let rate = draw_rate(rng, plan.drift_ppm);
            return Fault::single(Class::ClockRate, Action::SetClockRate { node, rate });
        }
        self.next_at = now + rng.within(plan.pause_min.max(1), plan.pause_max);
        let node = rng.within(1, state.nodes);
        let rate = draw_rate(rng, plan.drift_ppm);
        let jump = rng.within(1, plan.jump_max.max(1));
        if plan.jump_max > 0 && rng.below(3) == 0 {
            Fault::single(Class::ClockJump, Action::JumpClock { node, by: jump })
        } else {
            Fault::single(Class::ClockRate, Action::SetClockRate { node, rate })
        }
    }
}

/// Draws the slowest rate, the fastest, or any in between. Bugs are most likely at the extremes.
fn draw_rate(rng: &mut Stream, drift: u32) -> u32 {
    let slow = MILLION - drift;
    let fast = MILLION + drift;
    let between = rng.within(slow.into(), fast.into()) as u32;
    [slow, fast, between][rng.below(3) as usize]
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn clocks_start_with_a_rate_then_change() {
        let mut setup = Setup::playground(3, 1);
        assert_eq!(DriftInjector::new(&setup).next_at, NEVER);
        setup.faults.clocks = Clocks {
            pause_min: 10,
            pause_max: 20,
            drift_ppm: 100,
            jump_max: 50,
        };
        let mut injector = DriftInjector::new(&setup);
        let state = ClusterState {
            nodes: 3,
            leader: None,
            down: 0,
            stalled: 0,
            leader_set: 0,
        };
        let mut drawn = Vec::new();
        for _ in 0..300 {
            let now = injector.next_at;
            let fault = injector.draw(now, &setup.faults.clocks, state);
            drawn.push((now, fault.action().clone()));
        }
        // First, each node gets its initial rate at time zero. The next fault follows a pause.
        for node in 1..=3 {
            let (now, fault) = drawn[node as usize - 1].clone();
            assert_matches!(fault, Action::SetClockRate { node: id, .. } if id == node);
            assert_eq!(now, 0);
        }
        let (first_change_at, _) = drawn[3];
        assert!((10..=20).contains(&first_change_at));
        // Rates stay within 100 ppm of one million, and both extremes occur.
        let rates = drawn.iter().filter_map(|(_, fault)| match fault {
            Action::SetClockRate { rate, .. } => Some(*rate),
            _ => None,
        });
        assert!(
            rates
                .clone()
                .all(|rate| (999_900..=1_000_100).contains(&rate))
        );
        for extreme in [999_900, 1_000_100] {
            assert!(rates.clone().any(|rate| rate == extreme));
        }
        // About a third of the 300 faults are jumps.
        let jumps = drawn.iter().filter(|(_, fault)| {
            matches!(
                fault,
                Action::JumpClock {
                    node: 1..=3,
                    by: 1..=50
                }
            )
        });
        assert!((50..150).contains(&jumps.count()));
    }
}
