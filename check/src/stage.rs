//! The four stages of a check.

/// A set of runs that needs one more part of Raft than the stage before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Network faults, without client requests.
    Election,
    /// Client requests on a network that only reorders messages.
    Replication,
    /// Client requests and network faults.
    Faults,
    /// Client requests, network faults and restarts.
    Restarts,
}

impl Stage {
    /// All stages, in the order in which they run.
    pub const ALL: [Stage; 4] = [
        Stage::Election,
        Stage::Replication,
        Stage::Faults,
        Stage::Restarts,
    ];

    /// The name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Stage::Election => "election",
            Stage::Replication => "replication",
            Stage::Faults => "faults",
            Stage::Restarts => "restarts",
        }
    }

    pub(crate) fn runs(self) -> u64 {
        match self {
            Stage::Election => 20,
            Stage::Replication => 10,
            Stage::Faults | Stage::Restarts => 100,
        }
    }

    /// Virtual milliseconds until the network heals.
    pub(crate) fn duration(self) -> u64 {
        match self {
            Stage::Election | Stage::Replication => 1_000,
            Stage::Faults | Stage::Restarts => 3_000,
        }
    }

    pub(crate) fn has_faults(self) -> bool {
        self != Stage::Replication
    }

    pub(crate) fn has_requests(self) -> bool {
        self != Stage::Election
    }
}
