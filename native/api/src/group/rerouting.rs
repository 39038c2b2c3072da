//! Requests wait while their keys are being handed over, and are then routed by the new map.

use super::Group;
use crate::limits::{HAND_OVER_PAUSE, REQUEST, ROUTINGS};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// No request waits longer, whatever its deadline: its rights were checked before it began to wait.
const LONGEST: Duration = Duration::from_secs(120);
/// A request gives up this long before its deadline, so that its client learns that nothing was done.
const MARGIN: Duration = Duration::from_secs(1);

/// How long one request has been refused by the map or by a seal.
#[derive(Default)]
pub struct Rerouting {
    since: Option<Instant>,
    deadline: Option<Instant>,
    /// The attempts that no hand-over has kept waiting.
    attempts: u32,
}

impl Rerouting {
    /// For a request whose client may have said how long it waits.
    pub fn until(deadline: Option<Instant>) -> Rerouting {
        Rerouting {
            deadline,
            ..Rerouting::default()
        }
    }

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
        self.attempts < ROUTINGS && since.elapsed() < self.patience(since)
    }

    /// How long a request waits that was first refused at this time.
    fn patience(&self, since: Instant) -> Duration {
        let left = self.deadline.map_or(Duration::ZERO, |end| end - since);
        left.saturating_sub(MARGIN).clamp(REQUEST, LONGEST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_longer_deadline_lets_a_request_wait_longer() {
        let now = Instant::now();
        let seconds = |deadline: Option<u64>| {
            let deadline = deadline.map(|seconds| now + Duration::from_secs(seconds));
            Rerouting::until(deadline).patience(now).as_secs()
        };
        let deadlines = [None, Some(2), Some(60), Some(3_600)];
        assert_eq!(deadlines.map(seconds), [5, 5, 59, 120]);
    }
}
