//! Polling for a condition, with a timeout.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};

/// The polling timeout. It is generous enough for a busy machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Polls until `probe` returns a value, for at most [`WAIT_TIMEOUT`]. An error from the probe ends the
/// wait.
pub async fn until<T>(what: &str, mut probe: impl AsyncFnMut() -> Result<Option<T>>) -> Result<T> {
    let start = Instant::now();
    loop {
        if let Some(found) = probe().await? {
            return Ok(found);
        }
        if start.elapsed() > WAIT_TIMEOUT {
            bail!(
                "timed out after {} s waiting for: {what}",
                WAIT_TIMEOUT.as_secs()
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Polls until `probe` returns true, for at most [`WAIT_TIMEOUT`]. An error from the probe ends the wait.
pub async fn until_true(what: &str, mut probe: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    until(what, async || Ok(probe().await?.then_some(()))).await
}
