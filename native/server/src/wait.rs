//! Waits for what a host may get only after its boot: an address, a name, or a correct clock.

use crate::systemd;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tracing::{Span, warn};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const WARNING_INTERVAL: Duration = Duration::from_mins(10);

/// After this time, a waiting node reports itself as started. The boot waits for that, and the unit
/// that brings the address may come later in the boot.
const BOOT_DELAY: Duration = Duration::from_secs(30);

/// Repeats `check` until it succeeds. Its error says what is missing, and what the operator can do.
pub async fn indefinitely<T>(span: &Span, check: impl AsyncFnMut() -> Result<T, String>) -> T {
    let result = at_most(None, span, check).await;
    result.expect("only a time limit ends the wait with an error")
}

/// The same, but returns the last error after `limit`. That must count as a failed start, so such a
/// wait does not report the node as started.
pub async fn at_most<T>(
    limit: Option<Duration>,
    span: &Span,
    mut check: impl AsyncFnMut() -> Result<T, String>,
) -> Result<T, String> {
    let start = Instant::now();
    let mut next_warning = start;
    let mut holds_boot = limit.is_none();
    let mut status = String::new();
    loop {
        let result = check().await;
        let reason = result.as_ref().err().map_or_default(String::as_str);
        if reason != status {
            status = reason.to_string();
            systemd::notify_status(span, &status);
        }
        if result.is_ok() || limit.is_some_and(|limit| start.elapsed() >= limit) {
            return result;
        }
        if Instant::now() >= next_warning {
            next_warning += WARNING_INTERVAL;
            warn!(parent: span, "{status}");
        }
        if holds_boot && start.elapsed() >= BOOT_DELAY {
            holds_boot = false;
            systemd::notify_ready(span);
        }
        sleep(CHECK_INTERVAL).await;
    }
}
