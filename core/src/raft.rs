//! The node's state (Figure 2, "State") and the entry point for all messages.
//!
//! [`Raft::receive`] checks the cluster, address and term of every message in one place, so that no
//! handler can omit a check. The other inputs are in `inputs`, and `drain` builds the outputs.

use crate::adaptive::Adaptive;
use crate::config::Config;
use crate::durability::Durability;
use crate::failover::Failover;
use crate::io::{Fence, Outcome, Output, Refusal, Suspicion};
use crate::lease::NoVotePromise;
use crate::log::Log;
use crate::membership::{Members, Membership};
use crate::message::{AgeToken, AppendResult, Body, Message};
use crate::outputs::Outputs;
use crate::quorum_reads::QuorumReads;
use crate::reads::FollowerReads;
use crate::rng::Rng;
use crate::snapshot::Snapshots;
use crate::staleness::Staleness;
use crate::state::{AckState, Deadline, ReportedMembers, State, Tracer};
use crate::steady::SteadyState;
use crate::time::Time;
use crate::trace::{Cause, Event, FollowerReason, IgnoreReason, Kind, Role};
use crate::transfer::AwaitedSuccessor;
use crate::types::{HardState, Index, Match, NodeId, Term, Ticket};
use std::collections::VecDeque;
use std::hash::Hash;

/// One Raft node. The [crate documentation](crate) explains how to drive it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Raft {
    pub(crate) config: Config,
    pub(crate) now: Time,
    pub(crate) rng: Rng,
    /// Figure 2, State: `currentTerm` and `votedFor`, in memory. `durability` tracks what is on
    /// disk.
    pub(crate) hard_state: HardState,
    /// Figure 2, State: `log[]`.
    pub(crate) log: Log,
    pub(crate) durability: Durability,
    /// The role. A leader's `nextIndex[]` and `matchIndex[]` are in here.
    pub(crate) state: State,
    /// The leader that this node follows, and when it last heard from it.
    pub(crate) leader: Option<NodeId>,
    pub(crate) leader_heard: Option<Time>,
    /// The election timer.
    pub(crate) election: Deadline,
    pub(crate) failover: Failover,
    /// The last index known to match a leader's log, with that leader's term.
    pub(crate) leader_match: Match,
    /// The highest `leaderCommit` received. It is kept because the entries may arrive later.
    pub(crate) leader_commit: Index,
    /// Figure 2, State: `commitIndex`.
    pub(crate) commit_index: Index,
    /// The last index delivered to the host in an `Apply` or `Install`.
    pub(crate) last_delivered: Index,
    /// Figure 2, State: `lastApplied`, as reported by the host.
    pub(crate) last_applied: Index,
    /// The candidate whose vote response is waiting for `votedFor` to reach the disk.
    pub(crate) held_vote: Option<NodeId>,
    /// Set on a learner that has rejected a candidate with an older log since its last election
    /// timeout or leader contact. It must campaign at its next election timeout.
    pub(crate) learner_must_campaign: bool,
    /// With lease reads, this node grants no vote until this period ends.
    pub(crate) no_vote_period: NoVotePromise,
    /// The replies that this follower still has to send.
    pub(crate) ack: AckState,
    pub(crate) reads: FollowerReads,
    pub(crate) quorum_reads: QuorumReads,
    pub(crate) staleness: Staleness,
    /// After stepping down for a leadership transfer, the wait for the new leader.
    pub(crate) awaited_successor: Option<AwaitedSuccessor>,
    pub(crate) snapshots: Snapshots,
    /// Set while a corrupt log is being recovered.
    pub(crate) suspect: Option<Suspicion>,
    /// A corrupt log has been recovered, and the host has not been notified yet.
    pub(crate) recovery_finished: bool,
    /// Why the node has halted, if it has.
    pub(crate) fenced: Option<Fence>,
    /// Completed requests, to be reported at the next drain.
    pub(crate) settled: VecDeque<(Ticket, Outcome)>,
    /// The term and leader last reported to the host, so that each change is reported once.
    pub(crate) reported_leader: (Term, Option<NodeId>),
    pub(crate) reported_members: ReportedMembers,
    /// This node has been a member, and its removal has not been reported yet.
    pub(crate) was_member: bool,
    /// The host has been notified that the node has halted.
    pub(crate) reported_fence: bool,
    /// Outputs that the host has not polled yet. Inputs add only messages, and the next `poll`
    /// builds the rest (a *drain*).
    pub(crate) outputs: Outputs,
    /// An input since the last drain may have led to outputs, which the next `poll` builds.
    pub(crate) must_build_outputs: bool,
    /// Whether the next drain may take the replication fast path.
    pub(crate) steady_state: SteadyState,
    /// The current input, for trace events.
    pub(crate) cause: Cause,
    pub(crate) tracer: Tracer,
    /// See [`Raft::set_uncapped_leader_commit`].
    pub(crate) uncapped_commit: bool,
    pub(crate) adaptive: Adaptive,
}

impl Raft {
    /// Handles a message from a peer. Duplicate, stale and misaddressed messages are harmless.
    pub fn receive(&mut self, now: Time, message: Message) {
        self.begin_replication_input(now, Cause::Message { from: message.from });

        // The next `poll` can take its fast path (the steady state) only if this message is an
        // AppendEntries of the current term, or a reply to one.
        let is_replication = matches!(message.body, Body::Append { .. } | Body::AppendReply { .. });
        if !is_replication || message.term != self.hard_state.term {
            self.leave_steady_state();
        }
        if self.fenced.is_some() {
            return;
        }
        let from = message.from;
        let theirs = message.term;
        let mine = self.hard_state.term;
        if message.cluster != self.config.cluster
            || message.to != self.config.id
            || from == self.config.id
        {
            return self.ignore(from, IgnoreReason::WrongAddress);
        }
        let max_term = mine.0.saturating_add(self.config.limits.term_jump);
        if theirs.0 > max_term {
            return self.ignore(from, IgnoreReason::TermJump { theirs });
        }
        // If a removed node requests votes, it does not know of its removal, so the leader tells
        // it.
        if matches!(message.body, Body::PreVote { .. } | Body::Vote { .. }) {
            self.notify_if_removed(from, theirs);
        }
        match message.body {
            // A pre-vote does not change the term of either side (thesis 9.6).
            Body::PreVote { proposed, last } => return self.on_pre_vote(from, proposed, last),
            // Quorum reads are independent of terms, so they disturb no leader.
            Body::ReadMark { request } => return self.on_read_mark(from, request),
            Body::ReadMarkReply {
                request,
                last,
                membership,
            } => return self.on_read_mark_reply(from, request, last, membership),
            // While the leader is alive, reject RequestVote without adopting its term (thesis
            // 4.2.3).
            Body::Vote { transfer, .. }
                if theirs > mine && !transfer && self.reject_vote_if_leader_alive(from, theirs) =>
            {
                return;
            }
            // A transfer's target is still writing its new term to a slow disk.
            Body::AppendReply { .. } if theirs > mine && self.absorb_target_rejection(&message) => {
                return;
            }
            _ => {}
        }
        // Figure 2, All Servers: if a message has a term above `currentTerm`, adopt it and
        // convert to follower.
        if theirs > mine {
            let reason = FollowerReason::HigherTerm { from, mine, theirs };
            self.become_follower(theirs, None, reason);
        } else if theirs < mine {
            return self.on_older_term(message);
        }
        self.dispatch(from, message.body);
    }

    // Always inlined: a call would copy the body once more.
    /// Passes a message from the current term to its handler. This includes Figure 2, Followers:
    /// respond to RPCs from candidates and leaders.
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
            // `lane` is the replication session, and `standing` an optional proof of recent
            // leadership that bounds the age of stale reads.
            Body::Append {
                lane,
                round,
                prev,
                entries,
                commit,
                standing,
            } => {
                self.on_append(from, lane, round, prev, entries, commit);
                self.on_leadership_proof(from, standing);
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

    /// Figure 2, AppendEntries and RequestVote, rule 1: reply false if `term < currentTerm`.
    ///
    /// The reply carries the newer term. Without it, a stale leader or candidate would wait
    /// forever.
    fn on_older_term(&mut self, message: Message) {
        let from = message.from;
        let theirs = message.term;
        let mine = self.hard_state.term;
        self.ignore(from, IgnoreReason::StaleTerm { theirs, mine });
        match message.body {
            Body::Append { lane, round, .. } => {
                let result = AppendResult::Outdated;
                let token = AgeToken::default();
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
                // A pre-vote can be granted by a node whose own term is behind ours.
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

    /// Records the time and cause of an input, and makes the next `poll` run every step that can
    /// build an output.
    pub(crate) fn begin_input(&mut self, now: Time, cause: Cause) {
        self.begin_replication_input(now, cause);
        self.leave_steady_state();
    }

    /// Records the time and cause of an input that only concerns replication. Unlike `begin_input`,
    /// it lets the next `poll` skip all steps other than replication (see `steady`).
    pub(crate) fn begin_replication_input(&mut self, now: Time, cause: Cause) {
        // Several inputs may follow each other. But once `poll` has built the outputs, the host
        // must take all of them before the next input.
        assert!(
            self.must_build_outputs || self.outputs.is_empty(),
            "drain every output before the next input"
        );
        self.now = self.now.max(now);
        self.cause = cause;
        self.must_build_outputs = true;
    }

    pub(crate) fn id(&self) -> NodeId {
        self.config.id
    }

    /// The latest membership in the log, or an empty one if none is known.
    pub(crate) fn members(&self) -> Members {
        self.log
            .membership()
            .map_or_else(Members::default, |membership| membership.members.clone())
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
        let cluster = self.config.cluster;
        let from = self.id();
        let term = self.hard_state.term;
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
        let node = self.id();
        let at = self.now;
        let term = self.hard_state.term;
        self.tracer.events.push_back(Event {
            node,
            at,
            term,
            cause: self.cause,
            kind,
        });
    }

    /// Halts this node until it is restarted. It sends no more messages, and its pending requests
    /// fail.
    pub(crate) fn fence(&mut self, reason: Fence) {
        if self.fenced.is_some() {
            return;
        }
        self.leave_steady_state();
        self.drop_leadership();
        self.fail_follower_reads(Refusal::Fenced);
        self.fail_quorum_reads(Refusal::Fenced);
        self.state = State::Follower;
        self.leader = None;
        self.held_vote = None;
        self.ack = AckState::default();
        self.outputs.clear();
        self.fenced = Some(reason);
        self.trace(|_| Kind::Fenced { why: reason });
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
