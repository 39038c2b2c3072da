//! Fault bursts: rapid crashes and restarts, possibly of all nodes at once, or repeated leadership
//! transfer requests.
//!
//! Unlike single faults, a burst leaves the cluster no time to settle. Bursts use their own random
//! stream, so they do not shift other faults.

use super::{AdminAction, AdminRequest, ClusterState, Fault};
use crate::rng::{Purpose, Stream};
use crate::setup::{Bursts, Setup};

/// The time of the next fault in a burst, and the number remaining.
#[derive(Clone, Debug, Hash)]
pub(super) struct BurstInjector {
    pub next: u64,
    remaining: u64,
    is_restart_burst: bool,
    stream: Stream,
}

impl BurstInjector {
    pub fn new(setup: &Setup) -> BurstInjector {
        let plan = &setup.faults.bursts;
        let mut stream = Stream::new(setup.seed, Purpose::Burst, 0);
        let next =
            super::first_fault_time(&mut stream, plan.is_on(), plan.pause_min, plan.pause_max);
        BurstInjector {
            next,
            remaining: 0,
            is_restart_burst: false,
            stream,
        }
    }

    /// Draws a burst's next fault and its duration. `None` if there is no target.
    pub fn draw(&mut self, now: u64, plan: &Bursts, state: ClusterState) -> Option<(Fault, u64)> {
        let rng = &mut self.stream;
        if self.remaining == 0 {
            self.remaining = rng.within(2, plan.max_faults.max(2));
            const RESTART: usize = 0;
            self.is_restart_burst = rng.weighted(&[plan.restart, plan.transfer])? == RESTART;
        }
        self.remaining -= 1;
        let gap = rng.within(1, plan.gap_max.max(1));
        let pause = rng.within(plan.pause_min.max(1), plan.pause_max);
        self.next = now + if self.remaining == 0 { pause } else { gap };
        // Draw the values for both kinds of burst, so that later draws do not depend on the kind.
        let node = rng.within(1, state.nodes);
        let choice = rng.bits();
        let duration = rng.bits();
        if self.is_restart_burst {
            let duration = 1 + duration % plan.gap_max.max(1);
            return Some((Fault::Restart(node), duration));
        }
        // Half of the transfers name their target. The remaining bits choose the leader to ask.
        let action = AdminAction::Transfer(choice.is_multiple_of(2).then_some(node));
        let leader = state.pick_leader(choice / 2)?;
        let no_duration = 0;
        Some((
            Fault::BurstTransfer(AdminRequest { leader, action }),
            no_duration,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::NEVER;

    #[test]
    fn bursts_are_bounded_and_separated_by_pauses() {
        let mut setup = Setup::playground(3, 1);
        assert_eq!(BurstInjector::new(&setup).next, NEVER);
        setup.faults.bursts = Bursts {
            pause_min: 1_000_000,
            pause_max: 2_000_000,
            gap_max: 10,
            max_faults: 5,
            restart: 1,
            transfer: 1,
        };
        let mut bursts = BurstInjector::new(&setup);
        let state = ClusterState {
            nodes: 3,
            leader: Some(2),
            down: 0,
            stalled: 0,
            // Bit n stands for node n.
            leader_set: 1 << 2,
        };
        let mut now = bursts.next;
        let mut pauses = 0;
        let mut drawn = Vec::new();
        for _ in 0..400 {
            drawn.extend(bursts.draw(now, &setup.faults.bursts, state));
            let has_burst_ended = bursts.next - now > setup.faults.bursts.gap_max;
            pauses += u32::from(has_burst_ended);
            now = bursts.next;
        }
        assert_eq!(drawn.len(), 400);
        // A burst has 2 to 5 faults, so 400 faults form 80 to 200 bursts.
        assert!(
            (80..=200).contains(&pauses),
            "{pauses} bursts of two to five"
        );
        // Every fault is a short restart or a request to the leader, and both kinds are common.
        let restarts = drawn.iter().filter(|(fault, duration)| {
            matches!(fault, Fault::Restart(1..=3)) && (1..=10).contains(duration)
        });
        let transfers = drawn.iter().filter(|(fault, _)| {
            matches!(fault, Fault::BurstTransfer(AdminRequest { leader: 2, .. }))
        });
        assert_eq!(restarts.clone().count() + transfers.clone().count(), 400);
        assert!(restarts.count() > 50 && transfers.count() > 50);
    }
}
