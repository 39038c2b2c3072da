//! Memory that requests share, and for which they wait in turn.
//!
//! Small parts do not count: the number of requests bounds them. Medium ones have a quarter of a budget
//! to themselves, so that they never wait behind large ones. When memory is short, clients that read
//! their answers slowly are disconnected (`listener::socket`), or lose the answer ([`Reading`]).
//!
//! So that nobody takes all, no part is larger than a quarter of its budget. What needs more gets that
//! quarter, but only one at a time: a budget is exceeded by at most one body.
//!
//! A request must not wait for a budget of which it holds a part: if all did so, none could go on.
//! One that needs several takes them in this order: [`BODIES`], [`ANSWERS`], [`EVENTS`], those of its
//! group.

use crate::limits::{
    ANSWERS_BYTES, BODIES_BYTES, BUDGET_MEDIUM, BUDGET_SMALL, EVENTS_BYTES, QUEUE_WAIT,
    READING_BYTES, SLOW_TIME,
};
use axum::body::Bytes;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

/// Bytes of one permit: a semaphore counts to 2^32 only.
const UNIT: usize = 1 << 10;

/// For bodies of requests, from the first byte until the request is answered.
pub static BODIES: LazyLock<Budget> = LazyLock::new(|| Budget::new(BODIES_BYTES));

/// For bodies of answers, until the client has read them.
pub static ANSWERS: LazyLock<Budget> = LazyLock::new(|| Budget::new(ANSWERS_BYTES));

/// For the JSON of events, and of all other messages on streams, until the last client has read them.
pub static EVENTS: LazyLock<Budget> = LazyLock::new(|| Budget::new(EVENTS_BYTES));

/// Memory that requests share.
#[derive(Debug)]
pub struct Budget {
    medium: Arc<Semaphore>,
    large: Arc<Semaphore>,
    /// The right to exceed a quarter is two of its three permits. One who waits has taken the third.
    excess: Arc<Semaphore>,
    /// A quarter of all units.
    quarter: usize,
}

/// A part of a budget; it is given back when the last copy of this is dropped.
#[derive(Clone, Debug, Default)]
pub struct Part {
    /// Small ones have none.
    permits: Option<Arc<Permits>>,
}

#[derive(Debug)]
struct Permits {
    units: OwnedSemaphorePermit,
    excess: Option<OwnedSemaphorePermit>,
}

impl Budget {
    /// This many bytes for all bodies together.
    #[must_use]
    pub fn new(bytes: usize) -> Budget {
        let quarter = bytes / UNIT / 4;
        Budget {
            medium: Arc::new(Semaphore::new(quarter)),
            large: Arc::new(Semaphore::new(3 * quarter)),
            excess: Arc::new(Semaphore::new(3)),
            quarter,
        }
    }

    /// Waits in turn for this many bytes.
    pub async fn wait(&self, bytes: usize) -> Part {
        let free = match bytes {
            _ if bytes <= BUDGET_SMALL => return Part::default(),
            ..=BUDGET_MEDIUM => &self.medium,
            _ => &self.large,
        };
        let units = bytes.div_ceil(UNIT);
        let counted = u32::try_from(units.min(self.quarter)).unwrap_or(u32::MAX);
        // Boxed, so that the future of a small request stays small.
        let permits = Box::pin(async {
            let mut excess = None;
            if units > self.quarter {
                excess = Some(acquire(&self.excess, 2).await);
            }
            let units = acquire(free, counted).await;
            Permits { units, excess }
        });
        let permits = Some(Arc::new(permits.await));
        crate::background::note(bytes);
        Part { permits }
    }

    /// The same for at most [`QUEUE_WAIT`]; `None`: the turn has not come.
    pub async fn take(&self, bytes: usize) -> Option<Part> {
        if bytes <= BUDGET_SMALL {
            return Some(Part::default());
        }
        Box::pin(timeout(QUEUE_WAIT, self.wait(bytes))).await.ok()
    }

    /// Whether a request may be waiting for memory.
    #[must_use]
    pub fn is_short(&self) -> bool {
        let all = [&self.medium, &self.large, &self.excess];
        all.iter().any(|free| free.available_permits() == 0)
    }
}

async fn acquire(free: &Arc<Semaphore>, count: u32) -> OwnedSemaphorePermit {
    let permit = Arc::clone(free).acquire_many_owned(count).await;
    permit.expect("a budget is never closed")
}

impl Part {
    /// Whether others could be waiting for it.
    #[must_use]
    pub fn is_counted(&self) -> bool {
        self.permits.is_some()
    }

    /// Releases what is beyond this many bytes, unless there is a copy of this part.
    pub fn shrink(&mut self, bytes: usize) {
        if let Some(permits) = self.permits.as_mut().and_then(Arc::get_mut)
            && let Some(spare) = permits
                .units
                .num_permits()
                .checked_sub(bytes.div_ceil(UNIT))
        {
            drop(permits.units.split(spare));
            permits.excess = None;
        }
    }

    /// Ties this part to its bytes: it is released when the last copy of them is dropped. What they
    /// do not need is released at once.
    #[must_use]
    pub fn hold(mut self, bytes: impl AsRef<[u8]> + Send + 'static) -> Bytes {
        self.shrink(bytes.as_ref().len());
        Bytes::from_owner(BodyBytes { bytes, _part: self })
    }
}

/// A client that reads an answer. However steadily it does so, it must not keep memory from others for long.
#[derive(Debug)]
pub struct Reading {
    part: Part,
    began: Instant,
    bytes: usize,
}

impl Reading {
    /// For an answer with this part, whose first byte was ready at that time.
    #[must_use]
    pub fn new(part: Part, began: Instant) -> Reading {
        Reading {
            part,
            began,
            bytes: 0,
        }
    }

    /// The client is offered so many more bytes.
    pub fn advance(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    /// Whether the client has had its time, and others may be waiting for this very memory.
    #[must_use]
    pub fn is_overdue(&self) -> bool {
        let Some(permits) = &self.part.permits else {
            return false;
        };
        let mut held = permits.excess.iter().chain([&permits.units]);
        let earned = Duration::from_secs((self.bytes / READING_BYTES) as u64);
        held.any(|permit| permit.semaphore().available_permits() == 0)
            && self.began.elapsed() > SLOW_TIME + earned
    }
}

struct BodyBytes<T> {
    bytes: T,
    _part: Part,
}

impl<T: AsRef<[u8]>> AsRef<[u8]> for BodyBytes<T> {
    fn as_ref(&self) -> &[u8] {
        self.bytes.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::pin::pin;

    const MIB: usize = 1 << 20;

    #[tokio::test]
    async fn large_parts_wait_in_turn_and_keep_no_smaller_one_waiting() {
        let budget = Budget::new(8 * MIB);
        let huge = || budget.wait(2 * MIB).now_or_never();
        let [one, two, _three] = [huge(), huge(), huge()].map(|part| part.expect("it is free"));
        assert!(budget.is_short());
        assert!(budget.wait(BUDGET_MEDIUM).now_or_never().is_some());
        let (mut first, mut second) = (pin!(budget.wait(2 * MIB)), pin!(budget.wait(MIB)));
        assert!(first.as_mut().now_or_never().is_none());
        let rest = one.hold(vec![7; MIB]).slice(10..20);
        assert!(second.as_mut().now_or_never().is_none(), "it came later");
        drop(rest);
        let _first = first.now_or_never().expect("it has its turn");
        assert!(second.as_mut().now_or_never().is_none());
        let _bytes = two.hold(vec![7; MIB]);
        assert!(second.now_or_never().is_some(), "the rest is free again");
    }

    #[tokio::test]
    async fn only_one_part_at_a_time_stands_for_more_than_a_quarter() {
        let budget = Budget::new(8 * MIB);
        let mut first = budget.wait(100 * MIB).await;
        assert!(!budget.is_short());
        let mut second = pin!(budget.wait(3 * MIB));
        assert!(second.as_mut().now_or_never().is_none() && budget.is_short());
        assert!(budget.wait(2 * MIB).now_or_never().is_some());
        first.shrink(3 * MIB);
        assert!(second.as_mut().now_or_never().is_none());
        first.shrink(2 * MIB);
        assert!(second.now_or_never().is_some());
    }

    #[tokio::test]
    async fn a_slow_reader_is_overdue_only_while_others_wait_for_its_memory() {
        let budget = Budget::new(8 * MIB);
        let long_ago = Instant::now() - 2 * SLOW_TIME;
        let mut huge = Reading::new(budget.wait(100 * MIB).await, long_ago);
        let other = Reading::new(budget.wait(MIB).await, long_ago);
        assert!(!huge.is_overdue());
        let mut next = pin!(budget.wait(3 * MIB));
        assert!(next.as_mut().now_or_never().is_none());
        assert!(huge.is_overdue() && !other.is_overdue());
        huge.advance(400 * READING_BYTES);
        assert!(!huge.is_overdue(), "it is a fast one");
    }
}
