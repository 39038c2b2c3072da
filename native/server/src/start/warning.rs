//! Warns at the start if other machines can reach a node that lacks TLS or users, or if clients can
//! avoid showing a certificate.

use crate::options::NodeOptions;
use raftwerk_channels::inbox::{Inbox, Urgent};
use raftwerk_channels::settings::LocalSettings;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing::warn;

/// A node that has not applied its log by then warns by what it knows.
const PATIENCE: Duration = Duration::from_secs(10);

/// Pause between two looks at the log.
const LOOK: Duration = Duration::from_millis(100);

/// Logs the warnings, if there are any.
pub async fn warn(options: NodeOptions, inbox: Arc<Inbox>, settings: Arc<LocalSettings>) {
    for gap in options.gaps() {
        warn!("{gap}");
    }
    if options.unguarded(false).is_none() {
        return;
    }
    // The users may be in the log.
    let _ = timeout(PATIENCE, applied(&inbox)).await;
    if let Some(warning) = options.unguarded(settings.get().access.enabled) {
        warn!("{warning}");
    }
}

async fn applied(inbox: &Inbox) {
    loop {
        let (reply, status) = oneshot::channel();
        inbox.urgent(Urgent::Status(reply));
        match status.await {
            Ok(status) if status.applied < status.last => sleep(LOOK).await,
            _ => return,
        }
    }
}
