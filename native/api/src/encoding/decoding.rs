//! Decodes large requests in the background, because connections share their threads with the event
//! loop.
//!
//! Megabytes of tiny operations take 100 ms to decode before any limit can reject them. A few such
//! requests in a row would cost the node its leadership.

use raftwerk_net::background;
use raftwerk_net::limits::{BUDGET_MEDIUM, BUDGET_SMALL};
use raftwerk_net::problem::ApiError;
use tokio::sync::Semaphore;

/// Decoding can expand a request a hundredfold, so only one medium and one large request run at a time.
static DECODERS: [Semaphore; 2] = [Semaphore::const_new(1), Semaphore::const_new(1)];

/// Decodes a small request inline, and queues a large one for a background thread.
///
/// # Errors
/// The node is stopping.
pub async fn decode<T: Send + 'static>(
    length: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    if length <= BUDGET_SMALL {
        return Ok(work());
    }
    // Wait in a separate task. The caller may be a request stream that is no longer polled. If the
    // semaphore granted the permit to that stream, the permit would never be released.
    let queued = async move {
        // Medium requests (index 0) and large ones (index 1) have separate queues.
        let _permit = DECODERS[usize::from(length > BUDGET_MEDIUM)]
            .acquire()
            .await;
        background::run(work).await
    };
    tokio::spawn(queued)
        .await
        .map_err(|_| ApiError::stopping())?
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;

    #[tokio::test]
    async fn only_small_requests_are_decoded_inline() {
        let thread = || thread::current().id();
        assert_eq!(decode(BUDGET_SMALL, thread).await.unwrap(), thread());
        for length in [BUDGET_SMALL + 1, 10 << 20] {
            assert_ne!(decode(length, thread).await.unwrap(), thread());
        }
    }
}
