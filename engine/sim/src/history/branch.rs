//! One branch of a run: its actions, event times and checkpoints.
//!
//! A branch stores only the events after its fork. Earlier events belong to its parent.

use super::Simulation;
use super::events::TraceLog;
use crate::history::timeline::Recorder;
use crate::world::World;
use std::collections::BTreeMap;

/// The number of event times that share a base timestamp.
const TIMES_PER_BASE: usize = 1_024;

/// The recorded part of one branch. Positions count events from the start of the run.
#[derive(Clone, Debug)]
pub(super) struct Branch<S: Simulation = World> {
    pub id: usize,
    pub parent: Option<usize>,
    /// The position at which this branch leaves its parent. A position is a count of simulation
    /// events, such as message deliveries, timers and actions.
    pub fork_position: u64,
    pub fork_time: u64,
    /// The ID of the last trace event shared with the parent. Trace events are what the nodes
    /// report during a simulation event, and are numbered separately.
    pub last_shared_trace_id: u64,
    /// The last recorded position.
    pub end: u64,
    /// Each action as (time, action), keyed by the position before the action.
    pub actions: BTreeMap<u64, (u64, S::Action)>,
    /// The user's annotations, by position.
    pub annotations: BTreeMap<u64, String>,
    /// Copies of the whole simulation to seek from, by position.
    pub checkpoints: BTreeMap<u64, S>,
    pub checkpoint_bytes: u64,
    /// Events between two checkpoints.
    pub checkpoint_interval: u64,
    /// The trace events after the fork.
    pub trace_log: TraceLog,
    /// The time of each simulation event after the fork.
    pub times: Times,
    pub timeline: Recorder,
}

impl<S: Simulation> Branch<S> {
    /// A branch that begins at this world.
    pub fn new(id: usize, parent: Option<usize>, world: &S, timeline: Recorder) -> Self {
        let mut branch = Branch {
            id,
            parent,
            fork_position: world.events(),
            fork_time: world.now(),
            last_shared_trace_id: world.as_world().map_or(0, |world| world.trace_count),
            end: world.events(),
            actions: BTreeMap::new(),
            annotations: BTreeMap::new(),
            checkpoints: BTreeMap::new(),
            checkpoint_bytes: 0,
            checkpoint_interval: S::SNAPSHOT_INTERVAL,
            trace_log: TraceLog::default(),
            times: Times::default(),
            timeline,
        };
        branch.save_checkpoint(world);
        branch
    }

    /// Stores the trace events that the nodes emitted during the last simulation event. Only a
    /// single Raft group (a `World`) has any.
    pub fn store_trace_events(&mut self, world: &S) {
        for event in world
            .as_world()
            .into_iter()
            .flat_map(World::last_step_events)
        {
            self.trace_log.push(event);
        }
    }

    /// Stores a copy of the world, from which a seek can replay.
    pub fn save_checkpoint(&mut self, world: &S) {
        let copy = world.checkpoint();
        self.checkpoint_bytes += copy.memory_estimate();
        self.checkpoints.insert(copy.events(), copy);
    }

    /// Drops every second checkpoint, but never the first.
    pub fn thin_checkpoints(&mut self) {
        self.checkpoint_interval *= 2;
        let fork = self.fork_position;
        let interval = self.checkpoint_interval;
        self.checkpoints
            .retain(|position, _| *position == fork || position % interval == 0);
        self.checkpoint_bytes = self.checkpoints.values().map(S::memory_estimate).sum();
    }

    /// The checkpoint at or before a position.
    pub fn nearest_checkpoint(&self, position: u64) -> Option<&S> {
        self.checkpoints
            .range(..=position)
            .next_back()
            .map(|(_, world)| world)
    }

    /// Approximate memory use in bytes.
    pub fn memory(&self) -> u64 {
        // A rough size per action, including its B-tree entry.
        let actions = 96 * self.actions.len() as u64;
        self.checkpoint_bytes
            + self.trace_log.memory()
            + self.times.memory()
            + actions
            + self.timeline.memory()
    }
}

/// The time of each event. To save memory, each block of `TIMES_PER_BASE` events shares one full
/// timestamp in `bases`, and each event stores only a four-byte offset from it.
#[derive(Clone, Debug, Default)]
pub(super) struct Times {
    bases: Vec<u64>,
    offsets: Vec<u32>,
}

impl Times {
    /// Adds the time of the next event.
    pub fn push(&mut self, time: u64) {
        if self.offsets.len().is_multiple_of(TIMES_PER_BASE) {
            self.bases.push(time);
        }
        let base = self.bases.last().copied().unwrap_or(time);
        self.offsets
            .push(u32::try_from(time - base).unwrap_or(u32::MAX));
    }

    /// The time of the event at a zero-based index.
    pub fn at(&self, index: usize) -> u64 {
        self.bases[index / TIMES_PER_BASE] + u64::from(self.offsets[index])
    }

    /// How many of the events happened at or before a time.
    pub fn count_until(&self, time: u64) -> u64 {
        let mut low = 0;
        let mut high = self.offsets.len();
        while low < high {
            let middle = usize::midpoint(low, high);
            if self.at(middle) <= time {
                low = middle + 1
            } else {
                high = middle
            }
        }
        low as u64
    }

    /// Memory use in bytes.
    pub fn memory(&self) -> u64 {
        (8 * self.bases.len() + 4 * self.offsets.len()) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_counted_by_binary_search() {
        let mut times = Times::default();
        // Two events at each multiple of 10: 0, 0, 10, 10, 20, 20, and so on.
        (0..5_000).for_each(|n| times.push(10 * (n / 2)));
        assert_eq!(times.count_until(0), 2);
        assert_eq!(times.count_until(9), 2);
        assert_eq!(times.count_until(10), 4);
        assert_eq!(times.count_until(1_000_000), 5_000);
    }
}
