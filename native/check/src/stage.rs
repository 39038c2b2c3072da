//! The stages of a check, which run random schedules, and the cases that a check consists of.

use crate::Scenario;

/// A set of random runs that needs one more part of Raft than the stage before it.
///
/// A variant's position is mixed into its seeds, so new stages go at the end.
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
    /// Client requests and restarts in a one-node cluster.
    SingleNode,
    /// Like `Restarts`, with retried `append` requests.
    Retries,
    /// Like `Restarts`, with log compaction.
    Snapshots,
    /// Retries and compaction together, so that snapshots must include the client sessions.
    SnapshotRetries,
}

impl Stage {
    /// The stages of the default check, in the order in which they run.
    pub const DEFAULT: [Stage; 4] = [
        Stage::Election,
        Stage::Replication,
        Stage::Faults,
        Stage::Restarts,
    ];
    /// The stages that run only on request, because they demand more of a program.
    pub const OPTIONAL: [Stage; 4] = [
        Stage::SingleNode,
        Stage::Retries,
        Stage::Snapshots,
        Stage::SnapshotRetries,
    ];

    /// The name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Stage::Election => "election",
            Stage::Replication => "replication",
            Stage::Faults => "faults",
            Stage::Restarts => "restarts",
            Stage::SingleNode => "single-node",
            Stage::Retries => "retries",
            Stage::Snapshots => "snapshots",
            Stage::SnapshotRetries => "snapshot-retries",
        }
    }

    /// The cases that selecting this stage runs. An optional stage starts with the scenarios for its
    /// features, which find a bug sooner than random runs do.
    pub fn cases(self) -> impl Iterator<Item = Case> {
        let scenarios = Scenario::ALL.iter().copied();
        let added = scenarios.filter(move |scenario| scenario.runs_with(self));
        added.map(Case::Scenario).chain([Case::Stage(self)])
    }

    /// The default number of seeds.
    pub(crate) fn runs(self) -> u64 {
        match self {
            Stage::Election => 20,
            Stage::Replication | Stage::SingleNode => 10,
            Stage::Faults | Stage::Restarts | Stage::Snapshots => 100,
            Stage::Retries | Stage::SnapshotRetries => 50,
        }
    }

    /// Virtual milliseconds until the network heals.
    pub(crate) fn duration(self) -> u64 {
        match self {
            Stage::Election | Stage::Replication => 1_000,
            _ => 3_000,
        }
    }

    pub(crate) fn has_faults(self) -> bool {
        self != Stage::Replication
    }

    pub(crate) fn has_requests(self) -> bool {
        self != Stage::Election
    }

    pub(crate) fn has_restarts(self) -> bool {
        !matches!(self, Stage::Election | Stage::Replication | Stage::Faults)
    }

    pub(crate) fn has_retries(self) -> bool {
        matches!(self, Stage::Retries | Stage::SnapshotRetries)
    }

    pub(crate) fn has_snapshots(self) -> bool {
        matches!(self, Stage::Snapshots | Stage::SnapshotRetries)
    }
}

/// A stage or a scenario: a group of runs that gets one result in the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Case {
    /// Runs with random timing and faults.
    Stage(Stage),
    /// Runs that follow a script.
    Scenario(Scenario),
}

impl Case {
    /// The name that selects the default scenarios in place of a stage.
    pub const ALL_SCENARIOS: &str = "scenarios";

    /// The default stages, followed by the default scenarios.
    #[must_use]
    pub fn defaults() -> Vec<Case> {
        Stage::DEFAULT
            .map(Case::Stage)
            .into_iter()
            .chain(Case::scenarios())
            .collect()
    }

    /// The scenarios of the default check, in the order in which they run.
    pub fn scenarios() -> impl Iterator<Item = Case> {
        let scenarios = Scenario::ALL.iter().copied();
        scenarios
            .filter(|scenario| !scenario.is_optional())
            .map(Case::Scenario)
    }

    /// The name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Case::Stage(stage) => stage.name(),
            Case::Scenario(scenario) => scenario.name,
        }
    }

    /// "stage" or "scenario", which is also the name of the flag that selects this case.
    pub(crate) fn kind(self) -> &'static str {
        match self {
            Case::Stage(_) => "stage",
            Case::Scenario(_) => "scenario",
        }
    }

    /// The stage itself, or the stage whose features the scenario needs.
    pub(crate) fn stage(self) -> Stage {
        match self {
            Case::Stage(stage) => stage,
            Case::Scenario(scenario) => scenario.stage,
        }
    }

    pub(crate) fn is_scenario(self) -> bool {
        matches!(self, Case::Scenario(_))
    }

    /// The first column of the case's result line, padded to its width.
    #[must_use]
    pub fn label(self) -> String {
        match self {
            Case::Stage(stage) => format!("{:<13}", stage.name()),
            Case::Scenario(scenario) => format!("scenario {:<23}", scenario.name),
        }
    }
}
