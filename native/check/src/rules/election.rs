//! The rules for terms, votes, election timeouts and candidates.

use super::{Checker, Verdict};
use crate::Rule;
use crate::cluster::{Sent, Step, Trigger};
use crate::narrate::{describe_response_mismatch, join, or_null, role_and_term, unknown_type_hint};
use crate::protocol::{Body, Node, Role};

impl Checker {
    /// Figure 2, All Servers 2: a message with a higher term makes the node a follower in that
    /// term.
    pub(super) fn check_higher_term(&self, step: &Step, sent: &Sent) -> Verdict {
        let (node, before, after) = step.parts();
        let body = &sent.message.body;
        let Some(term) = body.term().filter(|term| *term > before.term) else {
            return Ok(());
        };
        // Section 6 lets a node disregard candidates while it believes that a leader exists.
        let disregarded = matches!(body, Body::RequestVote { .. })
            && self.nodes[node.0].knows_leader
            && after.term == before.term
            && step.accepted() != Some(true);
        require!(
            self,
            Rule::AdoptHigherTerm,
            disregarded || (after.term, after.role) == (term, Role::Follower),
            "{node} received `{}` with term {term}.\n\
             {node}'s state: before {}, expected follower in term {term}, yours {}.",
            body.name(),
            role_and_term(before),
            role_and_term(after)
        );
        Ok(())
    }

    /// Checks the response to RequestVote, the recorded vote and the election timer.
    pub(super) fn check_vote(
        &self,
        step: &Step,
        candidate: Node,
        term: i64,
        (last_term, last_index): (i64, i64),
    ) -> Verdict {
        let (node, before, after) = step.parts();
        let granted = step.accepted() == Some(true);
        let earlier_vote = before.voted_for.filter(|_| term == before.term);
        // Ordering (last term, length) pairs is the "up-to-date" comparison of section 5.4.1.
        let length = before.position_of(last_index);
        let candidate_log = ((length > 0).then_some(last_term), length);
        let voter_log = (before.term_at(before.log.len()), before.log.len());
        let describe = |(term, position): (Option<i64>, usize)| match term {
            Some(term) => format!(
                "ends with term {term} at index {}",
                before.program_index(position)
            ),
            None => "is empty".into(),
        };
        let describe_mismatch =
            |grant| describe_response_mismatch(step, "request_vote_res", "vote_granted", grant);
        // The vote must be refused for an old term, an earlier vote or a log that is behind.
        // Otherwise it must be granted, unless the node knows a leader (section 6).
        if term < before.term {
            require!(
                self,
                Rule::RefuseOldCandidate,
                !granted,
                "{}\nThe request is from term {term}, and {node} is in term {}.",
                describe_mismatch(false),
                before.term
            );
        } else if let Some(other) = earlier_vote.filter(|vote| *vote != candidate) {
            require!(
                self,
                Rule::VoteOnceIfUpToDate,
                !granted,
                "{}\n{node} had already voted for {other} in term {term}.",
                describe_mismatch(false)
            );
        } else if candidate_log < voter_log {
            require!(
                self,
                Rule::VoteOnceIfUpToDate,
                !granted,
                "{}\n{candidate}'s log {}, and {node}'s log {}.\n\
                 Compare the last terms first, and the lengths only if those are equal.",
                describe_mismatch(false),
                describe(candidate_log),
                describe(voter_log)
            );
        } else {
            require!(
                self,
                Rule::VoteOnceIfUpToDate,
                granted || self.nodes[node.0].knows_leader,
                "{}\n{node} has not voted for another node in term {term}, and votes from earlier \
                 terms do not count.\n{candidate}'s log {}, and {node}'s log {}.",
                describe_mismatch(true),
                describe(candidate_log),
                describe(voter_log)
            );
        }
        // A granted vote must be recorded. A vote for an old term is exempt, because it is reported
        // under `RefuseOldCandidate`.
        require!(
            self,
            Rule::VoteOnceIfUpToDate,
            !granted || term < before.term || after.voted_for == Some(candidate),
            "{node}'s voted_for: expected {candidate}, yours {}.\n{node} granted a vote without recording it.",
            or_null(after.voted_for)
        );
        // A leader has no election timer, and gets a new one when it steps down.
        if before.is_leader() {
            return Ok(());
        }
        let did_reset_timer = step.output.reset_timer;
        // Granting a vote must reset the timer. Repeating an earlier vote need not.
        require!(
            self,
            Rule::ElectionTimer,
            did_reset_timer || !granted || earlier_vote.is_some(),
            "{node} granted its vote to {candidate}, but did not send `reset_timer`."
        );
        // Refusing a vote must not reset the timer, unless the node has entered a new term. Some
        // correct designs reset the timer for every new term.
        require!(
            self,
            Rule::ElectionTimer,
            !did_reset_timer || granted || after.term > before.term,
            "{node} refused to vote for {candidate}, but sent `reset_timer`.\n\
             A candidate that cannot win could then keep the others from starting an election."
        );
        Ok(())
    }

    /// A follower that enters a new term must not carry over its vote.
    pub(super) fn check_vote_cleared(&self, step: &Step) -> Verdict {
        let (node, before, after) = step.parts();
        let Some(vote) = after.voted_for.filter(|_| after.term > before.term) else {
            return Ok(());
        };
        // A vote for this step's sender is not left over from the old term: either the node has
        // just granted it, or it records the new leader as its vote, which is harmless. A node that
        // is not a follower is exempt too, because it has voted for itself in the new term.
        let for_sender = step.received().is_some_and(|sent| {
            sent.message.src == vote
                && (step.accepted() == Some(true) || sent.sender_state.is_leader())
        });
        require!(
            self,
            Rule::VoteOnceIfUpToDate,
            for_sender || after.role != Role::Follower,
            "{node}'s voted_for: before {}, expected null, yours {vote}.\n\
             {node} moved from term {} to term {}, and a new term clears the vote.",
            or_null(before.voted_for),
            before.term,
            after.term
        );
        Ok(())
    }

    /// An election timeout must start an election or a pre-vote. Programs define their own pre-vote
    /// messages, so any message of a nonstandard type counts as one.
    pub(super) fn check_timeout(&mut self, step: &Step) -> Verdict {
        let (node, before, after) = step.parts();
        if !matches!(step.action.trigger, Trigger::ElectionTimeout) {
            return Ok(());
        }
        self.nodes[node.0].knows_leader = false;
        let sent_pre_vote = step
            .output
            .messages
            .iter()
            .any(|message| message.body.is_custom());
        // A follower must become a candidate, and a candidate must start over in a new term.
        let (rule, started) = match before.role {
            Role::Follower => (Rule::ElectionTimer, after.role != Role::Follower),
            _ => (
                Rule::RetryElection,
                after.role != Role::Follower && after.term > before.term,
            ),
        };
        require!(
            self,
            rule,
            started || sent_pre_vote,
            "{node}'s state: before {}, expected candidate in term {}, yours {}.\n\
             Implement `election_timeout` first: become a candidate, increment the term, vote for \
             yourself and send `request_vote` to every other node.",
            role_and_term(before),
            before.term + 1,
            role_and_term(after)
        );
        Ok(())
    }

    /// Figure 2, Candidates 1: the first step of a new candidate.
    pub(super) fn check_candidacy(&self, step: &Step) -> Verdict {
        let (node, before, after) = step.parts();
        if after.role != Role::Candidate || (before.role, before.term) == (after.role, after.term) {
            return Ok(());
        }
        require!(
            self,
            Rule::StartElection,
            after.term > before.term,
            "{node}'s term as a new candidate: before {}, expected {}, yours {}.",
            before.term,
            before.term + 1,
            after.term
        );
        require!(
            self,
            Rule::StartElection,
            after.voted_for == Some(node),
            "{node}'s voted_for as a new candidate: expected {node}, yours {}.",
            or_null(after.voted_for)
        );
        for peer in node.peers(self.node_count) {
            let mut messages = step
                .output
                .messages
                .iter()
                .filter(|message| message.dest == peer);
            let requested =
                messages.any(|message| matches!(message.body, Body::RequestVote { .. }));
            require!(
                self,
                Rule::StartElection,
                requested,
                "{node} became a candidate, but sent no `request_vote` to {peer}.{}",
                unknown_type_hint(step, peer)
            );
        }
        Ok(())
    }

    /// Figure 2, Candidates 2: tallies the delivered votes, and requires leadership exactly at a
    /// majority.
    pub(super) fn check_vote_count(&mut self, step: &Step) -> Verdict {
        let (node, before, after) = step.parts();
        let history = &mut self.nodes[node.0];
        history.knows_leader |= after.is_leader();
        // A candidate always has its own vote.
        history.this_term.votes.insert(node);
        // In a one-node cluster, the candidate's own vote decides the election.
        let mut got_vote_as_candidate = self.node_count == 1 && after.role == Role::Candidate;
        if let Some(sent) = step.received()
            && let Body::RequestVoteRes { term, vote_granted } = sent.message.body
            && vote_granted
            && term == after.term
        {
            history.this_term.votes.insert(sent.message.src);
            got_vote_as_candidate = (before.role, before.term) == (Role::Candidate, term);
        }
        let votes = &self.nodes[node.0].this_term.votes;
        let has_majority = votes.len() >= self.majority();
        let describe_votes = || {
            format!(
                "In term {}, {node} has {} of {} votes ({}); a majority is {}.",
                after.term,
                votes.len(),
                self.node_count,
                join(votes, ", "),
                self.majority()
            )
        };
        require!(
            self,
            Rule::WinWithMajority,
            has_majority || !step.became_leader(),
            "{node} became leader too early. {}\nCount each voter once, and only votes granted in this term.",
            describe_votes()
        );
        require!(
            self,
            Rule::WinWithMajority,
            !(has_majority && got_vote_as_candidate) || after.is_leader(),
            "{node}'s state: expected leader, yours {}.\n{}",
            role_and_term(after),
            describe_votes()
        );
        Ok(())
    }
}
