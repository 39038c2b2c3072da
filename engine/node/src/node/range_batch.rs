//! Batches the writes of all ranges that this node leads, so that their rounds start together.
//!
//! Load that is spread over many ranges leaves each with too few writes to batch on its own, and
//! their rounds start at unrelated times. With one [`Batcher`] for all of them, the rounds share
//! their fsyncs, socket writes and wakeups, and each round carries more writes. Every range still
//! commits on its own.

use super::{Caller, Node, Recipient};
use crate::batching::Batcher;
use crate::request::ReplicaRequest;
use raftwerk_core::Time;
use raftwerk_wire::ids::GroupId;

/// The queued writes of all ranges. The limits on requests in progress bound the queue.
#[derive(Clone)]
pub(super) struct RangeBatch {
    pub batcher: Batcher<(GroupId, ReplicaRequest, Recipient)>,
    /// The ranges in the last batch that may not have committed it yet. Earlier batches are
    /// forgotten, so a range that is slow or has no quorum delays the others only once for each
    /// batch that it is in.
    uncommitted: Vec<GroupId>,
}

impl RangeBatch {
    pub fn new() -> RangeBatch {
        RangeBatch {
            batcher: Batcher::new(),
            uncommitted: Vec::new(),
        }
    }

    /// Removes and returns the queued writes of one range.
    pub fn take_writes_of(&mut self, group: GroupId) -> Vec<(ReplicaRequest, Recipient)> {
        let writes = self.batcher.extract(|(target, ..)| *target == group);
        writes
            .into_iter()
            .map(|(_, write, to)| (write, to))
            .collect()
    }
}

impl<C: Caller> Node<C> {
    /// Passes the batched writes to their replicas, if the batch is due.
    pub(super) fn advance_range_batch(&mut self, now: Time) {
        let batch = &mut self.range_batch;
        // Writes in `requests` have left the batch, but have not been proposed yet.
        let has_committed = |group: &mut GroupId| {
            let state = &self.groups[group.index()];
            let replica = state.replica.as_ref();
            state.requests.is_empty() && !replica.is_some_and(|replica| replica.is_replicating())
        };
        // Stop at the first uncommitted range, so that a call does not check every range.
        while batch.uncommitted.pop_if(has_committed).is_some() {}
        batch.batcher.decide(!batch.uncommitted.is_empty(), now);

        let mut ranges = Vec::new();
        while let Some((group, request, to)) = self.range_batch.batcher.pop() {
            self.push_request(group, request, to);
            ranges.push(group);
        }
        if !ranges.is_empty() {
            ranges.sort_unstable();
            ranges.dedup();
            self.range_batch.batcher.set_group_count(ranges.len());
            self.range_batch.uncommitted = ranges;
        }
    }
}
