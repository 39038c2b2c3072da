//! The default run, and the presets of optional Raft rules.

use raftwerk_core::Switches;
use raftwerk_sim::Setup;

/// The seed of the run that a URL without parameters shows.
pub const DEFAULT_SEED: u64 = 0x4f2a;
pub const DEFAULT_NODES: u64 = 5;
pub const DEFAULT_CLIENTS: u64 = 2;

/// The run that a page without parameters shows.
#[must_use]
pub fn default_setup() -> Setup {
    let mut setup = Setup::playground(DEFAULT_NODES, DEFAULT_SEED);
    setup.clients = DEFAULT_CLIENTS;
    setup.with_paper_rules()
}

/// The optional Raft rules of a preset. The production preset enables PreVote, CheckQuorum and
/// leader stickiness, and keeps the current choice of lease reads. The paper's preset disables all
/// four.
#[must_use]
pub fn preset(current: Switches, production: bool) -> Switches {
    Switches {
        pre_vote: production,
        check_quorum: production,
        stickiness: production,
        lease_reads: production && current.lease_reads,
        ..current
    }
}
