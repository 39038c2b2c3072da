//! Memory for the bodies of requests and answers, with one limit for all of them together.
//!
//! Only large bodies count. Small ones are bounded by the number of connections, and never wait
//! behind large ones. When memory is short, clients that read their answers slowly are disconnected
//! (`listener::socket`).

use crate::limits::{ANSWERS_BYTES, BODIES_BYTES, BUDGET_SMALL, BUDGET_WAIT};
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
    free: Arc<Semaphore>,
    units: usize,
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
        let units = bytes / UNIT;
        let free = Arc::new(Semaphore::new(units));
        Budget { free, units }
    }

    /// Waits a while for this many bytes; `None`: others hold too much. A request for more than the
    /// whole budget gets all of it.
    pub async fn take(&self, bytes: usize) -> Option<Part> {
        if bytes <= BUDGET_SMALL {
            return Some(Part::default());
        }
        let units = u32::try_from(bytes.div_ceil(UNIT).min(self.units)).unwrap_or(u32::MAX);
        let free = Arc::clone(&self.free).acquire_many_owned(units);
        let permit = timeout(BUDGET_WAIT, free).await.ok()?.ok()?;
        Some(Part {
            permit: Some(Arc::new(permit)),
        })
    }

    /// Whether a body may be waiting for memory.
    #[must_use]
    pub fn is_short(&self) -> bool {
        self.free.available_permits() == 0
    }
}

impl Part {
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

    #[tokio::test]
    async fn large_ones_share_a_limit_and_small_ones_do_not_wait() {
        let budget = Budget::new(4 * BUDGET_SMALL);
        let large = vec![7; 3 * BUDGET_SMALL];
        let part = budget.take(4 * BUDGET_SMALL).await.expect("it is free");
        assert!(budget.is_short());
        let bytes = part.hold(large);
        assert!(!budget.is_short(), "what it does not need is free again");
        let rest = bytes.slice(10..20);
        drop(bytes);
        assert!(budget.take(2 * BUDGET_SMALL).await.is_none());
        assert!(budget.take(BUDGET_SMALL).await.is_some());
        drop(rest);
        assert!(budget.take(usize::MAX).await.is_some());
    }
}
