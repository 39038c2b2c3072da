//! The slow-reader timeout, for every protocol.
//!
//! A transport that is blocked on its client also waits for [`Delivery::stalled`] if it sends one message in
//! chunks, or else for the connection's [`stalled`].

use super::{BodyBytes, OUTBOUND, Reservation, share};
use crate::limits::{
    BUDGET_SMALL, GRPC_STALL, READ_RATE_BYTES, SLOW_TIME, SLOW_TIME_SHORT, SLOW_WRITE_TIME,
};
use bytes::Bytes;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Pause before the next check whether memory is short.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The time to read this many bytes while others wait. A write gets longer, because losing its response
/// would hide that it was executed.
fn time_for(bytes: usize, is_write: bool) -> Duration {
    let earned = Duration::from_secs((bytes / READ_RATE_BYTES) as u64);
    earned + if is_write { SLOW_WRITE_TIME } else { SLOW_TIME }
}

/// A response that is being sent in chunks.
#[derive(Debug)]
pub struct Delivery {
    reservation: Reservation,
    began: Instant,
    bytes: usize,
    _response: Option<Arc<Unread>>,
}

impl Delivery {
    /// For a response whose first byte was ready at `began`.
    #[must_use]
    pub fn new(reservation: Reservation, began: Instant) -> Delivery {
        Delivery {
            _response: reservation.is_write.then(|| Unread::enter(None, true)),
            reservation,
            began,
            bytes: 0,
        }
    }

    /// Records that more bytes were offered to the client.
    pub fn advance(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    /// Whether the client has had its time, and others may be waiting for this very memory.
    #[must_use]
    pub fn is_overdue(&self) -> bool {
        self.reservation.is_wanted()
            && self.began.elapsed() > time_for(self.bytes, self.reservation.is_write)
    }

    /// Completes when a client that reads nothing more should lose this response. `is_shared` means that
    /// its memory is charged elsewhere.
    pub async fn stalled(&self, is_shared: bool) {
        let holds_memory = is_shared || self.reservation.is_counted();
        timeout(GRPC_STALL, |since, now| {
            self.is_overdue()
                || (holds_memory && is_stalled(now - since, self.reservation.is_write))
        })
        .await;
    }
}

/// The same text, which holds memory of a budget and goes to the client of this connection now.
#[must_use]
pub fn whole(text: Bytes, is_write: bool) -> Bytes {
    if text.len() <= BUDGET_SMALL {
        return text;
    }
    let due = Instant::now() + time_for(text.len(), is_write);
    Bytes::from_owner(BodyBytes {
        bytes: text,
        _held: Unread::enter(Some(due), is_write),
    })
}

/// A large response that its client has not finished reading.
#[derive(Debug)]
struct Unread {
    /// `None`: it has a [`Delivery`].
    due: Option<Instant>,
    is_write: bool,
}

impl Unread {
    fn enter(due: Option<Instant>, is_write: bool) -> Arc<Unread> {
        let response = Arc::new(Unread { due, is_write });
        share::with(|share| {
            let mut all = share.unread.lock();
            if all.len() == all.capacity() {
                all.retain(|other| other.strong_count() > 0);
            }
            all.push(Arc::downgrade(&response));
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

/// Completes when a client that reads nothing more should lose its HTTP stream or its connection.
pub async fn stalled() {
    timeout(SLOW_TIME, must_yield).await;
}

/// Waits for `limit`, or until other requests need memory and the client `must_yield`.
async fn timeout(limit: Duration, must_yield: impl Fn(Instant, Instant) -> bool) {
    let began = Instant::now();
    while began.elapsed() < limit && !(OUTBOUND.is_exhausted() && must_yield(began, Instant::now()))
    {
        sleep(POLL_INTERVAL.max(SLOW_TIME_SHORT.saturating_sub(began.elapsed()))).await;
    }
}

fn is_stalled(pause: Duration, is_write: bool) -> bool {
    pause >= SLOW_TIME_SHORT && !is_write
}

/// Whether a client that has been stalled since `paused` must release its memory to waiting requests.
fn must_yield(paused: Instant, now: Instant) -> bool {
    let any = |test: &dyn Fn(&Unread) -> bool| {
        let fits = |one: &Weak<Unread>| one.upgrade().is_some_and(|one| test(&one));
        share::with(|share| share.unread.lock().iter().any(fits)) == Some(true)
    };
    any(&|response| response.due.is_some_and(|due| due < now))
        || is_stalled(now - paused, any(&|response| response.is_write))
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
    async fn a_slow_reader_is_overdue_only_while_others_wait_for_its_memory() {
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
        assert!(!huge.is_overdue(), "it is a fast one");
    }

    #[test]
    fn a_slow_reader_times_out_before_the_requests_that_wait_for_it() {
        assert!(time_for(OUTBOUND_BYTES / 4, true) < QUEUE_WAIT);
    }

    #[tokio::test]
    async fn a_buffered_response_times_out_even_if_it_is_read_steadily() {
        let text = Bytes::from(vec![7; MIB]);
        share::scope(async {
            for (is_write, time) in [(false, SLOW_TIME), (true, SLOW_WRITE_TIME)] {
                let early = Instant::now() + time;
                let rest = whole(text.clone(), is_write).slice(9..);
                let late = Instant::now() + time + POLL_INTERVAL;
                assert!(!must_yield(early, early) && must_yield(late, late));
                drop(rest);
                assert!(!must_yield(late, late));
            }
        })
        .await;
    }

    #[tokio::test]
    async fn a_short_pause_does_not_cost_the_response_to_a_write() {
        share::scope(async {
            let (paused, now) = (Instant::now(), Instant::now() + SLOW_TIME_SHORT);
            let delivery = Delivery::new(Reservation::default().for_write(true), paused);
            assert!(!must_yield(paused, now));
            drop(delivery);
            assert!(must_yield(paused, now));
        })
        .await;
    }
}
