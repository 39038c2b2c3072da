//! All inputs but messages: timers, clients, the disk, the state machine. Also what a host may
//! query.
//!
//! Each input only changes state (the contract is in `io`): it records time and cause and applies
//! the rules. The next drain builds the outputs. Messages arrive in `raft`.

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
    /// Fires every deadline that has passed. Calling it too early is harmless.
    pub fn expire(&mut self, now: Time) {
        self.enter(now, Cause::Timer(Timer::Election));
        if self.fenced.is_some() {
            return;
        }
        if matches!(self.state, State::Leader(_)) {
            if self.check_quorum_due().is_some_and(|due| now >= due) {
                self.cause = Cause::Timer(Timer::CheckQuorum);
                self.step_down_if_silent();
            }
            if matches!(self.state, State::Leader(_)) {
                self.transfer_if_due();
                self.cause = Cause::Disk(self.durability.done);
                self.retire_if_stalled();
            }
            self.heartbeat_if_due();
            if now >= self.membership_due() {
                // The next drain does the rest, see `reconfigure`.
                self.cause = Cause::Timer(Timer::Member);
            }
        } else if now >= self.election.due {
            self.on_election_timeout();
        }
        self.early_pre_vote_if_due();
        self.retry_reads_if_due();
        self.retry_quorum_reads_if_due();
    }

    /// Appends a command to the log. The ticket ends exactly once, in `Settled`.
    ///
    /// # Errors
    /// Not leader, leadership being transferred, too large, overloaded, fenced: nothing was done
    /// and the ticket is free.
    pub fn propose(&mut self, now: Time, ticket: Ticket, command: Payload) -> Result<(), Refusal> {
        self.enter_replication(now, Cause::Client(ticket));
        if self.fenced.is_some() {
            return Err(Refusal::Fenced);
        }
        let (limits, term) = (self.config.limits, self.hard_state.term);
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
        let full = leading.uncommitted + entry.size() > limits.uncommitted_bytes;
        if full && leading.uncommitted > 0 {
            return Err(Refusal::Overloaded);
        }
        leading.uncommitted += entry.size();
        leading.pending.push_back((id.index, ticket));
        self.log.push(entry);
        self.trace(|_| Kind::AppendedCommand { ticket, id });
        Ok(())
    }

    /// Asks for a read point. The ticket ends exactly once, in `ReadAt` or `ReadFailed`.
    ///
    /// # Errors
    /// Not leader (on the leader's path), no leader known, overloaded, switched off, fenced.
    pub fn read(&mut self, now: Time, ticket: Ticket, path: ReadPath) -> Result<(), Refusal> {
        self.enter(now, Cause::Client(ticket));
        if self.fenced.is_some() {
            return Err(Refusal::Fenced);
        }
        self.queue_read(ticket, path)
    }

    /// Every write up to `seq` is on disk.
    pub fn persisted(&mut self, now: Time, seq: WriteSeq) {
        let (undrained, commit) = (self.dirty, self.commit);
        self.enter_replication(now, Cause::Disk(seq));
        let before = self.durability.index;
        if self.fenced.is_some() || !self.durability.persisted(seq) {
            return;
        }
        let durable = self.durability.index;
        self.trace(|_| Kind::Persisted { seq, durable });
        self.answer_if_installed(before);
        self.on_hard_state_durable();
        let leads = matches!(self.state, State::Leader(_));
        if leads {
            self.advance_commit();
        }
        self.trim_step();
        // The leader's own disk usually reports first, and that alone commits nothing.
        let is_idle = leads && self.commit == commit && !self.has_unwritten();
        self.dirty = undrained || !is_idle || self.needs_drain();
        self.assert_drain_not_needed();
    }

    /// A write failed. The node stops, since it no longer knows what is on disk (trap D2).
    pub fn persist_failed(&mut self, now: Time, seq: WriteSeq) {
        self.enter(now, Cause::Disk(seq));
        self.fence(Fence::Storage);
    }

    /// Other nodes know this node with another disk, so it has lost votes and entries that it
    /// promised to keep. It stops (trap D9).
    pub fn forgot(&mut self, now: Time) {
        self.enter(now, Cause::Disk(self.durability.done));
        self.fence(Fence::Forgot);
    }

    /// The state machine has applied everything up to `index`.
    pub fn applied(&mut self, now: Time, index: Index) {
        let undrained = self.dirty;
        self.enter_replication(now, Cause::Applied(index));
        assert!(
            index <= self.applying,
            "only what was handed out can be applied"
        );
        if index > self.applied {
            self.count_applied(index);
            self.applied = index;
            self.note_applied();
        }
        if self.snapshot_due() {
            self.unsettle();
        }
        // There is one such report for each `Apply`, and usually nothing to drain after it.
        self.dirty = undrained || self.needs_drain();
        self.assert_drain_not_needed();
    }

    /// A hint about the connection to a peer. Down means that messages on the way are probably
    /// lost. Up also cancels a [`peer_stopped`](Self::peer_stopped) hint.
    pub fn link(&mut self, now: Time, peer: NodeId, up: bool) {
        self.enter(now, Cause::Link(peer));
        if up {
            self.on_reconnect(peer);
        }
        let first = self.log.first();
        if let State::Leader(leading) = &mut self.state
            && let Some(progress) = leading.peers.get_mut(&peer)
        {
            if up {
                progress.probe_in_flight = false;
            } else {
                progress.start_probing(progress.matched.next(), first);
            }
        }
    }

    /// Fires a timer now. For tests and the playground; a server does not need it.
    pub fn fire(&mut self, now: Time, timer: Timer) {
        self.enter(now, Cause::Timer(timer));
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
            // A leader has no election timer (trap E12), and the other timers fire by themselves.
            _ => {}
        }
    }

    /// When the host must call [`Raft::expire`] next.
    #[must_use]
    pub fn deadline(&self) -> Time {
        if self.fenced.is_some() {
            return Time::NEVER;
        }
        let own = match &self.state {
            State::Leader(leading) => {
                let quorum = self.check_quorum_due().unwrap_or(Time::NEVER);
                // During a transfer the limit of the transfer applies.
                let disk = self.retire_due().filter(|_| leading.transfer.is_none());
                let disk = disk.unwrap_or(Time::NEVER);
                let members = self.membership_due();
                leading.heartbeat.due.min(quorum).min(disk).min(members)
            }
            _ => self.election.due.min(self.failover.due()),
        };
        let reads = self.reads.retry_due().min(self.quorum_reads.due(self.now));
        own.min(reads).min(self.transfer_due())
    }

    /// Entries `from..=to`. They must be in the log: ask only for what `Apply` named.
    #[inline]
    pub fn entries(
        &self,
        from: Index,
        to: Index,
    ) -> impl DoubleEndedIterator<Item = &Entry> + Clone {
        self.log.range(from, to)
    }

    /// Switches the trace on or off. The first events after a start report what was on disk.
    pub fn listen(&mut self, on: bool) {
        self.tracer.listening = on;
        if !on {
            return self.tracer.events.clear();
        }
        if !std::mem::replace(&mut self.tracer.boot_traced, true) {
            self.trace_suspicion();
            let HardState { term, vote } = self.hard_state;
            self.trace(|raft| Kind::Booted {
                term,
                vote,
                last: raft.log.last(),
            });
        }
    }

    /// Next trace event, oldest first.
    pub fn poll_event(&mut self) -> Option<Event> {
        self.tracer.events.pop_front()
    }

    /// Hash of the whole state except times, the same on every platform.
    #[must_use]
    pub fn digest(&self) -> u64 {
        let mut hasher = StableHasher::new();
        self.hash(&mut hasher);
        hasher.finish()
    }
}
