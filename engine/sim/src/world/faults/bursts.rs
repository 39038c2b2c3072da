//! Fault bursts: rapid crashes and restarts, possibly of all nodes at once, or repeated leadership
//! transfer requests.
//!
//! Unlike single faults, a burst leaves the cluster no time to settle. Bursts use their own random
//! stream, so they do not shift other faults.

use super::{ClusterState, Fault};
use crate::base::action::Action;
use crate::base::fault_counts::Class;
use crate::base::rng::{Purpose, Stream};
use crate::base::setup::{Bursts, Setup};

/// The time of the next fault in a burst, and the number remaining.
#[derive(Clone, Debug, Hash)]
pub(super) struct BurstInjector {
    pub next_at: u64,
    faults_left_in_burst: u64,
    is_restart_burst: bool,
    stream: Stream,
}

impl BurstInjector {
    pub fn new(setup: &Setup) -> BurstInjector {
        let plan = &setup.faults.bursts;
        let mut stream = Stream::new(setup.seed, Purpose::Burst, 0);
        let next_at =
            super::first_fault_time(&mut stream, plan.is_on(), plan.pause_min, plan.pause_max);
        BurstInjector {
            next_at,
            faults_left_in_burst: 0,
            is_restart_burst: false,
            stream,
        }
    }

    /// Draws a burst's next fault and its duration. `None` if there is no target.
    pub fn draw(&mut self, now: u64, plan: &Bursts, state: ClusterState) -> Option<(Fault, u64)> {
        let rng = &mut self.stream;
        if self.faults_left_in_burst == 0 {
            self.faults_left_in_burst = rng.within(2, plan.max_faults.max(2));
            const RESTART: usize = 0;
            self.is_restart_burst = rng.weighted(&[plan.restart, plan.transfer])? == RESTART;
        }
        self.faults_left_in_burst -= 1;
        let gap = rng.within(1, plan.gap_max.max(1));
        let pause = rng.within(plan.pause_min.max(1), plan.pause_max);
        // A short gap separates the faults of a burst, and a long pause follows its last fault.
        let is_last_fault = self.faults_left_in_burst == 0;
        self.next_at = now + if is_last_fault { pause } else { gap };
        // Draw the values for both kinds of burst, so that later draws do not depend on the kind.
        let node = rng.within(1, state.nodes);
        let transfer_bits = rng.bits();
        let duration_bits = rng.bits();
        if self.is_restart_burst {
            let duration = 1 + duration_bits % plan.gap_max.max(1);
            let crash = Fault::single(Class::RestartBurst, Action::Crash(node));
            return Some((crash, duration));
        }
        // The lowest bit decides whether the request names its target. The other bits pick the
        // recipient, if several nodes consider themselves leader.
        let names_target = transfer_bits.is_multiple_of(2);
        let transfer = Action::Transfer {
            node: state.pick_leader(transfer_bits / 2)?,
            to: names_target.then_some(node),
        };
        let no_duration = 0;
        Some((Fault::single(Class::TransferBurst, transfer), no_duration))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::queue::NEVER;

    #[test]
    fn bursts_are_bounded_and_separated_by_pauses() {
        let mut setup = Setup::playground(3, 1);
        assert_eq!(BurstInjector::new(&setup).next_at, NEVER);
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
        let mut now = bursts.next_at;
        let mut burst_count = 0;
        let mut drawn = Vec::new();
        for _ in 0..400 {
            drawn.extend(bursts.draw(now, &setup.faults.bursts, state));
            let has_burst_ended = bursts.next_at - now > setup.faults.bursts.gap_max;
            burst_count += u32::from(has_burst_ended);
            now = bursts.next_at;
        }
        assert_eq!(drawn.len(), 400);
        // A burst has 2 to 5 faults, so 400 faults form 80 to 200 bursts.
        assert!(
            (80..=200).contains(&burst_count),
            "{burst_count} bursts of two to five"
        );
        // Every fault is a short restart or a request to the leader, and both kinds are common.
        let restarts = drawn.iter().filter(|(fault, duration)| {
            matches!(fault.action(), Action::Crash(1..=3)) && (1..=10).contains(duration)
        });
        let transfers = drawn
            .iter()
            .filter(|(fault, _)| matches!(fault.action(), Action::Transfer { node: 2, .. }));
        assert_eq!(restarts.clone().count() + transfers.clone().count(), 400);
        assert!(restarts.count() > 50 && transfers.count() > 50);
    }
}
