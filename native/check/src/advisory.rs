//! Behavior that the report mentions, and that fails a check only with `--strict`.

use crate::Rule;
use std::collections::BTreeMap;

/// The advisories for a program, each with its first example.
pub type Advisories = BTreeMap<Advisory, String>;

/// A safe deviation from Figure 2, or a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Advisory {
    /// Safe: no response to a leader from an earlier term.
    IgnoresOldLeader,
    /// Safe: a request that starts below the commit index is acknowledged without being processed.
    AcknowledgesCommitIndex,
    /// Safe: an entry from an earlier term is committed once every node has it.
    CommitsEntryOnAllNodes,
    /// Warning: a message leaves before the state that it depends on is saved.
    SendsBeforeSave,
    /// Warning: the leader always sends its whole log.
    SendsWholeLog,
}

impl Advisory {
    /// The name in `--json`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Advisory::IgnoresOldLeader => "ignores-old-leader",
            Advisory::AcknowledgesCommitIndex => "acknowledges-commit-index",
            Advisory::CommitsEntryOnAllNodes => "commits-entry-on-all-nodes",
            Advisory::SendsBeforeSave => "sends-before-save",
            Advisory::SendsWholeLog => "sends-whole-log",
        }
    }

    /// The rule that fails with `--strict`.
    #[must_use]
    pub fn rule(self) -> Rule {
        match self {
            Advisory::IgnoresOldLeader => Rule::RejectOldLeader,
            Advisory::AcknowledgesCommitIndex => Rule::AppendNewEntries,
            Advisory::CommitsEntryOnAllNodes => Rule::LeaderCommit,
            Advisory::SendsBeforeSave => Rule::PersistentState,
            Advisory::SendsWholeLog => Rule::ReplicateEntries,
        }
    }

    /// Whether the behavior would cause trouble in a real deployment.
    #[must_use]
    pub fn is_warning(self) -> bool {
        matches!(self, Advisory::SendsBeforeSave | Advisory::SendsWholeLog)
    }

    pub(crate) fn explanation(self) -> &'static str {
        match self {
            Advisory::IgnoresOldLeader => {
                "Figure 2 replies false, which tells the old leader about the new term sooner."
            }
            Advisory::AcknowledgesCommitIndex => {
                "Figure 2 processes such a request like any other, which saves a round trip."
            }
            Advisory::CommitsEntryOnAllNodes => {
                "Section 5.4.2 permits this, but Figure 2 waits for an entry of the current term."
            }
            Advisory::SendsBeforeSave => {
                "A real node could crash in between and forget what it has promised. Save first."
            }
            Advisory::SendsWholeLog => {
                "Requests grow without limit. Keep a nextIndex for each peer, and send from there."
            }
        }
    }
}
