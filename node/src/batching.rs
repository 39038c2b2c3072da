//! Batches writes at the leader, so that they share a round (thesis 10.2.2).
//!
//! A round costs every node a sync and several messages, however few entries it has. So writes wait
//!
//! - while a round is in flight: they would have to wait for the end of its sync anyway. Where rounds
//!   take long, several are still in flight.
//! - after a round with several writes, until as many have arrived again. Clients mostly write again as
//!   soon as they get a response, and would otherwise stay in two groups that just miss each other. If
//!   they do not come, the next rounds do not wait for them.
//!
//! So the only client of a cluster never waits.

use raftwerk_core::{Span, Time};
use std::collections::VecDeque;

/// Longest wait of a write. If nothing else wakes the server, its alarm adds up to two milliseconds.
const MAX_DELAY: Span = Span::millis(2);

/// This many writes are worth a round of their own.
const ENOUGH: usize = 128;

/// The clients of fewer writes than this are not waited for.
const SEVERAL: usize = 4;

/// Rounds that do not wait for clients, after one has waited in vain.
const REST: u8 = 3;

/// The writes that wait, and until when.
#[derive(Clone, Debug)]
pub(crate) struct Batcher<W> {
    writes: VecDeque<W>,
    /// One of them must not wait.
    urgent: bool,
    /// They have waited long enough, and are being taken out.
    passing: bool,
    until: Option<Time>,
    /// Since when writes are in flight, and how many.
    in_flight: Option<(Time, usize)>,
    /// The next round waits for this many writes.
    expected: usize,
    /// What is left of [`REST`].
    rest: u8,
}

impl<W> Batcher<W> {
    pub fn new() -> Batcher<W> {
        Batcher {
            writes: VecDeque::new(),
            urgent: false,
            passing: false,
            until: None,
            in_flight: None,
            expected: 0,
            rest: 0,
        }
    }

    pub fn add(&mut self, write: W) {
        self.writes.push_back(write);
    }

    /// Adds a request that passes at once, behind the writes before it.
    pub fn add_urgent(&mut self, request: W) {
        self.add(request);
        self.urgent = true;
    }

    /// The next write that passes. Call this after [`Batcher::decide`] until there is none.
    pub fn pop(&mut self) -> Option<W> {
        self.passing &= !self.writes.is_empty();
        self.writes.pop_front_if(|_| self.passing)
    }

    /// Decides whether the waiting writes pass now. `busy`: a round is in flight.
    pub fn decide(&mut self, busy: bool, now: Time) {
        if let Some((began, answered)) = self.in_flight.take_if(|_| !busy) {
            self.expect(answered, now.since(began), now);
        }
        let wanted = if busy { ENOUGH } else { self.expected };
        if self.urgent || self.writes.len() >= wanted || now >= self.due() {
            if self.writes.len() < self.expected {
                self.rest = REST;
            }
            (self.until, self.expected) = (None, 0);
            if !self.writes.is_empty() {
                self.in_flight.get_or_insert((now, 0)).1 += self.writes.len();
            }
            (self.urgent, self.passing) = (false, true);
        } else if !self.writes.is_empty() {
            self.until.get_or_insert(now + MAX_DELAY);
        }
    }

    /// When the waiting writes pass in any case.
    pub fn due(&self) -> Time {
        self.until.unwrap_or(Time::NEVER)
    }

    /// A round has ended. The shorter it was, the less is gained by saving one.
    fn expect(&mut self, answered: usize, took: Span, now: Time) {
        if self.rest > 0 {
            self.rest -= 1;
        } else if answered >= SEVERAL {
            self.expected = ENOUGH.min(self.writes.len() + answered);
            self.until = Some(self.due().min(now + MAX_DELAY.min(Span(2 * took.0))));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes new writes, whether a round is in flight, and the time. Returns how many writes pass.
    fn batcher() -> impl FnMut(usize, bool, u64) -> usize {
        let mut batcher = Batcher::new();
        move |count, busy, micros| {
            (0..count).for_each(|write| batcher.add(write));
            batcher.decide(busy, Time(micros));
            std::iter::from_fn(|| batcher.pop()).count()
        }
    }

    #[test]
    fn few_writes_wait_only_for_a_round_in_flight_and_not_for_long() {
        let mut pass = batcher();
        assert_eq!(pass(1, false, 0), 1);
        assert_eq!([pass(2, true, 0), pass(0, false, 5)], [0, 2]);
        assert_eq!(
            [
                pass(1, true, 10),
                pass(1, true, 2_009),
                pass(0, true, 2_010)
            ],
            [0, 0, 2]
        );
        assert_eq!(pass(ENOUGH, true, 3_000), ENOUGH);
    }

    #[test]
    fn two_groups_of_clients_that_write_again_become_one() {
        let mut pass = batcher();
        assert_eq!([pass(8, false, 0), pass(8, true, 300)], [8, 0]);
        assert_eq!([pass(0, false, 500), pass(7, false, 800)], [0, 0]);
        assert_eq!(pass(1, false, 900), 16);
        assert_eq!([pass(0, false, 1_500), pass(16, false, 1_900)], [0, 16]);
    }

    #[test]
    fn clients_that_do_not_come_are_waited_for_briefly_and_seldom() {
        let mut pass = batcher();
        assert_eq!([pass(8, false, 0), pass(4, false, 500)], [8, 0]);
        assert_eq!([pass(0, false, 1_499), pass(0, false, 1_500)], [0, 4]);
        let next = [2_000, 2_500, 3_000, 3_500].map(|micros| pass(4, false, micros));
        assert_eq!(next[..3], [4, 4, 4]);
        assert_eq!(next[3], 0);
    }

    #[test]
    fn a_write_that_has_waited_for_a_round_does_not_begin_to_wait_anew() {
        let mut pass = batcher();
        assert_eq!([pass(8, false, 0), pass(1, true, 100)], [8, 0]);
        assert_eq!([pass(0, false, 1_900), pass(0, false, 2_100)], [0, 1]);
    }
}
