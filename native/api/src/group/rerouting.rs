//! Requests wait while their keys are being handed over, and are then routed by the new map.

use super::Group;
use crate::limits::{HAND_OVER_PAUSE, REQUEST, ROUTINGS};
use tokio::time::{Instant, timeout};

/// How long one request has been refused by the map or by a seal.
#[derive(Default)]
pub struct Rerouting {
    since: Option<Instant>,
    /// The attempts that no hand-over has kept waiting.
    attempts: u32,
}

impl Rerouting {
    /// Waits until another attempt may succeed. False: the request has to give up.
    pub async fn wait(&mut self, group: &Group) -> bool {
        let since = *self.since.get_or_insert_with(Instant::now);
        let mut changes = group.node.local_settings.changes();
        let known = changes.borrow().ranges.generation;
        // Boxed to keep the future of every request small.
        if Box::pin(group.main().refresh_settings(true)).await.is_err() {
            return false;
        }
        let pause = match &changes.borrow_and_update().ranges {
            map if map.generation > known => None,
            map if map.hand_over.is_some() => Some(HAND_OVER_PAUSE),
            // The replica that has answered may lag a little.
            _ => {
                self.attempts += 1;
                Some(HAND_OVER_PAUSE * (self.attempts - 1) / ROUTINGS)
            }
        };
        if let Some(pause) = pause.filter(|pause| !pause.is_zero()) {
            let _ = Box::pin(timeout(pause, changes.changed())).await;
        }
        self.attempts < ROUTINGS && since.elapsed() < REQUEST
    }
}
