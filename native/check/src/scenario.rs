//! Directed runs that steer a cluster into orderings that random schedules rarely produce.
//!
//! A script only chooses which timer fires and which of the program's own messages arrives next. It
//! asserts nothing: the same rules check each step as in a random run, so a script cannot reject a
//! legal design. If a design never gets into the intended situation, the run counts as not reached.
//! Either way, the network then heals and the cluster must make progress.

mod driver;
mod elections;
mod reads;
mod replication;
mod restarts;
mod retries;
mod snapshots;

use crate::cluster::{Cluster, Run, Setup};
use crate::protocol::Program;
use crate::{Options, Stage};
use driver::{Driver, ScriptResult};

/// The number of variations of each script. Consecutive seeds cycle through them.
pub const VARIATIONS: u64 = 4;

/// A named script.
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    /// The name on the command line.
    pub name: &'static str,
    node_count: usize,
    script: fn(&mut Driver) -> ScriptResult,
    /// The stage whose features the script needs.
    pub(crate) stage: Stage,
}

impl PartialEq for Scenario {
    fn eq(&self, other: &Scenario) -> bool {
        self.name == other.name
    }
}

impl Eq for Scenario {}

impl Scenario {
    /// All scenarios, with their cluster sizes.
    pub const ALL: &[Scenario] = &[
        Scenario::new("split-vote", 4, elections::split_vote),
        Scenario::new("duplicate-vote", 5, elections::duplicate_vote),
        Scenario::new("old-term-vote", 5, elections::old_term_vote),
        Scenario::new("late-candidate", 5, elections::late_candidate),
        Scenario::new("old-leader", 3, elections::old_leader),
        Scenario::new("election-restriction", 3, elections::election_restriction),
        Scenario::new("figure-7", 5, replication::figure_7),
        Scenario::new("figure-8", 5, replication::figure_8),
        Scenario::new("long-divergence", 3, replication::long_divergence),
        Scenario::new("lagging-follower", 3, replication::lagging_follower),
        Scenario::new("reordered-appends", 3, replication::reordered_appends),
        Scenario::new("stale-suffix-ack", 3, replication::stale_suffix_ack),
        Scenario::new("stale-suffix-commit", 3, replication::stale_suffix_commit),
        Scenario::new("stale-suffix-resend", 3, replication::stale_suffix_resend),
        Scenario::new("stale-suffix-partial", 3, replication::stale_suffix_partial),
        Scenario::new("old-term-ack", 5, replication::old_term_ack),
        Scenario::new("delayed-ack", 3, replication::delayed_ack),
        Scenario::new("minority-ack", 4, replication::minority_ack),
        Scenario::new("repeated-rejection", 3, replication::repeated_rejection),
        Scenario::new("overwritten-write", 3, replication::overwritten_write),
        Scenario::new("deposed-leader-read", 5, reads::deposed_leader_read),
        Scenario::new("delayed-heartbeat-read", 3, reads::delayed_heartbeat_read),
        Scenario::new("old-term-read", 3, reads::old_term_read),
        Scenario::new("new-leader-read", 3, reads::new_leader_read),
        Scenario::new("vote-after-restart", 5, restarts::vote_after_restart),
        Scenario::new("log-after-restart", 3, restarts::log_after_restart),
        Scenario::new("full-restart", 3, restarts::full_restart),
        Scenario::new("retry-after-failover", 3, retries::retry_after_failover)
            .needs(Stage::Retries),
        Scenario::new("uncommitted-retry", 3, retries::uncommitted_retry).needs(Stage::Retries),
        Scenario::new("late-snapshot", 3, snapshots::late_snapshot).needs(Stage::Snapshots),
        Scenario::new(
            "late-snapshot-response",
            3,
            snapshots::late_snapshot_response,
        )
        .needs(Stage::Snapshots),
        Scenario::new("old-term-snapshot", 3, snapshots::old_term_snapshot).needs(Stage::Snapshots),
        Scenario::new(
            "compacted-prev-entry",
            3,
            snapshots::compacted_previous_entry,
        )
        .needs(Stage::Snapshots),
        Scenario::new("snapshot-of-prefix", 3, snapshots::snapshot_of_prefix)
            .needs(Stage::Snapshots),
        Scenario::new("conflicting-snapshot", 3, snapshots::conflicting_snapshot)
            .needs(Stage::Snapshots),
        Scenario::new("stale-suffix-snapshot", 3, replication::stale_suffix_resend)
            .needs(Stage::Snapshots),
        Scenario::new("restart-after-install", 3, snapshots::restart_after_install)
            .needs(Stage::Snapshots),
        Scenario::new("relayed-snapshot", 5, snapshots::relayed_snapshot).needs(Stage::Snapshots),
        Scenario::new("retry-late-snapshot", 3, snapshots::late_snapshot)
            .needs(Stage::SnapshotRetries),
        Scenario::new("retry-after-install", 3, snapshots::restart_after_install)
            .needs(Stage::SnapshotRetries),
        Scenario::new("retry-relayed-snapshot", 5, snapshots::relayed_snapshot)
            .needs(Stage::SnapshotRetries),
    ];

    const fn new(
        name: &'static str,
        node_count: usize,
        script: fn(&mut Driver) -> ScriptResult,
    ) -> Scenario {
        Scenario {
            name,
            node_count,
            script,
            stage: Stage::Restarts,
        }
    }

    const fn needs(self, stage: Stage) -> Scenario {
        Scenario { stage, ..self }
    }

    /// Whether the script needs a feature that the default check does not.
    pub(crate) fn is_optional(self) -> bool {
        Stage::OPTIONAL.contains(&self.stage)
    }

    /// Whether this is an optional scenario whose features `stage` has.
    pub(crate) fn runs_with(self, stage: Stage) -> bool {
        self.is_optional()
            && (stage.has_retries() || !self.stage.has_retries())
            && (stage.has_snapshots() || !self.stage.has_snapshots())
    }

    /// Finds a scenario by its exact name.
    #[must_use]
    pub fn named(name: &str) -> Option<Scenario> {
        Scenario::ALL
            .iter()
            .copied()
            .find(|scenario| scenario.name == name)
    }

    pub(crate) fn run(self, program: &mut dyn Program, options: &Options, seed: u64) -> Run {
        let setup = Setup {
            node_count: self.node_count,
            snapshots: self.stage.has_snapshots(),
        };
        let mut driver = Driver::new(Cluster::new(program, options, setup), self.stage, seed);
        let result = driver.start().and_then(|()| (self.script)(&mut driver));
        driver.finish(result)
    }
}
