//! The default run, and the presets of optional Raft rules.

use raftwerk_core::Switches;
use raftwerk_sim::Setup;

/// The seed of a new playground. Its first election has a single candidate.
const DEFAULT_SEED: u64 = 0x4f39;
pub const DEFAULT_NODES: u64 = 5;
pub const DEFAULT_CLIENTS: u64 = 2;

/// The run that a page without parameters shows.
#[must_use]
pub fn default_setup() -> Setup {
    let mut setup = Setup::playground(DEFAULT_NODES, DEFAULT_SEED);
    setup.clients = DEFAULT_CLIENTS;
    setup.atomic_steps = true;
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

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::trace::Kind;
    use raftwerk_sim::History;

    #[test]
    fn first_election_has_one_candidate_under_both_presets() {
        let paper = default_setup();
        let production = Setup {
            switches: preset(paper.switches, true),
            paper_log: false,
            atomic_steps: false,
            ..paper.clone()
        };
        for setup in [paper, production] {
            let mut history = History::new(setup);
            history.run_until(1_000_000, u64::MAX);
            let events = history.recent_events(usize::MAX);
            let timeouts = events
                .iter()
                .filter(|view| matches!(view.event.kind, Kind::ElectionTimedOut { .. }));
            assert_eq!(timeouts.count(), 1);
            assert_eq!(history.world().main().leaders().count(), 1);
        }
    }
}
