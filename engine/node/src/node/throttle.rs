//! Delays writes before they are proposed: all of them during a backup's pause, and large ones while too
//! many are uncommitted, because a small write has to wait for everything ahead of it in the log.

use super::{AttemptId, Call};
use crate::request::ReplicaRequest;
use raftwerk_core::Time;
use raftwerk_wire::ids::GroupId;
use std::collections::BTreeMap;

const SMALL_BYTES: usize = 16 << 10;
const MEDIUM_BYTES: usize = 256 << 10;
const MIB: usize = 1 << 20;

/// Each size class has its own queue, so a write never waits behind much larger ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Small,
    Medium,
    Large,
}

#[derive(Clone, Default)]
struct Queue {
    /// The total weight of the proposed writes.
    in_flight: usize,
    /// The weight of each delayed write, in arrival order.
    waiting: BTreeMap<AttemptId, usize>,
}

impl Queue {
    fn has_capacity(&self, class: Class, weight: usize) -> bool {
        // The capacity is in bytes of proposed writes that have no reply yet.
        let capacity = if class == Class::Large { 3 * MIB } else { MIB };
        self.in_flight + weight <= capacity
    }
}

#[derive(Clone, Default)]
pub(super) struct Throttle {
    pub paused_until: Time,
    /// By group and class. Idle queues are removed.
    queues: BTreeMap<(GroupId, Class), Queue>,
}

/// The queue of a throttled write, as (group, size class), and its weight: the bytes that it counts
/// against the queue's capacity. Small writes weigh nothing. Returns `None` for any other call.
fn classify(call: &Call) -> Option<((GroupId, Class), usize)> {
    let (class, weight) = match &call.request {
        ReplicaRequest::Write(entry) if call.is_throttled => match entry.len() {
            ..=SMALL_BYTES => (Class::Small, 0),
            bytes if bytes <= MEDIUM_BYTES => (Class::Medium, bytes),
            bytes if bytes <= MIB => (Class::Large, bytes),
            // The capacity of this class is 3 MiB, so a weight of 2 MiB admits one oversized write
            // at a time, whatever its size.
            _ => (Class::Large, 2 * MIB),
        },
        _ => return None,
    };
    Some(((call.group, class), weight))
}

impl Throttle {
    /// Whether a new local attempt has to queue.
    pub fn delays(&self, now: Time, call: &Call) -> bool {
        classify(call).is_some_and(|((group, class), weight)| {
            let is_busy =
                |queue: &Queue| !queue.waiting.is_empty() || !queue.has_capacity(class, weight);
            now < self.paused_until || self.queues.get(&(group, class)).is_some_and(is_busy)
        })
    }

    pub fn enqueue(&mut self, id: AttemptId, call: &Call) {
        if let Some((key, weight)) = classify(call) {
            self.queues
                .entry(key)
                .or_default()
                .waiting
                .insert(id, weight);
        }
    }

    /// Counts a write that is being proposed.
    pub fn start(&mut self, call: &Call) {
        if let Some((key, weight @ 1..)) = classify(call) {
            self.queues.entry(key).or_default().in_flight += weight;
        }
    }

    /// Undoes `enqueue` or `start`.
    pub fn remove(&mut self, id: AttemptId, call: &Call) {
        if let Some((key, weight)) = classify(call)
            && let Some(queue) = self.queues.get_mut(&key)
        {
            let was_proposed = queue.waiting.remove(&id).is_none();
            if was_proposed {
                queue.in_flight -= weight;
            }
            if queue.in_flight == 0 && queue.waiting.is_empty() {
                self.queues.remove(&key);
            }
        }
    }

    /// A delayed write that fits, and the earliest time at which it may be proposed.
    pub fn next(&self) -> Option<(Time, AttemptId)> {
        self.queues.iter().find_map(|((_, class), queue)| {
            let (id, weight) = queue.waiting.first_key_value()?;
            queue
                .has_capacity(*class, *weight)
                .then_some((self.paused_until, *id))
        })
    }
}
