//! The crashes that this page has injected into nodes without a supervisor. No report describes them.

use super::history::LiveHistory;
use raftwerk_core::trace::Role;

/// How long a node stays down after an injected crash (microseconds).
pub const CRASH_DOWNTIME: u64 = 10_000_000;
/// The state of a node that takes this much longer to report again is unknown.
const RESTART_TIME: u64 = 6_000_000;
/// Older crashes are forgotten.
const MAX_CRASHES: usize = 64;

#[derive(Clone, Copy, Debug)]
pub struct Crash {
    pub node: u64,
    /// When it was requested.
    pub at: u64,
    pub was_leader: bool,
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
            was_leader: state
                .reported_state()
                .is_some_and(|view| view.role == Role::Leader),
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
            let downtime = crash.at..crash.at + CRASH_DOWNTIME + RESTART_TIME;
            (crash.node, crash.boot) == (node, boot) && downtime.contains(&moment)
        })
    }
}
