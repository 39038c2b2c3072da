//! Memory that requests share, and for which they wait in turn.
//!
//! Small parts do not count: the number of requests bounds them. Medium ones have a quarter of a budget
//! to themselves, so that they never wait behind large ones. When memory is short, clients that read
//! their answers slowly are disconnected (`listener::socket`).
//!
//! A request must not wait for a budget of which it holds a part: if all did so, none could go on.
//! One that needs several takes them in this order: [`BODIES`], [`ANSWERS`], those of its group.

use crate::limits::{ANSWERS_BYTES, BODIES_BYTES, BUDGET_MEDIUM, BUDGET_SMALL, QUEUE_WAIT};
use axum::body::Bytes;
use std::sync::{Arc, LazyLock};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// Bytes of one permit: a semaphore counts to 2^32 only.
const UNIT: usize = 1 << 10;

/// For bodies of requests, from the first byte until the request is answered.
pub static BODIES: LazyLock<Budget> = LazyLock::new(|| Budget::new(BODIES_BYTES));

/// For bodies of answers, until the client has read them.
pub static ANSWERS: LazyLock<Budget> = LazyLock::new(|| Budget::new(ANSWERS_BYTES));

/// Memory that requests share.
#[derive(Debug)]
pub struct Budget {
    medium: Arc<Semaphore>,
    large: Arc<Semaphore>,
    /// A quarter of all units.
    quarter: usize,
}

/// A part of a budget; it is given back when the last copy of this is dropped.
#[derive(Clone, Debug, Default)]
pub struct Part {
    /// Small ones have none.
    permit: Option<Arc<OwnedSemaphorePermit>>,
}

impl Budget {
    /// This many bytes for all bodies together.
    #[must_use]
    pub fn new(bytes: usize) -> Budget {
        let quarter = bytes / UNIT / 4;
        Budget {
            medium: Arc::new(Semaphore::new(quarter)),
            large: Arc::new(Semaphore::new(3 * quarter)),
            quarter,
        }
    }

    /// Waits in turn for this many bytes. No part is larger than a quarter of the budget, however much
    /// it stands for.
    pub async fn wait(&self, bytes: usize) -> Part {
        let free = match bytes {
            _ if bytes <= BUDGET_SMALL => return Part::default(),
            ..=BUDGET_MEDIUM => &self.medium,
            _ => &self.large,
        };
        let units = u32::try_from(bytes.div_ceil(UNIT).min(self.quarter)).unwrap_or(u32::MAX);
        // Boxed, so that the future of a small request stays small.
        let permit = Box::pin(Arc::clone(free).acquire_many_owned(units)).await;
        Part {
            permit: Some(Arc::new(permit.expect("a budget is never closed"))),
        }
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
        self.medium.available_permits() == 0 || self.large.available_permits() == 0
    }
}

impl Part {
    /// Whether others could be waiting for it.
    #[must_use]
    pub fn is_counted(&self) -> bool {
        self.permit.is_some()
    }

    /// Ties this part to its bytes: it is released when the last copy of them is dropped. What they
    /// do not need is released at once.
    #[must_use]
    pub fn hold(mut self, bytes: impl AsRef<[u8]> + Send + 'static) -> Bytes {
        let units = bytes.as_ref().len().div_ceil(UNIT);
        if let Some(permit) = self.permit.as_mut().and_then(Arc::get_mut) {
            drop(permit.split(permit.num_permits().saturating_sub(units)));
        }
        Bytes::from_owner(BodyBytes { bytes, _part: self })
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
        let huge = || budget.wait(usize::MAX).now_or_never();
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
}
