//! Scopes: a cluster configuration, its event budgets and its initial state.

use super::fingerprint::RngPosition;
use super::host::{Environment, HostFault};
use super::prelude::{NO_PRELUDE, PreludeStep};
use super::symmetry::{Symmetries, node_id};
use super::world::Budgets;
use raftwerk_core::{Body, ClusterId, Config, Members, NodeId, ReadPath, Span, Time};

/// Number of random walks through each scope.
const WALKS: u64 = 500;

/// The message delivery order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Any order. A message that is never delivered models a loss.
    Any,
    /// Messages are delivered in the order sent, before any other event. `Budgets::delays` limits the
    /// exceptions: a message or write is delayed and may complete at any later time or never, or another
    /// event happens while messages are in flight.
    Fifo,
}

/// How much of a search the [reference machine](crate::trace_validation) validates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Validation {
    /// Nothing.
    Nothing,
    /// Each transition once, on the first path to its source state.
    Steps,
    /// Every step on every path. Paths to a world are merged only if they leave the machine in the
    /// same state, so everything that can happen in a completely searched scope is validated.
    Paths,
}

/// Clocks that advance in discrete steps, with a bounded skew. Every drift within the bound is explored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clocks {
    /// The length of one step.
    pub step: Span,
    /// How many steps a clock may be ahead of the slowest.
    pub max_skew: u8,
    /// The maximum number of steps per clock.
    pub max_steps: u8,
}

/// A membership that may be requested; 1 is the first node, called S1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Target {
    /// The voters.
    pub voters: &'static [u8],
    /// The learners.
    pub learners: &'static [u8],
}

/// A small cluster and the events that the search may apply to it.
#[derive(Clone, Debug)]
pub struct Scope {
    /// Its name on the command line.
    pub name: &'static str,
    /// Its purpose, in one line.
    pub about: &'static str,
    /// How many nodes there are.
    pub nodes: u8,
    /// The number of initial voters, which have the lowest IDs.
    pub voters: u8,
    /// The number of initial learners, which follow the voters. Remaining nodes start empty.
    pub learners: u8,
    /// Memberships that may be requested.
    pub target_memberships: &'static [Target],
    /// Highest term a node may campaign in; at most eight.
    pub max_term: u64,
    /// How often each event may happen.
    pub budgets: Budgets,
    /// The message delivery order.
    pub order: Order,
    /// The read paths to try. If empty, each node uses the leader or follower path for its role.
    pub read_paths: &'static [ReadPath],
    /// Clocks that advance independently; without them, no time passes.
    pub clocks: Option<Clocks>,
    /// Fixed steps, such as electing a leader, that lead to the state in which the search starts.
    pub prelude: &'static [PreludeStep],
    /// Whether writes stay pending until the search completes them, instead of completing immediately.
    pub slow_disk: bool,
    /// Whether the nodes have adaptive timeouts, as servers do.
    pub adaptive_timeouts: bool,
    /// Changes to the configuration of every node.
    pub configure: fn(&mut Config),
    /// Selects messages that are always dropped, to shrink the state space.
    pub drop_if: fn(&Body) -> bool,
    /// Whether replies that their receiver will always ignore are dropped, to shrink the state space.
    pub prune_replies: bool,
    /// Whether states that differ only in node IDs are merged.
    pub symmetric: bool,
    /// Whether outgoing messages are checked against the sender's disk.
    pub check_durability: bool,
    /// How much of the search is validated against the reference machine, a separate implementation of
    /// the paper's rules. Scopes with a deliberate fault default to `Nothing`.
    pub validation: Validation,
    /// The number of random walks to validate after the search.
    pub walks: u64,
    /// The fault of the host or network, to prove that the search finds it.
    pub fault: Option<HostFault>,
    /// The core mutant to activate.
    #[cfg(feature = "mutants")]
    pub mutant: Option<raftwerk_core::Rule>,
}

impl Scope {
    /// The defaults that each scope overrides: three nodes and empty budgets.
    #[must_use]
    pub fn new(name: &'static str, about: &'static str) -> Scope {
        Scope {
            name,
            about,
            nodes: 3,
            voters: 3,
            learners: 0,
            target_memberships: &[],
            max_term: 1,
            budgets: Budgets::default(),
            order: Order::Any,
            read_paths: &[],
            clocks: None,
            prelude: NO_PRELUDE,
            slow_disk: false,
            adaptive_timeouts: false,
            configure: |_| {},
            drop_if: |_| false,
            prune_replies: true,
            symmetric: true,
            check_durability: true,
            validation: Validation::Paths,
            walks: WALKS,
            fault: None,
            #[cfg(feature = "mutants")]
            mutant: None,
        }
    }

    /// Activates a mutant: a deliberate bug in the core, which the search must find. Disables reply
    /// pruning and symmetry reduction, which assume a correct core. Also disables trace validation and
    /// random walks, so that only the search's own checks can report the bug.
    #[cfg(feature = "mutants")]
    #[must_use]
    pub fn with_mutant(self, rule: raftwerk_core::Rule) -> Scope {
        Scope {
            mutant: Some(rule),
            prune_replies: false,
            symmetric: false,
            validation: Validation::Nothing,
            walks: 0,
            ..self
        }
    }

    /// The same search with adaptive timeouts. They break ties by node ID, so symmetry does not hold.
    pub(super) fn adaptive(self, name: &'static str, about: &'static str) -> Scope {
        Scope {
            name,
            about,
            adaptive_timeouts: true,
            symmetric: false,
            ..self
        }
    }

    /// Injects a host fault. Disables reply pruning, because a reply that a correct node always
    /// ignores may affect a faulty node.
    #[must_use]
    pub fn with_fault(self, fault: HostFault) -> Scope {
        Scope {
            fault: Some(fault),
            prune_replies: false,
            validation: Validation::Nothing,
            walks: 0,
            ..self
        }
    }

    /// Builds the configuration that all nodes share.
    pub(crate) fn env(&self) -> Environment {
        let mut config = Config::demo(NodeId(1), ClusterId(7), 1);
        // Leader stickiness and pre-vote only prevent elections. Since no time passes, a follower
        // would otherwise stay with its first leader forever. The scopes that test these rules
        // enable them.
        config.switches.stickiness = false;
        config.switches.pre_vote = false;
        // Shorter than any other limit, so that waiting for it triggers nothing else.
        config.timing.transfer_limit = Span(1);
        (self.configure)(&mut config);
        #[cfg(feature = "mutants")]
        if let Some(rule) = self.mutant {
            config.sabotage.0 = Some(rule);
        }
        Environment {
            rng_position: RngPosition::find(&config, Time(0)),
            members: self.members(),
            target_memberships: self
                .target_memberships
                .iter()
                .map(Target::members)
                .collect(),
            config,
            slow_disk: self.slow_disk,
            adaptive_timeouts: self.adaptive_timeouts,
            check_durability: self.check_durability,
            clocks: self.clocks,
            collects_trace: self.validation != Validation::Nothing,
            fault: self.fault,
        }
    }

    fn members(&self) -> Members {
        Members {
            learners: (self.voters..self.voters + self.learners)
                .map(node_id)
                .collect(),
            ..Members::of_voters((0..self.voters).map(node_id))
        }
    }

    /// The permutations that the search may use. Voters, learners and other nodes form separate
    /// classes.
    pub(crate) fn symmetries(&self) -> Symmetries {
        const VOTER: u8 = 0;
        const LEARNER: u8 = 1;
        const NON_MEMBER: u8 = 2;
        let class = |node: u8| {
            if node < self.voters {
                VOTER
            } else if node < self.voters + self.learners {
                LEARNER
            } else {
                NON_MEMBER
            }
        };
        let classes: Vec<u8> = (0..self.nodes).map(class).collect();
        // Symmetry does not hold with ordered delivery, because a leader sends in node ID order, or
        // with membership targets, because they name nodes.
        if self.symmetric && self.order == Order::Any && self.target_memberships.is_empty() {
            Symmetries::preserving(&classes)
        } else {
            Symmetries::trivial(classes.len())
        }
    }
}

impl Target {
    fn members(&self) -> Members {
        let to_ids = |numbers: &[u8]| numbers.iter().map(|number| node_id(number - 1)).collect();
        let voters: Vec<NodeId> = to_ids(self.voters);
        Members {
            learners: to_ids(self.learners),
            ..Members::of_voters(voters)
        }
    }
}
