//! Decodes long requests beside the event loop, which shares the threads of the connections.
//!
//! Megabytes of tiny operations take a tenth of a second to decode, before any limit can refuse them. A few
//! such requests in a row would cost the node its leadership.

use crate::limits::DECODING_BYTES;
use raftwerk_net::background;
use raftwerk_net::budget::Budget;
use raftwerk_net::limits::BUDGET_SMALL;
use std::sync::LazyLock;
use tokio::task::JoinError;

static DECODING: LazyLock<Budget> = LazyLock::new(|| Budget::new(DECODING_BYTES));

/// Runs the work that decodes a request of this length: at once if it is short, else in turn on another thread.
///
/// # Errors
/// The node is stopping.
pub async fn decode<T: Send + 'static>(
    length: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    if length <= BUDGET_SMALL {
        return Ok(work());
    }
    // A task of its own waits, since a stream whose client does not read would keep its turn for ever.
    let in_turn = async move {
        let _turn = DECODING.wait(length).await;
        background::run(work).await
    };
    tokio::spawn(in_turn).await?
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;

    #[tokio::test]
    async fn only_a_short_request_is_decoded_on_the_thread_of_its_connection() {
        let thread = || thread::current().id();
        assert_eq!(decode(BUDGET_SMALL, thread).await.unwrap(), thread());
        for length in [BUDGET_SMALL + 1, 10 * DECODING_BYTES] {
            assert_ne!(decode(length, thread).await.unwrap(), thread());
        }
    }
}
