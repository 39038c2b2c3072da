//! Takes the majority of a range away while `main` keeps its own: for some seconds, or until the storm ends.
//! The other faults of a storm seldom do that for long enough to call for a recovery.

use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_sim::{Purpose, Stream};

/// A loss begins in one of so many ticks.
const RARITY: u64 = 100;

pub(super) struct Losses {
    /// What keeps the lost nodes away, whatever else repairs them; and until when.
    events: Vec<Event>,
    until: u64,
    draw: Stream,
}

impl Losses {
    pub fn new(seed: u64) -> Losses {
        Losses {
            events: Vec::new(),
            until: 0,
            draw: Stream::new(seed, Purpose::Ranges, 7),
        }
    }

    pub fn tick(&mut self, cluster: &mut Cluster) {
        if cluster.now() < self.until {
            for event in &self.events {
                // It is refused if the node is down already, or was removed.
                let _ = cluster.act(event.clone());
            }
        } else if self.draw.below(RARITY) == 0 {
            self.begin(cluster);
        }
    }

    fn begin(&mut self, cluster: &Cluster) -> Option<()> {
        let (draw, ranges) = (&mut self.draw, &cluster.map().ranges);
        let range = ranges.get(draw.below(ranges.len().max(1) as u64) as usize)?;
        let mut lost: Vec<u64> = range.replicas.iter().map(|it| it.node).collect();
        // The smallest loss that costs the majority, and sometimes one node more.
        let least = range.target().len() - range.target().len() / 2 + draw.below(4) as usize / 3;
        while lost.len() > least {
            lost.remove(draw.below(lost.len() as u64) as usize);
        }
        let voters = cluster.world(0).members().voters;
        let left = voters.iter().filter(|id| !lost.contains(&id.0)).count();
        if left <= voters.len() / 2 {
            return None;
        }
        self.events = match draw.below(4) {
            0 => lost.into_iter().map(Event::Crash).collect(),
            1 => lost.into_iter().map(Event::Freeze).collect(),
            _ => vec![Event::CutOff(lost)],
        };
        self.until = match draw.below(4) {
            0 => u64::MAX,
            _ => cluster.now() + draw.within(500_000, 4_000_000),
        };
        Some(())
    }
}
