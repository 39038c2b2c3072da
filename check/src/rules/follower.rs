//! The rules for receiving AppendEntries.

use super::{Checker, Verdict};
use crate::cluster::{Sent, Step};
use crate::narrate::{commit_change, log_change, response, role_and_term, terms};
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
        if leader == node {
            return Ok(());
        }
        if request.term < before.term {
            return self.check_stale_append(step, request.term);
        }
        // Count repeated rejections, to diagnose a leader that never lowers nextIndex.
        let rejections = &mut self.nodes[node.0].term.rejections;
        match step.accepted() {
            Some(true) => rejections.clear(),
            _ => *rejections.entry(request.prev_log_index).or_default() += 1,
        }
        self.check_follows(step, leader)?;
        if !self.skips_committed_request(step, sent, request)? {
            self.check_consistency(step, sent, request)?;
        }
        self.check_match_index(step, sent, request)?;
        // The checks above have passed, so the follower has coped with this request. Remember if
        // its `prev_log_index` was even lower than the index before the first entry.
        self.has_handled_too_low_prev_index |= request.prev_log_index < before.index(0);
        require!(
            self,
            Rule::Followers2,
            step.output.reset_timer || before.is_leader(),
            "{node} heard from the current leader {leader}, but did not send `reset_timer`.\n\
             Reset the timer whether or not the logs match."
        );
        Ok(())
    }

    /// Candidates 3: a request from the current leader ends a candidacy.
    pub(super) fn check_follows(&mut self, step: &Step, leader: Node) -> Verdict {
        let (node, _, after) = step.parts();
        self.nodes[node.0].knows_leader = true;
        require!(
            self,
            Rule::Candidates3,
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
        let prev = before.position(request.prev_log_index);
        if prev >= before.commit || after.log != before.log || after.commit != before.commit {
            return Ok(false);
        }
        // The previous entry is compacted, so the node cannot compare it and may respond either way.
        if prev < before.snapshot {
            return Ok(true);
        }
        // If the follower already had the request's entries and commit index, Figure 2 changes
        // nothing either. That case and a rejection are left to the consistency check. Any other
        // acknowledgment is the shortcut, which is reported as a safe deviation from Figure 2.
        let last_new = prev + request.entries;
        let had_entries = common_prefix(&before.log, &sent.state.log) >= last_new;
        let had_commit = before.commit >= before.position(request.leader_commit).min(last_new);
        if step.accepted() != Some(true) || had_entries && had_commit {
            return Ok(false);
        }
        let example = format!(
            "{node} acknowledged a request without processing it, because prev_log_index {} is below \
             its commit_index {}.",
            request.prev_log_index,
            before.index(before.commit)
        );
        self.record_advisory(Advisory::AcknowledgesCommitIndex, example)?;
        Ok(true)
    }

    /// AppendEntries 2 to 5: the consistency check, and its effect on the log and commit index.
    fn check_consistency(&self, step: &Step, sent: &Sent, request: AppendEntries) -> Verdict {
        let (node, before, after) = step.parts();
        let prev = before.position(request.prev_log_index);
        let matches = before.contains(prev, request.prev_log_term);
        // `prev` counts entries from 1, whatever the program's first index is, so 0 is the empty
        // prefix.
        let hint = match prev {
            0 => "\nAn index before the first entry always matches.",
            _ => "",
        };
        require!(
            self,
            Rule::AppendEntries2,
            step.accepted() == Some(matches),
            "{}\nThe request has prev_log_index {} and prev_log_term {}. Terms in {node}'s log: {}.{hint}",
            response(step, "append_entries_res", "success", matches),
            request.prev_log_index,
            request.prev_log_term,
            terms(&before.log)
        );
        if !matches {
            // Deleting the conflicting previous entry and all after it is a legal variant.
            let dropped_conflict = before.log.get(..prev - 1) == Some(&after.log[..]);
            require!(
                self,
                Rule::AppendEntries2,
                after.log == before.log || dropped_conflict,
                "{}\n{node} changed its log although the previous entry does not match.",
                log_change(step, &before.log)
            );
        } else if let Some(entries) = sent.state.log.get(prev..prev + request.entries) {
            self.check_merge(step, prev, entries)?;
        }
        self.check_follower_commit(step, request, matches)
    }

    /// AppendEntries 1: a request from an earlier term is rejected or, safely, ignored.
    fn check_stale_append(&mut self, step: &Step, term: i64) -> Verdict {
        let (node, before, _) = step.parts();
        require!(
            self,
            Rule::AppendEntries1,
            step.accepted() != Some(true),
            "{}\nThe request is from term {term}, and {node} is in term {}.",
            response(step, "append_entries_res", "success", false),
            before.term
        );
        self.check_unaffected(step, Rule::AppendEntries1, term)?;
        if step.accepted().is_none() {
            let example = format!(
                "{node}, in term {}, ignored `append_entries` from term {term}.",
                before.term
            );
            self.record_advisory(Advisory::IgnoresOldLeader, example)?;
        }
        Ok(())
    }

    /// A request from a deposed leader must not change the node's role, log or timer.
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
            log_change(step, &before.log),
            reason()
        );
        require!(
            self,
            Rule::Followers2,
            !step.output.reset_timer || before.is_leader(),
            "{node} sent `reset_timer` for a deposed leader.\n{}",
            reason()
        );
        let role_rule = if before.role == Role::Candidate {
            Rule::Candidates3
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
        // Without a conflict or a missing entry, the whole log stays.
        let kept = if already_stored == entries.len() {
            before.log.len()
        } else {
            prev + already_stored
        };
        let expected = [&before.log[..kept], &entries[already_stored..]].concat();
        if after.log == expected {
            return Ok(());
        }
        require!(
            self,
            Rule::AppendEntries3,
            after.log.starts_with(&before.log[..kept]),
            "{}\n{node} deleted an entry that does not conflict with the request.\n\
             A late message must not remove entries that {node} has already acknowledged.",
            log_change(step, &expected)
        );
        let mut conflicting = before.log.iter().zip(&after.log).skip(kept);
        let kept_conflict = conflicting.any(|(old, new)| old == new);
        require!(
            self,
            Rule::AppendEntries3,
            !kept_conflict,
            "{}\nEntry {} conflicts with the leader's. Delete it and all that follow it.",
            log_change(step, &expected),
            before.index(kept + 1)
        );
        // The log differs from the expected one. If either AppendEntries 3 condition above explains
        // that, `--allow` has skipped it, and it must not be reported as AppendEntries 4.
        require!(
            self,
            Rule::AppendEntries4,
            kept_conflict || !after.log.starts_with(&before.log[..kept]),
            "{}\nThe request's entries start at index {}, and {node} already had \
             {already_stored} of {}.\n\
             Also check that the leader sends the entries that follow prev_log_index.",
            log_change(step, &expected),
            before.index(prev + 1),
            entries.len()
        );
        Ok(())
    }

    /// AppendEntries 5. The follower's commit index may be anywhere from the value that Figure 2
    /// prescribes up to the end of the prefix that is really committed.
    fn check_follower_commit(&self, step: &Step, request: AppendEntries, matches: bool) -> Verdict {
        let (_, before, after) = step.parts();
        let max_safe_commit = common_prefix(&after.log, &self.committed).max(before.commit);
        if !matches {
            require!(
                self,
                Rule::AppendEntries5,
                after.commit <= max_safe_commit || step.accepted() == Some(true),
                "{}\nA rejected request does not show which entries match the leader's.",
                commit_change(step, before.commit)
            );
            return Ok(());
        }
        let last_new = before.position(request.prev_log_index) + request.entries;
        // Read literally, the figure lets a late request lower the commit index to this value.
        let minimum = before.position(request.leader_commit).min(last_new);
        require!(
            self,
            Rule::AppendEntries5,
            (minimum..=max_safe_commit.max(minimum)).contains(&after.commit),
            "{}\nThe request has leader_commit {}, and shows that the logs match up to index {}.",
            commit_change(step, minimum.max(before.commit)),
            request.leader_commit,
            before.index(last_new)
        );
        Ok(())
    }

    /// If a successful response has `match_index`, the logs must really match up to that index.
    fn check_match_index(&mut self, step: &Step, sent: &Sent, request: AppendEntries) -> Verdict {
        let (node, before, after) = step.parts();
        let Some(index) = step.match_index() else {
            return Ok(());
        };
        let last_new = before.position(request.prev_log_index) + request.entries;
        let reported = after.position(index);
        // Programs report either the last matching index (inclusive) or the index after it
        // (exclusive). A response from a log that ends with the request's entries shows which
        // convention this program uses.
        if request.entries > 0 && after.log.len() == last_new && reported >= last_new {
            self.match_index_is_exclusive
                .get_or_insert(reported > last_new);
        }
        // Until the convention is known, assume the exclusive one, which claims one entry less.
        let may_be_exclusive = self.match_index_is_exclusive != Some(false);
        let claimed_len = reported.saturating_sub(usize::from(may_be_exclusive));
        // The claim is true if the follower's log matches the leader's that far. It is also true if
        // the last claimed entry has the leader's term, even if the leader appended that entry only
        // after it sent this request.
        let is_claim_true = claimed_len <= common_prefix(&after.log, &sent.state.log)
            || after.contains(claimed_len, request.term);
        // A false claim that stays within the request's entries means that the follower has stored
        // them wrongly. The AppendEntries rules cover that, and this point is reached only if
        // `--allow` has skipped them, so it is not reported again. The exception is a request that
        // starts below the commit index and left the log unchanged: those rules may not have run.
        let is_within_request = claimed_len <= last_new;
        let may_have_skipped_request =
            after.log == before.log && before.position(request.prev_log_index) < before.commit;
        require!(
            self,
            Rule::MatchIndex,
            is_claim_true || is_within_request && !may_have_skipped_request,
            "`match_index` in {node}'s response: expected {}, yours {index}.\n\
             Terms in {node}'s log: {}. In {}'s log: {}.\n\
             Acknowledge only what the request has verified and {node} has stored, not its whole log.",
            after.index(last_new.min(common_prefix(&after.log, &sent.state.log))),
            terms(&after.log),
            sent.message.src,
            terms(&sent.state.log)
        );
        Ok(())
    }

    /// The lowest `prev_log_index` that a node has rejected since it last accepted a request.
    pub fn rejected_index(&self, node: Node) -> Option<i64> {
        self.nodes[node.0].term.rejections.keys().next().copied()
    }

    /// Explains a flood that comes from a leader which retries a rejected request unchanged.
    pub fn check_endless_retries(&self) -> Verdict {
        for node in Node::all(self.size) {
            let mut rejections = self.nodes[node.0].term.rejections.iter();
            if let Some((index, count)) =
                rejections.find(|(_, count)| **count >= ENDLESS_REJECTIONS)
            {
                let detail = format!(
                    "{node} has rejected prev_log_index {index} {count} times, and the leader \
                     keeps sending it.\nEither nextIndex is not lowered, or a wrong matchIndex holds it up."
                );
                return self.stalled(Rule::Leaders3, detail);
            }
        }
        Ok(())
    }
}
