//! The five safety properties of Figure 3, which compare nodes with each other.

use super::{Checker, Verdict};
use crate::Rule;
use crate::cluster::Step;
use crate::narrate::{describe_log_mismatch, entry, log_terms, terms};
use crate::protocol::{Node, State, common_prefix};
use std::rc::Rc;

impl Checker {
    /// Compares the node's new state with the other nodes and with the committed log.
    pub(super) fn check_safety(&mut self, step: &Step, states: &[Rc<State>]) -> Verdict {
        let (node, before, after) = step.parts();
        if before == after {
            return Ok(());
        }
        let term = after.term;
        // The length of the prefix that this node shares with the committed log.
        let committed_prefix_len = common_prefix(&after.log, &self.committed_log);
        let index = after.program_index(committed_prefix_len + 1);
        if after.is_leader() {
            let first = *self.leaders.entry(term).or_insert(node);
            require!(
                self,
                Rule::ElectionSafety,
                first == node,
                "{first} and {node} both became leader in term {term}."
            );
            require!(
                self,
                Rule::LeaderAppendOnly,
                after.log.starts_with(&before.log),
                "{}",
                describe_log_mismatch(step, &before.log)
            );
            // If this leader lacks committed entries, look at the first one. It must have been
            // committed in the leader's term or later, as happens when the leader has been deposed.
            if let Some(&committed_in) = self.commit_terms.get(committed_prefix_len) {
                require!(
                    self,
                    Rule::LeaderCompleteness,
                    committed_in >= term,
                    "{node} is the leader in term {term} without entry {index}, which was committed in term {committed_in}.\n\
                     Terms in the committed log: {}. In {node}'s log: {}.",
                    terms(&self.committed_log),
                    log_terms(after)
                );
            }
        }
        for peer in node.peers(self.node_count) {
            let other = &states[peer.0].log;
            let same = common_prefix(&after.log, other);
            // Once two logs differ, they must never have the same term at a later index.
            let mut rest = after.log.iter().zip(other).skip(same);
            require!(
                self,
                Rule::LogMatching,
                rest.all(|(entry, peer_entry)| entry.term != peer_entry.term),
                "Terms in {node}'s log: {}. In {peer}'s log: {}.\nAt index {}, {node} has {}, and {peer} has {}.",
                log_terms(after),
                log_terms(&states[peer.0]),
                after.program_index(same + 1),
                entry(after.log[same]),
                entry(other[same])
            );
        }
        self.check_committed(node, after, committed_prefix_len)
    }

    /// Checks the entries that a node reports as committed against the committed log, and extends
    /// that log with them.
    fn check_committed(
        &mut self,
        node: Node,
        state: &State,
        committed_prefix_len: usize,
    ) -> Verdict {
        let commit = state.commit.min(state.log.len());
        if commit <= committed_prefix_len {
            return Ok(());
        }
        if let Some(&earlier) = self.committed_log.get(committed_prefix_len) {
            let detail = format!(
                "{node} has committed {} at index {}, where {} was committed before.",
                entry(state.log[committed_prefix_len]),
                state.program_index(committed_prefix_len + 1),
                entry(earlier)
            );
            return self.fail_unless_allowed(Rule::StateMachineSafety, detail);
        }
        self.committed_log
            .extend(&state.log[committed_prefix_len..commit]);
        self.commit_terms.resize(commit, state.term);
        Ok(())
    }
}
