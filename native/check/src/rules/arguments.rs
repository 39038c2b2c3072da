//! The rule that the fields of a message agree with the state of its sender.

use super::snapshots::explain_compacted_prev;
use super::{Checker, Verdict};
use crate::cluster::{Sent, Step};
use crate::failure::Advice;
use crate::narrate::{log_terms, or_null, role_and_term, summary};
use crate::protocol::{AppendEntries, Body, Role};
use crate::{ErrorKind, Failure, Rule, Violation};

impl Checker {
    /// Checks one message that was sent in `step`.
    pub(super) fn check_arguments(&mut self, step: &Step, sent: &Sent) -> Verdict {
        let Sent {
            message,
            sender_state: state,
            ..
        } = sent;
        let Some(term) = message.body.term() else {
            return Ok(());
        };
        // A message must carry its sender's term. One exception is harmless: a rejection with the
        // term that the sender had before this step.
        if !(message.body.accepted() == Some(false) && term == step.before.term) {
            self.check_field(sent, "term", state.term, term)?;
        }
        match message.body {
            Body::RequestVote {
                last_log_index,
                last_log_term,
                ..
            } => {
                self.check_role(sent, Role::Candidate)?;
                // Compare positions rather than indexes: for an empty log, any index before the
                // first entry is valid, and so is any term.
                if state.position_of(last_log_index) != state.log.len() {
                    let expected = state.program_index(state.log.len());
                    self.check_field(sent, "last_log_index", expected, last_log_index)?;
                }
                if let Some(last) = state.log.last() {
                    self.check_field(sent, "last_log_term", last.term, last_log_term)?;
                }
            }
            Body::AppendEntries(request) => self.check_append_arguments(step, sent, request)?,
            Body::InstallSnapshot {
                last_included_index,
                last_included_term,
                ..
            } => {
                self.check_role(sent, Role::Leader)?;
                let explain = |failure: Failure| {
                    failure.with_advice(Some(Advice {
                        text:
                            "Send the index and term of the last entry that the snapshot replaces."
                                .into(),
                        lesson: Rule::Snapshots.lesson(),
                    }))
                };
                let position = state.position_of(last_included_index);
                // The leader may send a snapshot of any committed prefix. Only an index beyond the
                // commit index fails, and the report then suggests the leader's own snapshot index.
                if position > state.commit {
                    let expected = state.program_index(state.snapshot_len);
                    self.check_field(sent, "last_included_index", expected, last_included_index)
                        .map_err(explain)?;
                }
                if let Some(expected) = state.term_at(position) {
                    self.check_field(sent, "last_included_term", expected, last_included_term)
                        .map_err(explain)?;
                }
            }
            // A vote that responds to this step's request is checked by `check_vote`. Any other
            // vote, such as a repeated one, must agree with votedFor.
            Body::RequestVoteRes {
                vote_granted: true, ..
            } if step.accepted() != Some(true) => {
                require!(
                    self,
                    Rule::Arguments,
                    state.voted_for == Some(message.dest),
                    "{} sent a vote to {}, but its voted_for is {}.",
                    message.src,
                    message.dest,
                    or_null(state.voted_for)
                );
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks a sent AppendEntries against the leader's log and commit index.
    fn check_append_arguments(
        &mut self,
        step: &Step,
        sent: &Sent,
        request: AppendEntries,
    ) -> Verdict {
        let Sent {
            message,
            sender_state: state,
            ..
        } = sent;
        self.check_role(sent, Role::Leader)?;
        let prev = state.position_of(request.prev_log_index);
        require!(
            self,
            Rule::Arguments,
            prev + request.entry_count <= state.log.len(),
            "{} sent {} prev_log_index {} and {} entries, but its log ends at index {}.\n\
             Terms in its log: {}. Check how nextIndex changes on late and duplicate responses.",
            message.src,
            message.dest,
            request.prev_log_index,
            request.entry_count,
            state.program_index(state.log.len()),
            log_terms(state)
        );
        // A leader may keep compacted entries for slow followers, so only a wrong term fails.
        if let Some(expected) = state
            .term_at(prev)
            .filter(|term| *term != request.prev_log_term)
        {
            match explain_compacted_prev(sent, request) {
                None => self.check_field(sent, "prev_log_term", expected, request.prev_log_term)?,
                advice => {
                    let detail = format!(
                        "{} sent {} `append_entries` with prev_log_index {} and a wrong prev_log_term.\n{}: {}.",
                        message.src,
                        message.dest,
                        request.prev_log_index,
                        message.src,
                        summary(state)
                    );
                    self.fail_unless_allowed(Rule::Arguments, detail)
                        .map_err(|failure| failure.with_advice(advice))?;
                }
            }
        }
        // `leader_commit` must not exceed the leader's commit index. A lower value is safe: etcd,
        // for example, caps it at the follower's matchIndex. If the leader stepped down in this
        // step, `state` may be from before the step, so its later commit index is allowed too.
        let commit = state.position_of(request.leader_commit);
        if commit > state.commit.max(step.after.commit) {
            let expected = state.program_index(state.commit);
            self.check_field(sent, "leader_commit", expected, request.leader_commit)?;
        }
        self.announced_commit = self.announced_commit.max(commit);
        // If the first entry has index 1, most programs send 0 for "no previous entry", but some
        // send -1. Remember a leader that sends 0: a -1 from the same program is then a mistake.
        self.has_sent_index_before_first |= request.prev_log_index == state.program_index(0);
        self.track_resends(sent, request);
        Ok(())
    }

    fn check_field(&self, sent: &Sent, field: &str, expected: i64, actual: i64) -> Verdict {
        let node = sent.message.src;
        require!(
            self,
            Rule::Arguments,
            expected == actual,
            "`{field}` in {node}'s `{}` to {}: expected {expected}, yours {actual}.\n{node}: {}.",
            sent.message.body.name(),
            sent.message.dest,
            summary(&sent.sender_state)
        );
        Ok(())
    }

    fn check_role(&self, sent: &Sent, expected: Role) -> Verdict {
        require!(
            self,
            Rule::Arguments,
            sent.sender_state.role == expected,
            "{} must not send `{}` as a {}.",
            sent.message.src,
            sent.message.body.name(),
            role_and_term(&sent.sender_state)
        );
        Ok(())
    }

    /// Turns a follower's failure into a violation by the leader, if the leader's request had a
    /// `prev_log_index` that is too low. Returns any other failure unchanged.
    ///
    /// The lowest regular `prev_log_index` is the index just before the first entry. A leader that
    /// lowers nextIndex too far sends less, and its follower may then crash or break a rule. The low
    /// index alone is not a violation, because the protocol lets it mean "no previous entry".
    pub fn blame_sender(&self, step: &Step, failure: Failure) -> Failure {
        use Rule::{
            AppendNewEntries, ConsistencyCheck, DeleteOnlyConflicts, FollowerCommit, MatchIndex,
        };
        let Some(delivered) = step.received() else {
            return failure;
        };
        // Positions count from 1, so position 0 is just before the first entry.
        let lowest = delivered.sender_state.program_index(0);
        let index = match delivered.message.body {
            Body::AppendEntries(request) if request.prev_log_index < lowest => {
                request.prev_log_index
            }
            _ => return failure,
        };
        let could_be_caused_by_index = failure.error_kind() == Some(ErrorKind::Exit)
            || matches!(
                failure.rule(),
                Some(
                    ConsistencyCheck
                        | DeleteOnlyConflicts
                        | AppendNewEntries
                        | FollowerCommit
                        | MatchIndex
                )
            );
        // Some programs always send -1 or null for "no previous entry". Their leaders never send
        // `lowest`, and their followers handle the lower index correctly. The low index is then
        // intended, so the leader is not to blame.
        let is_low_index_intended =
            self.has_handled_too_low_prev_index && !self.has_sent_index_before_first;
        // A follower that ends its step without a response probably has no handler for
        // AppendEntries yet, which is not the leader's fault either.
        let follower_did_not_respond = step.completed && step.accepted().is_none();
        if !could_be_caused_by_index
            || is_low_index_intended
            || follower_did_not_respond
            || self.skipped_rules.contains(&Rule::Arguments)
        {
            return failure;
        }
        let detail = format!(
            "{} sent prev_log_index {index} in step {}; expected at least {lowest}.\n\
             Never lower nextIndex below {}, even on late or duplicate rejections. If your first \
             entry has another index, report it as `first_index`.\n\
             The effect on {}: {}",
            delivered.message.src,
            delivered.step_number,
            lowest + 1,
            delivered.message.dest,
            failure.detail()
        );
        Failure::Rule(Violation {
            rule: Rule::Arguments,
            detail,
            liveness: false,
            cause: Some(delivered.step_number),
            lesson: None,
        })
    }
}
