//! Quorum reads, which bypass the leader (Arora et al., HotCloud 2017).
//!
//! The reader asks the voters for their *marks*, the last indexes of their logs. The highest mark
//! from a quorum is the read index, and the read is served once the reader has applied it. This is
//! linearizable because a completed write is durable on a quorum, quorums overlap, and committed
//! entries are never deleted. Terms play no part, so a read cannot disrupt a leader.
//!
//! The reader uses the latest membership that it knows to be *committed*. If its own log or a reply
//! has a newer one, it falls back to ReadIndex, because a write may be on voters that it does not
//! know.

use crate::io::{ReadPath, Refusal};
use crate::membership::Membership;
use crate::message::Body;
use crate::quorum::{self, Tally};
use crate::raft::Raft;
use crate::reads::Reader;
use crate::state::State;
use crate::time::{Span, Time};
use crate::trace::{Cause, FallBack, IgnoreReason, Kind, ReadProof, Timer};
use crate::types::{Index, LogId, NodeId, Ticket};
use std::collections::BTreeMap;

/// Quorum reads of this node, whatever its role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct QuorumReads {
    /// Reads that share the next round.
    pub queued: Vec<QuorumRead>,
    /// No round starts before this time. It is set when reads had to fall back to ReadIndex, but no
    /// leader was known.
    paused_until: Time,
    /// The round that is in flight, if any.
    pub round: Option<QuorumRound>,
    /// Reads whose read index is known and not applied yet.
    pub awaiting_apply: Vec<ReadAwaitingApply>,
    /// The last request ID. It starts at a random value, so that a reply from before a restart
    /// cannot match a new request.
    pub last_request_id: u64,
}

/// A quorum read and its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct QuorumRead {
    ticket: Ticket,
    deadline: Time,
}

/// One round of requests for the voters' last log indexes (`ReadMark`), shared by a batch of reads.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct QuorumRound {
    pub request: u64,
    pub reads: Vec<QuorumRead>,
    /// The membership whose voters were asked: the latest that was known to be committed when the
    /// round began.
    pub committed: Membership,
    /// The voters that replied, with their last indexes.
    pub last_indexes: BTreeMap<NodeId, Index>,
    retry_at: Time,
}

/// A quorum read whose read index is known, but has not been applied yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ReadAwaitingApply {
    read: QuorumRead,
    pub index: Index,
    /// When to try ReadIndex as well, because the entry at `index` may never commit.
    fallback_at: Time,
    /// The ID of the ReadIndex request to which this read is attached, if any.
    leader_request: Option<u64>,
}

impl QuorumReads {
    /// Reads that wait for a round or for the replies to one.
    pub fn awaiting_replies(&self) -> usize {
        self.queued.len() + self.round.as_ref().map_or(0, |round| round.reads.len())
    }

    fn count(&self) -> usize {
        self.awaiting_replies() + self.awaiting_apply.len()
    }

    /// The next time at which a quorum read needs attention.
    pub fn due(&self, now: Time) -> Time {
        // A read times out in any stage.
        let in_round = self.round.iter().flat_map(|round| &round.reads);
        let with_index = self.awaiting_apply.iter().map(|pending| &pending.read);
        let reads = self.queued.iter().chain(in_round).chain(with_index);
        let timeouts = reads.map(|read| read.deadline);

        // The round in flight is retransmitted, or a postponed round starts.
        let retransmission = self.round.as_ref().map(|round| round.retry_at);
        let is_postponed = self.round.is_none() && !self.queued.is_empty();
        let postponed_start = is_postponed.then_some(self.paused_until);

        // A read whose index is slow to commit also tries ReadIndex. If that time has passed, the
        // read needs no timer: it has already asked the leader, or is waiting for one to be known.
        let fallbacks = self
            .awaiting_apply
            .iter()
            .map(|pending| pending.fallback_at);
        let fallbacks = fallbacks.filter(|at| *at > now);

        let times = timeouts
            .chain(retransmission)
            .chain(postponed_start)
            .chain(fallbacks);
        times.min().unwrap_or(Time::NEVER)
    }
}

impl Raft {
    fn two_heartbeats(&self) -> Span {
        Span(self.config.timing.heartbeat.0.saturating_mul(2))
    }

    pub(crate) fn queue_quorum_read(&mut self, ticket: Ticket) -> Result<(), Refusal> {
        let path = ReadPath::Quorum;
        if !self.config.switches.quorum_reads {
            return Err(Refusal::Disabled);
        }
        if self.quorum_reads.count() >= self.config.limits.open_reads {
            return Err(Refusal::Overloaded);
        }
        let own_id = self.id();
        if self
            .committed_membership()
            .is_some_and(|committed| !committed.members.contains(own_id))
        {
            return Err(Refusal::UnknownMember);
        }
        // Allow two election timeouts, because the read may have to wait for an election.
        let limit = Span(self.config.timing.election_max.0.saturating_mul(2));
        let deadline = self.now + limit;
        self.quorum_reads
            .queued
            .push(QuorumRead { ticket, deadline });
        self.trace(|_| Kind::ReadQueued { ticket, path });
        Ok(())
    }

    /// The latest membership that is known to be committed. There is none after a start, until the
    /// commit index is known.
    pub(crate) fn committed_membership(&self) -> Option<&Membership> {
        self.log.membership_at(self.commit_index)
    }

    /// Asks the voters for their last log indexes, in one round for all queued quorum reads, unless
    /// a round is in flight. The reads may fall back to ReadIndex, so `drain_all` must call this
    /// before it sends ReadIndex requests.
    pub(crate) fn start_quorum_round(&mut self) {
        let reads = &self.quorum_reads;
        if reads.queued.is_empty() || reads.round.is_some() || self.now < reads.paused_until {
            return;
        }
        let reads = std::mem::take(&mut self.quorum_reads.queued);
        // The round asks the voters of the committed membership. If the log has a newer membership,
        // those voters may not have seen every write, so fall back to ReadIndex.
        let committed = self.committed_membership().cloned();
        let newest = self.membership().map(|newest| newest.id);
        let Some(committed) = committed.filter(|committed| self.is_newest(newest, committed.id))
        else {
            return self.fall_back_to_read_index(reads, self.id(), newest);
        };
        self.quorum_reads.last_request_id = self.quorum_reads.last_request_id.wrapping_add(1);
        let request = self.quorum_reads.last_request_id;
        let own_id = self.id();
        let membership = committed.id;
        let count = reads.len();
        let last = self.log.last().index;
        let voters = committed.members.all().into_iter();
        let mut voters: Vec<NodeId> = voters
            .filter(|node| committed.members.is_voter(*node))
            .collect();
        // This node's own last index counts only if the node is a voter with an intact log.
        let counts_itself = voters.contains(&own_id) && !self.is_suspect();
        voters.retain(|voter| *voter != own_id);
        self.quorum_reads.round = Some(QuorumRound {
            request,
            reads,
            committed,
            last_indexes: counts_itself
                .then_some((own_id, last))
                .into_iter()
                .collect(),
            retry_at: self.now + self.two_heartbeats(),
        });
        self.trace(|_| Kind::AskedMarks {
            request,
            membership,
            reads: count,
        });
        for voter in voters {
            self.send(voter, Body::ReadMark { request });
        }
        self.finish_round_on_quorum();
    }

    /// Whether the `committed` membership is at least as new as `latest`, the last membership entry
    /// in some node's log.
    ///
    /// IDs are compared by term first. A deposed leader may have a membership at a higher index
    /// that never committed, and its older term shows that it is obsolete.
    fn is_newest(&self, latest: Option<LogId>, committed: LogId) -> bool {
        latest.is_none_or(|latest| latest <= committed)
    }

    /// Records a voter's last index (its mark), or falls back to ReadIndex if the voter knows a
    /// newer membership.
    pub(crate) fn on_read_mark_reply(
        &mut self,
        from: NodeId,
        request: u64,
        last: Index,
        membership: LogId,
    ) {
        let Some(round) = &mut self.quorum_reads.round else {
            return self.ignore(from, IgnoreReason::TooLate);
        };
        if round.request != request {
            return self.ignore(from, IgnoreReason::TooLate);
        }
        if !round.committed.members.is_voter(from) {
            return self.ignore(from, IgnoreReason::NotMember);
        }
        let committed = round.committed.id;
        // Either of two duplicate replies is valid, since both follow the request.
        round.last_indexes.entry(from).or_insert(last);
        if !self.is_newest(Some(membership), committed)
            && let Some(round) = self.quorum_reads.round.take()
        {
            return self.fall_back_to_read_index(round.reads, from, Some(membership));
        }
        self.finish_round_on_quorum();
    }

    /// Completes the round once a quorum of voters has reported their last log indexes. The read
    /// index is the largest of those indexes.
    ///
    /// Every completed write is in the log of at least one of these voters, so the largest index
    /// covers it. It would be wrong to prefer the voter that follows the newest leader, because
    /// that voter may still be catching up, and lack the write.
    fn finish_round_on_quorum(&mut self) {
        let Some(round) = &self.quorum_reads.round else {
            return;
        };
        let answered = |node: NodeId| round.last_indexes.contains_key(&node).then_some(true);
        if quorum::tally(&round.committed.members, answered) != Tally::Won {
            return;
        }
        let Some(round) = self.quorum_reads.round.take() else {
            return;
        };

        // If a newer membership has arrived during the round, the voters that were asked may have
        // missed a write.
        let newest = self.membership().map(|newest| newest.id);
        if !self.is_newest(newest, round.committed.id) {
            return self.fall_back_to_read_index(round.reads, self.id(), newest);
        }
        let index = round.last_indexes.values().copied().max();
        let index = index.unwrap_or_default();
        let reads = round.reads.len();
        let marks = round.last_indexes;
        let membership = round.committed.id;
        self.trace(|_| Kind::ReadConfirmed {
            proof: ReadProof::Marks {
                membership,
                marks: marks.into_iter().collect(),
            },
            index,
            reads,
        });

        // The entry at the read index may never commit, so try ReadIndex too after a heartbeat
        // interval.
        let fallback_at = self.now + self.config.timing.heartbeat;
        let pending = round.reads.into_iter().map(|read| ReadAwaitingApply {
            read,
            index,
            fallback_at,
            leader_request: None,
        });
        self.quorum_reads.awaiting_apply.extend(pending);
    }

    /// Turns quorum reads into ReadIndex reads, because the voters may be changing: `membership` is
    /// in the log of `node`, but is not known to be committed. If no leader is known, the reads
    /// stay quorum reads and are retried later.
    fn fall_back_to_read_index(
        &mut self,
        reads: Vec<QuorumRead>,
        node: NodeId,
        membership: Option<LogId>,
    ) {
        let reason = FallBack::NewerMembership {
            named_by: node,
            membership,
        };
        let count = reads.len();
        self.trace(|_| Kind::ReadFellBack {
            reads: count,
            why: reason,
        });
        let tickets = reads.iter().map(|read| read.ticket);
        if let State::Leader(leading) = &mut self.state {
            leading.reads.queued.extend(tickets.map(Reader::Local));
        } else if self.leader.is_some() {
            self.reads.queued.extend(tickets);
        } else {
            self.quorum_reads.queued.extend(reads);
            self.quorum_reads.paused_until = self.now + self.two_heartbeats();
        }
    }

    /// Makes the quorum reads that are stuck also try ReadIndex, and returns whether there were
    /// any.
    ///
    /// A read is stuck if its read index is still uncommitted after a heartbeat interval. That
    /// index may come from an entry that will never commit. A follower attaches such reads to its
    /// next ReadIndex `request`. A leader passes `None`, and queues them for its own next heartbeat
    /// round.
    pub(crate) fn ask_leader_for_quorum_reads(&mut self, request: Option<u64>) -> bool {
        let now = self.now;
        let commit = self.commit_index;
        let needs_leader = |pending: &ReadAwaitingApply| {
            pending.leader_request.is_none() && pending.fallback_at <= now && pending.index > commit
        };
        let count = self
            .quorum_reads
            .awaiting_apply
            .iter()
            .filter(|pending| needs_leader(pending))
            .count();
        if count == 0 {
            return false;
        }
        if let State::Leader(leading) = &mut self.state {
            let local_reads = self
                .quorum_reads
                .awaiting_apply
                .extract_if(.., |pending| needs_leader(pending));
            let local_reads = local_reads.map(|pending| Reader::Local(pending.read.ticket));
            leading.reads.queued.extend(local_reads);
        } else {
            for pending in self
                .quorum_reads
                .awaiting_apply
                .iter_mut()
                .filter(|pending| needs_leader(pending))
            {
                pending.leader_request = request;
            }
        }
        let reason = FallBack::NotCommitted { commit };
        self.trace(|_| Kind::ReadFellBack {
            reads: count,
            why: reason,
        });
        true
    }

    /// Gives the leader's read `index` to the quorum reads that are attached to this ReadIndex
    /// `request`. Each such read now has two valid read indexes, and uses the lower one, which is
    /// applied first.
    pub(crate) fn apply_leader_read_index(&mut self, request: u64, index: Index) {
        let covered = self.quorum_reads.awaiting_apply.iter_mut();
        for pending in covered.filter(|pending| pending.leader_request == Some(request)) {
            pending.index = pending.index.min(index);
        }
    }

    /// Detaches reads from a ReadIndex request whose leader is gone, so that they ask the next
    /// leader.
    pub(crate) fn forget_leader_requests(&mut self) {
        for pending in &mut self.quorum_reads.awaiting_apply {
            pending.leader_request = None;
        }
    }

    /// Removes and returns the reads whose read index has been delivered in an `Apply`.
    pub(crate) fn take_applied_quorum_reads(
        &mut self,
        last_delivered: Index,
    ) -> Vec<(Ticket, Index)> {
        let ready = |pending: &mut ReadAwaitingApply| pending.index <= last_delivered;
        let ready = self.quorum_reads.awaiting_apply.extract_if(.., ready);
        ready
            .map(|pending| (pending.read.ticket, pending.index))
            .collect()
    }

    /// Fails the reads that have timed out, and retransmits to voters that have not replied.
    pub(crate) fn retry_quorum_reads_if_due(&mut self) {
        if self.now < self.quorum_reads.due(self.now) {
            return;
        }
        self.cause = Cause::Timer(Timer::ReadMark);
        let now = self.now;
        let own_id = self.id();
        // A read can time out in any stage: queued, in a round, or waiting for its index.
        let is_expired = |read: &mut QuorumRead| read.deadline <= now;
        let mut expired: Vec<QuorumRead> = self
            .quorum_reads
            .queued
            .extract_if(.., is_expired)
            .collect();
        if let Some(round) = &mut self.quorum_reads.round {
            expired.extend(round.reads.extract_if(.., is_expired));
        }
        // Abandon the round if none of its reads is left.
        self.quorum_reads
            .round
            .take_if(|round| round.reads.is_empty());
        let has_timed_out = |pending: &mut ReadAwaitingApply| pending.read.deadline <= now;
        let pending = self
            .quorum_reads
            .awaiting_apply
            .extract_if(.., has_timed_out);
        expired.extend(pending.map(|pending| pending.read));
        for read in expired {
            self.fail_read(read.ticket, Refusal::TimedOut);
        }
        // Resend the request to the voters that have not reported their last index yet.
        let retry_at = now + self.two_heartbeats();
        let Some(round) = self
            .quorum_reads
            .round
            .as_mut()
            .filter(|round| round.retry_at <= now)
        else {
            return;
        };
        round.retry_at = retry_at;
        let request = round.request;
        let members = &round.committed.members;
        let unresponsive =
            |node: &NodeId| members.is_voter(*node) && !round.last_indexes.contains_key(node);
        let unresponsive = members.all().into_iter().filter(unresponsive);
        for voter in unresponsive
            .filter(|node| *node != own_id)
            .collect::<Vec<_>>()
        {
            self.send(voter, Body::ReadMark { request });
        }
    }

    /// Fails every quorum read.
    pub(crate) fn fail_quorum_reads(&mut self, reason: Refusal) {
        let reads = std::mem::take(&mut self.quorum_reads);
        // Keep the request counter, so that a late reply cannot match a new request.
        self.quorum_reads.last_request_id = reads.last_request_id;
        let round = reads.round.map_or_else(Vec::new, |round| round.reads);
        let waiting = reads.awaiting_apply.into_iter().map(|pending| pending.read);
        for read in reads.queued.into_iter().chain(round).chain(waiting) {
            self.fail_read(read.ticket, reason);
        }
    }

    /// Tells a node that is running a quorum read the last index of this node's log (its mark).
    /// Terms need not match: in any term, the log contains every committed entry that this node has
    /// acknowledged.
    pub(crate) fn on_read_mark(&mut self, to: NodeId, request: u64) {
        // A node that knows no members may be a voter that lost its disk.
        let Some(membership) = self.membership().map(|newest| newest.id) else {
            return self.ignore(to, IgnoreReason::NoMembership);
        };
        // A corrupt log may have lost committed entries.
        if self.is_suspect() {
            return self.ignore(to, IgnoreReason::Suspect);
        }
        let last = self.log.last().index;
        self.trace(|_| Kind::ToldMark {
            to,
            last,
            membership,
        });
        self.send(
            to,
            Body::ReadMarkReply {
                request,
                last,
                membership,
            },
        );
    }
}
