//! Selects the active mutant. Each node has its own, which its public methods activate for the
//! current thread.
//!
//! This file is part of the core only with the `mutants` feature.

use crate::config::Config;
use crate::membership::Members;
use crate::types::NodeId;
use std::cell::Cell;
use std::hash::{Hash, Hasher};

impl Rule {
    /// The rule of this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Rule> {
        Rule::ALL.iter().copied().find(|rule| rule.name() == name)
    }
}

/// The rule that a node breaks, if any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Broken(pub Option<Rule>);

/// Adds nothing while no mutant is selected, so that runs have the same hashes with and without the
/// feature.
impl Hash for Broken {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        if let Some(rule) = self.0 {
            rule.hash(hasher);
        }
    }
}

thread_local!(static BROKEN: Cell<Option<Rule>> = const { Cell::new(None) });

/// A guard that keeps a node's mutant active on this thread. Dropping it restores the previous one.
pub(crate) struct Breaking {
    previous: Option<Rule>,
}

/// Activates the mutant that a node is configured with (`sabotage`). The patcher inserts a call to
/// this at the start of each public method of `Raft`, so nodes on one thread can differ.
pub(crate) fn breaking(config: &Config) -> Breaking {
    Breaking {
        previous: BROKEN.replace(config.sabotage.0),
    }
}

impl Drop for Breaking {
    fn drop(&mut self) {
        BROKEN.set(self.previous);
    }
}

/// Whether the mutant that breaks this rule is active on this thread.
pub(crate) fn breaks(rule: Rule) -> bool {
    BROKEN.get() == Some(rule)
}

/// Whether any mutant is active on this thread.
pub(crate) fn breaks_any() -> bool {
    BROKEN.get().is_some()
}

impl Members {
    /// Only the new voters of a joint membership.
    pub(crate) fn new_voters(&self) -> Members {
        Members::of_voters(self.voters.iter().copied())
    }

    /// Only the old voters of a joint membership.
    pub(crate) fn old_voters(&self) -> Members {
        if self.is_joint() {
            Members::of_voters(self.outgoing.iter().copied())
        } else {
            self.clone()
        }
    }

    /// The voters, plus `node`.
    pub(crate) fn with_voter(&self, node: NodeId) -> Members {
        if self.is_voter(node) {
            return self.clone();
        }
        Members::of_voters(self.voters.iter().copied().chain([node]))
    }
}
