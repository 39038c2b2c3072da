//! Elections: the timeout, pre-vote, RequestVote and counting votes.
//!
//! See paper 5.2 and 5.4.1, and thesis 3.4, 3.6.1, 4.2.3 and 9.6. `leader` handles winning.
//!
//! - `votedFor` is cleared only when the term increases.
//! - A vote is sent only after `currentTerm` and `votedFor` are durable.
//! - Each voter counts once, and only in the term and phase of the request.
//! - A node that campaigns forgets its leader, so it does not reject other candidates.

use crate::io::{Fence, Outcome, Refusal};
use crate::membership::Membership;
use crate::message::Body;
use crate::quorum::{self, Tally};
use crate::raft::Raft;
use crate::state::{Deadline, State};
use crate::time::Span;
use crate::trace::{
    Cause, ElectionReason, FollowerReason, Held, IgnoreReason, Kind, Silence, Timer, VoteRefusal,
};
use crate::types::{LogId, NodeId, Term};
use std::collections::BTreeMap;

impl Raft {
    /// Restarts the election timer with a new random timeout (paper 5.2).
    #[inline]
    pub(crate) fn reset_election_timer(&mut self) {
        self.failover.cancel();
        let timing = self.config.timing;
        let min = timing.election_min.0;
        let max = timing.election_max.0;
        let span = self.rng.between(min, max);
        self.adaptive.on_timer_reset(Span(span));
        self.election = Deadline {
            set: self.now,
            due: self.now + self.adaptive.backed_off(Span(span)),
        };
    }

    /// Figure 2, Followers and Candidates: if the election timeout elapses, start an election.
    pub(crate) fn on_election_timeout(&mut self) {
        self.cause = Cause::Timer(Timer::Election);
        let waited = self.now.since(self.election.set);
        self.reset_election_timer();
        // With lease reads, this node may have promised not to vote for a while, because a leader's
        // lease relies on that (thesis 6.4.1). Such a node must not vote for itself either, so
        // postpone the election. Each promise restarts the election timer and ends before that
        // timer is due, so only a timer that was fired manually (`fire`) gets here.
        if let Some(VoteRefusal::Silent { why, left }) = self.active_promise_refusal() {
            self.election.due = self.election.due.max(self.no_vote_period.until);
            return self.trace(|_| Kind::ElectionPutOff { why, left });
        }

        // A learner that has rejected a candidate with an older log may campaign itself, since
        // otherwise no node might win. Clearing the flag limits the learner to one attempt.
        let may_campaign = self.may_campaign();
        self.learner_must_campaign = false;
        if !may_campaign {
            self.trace_skipped_election();
            return self.forget_leader();
        }
        let leader = self.leader;
        self.trace(|_| Kind::ElectionTimedOut { waited, leader });
        self.forget_leader();
        if self.config.switches.pre_vote {
            self.time_pre_vote();
            self.start_pre_vote();
        } else {
            self.start_election(ElectionReason::Timeout);
        }
    }

    /// Whether this node may start an election. It must be one of:
    ///
    /// - A voter in the latest membership.
    /// - A voter in the previous membership, while the latest is uncommitted. Its log may be the
    ///   only one that can win (thesis 4.2.2). It does not count its own vote.
    /// - A learner whose log blocks an election (see `learner_campaign`).
    ///
    /// In addition, the node's disk must be responsive, and its log must be neither corrupt
    /// (suspect) nor about to be replaced by a snapshot.
    pub(crate) fn may_campaign(&self) -> bool {
        let stalled = self.disk_stalled_due().is_some_and(|due| self.now >= due);

        let is_voter = |membership: &Membership| membership.members.is_voter(self.id());
        let latest = self.membership();
        let is_uncommitted = latest.is_some_and(|latest| latest.index() > self.commit_index);
        let before = self.log.membership_before().filter(|_| is_uncommitted);
        !stalled
            && !self.is_installing()
            && !self.is_suspect()
            && (latest.is_some_and(is_voter)
                || before.is_some_and(is_voter)
                || self.learner_must_campaign)
    }

    /// Forgets the leader, as a candidate or pre-candidate must.
    pub(crate) fn forget_leader(&mut self) {
        self.leader = None;
        self.leader_heard = None;
        self.fail_follower_reads(Refusal::LeaderLost);
    }

    /// Asks the voters whether they would elect this node, without incrementing the term (thesis
    /// 9.6).
    pub(crate) fn start_pre_vote(&mut self) {
        let Some(proposed) = self.hard_state.term.next() else {
            return self.fence(Fence::Overflow);
        };
        let last = self.log.last();
        self.state = State::PreCandidate(BTreeMap::new());
        self.trace(|_| Kind::StartedPreVote { proposed, last });
        for voter in self.other_voters() {
            self.send(voter, Body::PreVote { proposed, last });
        }
        self.count_vote(self.id(), true);
    }

    /// Figure 2, Candidates: increment `currentTerm`, vote for self, reset the election timer, and
    /// send RequestVote to all other voters.
    pub(crate) fn start_election(&mut self, reason: ElectionReason) {
        let Some(term) = self.hard_state.term.next() else {
            return self.fence(Fence::Overflow);
        };
        let last = self.log.last();
        self.enter_term(term);
        self.hard_state.vote = Some(self.id());
        self.state = State::Candidate {
            votes: BTreeMap::new(),
            transfer: reason == ElectionReason::TimeoutNow,
            asked_at: self.now,
        };
        self.reset_election_timer();
        self.schedule_resend();
        if reason == ElectionReason::TimeoutNow {
            self.allow_for_transfer();
        }
        self.trace(|_| Kind::StartedElection { reason, last });
        // RequestVote is sent only after the term, vote and log are durable. Otherwise the node
        // could crash, campaign again in the same term with a shorter log, and win with the replies
        // to its first request.
        self.trace(|_| Kind::HeldForDisk {
            what: Held::OwnVote,
        });
        self.on_hard_state_durable();
    }

    pub(crate) fn other_voters(&self) -> Vec<NodeId> {
        let members = self.members();
        members
            .all()
            .into_iter()
            .filter(|node| *node != self.id() && members.is_voter(*node))
            .collect()
    }

    /// Advances `currentTerm`, and clears `votedFor` and the other per-term state.
    fn enter_term(&mut self, term: Term) {
        assert!(term > self.hard_state.term, "terms only grow");
        self.hard_state.term = term;
        self.hard_state.vote = None;
        self.held_vote = None;
        self.ack = Default::default();
        self.failover.cancel();
        self.back_off();
    }

    /// Converts to follower in `term`. `votedFor` is cleared only if the term increases.
    pub(crate) fn become_follower(
        &mut self,
        term: Term,
        leader: Option<NodeId>,
        reason: FollowerReason,
    ) {
        let was = self.role();
        self.drop_leadership();
        if term > self.hard_state.term {
            self.enter_term(term);
            self.forget_leader();
        }
        self.state = State::Follower;
        if was == crate::trace::Role::Leader {
            // A former leader has to restart its election timer.
            self.forget_leader();
            self.reset_election_timer();
        }
        if leader.is_some() {
            self.leader = leader;
        }
        self.trace(|_| Kind::BecameFollower { was, reason });
    }

    /// Drops the leader's state. Pending proposals end as `Unknown`, and pending reads fail.
    pub(crate) fn drop_leadership(&mut self) {
        if !matches!(self.state, State::Leader(_)) {
            return;
        }
        let State::Leader(leading) = std::mem::replace(&mut self.state, State::Follower) else {
            unreachable!("checked above");
        };
        self.adaptive.on_leadership_lost();

        // Queue each pending request's outcome for the host.
        for (_, ticket) in leading.pending_proposals {
            self.settled.push_back((ticket, Outcome::Unknown));
        }
        if let Some(transfer) = leading.transfer {
            self.interrupt_transfer(transfer);
        }
        if let Some(change) = leading.change {
            self.settle_interrupted_change(change);
        }
        self.fail_leader_reads(leading.reads);
    }

    /// The current leader and the time since contact with it, if that is recent enough to reject
    /// votes (thesis 4.2.3).
    fn live_leader(&self) -> Option<(NodeId, Span)> {
        if !self.config.switches.stickiness {
            return None;
        }
        let heard = match &self.state {
            State::Leader(_) => self.quorum_contact(),
            _ => self.leader_heard?,
        };
        let ago = self.now.since(heard);
        let leader = self
            .leader
            .filter(|_| ago < self.config.timing.election_min)?;
        Some((leader, ago))
    }

    /// Rejects a vote request of a newer term, without adopting that term, while a leader is alive
    /// or this node has promised not to vote. Returns whether it did.
    pub(crate) fn reject_vote_if_leader_alive(
        &mut self,
        candidate: NodeId,
        proposed: Term,
    ) -> bool {
        let alive = |(leader, heard)| VoteRefusal::LeaderAlive { leader, heard };
        let Some(reason) = self
            .live_leader()
            .map(alive)
            .or(self.active_promise_refusal())
        else {
            return false;
        };
        self.trace(|_| Kind::RefusedVote {
            to: candidate,
            pre: false,
            proposed,
            reason,
        });
        self.send(candidate, Body::VoteReply { granted: false });
        true
    }

    /// A node that knows no members grants no vote: it may be a voter that lost its disk.
    fn knows_no_members(&self) -> bool {
        self.membership().is_none()
    }

    /// Replies to a pre-vote. It changes no persistent state, so it does not wait for the disk
    /// (thesis 9.6).
    pub(crate) fn on_pre_vote(&mut self, candidate: NodeId, proposed: Term, theirs: LogId) {
        // The sender knows no leader. If this node campaigns, the sender may have missed its request.
        self.resend_vote(candidate);
        let term = self.hard_state.term;
        let mine = self.log.last();
        // Find the first reason to reject the pre-vote: a live leader, a promise not to vote (for
        // lease reads), a corrupt (suspect) log, and then the rules for a real vote.
        let refusal = if let Some((leader, heard)) = self.live_leader() {
            Some(VoteRefusal::LeaderAlive { leader, heard })
        } else if let Some(promise_refusal) = self.active_promise_refusal() {
            Some(promise_refusal)
        } else if self.is_suspect() {
            Some(VoteRefusal::Suspect)
        } else if self.knows_no_members() {
            Some(VoteRefusal::NoMembership)
        } else if matches!(self.state, State::Leader(_)) && proposed <= term {
            Some(VoteRefusal::Leading)
        } else if proposed < term {
            Some(VoteRefusal::OlderTerm {
                theirs: proposed,
                mine: term,
            })
        } else if proposed == term && self.hard_state.vote.is_some_and(|vote| vote != candidate) {
            self.hard_state.vote.map(VoteRefusal::VotedFor)
        } else if is_behind(theirs, mine) {
            Some(VoteRefusal::LogBehind { theirs, mine })
        } else {
            None
        };
        self.note_if_blocking_election(refusal);
        self.trace(|_| match refusal {
            Some(reason) => Kind::RefusedVote {
                to: candidate,
                pre: true,
                proposed,
                reason,
            },
            None => Kind::GrantedVote {
                to: candidate,
                pre: true,
                proposed,
                theirs,
                mine,
            },
        });
        self.send(
            candidate,
            Body::PreVoteReply {
                proposed,
                granted: refusal.is_none(),
            },
        );
        if refusal.is_none() {
            // If this node is about to start an early pre-vote because its leader has stopped, give
            // the candidate time to win first.
            self.delay_early_pre_vote_for(candidate, theirs);
            self.avoid_another_split_vote(candidate);
        }
    }

    /// Figure 2, RequestVote, rule 2: grant the vote if `votedFor` is null or the candidate, and
    /// the candidate's log is at least as up to date. `receive` has applied rule 1.
    pub(crate) fn on_vote(&mut self, candidate: NodeId, theirs: LogId, transfer: bool) {
        let term = self.hard_state.term;
        let mine = self.log.last();
        let behind = is_behind(theirs, mine);
        // With lease reads, this node may have promised not to vote for a while, because a leader's
        // lease relies on it. A leadership transfer is exempt from that promise.
        let promise_refusal = self.active_promise_refusal().filter(|_| !transfer);
        let refusal = match self.hard_state.vote {
            // A corrupt log may lack committed entries, so the comparison would be unsafe.
            _ if self.is_suspect() => Some(VoteRefusal::Suspect),
            _ if self.knows_no_members() => Some(VoteRefusal::NoMembership),
            // A repeated request is granted again, unless the candidate's log is now behind.
            Some(vote) if vote == candidate && !behind => None,
            _ if promise_refusal.is_some() => promise_refusal,
            Some(_) if matches!(self.state, State::Leader(_)) => Some(VoteRefusal::Leading),
            Some(vote) if vote != candidate => Some(VoteRefusal::VotedFor(vote)),
            _ if behind => Some(VoteRefusal::LogBehind { theirs, mine }),
            _ => None,
        };
        self.note_if_blocking_election(refusal);
        if let Some(reason) = refusal {
            self.trace(|_| Kind::RefusedVote {
                to: candidate,
                pre: false,
                proposed: term,
                reason,
            });
            return self.send(candidate, Body::VoteReply { granted: false });
        }
        self.hard_state.vote = Some(candidate);
        // Figure 2, State: persistent state is updated on stable storage before responding. The
        // reply is therefore withheld until `votedFor` is durable, and `on_hard_state_durable`
        // sends it.
        self.held_vote = Some(candidate);
        self.reset_election_timer();
        self.promise_not_to_vote(Silence::Voted);
        if transfer {
            self.allow_for_transfer();
        }
        self.trace(|_| Kind::GrantedVote {
            to: candidate,
            pre: false,
            proposed: term,
            theirs,
            mine,
        });
        self.abandon_pre_vote(candidate);
        if self.durability.hard_state != self.hard_state {
            self.trace(|_| Kind::HeldForDisk {
                what: Held::Vote(candidate),
            });
        }
        self.on_hard_state_durable();
    }

    /// Ends this node's own pre-vote after it has voted for another candidate.
    ///
    /// Without this, two leaders could hold leases at once. Suppose that S1 starts a pre-vote and
    /// then votes for S2. S2 wins, and its lease relies on S1 not voting again. A late pre-vote
    /// reply would now make S1 a candidate that votes for itself, and S1 could win with the votes
    /// of the nodes that promised S2 nothing.
    pub(crate) fn abandon_pre_vote(&mut self, candidate: NodeId) {
        if matches!(self.state, State::PreCandidate(_)) {
            let term = self.hard_state.term;
            let reason = FollowerReason::Voted { to: candidate };
            self.become_follower(term, None, reason);
        }
    }

    /// Sends the granted vote (`held_vote`) or the RequestVote messages that were waiting for
    /// `currentTerm` and `votedFor` to become durable.
    pub(crate) fn on_hard_state_durable(&mut self) {
        if self.held_vote.is_none() && !matches!(self.state, State::Candidate { .. }) {
            return;
        }
        let on_disk = self.durability.hard_state == self.hard_state;
        if on_disk && let Some(to) = self.held_vote.take() {
            self.trace(|_| Kind::Released {
                what: Held::Vote(to),
            });
            self.send(to, Body::VoteReply { granted: true });
        }
        // Figure 2, Candidates: send RequestVote to all other voters. This happens once the
        // candidate's own vote is durable. That vote is then added to `votes`, so this sends the
        // requests only once.
        let own_id = self.id();
        if let State::Candidate {
            votes, transfer, ..
        } = &self.state
            && on_disk
            && self.hard_state.vote == Some(own_id)
            && !votes.contains_key(&own_id)
        {
            let transfer = *transfer;
            self.trace(|_| Kind::Released {
                what: Held::OwnVote,
            });
            let last = self.log.last();
            let now = self.now;
            if let State::Candidate { asked_at, .. } = &mut self.state {
                *asked_at = now;
            }
            for voter in self.other_voters() {
                self.send(voter, Body::Vote { last, transfer });
            }
            self.count_vote(own_id, true);
        }
    }

    /// Counts a pre-vote reply only if it belongs to the current pre-vote.
    pub(crate) fn on_pre_vote_reply(&mut self, from: NodeId, proposed: Term, granted: bool) {
        let expected_term = self.hard_state.term.next();
        if !matches!(self.state, State::PreCandidate(_)) || expected_term != Some(proposed) {
            return self.ignore(from, IgnoreReason::TooLate);
        }
        self.count_vote(from, granted);
    }

    /// Handles a reply to a vote request of the current term.
    pub(crate) fn on_vote_reply(&mut self, from: NodeId, granted: bool) {
        if !matches!(self.state, State::Candidate { .. }) {
            return self.ignore(from, IgnoreReason::TooLate);
        }
        self.count_vote(from, granted);
    }

    /// Figure 2, Candidates: on votes from a majority, become leader.
    pub(crate) fn count_vote(&mut self, from: NodeId, granted: bool) {
        let members = self.members();
        // A candidate may be a non-voter (see `may_campaign`). It still records its own vote,
        // because that shows that the vote is durable, but the tally ignores the vote.
        if !members.is_voter(from) && from != self.id() {
            return self.ignore(from, IgnoreReason::NotMember);
        }
        let (votes, pre) = match &mut self.state {
            State::PreCandidate(votes) => (votes, true),
            State::Candidate { votes, .. } => (votes, false),
            _ => return,
        };
        // Keyed by voter, so a duplicate reply counts once.
        votes.insert(from, granted);
        let is_counted_grant =
            |(node, granted): &(&NodeId, &bool)| **granted && members.is_voter(**node);
        let yes = votes.iter().filter(is_counted_grant).count();
        let tally = quorum::tally(&members, |node| votes.get(&node).copied());
        let need = quorum::majority(members.voters.len());
        self.trace(|_| Kind::CountedVote {
            from,
            pre,
            granted,
            yes,
            need,
        });
        // A candidate may lead only once its term and vote are durable. Otherwise it could forget
        // the term in a crash, and lead the same term twice. The votes are counted again when the
        // write completes.
        let on_disk = self.durability.hard_state == self.hard_state;
        match (tally, pre) {
            (Tally::Won, true) => self.start_election(ElectionReason::PreVoteWon),
            (Tally::Won, false) if on_disk => self.become_leader(&members),
            (Tally::Lost, _) => {
                let term = self.hard_state.term;
                self.become_follower(term, None, FollowerReason::VoteLost);
            }
            (Tally::Won | Tally::Open, _) => {}
        }
    }
}

/// Whether the candidate's log is less up to date than ours: by last term, then by length (paper
/// 5.4.1).
fn is_behind(theirs: LogId, mine: LogId) -> bool {
    theirs < mine
}
