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

use crate::Options;
use crate::cluster::{Cluster, Run, Setup};
use crate::protocol::Program;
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
        }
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
            snapshots: false,
        };
        let mut driver = Driver::new(Cluster::new(program, options, setup), seed);
        let result = driver.start().and_then(|()| (self.script)(&mut driver));
        driver.finish(result)
    }
}
