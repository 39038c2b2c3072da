//! Graceful leave: a stopping node asks to be drained and removed, and keeps serving until then.
//! The timeouts are generous, because its disk may be deleted next, followed by that of another
//! node with the same ranges.

use super::jobs::JobKind;
use super::{JobId, Placement, PlacementOutput, Task};
use raftwerk_core::Time;
use raftwerk_wire::ranges::REPLICAS;

#[derive(Clone)]
pub(super) struct Leaving {
    /// The request, or `None` after giving up.
    job: Option<JobId>,
    /// The latest map generation that was seen. Every change of the map counts as progress.
    generation: u64,
    last_progress: Time,
    /// When `main` last had a leader while the range map marked at least one node as leaving.
    last_unblocked: Time,
}

impl Placement {
    /// Begins to leave the cluster. The driver stops the node when it is removed, or at an
    /// [`PlacementOutput::CannotLeave`].
    pub fn leave(&mut self, now: Time) -> JobId {
        let job = self.new_id();
        self.leaving = Some(Leaving {
            job: Some(job),
            generation: 0,
            last_progress: now,
            last_unblocked: now,
        });
        job
    }

    pub(super) fn min_nodes(&self) -> usize {
        let voters = self.view.nodes.iter().filter(|node| node.voter);
        match self.options.min_nodes {
            Some(nodes) if self.options.keeps_size => nodes.max(voters.count()),
            nodes => nodes.unwrap_or(REPLICAS),
        }
    }

    /// The size below which the cluster does not shrink by itself.
    pub(super) fn min_nodes_after_failures(&self) -> usize {
        let nodes = self.view.nodes.iter();
        let kept = nodes.filter(|node| node.voter && self.view.map.keeps(node.id));
        self.min_nodes().max(kept.count())
    }

    /// Call after refreshing the view. If this node wants to leave, starts a job that marks it as
    /// `leaving` in the range map, unless it is marked already.
    pub(super) fn request_leave(&mut self, now: Time) {
        let has_not_given_up = |leaving: &&mut Leaving| leaving.job.is_some();
        let Some(leaving) = self.leaving.as_mut().filter(has_not_given_up) else {
            return;
        };
        let map = &self.view.map;
        // `check_leave_timeouts` gives up if leaving makes no progress, or is blocked, for too
        // long. Any change of the range map counts as progress.
        let previous_generation = std::mem::replace(&mut leaving.generation, map.generation);
        if previous_generation != map.generation {
            leaving.last_progress = now;
        }
        // While `main` has a leader and some node (this one or another) is marked as leaving, the
        // cluster can move replicas away from that node, so leaving does not count as blocked.
        if self.view.leader.is_some() && map.labels.iter().any(|label| label.leaving) {
            leaving.last_unblocked = now;
        }
        if map.label(self.options.id).leaving {
            return;
        }
        // Give up only if the cluster is at its minimum size. Otherwise keep trying to mark this
        // node as leaving, which is not allowed while too few of the remaining nodes are alive.
        if self.view.nodes.len() <= self.min_nodes() {
            self.give_up_leaving("too few nodes would remain");
        } else if !self.has_job(|kind| matches!(kind, JobKind::Leave)) {
            self.start_job(now, JobKind::Leave, Task::ReadBarrier);
        }
    }

    /// Stops waiting for this node's removal if it is blocked or makes no progress. Call in every
    /// placement round, even if the view cannot be refreshed.
    pub(super) fn check_leave_timeouts(&mut self, now: Time) {
        let Some(leaving) = &self.leaving else {
            return;
        };
        if now.since(leaving.last_unblocked) > self.options.timing.leave_blocked {
            self.give_up_leaving("too few other nodes are reachable");
        } else if now.since(leaving.last_progress) > self.options.timing.leave {
            self.give_up_leaving("timed out while moving a replica");
        }
    }

    fn give_up_leaving(&mut self, reason: &'static str) {
        if let Some(job) = self.leaving.as_mut().and_then(|leaving| leaving.job.take()) {
            self.outputs.push(PlacementOutput::CannotLeave(job, reason));
        }
    }
}
