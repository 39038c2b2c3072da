//! A node that is stopped asks to be emptied and removed, and serves until then. It is patient, since
//! whoever stopped it may delete its disk next, and that of another node with the same ranges.

use super::jobs::Purpose;
use super::{JobId, Output, Placement, Task};
use raftwerk_core::Time;
use raftwerk_wire::ranges::REPLICAS;

#[derive(Clone)]
pub(super) struct Leaving {
    /// The request; `None` once it is refused.
    job: Option<JobId>,
    /// The newest generation of the map, and when it came.
    generation: u64,
    progress: Time,
    /// When `main` last had a leader while some node was allowed to leave.
    hopeful: Time,
}

impl Placement {
    /// Begins to leave the cluster. The driver stops the node when it is removed, or at an
    /// [`Output::CannotLeave`].
    pub fn leave(&mut self, now: Time) -> JobId {
        let job = self.new_id();
        self.leaving = Some(Leaving {
            job: Some(job),
            generation: 0,
            progress: now,
            hopeful: now,
        });
        job
    }

    pub(super) fn floor_for_leaving(&self) -> usize {
        self.options.floor.unwrap_or(REPLICAS)
    }

    /// After a look at the cluster.
    pub(super) fn ask_to_leave(&mut self, now: Time) {
        let Some(leaving) = self.leaving.as_mut().filter(|it| it.job.is_some()) else {
            return;
        };
        let map = &self.view.map;
        if std::mem::replace(&mut leaving.generation, map.generation) != map.generation {
            leaving.progress = now;
        }
        if self.view.leader.is_some() && map.labels.iter().any(|label| label.leaving) {
            leaving.hopeful = now;
        }
        if map.label(self.options.id).leaving {
            return;
        }
        // Above the floor, a node that may not leave still serves until the others have left.
        if self.view.nodes.len() <= self.floor_for_leaving() {
            self.give_up_leaving("too few nodes would remain");
        } else if !self.has_job(|purpose| matches!(purpose, Purpose::Leave)) {
            self.begin(now, Purpose::Leave, Task::Confirm);
        }
    }

    /// In every round, also if the node cannot look at the cluster.
    pub(super) fn watch_leaving(&mut self, now: Time) {
        let Some(leaving) = &self.leaving else {
            return;
        };
        if now.since(leaving.hopeful) > self.options.timing.leave_blocked {
            self.give_up_leaving("too few other nodes are reachable");
        } else if now.since(leaving.progress) > self.options.timing.leave {
            self.give_up_leaving("timed out while moving a replica");
        }
    }

    fn give_up_leaving(&mut self, why: &'static str) {
        if let Some(job) = self.leaving.as_mut().and_then(|it| it.job.take()) {
            self.outputs.push(Output::CannotLeave(job, why));
        }
    }
}
