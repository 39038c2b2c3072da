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
//! A single sequential client therefore never waits. One batcher can serve several Raft groups, and
//! a round then ends when all of them have committed their part of the batch.

use raftwerk_core::{Span, Time};
use std::collections::VecDeque;

/// The longest that a write waits, unless batches are spread over many groups. On an idle server,
/// timer granularity adds up to 2 ms.
const MAX_DELAY: Span = Span::millis(2);

/// The maximum delay grows by this much for each group in the last batch.
const DELAY_PER_GROUP: Span = Span(500);

/// The longest that a write waits, whatever the number of groups.
const MAX_SHARED_DELAY: Span = Span::millis(10);

/// A batch is sent even while a round is in flight, once it has this many writes for each group in
/// the last batch.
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
    /// When the queue is flushed even if the batch is still small.
    flush_at: Option<Time>,
    round_in_flight: Option<Round>,
    /// The batch size that the next round waits for: the writes that were queued when the last
    /// round ended, plus one for each write that the last round committed. 0 means no waiting.
    awaited_writes: usize,
    /// The remaining [`BACKOFF_ROUNDS`].
    backoff_rounds: u8,
    /// The number of Raft groups that the last batch was spread over.
    group_count: usize,
}

/// A replication round: the time from proposing a batch until the whole log is committed.
#[derive(Clone, Debug)]
struct Round {
    started: Time,
    write_count: usize,
}

impl<W> Batcher<W> {
    pub fn new() -> Batcher<W> {
        Batcher {
            writes: VecDeque::new(),
            urgent: false,
            flushing: false,
            flush_at: None,
            round_in_flight: None,
            awaited_writes: 0,
            backoff_rounds: 0,
            group_count: 1,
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

    /// Removes and returns the queued writes that match `predicate`.
    pub fn extract(&mut self, predicate: impl FnMut(&W) -> bool) -> VecDeque<W> {
        let (extracted, kept) = self.writes.drain(..).partition(predicate);
        self.writes = kept;
        extracted
    }

    /// Sets the number of groups that the last batch was spread over. Each group has a round of
    /// its own, so a batch for many groups costs more, and is worth a longer wait.
    pub fn set_group_count(&mut self, count: usize) {
        self.group_count = count;
    }

    fn full_batch(&self) -> usize {
        FULL_BATCH * self.group_count
    }

    fn max_delay(&self) -> Span {
        Span(DELAY_PER_GROUP.0 * self.group_count as u64).clamp(MAX_DELAY, MAX_SHARED_DELAY)
    }

    /// The next write to propose, or `None` while the writes have to wait for a larger batch. After
    /// [`Batcher::decide`], call this until it returns `None`.
    pub fn pop(&mut self) -> Option<W> {
        // A flush ends when the queue is empty, so that later writes wait for the next decision.
        self.flushing &= !self.writes.is_empty();
        let may_release = self.flushing;
        self.writes.pop_front_if(|_| may_release)
    }

    /// Decides whether the queued writes are proposed now (flushed), or wait for more writes to
    /// share their replication round. They are flushed once the batch is large enough, a request is
    /// urgent, or the deadline has passed.
    pub fn decide(&mut self, is_round_in_flight: bool, now: Time) {
        if let Some(ended) = self.round_in_flight.take_if(|_| !is_round_in_flight) {
            self.on_round_end(ended.write_count, now.since(ended.started), now);
        }
        let min_batch = if is_round_in_flight {
            self.full_batch()
        } else {
            self.awaited_writes
        };
        if self.urgent || self.writes.len() >= min_batch || now >= self.deadline() {
            // Too few clients of the last round wrote again in time. Waiting did not pay off, so
            // the next few rounds start at once.
            if self.writes.len() < self.awaited_writes {
                self.backoff_rounds = BACKOFF_ROUNDS;
            }
            self.flush_at = None;
            self.awaited_writes = 0;
            if !self.writes.is_empty() {
                // The writes start a new round, or count as part of the round in flight.
                let round = self.round_in_flight.get_or_insert(Round {
                    started: now,
                    write_count: 0,
                });
                round.write_count += self.writes.len();
            }
            self.urgent = false;
            self.flushing = true;
        } else if !self.writes.is_empty() {
            self.flush_at = self.flush_at.or(Some(now + self.max_delay()));
        }
    }

    /// When the queue is flushed at the latest.
    pub fn deadline(&self) -> Time {
        self.flush_at.unwrap_or(Time::NEVER)
    }

    /// Makes the next batch wait for the clients of the round that has just ended, because they
    /// will probably write again as soon as they get their responses. The wait is proportional to
    /// the round's duration, which is all that batching can save.
    fn on_round_end(&mut self, write_count: usize, duration: Span, now: Time) {
        if self.backoff_rounds > 0 {
            self.backoff_rounds -= 1;
        } else if write_count >= MIN_BATCH_TO_AWAIT {
            self.awaited_writes = self.full_batch().min(self.writes.len() + write_count);
            let max_wait = self.max_delay().min(Span(2 * duration.0));
            self.flush_at = Some(self.deadline().min(now + max_wait));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUND_IN_FLIGHT: bool = true;
    const NO_ROUND: bool = false;

    struct NewWrites(usize);

    /// Returns a function that adds writes to a batcher at a time in µs, lets the batcher decide,
    /// and returns the number of flushed writes.
    fn batcher() -> impl FnMut(Time, NewWrites, bool) -> usize {
        let mut batcher = Batcher::new();
        move |now, NewWrites(count), is_round_in_flight| {
            (0..count).for_each(|write| batcher.add(write));
            batcher.decide(is_round_in_flight, now);
            std::iter::from_fn(|| batcher.pop()).count()
        }
    }

    #[test]
    fn small_batch_waits_briefly_for_round_in_flight() {
        let mut flushed = batcher();
        assert_eq!(flushed(Time(0), NewWrites(1), NO_ROUND), 1);
        // Two writes wait until the round ends.
        assert_eq!(flushed(Time(0), NewWrites(2), ROUND_IN_FLIGHT), 0);
        assert_eq!(flushed(Time(5), NewWrites(0), NO_ROUND), 2);
        // If the round does not end, the first write waits for `MAX_DELAY` (2,000 µs).
        assert_eq!(flushed(Time(10), NewWrites(1), ROUND_IN_FLIGHT), 0);
        assert_eq!(flushed(Time(2_009), NewWrites(1), ROUND_IN_FLIGHT), 0);
        assert_eq!(flushed(Time(2_010), NewWrites(0), ROUND_IN_FLIGHT), 2);
        // A full batch does not wait.
        let full = NewWrites(FULL_BATCH);
        assert_eq!(flushed(Time(3_000), full, ROUND_IN_FLIGHT), FULL_BATCH);
    }

    #[test]
    fn delay_grows_with_group_count_up_to_limit() {
        for (group_count, micros) in [(1, 2_000), (4, 2_000), (10, 5_000), (1_000, 10_000)] {
            let mut batcher = Batcher::new();
            batcher.set_group_count(group_count);
            batcher.add(());
            batcher.decide(ROUND_IN_FLIGHT, Time(0));
            assert_eq!(batcher.deadline(), Time(micros));
        }
    }

    /// Two groups of eight clients would write in alternating rounds, but the batcher merges them.
    #[test]
    fn alternating_client_groups_merge() {
        let mut flushed = batcher();
        assert_eq!(flushed(Time(0), NewWrites(8), NO_ROUND), 8);
        assert_eq!(flushed(Time(300), NewWrites(8), ROUND_IN_FLIGHT), 0);
        // The first group's round ends. The second group waits until all eight have written again.
        assert_eq!(flushed(Time(500), NewWrites(0), NO_ROUND), 0);
        assert_eq!(flushed(Time(800), NewWrites(7), NO_ROUND), 0);
        assert_eq!(flushed(Time(900), NewWrites(1), NO_ROUND), 16);
        // The groups stay together.
        assert_eq!(flushed(Time(1_500), NewWrites(0), NO_ROUND), 0);
        assert_eq!(flushed(Time(1_900), NewWrites(16), NO_ROUND), 16);
    }

    #[test]
    fn futile_wait_causes_backoff() {
        let mut flushed = batcher();
        assert_eq!(flushed(Time(0), NewWrites(8), NO_ROUND), 8);
        // The round took 500 µs. The batcher waits twice that long for more writes, but none come.
        assert_eq!(flushed(Time(500), NewWrites(4), NO_ROUND), 0);
        assert_eq!(flushed(Time(1_499), NewWrites(0), NO_ROUND), 0);
        assert_eq!(flushed(Time(1_500), NewWrites(0), NO_ROUND), 4);
        // The next three rounds start at once, and the fourth waits again.
        for micros in [2_000, 2_500, 3_000] {
            assert_eq!(flushed(Time(micros), NewWrites(4), NO_ROUND), 4);
        }
        assert_eq!(flushed(Time(3_500), NewWrites(4), NO_ROUND), 0);
    }

    /// A write that arrives at 100 µs is flushed 2 ms later, although the round in flight ends in
    /// between and starts another wait.
    #[test]
    fn max_delay_is_not_restarted() {
        let mut flushed = batcher();
        assert_eq!(flushed(Time(0), NewWrites(8), NO_ROUND), 8);
        assert_eq!(flushed(Time(100), NewWrites(1), ROUND_IN_FLIGHT), 0);
        assert_eq!(flushed(Time(1_900), NewWrites(0), NO_ROUND), 0);
        assert_eq!(flushed(Time(2_100), NewWrites(0), NO_ROUND), 1);
    }
}
