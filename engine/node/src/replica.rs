//! One member of one Raft group: the Raft core, the store, and the callers that wait for them.

mod admin;
mod applying;
mod compaction;
mod guard;
mod leases;
mod memory;
mod range;
mod reads;
mod snapshots;
mod sole_voter;
mod writes;

use crate::batching::Batcher;
use crate::freshness::PendingChanges;
use crate::host::{Accepted, Host, ReplicaOptions};
use crate::leases::LeaseDeadlines;
use crate::request::{ReadError, ReadPermit, ReplicaRequest, Reply};
use crate::retention::{Compactor, Retention};
use crate::settings::Settings;
use crate::waiting::{RequestState, Waiting};
pub use memory::MemoryUsage;
use raftwerk_core::trace::{Event, Role, Timer};
use raftwerk_core::{
    Index, Lane, LogId, Message, Output, Raft, SnapshotMeta, Span, Streamed, Ticket, Time, WriteSeq,
};
use raftwerk_kv::Store;
use raftwerk_wire::ids::ReplicaId;
use raftwerk_wire::ranges::MAIN_GROUP;
use std::collections::VecDeque;
use std::sync::Arc;

/// An event for a replica, other than a request.
#[derive(Clone, Debug)]
pub enum ReplicaInput {
    /// A message of a peer has arrived.
    Message(Message),
    /// [`Replica::timer`] is due.
    Deadline,
    /// Fire this timer now, although it is not due.
    Fire(Timer),
    /// The connection to a peer went up (true) or down.
    Link(ReplicaId, bool),
    /// A peer's process has probably stopped. See [`Raft::peer_stopped`].
    PeerStopped(ReplicaId),
    /// Data from or to a peer is still in transit. See [`Raft::peer_transmitting`].
    PeerTransmitting(ReplicaId),
    /// This process has not run for this long. See [`Raft::resumed`].
    Resumed(Span),
    /// Every write up to this one is on disk.
    Persisted(WriteSeq),
    /// This write has failed.
    PersistFailed(WriteSeq),
    /// The disk has become full. A snapshot may free some space.
    DiskFull,
    /// This group's log pins too many old WAL files, which a snapshot would free.
    LogBlocksCleanup,
    /// Peers know this node with a different disk, so it has lost its data.
    DataLost,
    /// The snapshot that the replica began is on disk.
    SnapshotTaken(SnapshotMeta),
    /// That snapshot could not be written.
    SnapshotFailed,
    /// The current snapshot is unreadable, so a new one is needed.
    SnapshotCorrupt,
    /// A snapshot that was received in this replication session (`Lane`) is verified and on disk.
    Staged(Lane, SnapshotMeta),
    /// A snapshot was sent to a peer, or cannot be.
    Streamed(ReplicaId, Lane, Streamed),
}

/// Why a replica has halted permanently, before an entry took effect (see
/// [`raftwerk_wire::entries`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Halt {
    /// This entry fails its checksum.
    Corrupt(LogId),
    /// This entry is intact, but this version cannot read it.
    Unreadable(LogId),
}

/// One member of one Raft group. `C` is whatever the driver needs to deliver a reply to a caller.
///
/// Its [`Node`](crate::Node) drives it. Drivers construct it, and afterwards can only read it.
#[derive(Clone, Debug)]
pub struct Replica<C> {
    options: ReplicaOptions,
    raft: Raft,
    store: Store,
    applied: Index,
    /// The last committed index that the core has released for applying.
    applicable: Index,
    /// The core identifies each request by a ticket. This is the number of the latest ticket.
    last_ticket: u64,
    batcher: Batcher<(ReplicaRequest, C)>,
    waiting: Waiting<C>,
    /// Committed writes that the store has yet to apply, in the order of the log.
    committed: VecDeque<(Index, Ticket)>,
    /// Requests that complete once an index is applied, in ticket order.
    awaiting_apply: Vec<(Ticket, Index)>,
    /// Lease renewals that cannot be acknowledged until another entry commits, as (caller, lease
    /// ID, permit).
    waiting_renewals: Vec<(C, i64, ReadPermit)>,
    /// When those were last retried, and [`LeaseDeadlines::changed_at`] at that time.
    renewals_retried: (Time, u64),
    /// How many of them that retry has not reached yet.
    renewals_to_retry: usize,
    replies: VecDeque<(C, Reply)>,
    /// At the leader: the unapplied entries that may change who is allowed to modify a lease.
    pending_changes: PendingChanges,
    /// Lease deadlines.
    pub(crate) leases: LeaseDeadlines,
    /// While the store lags: the time up to which leases may expire, and the index that must be
    /// applied first. See `expiry_cutoff`.
    expiry_check: Option<(Time, Index)>,
    pending_transfer: Option<admin::PendingTransfer<C>>,
    compactor: Compactor,
    /// The log index of the last compaction that this leader proposed.
    compaction_index: Index,
    /// The configured retention, reduced to this replica's share of the node's memory.
    retention: Option<Retention>,
    /// The share of that memory for compacted events that a watch has not read yet.
    watch_bytes: u64,
    /// The snapshot threshold when memory is plentiful.
    configured_snapshot_bytes: u64,
    sent: applying::LastSent,
    snapshots: snapshots::SnapshotState,
    sole_voter: sole_voter::SoleVoter,
    /// In `main`: the applied settings, which determine which commands are admitted.
    settings: Option<Arc<Settings>>,
    /// A range replica pauses at this time, unless `main` confirms the range map again first.
    confirmed_until: Time,
    /// The store has not caught up with its state before the restart.
    starting: bool,
    halted: Option<Halt>,
}

impl<C> Replica<C> {
    /// Wraps a freshly booted core and the store from its snapshot.
    #[must_use]
    pub fn new(raft: Raft, store: Store, options: ReplicaOptions) -> Replica<C> {
        let snapshot = raft.view().snapshot();
        let last = snapshot.map_or(LogId::new(0, 0), |meta| meta.last);
        let applied = last.index;
        let mut leases = LeaseDeadlines::default();
        leases.load(last);
        Replica {
            options,
            retention: options.retention,
            watch_bytes: u64::MAX,
            configured_snapshot_bytes: raft.view().config().limits.snapshot_bytes,
            raft,
            store,
            applied,
            applicable: applied,
            last_ticket: options.last_ticket,
            batcher: Batcher::new(),
            waiting: Waiting::new(),
            committed: VecDeque::new(),
            awaiting_apply: Vec::new(),
            waiting_renewals: Vec::new(),
            renewals_to_retry: 0,
            renewals_retried: (Time(0), 0),
            replies: VecDeque::new(),
            pending_changes: PendingChanges::default(),
            leases,
            expiry_check: None,
            pending_transfer: None,
            compactor: Compactor::default(),
            compaction_index: Index(0),
            sent: applying::LastSent::default(),
            snapshots: snapshots::SnapshotState::default(),
            sole_voter: sole_voter::SoleVoter::default(),
            settings: None,
            // A replica that needs a confirmed range map starts paused, and others never pause.
            confirmed_until: if options.needs_confirmed_map {
                Time(0)
            } else {
                Time::NEVER
            },
            starting: options.starting,
            halted: None,
        }
    }

    /// Enables tracking of the settings in the store. Only the replica of `main` does this.
    pub fn track_settings(&mut self) {
        self.settings = Some(Arc::new(Settings::of(&self.store)));
    }

    // Input.

    /// Handles an input.
    pub(crate) fn input(&mut self, now: Time, input: ReplicaInput) {
        match input {
            ReplicaInput::Message(message) => {
                self.note_newer_log(&message);
                if !self.is_paused(now) {
                    self.raft.receive(now, message);
                }
            }
            ReplicaInput::Deadline => self.fire_due_timers(now),
            ReplicaInput::Fire(Timer::Election) if !self.may_campaign(now) => {}
            ReplicaInput::Fire(timer) => self.raft.fire(now, timer),
            ReplicaInput::Link(peer, up) => self.raft.link(now, peer, up),
            ReplicaInput::PeerStopped(peer) => self.raft.peer_stopped(now, peer),
            // A paused range replica drops the messages that the hint announces.
            ReplicaInput::PeerTransmitting(_) if self.is_paused(now) => {}
            ReplicaInput::PeerTransmitting(peer) => self.raft.peer_transmitting(now, peer),
            ReplicaInput::Resumed(pause) => {
                self.raft.resumed(now, pause);
                self.leases.on_resumed(now, pause);
                self.sole_voter.on_resumed(pause);
            }
            ReplicaInput::Persisted(seq) => self.raft.persisted(now, seq),
            ReplicaInput::PersistFailed(seq) => self.raft.persist_failed(now, seq),
            ReplicaInput::DiskFull | ReplicaInput::LogBlocksCleanup => {
                self.snapshot_if_it_frees_space()
            }
            // The core stops voting and leading for good.
            ReplicaInput::DataLost => {
                // The store will never catch up, and a backup must not wait for that.
                self.starting = false;
                self.raft.forgot(now);
            }
            ReplicaInput::SnapshotTaken(meta) => {
                self.snapshots.in_progress = false;
                self.raft.snapshotted(now, meta);
            }
            ReplicaInput::SnapshotFailed => self.snapshots.failed(now),
            ReplicaInput::SnapshotCorrupt => self.snapshots.wanted = true,
            ReplicaInput::Staged(lane, meta) => self.raft.staged(now, lane, meta),
            ReplicaInput::Streamed(to, lane, outcome) => self.raft.streamed(now, to, lane, outcome),
        }
    }

    /// Fires the core's due timers. A range's heartbeat fires a little early, so that all ranges on
    /// this node send their heartbeats together.
    fn fire_due_timers(&mut self, now: Time) {
        self.campaign_alone_if_due(now);
        let is_heartbeat_due = now >= self.aligned_heartbeat();
        if is_heartbeat_due {
            self.raft.fire(now, Timer::Heartbeat);
        }
        if !self.may_campaign(now) {
            return self.raft.expire_without_election(now);
        }
        // After an early heartbeat, call the core again only if another timer is due.
        if !is_heartbeat_due || now >= self.raft.deadline() {
            self.raft.expire(now);
        }
    }

    /// Accepts a request. Its reply may be ready immediately.
    pub(crate) fn request(
        &mut self,
        now: Time,
        request: ReplicaRequest,
        caller: C,
        host: &mut impl Host,
    ) {
        match request.unguarded() {
            ReplicaRequest::Write(_) if self.has_own_batch() => self.batcher.add((request, caller)),
            // A leadership transfer must not overtake batched writes, which would then be rejected.
            ReplicaRequest::Admin(_) if self.has_own_batch() => {
                self.batcher.add_urgent((request, caller));
            }
            _ => self.begin(now, request, caller, host),
        }
    }

    /// Call after a batch of inputs. Proposes the batched writes, lease expiries and compaction
    /// that are due.
    pub(crate) fn advance(&mut self, now: Time, host: &mut impl Host) {
        if self.has_own_batch() {
            self.batcher.decide(self.is_replicating(), now);
            while let Some((request, caller)) = self.batcher.pop() {
                self.begin(now, request, caller, host);
            }
        }
        self.tick_leases(now);
        self.leases.continue_passes(&self.store, now);
        self.expire_leases(now, host);
        self.compact(now, host);
        self.evict_log();
    }

    fn begin(&mut self, now: Time, request: ReplicaRequest, caller: C, host: &mut impl Host) {
        match request {
            ReplicaRequest::Write(command) => self.write(now, command, caller, host),
            // A read without a `path` is a stale read, which needs no confirmation.
            ReplicaRequest::Read { path, subject } => match path {
                Some(path) => self.read(now, path, subject, caller, host),
                None => self.read_stale(now, subject, caller),
            },
            ReplicaRequest::Admin(kind) => self.handle_admin(now, kind, caller, host),
            ReplicaRequest::Guarded(guard, request) => {
                match self.guard_rejection(now, &guard, &request) {
                    Some(reply) => self.reply(caller, reply),
                    None => self.begin(now, *request, caller, host),
                }
            }
        }
    }

    // Output.

    /// The core's next output, after the replica has processed it.
    ///
    /// The driver performs `Write`, `Send`, `Stream`, `Discard` and `Install`. The others are
    /// notifications for logs and checks.
    pub(crate) fn poll(&mut self) -> Option<Output> {
        if self.halted.is_some() {
            return None;
        }
        let mut output = self.raft.poll()?;
        if let Output::Send(message) = &mut output {
            self.admit_lost_entries(message);
        }
        match &output {
            Output::Send(message) => {
                if let Some(entry) = self.sent.corrupt_retransmission(message) {
                    self.halted = Some(Halt::Corrupt(entry));
                    return None;
                }
            }
            Output::Apply { to, .. } => self.applicable = *to,
            Output::Install { meta } => {
                self.applicable = meta.last.index;
                self.snapshots.installing = Some(meta.last);
            }
            // A ticket is the number under which the core accepted a request.
            Output::Settled { ticket, outcome } => self.on_settled(*ticket, *outcome),
            Output::ReadAt {
                ticket,
                index,
                until,
            } => self.on_read_confirmed(*ticket, *index, *until),
            Output::ReadFailed { ticket, why } => {
                self.finish(*ticket, Reply::Read(Err(ReadError::Rejected(*why))));
            }
            Output::Leader { .. } => self.sent.clear(),
            Output::TakeSnapshot { at_least } => self.on_snapshot_requested(*at_least),
            Output::Write(_)
            | Output::Stream { .. }
            | Output::Discard { .. }
            | Output::Members { .. }
            | Output::Removed
            | Output::Trusted
            | Output::Fenced(_) => {}
        }
        Some(output)
    }

    /// Completes the requests whose index is applied. Returns true if the core has new work, in
    /// which case call [`poll`](Self::poll) again.
    ///
    /// Read `now` from the clock after the store last changed. The process may have been paused,
    /// and the leader lease may have expired.
    pub(crate) fn serve(&mut self, now: Time, host: &mut impl Host) -> bool {
        if self.halted.is_some() {
            return false;
        }
        self.tick_leases(now);
        self.retry_waiting_renewals(now);
        let last_ticket = self.last_ticket;
        let mut awaiting = std::mem::take(&mut self.awaiting_apply);
        awaiting.retain(|(ticket, index)| {
            let reached = *index <= self.applied;
            if reached && let Some((caller, state)) = self.waiting.remove(*ticket) {
                self.serve_one(now, caller, state, host);
            }
            !reached
        });
        self.awaiting_apply = awaiting;
        self.checkpoint_renewals(now, host);
        self.resume_transfer(now, host);
        // A new ticket means that the core has accepted a request, such as a repeated read.
        self.last_ticket > last_ticket
    }

    /// Replies to a read or write whose log index has been applied.
    fn serve_one(&mut self, now: Time, caller: C, state: RequestState, host: &mut impl Host) {
        match state {
            RequestState::Confirmed {
                subject,
                index,
                lease,
            } => {
                let age = None;
                self.serve_read(now, subject, ReadPermit { index, lease, age }, caller, host);
            }
            RequestState::Applied(outcome) => self.reply(caller, Reply::Write(outcome)),
            // A snapshot skipped the write's entry, so its result is unknown here.
            _ => self.reply(caller, Reply::Write(crate::request::WriteOutcome::Unknown)),
        }
    }

    /// The next reply. Drain all replies before the store changes again: see [`ReadPermit`].
    pub(crate) fn poll_reply(&mut self) -> Option<(C, Reply)> {
        self.replies.pop_front()
    }

    /// The next trace event of the core.
    pub(crate) fn poll_event(&mut self) -> Option<Event> {
        self.raft.poll_event()
    }

    // Accessors.

    /// When the replica must run next.
    #[must_use]
    pub fn deadline(&self) -> Time {
        if self.halted.is_none() && (self.leases.is_in_pass() || self.renewals_to_retry > 0) {
            return Time(0);
        }
        self.timer().min(self.batcher.deadline())
    }

    /// When to send [`ReplicaInput::Deadline`]. Sending it earlier is harmless but wasteful.
    #[must_use]
    pub fn timer(&self) -> Time {
        let due = self.raft.deadline().min(self.aligned_heartbeat());
        due.min(self.sole_voter.deadline())
    }

    /// Whether this replica leads and has uncommitted entries.
    pub(crate) fn is_replicating(&self) -> bool {
        let view = self.raft.view();
        view.role() == Role::Leader && view.commit() < view.last().index
    }

    fn has_own_batch(&self) -> bool {
        self.options.batch_writes && self.options.group == MAIN_GROUP
    }

    /// Whether the node batches this replica's writes together with those of its other ranges. A
    /// follower's writes skip the batch, because it only rejects them.
    pub(crate) fn shares_batches(&self) -> bool {
        self.options.batch_writes
            && self.options.group != MAIN_GROUP
            && self.raft.view().role() == Role::Leader
    }

    /// The core.
    #[must_use]
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The store.
    #[must_use]
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The applied settings, if this replica [tracks them](Self::track_settings).
    #[must_use]
    pub fn settings(&self) -> Option<&Arc<Settings>> {
        self.settings.as_ref()
    }

    /// Why the replica has halted, if it has. It then sends, applies and serves nothing.
    #[must_use]
    pub fn halted(&self) -> Option<Halt> {
        self.halted
    }

    /// The callers whose requests the core has accepted, oldest first.
    pub fn waiting(&self) -> impl Iterator<Item = (Ticket, &C, &RequestState)> {
        self.waiting.iter()
    }

    /// The number of [`waiting`](Self::waiting) callers.
    #[must_use]
    pub fn waiting_count(&self) -> usize {
        self.waiting.len()
    }

    /// The number of the last ticket that the core has accepted.
    #[must_use]
    pub fn last_ticket(&self) -> u64 {
        self.last_ticket
    }

    // Tickets.

    /// The number (ticket) under which the next request is submitted to the core.
    fn next_ticket(&self) -> Ticket {
        Ticket(self.last_ticket + 1)
    }

    /// Call after the core has accepted a request with the next ticket. Consumes and returns that
    /// ticket, and notifies the host.
    fn on_accepted(&mut self, kind: Accepted, host: &mut impl Host) -> Ticket {
        let ticket = self.next_ticket();
        self.last_ticket = ticket.0;
        host.accepted(&self.raft, ticket, kind);
        ticket
    }

    /// Schedules a request to complete once `index` is applied.
    fn complete_at(&mut self, ticket: Ticket, index: Index) {
        let position = self
            .awaiting_apply
            .partition_point(|(other, _)| *other < ticket);
        self.awaiting_apply.insert(position, (ticket, index));
    }

    fn finish(&mut self, ticket: Ticket, reply: Reply) {
        if let Some((caller, _)) = self.waiting.remove(ticket) {
            self.reply(caller, reply);
        }
    }

    fn reply(&mut self, caller: C, reply: Reply) {
        self.replies.push_back((caller, reply));
    }
}

#[cfg(test)]
mod tests;
