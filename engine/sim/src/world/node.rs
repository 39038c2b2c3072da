//! A replica's simulated host: a clock and a disk around the `Node` of `raftwerk_node`.
//!
//! The host drives the node as the server does. It drains all outputs after its inputs, performs
//! writes in order, and applies entries in batches that take time. Only the disk survives a crash:
//! the store is rebuilt from the active snapshot and the log after it.

mod access;
mod apply_limit;
mod applying;
mod clients;
mod snapshots;

use crate::base::cause::{NO_CAUSE, TraceEventId};
use crate::base::fault_counts::{Class, FaultCounts};
use crate::base::queue::NEVER;
use crate::base::rng::{Purpose, Stream};
use crate::base::setup::{DiskModel, HostModel, Setup};
use crate::hardware::clock::Clock;
use crate::hardware::disk::{Disk, SyncResult};
use crate::hardware::network::Envelope;
use crate::hardware::snapshot::Snapshot;
use crate::world::checks::NodeSummary;
use crate::world::node_events::HostState;
pub(crate) use access::{NodeMut, NodeRef};
use clients::SimReplica;
pub(crate) use clients::{Caller, Process};
use raftwerk_core::{BootError, Durable, Raft, Span, Time};
use raftwerk_kv::{DecodeError, Store};
use raftwerk_node::node::{Input as NodeInput, MAIN};
use raftwerk_node::{Replica, ReplicaOptions, Retention};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::view::NodeCondition;
pub(crate) use snapshots::{ChunkOutcome, Snapshots, StreamStart, StreamStep};
use std::collections::VecDeque;
use std::fmt;
use std::hash::{Hash, Hasher};

pub(crate) use apply_limit::ApplyLimiter;
use std::sync::Arc;

/// Maximum number of messages queued for a frozen or busy node. More are lost, as in a full socket
/// buffer.
pub(crate) const MAX_INBOX: usize = 1_024;

/// Whether the node exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Presence {
    /// The node may be down, but it has its disk.
    Present,
    /// An unused node ID, which a machine takes over when its disk is wiped.
    Spare,
    /// Its disk was wiped: it never returns under this id.
    Wiped,
}

/// A replica's lifecycle stage on its machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The range map lists it, but its machine has not created it yet.
    Planned,
    /// It has a log but does not run.
    Created,
    Started,
    Destroyed,
}

/// Why a replica cannot start from its disk. Either is a bug, because injected corruption is
/// detected and repaired before these steps.
#[derive(Debug)]
pub(crate) enum StartError {
    Snapshot(DecodeError),
    Boot(BootError),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Snapshot(err) => write!(f, "cannot load its snapshot: {err}"),
            Self::Boot(err) => write!(f, "cannot start: {err}"),
        }
    }
}

/// The simulated disk, clock and inbox of one Raft replica. The replica itself lives in the server
/// process of its machine; [`NodeRef`] pairs the two.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    /// The replica's ID within its Raft group.
    pub id: u64,
    pub condition: NodeCondition,
    pub presence: Presence,
    /// The clock that supplies the core's time.
    pub clock: Clock,
    /// The ID of the computer that it runs on. In group 0 (`main`), this equals `id`.
    pub machine_id: NodeId,
    /// The number of its Raft group.
    pub group: GroupId,
    pub stage: Stage,
    /// Open watches and the apply budget, if the node runs with the server's options.
    pub host_state: Option<Box<HostState>>,
    pub disk: Disk,
    /// The last index of the current apply batch, and its completion time.
    apply_batch_end: u64,
    apply_at: u64,
    /// The last request ID (*ticket*) issued before the latest crash, so that IDs are never reused.
    last_ticket: u64,
    /// Messages that arrived while it was frozen or busy.
    pub inbox: VecDeque<Envelope>,
    /// The end of the busy period, during which the host processes no input.
    pub busy_until: Option<u64>,
    /// With adaptive timeouts, the local time at which a frozen node was paused.
    pub frozen_at: Option<Time>,
    /// Snapshots being written, sent or received.
    pub snapshots: Snapshots,
    /// A received snapshot that the state machine must load next.
    loading: Option<Arc<Snapshot>>,
    /// The core's role, term and indexes after the previous input. The checks compare the next
    /// state with them.
    pub summary: NodeSummary,
    /// For tracing: the core's last known deadline, and the ID of the trace event that set it.
    pub timer: Time,
    pub timer_cause: TraceEventId,
    /// The ID of the node's last trace event; 0 if unknown.
    pub last_event: u64,
    /// The ID of the trace event that emitted the current apply batch.
    pub apply_cause: TraceEventId,
    /// When the running sync ends, unless the disk is stalled.
    sync_at: u64,
    /// The minimum and maximum fsync latency, if they differ from the setup's.
    pub sync_latency: Option<(u64, u64)>,
    /// The disk completes no writes.
    pub stalled: bool,
    /// An injected fault makes the next fsync fail.
    pub fails_next_write: bool,
    /// Whether a write has failed since the node last started.
    pub has_failed_write: bool,
    /// The active snapshot cannot be loaded, so the node must restart.
    pub has_unloadable_snapshot: bool,
    boot_rng: Stream,
    sync_rng: Stream,
    crash_rng: Stream,
    apply_rng: Stream,
    pub busy_rng: Stream,
    /// Counts of the faults injected into this host.
    pub injected: FaultCounts,
    /// The deliberate bug that mutation testing has enabled on this host.
    #[cfg(feature = "mutants")]
    pub host_mutant: Option<crate::base::setup::HostMutant>,
}

impl Node {
    /// A node with a new disk that is not running yet.
    pub fn new(setup: &Setup, id: u64) -> Node {
        let stream = |purpose| Stream::new(setup.seed, purpose, id);
        let is_initial_member = setup.initial_members().contains(ReplicaId(id));
        let (presence, durable) = if is_initial_member {
            (Presence::Present, setup.initial_disk())
        } else {
            (Presence::Spare, Durable::default())
        };
        Node {
            id,
            condition: NodeCondition::Crashed,
            presence,
            clock: Clock::starting_at(setup.created_at),
            machine_id: NodeId(id),
            group: MAIN,
            stage: Stage::Started,
            host_state: None,
            disk: Disk::new(durable).with_volatile_cache(setup.disk.volatile_syncs),
            apply_batch_end: 0,
            apply_at: NEVER,
            last_ticket: 0,
            inbox: VecDeque::new(),
            busy_until: None,
            frozen_at: None,
            snapshots: Snapshots::new(stream(Purpose::Snapshot)),
            loading: None,
            summary: NodeSummary::default(),
            timer: Time::NEVER,
            timer_cause: NO_CAUSE,
            last_event: 0,
            apply_cause: NO_CAUSE,
            sync_at: NEVER,
            sync_latency: None,
            stalled: false,
            fails_next_write: false,
            has_failed_write: false,
            has_unloadable_snapshot: false,
            injected: FaultCounts::default(),
            #[cfg(feature = "mutants")]
            host_mutant: setup.host_mutant,
            boot_rng: stream(Purpose::Boot),
            sync_rng: stream(Purpose::Disk),
            crash_rng: stream(Purpose::Tear),
            apply_rng: stream(Purpose::Apply),
            busy_rng: stream(Purpose::Busy),
        }
    }

    /// Discards all volatile state. `model` decides which unsynced writes survive.
    fn power_off(&mut self, model: &DiskModel) {
        self.condition = NodeCondition::Crashed;
        self.apply_batch_end = 0;
        self.apply_at = NEVER;
        // Crash the snapshot files before the disk. A disk that loses its volatile cache returns to
        // an earlier state, which must also undo any snapshot that survives here.
        self.snapshots
            .crash(&mut self.disk, model, &mut self.crash_rng);
        self.disk.crash(model, &mut self.crash_rng);
        self.inbox.clear();
        self.busy_until = None;
        self.frozen_at = None;
        self.loading = None;
        self.sync_at = NEVER;
        self.has_failed_write = false;
        self.has_unloadable_snapshot = false;
    }

    /// Draws the random numbers that a start and an immediate crash would draw, without starting.
    ///
    /// In a sharded cluster, a replica can be planned long before it starts. When its Raft group is
    /// replayed without the rest of the cluster, the replay imitates that by starting the node and
    /// crashing it at once. The original run calls this function instead, so that the node's later
    /// random numbers are the same in both.
    pub fn draw_as_if_started_and_crashed(&mut self, model: &DiskModel) {
        // A start draws the core's seed.
        self.boot_rng.bits();
        self.power_off(model);
    }

    /// The replica's options: the defaults or, with `setup.as_server`, those of the real server.
    fn options(&self, setup: &Setup, now: u64) -> ReplicaOptions {
        let options = if setup.as_server {
            // Keep little MVCC history, because runs are short and values small. The time limit
            // differs between members, as it may in a real cluster. The size limit varies with the
            // seed, from 1 to 128 kB.
            let time = Some(Span::millis(100 * self.id));
            let bytes = 1_000 << (setup.seed % 8);
            ReplicaOptions {
                retention: Some(Retention {
                    time,
                    spared_bytes: 0,
                    bytes,
                    // No limit on the combined size of keys and history.
                    ceiling: u64::MAX,
                }),
                ..ReplicaOptions::server()
            }
        } else {
            ReplicaOptions::default()
        };
        ReplicaOptions {
            node: self.machine_id,
            group: setup.group,
            // In runs that migrate keys between Raft groups, a replica pauses unless its node has
            // recently confirmed that its routing table is current. `main` is exempt, because it is
            // the group that stores that table.
            needs_confirmed_map: setup.has_migrations && setup.group != MAIN,
            last_ticket: self.last_ticket,
            // `starting` means that the store has not yet caught up with its state from before a
            // restart. Any start after time 0 may be a restart.
            starting: setup.as_server && now > 0,
            ..options
        }
    }

    /// The local time at a simulation time.
    pub fn time(&self, now: u64) -> Time {
        self.clock.at(now)
    }

    /// Replaces the disk, losing all durable state.
    pub fn wipe(&mut self, durable: Durable) {
        let injected = self.disk.injected;
        self.disk = Disk::new(durable);
        self.disk.injected = injected;
        self.snapshots = Snapshots::new(self.snapshots.rng());
    }

    /// Like `wipe`, but keeps a copy of the old contents for the durability checks, because the
    /// entries that this node has acknowledged still count toward the quorums of past commits.
    pub fn wipe_keeping_copy(&mut self, durable: Durable) {
        let mut copies = std::mem::take(&mut self.disk.corruption.copies_before_loss);
        copies.push(Arc::new(self.disk.device().clone()));
        self.wipe(durable);
        self.disk.corruption.copies_before_loss = copies;
    }

    /// Whether the node exists, running or not.
    pub fn is_present(&self) -> bool {
        self.presence == Presence::Present
    }

    /// Whether a sync is running.
    pub fn is_syncing(&self) -> bool {
        self.sync_at != NEVER
    }

    /// When the running sync ends.
    pub fn sync_due(&self) -> u64 {
        if self.stalled { NEVER } else { self.sync_at }
    }

    /// When the write of the node's own snapshot completes.
    pub fn snapshot_write_due(&self) -> u64 {
        if self.stalled {
            NEVER
        } else {
            self.snapshots.write_done_at()
        }
    }

    /// When the fsync of a received snapshot completes.
    pub fn snapshot_sync_due(&self) -> u64 {
        if self.stalled {
            NEVER
        } else {
            self.snapshots.sync_done_at()
        }
    }

    /// Syncs the waiting writes, if the disk is idle.
    pub fn start_sync(&mut self, now: u64, model: &DiskModel) {
        if self.disk.wants_sync() {
            self.disk.start_sync();
            let usual = (model.sync_min, model.sync_max);
            let (min, max) = self.sync_latency.unwrap_or(usual);
            self.sync_at = now + self.sync_rng.within(min, max);
        }
    }

    /// Completes the running sync, or fails it if the disk is full.
    pub fn finish_sync(&mut self) -> Option<SyncResult> {
        self.sync_at = NEVER;
        let synced = self.disk.finish_sync();
        let failed = synced.is_some_and(|synced| synced.failed);
        self.injected.count_if(Class::NoSpace, failed);
        self.has_failed_write |= failed;
        synced
    }

    /// Fails the running sync: some of its writes are on disk, the others are lost.
    pub fn fail_sync(&mut self) -> Option<SyncResult> {
        self.sync_at = NEVER;
        self.fails_next_write = false;
        self.has_failed_write = true;
        self.disk.fail_sync(&mut self.crash_rng)
    }

    /// Starts a busy period at random, unless one is in progress, and returns whether the host is
    /// busy. Inputs then wait until the period has ended and the host has processed its backlog.
    pub fn draw_is_busy(&mut self, now: u64, model: &HostModel) -> bool {
        if self.busy_until.is_none() && self.busy_rng.chance(model.busy_per_million) {
            self.injected.count(Class::BusyHost);
            self.busy_until = Some(now + self.busy_rng.within(1, model.busy_max));
        }
        self.busy_until.is_some()
    }
}

impl NodeMut<'_> {
    /// Recovers the disk, boots the core and starts the replica. A crashed node's store is rebuilt
    /// from its snapshot.
    pub fn start(&mut self, setup: &Setup, now: u64, is_tracing: bool) -> Result<(), StartError> {
        let seed = self.boot_rng.bits();
        let config = setup.config(self.id, seed);
        let durable = self.disk.open();
        let store = self
            .disk
            .snapshot()
            .map(|snapshot| snapshot.load())
            .transpose();
        let store = store.map_err(StartError::Snapshot)?;
        let raft = Raft::boot(config, durable, self.time(now));
        let mut raft = raft.map_err(StartError::Boot)?;
        raft.listen(is_tracing);
        // `paper_log` makes the run match the figures of the Raft paper: the initial members are
        // not a log entry, and leaderCommit is always the leader's full commitIndex.
        if setup.paper_log {
            raft.set_initial_members(&setup.initial_members());
            raft.set_uncapped_leader_commit(true);
        }
        raft.set_adaptive_timeouts(setup.adaptive_timeouts);
        let mut options = self.options(setup, now);
        // Some tests back the disk with the real WAL, which records the last applied entry. The
        // core can then restore (`recall`) its commit index from that entry.
        if let Some(applied) = self.disk.applied.take() {
            let has_restored_commit = raft.recall(applied);
            if has_restored_commit {
                // The store catches up from the local log, so stale reads need no leader.
                options.starting = false;
            }
        }
        let store = store.unwrap_or_default().with_capacities(setup.capacities);
        let mut replica = Replica::new(raft, store, options);
        replica.track_settings();
        let host_state = || Box::new(HostState::new(setup));
        self.host_state = setup.as_server.then(host_state);
        self.apply_batch_end = replica.applied().0;
        self.condition = NodeCondition::Up;
        self.send_input(now, NodeInput::Start(self.node.group, replica.into()));
        self.timer = Time::NEVER;
        self.timer_cause = NO_CAUSE;
        Ok(())
    }

    /// Stops the replica at once. Every machine has a replica of group `main`, whose crash ends the
    /// whole process.
    pub fn crash(&mut self, now: u64, model: &DiskModel) {
        self.last_ticket = self.reborrow().last_ticket();
        match self.group {
            MAIN => self.machine.process = None,
            group => self.send_input(now, NodeInput::Stop(group)),
        }
        self.power_off(model);
    }
}

impl NodeRef<'_> {
    fn last_ticket(&self) -> u64 {
        let replica = self.replica();
        replica.map_or(self.last_ticket, |replica| replica.last_ticket())
    }

    /// Whether the replica drops peer messages at simulation time `now`, because its node has not
    /// confirmed recently enough that its routing table is current.
    pub fn is_paused(&self, now: u64) -> bool {
        let is_paused = |replica: &SimReplica| replica.is_paused(self.time(now));
        self.replica().is_some_and(is_paused)
    }

    /// The core's next deadline, in simulation time.
    pub fn deadline(&self) -> u64 {
        self.clock.when(self.local_deadline())
    }

    /// The core's next deadline, in local time.
    pub fn local_deadline(&self) -> Time {
        match (self.replica(), self.condition) {
            (Some(replica), NodeCondition::Up) => replica.deadline(),
            _ => Time::NEVER,
        }
    }

    /// When the host's next internal event is due. A busy host defers all of them until it is free.
    pub fn due(&self) -> u64 {
        let next_event = self.deadline().min(self.sync_due()).min(self.apply_due());
        let next_event = next_event
            .min(self.snapshot_write_due())
            .min(self.snapshot_sync_due());
        let next_event = next_event.min(self.snapshots.resend_at());
        match (self.condition, self.busy_until) {
            // Queued messages are due as soon as the busy period ends.
            (NodeCondition::Up, Some(until)) if !self.inbox.is_empty() => until,
            (NodeCondition::Up, Some(until)) => next_event.max(until),
            (NodeCondition::Up, None) => next_event,
            _ => NEVER,
        }
    }

    /// The approximate memory cost of a clone, in bytes.
    pub fn memory(&self) -> u64 {
        // Stores share their rows; between two copies only a few chunks differ.
        const STORE_BYTES: u64 = 8 << 10;
        // The log on disk is mostly shared with other clones, so count only two bytes per entry.
        let entries_in_memory = self.raft().map_or(0, |raft| {
            raft.view().last().index.0 - raft.view().base().index.0
        });
        let entry_bytes = size_of::<raftwerk_core::Entry>() as u64;
        let entries_on_disk = self.disk.device().entries.len() as u64;
        entries_in_memory * entry_bytes
            + entries_on_disk * 2
            + STORE_BYTES
            + (size_of::<SimReplica>() + size_of::<Process>() + size_of::<Node>()) as u64
    }

    /// Hashes all state that affects future events.
    pub fn hash(&self, hasher: &mut impl Hasher) {
        hasher.write_u8(self.condition as u8);
        self.presence.hash(hasher);
        hasher.write_u64(self.raft().map_or(0, |raft| raft.digest()));
        hasher.write_u64(self.deadline());
        self.clock.hash(hasher);
        (self.sync_at, self.stalled, self.busy_until).hash(hasher);
        (self.fails_next_write, self.has_failed_write).hash(hasher);
        (
            self.applied(),
            self.apply_batch_end,
            self.last_emitted_index(),
            self.apply_at,
        )
            .hash(hasher);
        self.store().unwrap_or(&Store::new()).hash(hasher);
        self.disk.hash(hasher);
        self.hash_waiting(hasher);
        hasher.write_u64(self.last_ticket());
        let replica = self.replica();
        replica
            .is_some_and(|replica| replica.wants_snapshot())
            .hash(hasher);
        (&self.snapshots, &self.loading).hash(hasher);
        self.inbox
            .iter()
            .for_each(|envelope| (envelope.id, &envelope.content).hash(hasher));
        (&self.boot_rng, &self.sync_rng, &self.crash_rng).hash(hasher);
        (&self.apply_rng, &self.busy_rng).hash(hasher);
        (self.frozen_at, self.sync_latency).hash(hasher);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_replica_reports_its_machine_as_its_node() {
        let setup = Setup::playground(3, 1);
        let mut replica = Node::new(&setup, 1);
        replica.machine_id = NodeId(3);
        assert_eq!(replica.options(&setup, 0).node, NodeId(3));
    }
}
