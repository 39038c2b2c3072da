//! Clogged links: one direction queues all messages for a while, then releases them at once
//! (`network::clogs`).
//!
//! Clogs use their own random stream, so they do not shift other faults.

use super::{ClusterState, Fault};
use crate::base::action::Action;
use crate::base::fault_counts::Class;
use crate::base::rng::{Purpose, Stream};
use crate::base::setup::{Clogs, Setup};

/// The clog schedule.
#[derive(Clone, Debug, Hash)]
pub(super) struct ClogInjector {
    pub next_at: u64,
    stream: Stream,
}

impl ClogInjector {
    pub fn new(setup: &Setup) -> ClogInjector {
        let plan = &setup.faults.clogs;
        let mut stream = Stream::new(setup.seed, Purpose::Clog, 0);
        let next_at =
            super::first_fault_time(&mut stream, plan.is_on(), plan.pause_min, plan.pause_max);
        ClogInjector { next_at, stream }
    }

    /// Draws a link direction and a duration. Half of the draws target the leader, if any, because
    /// a former leader's delayed messages are the most dangerous.
    pub fn draw(&mut self, now: u64, plan: &Clogs, state: ClusterState) -> (Fault, u64) {
        let rng = &mut self.stream;
        let nodes = state.nodes;
        self.next_at = now + rng.within(plan.pause_min.max(1), plan.pause_max);
        let duration = rng.within(plan.duration_min, plan.duration_max);
        let targets_leader = rng.below(2) == 0;
        let random_node = rng.within(1, nodes);
        let node = state
            .leader
            .filter(|_| targets_leader)
            .unwrap_or(random_node);
        // Any other node.
        let distance = rng.within(1, nodes.max(2) - 1);
        let peer = (node + distance - 1) % nodes + 1;
        let (from, to) = match rng.below(2) {
            0 => (node, peer),
            _ => (peer, node),
        };
        (
            Fault::single(Class::Clog, Action::Clog { from, to }),
            duration,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::queue::NEVER;

    #[test]
    fn clogs_cover_all_directions_and_favor_the_leader() {
        let mut setup = Setup::playground(3, 1);
        assert_eq!(ClogInjector::new(&setup).next_at, NEVER);
        setup.faults.clogs = Clogs {
            pause_min: 10,
            pause_max: 20,
            duration_min: 5,
            duration_max: 7,
        };
        let mut injector = ClogInjector::new(&setup);
        let state = ClusterState {
            nodes: 3,
            leader: Some(2),
            down: 0,
            stalled: 0,
            // Bit n stands for node n.
            leader_set: 1 << 2,
        };
        let mut drawn = std::collections::BTreeMap::new();
        for _ in 0..300 {
            let now = injector.next_at;
            let (fault, duration) = injector.draw(now, &setup.faults.clogs, state);
            let Action::Clog { from, to } = *fault.action() else {
                panic!("{fault:?}");
            };
            assert!((5..=7).contains(&duration) && from != to);
            assert!((now + 10..=now + 20).contains(&injector.next_at));
            *drawn.entry((from, to)).or_insert(0) += 1;
        }
        assert_eq!(drawn.len(), 6, "three nodes have six directed links");
        let at_leader: u32 = drawn
            .iter()
            .filter(|((from, to), _)| *from == 2 || *to == 2)
            .map(|(_, count)| count)
            .sum();
        // Without the bias, two thirds of the clogs (200) would involve the leader, S2. With it,
        // five sixths (250) are expected.
        assert!(at_leader > 220, "{at_leader} of 300");
    }
}
