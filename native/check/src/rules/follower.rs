//! The rules for receiving AppendEntries.

use super::snapshots::explain_compacted_prev;
use super::{Checker, Verdict, explain_stall};
use crate::cluster::{Sent, Step, Trace};
use crate::failure::Advice;
use crate::narrate::{
    describe_commit_mismatch, describe_log_mismatch, describe_response_mismatch, log_terms,
    role_and_term,
};
use crate::protocol::{AppendEntries, Entry, Node, Role, common_prefix};
use crate::{Advisory, Failure, Rule};

/// Duplicates and pipelining cannot explain this many rejections of the same index.
const ENDLESS_REJECTIONS: usize = 500;

impl Checker {
    /// Checks the role, response, log, commit index and timer after an AppendEntries request.
    pub(super) fn check_append(
        &mut self,
        step: &Step,
        sent: &Sent,
        request: AppendEntries,
    ) -> Verdict {
        let (node, before, _) = step.parts();
        let leader = sent.message.src;
        // A node may send AppendEntries to itself. It is not a follower then, so these rules do not
        // apply.
        if leader == node {
            return Ok(());
        }
        if request.term < before.term {
            return self.check_stale_append(step, request.term);
        }
        // Count repeated rejections, to diagnose a leader that never lowers nextIndex.
        let rejections = &mut self.nodes[node.0].this_term.rejections;
        match step.accepted() {
            Some(true) => rejections.clear(),
            _ => *rejections.entry(request.prev_log_index).or_default() += 1,
        }
        self.check_follows(step, leader)?;
        if !self.skips_committed_request(step, sent, request)? {
            self.check_consistency(step, sent, request)
                .map_err(|failure| failure.with_advice(explain_compacted_prev(sent, request)))?;
        }
        self.check_match_index(step, sent, request)?;
        // The lowest regular `prev_log_index` is the index before the first entry, but some
        // programs send a lower one, such as -1, for "no previous entry". Remember if a follower
        // has handled such a request correctly, so that `blame_sender` knows that it is intended.
        self.has_handled_too_low_prev_index |= request.prev_log_index < before.program_index(0);
        // A node that was a leader until this step had no election timer to reset.
        require!(
            self,
            Rule::ElectionTimer,
            step.output.reset_timer || before.is_leader(),
            "{node} heard from the current leader {leader}, but did not send `reset_timer`.\n\
             Reset the timer whether or not the logs match."
        );
        Ok(())
    }

    /// Figure 2, Candidates 3: a request from the current leader ends a candidacy.
    pub(super) fn check_follows(&mut self, step: &Step, leader: Node) -> Verdict {
        let (node, _, after) = step.parts();
        self.nodes[node.0].knows_leader = true;
        require!(
            self,
            Rule::YieldToLeader,
            after.role != Role::Candidate,
            "{node}'s state: expected follower, yours {}.\n{leader} has already won term {}.",
            role_and_term(after),
            after.term
        );
        Ok(())
    }

    /// Whether the follower has taken a safe shortcut, which exempts it from the consistency check.
    ///
    /// Some designs do not process an AppendEntries whose previous entry lies below their commit
    /// index. They leave their log and commit index as they are, and only respond.
    fn skips_committed_request(
        &mut self,
        step: &Step,
        sent: &Sent,
        request: AppendEntries,
    ) -> Result<bool, Failure> {
        let (node, before, after) = step.parts();
        let prev = before.position_of(request.prev_log_index);
        if prev >= before.commit || after.log != before.log || after.commit != before.commit {
            return Ok(false);
        }
        // The request starts below the commit index, and changed nothing. If its previous entry is
        // compacted, the follower cannot compare that entry, so it may accept or reject the
        // request.
        if prev < before.snapshot_len {
            return Ok(true);
        }
        // A follower that obeys Figure 2 also changes nothing if it rejects the request, or if it
        // already had the request's entries and commit index. Those cases are not the shortcut.
        let last_new = prev + request.entry_count;
        let had_entries = common_prefix(&before.log, &sent.sender_state.log) >= last_new;
        let had_commit = before.commit >= before.position_of(request.leader_commit).min(last_new);
        if step.accepted() != Some(true) || had_entries && had_commit {
            return Ok(false);
        }
        let example = format!(
            "{node} acknowledged a request without processing it, because prev_log_index {} is below \
             its commit_index {}.",
            request.prev_log_index,
            before.program_index(before.commit)
        );
        self.record_advisory(Advisory::AcknowledgesCommitIndex, example)?;
        Ok(true)
    }

    /// Figure 2, AppendEntries 2 to 5: the consistency check, and its effect on the log and the
    /// commit index.
    fn check_consistency(&self, step: &Step, sent: &Sent, request: AppendEntries) -> Verdict {
        let (node, before, after) = step.parts();
        let prev = before.position_of(request.prev_log_index);
        let prev_matches = before.log_matches_at(prev, request.prev_log_term);
        // Position 0 means that there is no previous entry.
        let hint = match prev {
            0 => "\nAn index before the first entry always matches.",
            _ => "",
        };
        require!(
            self,
            Rule::ConsistencyCheck,
            step.accepted() == Some(prev_matches),
            "{}\nThe request has prev_log_index {} and prev_log_term {}. Terms in {node}'s log: {}.{hint}",
            describe_response_mismatch(step, "append_entries_res", "success", prev_matches),
            request.prev_log_index,
            request.prev_log_term,
            log_terms(before)
        );
        if !prev_matches {
            // Deleting the conflicting previous entry and all after it is a legal variant.
            let dropped_conflict = before.log.get(..prev - 1) == Some(&after.log[..]);
            require!(
                self,
                Rule::ConsistencyCheck,
                after.log == before.log || dropped_conflict,
                "{}\n{node} changed its log although the previous entry does not match.",
                describe_log_mismatch(step, &before.log)
            );
        } else if let Some(entries) = sent.sender_state.log.get(prev..prev + request.entry_count) {
            self.check_merge(step, prev, entries)?;
        }
        self.check_follower_commit(step, request, prev_matches)
    }

    /// Figure 2, AppendEntries 1: a request from an earlier term is rejected or, safely, ignored.
    fn check_stale_append(&mut self, step: &Step, term: i64) -> Verdict {
        let (node, before, _) = step.parts();
        require!(
            self,
            Rule::RejectOldLeader,
            step.accepted() != Some(true),
            "{}\nThe request is from term {term}, and {node} is in term {}.",
            describe_response_mismatch(step, "append_entries_res", "success", false),
            before.term
        );
        self.check_unaffected(step, Rule::RejectOldLeader, term)?;
        if step.accepted().is_none() {
            let example = format!(
                "{node}, in term {}, ignored `append_entries` from term {term}.",
                before.term
            );
            self.record_advisory(Advisory::IgnoresOldLeader, example)?;
        }
        Ok(())
    }

    /// A request from a deposed leader, whose `term` is outdated, must not change the node's role,
    /// log or timer. A current leader is partly exempt: it may append its own entries in any step,
    /// and it has no election timer.
    pub(super) fn check_unaffected(&self, step: &Step, rule: Rule, term: i64) -> Verdict {
        let (node, before, after) = step.parts();
        let reason = || {
            format!(
                "The request is from term {term}, and {node} is in term {}.",
                before.term
            )
        };
        require!(
            self,
            rule,
            after.log == before.log || after.is_leader(),
            "{}\n{}",
            describe_log_mismatch(step, &before.log),
            reason()
        );
        require!(
            self,
            Rule::ElectionTimer,
            !step.output.reset_timer || before.is_leader(),
            "{node} sent `reset_timer` for a deposed leader.\n{}",
            reason()
        );
        // Figure 2 has a separate rule for when a candidate steps down, so the report names that.
        let role_rule = if before.role == Role::Candidate {
            Rule::YieldToLeader
        } else {
            rule
        };
        require!(
            self,
            role_rule,
            after.role == before.role,
            "{node}'s state: expected {}, yours {}.\n{} Yield only to a leader whose term is at least yours.",
            role_and_term(before),
            role_and_term(after),
            reason()
        );
        Ok(())
    }

    /// Checks the log after accepting `entries`, which follow position `prev`.
    fn check_merge(&self, step: &Step, prev: usize, entries: &[Entry]) -> Verdict {
        let (node, before, after) = step.parts();
        let pairs = before.log[prev..].iter().zip(entries);
        let already_stored = pairs.take_while(|(old, new)| old.term == new.term).count();
        // Compute the log that Figure 2 prescribes: the first `kept_len` old entries, followed by
        // the request's entries that are not stored yet. If all are stored, the whole log stays.
        let kept_len = if already_stored == entries.len() {
            before.log.len()
        } else {
            prev + already_stored
        };
        let expected = [&before.log[..kept_len], &entries[already_stored..]].concat();
        if after.log == expected {
            return Ok(());
        }
        let deleted_too_much = !after.log.starts_with(&before.log[..kept_len]);
        require!(
            self,
            Rule::DeleteOnlyConflicts,
            !deleted_too_much,
            "{}\n{node} deleted an entry that does not conflict with the request.\n\
             A late message must not remove entries that {node} has already acknowledged.",
            describe_log_mismatch(step, &expected)
        );
        let mut conflicting = before.log.iter().zip(&after.log).skip(kept_len);
        let kept_conflict = conflicting.any(|(old, new)| old == new);
        require!(
            self,
            Rule::DeleteOnlyConflicts,
            !kept_conflict,
            "{}\nEntry {} conflicts with the leader's. Delete it and all that follow it.",
            describe_log_mismatch(step, &expected),
            before.program_index(kept_len + 1)
        );
        // The log is known to be wrong. If the follower deleted the right entries, it must have
        // appended the wrong ones, so this check fails. It passes only after one of the two
        // deletion mistakes above, which get this far when `--allow` skips `DeleteOnlyConflicts`.
        require!(
            self,
            Rule::AppendNewEntries,
            kept_conflict || deleted_too_much,
            "{}\nThe request's entries start at index {}, and {node} already had \
             {already_stored} of {}.\n\
             Also check that the leader sends the entries that follow prev_log_index.",
            describe_log_mismatch(step, &expected),
            before.program_index(prev + 1),
            entries.len()
        );
        Ok(())
    }

    /// Figure 2, AppendEntries 5: the follower's commit index may be anywhere from
    /// min(leaderCommit, last new entry) up to the end of the prefix that is really committed.
    /// `prev_matches` is whether the follower's log had the request's previous entry.
    fn check_follower_commit(
        &self,
        step: &Step,
        request: AppendEntries,
        prev_matches: bool,
    ) -> Verdict {
        let (_, before, after) = step.parts();
        let max_safe_commit = common_prefix(&after.log, &self.committed_log).max(before.commit);
        if !prev_matches {
            // Wrongly accepting the request is reported under `ConsistencyCheck`, not here.
            require!(
                self,
                Rule::FollowerCommit,
                after.commit <= max_safe_commit || step.accepted() == Some(true),
                "{}\nA rejected request does not show which entries match the leader's.",
                describe_commit_mismatch(step, before.commit)
            );
            return Ok(());
        }
        let last_new = before.position_of(request.prev_log_index) + request.entry_count;
        // `minimum` can be below the follower's old commit index. That is accepted, because a
        // literal reading of Figure 2 lets a delayed request lower the commit index.
        let minimum = before.position_of(request.leader_commit).min(last_new);
        require!(
            self,
            Rule::FollowerCommit,
            (minimum..=max_safe_commit.max(minimum)).contains(&after.commit),
            "{}\nThe request has leader_commit {}, and shows that the logs match up to index {}.",
            describe_commit_mismatch(step, minimum.max(before.commit)),
            request.leader_commit,
            before.program_index(last_new)
        );
        Ok(())
    }

    /// If a successful response has `match_index`, the logs must really match up to that index.
    fn check_match_index(&mut self, step: &Step, sent: &Sent, request: AppendEntries) -> Verdict {
        let (node, before, after) = step.parts();
        let Some(index) = step.match_index() else {
            return Ok(());
        };
        let last_new = before.position_of(request.prev_log_index) + request.entry_count;
        let reported = after.position_of(index);
        // If the logs match up to entry 5, some programs report 5 (inclusive) and others 6
        // (exclusive). We can tell which only when the follower's log ends with the request's last
        // entry, so the first such response sets the convention.
        if request.entry_count > 0 && after.log.len() == last_new && reported >= last_new {
            self.match_index_is_exclusive
                .get_or_insert(reported > last_new);
        }
        // Until the convention is known, assume the exclusive one, which claims one entry less.
        let may_be_exclusive = self.match_index_is_exclusive != Some(false);
        let claimed_len = reported.saturating_sub(usize::from(may_be_exclusive));
        // The follower claims that its first `claimed_len` entries match the leader's. That is true
        // if the leader had them when it sent the request. It is also true if the last of them has
        // the leader's term, because the follower then got that entry from a newer request.
        let is_claim_true = claimed_len <= common_prefix(&after.log, &sent.sender_state.log)
            || after.log_matches_at(claimed_len, request.term);
        // If a false claim covers only entries up to the end of the request, the claim itself is
        // fine, and the follower has stored the entries wrongly. `check_consistency` reports that,
        // so do not report it again. The exception is a follower that may have skipped a request
        // that starts below its commit index, because `check_consistency` does not run then.
        let is_within_request = claimed_len <= last_new;
        let may_have_skipped_request =
            after.log == before.log && before.position_of(request.prev_log_index) < before.commit;
        let belongs_to_consistency_check = is_within_request && !may_have_skipped_request;
        require!(
            self,
            Rule::MatchIndex,
            is_claim_true || belongs_to_consistency_check,
            "`match_index` in {node}'s response: expected {}, yours {index}.\n\
             Terms in {node}'s log: {}. In {}'s log: {}.\n\
             Acknowledge only what the request has verified and {node} has stored, not its whole log.",
            after.program_index(last_new.min(common_prefix(&after.log, &sent.sender_state.log))),
            log_terms(after),
            sent.message.src,
            log_terms(&sent.sender_state)
        );
        Ok(())
    }

    /// The lowest `prev_log_index` that a node has rejected since it last accepted a request.
    pub fn lowest_rejected_prev_index(&self, node: Node) -> Option<i64> {
        self.nodes[node.0]
            .this_term
            .rejections
            .keys()
            .next()
            .copied()
    }

    /// Called when a run has sent too many messages. Reports the likely cause, if it is a leader
    /// that keeps retrying a rejected request unchanged.
    pub fn check_endless_retries(&self, trace: &Trace) -> Verdict {
        for node in Node::all(self.node_count) {
            let mut rejections = self.nodes[node.0].this_term.rejections.iter();
            if let Some((index, count)) =
                rejections.find(|(_, count)| **count >= ENDLESS_REJECTIONS)
            {
                let detail = format!(
                    "{node} has rejected {count} requests with prev_log_index {index}, and the leader \
                     keeps sending it."
                );
                let advice = explain_stall(trace, node).unwrap_or_else(|| Advice {
                    text: "Either nextIndex is not lowered, or a wrong matchIndex holds it up."
                        .into(),
                    lesson: Rule::ReplicateEntries.lesson(),
                });
                return self
                    .fail_as_stalled(Rule::ReplicateEntries, detail)
                    .map_err(|failure| failure.with_advice(Some(advice)));
            }
        }
        Ok(())
    }
}
