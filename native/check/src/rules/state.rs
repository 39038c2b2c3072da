//! The rules for a node's state: how it starts, changes and survives restarts.

use super::{Checker, TermHistory, Verdict};
use crate::cluster::{Step, Trigger};
use crate::narrate::{
    describe_commit_mismatch, describe_log_mismatch, or_null, role_and_term, summary,
};
use crate::protocol::{Body, Role, State, common_prefix};
use crate::{Advisory, ErrorKind, Rule};
use std::rc::Rc;

/// A step in which a node sent `save`. The saved data itself is opaque.
pub struct Save {
    step_number: usize,
    is_restart: bool,
    /// The node's state at the end of that step.
    state: Rc<State>,
}

impl Checker {
    /// A node without saved data starts as an empty follower.
    pub(super) fn check_start(&self, step: &Step) -> Verdict {
        let (node, _, after) = step.parts();
        if after.log.first().is_some_and(|entry| entry.term <= 0) {
            let detail = format!(
                "{node} starts with a placeholder entry; expected an empty `log`.\nLeave the \
                 placeholder out of `state`, and set `first_index` to the index of the first real entry."
            );
            return Err(ErrorKind::Protocol.error(detail).into());
        }
        let expected = State {
            // Programs usually start in term 0, but term 1 and negative terms are accepted too. For
            // a higher term, this expression gives 0, so the comparison below fails.
            term: if after.term == 1 {
                1
            } else {
                after.term.min(0)
            },
            first_index: after.first_index,
            ..State::default()
        };
        require!(
            self,
            Rule::State,
            *after == expected,
            "{node} must start empty when `init` has no saved data.\nExpected: {}.\nYours:    {}.",
            summary(&expected),
            summary(after)
        );
        Ok(())
    }

    /// After a restart, a node must have the term, vote and log that it had when it last sent a
    /// message, or later ones. `restorable` lists those states.
    pub(super) fn check_restart(&mut self, step: &Step) -> Verdict {
        let (node, before, after) = step.parts();
        let restorable = std::mem::take(&mut self.nodes[node.0].restorable);
        self.nodes[node.0].this_term = TermHistory::default();
        let advice = explain_lost_state(step, self.nodes[node.0].last_save.as_ref(), &restorable);
        let restored_term_and_vote = restorable
            .iter()
            .any(|state| (state.term, state.voted_for) == (after.term, after.voted_for));
        require!(
            self,
            Rule::PersistentState,
            restored_term_and_vote,
            "{node} after the restart: expected term {} and voted_for {}, yours term {} and voted_for {}.\n{advice}",
            before.term,
            or_null(before.voted_for),
            after.term,
            or_null(after.voted_for)
        );
        require!(
            self,
            Rule::PersistentState,
            restorable.iter().any(|state| state.log == after.log),
            "{}\n{advice}",
            describe_log_mismatch(step, &before.log)
        );
        require!(
            self,
            Rule::PersistentState,
            after.role == Role::Follower,
            "{node} after the restart: expected follower, yours {}.\nThe role is not persistent.",
            role_and_term(after)
        );
        require!(
            self,
            Rule::PersistentState,
            after.commit <= common_prefix(&after.log, &self.committed_log),
            "{}\nA saved entry is not necessarily committed.",
            describe_commit_mismatch(step, 0)
        );
        Ok(())
    }

    /// Tracks the states that the node may come back with after a restart. Once it sends a message
    /// or responds to a client, others rely on its current state, so earlier states no longer
    /// count.
    pub(super) fn track_restorable(&mut self, step: &Step) {
        let restorable = &mut self.nodes[step.action.node.0].restorable;
        if !step.sent.is_empty() || !step.output.responses.is_empty() {
            restorable.clear();
        }
        restorable.push(step.after.clone());
        if step.output.save.is_some() {
            self.nodes[step.action.node.0].last_save = Some(Save {
                step_number: step.number,
                is_restart: matches!(step.action.trigger, Trigger::Restart),
                state: step.after.clone(),
            });
        }
    }

    /// Warns if a node sent a message before it saved the change that the message depends on. The
    /// checker never crashes a node within a step, but a real node could crash in between.
    pub(super) fn check_save_order(&mut self, step: &Step) -> Verdict {
        let (node, before, after) = step.parts();
        let is_init = matches!(step.action.trigger, Trigger::Start | Trigger::Restart);
        let history = &mut self.nodes[node.0];
        let needed_save =
            !is_init && (history.unsaved || before.persistent() != after.persistent());
        history.unsaved = needed_save && step.output.save.is_none();
        match &step.output.sent_before_save {
            // In a cluster with peers, a write commits in a later step than the one that appended
            // and saved it, so `write_ok` does not depend on this step's save.
            Some(name) if name == "write_ok" && self.node_count > 1 => Ok(()),
            Some(name) if needed_save => self.record_advisory(
                Advisory::SendsBeforeSave,
                format!("{node} sent `{name}` before `save`."),
            ),
            _ => Ok(()),
        }
    }

    /// The term, vote, log and commit index change only for the reasons that Figure 2 gives.
    pub(super) fn check_state(&self, step: &Step) -> Verdict {
        let (node, before, after) = step.parts();
        require!(
            self,
            Rule::State,
            after.term >= before.term,
            "{node}'s term fell from {} to {}. Terms only increase.",
            before.term,
            after.term
        );
        // Steps that accept a RequestVote or AppendEntries are exempt from some checks below. They
        // have their own rules, and if `--allow` skips one, the same mistake must not fail here.
        let accepted = step.accepted() == Some(true);
        let voted = accepted && matches!(step.received_body(), Some(Body::RequestVote { .. }));
        let accepted_append = accepted && !voted;
        if let Some(vote) = before
            .voted_for
            .filter(|_| after.term == before.term && !voted)
        {
            require!(
                self,
                Rule::State,
                after.voted_for == Some(vote),
                "{node}'s voted_for in term {}: before {vote}, expected {vote}, yours {}.\n\
                 A vote lasts for its whole term, even when the role changes.",
                after.term,
                or_null(after.voted_for)
            );
        }
        require!(
            self,
            Rule::State,
            accepted_append || after.commit >= before.commit,
            "{}\nA committed entry stays committed.",
            describe_commit_mismatch(step, before.commit)
        );
        // Unless the node leads or has heard from the leader, its log must not change.
        let leader_request = step.received_body().filter(|body| body.is_leader_request());
        let from_current_leader =
            leader_request.is_some_and(|body| body.term() >= Some(before.term));
        if step.acted_as_leader() || accepted_append || from_current_leader {
            return Ok(());
        }
        require!(
            self,
            Rule::State,
            after.log == before.log,
            "{}\n{node} is not the leader, so only `append_entries` may change its log.",
            describe_log_mismatch(step, &before.log)
        );
        require!(
            self,
            Rule::State,
            after.commit <= before.commit
                || after.commit <= common_prefix(&after.log, &self.committed_log),
            "{}\n{node} is not the leader, and no leader has committed that entry.",
            describe_commit_mismatch(step, before.commit)
        );
        Ok(())
    }
}

/// Advice for a restart that brings back none of the `restorable` states.
fn explain_lost_state(step: &Step, last_save: Option<&Save>, restorable: &[Rc<State>]) -> String {
    let (node, before, after) = step.parts();
    let (fields, all) = if before.snapshot_len > after.snapshot_len {
        ("term, vote, log or snapshot", "all four")
    } else {
        ("term, vote or log", "all three")
    };
    let save_changes = format!("Send `save` in every step that changes the {fields}");
    let Some(save) = last_save else {
        return format!(
            "{node} has sent no `save`. {save_changes}, and restore {all} from `saved` in `init`."
        );
    };
    let last = match save.step_number {
        0 => format!("{node}'s last `save` was in its first `init`"),
        number => format!("{node}'s last `save` was in step {number}"),
    };
    let is_current = restorable
        .iter()
        .any(|state| state.persistent() == save.state.persistent());
    if !is_current {
        format!("{last}, and its state has changed since. {save_changes}.")
    } else if save.is_restart {
        format!(
            "{last}, during `init`, and replaced the data that it was restarting from. \
             Restore everything from `saved` before you send `save`."
        )
    } else {
        format!(
            "{last}, which was recent enough. Either it lacks that step's final {fields}, or \
             `init` does not restore {all} from `saved`."
        )
    }
}
