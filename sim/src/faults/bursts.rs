//! Fault bursts: rapid crashes and restarts, possibly of all nodes at once, or repeated leadership
//! transfer requests.
//!
//! Unlike single faults, a burst leaves the cluster no time to settle. Bursts use their own random
//! stream, so they do not shift other faults.

use super::{AdminAction, AdminRequest, Fault, State};
use crate::rng::{Purpose, Stream};
use crate::setup::{Bursts, Setup};

/// The time of the next fault in a burst, and the number remaining.
#[derive(Clone, Debug, Hash)]
pub(super) struct BurstInjector {
    pub next: u64,
    left: u64,
    restarts: bool,
    stream: Stream,
}

impl BurstInjector {
    pub fn new(setup: &Setup) -> BurstInjector {
        let plan = &setup.faults.bursts;
        let mut stream = Stream::new(setup.seed, Purpose::Burst, 0);
        let next = super::first(&mut stream, plan.is_on(), plan.pause_min, plan.pause_max);
        BurstInjector {
            next,
            left: 0,
            restarts: false,
            stream,
        }
    }

    /// Draws a burst's next fault and its duration. `None` if there is no target.
    pub fn draw(&mut self, now: u64, plan: &Bursts, state: State) -> Option<(Fault, u64)> {
        let draw = &mut self.stream;
        if self.left == 0 {
            self.left = draw.within(2, plan.most.max(2));
            self.restarts = draw.weighted(&[plan.restart, plan.transfer])? == 0;
        }
        self.left -= 1;
        let gap = draw.within(1, plan.gap_max.max(1));
        let pause = draw.within(plan.pause_min.max(1), plan.pause_max);
        self.next = now + if self.left == 0 { pause } else { gap };
        let (node, place, lasts) = (draw.within(1, state.nodes), draw.bits(), draw.bits());
        if self.restarts {
            let lasts = 1 + lasts % plan.gap_max.max(1);
            return Some((Fault::Restart(node), lasts));
        }
        let what = AdminAction::Transfer((place % 2 == 0).then_some(node));
        let at = state.who_leads(place / 2)?;
        Some((Fault::Urge(AdminRequest { at, what }), 0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::NEVER;

    #[test]
    fn a_burst_is_bounded_and_followed_by_a_pause() {
        let mut setup = Setup::playground(3, 1);
        assert_eq!(BurstInjector::new(&setup).next, NEVER);
        setup.faults.bursts = Bursts {
            pause_min: 1_000_000,
            pause_max: 2_000_000,
            gap_max: 10,
            most: 5,
            restart: 1,
            transfer: 1,
        };
        let mut bursts = BurstInjector::new(&setup);
        let state = State {
            nodes: 3,
            leader: Some(2),
            down: 0,
            stalled: 0,
            leads: 0b100,
        };
        let (mut now, mut long, mut drawn) = (bursts.next, 0, Vec::new());
        for _ in 0..400 {
            drawn.extend(bursts.draw(now, &setup.faults.bursts, state));
            long += u32::from(bursts.next - now > 10);
            now = bursts.next;
        }
        assert_eq!(drawn.len(), 400);
        assert!((80..=200).contains(&long), "{long} bursts of two to five");
        let restarts = drawn.iter().filter(|(fault, lasts)| {
            matches!(fault, Fault::Restart(1..=3)) && (1..=10).contains(lasts)
        });
        let urges = drawn
            .iter()
            .filter(|(fault, _)| matches!(fault, Fault::Urge(AdminRequest { at: 2, .. })));
        assert_eq!(restarts.clone().count() + urges.clone().count(), 400);
        assert!(restarts.count() > 50 && urges.count() > 50);
    }
}
