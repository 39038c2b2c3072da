//! Logs the warnings about a node's flags, and about a reachable node without TLS or authentication.

use crate::options::NodeOptions;
use raftwerk_channels::inbox::{Inbox, PriorityEvent};
use raftwerk_channels::settings::LocalSettings;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing::warn;

/// How long to wait for the log to be applied before warning based on the current settings.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Logs the warnings, if there are any.
pub async fn warn(options: NodeOptions, inbox: Arc<Inbox>, settings: Arc<LocalSettings>) {
    for warning in options.warnings() {
        warn!("{warning}");
    }
    // If there is no warning even without authentication, there is no need to wait for the log.
    let has_auth = false;
    if options.exposure_warning(has_auth).is_none() {
        return;
    }
    // An unapplied log entry may enable authentication.
    let _ = timeout(APPLY_TIMEOUT, applied(&inbox)).await;
    if let Some(warning) = options.exposure_warning(settings.get().access.enabled) {
        warn!("{warning}");
    }
}

/// Waits until the whole log is applied, or the node stops.
async fn applied(inbox: &Inbox) {
    loop {
        let (reply, status) = oneshot::channel();
        inbox.push_event(PriorityEvent::Status(reply));
        match status.await {
            Ok(status) if status.applied < status.last => sleep(POLL_INTERVAL).await,
            _ => return,
        }
    }
}
