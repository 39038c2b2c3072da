//! Elections: the timeout, the pre-vote, the vote, and counting the replies.
//!
//! Paper 5.2 and 5.4.1; thesis 3.4, 3.6.1, 4.2.3 (a live leader is not disturbed) and 9.6
//! (pre-vote). Winning is in `leader`. Guarantees: each reset draws a new timeout (trap E9); the
//! vote is cleared only when the term grows (E2) and sent only when term and vote are on disk (E1);
//! each voter counts once (E3); replies count only in the term and phase that asked (E4); a node
//! that campaigns forgets its leader (E10c).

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
    /// Draws a new election timeout from now (paper 5.2, trap E9).
    #[inline]
    pub(crate) fn reset_election_timer(&mut self) {
        self.failover.cancel();
        let timing = self.config.timing;
        let (min, max) = (timing.election_min.0, timing.election_max.0);
        let span = self.rng.between(min, max);
        self.election = Deadline {
            set: self.now,
            due: self.now + Span(span),
        };
    }

    /// The election timer has fired.
    pub(crate) fn on_election_timeout(&mut self) {
        self.cause = Cause::Timer(Timer::Election);
        let waited = self.now.since(self.election.set);
        self.reset_election_timer();
        // Voting for itself would break its promise (thesis 6.4.1). That happens only if the timer
        // is fired by hand: on its own it waits longer.
        if let Some(VoteRefusal::Silent { why, left }) = self.silence() {
            self.election.due = self.election.due.max(self.quiet.until);
            return self.trace(|_| Kind::ElectionPutOff { why, left });
        }
        let may_campaign = self.may_campaign();
        self.blocks_election.0 = false;
        if !may_campaign {
            self.trace_forgone_election();
            return self.forget_leader();
        }
        let leader = self.leader;
        self.trace(|_| Kind::ElectionTimedOut { waited, leader });
        self.forget_leader();
        if self.config.switches.pre_vote {
            self.start_pre_vote();
        } else {
            self.start_election(ElectionReason::Timeout);
        }
    }

    /// Whether this node may campaign. It must be a voter of the newest membership. While that is
    /// not known to be committed, a voter of the one before may campaign too, without counting
    /// itself: only its log may be complete enough to commit the newest one (thesis 4.2.2, trap
    /// M5). So may a learner whose log blocks an election (`learner_campaign`). The disk must work
    /// (D8). The log must not be damaged (D3), nor be about to be replaced by a snapshot (E16).
    pub(crate) fn may_campaign(&self) -> bool {
        let stalled = self.disk_stalled_due().is_some_and(|due| self.now >= due);
        let votes = |membership: &Membership| membership.members.is_voter(self.id());
        let newest = self.membership();
        let open = newest.is_some_and(|newest| newest.index() > self.commit);
        let before = self.log.membership_before().filter(|_| open);
        !stalled
            && !self.is_installing()
            && !self.is_suspect()
            && (newest.is_some_and(votes) || before.is_some_and(votes) || self.blocks_election.0)
    }

    /// Forgets the leader, as a candidate or pre-candidate must (trap E10c).
    pub(crate) fn forget_leader(&mut self) {
        self.leader = None;
        self.leader_heard = None;
        self.fail_follower_reads(Refusal::LeaderLost);
    }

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
        self.trace(|_| Kind::StartedElection { reason, last });
        // Vote requests leave only when term, own vote and log are on disk. Otherwise the node
        // could crash, ask again in the same term with a shorter log, and be elected by replies to
        // its first request (traps E1, E6).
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
            .filter(|n| *n != self.id() && members.is_voter(*n))
            .collect()
    }

    /// Enters a new term: no vote is given and nothing is acknowledged in it yet.
    fn enter_term(&mut self, term: Term) {
        assert!(term > self.hard_state.term, "terms only grow");
        self.hard_state.term = term;
        self.hard_state.vote = None;
        self.held_vote = None;
        self.ack = Default::default();
        self.failover.cancel();
    }

    /// Becomes a follower in `term`, whose leader may be known. The vote is cleared only when the
    /// term grows (trap E2).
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
            // A leader has no election timer. Now the node needs one, and follows no leader yet.
            self.forget_leader();
            self.reset_election_timer();
        }
        if leader.is_some() {
            self.leader = leader;
        }
        self.trace(|_| Kind::BecameFollower { was, reason });
    }

    /// Ends what only a leader may have open: proposals become unknown, reads fail (trap L12).
    pub(crate) fn drop_leadership(&mut self) {
        if !matches!(self.state, State::Leader(_)) {
            return;
        }
        let State::Leader(leading) = std::mem::replace(&mut self.state, State::Follower) else {
            unreachable!("just looked at");
        };
        for (_, ticket) in leading.pending {
            self.settled.push_back((ticket, Outcome::Unknown));
        }
        if let Some(transfer) = leading.transfer {
            self.leave_transfer(transfer);
        }
        if let Some(change) = leading.change {
            self.leave_change(change);
        }
        self.fail_leader_reads(leading.reads);
    }

    // ------------------------------------------------------------ being asked

    /// The leader that must not be disturbed, with how long ago it was heard (thesis 4.2.3).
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

    /// Refuses a vote request of a newer term, without adopting that term, while a leader is alive
    /// or this node has promised not to vote. Returns whether it did.
    pub(crate) fn refuse_while_led(&mut self, to: NodeId, proposed: Term) -> bool {
        let alive = |(leader, heard)| VoteRefusal::LeaderAlive { leader, heard };
        let Some(reason) = self.live_leader().map(alive).or(self.silence()) else {
            return false;
        };
        self.trace(|_| Kind::RefusedVote {
            to,
            pre: false,
            proposed,
            reason,
        });
        self.send(to, Body::VoteReply { granted: false });
        true
    }

    /// A node that knows no members grants no vote: it may be a voter that lost its disk (trap
    /// M10).
    fn knows_no_members(&self) -> bool {
        self.membership().is_none()
    }

    /// Answers a pre-vote at once, because the answer promises nothing (thesis 9.6).
    pub(crate) fn on_pre_vote(&mut self, to: NodeId, proposed: Term, theirs: LogId) {
        let (term, mine) = (self.hard_state.term, self.log.last());
        let refusal = if let Some((leader, heard)) = self.live_leader() {
            Some(VoteRefusal::LeaderAlive { leader, heard })
        } else if let Some(silence) = self.silence() {
            Some(silence)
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
        } else if proposed == term && self.hard_state.vote.is_some_and(|vote| vote != to) {
            self.hard_state.vote.map(VoteRefusal::VotedFor)
        } else if is_behind(theirs, mine) {
            Some(VoteRefusal::LogBehind { theirs, mine })
        } else {
            None
        };
        self.note_vote_refusal(refusal);
        self.trace(|_| match refusal {
            Some(reason) => Kind::RefusedVote {
                to,
                pre: true,
                proposed,
                reason,
            },
            None => Kind::GrantedVote {
                to,
                pre: true,
                proposed,
                theirs,
                mine,
            },
        });
        self.send(
            to,
            Body::PreVoteReply {
                proposed,
                granted: refusal.is_none(),
            },
        );
        if refusal.is_none() {
            self.yield_to(to, theirs);
        }
    }

    /// Answers a vote request of the current term. Compares and grants in one step (trap E7).
    pub(crate) fn on_vote(&mut self, to: NodeId, theirs: LogId, transfer: bool) {
        let (term, mine) = (self.hard_state.term, self.log.last());
        let behind = is_behind(theirs, mine);
        let silence = self.silence().filter(|_| !transfer);
        let refusal = match self.hard_state.vote {
            // Its log may lack what it helped to commit, so it cannot judge another (trap D3).
            _ if self.is_suspect() => Some(VoteRefusal::Suspect),
            _ if self.knows_no_members() => Some(VoteRefusal::NoMembership),
            // The same candidate asks again: it gets the vote again (trap E6), unless its log is
            // now behind.
            Some(vote) if vote == to && !behind => None,
            _ if silence.is_some() => silence,
            Some(_) if matches!(self.state, State::Leader(_)) => Some(VoteRefusal::Leading),
            Some(vote) if vote != to => Some(VoteRefusal::VotedFor(vote)),
            _ if behind => Some(VoteRefusal::LogBehind { theirs, mine }),
            _ => None,
        };
        self.note_vote_refusal(refusal);
        if let Some(reason) = refusal {
            self.trace(|_| Kind::RefusedVote {
                to,
                pre: false,
                proposed: term,
                reason,
            });
            return self.send(to, Body::VoteReply { granted: false });
        }
        self.hard_state.vote = Some(to);
        self.held_vote = Some(to);
        self.reset_election_timer();
        self.keep_quiet(Silence::Voted);
        self.trace(|_| Kind::GrantedVote {
            to,
            pre: false,
            proposed: term,
            theirs,
            mine,
        });
        self.abandon_pre_vote(to);
        if self.durability.hard_state != self.hard_state {
            self.trace(|_| Kind::HeldForDisk {
                what: Held::Vote(to),
            });
        }
        self.on_hard_state_durable();
    }

    /// A node that votes for another candidate ends its own pre-vote. Otherwise a late yes could
    /// make it campaign against the candidate it has just voted for. Nodes that have promised
    /// nothing could elect it, and both leaders would serve reads from a lease (trap L9).
    ///
    /// ```text
    /// S1 asks for pre-votes      S2's vote request, long on the way, comes to S1     S3's yes comes to S1
    /// term 1, no vote yet        granted: S2 leads term 1, lease {S1, S2}            must not begin term 2
    /// ```
    pub(crate) fn abandon_pre_vote(&mut self, to: NodeId) {
        if matches!(self.state, State::PreCandidate(_)) {
            let (term, reason) = (self.hard_state.term, FollowerReason::Voted { to });
            self.become_follower(term, None, reason);
        }
    }

    /// Sends what waited for term and vote to be on disk.
    pub(crate) fn on_hard_state_durable(&mut self) {
        // Usually no vote waits.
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
        let own = self.id();
        if let State::Candidate {
            votes, transfer, ..
        } = &self.state
            && on_disk
            && self.hard_state.vote == Some(own)
            && !votes.contains_key(&own)
        {
            let transfer = *transfer;
            self.trace(|_| Kind::Released {
                what: Held::OwnVote,
            });
            let (last, now) = (self.log.last(), self.now);
            if let State::Candidate { asked_at, .. } = &mut self.state {
                *asked_at = now;
            }
            for voter in self.other_voters() {
                self.send(voter, Body::Vote { last, transfer });
            }
            self.count_vote(own, true);
        }
    }

    // --------------------------------------------------------------- counting

    /// A reply to a pre-vote counts only in the phase and for the term that asked.
    pub(crate) fn on_pre_vote_reply(&mut self, from: NodeId, proposed: Term, granted: bool) {
        let asked = self.hard_state.term.next();
        if !matches!(self.state, State::PreCandidate(_)) || asked != Some(proposed) {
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

    pub(crate) fn count_vote(&mut self, from: NodeId, granted: bool) {
        let members = self.members();
        // The node's own vote is recorded in any case: it shows that the disk has it. It counts
        // only if the node is a voter.
        if !members.is_voter(from) && from != self.id() {
            return self.ignore(from, IgnoreReason::NotMember);
        }
        let (votes, pre) = match &mut self.state {
            State::PreCandidate(votes) => (votes, true),
            State::Candidate { votes, .. } => (votes, false),
            _ => return,
        };
        // One vote for each voter (trap E3).
        votes.insert(from, granted);
        let counts = |vote: &(&NodeId, &bool)| *vote.1 && members.is_voter(*vote.0);
        let yes = votes.iter().filter(counts).count();
        let tally = quorum::tally(&members, |node| votes.get(&node).copied());
        let need = quorum::majority(members.voters.len());
        self.trace(|_| Kind::CountedVote {
            from,
            pre,
            granted,
            yes,
            need,
        });
        // A majority is not enough while the node's own vote is not on disk: a candidate that lost
        // its term in a crash would ask the same voters again and lead the same term twice (trap
        // E1). The votes are counted again when it is.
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

/// Whether a log is less complete than ours: the last term decides, then the length (paper 5.4.1,
/// trap E5).
fn is_behind(theirs: LogId, mine: LogId) -> bool {
    theirs < mine
}
