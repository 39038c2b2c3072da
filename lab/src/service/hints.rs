//! Failover hints: tells nodes that their leader has stopped, whether or not it has.

use raftwerk_sim::{Purpose, Stream, World};

/// One in this many rounds also gives false hints.
const FALSE_HINTS: u64 = 64;

#[derive(Clone, Debug)]
pub(super) struct Hints {
    pub true_hints: u64,
    pub false_hints: u64,
    next_round: u64,
    rng: Stream,
}

impl Hints {
    /// In half of the seeds all crashes are silent, as when a host loses power.
    pub fn new(seed: u64) -> Hints {
        let mut rng = Stream::new(seed, Purpose::Course, 25);
        let next_round = if rng.below(2) == 0 { 0 } else { u64::MAX };
        Hints {
            true_hints: 0,
            false_hints: 0,
            next_round,
            rng,
        }
    }

    pub fn stop(&mut self) {
        self.next_round = u64::MAX;
    }

    pub fn look(&mut self, world: &mut World) {
        if world.now() < self.next_round {
            return;
        }
        self.next_round = world.now() + self.rng.within(1_000, 40_000);
        let lies = self.rng.below(FALSE_HINTS) == 0;
        for node in 1..=world.setup().nodes {
            let leader = world.raft(node).and_then(|raft| raft.view().leader());
            let Some(leader) = leader.map(|id| id.0).filter(|id| *id != node) else {
                continue;
            };
            let is_true = world.raft(leader).is_none();
            if (is_true || lies) && self.rng.below(4) > 0 {
                world.hint_stopped(node, leader);
                self.true_hints += u64::from(is_true);
                self.false_hints += u64::from(!is_true);
            }
        }
    }
}
