//! The rules for a node's state: how it starts, changes and survives restarts.

use super::{Checker, TermHistory, Verdict};
use crate::cluster::{Step, Trigger};
use crate::narrate::{commit_change, log_change, or_null, role_and_term, summary};
use crate::protocol::{Body, Role, State, common_prefix};
use crate::{Advisory, ErrorKind, Rule};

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
            // The initial term may be 0, or 1 or a negative number by the program's own convention.
            // For any other term, the report names 0 as the expected one.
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

    /// A restarted node must have kept everything that its messages have promised.
    pub(super) fn check_restart(&mut self, step: &Step) -> Verdict {
        let (node, before, after) = step.parts();
        let restorable = std::mem::take(&mut self.nodes[node.0].restorable);
        self.nodes[node.0].term = TermHistory::default();
        let advice = "Send `save` in every step that changes the term, vote or log, and \
            restore all three from `saved` in `init`.";
        let has_vote = restorable
            .iter()
            .any(|state| (state.term, state.voted_for) == (after.term, after.voted_for));
        require!(
            self,
            Rule::PersistentState,
            has_vote,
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
            log_change(step, &before.log)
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
            after.commit <= common_prefix(&after.log, &self.committed),
            "{}\nA saved entry is not necessarily committed.",
            commit_change(step, 0)
        );
        Ok(())
    }

    /// Sending anything commits a node to its current state, so earlier states stop being restorable.
    pub(super) fn track_restorable(&mut self, step: &Step) {
        let restorable = &mut self.nodes[step.action.node.0].restorable;
        if !step.sent.is_empty() || !step.output.responses.is_empty() {
            restorable.clear();
        }
        restorable.push(step.after.clone());
    }

    /// Steps are atomic here, but a real node could crash between sending and saving.
    pub(super) fn check_save_order(&mut self, step: &Step) -> Verdict {
        let (node, before, after) = step.parts();
        let is_init = matches!(step.action.trigger, Trigger::Start | Trigger::Restart);
        let history = &mut self.nodes[node.0];
        let needed_save =
            !is_init && (history.unsaved || before.persistent() != after.persistent());
        history.unsaved = needed_save && step.output.save.is_none();
        match &step.output.sent_before_save {
            // With peers, an acknowledged write was saved in an earlier step.
            Some(name) if name == "write_ok" && self.size > 1 => Ok(()),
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
        // The RequestVote and AppendEntries rules cover their own effects. Repeating them here would
        // defeat `--allow`.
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
            commit_change(step, before.commit)
        );
        // Unless the node leads or has heard from the leader, its log must not change.
        let was_leader = after.is_leader() || before.is_leader() && before.term == after.term;
        let from_leader = step.received_body().filter(|body| body.is_leader_request());
        let from_current_leader = from_leader.is_some_and(|body| body.term() >= Some(before.term));
        if was_leader || accepted_append || from_current_leader {
            return Ok(());
        }
        require!(
            self,
            Rule::State,
            after.log == before.log,
            "{}\n{node} is not the leader, so only `append_entries` may change its log.",
            log_change(step, &before.log)
        );
        require!(
            self,
            Rule::State,
            after.commit <= before.commit
                || after.commit <= common_prefix(&after.log, &self.committed),
            "{}\n{node} is not the leader, and no leader has committed that entry.",
            commit_change(step, before.commit)
        );
        Ok(())
    }
}
