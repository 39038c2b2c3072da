//! ReadIndex, on the leader and through followers (thesis 6.4).
//!
//! The read index is `max(commitIndex, index of the term's no-op)`. Waiting for the no-op, instead
//! of rejecting early reads, avoids a livelock across elections. The leader then confirms its
//! leadership with a heartbeat round that starts after the read arrived. Reads share rounds, so any
//! number of them cost one message per peer.

use crate::io::{Fence, ReadPath, Refusal};
use crate::message::Body;
use crate::quorum;
use crate::raft::Raft;
use crate::state::State;
use crate::time::Time;
use crate::trace::{Cause, FallBack, IgnoreReason, Kind, ReadProof, Timer};
use crate::types::{Index, NodeId, Round, Ticket};
use std::collections::VecDeque;

/// Who is waiting for a read index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Reader {
    /// A read of this node's own host.
    Local(Ticket),
    /// A follower's ReadIndex request, which stands for a batch of its reads.
    Remote { node: NodeId, request: u64 },
}

/// Reads that one heartbeat round confirms together.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Batch {
    pub round: Round,
    pub index: Index,
    pub readers: Vec<Reader>,
}

/// The reads that a leader has not confirmed yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct LeaderReads {
    /// Reads that came in since the last round started.
    pub queued: Vec<Reader>,
    /// Batches that wait for a quorum to echo their round, oldest first.
    pub awaiting_quorum: VecDeque<Batch>,
}

impl LeaderReads {
    /// Whether this reader is already queued or part of a batch.
    fn contains(&self, reader: Reader) -> bool {
        let mut batches = self.awaiting_quorum.iter();
        self.queued.contains(&reader) || batches.any(|batch| batch.readers.contains(&reader))
    }

    fn count(&self) -> usize {
        self.queued.len()
            + self
                .awaiting_quorum
                .iter()
                .map(|batch| batch.readers.len())
                .sum::<usize>()
    }
}

/// A follower's reads that need a read index from the leader. It also holds the confirmed and
/// failed reads of a node in any role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct FollowerReads {
    /// Reads that the next request will cover.
    pub queued: Vec<Ticket>,
    /// The request to the leader that is in flight.
    pub in_flight: Option<LeaderRequest>,
    /// The last request ID. It starts at a random value, so that a reply from before a restart
    /// cannot match a new request.
    pub last_request_id: u64,
    /// Reads with a known read index. Each is served once an `Apply` has reached that index.
    pub ready: Vec<ConfirmedRead>,
    /// Failed reads, reported at the next drain.
    pub failed: Vec<(Ticket, Refusal)>,
}

/// A read whose read index is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ConfirmedRead {
    pub ticket: Ticket,
    pub index: Index,
    /// For a lease read, when the lease expires.
    pub until: Option<Time>,
}

impl ConfirmedRead {
    fn new(ticket: Ticket, index: Index) -> ConfirmedRead {
        let until = None;
        ConfirmedRead {
            ticket,
            index,
            until,
        }
    }
}

/// A request to the leader for a read index.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct LeaderRequest {
    pub request: u64,
    pub tickets: Vec<Ticket>,
    pub retry_at: Time,
}

impl FollowerReads {
    pub fn retry_due(&self) -> Time {
        self.in_flight
            .as_ref()
            .map_or(Time::NEVER, |pending| pending.retry_at)
    }

    fn count(&self) -> usize {
        let pending = self
            .in_flight
            .as_ref()
            .map_or(0, |pending| pending.tickets.len());
        self.queued.len() + pending + self.ready.len()
    }
}

impl Raft {
    /// Accepts a read. A leader with a lease confirms it at once, and any other leader queues it
    /// for the next heartbeat round. A follower queues it for its next ReadIndex request.
    pub(crate) fn queue_read(&mut self, ticket: Ticket, path: ReadPath) -> Result<(), Refusal> {
        if path == ReadPath::Quorum {
            return self.queue_quorum_read(ticket);
        }
        let limit = self.config.limits.open_reads;
        let not_leader = self.not_leader();
        if self.reads.count() >= limit {
            return Err(Refusal::Overloaded);
        }
        if path == ReadPath::Lease && !self.config.switches.lease_reads {
            return Err(Refusal::Disabled);
        }
        let lease = self.lease_end().filter(|end| *end > self.now);
        match (&mut self.state, path) {
            (State::Leader(leading), ReadPath::Lease) if lease.is_some() => {
                let index = self.commit_index.max(leading.noop);
                let read = ConfirmedRead {
                    until: lease,
                    ..ConfirmedRead::new(ticket, index)
                };
                self.reads.ready.push(read);
            }
            (State::Leader(leading), _) => {
                if leading.reads.count() >= limit {
                    return Err(Refusal::Overloaded);
                }
                leading.reads.queued.push(Reader::Local(ticket));
            }
            (_, ReadPath::Leader | ReadPath::Lease) => return Err(not_leader),
            (_, ReadPath::Follower | ReadPath::Quorum) => {
                if self.leader.is_none() {
                    return Err(not_leader);
                }
                self.reads.queued.push(ticket);
            }
        }
        self.trace(|_| Kind::ReadQueued { ticket, path });
        if path == ReadPath::Lease {
            self.trace_lease_read(lease);
        }
        Ok(())
    }

    /// Traces whether the lease read that was just accepted is confirmed, or falls back to
    /// ReadIndex.
    fn trace_lease_read(&mut self, lease_end: Option<Time>) {
        self.trace(|raft| match lease_end {
            Some(until) => {
                let this_read = raft.reads.ready.last();
                Kind::ReadConfirmed {
                    proof: ReadProof::Lease { until },
                    index: this_read.map_or(Index(0), |read| read.index),
                    reads: 1,
                }
            }
            None => Kind::ReadFellBack {
                reads: 1,
                why: FallBack::NoLease,
            },
        });
    }

    /// Starts the heartbeat round that confirms leadership for the queued reads (thesis 6.4),
    /// unless one is in flight. It must run before `build_appends`, which sends the round's
    /// heartbeats.
    pub(crate) fn start_read_round(&mut self) {
        if !matches!(self.state, State::Leader(_)) {
            return;
        }
        if !self.quorum_reads.awaiting_apply.is_empty() {
            // Quorum reads whose index is slow to commit fall back to ReadIndex. On the leader they
            // join this round directly, without a request.
            self.ask_leader_for_quorum_reads(None);
        }
        let commit = self.commit_index;
        let State::Leader(leading) = &mut self.state else {
            return;
        };
        // Normally only one round for reads is in flight at a time. If heartbeats are about to be
        // sent anyway, another round costs no extra messages.
        let may_start = leading.reads.awaiting_quorum.is_empty() || leading.heartbeat_pending;
        if leading.reads.queued.is_empty() || !may_start {
            return;
        }
        let Some(round) = leading.round.next() else {
            return self.fence(Fence::Overflow);
        };
        // The reads get their read index now, and are confirmed once a quorum answers this round. A
        // new leader's commit index may be too low until its no-op commits, so the read index is
        // never below the no-op.
        leading.round = round;
        leading.lease.begin(round, self.now, &self.config.timing);
        let index = commit.max(leading.noop);
        let readers = std::mem::take(&mut leading.reads.queued);
        leading.reads.awaiting_quorum.push_back(Batch {
            round,
            index,
            readers,
        });
        self.confirm_reads();
    }

    /// Confirms every batch whose round a majority has echoed in this term.
    pub(crate) fn confirm_reads(&mut self) {
        let State::Leader(leading) = &mut self.state else {
            return;
        };
        if leading.reads.awaiting_quorum.is_empty() {
            return;
        }
        let Some(membership) = self.log.membership() else {
            return;
        };
        // The leader is not among its peers, and has seen every round.
        let echoed = |node: NodeId| match leading.peers.get(&node) {
            Some(peer) => peer.echoed.0,
            None => u64::MAX,
        };
        let round = Round(quorum::agreed(&membership.members, echoed));
        let mut confirmed = Vec::new();
        while leading
            .reads
            .awaiting_quorum
            .front()
            .is_some_and(|batch| batch.round <= round)
        {
            confirmed.extend(leading.reads.awaiting_quorum.pop_front());
        }
        for batch in confirmed {
            let round = batch.round;
            let index = batch.index;
            let reads = batch.readers.len();
            self.trace(|_| Kind::ReadConfirmed {
                proof: ReadProof::Round(round),
                index,
                reads,
            });
            for reader in batch.readers {
                match reader {
                    Reader::Local(ticket) => {
                        self.reads.ready.push(ConfirmedRead::new(ticket, index));
                    }
                    Reader::Remote { node, request } => {
                        self.send(
                            node,
                            Body::ReadIndexReply {
                                request,
                                index: Some(index),
                            },
                        );
                    }
                }
            }
        }
    }

    /// Queues a follower's ReadIndex request, or rejects it if this node is not the leader or is
    /// overloaded.
    pub(crate) fn on_read_index(&mut self, node: NodeId, request: u64) {
        let limit = self.config.limits.open_reads;
        let reader = Reader::Remote { node, request };
        if let State::Leader(leading) = &mut self.state {
            // A retransmission of a pending request needs no second reply.
            if leading.reads.contains(reader) {
                return;
            }
            if leading.reads.count() < limit {
                leading.reads.queued.push(reader);
                return;
            }
        }
        self.send(
            node,
            Body::ReadIndexReply {
                request,
                index: None,
            },
        );
    }

    /// Fails the unconfirmed reads on loss of leadership.
    pub(crate) fn fail_leader_reads(&mut self, reads: LeaderReads) {
        let batches = reads.awaiting_quorum.into_iter();
        for reader in batches.flat_map(|batch| batch.readers).chain(reads.queued) {
            match reader {
                Reader::Local(ticket) => self.fail_read(ticket, Refusal::LeaderLost),
                Reader::Remote { node, request } => {
                    self.send(
                        node,
                        Body::ReadIndexReply {
                            request,
                            index: None,
                        },
                    );
                }
            }
        }
    }

    /// Sends one ReadIndex request for all queued reads, unless one is in flight.
    pub(crate) fn request_read_index(&mut self) {
        let no_reads = self.reads.queued.is_empty() && self.quorum_reads.awaiting_apply.is_empty();
        if no_reads || self.reads.in_flight.is_some() {
            return;
        }
        let Some(leader) = self.leader.filter(|leader| *leader != self.id()) else {
            return;
        };
        let request = self.reads.last_request_id.wrapping_add(1);
        // Quorum reads whose index is slow to commit share this request as a fallback.
        let has_quorum_reads = self.ask_leader_for_quorum_reads(Some(request));
        if self.reads.queued.is_empty() && !has_quorum_reads {
            return;
        }
        self.reads.last_request_id = request;
        let retry_at = self.now + self.config.timing.heartbeat + self.config.timing.heartbeat;
        let tickets = std::mem::take(&mut self.reads.queued);
        self.reads.in_flight = Some(LeaderRequest {
            request,
            tickets,
            retry_at,
        });
        self.send(leader, Body::ReadIndex { request });
    }

    /// Retransmits the ReadIndex request with the same ID. All its reads arrived before the first
    /// attempt, so either reply is valid. With a new ID per attempt, reads would never finish on a
    /// link slower than the retry interval.
    pub(crate) fn retry_reads_if_due(&mut self) {
        if self.now < self.reads.retry_due() {
            return;
        }
        self.cause = Cause::Timer(Timer::ReadRetry);
        let retry_at = self.now + self.config.timing.heartbeat + self.config.timing.heartbeat;
        if let (Some(pending), Some(leader)) = (&mut self.reads.in_flight, self.leader) {
            pending.retry_at = retry_at;
            let request = pending.request;
            self.send(leader, Body::ReadIndex { request });
        }
    }

    /// Gives the reads of the pending ReadIndex request their read index.
    pub(crate) fn on_read_index_reply(&mut self, request: u64, index: Option<Index>) {
        // The leader was deposed or overloaded. The retry timer sends the request again.
        let Some(index) = index else {
            return;
        };
        let answered = |pending: &mut LeaderRequest| pending.request == request;
        let Some(pending) = self.reads.in_flight.take_if(answered) else {
            // The sender is needed only for the trace.
            let from = self.leader.unwrap_or_default();
            return self.ignore(from, IgnoreReason::TooLate);
        };
        self.reads.ready.extend(
            pending
                .tickets
                .into_iter()
                .map(|ticket| ConfirmedRead::new(ticket, index)),
        );
        self.apply_leader_read_index(request, index);
    }

    /// Fails the reads that depend on a leader that this node no longer follows.
    pub(crate) fn fail_follower_reads(&mut self, reason: Refusal) {
        let pending = self
            .reads
            .in_flight
            .take()
            .map_or_else(Vec::new, |pending| pending.tickets);
        self.forget_leader_requests();
        let queued = std::mem::take(&mut self.reads.queued);
        for ticket in pending.into_iter().chain(queued) {
            self.fail_read(ticket, reason);
        }
        // Reads that already have a read index can go on if that index is committed. The next
        // leader may never commit a higher index, so those reads fail. A halted (fenced) node fails
        // all of them.
        let commit = self.commit_index;
        for read in std::mem::take(&mut self.reads.ready) {
            if reason != Refusal::Fenced && read.index <= commit {
                self.reads.ready.push(read);
            } else {
                self.fail_read(read.ticket, reason);
            }
        }
    }

    pub(crate) fn fail_read(&mut self, ticket: Ticket, reason: Refusal) {
        self.reads.failed.push((ticket, reason));
        self.trace(|_| Kind::ReadFailed {
            ticket,
            why: reason,
        });
    }
}
