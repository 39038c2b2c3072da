//! The Raft machine: its state (paper figure 2) and the single entry point for messages.
//!
//! Every message goes through [`Raft::receive`], which checks cluster, address and term in one
//! place for all kinds (trap E20). The other inputs are in `inputs`. The rules are in `election`,
//! `leader`, `transfer`, `reconfigure`, `removal`, `follower`, `replication`, `commit` and `reads`.
//! `drain` builds the outputs.

use crate::config::Config;
use crate::durability::Durability;
use crate::failover::Failover;
use crate::io::{Fence, Outcome, Output, Refusal, Suspicion};
use crate::learner_campaign::BlocksElection;
use crate::lease::QuietPeriod;
use crate::log::Log;
use crate::membership::{Members, Membership};
use crate::message::{AgeToken, AppendResult, Body, Message};
use crate::outputs::Outputs;
use crate::quorum_reads::QuorumReads;
use crate::reads::FollowerReads;
use crate::replication::UncappedCommit;
use crate::rng::Rng;
use crate::snapshot::Snapshots;
use crate::staleness::Staleness;
use crate::state::{AckState, Deadline, State, Tracer};
use crate::steady::Steady;
use crate::time::Time;
use crate::trace::{Cause, Event, FollowerReason, IgnoreReason, Kind, Role};
use crate::transfer::Handover;
use crate::types::{HardState, Index, Match, NodeId, Term, Ticket};
use std::collections::VecDeque;
use std::hash::Hash;

/// The Raft machine. See the crate documentation for the contract.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Raft {
    pub(crate) config: Config,
    pub(crate) now: Time,
    pub(crate) rng: Rng,
    /// Term and vote in memory; `durability` knows what is on disk.
    pub(crate) hard_state: HardState,
    pub(crate) log: Log,
    pub(crate) durability: Durability,
    pub(crate) state: State,
    /// The leader that this node follows, and when it last heard from it.
    pub(crate) leader: Option<NodeId>,
    pub(crate) leader_heard: Option<Time>,
    pub(crate) election: Deadline,
    pub(crate) failover: Failover,
    /// How far the log is proven to agree with the leader of a term.
    pub(crate) proven: Match,
    /// The highest commit index that any leader has sent, kept until it can be used (trap R20).
    pub(crate) leader_commit: Index,
    pub(crate) commit: Index,
    /// Last position handed to the state machine, and last position that it reported as applied.
    pub(crate) applying: Index,
    pub(crate) applied: Index,
    /// The candidate that this node voted for, while the vote is not on disk yet (trap E1).
    pub(crate) held_vote: Option<NodeId>,
    pub(crate) blocks_election: BlocksElection,
    /// This node grants no vote until this period ends.
    pub(crate) quiet: QuietPeriod,
    pub(crate) ack: AckState,
    pub(crate) reads: FollowerReads,
    pub(crate) quorum_reads: QuorumReads,
    pub(crate) staleness: Staleness,
    /// A transfer whose outcome is not known yet.
    pub(crate) handover: Option<Handover>,
    pub(crate) snapshots: Snapshots,
    /// Part of the log was damaged, and is not restored yet.
    pub(crate) suspect: Option<Suspicion>,
    /// The log is restored, and the host has not been notified yet.
    pub(crate) trust_restored: bool,
    pub(crate) fenced: Option<Fence>,
    /// Tickets that have ended, to be reported at the next drain.
    pub(crate) settled: VecDeque<(Ticket, Outcome)>,
    pub(crate) reported_leader: (Term, Option<NodeId>),
    pub(crate) reported_members: (Index, bool),
    /// A membership has named this node, and its removal has not been reported to the host since.
    pub(crate) was_member: bool,
    pub(crate) reported_fence: bool,
    /// What the host has not fetched yet. Between drains it holds only messages, to which the next
    /// drain adds the rest.
    pub(crate) outputs: Outputs,
    pub(crate) dirty: bool,
    pub(crate) steady: Steady,
    pub(crate) cause: Cause,
    pub(crate) tracer: Tracer,
    pub(crate) uncapped_commit: UncappedCommit,
}

impl Raft {
    // ---------------------------------------------------------- receiving messages

    /// Handles a message. Cluster, address and term are checked here for every kind (trap E20).
    pub fn receive(&mut self, now: Time, message: Message) {
        self.enter_replication(now, Cause::Message { from: message.from });
        let replicates = matches!(message.body, Body::Append { .. } | Body::AppendReply { .. });
        if !replicates || message.term != self.hard_state.term {
            self.unsettle();
        }
        if self.fenced.is_some() {
            return;
        }
        let (from, theirs, mine) = (message.from, message.term, self.hard_state.term);
        if message.cluster != self.config.cluster
            || message.to != self.config.id
            || from == self.config.id
        {
            return self.ignore(from, IgnoreReason::WrongAddress);
        }
        let bound = mine.0.saturating_add(self.config.limits.term_jump);
        if theirs.0 > bound {
            return self.ignore(from, IgnoreReason::TermJump { theirs });
        }
        if matches!(message.body, Body::PreVote { .. } | Body::Vote { .. }) {
            self.meet_outsider(from, theirs);
        }
        match message.body {
            // Pre-votes promise nothing and raise no term, in either direction (thesis 9.6).
            Body::PreVote { proposed, last } => return self.on_pre_vote(from, proposed, last),
            // Quorum reads are independent of terms, so they disturb no leader.
            Body::ReadMark { request } => return self.on_read_mark(from, request),
            Body::ReadMarkReply {
                request,
                last,
                membership,
            } => return self.on_read_mark_reply(from, request, last, membership),
            // While a leader is alive, a vote is refused and its term is not even adopted.
            Body::Vote { transfer, .. }
                if theirs > mine && !transfer && self.refuse_while_led(from, theirs) =>
            {
                return;
            }
            _ => {}
        }
        if theirs > mine {
            let reason = FollowerReason::HigherTerm { from, mine, theirs };
            self.become_follower(theirs, None, reason);
        } else if theirs < mine {
            return self.on_older_term(message);
        }
        self.dispatch(from, message.body);
    }

    // Always inlined: a call would copy the body once more.
    #[inline(always)]
    fn dispatch(&mut self, from: NodeId, body: Body) {
        match body {
            Body::PreVote { .. } | Body::ReadMark { .. } | Body::ReadMarkReply { .. } => {
                unreachable!("handled before the term rule")
            }
            Body::PreVoteReply { proposed, granted } => {
                self.on_pre_vote_reply(from, proposed, granted);
            }
            Body::Vote { last, transfer } => self.on_vote(from, last, transfer),
            Body::VoteReply { granted } => self.on_vote_reply(from, granted),
            Body::Append {
                lane,
                round,
                prev,
                entries,
                commit,
                standing,
            } => {
                self.on_append(from, lane, round, prev, entries, commit);
                self.note_standing(from, standing);
            }
            Body::AppendReply {
                lane,
                round,
                result,
                token,
            } => {
                self.on_append_reply(from, lane, round, result, token);
            }
            Body::ReadIndex { request } => self.on_read_index(from, request),
            Body::ReadIndexReply { request, index } => self.on_read_index_reply(request, index),
            Body::TimeoutNow { last, lane } => self.on_timeout_now(from, last, lane),
            Body::SnapshotOffer { lane, round, meta } => {
                self.on_snapshot_offer(from, lane, round, &meta);
            }
            Body::SnapshotReply {
                lane,
                round,
                matched,
            } => self.on_snapshot_reply(from, lane, round, matched),
        }
    }

    /// A message of an older term has no effect. But a leader or candidate that sends one must
    /// learn of the newer term, or it would wait for ever (trap E11).
    fn on_older_term(&mut self, message: Message) {
        let (from, theirs, mine) = (message.from, message.term, self.hard_state.term);
        self.ignore(from, IgnoreReason::StaleTerm { theirs, mine });
        match message.body {
            Body::Append { lane, round, .. } => {
                let (result, token) = (AppendResult::Outdated, AgeToken::default());
                self.send(
                    from,
                    Body::AppendReply {
                        lane,
                        round,
                        result,
                        token,
                    },
                );
            }
            Body::SnapshotOffer { lane, round, .. } => {
                let matched = Index(0);
                self.send(
                    from,
                    Body::SnapshotReply {
                        lane,
                        round,
                        matched,
                    },
                );
            }
            Body::Vote { .. } => self.send(from, Body::VoteReply { granted: false }),
            Body::PreVoteReply {
                proposed,
                granted: true,
            } => {
                // A yes may come from a node whose own term is behind ours (trap E10a).
                self.on_pre_vote_reply(from, proposed, true);
            }
            Body::ReadIndex { request } => {
                self.send(
                    from,
                    Body::ReadIndexReply {
                        request,
                        index: None,
                    },
                );
            }
            _ => {}
        }
    }

    // ----------------------------------------------------------------- helpers

    /// Begins an input.
    pub(crate) fn enter(&mut self, now: Time, cause: Cause) {
        self.enter_replication(now, cause);
        self.unsettle();
    }

    /// Begins an input that leaves a steady node steady.
    pub(crate) fn enter_replication(&mut self, now: Time, cause: Cause) {
        assert!(
            self.dirty || self.outputs.is_empty(),
            "drain every output before the next input"
        );
        self.now = self.now.max(now);
        self.cause = cause;
        self.dirty = true;
    }

    pub(crate) fn id(&self) -> NodeId {
        self.config.id
    }

    /// The members in force; empty while no membership is known (trap M10).
    pub(crate) fn members(&self) -> Members {
        self.log
            .membership()
            .map_or_else(Members::default, |m| m.members.clone())
    }

    pub(crate) fn membership(&self) -> Option<&Membership> {
        self.log.membership()
    }

    pub(crate) fn not_leader(&self) -> Refusal {
        Refusal::NotLeader {
            hint: self.leader,
            term: self.hard_state.term,
        }
    }

    #[inline(always)]
    pub(crate) fn send(&mut self, to: NodeId, body: Body) {
        let (cluster, from, term) = (self.config.cluster, self.id(), self.hard_state.term);
        self.outputs.push(|| {
            Output::Send(Message {
                cluster,
                from,
                to,
                term,
                body,
            })
        });
    }

    pub(crate) fn ignore(&mut self, from: NodeId, reason: IgnoreReason) {
        self.trace(|_| Kind::Ignored { from, reason });
    }

    /// Records a trace event if the trace is on.
    pub(crate) fn trace(&mut self, kind: impl FnOnce(&Raft) -> Kind) {
        if self.tracer.listening {
            let kind = kind(self);
            self.record(kind);
        }
    }

    #[cold]
    fn record(&mut self, kind: Kind) {
        let (node, at, term) = (self.id(), self.now, self.hard_state.term);
        self.tracer.events.push_back(Event {
            node,
            at,
            term,
            cause: self.cause,
            kind,
        });
    }

    /// Stops this node until it is restarted: it sends no more messages, and its open tickets end.
    pub(crate) fn fence(&mut self, why: Fence) {
        if self.fenced.is_some() {
            return;
        }
        self.unsettle();
        self.drop_leadership();
        self.fail_follower_reads(Refusal::Fenced);
        self.fail_quorum_reads(Refusal::Fenced);
        self.state = State::Follower;
        self.leader = None;
        self.held_vote = None;
        self.ack = AckState::default();
        self.outputs.clear();
        self.fenced = Some(why);
        self.trace(|_| Kind::Fenced { why });
    }

    pub(crate) fn role(&self) -> Role {
        match self.state {
            State::Follower => Role::Follower,
            State::PreCandidate(_) => Role::PreCandidate,
            State::Candidate { .. } => Role::Candidate,
            State::Leader(_) => Role::Leader,
        }
    }
}
