//! The callers that wait for the core or for the store, by ticket.
//!
//! Tickets ascend, and mostly end in that order. So this is a queue with gaps, which needs no
//! allocation per request. The core limits how many requests it accepts.

use crate::request::{Subject, WriteOutcome};
use raftwerk_core::{Index, LogId, Ticket, Time};
use std::collections::VecDeque;

/// How far a request has got.
#[derive(Clone, Debug)]
pub enum RequestState {
    /// A write is in the log.
    Proposed,
    /// A write is committed, and waits for the store.
    Committed(LogId),
    /// A write has been applied.
    Applied(WriteOutcome),
    /// A read waits for its read point.
    Reading(Subject),
    /// A read waits until the store has reached its read point.
    Confirmed {
        /// What is read.
        subject: Subject,
        /// The read point.
        index: Index,
        /// The end of the leader's lease, if the read relies on it.
        lease: Option<Time>,
    },
    /// An admin request is under way.
    Admin,
}

/// See the module.
#[derive(Clone, Debug)]
pub(crate) struct Waiting<C> {
    slots: VecDeque<(Ticket, Option<(C, RequestState)>)>,
    len: usize,
}

impl<C> Waiting<C> {
    pub fn new() -> Waiting<C> {
        Waiting {
            slots: VecDeque::new(),
            len: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    /// Adds a caller under a ticket that is higher than all before.
    pub fn push(&mut self, ticket: Ticket, caller: C, state: RequestState) {
        // A slow request at the front must not keep the gaps behind it for ever.
        if self.slots.len() > 2 * self.len + 16 {
            self.slots.retain(|(_, waiter)| waiter.is_some());
        }
        self.slots.push_back((ticket, Some((caller, state))));
        self.len += 1;
    }

    pub fn state(&mut self, ticket: Ticket) -> Option<&mut RequestState> {
        self.slot(ticket)?.as_mut().map(|(_, state)| state)
    }

    pub fn remove(&mut self, ticket: Ticket) -> Option<(C, RequestState)> {
        let waiter = self.slot(ticket)?.take()?;
        self.len -= 1;
        while self.slots.pop_front_if(|slot| slot.1.is_none()).is_some() {}
        Some(waiter)
    }

    pub fn iter(&self) -> impl Iterator<Item = (Ticket, &C, &RequestState)> {
        self.slots.iter().filter_map(|(ticket, waiter)| {
            let (caller, state) = waiter.as_ref()?;
            Some((*ticket, caller, state))
        })
    }

    fn slot(&mut self, ticket: Ticket) -> Option<&mut Option<(C, RequestState)>> {
        let place = self.slots.binary_search_by_key(&ticket, |slot| slot.0);
        Some(&mut self.slots[place.ok()?].1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_request_keeps_no_room_for_those_that_have_ended() {
        let mut waiting = Waiting::new();
        waiting.push(Ticket(1), 1, RequestState::Admin);
        for number in 2..1_000 {
            waiting.push(Ticket(number), number, RequestState::Proposed);
            let ended = waiting.remove(Ticket(number));
            assert_eq!(ended.map(|(caller, _)| caller), Some(number));
            assert!(waiting.remove(Ticket(number)).is_none());
            assert!(waiting.slots.len() <= 20);
        }
        assert_eq!(waiting.len(), 1);
        assert!(waiting.remove(Ticket(1)).is_some());
        assert!(waiting.slots.is_empty());
    }
}
