//! The autopilot's decisions, with the values behind them.

use crate::membership::Members;
use crate::time::Span;
use crate::types::NodeId;

/// The new members, and why.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Decision {
    /// The new members.
    pub target: Members,
    /// The rule that applied, and its inputs.
    pub reason: Reason,
}

/// Why the members should change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Reason {
    /// There are more voters than wanted: this one becomes a learner.
    Shrink {
        /// The voter.
        voter: NodeId,
        /// For how long it has been silent, if it is dead.
        dead: Option<Span>,
        /// The current number of voters.
        voters: u64,
        /// The target number of voters.
        wanted: u64,
    },
    /// A voter is dead: it becomes a learner, and a learner takes its place.
    Replace {
        /// The voter.
        dead: NodeId,
        /// For how long it has been silent.
        silent: Span,
        /// The learner.
        spare: NodeId,
        /// For how long the learner has been live and caught up.
        steady: Span,
    },
    /// There are fewer voters than wanted: this learner becomes one.
    Promote {
        /// The learner.
        learner: NodeId,
        /// For how long the learner has been live and caught up.
        steady: Span,
        /// The current number of voters.
        voters: u64,
        /// The target number of voters.
        wanted: u64,
    },
    /// This learner has been silent for so long that it is removed.
    Forget {
        /// The learner.
        learner: NodeId,
        /// For how long it has been silent.
        silent: Span,
    },
}
