//! Takes down the majority of a range while `main` keeps its quorum, for some seconds or the rest of the
//! fault phase. Other faults rarely last long enough to call for a recovery.

use crate::runner::{Context, Plugin, Source, Streams};
use raftwerk_node::node::MAIN;
use raftwerk_sim::Stream;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_wire::ids::NodeId;

/// The average number of ticks between outages.
const MEAN_INTERVAL: u64 = 100;

pub struct QuorumLoss {
    /// Repeated until the outage ends, to undo the repairs of other plug-ins.
    events: Vec<Event>,
    ends_at: u64,
    rng: Stream,
}

impl QuorumLoss {
    pub fn new(streams: &mut Streams) -> QuorumLoss {
        QuorumLoss {
            events: Vec::new(),
            ends_at: 0,
            rng: streams.claim(Source::QuorumLoss),
        }
    }

    /// Picks a range, and plans an outage of its majority. Returns `None` if `main` would lose its
    /// quorum too.
    fn plan_outage(&mut self, cluster: &Cluster) -> Option<()> {
        let rng = &mut self.rng;
        let ranges = &cluster.map().ranges;
        let range = ranges.get(rng.below(ranges.len().max(1) as u64) as usize)?;
        let mut lost: Vec<NodeId> = range.replicas.iter().map(|replica| replica.node).collect();
        // The smallest loss that breaks the quorum, and sometimes one more node.
        let voter_count = range.target_voters().len();
        let loses_one_more = rng.below(4) == 3;
        let extra = usize::from(loses_one_more);
        let loss_size = voter_count - voter_count / 2 + extra;
        while lost.len() > loss_size {
            lost.remove(rng.below(lost.len() as u64) as usize);
        }
        let voters = cluster.group(MAIN).members().voters;
        let survivors = voters
            .iter()
            .filter(|id| !lost.contains(&NodeId::of_main_replica(**id)))
            .count();
        if survivors <= voters.len() / 2 {
            return None;
        }
        self.events = match rng.below(4) {
            0 => lost.into_iter().map(Event::Crash).collect(),
            1 => lost.into_iter().map(Event::Freeze).collect(),
            _ => vec![Event::CutOff(lost)],
        };
        // One outage in four lasts for the rest of the fault phase.
        self.ends_at = match rng.below(4) {
            0 => u64::MAX,
            _ => cluster.now() + rng.within(500_000, 4_000_000),
        };
        Some(())
    }
}

impl Plugin for QuorumLoss {
    fn actions(&mut self, cx: &Context) -> Vec<Event> {
        if cx.cluster.now() < self.ends_at {
            // Repeat the faults in every tick, because other plug-ins may have repaired them.
            return self.events.clone();
        }
        if self.rng.below(MEAN_INTERVAL) == 0 {
            self.plan_outage(&cx.cluster);
        }
        Vec::new()
    }
}
