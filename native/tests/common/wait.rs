//! Polling for a condition. Every function panics after [`TIMEOUT`].

use std::fmt::Debug;
use std::time::{Duration, Instant};

/// The longest that a test waits for anything.
pub const TIMEOUT: Duration = Duration::from_secs(60);

const MAX_PAUSE: Duration = Duration::from_millis(250);

/// The pause before the next probe. It grows with the time waited, because a probe that reads
/// `/metrics` or runs a command costs milliseconds of CPU time in an unoptimized build.
pub fn poll_pause(start: Instant, min_ms: u64) -> Duration {
    (start.elapsed() / 10).clamp(Duration::from_millis(min_ms), MAX_PAUSE)
}

/// Polls until `holds` returns true.
pub async fn wait_for(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let start = Instant::now();
    while !holds().await {
        assert!(start.elapsed() < TIMEOUT, "timed out: {what}");
        tokio::time::sleep(poll_pause(start, 5)).await;
    }
}

/// Polls until `probe` returns an accepted value. A timeout reports the last value.
pub async fn wait_until<T: Debug, F: Future<Output = T>>(
    probe: impl Fn() -> F,
    accept: impl Fn(&T) -> bool,
) -> T {
    let start = Instant::now();
    loop {
        let value = probe().await;
        if accept(&value) {
            return value;
        }
        assert!(start.elapsed() < TIMEOUT, "timed out at {value:?}");
        tokio::time::sleep(poll_pause(start, 20)).await;
    }
}

/// Blocks the thread until `probe` returns a value.
pub fn wait_blocking<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(value) = probe() {
            return value;
        }
        assert!(start.elapsed() < TIMEOUT, "timed out: {what}");
        std::thread::sleep(poll_pause(start, 50));
    }
}
