//! Polling for a condition. Every function panics after [`TIMEOUT`].

use std::fmt::Debug;
use std::time::{Duration, Instant};

/// The longest that a test waits for anything.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Polls until `holds` returns true.
pub async fn wait_for(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !holds().await {
        assert!(Instant::now() < deadline, "timed out: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Polls until `probe` returns an accepted value. A timeout reports the last value.
pub async fn wait_until<T: Debug, F: Future<Output = T>>(
    probe: impl Fn() -> F,
    accept: impl Fn(&T) -> bool,
) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let value = probe().await;
        if accept(&value) {
            return value;
        }
        assert!(Instant::now() < deadline, "timed out at {value:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Blocks the thread until `probe` returns a value.
pub fn wait_blocking<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(value) = probe() {
            return value;
        }
        assert!(Instant::now() < deadline, "timed out: {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}
