//! Inputs from timers, clients, storage and the state machine. Messages are handled in `raft`.
//!
//! An input only changes state. The next drain builds the outputs.

use crate::hash::StableHasher;
use crate::io::{Fence, ReadPath, Refusal};
use crate::payload::Payload;
use crate::raft::Raft;
use crate::state::State;
use crate::time::Time;
use crate::trace::{Cause, Event, Kind, Timer};
use crate::types::{Entry, EntryBody, HardState, Index, LogId, NodeId, Ticket, WriteSeq};
use std::hash::{Hash, Hasher};

impl Raft {
    /// Fires all timers that are due. Call it when [`deadline`](Raft::deadline) has passed. Calling
    /// it early is harmless.
    pub fn expire(&mut self, now: Time) {
        self.begin_input(now, Cause::Timer(Timer::Election));
        if self.fenced.is_some() {
            return;
        }

        // A leader checks its quorum, transfer, disk and heartbeat timers. `cause` labels the trace
        // events of each step.
        if matches!(self.state, State::Leader(_)) {
            if self.check_quorum_due().is_some_and(|due| now >= due) {
                self.cause = Cause::Timer(Timer::CheckQuorum);
                self.step_down_without_quorum();
            }
            if matches!(self.state, State::Leader(_)) {
                self.transfer_if_due();
                self.cause = Cause::Disk(self.durability.last_persisted);
                self.resign_if_disk_stalled();
            }
            self.heartbeat_if_due();
            if now >= self.membership_due() {
                // A joining or leaving member has timed out. The next `poll` handles that in
                // `advance_membership_change`, so only record the cause here.
                self.cause = Cause::Timer(Timer::Member);
            }
        } else if now >= self.election.due && self.is_due_after_grace() {
            self.on_election_timeout();
        }
        self.resend_votes_if_due();
        self.early_pre_vote_if_due();
        self.retry_reads_if_due();
        self.retry_quorum_reads_if_due();
    }

    /// Like [`expire`](Raft::expire), but starts no election: the node only forgets its leader. Use
    /// it while the host knows that this node must not lead, for example because its disk was
    /// restored from an old image.
    pub fn expire_without_election(&mut self, now: Time) {
        self.begin_input(now, Cause::Timer(Timer::Election));
        let is_due = now >= self.election.due.min(self.failover.due());
        if is_due && self.fenced.is_none() && !matches!(self.state, State::Leader(_)) {
            self.reset_election_timer();
            self.forget_leader();
        }
        self.expire(now);
    }

    /// Appends a command to the leader's log. The result arrives in exactly one
    /// [`Output::Settled`](crate::Output::Settled). See [Proposals](crate#proposals).
    ///
    /// # Errors
    /// Returns `NotLeader`, `Transferring`, `TooLarge`, `Overloaded` or `Fenced`. Nothing was
    /// appended, and the ticket can be reused.
    pub fn propose(&mut self, now: Time, ticket: Ticket, command: Payload) -> Result<(), Refusal> {
        self.begin_replication_input(now, Cause::Client(ticket));
        if self.fenced.is_some() {
            return Err(Refusal::Fenced);
        }
        let limits = self.config.limits;
        let term = self.hard_state.term;
        let next = self.log.last().index.following();
        let refusal = self.not_leader();
        let State::Leader(leading) = &mut self.state else {
            return Err(refusal);
        };
        if leading.transfer.is_some() {
            return Err(Refusal::Transferring);
        }
        if command.len() as u64 > limits.command_bytes {
            return Err(Refusal::TooLarge);
        }
        let Some(index) = next else {
            self.fence(Fence::Overflow);
            return Err(Refusal::Fenced);
        };
        let id = LogId { term, index };
        let entry = Entry {
            id,
            body: EntryBody::Command(command),
        };
        // The limit never rejects the only uncommitted entry, however large it is.
        let full = leading.uncommitted_bytes + entry.size() > limits.uncommitted_bytes;
        if full && leading.uncommitted_bytes > 0 {
            return Err(Refusal::Overloaded);
        }
        leading.uncommitted_bytes += entry.size();
        leading.pending_proposals.push_back((id.index, ticket));
        // Figure 2, Leaders: append a client's command to the local log.
        self.log.push(entry);
        self.trace(|_| Kind::AppendedCommand { ticket, id });
        Ok(())
    }

    /// Starts a linearizable [read](crate#reads). It ends in exactly one `ReadAt` or `ReadFailed`
    /// output, but not within a bounded time, so the host needs its own timeout.
    ///
    /// # Errors
    /// Returns `NotLeader` if `path` needs a leader that this node is not or does not know. Also
    /// returns `Overloaded`, `Disabled`, `UnknownMember` or `Fenced`.
    pub fn read(&mut self, now: Time, ticket: Ticket, path: ReadPath) -> Result<(), Refusal> {
        self.begin_input(now, Cause::Client(ticket));
        if self.fenced.is_some() {
            return Err(Refusal::Fenced);
        }
        self.queue_read(ticket, path)
    }

    /// Reports that all writes up to and including `seq` are durable.
    ///
    /// # Panics
    /// If no write with this number has been issued.
    pub fn persisted(&mut self, now: Time, seq: WriteSeq) {
        // `begin_replication_input` sets `must_build_outputs`. The end of this function clears it
        // again, unless this input or an earlier one can lead to an output.
        let has_earlier_input = self.must_build_outputs;
        let previous_commit = self.commit_index;
        self.begin_replication_input(now, Cause::Disk(seq));
        let previous_durable = self.durability.index;
        let latency = self.durability.oldest_write_latency(self.now);
        if self.fenced.is_some() || !self.durability.persisted(seq) {
            return;
        }
        let durable = self.durability.index;
        self.trace(|_| Kind::Persisted { seq, durable });
        self.track_synced(latency);
        self.reply_if_installed(previous_durable);
        self.on_hard_state_durable();
        let is_leader = matches!(self.state, State::Leader(_));
        if is_leader {
            self.advance_commit();
        }
        self.continue_compaction();
        // A leader's own write usually completes before any follower has replied. It then commits
        // nothing, so the next `poll` has nothing to do.
        let nothing_to_report =
            is_leader && self.commit_index == previous_commit && !self.has_unwritten();
        self.must_build_outputs = has_earlier_input || !nothing_to_report || self.needs_drain();
        self.assert_drain_not_needed();
    }

    /// Reports a failed write. The node halts, because it no longer knows what is on disk.
    pub fn persist_failed(&mut self, now: Time, seq: WriteSeq) {
        self.begin_input(now, Cause::Disk(seq));
        self.fence(Fence::Storage);
    }

    /// Halts a node that the host has found to have lost its data, for example because peers
    /// remember a different disk for its ID.
    pub fn forgot(&mut self, now: Time) {
        self.begin_input(now, Cause::Disk(self.durability.last_persisted));
        self.fence(Fence::Forgot);
    }

    /// Reports that the state machine has applied all entries up to and including `index`.
    ///
    /// # Panics
    /// If `index` is beyond the last `Apply` or `Install`.
    pub fn applied(&mut self, now: Time, index: Index) {
        let has_earlier_input = self.must_build_outputs;
        self.begin_replication_input(now, Cause::Applied(index));
        assert!(
            index <= self.last_delivered,
            "the host reported an index that no Apply or Install has delivered"
        );
        if index > self.last_applied {
            self.count_applied_bytes(index);
            self.last_applied = index;
            self.update_staleness();
        }
        if self.snapshot_due() {
            self.leave_steady_state();
        }
        // `begin_replication_input` has set `must_build_outputs`. This input is frequent and rarely
        // leads to an output, so clear the flag again if possible.
        self.must_build_outputs = has_earlier_input || self.needs_drain();
        self.assert_drain_not_needed();
    }

    /// Reports that the connection to a peer went up or down. This optional hint speeds up
    /// retransmission. `up` also cancels a [`peer_stopped`](Self::peer_stopped) hint.
    pub fn link(&mut self, now: Time, peer: NodeId, up: bool) {
        self.begin_input(now, Cause::Link(peer));
        if up {
            self.on_reconnect(peer);
        }
        let first = self.log.first();
        if let State::Leader(leading) = &mut self.state
            && let Some(progress) = leading.peers.get_mut(&peer)
        {
            if up {
                // A probe sent over the old connection may be lost, so allow another.
                progress.probe_in_flight = false;
            } else {
                // The requests in flight are probably lost, so resend from `matchIndex` on.
                progress.start_probing(progress.match_index.next(), first);
            }
        }
    }

    /// Fires a timer now. For tests and the playground; a server does not need it.
    pub fn fire(&mut self, now: Time, timer: Timer) {
        self.begin_input(now, Cause::Timer(timer));
        if self.fenced.is_some() {
            return;
        }
        match timer {
            Timer::Election if !matches!(self.state, State::Leader(_)) => {
                self.on_election_timeout();
            }
            Timer::Heartbeat => {
                if let State::Leader(leading) = &mut self.state {
                    leading.heartbeat.due = now;
                }
                self.heartbeat_if_due();
            }
            // A leader has no election timer, and the other timers cannot be fired manually.
            _ => {}
        }
    }

    /// When the host must call [`Raft::expire`] next.
    #[must_use]
    pub fn deadline(&self) -> Time {
        if self.fenced.is_some() {
            return Time::NEVER;
        }
        let role_deadline = match &self.state {
            State::Leader(leading) => {
                let check_quorum = self.check_quorum_due().unwrap_or(Time::NEVER);
                // A stalled disk starts a leadership transfer. Once one is running, its own time
                // limit applies instead.
                let disk_stall = self
                    .stalled_leader_deadline()
                    .filter(|_| leading.transfer.is_none());
                let disk_stall = disk_stall.unwrap_or(Time::NEVER);
                let membership_timeout = self.membership_due();
                leading
                    .heartbeat
                    .due
                    .min(check_quorum)
                    .min(disk_stall)
                    .min(membership_timeout)
            }
            _ => {
                let election = self.election.due.min(self.failover.due());
                election.min(self.resend_due())
            }
        };
        let reads = self.reads.retry_due().min(self.quorum_reads.due(self.now));
        role_deadline.min(reads).min(self.transfer_due())
    }

    /// Returns the entries `from..=to` of an `Apply`. They stay available until they are reported
    /// as applied.
    ///
    /// # Panics
    /// If the range is not in the log.
    #[inline]
    pub fn entries(
        &self,
        from: Index,
        to: Index,
    ) -> impl DoubleEndedIterator<Item = &Entry> + Clone {
        self.log.range(from, to)
    }

    /// Enables or disables [tracing](crate::trace). While it is on, call
    /// [`poll_event`](Raft::poll_event) regularly, because the queue is unbounded.
    pub fn listen(&mut self, on: bool) {
        self.tracer.listening = on;
        if !on {
            return self.tracer.events.clear();
        }
        if !self.tracer.boot_traced {
            self.tracer.boot_traced = true;
            self.trace_suspicion();
            let HardState { term, vote } = self.hard_state;
            self.trace(|raft| Kind::Booted {
                term,
                vote,
                last: raft.log.last(),
            });
        }
    }

    /// Returns the oldest pending trace event.
    pub fn poll_event(&mut self) -> Option<Event> {
        self.tracer.events.pop_front()
    }

    /// A platform-independent hash of the node's state, excluding timestamps.
    #[must_use]
    pub fn digest(&self) -> u64 {
        let mut hasher = StableHasher::new();
        self.hash(&mut hasher);
        hasher.finish()
    }
}
