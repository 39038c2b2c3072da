//! Quorum reads: from a majority of the voters, without the leader (HotCloud 2017).
//!
//! The idea is from Arora and others. The reader asks the voters how long their logs are. The
//! longest log among the replies of a majority is the read point, and the read is served once the
//! reader's own state machine has applied it. That is enough: a completed write is on the disks of
//! a majority, two majorities share a voter, and committed entries are never cut. So replies need
//! no term and change none, and a read disturbs no leader.
//!
//! The reader asks the voters of the newest membership that it knows to be *committed*. If its own
//! log or any reply names a newer one, the read falls back to the leader (trap L13): a write may be
//! on a majority of voters that this node has not heard of.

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
    /// No round starts before this: the last one fell back while no leader was known.
    pause: Time,
    /// The round that is on its way, if any.
    pub round: Option<QuorumRound>,
    /// Reads whose read point is known and not applied yet.
    pub waiting: Vec<PendingRead>,
    /// Number of the last round. It starts at random after each restart, as for the reads of a
    /// follower (trap L3).
    pub request: u64,
}

/// A read and when it is given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct WaitingRead {
    ticket: Ticket,
    give_up: Time,
}

/// A round of requests for marks: the ends of the voters' logs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct QuorumRound {
    pub request: u64,
    pub reads: Vec<WaitingRead>,
    /// The newest membership known to be committed when it began.
    pub basis: Membership,
    /// The voters that replied, with the ends of their logs.
    pub marks: BTreeMap<NodeId, Index>,
    retry: Time,
}

/// A read with its read point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PendingRead {
    read: WaitingRead,
    pub index: Index,
    /// When to ask the leader too: the mark may be the end of a log that is never committed.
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

    /// When to ask again or give up. A time in the past was handled in the last drain, or the read
    /// waits for something other than time.
    pub fn due(&self, now: Time) -> Time {
        let round = self.round.iter();
        let open = round.clone().flat_map(|round| &round.reads);
        let waiting = self.waiting.iter().map(|pending| &pending.read);
        let reads = self.queued.iter().chain(open).chain(waiting);
        let escalations = self
            .waiting
            .iter()
            .filter(|pending| pending.ask_leader > now);
        let pause = self.round.is_none() && !self.queued.is_empty();
        let times = reads.map(|read| read.give_up);
        let times = times.chain(round.map(|round| round.retry));
        let times = times.chain(escalations.map(|pending| pending.ask_leader));
        let times = times.chain(pause.then_some(self.pause));
        times.min().unwrap_or(Time::NEVER)
    }
}

impl Raft {
    fn two_heartbeats(&self) -> Span {
        Span(self.config.timing.heartbeat.0.saturating_mul(2))
    }

    /// Queues a quorum read.
    pub(crate) fn queue_quorum_read(&mut self, ticket: Ticket) -> Result<(), Refusal> {
        let path = ReadPath::Quorum;
        if !self.config.switches.quorum_reads {
            return Err(Refusal::Disabled);
        }
        if self.quorum_reads.count() >= self.config.limits.open_reads {
            return Err(Refusal::Overloaded);
        }
        let own = self.id();
        if self
            .committed_membership()
            .is_some_and(|basis| !basis.members.contains(own))
        {
            return Err(Refusal::UnknownMember);
        }
        // An election may leave the node without a leader for longer than one timeout.
        let limit = Span(self.config.timing.election_max.0.saturating_mul(2));
        let give_up = self.now + limit;
        self.quorum_reads
            .queued
            .push(WaitingRead { ticket, give_up });
        self.trace(|_| Kind::ReadQueued { ticket, path });
        Ok(())
    }

    /// The newest membership that is known to be committed. There is none after a start, until the
    /// commit index is known.
    pub(crate) fn committed_membership(&self) -> Option<&Membership> {
        self.log.membership_at(self.commit)
    }

    // ------------------------------------------------------------- the reader

    /// Asks the voters once for all waiting reads, if no round is on its way. Called while
    /// draining, before the reads through the leader that it may fall back on.
    pub(crate) fn start_quorum_round(&mut self) {
        let reads = &self.quorum_reads;
        if reads.queued.is_empty() || reads.round.is_some() || self.now < reads.pause {
            return;
        }
        let reads = std::mem::take(&mut self.quorum_reads.queued);
        let basis = self.committed_membership().cloned();
        let newest = self.membership().map(|newest| newest.id);
        let Some(basis) = basis.filter(|basis| self.is_newest(newest, basis.id)) else {
            return self.fall_back(reads, self.id(), newest);
        };
        self.quorum_reads.request = self.quorum_reads.request.wrapping_add(1);
        let (request, own) = (self.quorum_reads.request, self.id());
        let (membership, count) = (basis.id, reads.len());
        let last = self.log.last().index;
        let voters = basis.members.all().into_iter();
        let mut voters: Vec<NodeId> = voters.filter(|n| basis.members.is_voter(*n)).collect();
        let votes = voters.contains(&own) && !self.is_suspect();
        voters.retain(|voter| *voter != own);
        self.quorum_reads.round = Some(QuorumRound {
            request,
            reads,
            basis,
            marks: votes.then_some((own, last)).into_iter().collect(),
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
        self.count_quorum_answers();
    }

    /// Whether `named` is not newer than the committed membership. Ids are compared as (term,
    /// index): a longer log of an older leader may name one that never counted.
    fn is_newest(&self, named: Option<LogId>, basis: LogId) -> bool {
        named.is_none_or(|named| named <= basis)
    }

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
        // If a voter replies twice, either reply will do: both came after the request.
        round.marks.entry(from).or_insert(last);
        if !self.is_newest(Some(membership), basis)
            && let Some(round) = self.quorum_reads.round.take()
        {
            return self.fall_back(round.reads, from, Some(membership));
        }
        self.count_quorum_answers();
    }

    /// Once a majority has replied, the read point is the largest of their indexes. (The largest
    /// pair of term and index would be wrong: a voter may follow a newer leader with which it
    /// shares only a short prefix so far.)
    fn count_quorum_answers(&mut self) {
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
        let newest = self.membership().map(|newest| newest.id);
        if !self.is_newest(newest, round.basis.id) {
            return self.fall_back(round.reads, self.id(), newest);
        }
        let index = round.marks.values().copied().max();
        let (index, reads) = (index.unwrap_or_default(), round.reads.len());
        let (marks, membership) = (round.marks, round.basis.id);
        self.trace(|_| Kind::ReadConfirmed {
            proof: ReadProof::Marks {
                membership,
                marks: marks.into_iter().collect(),
            },
            index,
            reads,
        });
        let ask_leader = self.now + self.config.timing.heartbeat;
        let pending = round.reads.into_iter().map(|read| PendingRead {
            read,
            index,
            ask_leader,
            leader_request: None,
        });
        self.quorum_reads.waiting.extend(pending);
    }

    /// Members are changing, or may be: the reads ask the leader, or try again later.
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
            self.quorum_reads.pause = self.now + self.two_heartbeats();
        }
    }

    // ------------------------------------------------------ waiting, giving up

    /// Also asks the leader about reads whose mark is not committed after a while, and perhaps
    /// never will be. The leader's reply is as good, and the smaller of both is used. A leader uses
    /// its own read point. Returns whether there are such reads.
    pub(crate) fn ask_leader_for_quorum_reads(&mut self, request: u64) -> bool {
        let (now, commit) = (self.now, self.commit);
        let wants = |pending: &PendingRead| {
            pending.leader_request.is_none() && pending.ask_leader <= now && pending.index > commit
        };
        let count = self
            .quorum_reads
            .waiting
            .iter()
            .filter(|m| wants(m))
            .count();
        if count == 0 {
            return false;
        }
        if let State::Leader(leading) = &mut self.state {
            let own = self
                .quorum_reads
                .waiting
                .extract_if(.., |pending| wants(pending));
            let own = own.map(|pending| Reader::Local(pending.read.ticket));
            leading.reads.queued.extend(own);
        } else {
            for pending in self.quorum_reads.waiting.iter_mut().filter(|m| wants(m)) {
                pending.leader_request = Some(request);
            }
        }
        let why = FallBack::NotCommitted { commit };
        self.trace(|_| Kind::ReadFellBack { reads: count, why });
        true
    }

    /// Lowers the read points of the quorum reads that the leader's reply covers.
    pub(crate) fn lower_quorum_reads(&mut self, request: u64, index: Index) {
        let covered = self.quorum_reads.waiting.iter_mut();
        for pending in covered.filter(|pending| pending.leader_request == Some(request)) {
            pending.index = pending.index.min(index);
        }
    }

    /// The leader is gone and will not reply.
    pub(crate) fn forget_leader_requests(&mut self) {
        for pending in &mut self.quorum_reads.waiting {
            pending.leader_request = None;
        }
    }

    /// Reads whose read point has been handed to the state machine.
    pub(crate) fn take_applied_quorum_reads(&mut self, applying: Index) -> Vec<(Ticket, Index)> {
        let ready = |pending: &mut PendingRead| pending.index <= applying;
        let ready = self.quorum_reads.waiting.extract_if(.., ready);
        ready
            .map(|pending| (pending.read.ticket, pending.index))
            .collect()
    }

    /// Asks voters that have not replied again, and gives up reads that took too long.
    pub(crate) fn retry_quorum_reads_if_due(&mut self) {
        if self.now < self.quorum_reads.due(self.now) {
            return;
        }
        self.cause = Cause::Timer(Timer::ReadMark);
        let (now, own) = (self.now, self.id());
        let late = |read: &mut WaitingRead| read.give_up <= now;
        let mut over: Vec<WaitingRead> = self.quorum_reads.queued.extract_if(.., late).collect();
        if let Some(round) = &mut self.quorum_reads.round {
            over.extend(round.reads.extract_if(.., late));
        }
        self.quorum_reads
            .round
            .take_if(|round| round.reads.is_empty());
        let pending = |pending: &mut PendingRead| pending.read.give_up <= now;
        let pending = self.quorum_reads.waiting.extract_if(.., pending);
        over.extend(pending.map(|pending| pending.read));
        for read in over {
            self.fail_read(read.ticket, Refusal::TimedOut);
        }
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
        let (request, members) = (round.request, &round.basis.members);
        let silent = |node: &NodeId| members.is_voter(*node) && !round.marks.contains_key(node);
        let silent = members.all().into_iter().filter(silent);
        for voter in silent.filter(|node| *node != own).collect::<Vec<_>>() {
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

    // -------------------------------------------------------------- the voter

    /// Reports how long the log is, at once and from memory, in any term: committed entries are in
    /// it.
    pub(crate) fn on_read_mark(&mut self, to: NodeId, request: u64) {
        // A node that knows no members may be a voter that lost its disk (trap M10).
        let Some(membership) = self.membership().map(|newest| newest.id) else {
            return self.ignore(to, IgnoreReason::NoMembership);
        };
        // Its log may end before what it helped to commit (trap L13).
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
