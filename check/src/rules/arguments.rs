//! The rule that the fields of a message agree with the state of its sender.

use super::{Checker, Verdict};
use crate::cluster::{Sent, Step};
use crate::narrate::{or_null, standing, summary, terms};
use crate::protocol::{AppendEntries, Body, Role};
use crate::{ErrorKind, Failure, Rule, Violation};

impl Checker {
    /// Checks one message that was sent in `step`.
    pub(super) fn check_arguments(&mut self, step: &Step, sent: &Sent) -> Verdict {
        let Sent { message, state, .. } = sent;
        let Some(term) = message.body.term() else {
            return Ok(());
        };
        // A rejection that was built before adopting the request's term is harmless.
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
                if state.position(last_log_index) != state.log.len() {
                    let expected = state.index(state.log.len());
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
                let position = state.position(last_included_index);
                if position > state.commit {
                    let expected = state.index(state.snapshot);
                    self.check_field(sent, "last_included_index", expected, last_included_index)?;
                }
                if let Some(expected) = state.term_at(position) {
                    self.check_field(sent, "last_included_term", expected, last_included_term)?;
                }
            }
            // The RequestVote rules cover a vote that responds to this step's request.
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

    /// Checks a sent AppendEntries against the leader's log and commit index. `require!` reports a
    /// violation of the rule unless its condition holds.
    fn check_append_arguments(
        &mut self,
        step: &Step,
        sent: &Sent,
        request: AppendEntries,
    ) -> Verdict {
        let Sent { message, state, .. } = sent;
        self.check_role(sent, Role::Leader)?;
        let prev = state.position(request.prev_log_index);
        require!(
            self,
            Rule::Arguments,
            prev + request.entries <= state.log.len(),
            "{} sent {} prev_log_index {} and {} entries, but its log ends at index {}.\n\
             Terms in its log: {}. Check how nextIndex changes on late and duplicate responses.",
            message.src,
            message.dest,
            request.prev_log_index,
            request.entries,
            state.index(state.log.len()),
            terms(&state.log)
        );
        if let Some(expected) = state.term_at(prev) {
            self.check_field(sent, "prev_log_term", expected, request.prev_log_term)?;
        }
        // A lower value is safe: etcd caps it at the follower's matchIndex.
        let commit = state.position(request.leader_commit);
        if commit > state.commit.max(step.after.commit) {
            let expected = state.index(state.commit);
            self.check_field(sent, "leader_commit", expected, request.leader_commit)?;
        }
        self.announced_commit = self.announced_commit.max(commit);
        // Learn how this program says "no previous entry", which `blame_sender` needs.
        self.sent_usual_none |= request.prev_log_index == state.index(0);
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
            summary(&sent.state)
        );
        Ok(())
    }

    fn check_role(&self, sent: &Sent, expected: Role) -> Verdict {
        require!(
            self,
            Rule::Arguments,
            sent.state.role == expected,
            "{} must not send `{}` as a {}.",
            sent.message.src,
            sent.message.body.name(),
            standing(&sent.state)
        );
        Ok(())
    }

    /// Blames the leader if a follower mishandled a request whose `prev_log_index` is out of range.
    ///
    /// The protocol lets any index below the first entry mean "none", so such a request is not a
    /// violation as long as the follower copes with it.
    pub fn blame_sender(&self, step: &Step, failure: Failure) -> Failure {
        use Rule::{AppendEntries2, AppendEntries3, AppendEntries4, AppendEntries5, MatchIndex};
        let Some(sent) = step.received() else {
            return failure;
        };
        let lowest = sent.state.index(0);
        let index = match sent.message.body {
            Body::AppendEntries(request) if request.prev_log_index < lowest => {
                request.prev_log_index
            }
            _ => return failure,
        };
        let caused_by_index = failure.error_kind() == Some(ErrorKind::Exit)
            || matches!(
                failure.rule(),
                Some(
                    AppendEntries2 | AppendEntries3 | AppendEntries4 | AppendEntries5 | MatchIndex
                )
            );
        // Some programs always use -1 or null for "none", and then the follower has a bug of its own.
        let is_convention = self.accepted_low_prev && !self.sent_usual_none;
        let is_unimplemented = step.completed && step.accepted().is_none();
        if !caused_by_index
            || is_convention
            || is_unimplemented
            || self.allowed.contains(&Rule::Arguments)
        {
            return failure;
        }
        let detail = format!(
            "{} sent prev_log_index {index} in step {}; expected at least {lowest}.\n\
             Never lower nextIndex below {}, even on late or duplicate rejections. If your first \
             entry has another index, report it as `first_index`.\n\
             The effect on {}: {}",
            sent.message.src,
            sent.step,
            lowest + 1,
            sent.message.dest,
            failure.detail()
        );
        Failure::Rule(Violation {
            rule: Rule::Arguments,
            detail,
            liveness: false,
            cause: Some(sent.step),
        })
    }
}
