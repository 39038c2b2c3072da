//! A plug-in that draws actions from a weighted list.
//!
//! All schedules of a run fire at the same ticks. Operator requests and faults therefore come in
//! shared bursts, with quiet periods in which the cluster makes progress.

use crate::runner::{Context, Plugin, Source, Streams};
use raftwerk_sim::Stream;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_wire::ids::NodeId;

/// The percent chance of a choice each time the schedule fires, and a function that generates its
/// actions.
pub type Choice = (u64, fn(&mut Picker) -> Vec<Event>);

pub struct Schedule {
    choices: Vec<Choice>,
    ticks_left: u64,
    timer: Stream,
    rng: Stream,
}

impl Schedule {
    /// A choice is an action with its percent chance. The `fixed` choices keep their chances. Each
    /// seed disables some of the `varied` choices and doubles others, because a run with fewer
    /// kinds of actions explores each kind more deeply.
    pub fn new(
        streams: &mut Streams,
        source: Source,
        fixed: &[Choice],
        varied: &[Choice],
    ) -> Schedule {
        let mut rng = streams.claim(source);
        let varied = varied
            .iter()
            // Multiply the chance by 0, 1 or 2.
            .map(|(percent, choose)| (percent * rng.below(3), *choose));
        Schedule {
            choices: fixed.iter().copied().chain(varied).collect(),
            ticks_left: 2,
            timer: streams.schedule_timer(),
            rng,
        }
    }
}

impl Plugin for Schedule {
    fn actions(&mut self, cx: &Context) -> Vec<Event> {
        if self.ticks_left > 0 {
            self.ticks_left -= 1;
            return Vec::new();
        }
        // Mostly short pauses, and sometimes a long one in which the cluster can recover.
        let max_ticks = [4, 20, 20, 120][self.timer.below(4) as usize];
        self.ticks_left = self.timer.below(max_ticks);
        let rng = &mut self.rng;
        let cluster = &cx.cluster;
        let mut picker = Picker { rng, cluster };
        let mut actions = Vec::new();
        for (percent, choose) in &self.choices {
            if picker.rng.below(100) < *percent {
                actions.extend(choose(&mut picker));
            }
        }
        actions
    }
}

/// Makes random choices that fit the cluster's current state.
pub struct Picker<'a> {
    pub rng: &'a mut Stream,
    pub cluster: &'a Cluster,
}

impl Picker<'_> {
    pub fn one_of<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        items.get(self.rng.below(items.len().max(1) as u64) as usize)
    }

    /// A random node, biased towards the nodes involved in a replica move.
    pub fn node(&mut self) -> NodeId {
        let moving = self
            .cluster
            .map()
            .ranges
            .iter()
            // `moving` is 0 unless one of the range's replicas is being moved.
            .filter(|range| range.moving > 0);
        let busy = moving
            .flat_map(|range| &range.replicas)
            .map(|replica| replica.node);
        let nodes: Vec<NodeId> = self.cluster.nodes().map(|(id, _)| id).chain(busy).collect();
        self.one_of(&nodes).copied().unwrap_or(NodeId(1))
    }
}
