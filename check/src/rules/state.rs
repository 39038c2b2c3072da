//! The rules for a node's state: how it starts, changes, survives restarts and appears in messages.

use super::{Checker, TermHistory, Verdict};
use crate::cluster::{Sent, Step};
use crate::narrate::{commit_change, log_change, or_null, standing, summary, terms};
use crate::protocol::{Body, Role, State, common_prefix};
use crate::{ErrorKind, Rule};

impl Checker {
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
            // Some implementations count terms from 1.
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
            standing(after)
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

    pub(super) fn track_restorable(&mut self, step: &Step) {
        let restorable = &mut self.nodes[step.action.node.0].restorable;
        if !step.sent.is_empty() || !step.output.responses.is_empty() {
            restorable.clear();
        }
        restorable.push(step.after.clone());
    }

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
        let appended = accepted && !voted;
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
            appended || after.commit >= before.commit,
            "{}\nA committed entry stays committed.",
            commit_change(step, before.commit)
        );
        let led = after.is_leader() || before.is_leader() && before.term == after.term;
        if led
            || matches!(step.received_body(), Some(Body::AppendEntries(request)) if appended || request.term >= before.term)
        {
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

    pub(super) fn check_arguments(&mut self, step: &Step, sent: &Sent) -> Verdict {
        let (message, state) = (&sent.message, &sent.state);
        let (node, dest, name) = (message.src, message.dest, message.body.name());
        let Some(term) = message.body.term() else {
            return Ok(());
        };
        let field = |field: &str, expected: i64, actual: i64| -> Verdict {
            require!(
                self,
                Rule::Arguments,
                expected == actual,
                "`{field}` in {node}'s `{name}` to {dest}: expected {expected}, yours {actual}.\n{node}: {}.",
                summary(state)
            );
            Ok(())
        };
        let role = |expected: Role| -> Verdict {
            require!(
                self,
                Rule::Arguments,
                state.role == expected,
                "{node} must not send `{name}` as a {}.",
                standing(state)
            );
            Ok(())
        };
        // A rejection that was built before adopting the request's term is harmless.
        if !(message.body.accepted() == Some(false) && term == step.before.term) {
            field("term", state.term, term)?;
        }
        match message.body {
            Body::RequestVote {
                last_log_index,
                last_log_term,
                ..
            } => {
                role(Role::Candidate)?;
                if state.position(last_log_index) != state.log.len() {
                    field(
                        "last_log_index",
                        state.index(state.log.len()),
                        last_log_index,
                    )?;
                }
                if let Some(last) = state.log.last() {
                    field("last_log_term", last.term, last_log_term)?;
                }
            }
            Body::AppendEntries(request) => {
                role(Role::Leader)?;
                let prev = state.position(request.prev_log_index);
                require!(
                    self,
                    Rule::Arguments,
                    prev + request.entries <= state.log.len(),
                    "{node} sent {dest} prev_log_index {} and {} entries, but its log ends at index {}.\n\
                     Terms in its log: {}. Check how nextIndex changes on late and duplicate responses.",
                    request.prev_log_index,
                    request.entries,
                    state.index(state.log.len()),
                    terms(&state.log)
                );
                if let Some(expected) = state.term_at(prev) {
                    field("prev_log_term", expected, request.prev_log_term)?;
                }
                // A lower value is safe: etcd caps it at the follower's matchIndex.
                let commit = state.position(request.leader_commit);
                if commit > state.commit.max(step.after.commit) {
                    field(
                        "leader_commit",
                        state.index(state.commit),
                        request.leader_commit,
                    )?;
                }
                self.announced_commit = self.announced_commit.max(commit);
            }
            Body::RequestVoteRes {
                vote_granted: true, ..
            } if step.accepted() != Some(true) => {
                require!(
                    self,
                    Rule::Arguments,
                    state.voted_for == Some(dest),
                    "{node} sent a vote to {dest}, but its voted_for is {}.",
                    or_null(state.voted_for)
                );
            }
            _ => {}
        }
        Ok(())
    }
}
