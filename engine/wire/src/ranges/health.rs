//! Tracks how long each node has been reachable or unreachable, so that placement ignores brief
//! outages.

use raftwerk_core::{Span, Time};
use serde::{Deserialize, Serialize};

/// Node liveness. A responsive node is `alive`, and becomes `steady` once it can be assigned replicas.
/// An unresponsive node is `silent`, and becomes `dead` once it is due for replacement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Health {
    /// Responsive for long enough to be assigned replicas.
    Steady,
    /// Responsive.
    Alive,
    /// Unresponsive.
    Silent,
    /// Unresponsive for long enough to be replaced.
    Dead,
}

impl Health {
    /// Whether the node is responsive.
    #[must_use]
    pub fn is_alive(self) -> bool {
        self <= Health::Alive
    }
}

/// The health of one node over time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HealthTracker {
    stable_after: Span,
    dead_after: Span,
    is_reachable: Option<bool>,
    since: Time,
    observed_at: Time,
}

impl HealthTracker {
    /// A tracker with no observations yet.
    #[must_use]
    pub fn new(stable_after: Span, dead_after: Span) -> HealthTracker {
        HealthTracker {
            stable_after,
            dead_after,
            is_reachable: None,
            since: Time(0),
            observed_at: Time(0),
        }
    }

    /// Leaves out the time since the last observation, if that exceeds `max_gap`.
    pub fn skip_gap(&mut self, now: Time, max_gap: Span) {
        let gap = now.since(self.observed_at);
        if gap > max_gap {
            self.since = self.since + gap;
            self.observed_at = now;
        }
    }

    /// Records whether the node is reachable now, and returns its health.
    pub fn observe(&mut self, now: Time, is_reachable: bool) -> Health {
        self.observed_at = now;
        if self.is_reachable.replace(is_reachable) != Some(is_reachable) {
            self.since = now;
        }
        match now.since(self.since) {
            elapsed if is_reachable && elapsed >= self.stable_after => Health::Steady,
            _ if is_reachable => Health::Alive,
            elapsed if elapsed >= self.dead_after => Health::Dead,
            _ => Health::Silent,
        }
    }
}
