//! The callers that wait for the core or the store, by ticket.
//!
//! Tickets increase and mostly complete in order, so this is a queue with gaps, which needs no
//! allocation per request. The core limits the number of requests.

use crate::request::{ReadSubject, WriteOutcome};
use raftwerk_core::{Index, LogId, Ticket, Time};
use std::collections::VecDeque;

/// The progress of a request.
#[derive(Clone, Debug)]
pub enum RequestState {
    /// A write is in the log.
    Proposed,
    /// A write is committed, and waits for the store.
    Committed(LogId),
    /// A write has been applied.
    Applied(WriteOutcome),
    /// A read waits for its read index.
    Reading(ReadSubject),
    /// A read waits for its read index to be applied.
    Confirmed {
        /// What is read.
        subject: ReadSubject,
        /// The read index.
        index: Index,
        /// The end of the leader's lease, if the read relies on it.
        lease: Option<Time>,
    },
    /// An admin request is in progress.
    Admin,
}

/// Pending requests in ticket order. Completed ones leave an empty slot.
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

    /// Adds a caller. The ticket must be the highest so far.
    pub fn push(&mut self, ticket: Ticket, caller: C, state: RequestState) {
        // `remove` drops empty slots only from the front, where one slow request can block it. Drop
        // all empty slots once they clearly outnumber the others.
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
        let position = self.slots.binary_search_by_key(&ticket, |slot| slot.0);
        Some(&mut self.slots[position.ok()?].1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_request_does_not_pin_finished_slots() {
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
