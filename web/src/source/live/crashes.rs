//! The crashes that this page has injected into nodes without a supervisor. No report describes them.

use super::history::LiveHistory;

/// How long a node stays down after an injected crash (microseconds).
pub const CRASH_DOWNTIME: u64 = 10_000_000;
/// The state of a node that has not reported again by then is unknown.
pub const MAX_DOWNTIME: u64 = CRASH_DOWNTIME + 6_000_000;
/// Older crashes are forgotten.
const MAX_CRASHES: usize = 64;

#[derive(Clone, Copy, Debug)]
pub struct Crash {
    pub node: u64,
    /// When it was requested.
    pub at: u64,

    /// The boot ID of the process that crashed.
    boot: u64,
}

impl LiveHistory {
    /// Records a crash that the node has accepted.
    pub fn record_crash(&mut self, at: u64, node: u64) {
        let Some(state) = self.state_at(node, at) else {
            return;
        };
        let crash = Crash {
            node,
            at,
            boot: state.boot,
        };
        self.crashes.push_front(crash);
        self.crashes.truncate(MAX_CRASHES);
    }

    /// The crash that keeps a node down at `moment`.
    #[must_use]
    pub fn crash_at(&self, node: u64, moment: u64) -> Option<&Crash> {
        let boot = self.state_at(node, moment)?.boot;
        self.crashes.iter().find(|crash| {
            let downtime = crash.at..crash.at + MAX_DOWNTIME;
            (crash.node, crash.boot) == (node, boot) && downtime.contains(&moment)
        })
    }
}
