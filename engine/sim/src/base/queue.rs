//! The queue of future events, ordered by (time, sequence).
//!
//! It holds two kinds of events. *Arrivals* are one-off events for messages in flight. *Slots* are
//! permanent and get rescheduled: each node's timer and disk, each client, and the fault plan.
//! Rescheduling a slot leaves no stale entry behind, which matters because a follower's deadline
//! moves with every heartbeat. Every scheduled event gets the next sequence number, so events with
//! the same time run in the order in which they were scheduled.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The time of an event that is not scheduled.
pub(crate) const NEVER: u64 = u64::MAX;

/// The next event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// A slot of the group at this index is due.
    Slot(usize, usize),
    /// This machine's process is due. It runs after all other events of the same time.
    Process(u64),
    /// The message in this slot of the network arrives, unless its sequence number has changed.
    Arrival { message_slot: u32, seq: u64 },
}

#[derive(Clone, Copy, Debug)]
struct Due {
    time: u64,
    seq: u64,
}

const IDLE: Due = Due {
    time: NEVER,
    seq: 0,
};

/// All future events of a world.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queue {
    /// The last sequence number issued. It orders events that have the same time.
    seq: u64,
    /// For each Raft group, one *slot* per node, client and fault plan, with its next deadline.
    slots: Vec<Vec<Due>>,
    /// For each machine, the time at which its server process runs next.
    processes: Vec<u64>,
    /// A min-heap of (time, sequence number, message slot).
    arrivals: BinaryHeap<Reverse<(u64, u64, u32)>>,
}

impl Queue {
    /// Adds the slots of the next group.
    pub fn add_group(&mut self, slots: usize) {
        self.slots.push(vec![IDLE; slots]);
    }

    /// Inserts a slot, which shifts the indexes of later slots up by one.
    pub fn insert_slot(&mut self, group: usize, index: usize) {
        self.slots[group].insert(index, IDLE);
    }

    /// Schedules a machine's process, unless it is already due earlier.
    pub fn wake(&mut self, machine: u64, time: u64) {
        let index = machine as usize - 1;
        if self.processes.len() <= index {
            self.processes.resize(index + 1, NEVER);
        }
        self.processes[index] = self.processes[index].min(time);
    }

    /// Removes the event of a machine's process.
    pub fn pop_process(&mut self, machine: u64) {
        self.processes[machine as usize - 1] = NEVER;
    }

    fn next_seq(&mut self) -> u64 {
        self.seq += 1;
        self.seq
    }

    /// Reschedules a slot. If its time is unchanged, it keeps its order among events with the same
    /// time.
    pub fn set(&mut self, group: usize, slot: usize, time: u64) {
        if self.slots[group][slot].time != time {
            let seq = self.next_seq();
            self.slots[group][slot] = Due { time, seq };
        }
    }

    /// Schedules an arrival; returns its sequence number.
    pub fn arrive(&mut self, time: u64, message_slot: u32) -> u64 {
        let seq = self.next_seq();
        self.arrivals.push(Reverse((time, seq, message_slot)));
        seq
    }

    /// The next event and its time, if there is one.
    pub fn peek(&self) -> Option<(u64, Next)> {
        let mut earliest = (NEVER, NEVER);
        let mut next = None;
        for (group, slots) in self.slots.iter().enumerate() {
            for (slot, due) in slots.iter().enumerate() {
                if due.time != NEVER && (due.time, due.seq) < earliest {
                    earliest = (due.time, due.seq);
                    next = Some(Next::Slot(group, slot));
                }
            }
        }
        if let Some(Reverse((time, seq, message_slot))) = self.arrivals.peek().copied()
            && (time, seq) < earliest
        {
            earliest = (time, seq);
            next = Some(Next::Arrival { message_slot, seq });
        }
        // Processes have no sequence number, so they run last among events with the same time.
        for (machine, time) in (1..).zip(&self.processes) {
            if *time < earliest.0 {
                earliest.0 = *time;
                next = Some(Next::Process(machine));
            }
        }
        next.map(|next| (earliest.0, next))
    }

    /// Removes the first arrival.
    pub fn pop_arrival(&mut self) {
        self.arrivals.pop();
    }

    /// Drops arrivals from the front until one satisfies `is_live`.
    pub fn drop_cancelled_arrivals(&mut self, is_live: impl Fn(u32, u64) -> bool) {
        while let Some(Reverse((_, seq, message_slot))) = self.arrivals.peek().copied() {
            if is_live(message_slot, seq) {
                break;
            }
            self.arrivals.pop();
        }
    }

    /// Every slot's time and sequence number, for hashing.
    pub fn slots(&self, group: usize) -> impl Iterator<Item = (u64, u64)> {
        self.slots[group].iter().map(|due| (due.time, due.seq))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The only Raft group in these tests.
    const GROUP: usize = 0;

    #[test]
    fn events_are_ordered_by_time_then_sequence() {
        let mut queue = Queue::default();
        queue.add_group(2);
        // Schedule three events for time 5: slot 1, a message, then slot 0. They must run in that
        // order.
        let time = 5;
        let message_slot = 9;
        queue.set(GROUP, 1, time);
        let seq = queue.arrive(time, message_slot);
        queue.set(GROUP, 0, time);
        assert_eq!(queue.peek(), Some((time, Next::Slot(GROUP, 1))));
        queue.set(GROUP, 1, NEVER);
        let arrival = Next::Arrival { message_slot, seq };
        assert_eq!(queue.peek(), Some((time, arrival)));
        queue.pop_arrival();
        assert_eq!(queue.peek(), Some((time, Next::Slot(GROUP, 0))));
        // An earlier time comes first, although it was scheduled last.
        let other_message_slot = 3;
        queue.arrive(time - 1, other_message_slot);
        assert_eq!(queue.peek().map(|(due, _)| due), Some(time - 1));
        // Cancel everything.
        queue.drop_cancelled_arrivals(|_, _| false);
        queue.set(GROUP, 0, NEVER);
        assert_eq!(queue.peek(), None);
    }

    #[test]
    fn rescheduling_to_same_time_keeps_order() {
        let mut queue = Queue::default();
        queue.add_group(2);
        let time = 5;
        for slot in [0, 1, 0] {
            queue.set(GROUP, slot, time);
        }
        assert_eq!(queue.peek(), Some((time, Next::Slot(GROUP, 0))));
    }
}
