//! Batches writes at the leader, so that they share a round (thesis 10.2.2).
//!
//! A round costs every node an fsync and several messages, whatever its size. So writes wait:
//!
//! - while a round is in flight: they would have to wait for the end of its sync anyway. Where rounds
//!   take long, several are still in flight.
//! - after a round with several writes, until as many have arrived again. Clients mostly write again as
//!   soon as they get a response, and would otherwise stay in two groups that just miss each other. If
//!   they do not come, the next rounds do not wait for them.
//!
//! A single sequential client therefore never waits.

use raftwerk_core::{Span, Time};
use std::collections::VecDeque;

/// The longest that a write waits. On an idle server, timer granularity adds up to 2 ms.
const MAX_DELAY: Span = Span::millis(2);

/// A batch of this size is sent even while a round is in flight.
const FULL_BATCH: usize = 128;

/// After a round with at least this many writes, the batcher waits for their clients to write
/// again.
const MIN_BATCH_TO_AWAIT: usize = 4;

/// If the expected clients did not write again, this many rounds start without waiting for them.
const BACKOFF_ROUNDS: u8 = 3;

/// Queues writes until they are worth a replication round.
#[derive(Clone, Debug)]
pub(crate) struct Batcher<W> {
    writes: VecDeque<W>,
    /// A queued request must not wait.
    urgent: bool,
    /// The queue is being drained by [`Batcher::pop`].
    flushing: bool,
    flush_at: Option<Time>,
    /// The start time and write count of the round in flight.
    in_flight: Option<(Time, usize)>,
    /// The next round waits for this many writes.
    expected: usize,
    /// The remaining [`BACKOFF_ROUNDS`].
    backoff_rounds: u8,
}

impl<W> Batcher<W> {
    pub fn new() -> Batcher<W> {
        Batcher {
            writes: VecDeque::new(),
            urgent: false,
            flushing: false,
            flush_at: None,
            in_flight: None,
            expected: 0,
            backoff_rounds: 0,
        }
    }

    pub fn add(&mut self, write: W) {
        self.writes.push_back(write);
    }

    /// Adds a request that flushes the queue, including itself.
    pub fn add_urgent(&mut self, request: W) {
        self.add(request);
        self.urgent = true;
    }

    /// The next write to propose. Drain this after [`Batcher::decide`].
    pub fn pop(&mut self) -> Option<W> {
        self.flushing &= !self.writes.is_empty();
        self.writes.pop_front_if(|_| self.flushing)
    }

    /// Decides whether to flush now. `busy` means that a round is in flight.
    pub fn decide(&mut self, busy: bool, now: Time) {
        if let Some((started, completed)) = self.in_flight.take_if(|_| !busy) {
            self.on_round_end(completed, now.since(started), now);
        }
        let target = if busy { FULL_BATCH } else { self.expected };
        if self.urgent || self.writes.len() >= target || now >= self.deadline() {
            // The expected clients did not write again, so stop waiting for them for a few rounds.
            if self.writes.len() < self.expected {
                self.backoff_rounds = BACKOFF_ROUNDS;
            }
            self.flush_at = None;
            self.expected = 0;
            if !self.writes.is_empty() {
                // Writes that are flushed during a round count as part of it.
                self.in_flight.get_or_insert((now, 0)).1 += self.writes.len();
            }
            self.urgent = false;
            self.flushing = true;
        } else if !self.writes.is_empty() {
            self.flush_at.get_or_insert(now + MAX_DELAY);
        }
    }

    /// When the queue is flushed at the latest.
    pub fn deadline(&self) -> Time {
        self.flush_at.unwrap_or(Time::NEVER)
    }

    /// Starts waiting for the clients of the completed round. The wait is proportional to the
    /// round's duration, which is all that batching can save.
    fn on_round_end(&mut self, completed: usize, duration: Span, now: Time) {
        if self.backoff_rounds > 0 {
            self.backoff_rounds -= 1;
        } else if completed >= MIN_BATCH_TO_AWAIT {
            self.expected = FULL_BATCH.min(self.writes.len() + completed);
            self.flush_at = Some(
                self.deadline()
                    .min(now + MAX_DELAY.min(Span(2 * duration.0))),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a function of (new writes, round in flight, time in µs) that returns the number of
    /// writes flushed.
    fn batcher() -> impl FnMut(usize, bool, u64) -> usize {
        let mut batcher = Batcher::new();
        move |count, busy, micros| {
            (0..count).for_each(|write| batcher.add(write));
            batcher.decide(busy, Time(micros));
            std::iter::from_fn(|| batcher.pop()).count()
        }
    }

    #[test]
    fn small_batch_waits_briefly_for_round_in_flight() {
        let mut flush = batcher();
        assert_eq!(flush(1, false, 0), 1);
        assert_eq!([flush(2, true, 0), flush(0, false, 5)], [0, 2]);
        assert_eq!(
            [
                flush(1, true, 10),
                flush(1, true, 2_009),
                flush(0, true, 2_010)
            ],
            [0, 0, 2]
        );
        assert_eq!(flush(FULL_BATCH, true, 3_000), FULL_BATCH);
    }

    /// Two groups of eight clients write in alternating rounds, until the batcher waits for both.
    /// `flush` takes (new writes, round in flight, time in µs), and returns the batch size.
    #[test]
    fn alternating_client_groups_merge() {
        let mut flush = batcher();
        assert_eq!([flush(8, false, 0), flush(8, true, 300)], [8, 0]);
        assert_eq!([flush(0, false, 500), flush(7, false, 800)], [0, 0]);
        assert_eq!(flush(1, false, 900), 16);
        assert_eq!([flush(0, false, 1_500), flush(16, false, 1_900)], [0, 16]);
    }

    /// Only four of eight clients write again, so the next three rounds do not wait.
    #[test]
    fn futile_wait_causes_backoff() {
        let mut flush = batcher();
        assert_eq!([flush(8, false, 0), flush(4, false, 500)], [8, 0]);
        assert_eq!([flush(0, false, 1_499), flush(0, false, 1_500)], [0, 4]);
        let next = [2_000, 2_500, 3_000, 3_500].map(|micros| flush(4, false, micros));
        assert_eq!(next[..3], [4, 4, 4]);
        assert_eq!(next[3], 0);
    }

    /// A write that arrives at 100 µs is flushed 2 ms later, although the round in flight ends in
    /// between and starts another wait.
    #[test]
    fn max_delay_is_not_restarted() {
        let mut flush = batcher();
        assert_eq!([flush(8, false, 0), flush(1, true, 100)], [8, 0]);
        assert_eq!([flush(0, false, 1_900), flush(0, false, 2_100)], [0, 1]);
    }
}
