//! The default run, and the presets of optional Raft rules.

use raftwerk_core::Switches;
use raftwerk_sim::Setup;

/// The seed of a new playground. Its first election has a single candidate.
const DEFAULT_SEED: u64 = 0x4f39;
pub const DEFAULT_NODES: u64 = 5;
/// With sessions, each client takes a column of the logs. Released links such as `?nodes=3` imply
/// this number too.
pub const DEFAULT_CLIENTS: u64 = 2;
/// Each pending request needs a client.
const PAPER_CLIENTS: u64 = 5;

/// The run that a page without parameters shows.
#[must_use]
pub fn default_setup() -> Setup {
    let mut setup = Setup::playground(DEFAULT_NODES, DEFAULT_SEED);
    setup.clients = PAPER_CLIENTS;
    for_new_run(setup.with_paper_rules())
}

#[must_use]
pub fn default_clients(setup: &Setup) -> u64 {
    if setup.paper_log {
        PAPER_CLIENTS
    } else {
        DEFAULT_CLIENTS
    }
}

/// Adds the rules that the kind of log implies in a new run. A link records them, so runs that were
/// shared without them replay unchanged.
#[must_use]
pub fn for_new_run(mut setup: Setup) -> Setup {
    setup.atomic_steps = setup.paper_log;
    setup.initial_sessions = !setup.paper_log;
    // Without pre-vote, an isolated node would back off, which hides the terms that it inflates.
    setup.adaptive_timeouts = !setup.paper_log && setup.switches.pre_vote;
    setup.limits.append_bytes = if setup.paper_log {
        // One entry per message. In Figure 8, an old entry must travel without the leader's no-op.
        1
    } else {
        Setup::playground(setup.nodes, setup.seed)
            .limits
            .append_bytes
    };
    setup
}

/// A new run with other optional Raft rules. The paper's preset also selects the paper's simpler
/// log, the production preset selects the production log, and a custom mix keeps the current log.
#[must_use]
pub fn with_switches(mut setup: Setup, switches: Switches) -> Setup {
    let has_default_clients = setup.clients == default_clients(&setup);
    setup.switches = switches;
    if switches == preset(switches, false) {
        setup.paper_log = true;
    } else if switches == preset(switches, true) {
        setup.paper_log = false;
    }
    if has_default_clients {
        setup.clients = default_clients(&setup);
    }
    for_new_run(setup)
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
    use raftwerk_sim::{Action, History};

    fn production() -> Setup {
        with_switches(default_setup(), preset(default_setup().switches, true))
    }

    #[test]
    fn switching_presets_and_back_restores_the_default() {
        assert_eq!(
            with_switches(production(), default_setup().switches),
            default_setup()
        );
    }

    #[test]
    fn only_the_production_preset_has_adaptive_timeouts() {
        for (setup, expected) in [(default_setup(), false), (production(), true)] {
            let history = History::new(setup);
            let raft = history.world().main().raft(1).unwrap();
            assert_eq!(raft.view().has_adaptive_timeouts(), expected);
        }
    }

    #[test]
    fn first_writes_reach_the_log_of_an_isolated_leader() {
        for setup in [default_setup(), production()] {
            let clients = setup.clients;
            let mut history = History::new(setup);
            history.run_until(500_000, u64::MAX);
            let leader = crate::model::nodes::likely_leader(&history.view(500_000)).unwrap();
            history.act(Action::Isolate(leader), 500_000).unwrap();
            for client in 1..=clients {
                let op = raftwerk_sim::Op::Put {
                    key: "x".into(),
                    value: "first".into(),
                };
                history
                    .act(
                        Action::Request {
                            client,
                            node: leader,
                            op,
                        },
                        500_000,
                    )
                    .unwrap();
            }
            history.run_until(550_000, u64::MAX);
            let view = history.view(550_000);
            let log = &crate::model::nodes::newest_leader(&view).unwrap().log;
            let writes = log
                .entries
                .iter()
                .filter(|entry| format!("{entry:?}").contains("x=first"));
            assert_eq!(writes.count() as u64, clients, "{log:?}");
            history.run_until(3_000_000, u64::MAX);
            assert_eq!(history.world().main().violation(), None);
        }
    }

    #[test]
    fn first_election_has_one_candidate_under_both_presets() {
        for setup in [default_setup(), production()] {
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
