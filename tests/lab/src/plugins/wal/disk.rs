//! One machine's files, and the work of the server's startup code, WAL thread and applied-index thread.

use super::durability::Expected;
use super::snapshots::SnapshotWriter;
use super::space::{TrimChecker, max_batch_bytes};
use crate::runner::Counters;
use raftwerk_core::{ClusterId, Index, LogId, Write, WriteSeq};
use raftwerk_disk::boot::{self, LoadedGroup, OtherNodes};
use raftwerk_disk::identity::applied::{self, APPLIED, Applied, AppliedRecords};
use raftwerk_disk::snapshots::directory::SnapshotDir;
use raftwerk_disk::wal::faulty::{Crash, MemFiles};
use raftwerk_disk::wal::{
    Files, LogFile, MAIN, Sizes, TornTail, Wal, WalError, free_reserve, segment_name,
};
use raftwerk_node::placement::ReplicaStep;
use raftwerk_sim::{HostAction, Purpose, Stream, World};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::KeyRange;
use raftwerk_wire::record::{FORMAT, FileIdentity, Replica};
use std::collections::BTreeMap;
use std::error::Error;

const CLUSTER: ClusterId = ClusterId(1);
/// More file system calls than any run makes.
const UNREACHABLE_CALL_COUNT: u64 = u64::MAX / 2;

/// What a crash does to the data that has not been synced.
#[derive(Clone, Copy, PartialEq)]
enum CrashKind {
    /// Only the process exits, so the data survives.
    ProcessExit,
    PowerCutLoses,
    PowerCutGarbles,
    PowerCutTears,
}

/// Why a process exits.
#[derive(Debug)]
pub enum Failure {
    /// An I/O error. It is expected after an injected fault, and is a violation on a healthy disk.
    Io(String),
    /// A check has failed. The text continues the phrase "node N".
    Violation(String),
}

impl<E: Error> From<E> for Failure {
    fn from(error: E) -> Failure {
        Failure::Io(error.to_string())
    }
}

/// A machine's in-memory file systems, and its process if one is running.
pub struct Disk {
    machine: NodeId,
    sizes: Sizes,
    /// The bytes that the WAL sets aside, so that it can keep working on a full disk.
    reserve: u64,
    wal_dir: MemFiles,
    data_dir: MemFiles,
    groups: BTreeMap<GroupId, GroupState>,
    process: Option<Process>,
    /// Whether a file system call is set to fail.
    has_scheduled_error: bool,
    /// Whether the WAL may have written several batches into one disk block, as it does while space is
    /// low. Otherwise each batch starts a new block.
    has_shared_blocks: bool,
    rng: Stream,
}

/// A group's snapshot directory, and what a restart must find in the shared files.
#[derive(Default)]
struct GroupState {
    snapshot_dir: MemFiles,
    /// The last synced record that names the group's replica on this machine, or marks it as destroyed.
    replica: Option<Replica>,
    /// A newer such record whose write failed. A restart may or may not find it.
    unsynced_replica: Option<Replica>,
    /// The replica's synced state and pending writes at the last crash.
    state_at_crash: Option<Expected>,
    /// The last applied entry that the applied-index file holds.
    recorded_applied: Option<LogId>,
}

/// The state that a crash loses.
struct Process {
    wal: Wal<MemFiles>,
    applied_at_start: Applied,
    /// Encodes the contents of the applied-index file.
    applied_records: AppliedRecords,
    replicas: BTreeMap<GroupId, RunningReplica>,
    trimming: TrimChecker,
}

struct RunningReplica {
    id: ReplicaId,
    /// The sequence number of the last write that reached the WAL.
    last_written: Option<WriteSeq>,
    snapshots: SnapshotWriter,
    /// The applied index that was on disk when the replica started. Its commit index must not be lower.
    applied_before_restart: Index,
}

impl Disk {
    /// Formats a disk with the initial log of `main`.
    pub fn new(world: &World, machine: NodeId, seed: u64) -> Disk {
        let mut rng = Stream::new(seed, Purpose::Disk, machine.0);
        let disk = Disk {
            machine,
            // Small segments, so that many are created and removed.
            sizes: Sizes {
                segment: 512 << rng.below(4),
                growth: 256 * rng.below(2),
                block: 32 << rng.below(3),
            },
            reserve: 1_024 << rng.below(3),
            wal_dir: MemFiles::default(),
            data_dir: MemFiles::default(),
            groups: BTreeMap::new(),
            process: None,
            has_scheduled_error: false,
            has_shared_blocks: false,
            rng,
        };
        disk.format(world).expect("a new disk has no faults");
        disk
    }

    fn format(&self, world: &World) -> Result<(), Failure> {
        let log = world.main().synced(self.machine.main_replica());
        let first = Write {
            seq: WriteSeq(0),
            install: None,
            hard_state: Some(log.hard_state),
            cut_from: None,
            append: log.entries.into(),
            trim_to: None,
            must_sync: true,
        };
        let (mut wal, _) = self.open_wal()?;
        wal.append(&[(MAIN, first)])?;
        drop(wal);
        self.data_dir.create(APPLIED)?;
        Ok(self.data_dir.sync_dir()?)
    }

    fn open_wal(&self) -> Result<(Wal<MemFiles>, Option<TornTail>), WalError> {
        let identity = FileIdentity {
            format: FORMAT,
            cluster: CLUSTER,
            node: self.machine,
        };
        Wal::open(self.wal_dir.clone(), identity, self.sizes)
    }

    /// Opens the WAL, and tells the starting process which range replicas it contains.
    pub fn open(&mut self, world: &mut World, counters: &mut Counters) -> Result<(), Failure> {
        // On a full disk, release the reserved space and try again, as the server does.
        let (mut wal, torn) = match self.open_wal() {
            Err(error) if error.is_full() && free_reserve(&self.wal_dir) => self.open_wal(),
            opened => opened,
        }?;
        wal.ensure_reserve(self.reserve);
        let is_trimmed = !self.wal_dir.names()?.contains(&segment_name(1));
        counters.add("wal.torn_tails", torn.is_some().into());
        counters.add("wal.starts_after_trim", is_trimmed.into());
        let ranges = wal.groups().filter(|(group, _)| *group != MAIN);
        let replicas = BTreeMap::from_iter(ranges.map(|(group, state)| (group, state.replica)));
        // The WAL has a record for each range that names its replica on this machine, or marks that
        // replica as destroyed. The record that is found must be the last synced one, or a newer
        // one whose write reported an error but may have reached the disk.
        for (group, state) in &mut self.groups {
            let found = replicas.get(group).copied();
            let synced = state.replica;
            let newest = state.unsynced_replica.take().or(synced);
            // A destroyed replica must not come back with log entries.
            let is_revived = found
                .is_some_and(|replica| replica.destroyed && !wal.group(*group).entries.is_empty());
            if is_revived || (found != synced && found != newest) {
                return Err(Failure::Violation(format!(
                    "finds a wrong replica of group {group}: {found:?}, but had synced {synced:?}"
                )));
            }
            state.replica = found;
        }
        world.restore_replicas(self.machine, replicas.into_iter().collect());
        let applied_at_start = applied::decode(&self.data_dir.bytes(APPLIED));
        self.process = Some(Process {
            wal,
            applied_records: AppliedRecords::new(&applied_at_start),
            applied_at_start,
            replicas: BTreeMap::new(),
            trimming: TrimChecker::default(),
        });
        Ok(())
    }

    /// Loads replica `id` of `group` from the files, and checks that no synced data was lost.
    pub fn load(
        &mut self,
        world: &mut World,
        group: GroupId,
        id: ReplicaId,
        counters: &mut Counters,
    ) -> Result<(), Failure> {
        let process = self.process.as_mut().expect("the process is running");
        let state = self.groups.entry(group).or_default();
        let snapshot_dir = SnapshotDir::new(state.snapshot_dir.clone(), CLUSTER);
        let others = OtherNodes {
            me: id,
            recorded_membership: None,
            has_peer_addresses: true,
        };
        let log = process.wal.group(group).clone();
        let loaded = boot::load(log, &snapshot_dir, &others, |repair| {
            process.wal.repair(group, repair)
        });
        let LoadedGroup { durable, store, .. } =
            loaded.map_err(|err| Failure::Io(err.to_string()))?;
        // Compare with the state at the last crash, or with the initial state on the first start.
        let expected = state
            .state_at_crash
            .take()
            .unwrap_or_else(|| Expected::of(world.group_of(group, id).as_view(), id));
        expected
            .check(&durable)
            .map_err(|detail| Failure::Violation(format!("starts {detail}")))?;
        let snapshot = durable.snapshot.as_ref().map(|meta| meta.last);
        // For coverage: the applied-index file is ahead of the snapshot, so the replica can apply
        // the entries between them before it hears from a leader.
        counters.add(
            "wal.replays_without_leader",
            (state.recorded_applied > snapshot).into(),
        );
        world.group_of(group, id).restore_disk(
            id,
            durable,
            &store,
            process.applied_at_start.get(&group).copied(),
        );
        let replica = RunningReplica {
            id,
            last_written: None,
            snapshots: SnapshotWriter::new(snapshot_dir, snapshot),
            applied_before_restart: state.recorded_applied.unwrap_or_default().index,
        };
        process.replicas.insert(group, replica);
        Ok(())
    }

    /// Records in the WAL that this machine has a new replica of a range, or that it has destroyed
    /// its replica (a tombstone).
    pub fn replica_step(
        &mut self,
        range: &KeyRange,
        step: ReplicaStep,
        counters: &mut Counters,
    ) -> Result<(), Failure> {
        let process = self.process.as_mut().expect("the process is running");
        let state = self.groups.entry(range.group).or_default();
        let destroyed = matches!(step, ReplicaStep::Destroy(_));
        let (id, entries) = match step {
            ReplicaStep::Start(_) => return Ok(()),
            ReplicaStep::Destroy(id) => (id, Vec::new()),
            ReplicaStep::Create(id) => {
                // Forget the previous replica's state, except for its record, which is still on disk.
                *state = GroupState {
                    replica: state.replica,
                    ..GroupState::default()
                };
                (id, range.initial_entries(id))
            }
        };
        let replica = Replica { id, destroyed };
        // If the write fails, a restart may find either the old record or this one.
        state.unsynced_replica = Some(replica);
        process.wal.set_replica(range.group, replica, entries)?;
        state.replica = state.unsynced_replica.take();
        process.replicas.remove(&range.group);
        counters.add("wal.tombstones", destroyed.into());
        Ok(())
    }

    /// Writes the pending writes of all groups as one batch.
    pub fn flush(&mut self, world: &mut World, counters: &mut Counters) -> Result<(), Failure> {
        let process = self.process.as_mut().expect("the process is running");
        let batch = process.take_batch(world);
        let (Some((first_group, _)), Some((last_group, _))) = (batch.first(), batch.last()) else {
            return Ok(());
        };
        // The batch is sorted by group, so its ends show whether several groups share it.
        counters.add("wal.shared_batches", (first_group != last_group).into());
        counters.add(
            "wal.batches_on_reserve",
            process.wal.is_low_on_space().into(),
        );
        let free_bytes = self.wal_dir.free_space().unwrap_or(u64::MAX);
        let needed = max_batch_bytes(&batch, process.wal.groups().count(), self.sizes);
        // Running out of space is a violation if the batch would have fit.
        match process.wal.append(&batch) {
            Err(error) if error.is_full() && !self.has_scheduled_error && free_bytes >= needed => {
                return Err(Failure::Violation(format!(
                    "runs out of space, but had {free_bytes} bytes for a batch of at most {needed}"
                )));
            }
            result => result?,
        }
        for (group, write) in &batch {
            if let Some(meta) = &write.install {
                process.replicas[group].snapshots.dir.install(meta.last)?;
                counters.add("wal.snapshots_installed", 1);
            }
        }
        if batch.iter().any(|(_, write)| !write.append.is_empty()) {
            let checked =
                process
                    .trimming
                    .check(&process.wal, &self.wal_dir, self.sizes, self.reserve);
            checked.map_err(|err| Failure::Violation(err.to_string()))?;
        }
        self.record_applied(world)
    }

    /// Writes each group's applied index to the applied-index file, if it has advanced.
    fn record_applied(&mut self, world: &mut World) -> Result<(), Failure> {
        let process = self.process.as_mut().expect("the process is running");
        let mut newer = Applied::new();
        for (&group, replica) in &process.replicas {
            let owner = world.group_of(group, replica.id);
            let applied = owner.as_view().raft(replica.id.0).and_then(|raft| {
                let view = raft.view();
                Some(LogId {
                    term: view.term_at(view.applied())?,
                    index: view.applied(),
                })
            });
            let recorded = &mut self.groups.entry(group).or_default().recorded_applied;
            if let Some(applied) =
                applied.filter(|applied| applied.index > recorded.unwrap_or_default().index)
            {
                *recorded = Some(applied);
                newer.insert(group, applied);
            }
        }
        if !newer.is_empty() {
            let mut file = self.data_dir.open(APPLIED)?;
            let text = process.applied_records.update(&newer);
            // Sync the previous update first. A power cut can then only lose or tear this update.
            file.sync()?;
            file.set_len(text.len() as u64)?;
            file.write_at(0, text.as_bytes())?;
        }
        Ok(())
    }

    /// Updates the snapshot files, and tells the replicas whether the disk is full. Also checks that
    /// a restarted replica knows the applied index that it had recorded.
    pub fn follow(&mut self, world: &mut World) -> Result<(), Failure> {
        let process = self.process.as_mut().expect("the process is running");
        let is_low = process.wal.is_low_on_space();
        self.has_shared_blocks |= is_low;
        process
            .replicas
            .iter_mut()
            .try_for_each(|(group, replica)| {
                let id = replica.id;
                let applied = replica.applied_before_restart;
                let mut owner = world.group_of(*group, id);
                if owner
                    .as_view()
                    .raft(id.0)
                    .is_some_and(|raft| raft.view().commit() < applied)
                {
                    return Err(Failure::Violation(format!(
                        "forgets that group {group} had applied index {applied}"
                    )));
                }
                owner.set_disk_low(id, is_low);
                Ok(replica
                    .snapshots
                    .follow(&owner.as_view().snapshot_files(id))?)
            })
    }

    /// Injects or clears a disk fault. Returns false if the action has no effect on this disk.
    pub fn inject(&mut self, action: HostAction) -> bool {
        match action {
            HostAction::FailWal(calls) => {
                self.wal_dir.fail_after(calls.min(UNREACHABLE_CALL_COUNT));
                self.has_scheduled_error = true;
            }
            HostAction::FailSnapshots(calls) => {
                self.groups.values().for_each(|state| {
                    state
                        .snapshot_dir
                        .fail_after(calls.min(UNREACHABLE_CALL_COUNT))
                });
                self.has_scheduled_error = true;
            }
            HostAction::FillDisk(free) => self
                .wal_dir
                .set_space(Some(self.wal_dir.used().saturating_add(free))),
            HostAction::FreeDisk if self.wal_dir.free_space().is_some() => {
                self.wal_dir.set_space(None)
            }
            _ => return false,
        }
        self.restore_reserve();
        true
    }

    /// If the WAL is low on space, lets it try to recreate its reserve: the disk space that it sets
    /// aside so that it can keep working on a full disk.
    fn restore_reserve(&mut self) {
        if let Some(process) = self
            .process
            .as_mut()
            .filter(|process| process.wal.is_low_on_space())
        {
            self.has_shared_blocks = true;
            process.wal.ensure_reserve(self.reserve);
        }
    }

    /// Ends all disk faults. A scheduled I/O error is canceled by postponing it beyond any run.
    pub fn heal(&mut self) {
        self.inject(HostAction::FailWal(UNREACHABLE_CALL_COUNT));
        self.inject(HostAction::FailSnapshots(UNREACHABLE_CALL_COUNT));
        self.inject(HostAction::FreeDisk);
        self.has_scheduled_error = false;
    }

    pub fn has_fault(&self) -> bool {
        self.has_scheduled_error || self.wal_dir.free_space().is_some()
    }

    /// Simulates a process exit or a power cut, and records what the next start must find.
    pub fn crash(&mut self, world: &mut World, counters: &mut Counters) {
        // A power cut may garble the whole disk block that is being written, but synced records
        // must survive. So garbling is simulated only if that block holds no synced record.
        // Normally each batch starts a new block. The exceptions are a WAL that has been low on
        // space, which packs several batches into a block, and a process that is still starting.
        let mut may_garble = false;
        if let Some(process) = self.process.take() {
            self.has_shared_blocks |= process.wal.is_low_on_space();
            may_garble = !self.has_shared_blocks;
            for (group, RunningReplica { id, .. }) in process.replicas {
                let expected = Expected::of(world.group_of(group, id).as_view(), id);
                self.groups.entry(group).or_default().state_at_crash = Some(expected);
            }
        }
        let kind = match self.rng.below(5) {
            0 | 1 => CrashKind::ProcessExit,
            2 => CrashKind::PowerCutLoses,
            3 if may_garble => CrashKind::PowerCutGarbles,
            _ => CrashKind::PowerCutTears,
        };
        let block = self.sizes.block as usize;
        let snapshot_dirs = self
            .groups
            .values_mut()
            .map(|state| &mut state.snapshot_dir);
        for dir in snapshot_dirs.chain([&mut self.wal_dir, &mut self.data_dir]) {
            let seed = self.rng.bits();
            *dir = dir.crash(match kind {
                CrashKind::ProcessExit => Crash::Process,
                CrashKind::PowerCutLoses => Crash::Lose,
                CrashKind::PowerCutGarbles => Crash::Garble { seed, block },
                CrashKind::PowerCutTears => Crash::Tear(seed),
            });
        }
        self.has_scheduled_error = false;
        if kind != CrashKind::ProcessExit {
            let is_migrating = world
                .main()
                .settings_of(self.machine.0)
                .is_some_and(|settings| settings.ranges.migration.is_some());
            counters.add("wal.power_cuts", 1);
            counters.add("wal.power_cuts_during_migration", is_migrating.into());
            // The applied-index file is only a hint, and its last update is not synced. Stop expecting
            // any applied index that the power cut has lost.
            let survived = applied::decode(&self.data_dir.bytes(APPLIED));
            for (group, state) in &mut self.groups {
                state.recorded_applied = state
                    .recorded_applied
                    .filter(|applied| survived.get(group) == Some(applied));
            }
        }
    }
}

impl Process {
    /// Collects the writes of all replicas that have not reached the WAL yet.
    fn take_batch(&mut self, world: &mut World) -> Vec<(GroupId, Write)> {
        let mut batch = Vec::new();
        for (&group, replica) in &mut self.replicas {
            for write in world
                .group_of(group, replica.id)
                .as_view()
                .unsynced(replica.id)
            {
                if replica.last_written.is_none_or(|last| write.seq > last) {
                    replica.last_written = Some(write.seq);
                    batch.push((group, write.clone()));
                }
            }
        }
        batch
    }
}
