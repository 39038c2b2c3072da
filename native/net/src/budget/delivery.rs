//! The slow-reader timeout, for every protocol.
//!
//! A transport that is blocked on its client races the write against [`Delivery::stalled`] if it
//! sends one message in chunks, or otherwise against the connection's [`stalled`].

use super::{BodyBytes, OUTBOUND, Reservation, share};
use crate::limits::{
    BUDGET_SMALL, GRPC_STALL, READ_RATE_BYTES, SLOW_TIME, SLOW_TIME_SHORT, SLOW_WRITE_TIME,
};
use bytes::Bytes;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How often a stalled response checks for memory pressure.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The time that a client has to read this many bytes while others wait. A write's response gets
/// longer, because losing it would hide that the write was executed.
fn time_for(bytes: usize, is_write: bool) -> Duration {
    let size_allowance = Duration::from_secs((bytes / READ_RATE_BYTES) as u64);
    size_allowance + if is_write { SLOW_WRITE_TIME } else { SLOW_TIME }
}

/// A response that is being sent in chunks.
#[derive(Debug)]
pub struct Delivery {
    reservation: Reservation,
    started_at: Instant,
    bytes: usize,
    _response: Option<Arc<Unread>>,
}

impl Delivery {
    /// Starts tracking a response whose first byte was ready at `started_at`.
    #[must_use]
    pub fn new(reservation: Reservation, started_at: Instant) -> Delivery {
        Delivery {
            _response: reservation.is_write.then(|| Unread::register(None, true)),
            reservation,
            started_at,
            bytes: 0,
        }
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
    /// That happens sooner while other requests wait for memory that this response holds.
    /// `is_charged_elsewhere` means that it holds memory under a reservation other than its own.
    pub async fn stalled(&self, is_charged_elsewhere: bool) {
        let holds_memory = is_charged_elsewhere || self.reservation.is_counted();
        wait_for_stall(GRPC_STALL, |since, now| {
            self.is_overdue()
                || (holds_memory && is_stalled(now - since, self.reservation.is_write))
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
    let deadline = Instant::now() + time_for(body.len(), is_write);
    Bytes::from_owner(BodyBytes {
        bytes: body,
        _guard: Unread::register(Some(deadline), is_write),
    })
}

/// A large response that its client has not finished reading.
#[derive(Debug)]
struct Unread {
    /// When the client must have read it, if other requests are waiting for memory. `None` if a
    /// [`Delivery`] enforces that instead.
    deadline: Option<Instant>,
    is_write: bool,
}

impl Unread {
    /// Adds a response to the current connection's list. It counts until the result is dropped.
    fn register(deadline: Option<Instant>, is_write: bool) -> Arc<Unread> {
        let response = Arc::new(Unread { deadline, is_write });
        share::with(|share| {
            let mut responses = share.unread.lock();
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

impl UnreadResponses {
    fn lock(&self) -> MutexGuard<'_, Vec<Weak<Unread>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Completes when the client has read nothing for so long that its HTTP stream or connection should
/// be closed. The caller drops this future when the client makes progress.
pub async fn stalled() {
    wait_for_stall(SLOW_TIME, must_yield).await;
}

/// Waits for `limit`. Returns earlier if other requests are waiting for memory, and
/// `must_yield(stalled_since, now)` says that the client has to give its memory up.
async fn wait_for_stall(limit: Duration, must_yield: impl Fn(Instant, Instant) -> bool) {
    let started_at = Instant::now();
    while started_at.elapsed() < limit
        && !(OUTBOUND.is_exhausted() && must_yield(started_at, Instant::now()))
    {
        // Do not check again until the client has paused for at least `SLOW_TIME_SHORT`.
        let grace_left = SLOW_TIME_SHORT.saturating_sub(started_at.elapsed());
        sleep(POLL_INTERVAL.max(grace_left)).await;
    }
}

/// Whether a pause in reading is too long while other requests wait for memory. The response to a
/// write is exempt, because losing it would hide that the write was executed.
fn is_stalled(pause: Duration, is_write: bool) -> bool {
    pause >= SLOW_TIME_SHORT && !is_write
}

/// Whether the current connection must release its memory to waiting requests: either one of its
/// responses is past its deadline, or its client has paused for too long since `stalled_since`.
fn must_yield(stalled_since: Instant, now: Instant) -> bool {
    let any_unread = |test: &dyn Fn(&Unread) -> bool| {
        let matches = |weak: &Weak<Unread>| weak.upgrade().is_some_and(|response| test(&response));
        share::with(|share| share.unread.lock().iter().any(matches)) == Some(true)
    };
    any_unread(&|response| response.deadline.is_some_and(|deadline| deadline < now))
        || is_stalled(
            now - stalled_since,
            any_unread(&|response| response.is_write),
        )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::Budget;
    use crate::limits::{OUTBOUND_BYTES, QUEUE_WAIT};
    use futures_util::FutureExt;
    use std::pin::pin;

    const MIB: usize = 1 << 20;

    #[tokio::test]
    async fn slow_reader_is_overdue_only_under_contention() {
        let budget = Budget::new(8 * MIB);
        let long_ago = Instant::now() - SLOW_TIME - POLL_INTERVAL;
        let mut huge = Delivery::new(budget.wait(100 * MIB).await, long_ago);
        let other = Delivery::new(budget.wait(MIB).await, long_ago);
        assert!(!huge.is_overdue());
        let mut next = pin!(budget.wait(3 * MIB));
        assert!(next.as_mut().now_or_never().is_none());
        assert!(huge.is_overdue() && !other.is_overdue());
        let for_write = Delivery::new(huge.reservation.clone().for_write(true), long_ago);
        assert!(!for_write.is_overdue());
        huge.advance(400 * READ_RATE_BYTES);
        assert!(!huge.is_overdue(), "a fast reader is not overdue");
    }

    #[test]
    fn slow_reader_times_out_before_waiters() {
        assert!(time_for(OUTBOUND_BYTES / 4, true) < QUEUE_WAIT);
    }

    #[tokio::test]
    async fn buffered_response_times_out_even_if_read_steadily() {
        let body = Bytes::from(vec![7; MIB]);
        share::scope(async {
            for (is_write, time) in [(false, SLOW_TIME), (true, SLOW_WRITE_TIME)] {
                let early = Instant::now() + time;
                let rest = track_buffered(body.clone(), is_write).slice(9..);
                let late = Instant::now() + time + POLL_INTERVAL;
                assert!(!must_yield(early, early) && must_yield(late, late));
                drop(rest);
                assert!(!must_yield(late, late));
            }
        })
        .await;
    }

    #[tokio::test]
    async fn short_pause_does_not_cancel_write_response() {
        share::scope(async {
            let stalled_since = Instant::now();
            let now = Instant::now() + SLOW_TIME_SHORT;
            let delivery = Delivery::new(Reservation::default().for_write(true), stalled_since);
            assert!(!must_yield(stalled_since, now));
            drop(delivery);
            assert!(must_yield(stalled_since, now));
        })
        .await;
    }
}
