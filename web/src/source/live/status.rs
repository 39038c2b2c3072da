//! The state of the connection, and the age of the data that it has delivered.

use super::recorded::Recorded;
use super::{Live, browser_now};
use crate::base::text::t;

/// A view older than this is not labeled live (microseconds).
pub const STALE_AFTER: u64 = 1_000_000;
/// The cluster counts as silent when its newest report is older than this (microseconds).
const SILENT_AFTER: u64 = 2_000_000;
/// How long a rejected action's error stays in the status bar (microseconds).
const REJECTION_DISPLAY_TIME: u64 = 6_000_000;

/// The connection status shown in the top bar.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LiveStatus {
    /// The number of nodes that are reporting.
    pub connected_nodes: usize,
    /// The number of known nodes.
    pub total: usize,
    /// Whether the server accepts fault injection requests.
    pub chaos_allowed: bool,
    /// Whether the stream comes from a supervisor and not from a single node.
    pub supervisor: bool,
    /// An error or notice. Empty if there is none.
    pub message: String,
}

impl Live {
    /// The age of the last report, while the connection is lost.
    #[must_use]
    pub fn disconnected_for(&self) -> Option<u64> {
        Some(browser_now().saturating_sub(self.0.lost_at.get()?))
    }

    /// The age of the newest report from any node, if it exceeds [`STALE_AFTER`].
    #[must_use]
    pub fn age(&self) -> Option<u64> {
        let newest = self.0.aggregator.borrow().latest_report_time()?;
        Some(self.latest_time().saturating_sub(newest)).filter(|age| *age > STALE_AFTER)
    }

    /// Whether the nodes have stopped reporting.
    #[must_use]
    pub fn is_silent(&self) -> bool {
        self.age().is_some_and(|age| age > SILENT_AFTER)
    }

    /// The connection status for the top bar.
    #[must_use]
    pub fn status(&self) -> LiveStatus {
        let aggregator = self.0.aggregator.borrow();
        let (connected_nodes, total) = aggregator.connected(self.latest_time());
        let rejection = self.0.last_rejection.borrow().clone();
        // Show the first of these that applies: a recording's description, a recently rejected
        // fault, a connection message, the observed range, and the server's security warning.
        let message = match rejection {
            _ if self.recorded_at().is_some() => {
                let recorded = self.0.recorded.as_ref();
                recorded.map_or_else(String::new, Recorded::description)
            }
            Some((at, err)) if browser_now().saturating_sub(at) < REJECTION_DISPLAY_TIME => err,
            _ if self.0.message.borrow().is_empty() => match &self.0.range {
                Some(name) => t!("live.range_shown", name),
                None => aggregator.security_warning.clone(),
            },
            _ => self.0.message.borrow().clone(),
        };
        LiveStatus {
            connected_nodes,
            total,
            chaos_allowed: aggregator.allows_faults(),
            supervisor: aggregator.has_supervisor(),
            message,
        }
    }
}
