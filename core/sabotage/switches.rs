//! Rules that a node can break, and which one the code on this thread breaks now.
//!
//! This file is part of the core only in a build with the feature `sabotage`.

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

/// A build that can break rules and one that cannot have the same hash while none is broken, so that a
/// run of one can be looked at in the other.
impl Hash for Broken {
    fn hash<H: Hasher>(&self, to: &mut H) {
        if let Some(rule) = self.0 {
            rule.hash(to);
        }
    }
}

thread_local!(static BROKEN: Cell<Option<Rule>> = const { Cell::new(None) });

/// Until it is dropped, the code on this thread breaks the rule of one node.
pub(crate) struct Breaking {
    before: Option<Rule>,
}

/// Begins each public function of a node.
pub(crate) fn breaking(config: &Config) -> Breaking {
    Breaking {
        before: BROKEN.replace(config.sabotage.0),
    }
}

impl Drop for Breaking {
    fn drop(&mut self) {
        BROKEN.set(self.before);
    }
}

/// Whether this rule is broken now.
pub(crate) fn breaks(rule: Rule) -> bool {
    BROKEN.get() == Some(rule)
}

/// Whether any rule is broken now.
pub(crate) fn breaks_any() -> bool {
    BROKEN.get().is_some()
}

impl Members {
    /// The voters after a joint change alone.
    pub(crate) fn new_voters(&self) -> Members {
        Members::of_voters(self.voters.iter().copied())
    }

    /// The voters before a joint change alone.
    pub(crate) fn old_voters(&self) -> Members {
        if self.is_joint() {
            Members::of_voters(self.outgoing.iter().copied())
        } else {
            self.clone()
        }
    }

    /// The same, and a node that need not be a voter.
    pub(crate) fn with_voter(&self, node: NodeId) -> Members {
        if self.is_voter(node) {
            return self.clone();
        }
        Members::of_voters(self.voters.iter().copied().chain([node]))
    }
}
