//! The files of one node, and what the server's threads do to them: the log thread, the snapshot
//! threads, the thread that records what is applied, and the start.

use super::promises::Promises;
use super::retired::Retired;
use super::{FileCounts, GROUPS};
use raftwerk_core::{ClusterId, Durable, Entry, LogId, NodeId, SnapshotMeta, Write, WriteSeq};
use raftwerk_disk::boot::{self, Loaded, Others};
use raftwerk_disk::identity::applied::{self, APPLIED, Applied, Records};
use raftwerk_disk::snapshots::folder::{self, Folder};
use raftwerk_disk::wal::faulty::{Crash, MemFile, MemFiles};
use raftwerk_disk::wal::{Files, LogFile, MAIN, Sizes, Wal, WalError, free_reserve, segment_name};
use raftwerk_sim::{Stream, World};
use raftwerk_wire::record::{FORMAT, Opening, Replica};
use raftwerk_wire::snapshot::sign;
use std::error::Error;

const CLUSTER: ClusterId = ClusterId(1);

/// More than any record of this storm takes beside its entries.
const RECORD_BYTES: u64 = 96;

/// Any error of the files ends the node.
type Outcome<T = ()> = Result<T, Box<dyn Error>>;

/// One node.
pub(super) struct Machine {
    pub node: u64,
    sizes: Sizes,
    reserve: u64,
    /// The folders: of the log, of the record of what is applied, and of the snapshots by group.
    log: MemFiles,
    data: MemFiles,
    snapshots: [MemFiles; GROUPS],
    process: Option<Process>,
    /// By group: what was reported before the last crash.
    promises: Vec<Promises>,
    retired: Retired,
    /// What was last written to the record of what is applied.
    recorded: Applied,
    /// The power has failed since, so that record may be older or torn.
    has_lost_power: bool,
    /// A call of the file system is going to fail.
    is_doomed: bool,
    /// Its batches have shared blocks, as they do while space is scarce.
    shares_blocks: bool,
}

/// What a crash takes.
struct Process {
    wal: Wal<MemFiles>,
    records: Records,
    records_file: MemFile,
    groups: [Progress; GROUPS],
}

/// How far the files have followed a group.
#[derive(Default)]
struct Progress {
    written: Option<WriteSeq>,
    /// The last entries of snapshots.
    own: Option<LogId>,
    in_force: Option<LogId>,
    staged: Vec<LogId>,
}

impl Machine {
    /// The files of a node whose worlds have just begun.
    pub fn new(node: u64, sizes: Sizes, reserve: u64, worlds: &[&mut World]) -> Machine {
        let log = MemFiles::default();
        let mut machine = Machine {
            node,
            sizes,
            reserve,
            log,
            data: MemFiles::default(),
            snapshots: Default::default(),
            process: None,
            promises: Vec::new(),
            retired: Retired::new(worlds[0].setup().seed, node, worlds[0].synced(node).entries),
            recorded: Applied::new(),
            has_lost_power: false,
            is_doomed: false,
            shares_blocks: false,
        };
        machine.begin(worlds).expect("a new disk works");
        machine
    }

    fn begin(&mut self, worlds: &[&mut World]) -> Outcome {
        let (mut wal, _) = Wal::open(self.log.clone(), self.opening(), self.sizes)?;
        for (group, world) in (MAIN..).zip(worlds) {
            let replica = Replica {
                id: self.node,
                destroyed: false,
            };
            wal.set_replica(group, replica, world.synced(self.node).entries)?;
        }
        self.data.create(APPLIED)?;
        self.data.sync_dir()?;
        self.run(wal, &Applied::new())
    }

    fn opening(&self) -> Opening {
        Opening {
            format: FORMAT,
            cluster: CLUSTER,
            node: NodeId(self.node),
        }
    }

    fn run(&mut self, mut wal: Wal<MemFiles>, applied: &Applied) -> Outcome {
        wal.keep_reserve(self.reserve);
        let records = Records::new(applied);
        self.process = Some(Process {
            wal,
            records,
            records_file: self.data.open(APPLIED)?,
            groups: Default::default(),
        });
        Ok(())
    }

    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    // ----------------------------------------------------------------- writing

    /// Writes what waits in all groups as one batch, and then records what they have applied.
    pub fn write_log(&mut self, worlds: &mut [&mut World], counts: &mut FileCounts) -> Outcome {
        let process = self.process.as_mut().expect("only a running node syncs");
        let mut batch: Vec<(u32, Write)> = Vec::new();
        for ((group, world), progress) in (MAIN..).zip(&*worlds).zip(&mut process.groups) {
            for write in world.unsynced(self.node) {
                if Some(write.seq) > progress.written {
                    progress.written = Some(write.seq);
                    batch.push((group, write.clone()));
                }
            }
        }
        let (Some(first), Some(last)) = (batch.first(), batch.last()) else {
            return Ok(());
        };
        counts.shared_batches += u64::from(first.0 != last.0);
        let room = self.log.room();
        let appended = process.wal.append(&batch);
        self.shares_blocks |= process.wal.is_low();
        let most = most_bytes(&batch, self.sizes);
        let is_full = appended.as_ref().is_err_and(WalError::is_full);
        if let Some(room) = room.filter(|room| is_full && !self.is_doomed && *room >= most) {
            let node = self.node;
            worlds[0].report_files(format!(
                "S{node} ends for lack of space, but had {room} bytes for a batch of at most {most}"
            ));
        }
        appended?;
        for (group, write) in &batch {
            if let Some(meta) = &write.install {
                folder_of(&self.snapshots[*group as usize]).install(meta.last)?;
                counts.installs += 1;
            }
        }
        if batch.iter().any(|(_, write)| !write.append.is_empty())
            && let Err(wrong) =
                self.retired
                    .check_files(&process.wal, &self.log, self.sizes, self.reserve)
        {
            worlds[0].report_files(format!("S{} {wrong}", self.node));
        }
        let destroyed = self.retired.step(&mut process.wal);
        self.shares_blocks |= process.wal.is_low();
        counts.destroyed += u64::from(destroyed?);
        self.record_applied(worlds)
    }

    fn record_applied(&mut self, worlds: &[&mut World]) -> Outcome {
        let process = self.process.as_mut().expect("it runs");
        let recorded = &mut self.recorded;
        let newer = (MAIN..).zip(worlds).filter_map(|(group, world)| {
            let view = world.raft(self.node)?.view();
            let (index, term) = (view.applied(), view.term_at(view.applied())?);
            let known = recorded.get(&group).copied().unwrap_or_default();
            (index > known.index).then_some((group, LogId { term, index }))
        });
        let newer: Applied = newer.collect();
        if !newer.is_empty() {
            // So a power failure finds the record before, or tears this one.
            process.records_file.sync()?;
            let text = process.records.update(&newer);
            process.records_file.set_len(text.len() as u64)?;
            process.records_file.write_at(0, text.as_bytes())?;
            recorded.extend(newer);
        }
        Ok(())
    }

    /// Writes and removes the files of snapshots, and reports whether the disk is full.
    pub fn follow(&mut self, worlds: &mut [&mut World]) -> Outcome {
        let Some(process) = &mut self.process else {
            return Ok(());
        };
        for (group, world) in worlds.iter_mut().enumerate() {
            world.set_disk_low(self.node, process.wal.is_low());
            process.groups[group].follow(world, self.node, &self.snapshots[group])?;
        }
        Ok(())
    }

    // ------------------------------------------------------------------ faults

    /// One of the next calls fails, in the folder of the log or in one of snapshots.
    pub fn fail_soon(&mut self, draw: &mut Stream) {
        let folder = self.snapshots.get(draw.below(4 * GROUPS as u64) as usize);
        folder.unwrap_or(&self.log).fail_after(draw.below(12));
        self.is_doomed = true;
    }

    /// Leaves the log so many more bytes; `None` removes the limit.
    pub fn set_room(&mut self, bytes: Option<u64>) {
        self.log.set_space(bytes.map(|more| self.log.used() + more));
        self.restore_reserve();
    }

    /// Tries to make the reserve again. Returns whether it was in use.
    pub fn restore_reserve(&mut self) -> bool {
        let low = self.process.as_mut().filter(|process| process.wal.is_low());
        self.shares_blocks |= low.is_some();
        low.map(|process| process.wal.keep_reserve(self.reserve))
            .is_some()
    }

    /// Whether the file system gives it a reason not to start.
    pub fn may_fail(&self) -> bool {
        self.is_doomed || self.log.room().is_some()
    }

    /// The process ends, or the power fails. The worlds must not have crashed the node yet.
    pub fn crash(&mut self, worlds: &[&mut World], draw: &mut Stream) {
        let was_running = self.process.take().is_some();
        if was_running {
            let promises = worlds.iter().map(|world| Promises::of(world, self.node));
            self.promises = promises.collect();
        }
        // A spoiled block may take synced records along if it is shared, or is written again by a
        // start. That is damage, which this storm does not inflict.
        let may_garble = was_running && !self.shares_blocks;
        let (kind, block) = (draw.below(5), self.sizes.block as usize);
        let folders = [&mut self.log, &mut self.data].into_iter();
        for folder in folders.chain(&mut self.snapshots) {
            let seed = draw.bits();
            *folder = folder.crash(match kind {
                0 | 1 => Crash::Process,
                2 => Crash::Lose,
                3 if may_garble => Crash::Garble { seed, block },
                _ => Crash::Tear(seed),
            });
        }
        self.has_lost_power |= kind > 1;
        self.is_doomed = false;
    }

    // ---------------------------------------------------------------- starting

    /// Starts all groups from the files, and checks what those have kept.
    pub fn start(
        &mut self,
        worlds: &mut [&mut World],
        now: u64,
        counts: &mut FileCounts,
    ) -> Outcome {
        let (wal, groups) = self.load(counts)?;
        if let Err(wrong) = self.retired.check_start(&wal) {
            worlds[0].report_files(format!("S{} starts {wrong}", self.node));
        }
        let applied = applied::decode(&self.data.bytes(APPLIED));
        self.run(wal, &applied)?;
        let (node, has_lost_power) = (self.node, std::mem::take(&mut self.has_lost_power));
        let is_kept = |group: &u32, last: &mut LogId| applied.get(group) == Some(&*last);
        if has_lost_power {
            self.recorded.retain(is_kept);
        }
        for ((group, world), loaded) in (MAIN..).zip(worlds).zip(groups) {
            let Loaded { durable, store, .. } = loaded;
            if let Err(wrong) = self.promises[group as usize].check(&durable) {
                world.report_files(format!("S{node} starts {wrong}"));
                continue;
            }
            let (due, found) = (self.recorded.get(&group), applied.get(&group).copied());
            counts.recalls += u64::from(due.copied() > covered(&durable));
            world.restart_from(node, now, durable, &store, found);
            let commit = world.raft(node).map(|raft| raft.view().commit());
            if let Some(due) = due.filter(|due| Some(due.index) > commit) {
                world.report_files(format!(
                    "S{node} had applied {due}, but finds {found:?} and starts at {commit:?}"
                ));
            }
        }
        Ok(())
    }

    fn load(&self, counts: &mut FileCounts) -> Outcome<(Wal<MemFiles>, Vec<Loaded>)> {
        let open = || Wal::open(self.log.clone(), self.opening(), self.sizes);
        let (mut wal, torn) = match open() {
            Err(error) if error.is_full() && free_reserve(&self.log) => open(),
            opened => opened,
        }?;
        counts.torn_tails += u64::from(torn.is_some());
        counts.trimmed_starts += u64::from(!self.log.names()?.contains(&segment_name(1)));
        let others = Others {
            me: NodeId(self.node),
            noted: None,
            addresses: true,
        };
        let mut groups = Vec::new();
        for (group, files) in (MAIN..).zip(&self.snapshots) {
            let log = wal.group(group).clone();
            let repair = |how| wal.repair(group, how);
            groups.push(boot::load(log, &folder_of(files), &others, repair)?);
        }
        Ok((wal, groups))
    }
}

impl Progress {
    fn follow(&mut self, world: &World, node: u64, files: &MemFiles) -> Outcome {
        let wanted = world.snapshot_files(node);
        if let Some((meta, state)) = wanted.own.filter(|(meta, _)| Some(meta.last) != self.own) {
            self.own = Some(meta.last);
            folder_of(files).write(&signed(meta, state), state)?;
        }
        for (meta, state) in &wanted.received {
            if !self.staged.contains(&meta.last) {
                self.staged.push(meta.last);
                let (mut file, start) = folder_of(files).begin(&signed(meta, state))?;
                file.write_at(start, state)?;
                file.sync()?;
                folder_of(files).stage(meta.last)?;
            }
        }
        let is_unwanted = |last: &mut LogId| wanted.received.iter().all(|one| one.0.last != *last);
        for last in self.staged.extract_if(.., is_unwanted) {
            folder_of(files).remove(&folder::staged(last))?;
        }
        if let Some(last) = wanted.in_force.filter(|last| Some(*last) != self.in_force) {
            self.in_force = Some(last);
            folder_of(files).remove_older(last)?;
        }
        Ok(())
    }
}

/// The most space that a batch needs. Besides its own records, it may begin a file, which repeats the
/// state of each group, and it ends with a seal, padding and zeros.
fn most_bytes(batch: &[(u32, Write)], sizes: Sizes) -> u64 {
    let entries = batch.iter().flat_map(|(_, write)| write.append.iter());
    let records = batch.len() + 2 * (GROUPS + 1);
    let padding = 2 * sizes.block + sizes.growth;
    entries.map(Entry::size).sum::<u64>() + records as u64 * RECORD_BYTES + padding
}

fn folder_of(files: &MemFiles) -> Folder<MemFiles> {
    Folder::new(files.clone(), CLUSTER)
}

/// The simulator has a hash of its own, but a file needs the server's.
fn signed(meta: &SnapshotMeta, state: &[u8]) -> SnapshotMeta {
    let mut meta = meta.clone();
    sign(&mut meta, state);
    meta
}

fn covered(durable: &Durable) -> Option<LogId> {
    durable.snapshot.as_ref().map(|meta| meta.last)
}
