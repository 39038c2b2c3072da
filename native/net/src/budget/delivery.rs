//! The slow-reader timeout, for every protocol. It is short only during a [shortage](crate::pace).
//!
//! A transport that is blocked on its client races the write against [`Delivery::stalled`] if it
//! sends one message in chunks, or otherwise against the connection's [`stalled`].

use super::{BodyBytes, OUTBOUND, Reservation, share};
use crate::limits::{
    BUDGET_SMALL, GRPC_STALL_TIMEOUT, READ_RATE_BYTES, SLOW_TIME, SLOW_TIME_UNDER_PRESSURE,
    SLOW_WRITE_TIME,
};
use crate::pace::{Capacity, Memory, wait_for_stall};
use crate::rejections::Limit;
use bytes::Bytes;
use parking_lot::Mutex;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// The time in which a client must read this many bytes, if other requests are waiting for memory.
/// The response to a write gets longer, because losing it would hide that the write was executed.
fn time_for(bytes: usize, is_write: bool) -> Duration {
    let size_allowance = Duration::from_secs((bytes / READ_RATE_BYTES) as u64);
    size_allowance + if is_write { SLOW_WRITE_TIME } else { SLOW_TIME }
}

/// Tracks whether a client reads a chunked response fast enough.
#[derive(Debug)]
pub struct Delivery {
    reservation: Reservation,
    started_at: Instant,
    /// How much of the response has been offered to the client.
    bytes: usize,
    /// For the response to a write: its entry in the connection's list of unread responses. While
    /// that exists, a short pause does not close the connection.
    _unread_write: Option<Arc<Unread>>,
    /// For a response that holds a copy of the store: its entry in the same list.
    unread_copy: Option<Arc<Unread>>,
}

impl Delivery {
    /// Starts tracking a response whose first byte was ready at `started_at`.
    #[must_use]
    pub fn new(reservation: Reservation, started_at: Instant) -> Delivery {
        let unread_write = Unread {
            is_write: true,
            ..Unread::default()
        };
        Delivery {
            _unread_write: reservation.is_write.then(|| unread_write.register()),
            reservation,
            started_at,
            bytes: 0,
            unread_copy: None,
        }
    }

    /// Sets whether the response holds a copy of the store, or of many of its values. No budget counts
    /// those, so a stalled reader loses the response when the node's memory runs short.
    #[must_use]
    pub fn holding_copy(mut self, holds_copy: bool) -> Delivery {
        let unread = Unread {
            holds_copy,
            ..Unread::default()
        };
        self.unread_copy = (holds_copy && !self.reservation.is_write).then(|| unread.register());
        self
    }

    /// Records that more bytes were offered to the client.
    pub fn advance(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    /// Whether the client has exceeded its time while others may be waiting for this memory.
    #[must_use]
    pub fn is_overdue(&self) -> bool {
        self.reservation.is_contended()
            && self.started_at.elapsed() > time_for(self.bytes, self.reservation.is_write)
    }

    /// Completes when the client has read nothing for so long that the response should be canceled.
    /// That happens sooner if the response holds memory while other requests are waiting for
    /// memory.
    ///
    /// Set `is_charged_elsewhere` if the response holds memory that is not part of this delivery's
    /// reservation, as watch events do.
    pub async fn stalled(&self, is_charged_elsewhere: bool) {
        let holds_memory = is_charged_elsewhere || self.reservation.is_counted();
        let before = Memory::current();
        wait_for_stall(|pause| {
            let blocks_others = holds_memory
                && OUTBOUND.is_exhausted()
                && is_pause_too_long(pause, self.reservation.is_write);
            let fills_memory = holds_memory
                && !self.reservation.is_write
                && Memory::current().needs_response_back(before, pause);
            blocks_others
                || fills_memory
                || self.is_overdue()
                || (pause >= GRPC_STALL_TIMEOUT && is_under_pressure(&share::capacity()))
                || (self.unread_copy.is_some() && Memory::current().needs_copy_back(before, pause))
        })
        .await;
    }
}

/// Registers a buffered, already charged response with the current connection, so that the
/// slow-reader timeout applies until the returned bytes are dropped.
#[must_use]
pub fn track_buffered(body: Bytes, is_write: bool) -> Bytes {
    if body.len() <= BUDGET_SMALL {
        return body;
    }
    let deadline = Some(Instant::now() + time_for(body.len(), is_write));
    Bytes::from_owner(BodyBytes {
        bytes: body,
        _guard: Unread {
            deadline,
            is_write,
            holds_copy: false,
        }
        .register(),
    })
}

/// A large response that its client has not finished reading.
#[derive(Debug, Default)]
struct Unread {
    /// The time by which the client must have read the response, if other requests are waiting for
    /// memory. `None` for a response that has a [`Delivery`], which checks the time itself.
    deadline: Option<Instant>,
    is_write: bool,
    /// See [`Delivery::holding_copy`].
    holds_copy: bool,
}

impl Unread {
    /// Adds this response to the current connection's list of unread responses. The list holds only
    /// a weak reference, so the response counts as read once the result is dropped.
    fn register(self) -> Arc<Unread> {
        let response = Arc::new(self);
        share::with(|share| {
            let mut responses = share.unread.0.lock();
            // Drop finished responses before the vector would grow.
            if responses.len() == responses.capacity() {
                responses.retain(|other| other.strong_count() > 0);
            }
            responses.push(Arc::downgrade(&response));
        });
        response
    }
}

/// The unread responses of one connection.
#[derive(Default)]
pub(super) struct UnreadResponses(Mutex<Vec<Weak<Unread>>>);

/// Completes when the client has read nothing for so long that its HTTP stream or connection should
/// be closed. The caller drops this future when the client makes progress.
pub async fn stalled(capacity: Arc<Capacity>, carries_watch: bool) {
    let before = Memory::current();
    let stalled_since = Instant::now();
    wait_for_stall(|pause| {
        let holds_copy = || any_unread(|response| response.holds_copy) && !has_unread_write();
        let holds_memory =
            || any_unread(|response| response.deadline.is_some()) && !has_unread_write();
        (OUTBOUND.is_exhausted() && must_release_memory(stalled_since, Instant::now()))
            || (pause >= SLOW_TIME && is_under_pressure(&capacity))
            || (pause >= SLOW_TIME && carries_watch && capacity.watches.is_active())
            || (Memory::current().needs_copy_back(before, pause) && holds_copy())
            || (Memory::current().needs_response_back(before, pause) && holds_memory())
    })
    .await;
    Limit::SlowReader.record();
}

/// Whether anything that a stalled reader on the current connection may hold is short.
fn is_under_pressure(capacity: &Capacity) -> bool {
    // A paused client blocks only itself with its share. New requests show that the connection is in
    // use, for example by a proxy's other clients.
    let is_share_needed = OUTBOUND.is_share_exhausted()
        && share::with(|share| share.shortage.is_active()) == Some(true);
    is_share_needed
        || OUTBOUND.is_exhausted()
        || capacity.connections.is_active()
        || Memory::current().is_high
}

/// Whether any unread response of the current connection passes `test`.
fn any_unread(test: impl Fn(&Unread) -> bool) -> bool {
    let matches = |weak: &Weak<Unread>| weak.upgrade().is_some_and(|response| test(&response));
    share::with(|share| share.unread.0.lock().iter().any(matches)) == Some(true)
}

fn has_unread_write() -> bool {
    any_unread(|response| response.is_write)
}

/// Whether a pause in reading is too long while other requests wait for memory. The response to a
/// write is exempt, because losing it would hide that the write was executed.
fn is_pause_too_long(pause: Duration, is_write: bool) -> bool {
    pause >= SLOW_TIME_UNDER_PRESSURE && !is_write
}

/// Whether the current connection must release its memory to waiting requests: either one of its
/// responses is past its deadline, or its client has paused for too long since `stalled_since`.
fn must_release_memory(stalled_since: Instant, now: Instant) -> bool {
    let is_late = |response: &Unread| response.deadline.is_some_and(|deadline| deadline < now);
    any_unread(is_late) || is_pause_too_long(now - stalled_since, has_unread_write())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::Budget;
    use crate::limits::{OUTBOUND_BYTES, QUEUE_WAIT};
    use futures_util::FutureExt;
    use std::pin::pin;

    const MIB: usize = 1 << 20;
    const MARGIN: Duration = Duration::from_millis(100);

    #[tokio::test]
    async fn slow_reader_is_overdue_only_under_contention() {
        let budget = Budget::new(8 * MIB);
        let long_ago = Instant::now() - SLOW_TIME - MARGIN;
        let mut huge = Delivery::new(budget.wait(100 * MIB).await, long_ago);
        let other = Delivery::new(budget.wait(MIB).await, long_ago);
        // Both responses are past their time, but nobody is waiting for their memory.
        assert!(!huge.is_overdue());
        // This request is oversized like `huge`, so it waits for `huge` but not for `other`.
        let mut next = pin!(budget.wait(3 * MIB));
        assert!(next.as_mut().now_or_never().is_none());
        assert!(huge.is_overdue() && !other.is_overdue());
        // The response to a write has more time.
        let for_write = Delivery::new(huge.reservation.clone().for_write(true), long_ago);
        assert!(!for_write.is_overdue());
        // Every `READ_RATE_BYTES` sent to the client allow it one more second.
        huge.advance(400 * READ_RATE_BYTES);
        assert!(!huge.is_overdue(), "a fast reader is not overdue");
    }

    #[test]
    fn slow_reader_times_out_before_waiters() {
        // No message is charged more than a quarter of the budget.
        let largest_charge = OUTBOUND_BYTES / 4;
        let is_write = true;
        assert!(time_for(largest_charge, is_write) < QUEUE_WAIT);
    }

    #[tokio::test]
    async fn buffered_response_times_out_even_if_read_steadily() {
        let body = Bytes::from(vec![7; MIB]);
        share::scope(Default::default(), async {
            for (is_write, time) in [(false, SLOW_TIME), (true, SLOW_WRITE_TIME)] {
                let in_time = Instant::now() + time;
                // The client has read the first bytes. Passing the same time twice to
                // `must_release_memory` means that it has not paused, so only the deadline applies.
                let rest = track_buffered(body.clone(), is_write).slice(9..);
                let late = Instant::now() + time + MARGIN;
                assert!(!must_release_memory(in_time, in_time) && must_release_memory(late, late));
                drop(rest);
                assert!(!must_release_memory(late, late));
            }
        })
        .await;
    }

    #[tokio::test]
    async fn short_pause_does_not_cancel_write_response() {
        share::scope(Default::default(), async {
            let stalled_since = Instant::now();
            let now = Instant::now() + SLOW_TIME_UNDER_PRESSURE;
            // The pause is tolerated only while the response to a write is unread.
            let delivery = Delivery::new(Reservation::default().for_write(true), stalled_since);
            assert!(!must_release_memory(stalled_since, now));
            drop(delivery);
            assert!(must_release_memory(stalled_since, now));
        })
        .await;
    }
}
