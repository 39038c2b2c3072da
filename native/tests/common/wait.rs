//! Waiting for a condition, for both test programs.

use std::time::{Duration, Instant};

/// Longest wait for anything.
pub const BOUND: Duration = Duration::from_secs(60);

/// Looks again and again until something holds, for at most [`BOUND`].
pub async fn wait_for(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let end = Instant::now() + BOUND;
    while !holds().await {
        assert!(Instant::now() < end, "waited in vain until: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
