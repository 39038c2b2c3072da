//! The operator's settings for the autopilot.

use crate::config::Timing;
use crate::time::Span;

/// The target size, and when a member counts as steady or dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Policy {
    /// The target number of voters: 3, 5 or 7.
    pub target: u64,
    /// A member that replied within this time is live.
    pub contact: Span,
    /// A member that lacks no more than this many committed entries keeps up.
    pub slack: u64,
    /// A learner that has been live and kept up for this long is steady.
    pub stable_after: Span,
    /// A voter that has been silent for this long is dead.
    pub dead_after: Span,
    /// A learner that has been silent for this long is removed.
    pub forget_after: Span,
    /// No decision is made for this long after a membership change or an election.
    pub pause: Span,
}

impl Policy {
    /// Settings for servers, which tolerate a reboot without demoting the node.
    #[must_use]
    pub fn server(target: u64) -> Policy {
        Policy {
            target,
            contact: Span::millis(1_000),
            slack: 1_000,
            stable_after: Span::millis(10_000),
            dead_after: Span::millis(30_000),
            forget_after: Span::millis(24 * 3_600_000),
            pause: Span::millis(5_000),
        }
    }

    /// Settings for an interactive simulation.
    #[must_use]
    pub fn demo(target: u64) -> Policy {
        Policy {
            target,
            contact: Span::millis(300),
            slack: 10,
            stable_after: Span::millis(2_000),
            dead_after: Span::millis(3_000),
            forget_after: Span::millis(3_600_000),
            pause: Span::millis(1_000),
        }
    }

    /// Validates the policy, and returns one message per invalid setting.
    #[must_use]
    pub fn wrong(&self, timing: &Timing) -> Vec<&'static str> {
        let rules = [
            (
                matches!(self.target, 3 | 5 | 7),
                "autopilot: target must be 3, 5 or 7 voters",
            ),
            (
                self.contact >= timing.election_min,
                "autopilot: contact must be at least election_min, or healthy members count as silent",
            ),
            (
                self.stable_after >= self.contact,
                "autopilot: stable_after must be at least contact",
            ),
            (
                self.dead_after.0 >= self.contact.0.saturating_add(timing.election_max.0),
                "autopilot: dead_after must be at least contact and election_max together",
            ),
            (
                self.forget_after >= self.dead_after,
                "autopilot: forget_after must be at least dead_after",
            ),
            (
                self.pause >= timing.heartbeat,
                "autopilot: pause must be at least a heartbeat",
            ),
        ];
        let broken = rules.into_iter().filter(|(holds, _)| !holds);
        broken.map(|(_, message)| message).collect()
    }

    /// How many voters may fail at the target size.
    pub(super) fn tolerated(&self) -> usize {
        (usize::try_from(self.target).unwrap_or(usize::MAX)).saturating_sub(1) / 2
    }
}
