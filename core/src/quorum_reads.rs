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
    pub queued: Vec<WaitingRead>,
    /// No round starts before this time. It is set when reads had to fall back to ReadIndex, but no
    /// leader was known.
    paused_until: Time,
    /// The round that is in flight, if any.
    pub round: Option<QuorumRound>,
    /// Reads whose read index is known and not applied yet.
    pub waiting: Vec<PendingRead>,
    /// The last request ID. It starts at a random value, so that a reply from before a restart
    /// cannot match a new request.
    pub request: u64,
}

/// A quorum read and its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct WaitingRead {
    ticket: Ticket,
    deadline: Time,
}

/// One round of requests for the voters' last log indexes (`ReadMark`), shared by a batch of reads.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct QuorumRound {
    pub request: u64,
    pub reads: Vec<WaitingRead>,
    /// The latest membership known to be committed when it began.
    pub basis: Membership,
    /// The voters that replied, with their last indexes.
    pub marks: BTreeMap<NodeId, Index>,
    retry: Time,
}

/// A read with its read index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PendingRead {
    read: WaitingRead,
    pub index: Index,
    /// When to try ReadIndex as well, because the entry at `index` may never commit.
    ask_leader: Time,
    /// The request to the leader that covers this read, if there is one.
    leader_request: Option<u64>,
}

impl QuorumReads {
    /// Reads that wait for a round or for the replies to one.
    pub fn awaiting_marks(&self) -> usize {
        self.queued.len() + self.round.as_ref().map_or(0, |round| round.reads.len())
    }

    fn count(&self) -> usize {
        self.awaiting_marks() + self.waiting.len()
    }

    /// The earliest time at which a read times out, a round is started or retried, or a read also
    /// tries ReadIndex. An `ask_leader` time in the past is skipped: that read has already asked
    /// the leader, or is waiting for one to be known.
    pub fn due(&self, now: Time) -> Time {
        let round = self.round.iter();
        let in_round = round.clone().flat_map(|round| &round.reads);
        let waiting = self.waiting.iter().map(|pending| &pending.read);
        let reads = self.queued.iter().chain(in_round).chain(waiting);
        // Reads that will also try ReadIndex, because their index may never commit.
        let escalations = self
            .waiting
            .iter()
            .filter(|pending| pending.ask_leader > now);
        let is_paused = self.round.is_none() && !self.queued.is_empty();
        let times = reads.map(|read| read.deadline);
        let times = times.chain(round.map(|round| round.retry));
        let times = times.chain(escalations.map(|pending| pending.ask_leader));
        let times = times.chain(is_paused.then_some(self.paused_until));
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
            .is_some_and(|basis| !basis.members.contains(own_id))
        {
            return Err(Refusal::UnknownMember);
        }
        // An election may leave the node without a leader for longer than one timeout.
        let limit = Span(self.config.timing.election_max.0.saturating_mul(2));
        let deadline = self.now + limit;
        self.quorum_reads
            .queued
            .push(WaitingRead { ticket, deadline });
        self.trace(|_| Kind::ReadQueued { ticket, path });
        Ok(())
    }

    /// The latest membership that is known to be committed. There is none after a start, until the
    /// commit index is known.
    pub(crate) fn committed_membership(&self) -> Option<&Membership> {
        self.log.membership_at(self.commit_index)
    }

    /// Starts one round for all queued reads, unless one is in flight. It must run before the
    /// ReadIndex steps of a drain, which it may fall back to.
    pub(crate) fn start_quorum_round(&mut self) {
        let reads = &self.quorum_reads;
        if reads.queued.is_empty() || reads.round.is_some() || self.now < reads.paused_until {
            return;
        }
        let reads = std::mem::take(&mut self.quorum_reads.queued);
        // The round asks the voters of the committed membership (`basis`). If the log has a newer
        // membership, those voters may not have seen every write, so fall back to ReadIndex.
        let basis = self.committed_membership().cloned();
        let newest = self.membership().map(|newest| newest.id);
        let Some(basis) = basis.filter(|basis| self.is_newest(newest, basis.id)) else {
            return self.fall_back(reads, self.id(), newest);
        };
        self.quorum_reads.request = self.quorum_reads.request.wrapping_add(1);
        let request = self.quorum_reads.request;
        let own_id = self.id();
        let membership = basis.id;
        let count = reads.len();
        let last = self.log.last().index;
        let voters = basis.members.all().into_iter();
        let mut voters: Vec<NodeId> = voters
            .filter(|node| basis.members.is_voter(*node))
            .collect();
        // This node's own last index (its mark) counts only if it is a voter with an intact log.
        let votes = voters.contains(&own_id) && !self.is_suspect();
        voters.retain(|voter| *voter != own_id);
        self.quorum_reads.round = Some(QuorumRound {
            request,
            reads,
            basis,
            marks: votes.then_some((own_id, last)).into_iter().collect(),
            retry: self.now + self.two_heartbeats(),
        });
        self.trace(|_| Kind::AskedMarks {
            request,
            membership,
            reads: count,
        });
        for voter in voters {
            self.send(voter, Body::ReadMark { request });
        }
        self.tally_marks();
    }

    /// Whether the membership `basis` is still the newest, given that some node's latest membership
    /// is `named`. The term is compared first, because a deposed leader's longer log may contain a
    /// membership that never committed.
    fn is_newest(&self, named: Option<LogId>, basis: LogId) -> bool {
        named.is_none_or(|named| named <= basis)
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
        if !round.basis.members.is_voter(from) {
            return self.ignore(from, IgnoreReason::NotMember);
        }
        let basis = round.basis.id;
        // Either of two duplicate replies is valid, since both follow the request.
        round.marks.entry(from).or_insert(last);
        if !self.is_newest(Some(membership), basis)
            && let Some(round) = self.quorum_reads.round.take()
        {
            return self.fall_back(round.reads, from, Some(membership));
        }
        self.tally_marks();
    }

    /// Completes a quorum read round once a majority has reported their last log indexes (marks).
    /// The read index is the largest one. The largest pair of term and index would be wrong: a
    /// voter may follow a newer leader with which it shares only a short prefix so far.
    fn tally_marks(&mut self) {
        let Some(round) = &self.quorum_reads.round else {
            return;
        };
        let answered = |node: NodeId| round.marks.contains_key(&node).then_some(true);
        if quorum::tally(&round.basis.members, answered) != Tally::Won {
            return;
        }
        let Some(round) = self.quorum_reads.round.take() else {
            return;
        };

        // A newer membership may have arrived during the round. `basis` is the one whose voters
        // were asked.
        let newest = self.membership().map(|newest| newest.id);
        if !self.is_newest(newest, round.basis.id) {
            return self.fall_back(round.reads, self.id(), newest);
        }
        let index = round.marks.values().copied().max();
        let index = index.unwrap_or_default();
        let reads = round.reads.len();
        let marks = round.marks;
        let membership = round.basis.id;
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
        let ask_leader = self.now + self.config.timing.heartbeat;
        let pending = round.reads.into_iter().map(|read| PendingRead {
            read,
            index,
            ask_leader,
            leader_request: None,
        });
        self.quorum_reads.waiting.extend(pending);
    }

    /// Falls back to ReadIndex because the membership may be changing. Without a leader, the reads
    /// are retried later.
    fn fall_back(&mut self, reads: Vec<WaitingRead>, named_by: NodeId, membership: Option<LogId>) {
        let why = FallBack::NewerMembership {
            named_by,
            membership,
        };
        let count = reads.len();
        self.trace(|_| Kind::ReadFellBack { reads: count, why });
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

    /// Adds quorum reads whose read index is still uncommitted after a heartbeat interval to a
    /// ReadIndex request. Both indexes are valid, so the lower one is used. Returns whether there
    /// were any such reads.
    pub(crate) fn ask_leader_for_quorum_reads(&mut self, request: u64) -> bool {
        let now = self.now;
        let commit = self.commit_index;
        let needs_leader = |pending: &PendingRead| {
            pending.leader_request.is_none() && pending.ask_leader <= now && pending.index > commit
        };
        let count = self
            .quorum_reads
            .waiting
            .iter()
            .filter(|pending| needs_leader(pending))
            .count();
        if count == 0 {
            return false;
        }
        if let State::Leader(leading) = &mut self.state {
            let local_reads = self
                .quorum_reads
                .waiting
                .extract_if(.., |pending| needs_leader(pending));
            let local_reads = local_reads.map(|pending| Reader::Local(pending.read.ticket));
            leading.reads.queued.extend(local_reads);
        } else {
            for pending in self
                .quorum_reads
                .waiting
                .iter_mut()
                .filter(|pending| needs_leader(pending))
            {
                pending.leader_request = Some(request);
            }
        }
        let why = FallBack::NotCommitted { commit };
        self.trace(|_| Kind::ReadFellBack { reads: count, why });
        true
    }

    /// Lowers the read indexes of the quorum reads that the leader's reply covers.
    pub(crate) fn lower_quorum_reads(&mut self, request: u64, index: Index) {
        let covered = self.quorum_reads.waiting.iter_mut();
        for pending in covered.filter(|pending| pending.leader_request == Some(request)) {
            pending.index = pending.index.min(index);
        }
    }

    /// Detaches reads from a ReadIndex request whose leader is gone, so that they ask the next
    /// leader.
    pub(crate) fn forget_leader_requests(&mut self) {
        for pending in &mut self.quorum_reads.waiting {
            pending.leader_request = None;
        }
    }

    /// Removes and returns the reads whose read index has been delivered in an `Apply`.
    pub(crate) fn take_applied_quorum_reads(&mut self, applying: Index) -> Vec<(Ticket, Index)> {
        let ready = |pending: &mut PendingRead| pending.index <= applying;
        let ready = self.quorum_reads.waiting.extract_if(.., ready);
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
        let is_expired = |read: &mut WaitingRead| read.deadline <= now;
        let mut expired: Vec<WaitingRead> = self
            .quorum_reads
            .queued
            .extract_if(.., is_expired)
            .collect();
        if let Some(round) = &mut self.quorum_reads.round {
            expired.extend(round.reads.extract_if(.., is_expired));
        }
        self.quorum_reads
            .round
            .take_if(|round| round.reads.is_empty());
        let pending = |pending: &mut PendingRead| pending.read.deadline <= now;
        let pending = self.quorum_reads.waiting.extract_if(.., pending);
        expired.extend(pending.map(|pending| pending.read));
        for read in expired {
            self.fail_read(read.ticket, Refusal::TimedOut);
        }
        // Resend the request to the voters whose last index (mark) is still missing.
        let retry = now + self.two_heartbeats();
        let Some(round) = self
            .quorum_reads
            .round
            .as_mut()
            .filter(|round| round.retry <= now)
        else {
            return;
        };
        round.retry = retry;
        let request = round.request;
        let members = &round.basis.members;
        let unresponsive =
            |node: &NodeId| members.is_voter(*node) && !round.marks.contains_key(node);
        let unresponsive = members.all().into_iter().filter(unresponsive);
        for voter in unresponsive
            .filter(|node| *node != own_id)
            .collect::<Vec<_>>()
        {
            self.send(voter, Body::ReadMark { request });
        }
    }

    /// Fails every quorum read.
    pub(crate) fn fail_quorum_reads(&mut self, why: Refusal) {
        let reads = std::mem::take(&mut self.quorum_reads);
        self.quorum_reads.request = reads.request;
        let round = reads.round.map_or_else(Vec::new, |round| round.reads);
        let waiting = reads.waiting.into_iter().map(|pending| pending.read);
        for read in reads.queued.into_iter().chain(round).chain(waiting) {
            self.fail_read(read.ticket, why);
        }
    }

    /// Answers a quorum read's request with the last index in memory. This is valid in any term,
    /// because the log contains every committed entry that this node acknowledged.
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
