//! The WAL thread, which implements group commit without a timer (Ongaro's thesis, 10.2.1).
//!
//! It takes the queued writes of all groups, persists them with one write and one fsync, and
//! reports the highest sequence number to each group. The next batch accumulates during the fsync.
//! After an error it notifies every group and exits, because a retried fsync can falsely succeed.
//! The queue is bounded by each core's `Limits::writes_in_flight`.
//!
//! Between batches it runs the [`FileMonitor`], and withholds acknowledgments while files are lost.

use crate::limits::{FILE_CHECK_INTERVAL, RESERVE_PAUSE, SNAPSHOT_REMINDER};
use crate::monitor::{FileMonitor, SnapshotResult};
use crate::wal::{Files, Stamp, Wal, WalError, retry_on_emfile};
use raftwerk_core::{Write, WriteSeq};
use raftwerk_wire::ids::GroupId;
use std::collections::BTreeMap;
use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// A notification from the WAL thread to a group.
#[derive(Debug)]
pub enum DiskReport {
    /// All writes up to this sequence number are durable.
    Synced(WriteSeq),
    /// Whether the disk is full and the reserve is in use.
    LowSpace(bool),
    /// This group's entries pin too many old segments, so it should take a snapshot.
    SnapshotNeeded,
    /// This group must take a snapshot, even if it has applied nothing since the last one.
    SnapshotMissing,
    /// A write failed. It is unknown which of the pending writes are durable.
    Failed {
        /// The highest sequence number that was attempted.
        seq: WriteSeq,
        /// The error message.
        error: String,
    },
}

/// The interface through which an event loop submits writes.
pub trait LogQueue: Send {
    /// Queues a write. It is dropped if the WAL has already reported a failure.
    fn write(&self, write: Write);
    /// Records that the group has recovered all the entries that it lost to corruption.
    fn clear_suspicion(&self);
    /// Reports the last entry of the group's new snapshot, or why it could not be written.
    fn on_snapshot(&self, result: SnapshotResult);
}

/// Work for the WAL thread, which runs jobs in order.
enum Job<F: Files> {
    Write(GroupId, Write),
    Register(GroupId, GroupHooks),
    Unregister(GroupId),
    Call(Call<F>),
    Monitor(Box<FileMonitor>),
    Snapshot(GroupId, SnapshotResult),
    /// Checks the files of a stopping node, and then calls the function.
    CheckFiles(Box<dyn FnOnce() + Send>),
}

/// An operation on the WAL other than a write. An error stops the thread.
type Call<F> = Box<dyn FnOnce(&mut Wal<F>) -> Result<(), FatalError> + Send>;

/// The message of the error that stopped the thread. Unlike [`WalError`], it can be sent to every
/// group.
struct FatalError(String);

impl From<&WalError> for FatalError {
    fn from(error: &WalError) -> FatalError {
        FatalError(error.to_string())
    }
}

impl From<WalError> for FatalError {
    fn from(error: WalError) -> FatalError {
        FatalError::from(&error)
    }
}

/// A hook that runs after a write's fsync and before its acknowledgment, such as to activate a
/// snapshot. If it activates one, it returns that snapshot's verified stamp.
type AfterSync = Box<dyn FnMut(&Write) -> io::Result<Option<Stamp>> + Send>;

/// The callbacks of a running group.
struct GroupHooks {
    after_sync: AfterSync,
    report: Box<dyn Fn(DiskReport) + Send>,
    /// The last of its writes that the thread has dequeued.
    last_seq: WriteSeq,
    /// Whether that write is synced, but unacknowledged because files are lost.
    is_withheld: bool,
}

/// A handle to the WAL thread. Once this and all queues are dropped, the thread drains its jobs and
/// exits.
pub struct Flusher<F: Files>(Arc<Thread<F>>);

struct Thread<F: Files> {
    jobs: Option<Sender<Job<F>>>,
    handle: Option<JoinHandle<()>>,
}

/// Requests a stopping node's last file checks, without keeping the WAL thread alive.
#[derive(Debug)]
pub struct FileChecker<F: Files>(Weak<Thread<F>>);

impl<F: Files> FileChecker<F> {
    /// Calls `done` once a new result is published, or drops it if the thread has stopped.
    pub fn check(&self, done: impl FnOnce() + Send + 'static) {
        if let Some(thread) = self.0.upgrade() {
            thread.send(Job::CheckFiles(Box::new(done)));
        }
    }
}

/// One group's queue to the WAL thread.
pub struct GroupQueue<F: Files> {
    thread: Arc<Thread<F>>,
    group: GroupId,
}

impl<F: Files> Flusher<F> {
    /// Starts the thread, which keeps `reserve` bytes for a full disk. `on_sync` receives each
    /// batch's duration and number of writes.
    ///
    /// # Panics
    /// If the operating system cannot start a thread.
    pub fn start(
        wal: Wal<F>,
        reserve: u64,
        on_sync: impl Fn(Duration, usize) + Send + 'static,
    ) -> Flusher<F> {
        let (jobs, receiver) = channel();
        let worker = Worker {
            wal,
            reserve_bytes: reserve,
            last_reserve_attempt: Instant::now(),
            is_low_on_space: false,
            asked_for_snapshot: None,
            last_reminder: Instant::now(),
            groups: BTreeMap::new(),
            monitor: None,
            last_file_check: Instant::now(),
            on_sync: Box::new(on_sync),
        };
        let handle = std::thread::Builder::new()
            .name("raft log".to_string())
            .spawn(move || worker.run(&receiver));
        Flusher(Arc::new(Thread {
            jobs: Some(jobs),
            handle: Some(handle.expect("cannot start the WAL thread")),
        }))
    }

    /// Starts checking the files periodically. Call it before [`Flusher::queue`].
    pub fn monitor(&self, monitor: FileMonitor) -> FileChecker<F> {
        self.0.send(Job::Monitor(monitor.into()));
        FileChecker(Arc::downgrade(&self.0))
    }

    /// Creates the queue for a group, which must have a replica in the WAL and no other queue.
    /// `after_sync` runs after each write's fsync, before `report` acknowledges it.
    pub fn queue(
        &self,
        group: GroupId,
        after_sync: impl FnMut(&Write) -> io::Result<Option<Stamp>> + Send + 'static,
        report: impl Fn(DiskReport) + Send + 'static,
    ) -> GroupQueue<F> {
        let hooks = GroupHooks {
            after_sync: Box::new(after_sync),
            report: Box::new(report),
            last_seq: WriteSeq(0),
            is_withheld: false,
        };
        self.0.send(Job::Register(group, hooks));
        GroupQueue {
            thread: Arc::clone(&self.0),
            group,
        }
    }

    /// Runs `work` on the WAL thread after the queued writes, and waits for its result.
    ///
    /// # Errors
    /// The disk has failed, now or earlier. The log is closed.
    pub fn call<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Wal<F>) -> Result<T, WalError> + Send + 'static,
    ) -> Result<T, WalError> {
        let (reply, response) = channel();
        self.0.send(Job::Call(Box::new(move |wal| {
            let result = work(wal);
            let outcome = result.as_ref().map(drop).map_err(FatalError::from);
            let _ = reply.send(result);
            outcome
        })));
        response.recv().unwrap_or(Err(WalError::Closed))
    }
}

impl<F: Files> Thread<F> {
    fn send(&self, job: Job<F>) {
        if let Some(jobs) = &self.jobs {
            let _ = jobs.send(job);
        }
    }
}

impl<F: Files> Drop for Thread<F> {
    fn drop(&mut self) {
        // Closing the channel makes the thread exit.
        self.jobs = None;
        if let Some(handle) = self.handle.take() {
            let _ = handle.join();
        }
    }
}

impl<F: Files> LogQueue for GroupQueue<F> {
    fn write(&self, write: Write) {
        self.thread.send(Job::Write(self.group, write));
    }

    fn on_snapshot(&self, result: SnapshotResult) {
        self.thread.send(Job::Snapshot(self.group, result));
    }

    fn clear_suspicion(&self) {
        let group = self.group;
        self.thread.send(Job::Call(Box::new(move |wal| {
            Ok(wal.clear_suspicion(group)?)
        })));
    }
}

impl<F: Files> Drop for GroupQueue<F> {
    fn drop(&mut self) {
        self.thread.send(Job::Unregister(self.group));
    }
}

/// The state of the WAL thread.
struct Worker<F: Files> {
    wal: Wal<F>,
    /// The size of the reserve, a file that the WAL deletes to gain space when the disk is full.
    reserve_bytes: u64,
    /// When the thread last tried to restore the reserve.
    last_reserve_attempt: Instant,
    /// Whether the groups were told that the disk is full.
    is_low_on_space: bool,
    /// The group that has been asked for a snapshot and still pins old segments.
    asked_for_snapshot: Option<GroupId>,
    /// When `asked_for_snapshot` was last cleared, so that the request is repeated.
    last_reminder: Instant,
    groups: BTreeMap<GroupId, GroupHooks>,
    monitor: Option<Box<FileMonitor>>,
    last_file_check: Instant,
    on_sync: Box<dyn Fn(Duration, usize) + Send>,
}

impl<F: Files> Worker<F> {
    fn run(mut self, receiver: &Receiver<Job<F>>) {
        self.wal.ensure_reserve(self.reserve_bytes);
        while let Some(first) = self.wait(receiver) {
            if let Err(FatalError(message)) =
                self.run_jobs(std::iter::once(first).chain(receiver.try_iter()))
            {
                for GroupHooks {
                    report, last_seq, ..
                } in self.groups.values()
                {
                    let seq = *last_seq;
                    let error = message.clone();
                    report(DiskReport::Failed { seq, error });
                }
                return;
            }
        }
    }

    /// Persists the writes at the front of the queue as one batch. If another kind of job follows
    /// them, runs that one job too, and leaves the rest in the queue.
    fn run_jobs(&mut self, jobs: impl Iterator<Item = Job<F>>) -> Result<(), FatalError> {
        let mut batch = Vec::new();
        for job in jobs {
            match job {
                Job::Write(group, write) => batch.push((group, write)),
                Job::Call(call) => return self.write(&batch).and_then(|()| call(&mut self.wal)),
                Job::Monitor(monitor) => self.monitor = Some(monitor),
                Job::Snapshot(group, result) => {
                    if let Some(monitor) = &mut self.monitor {
                        monitor.on_snapshot(group, result);
                        if monitor.lacks_snapshot_dir(group) {
                            self.write(&batch)?;
                            self.check_files();
                            return Ok(());
                        }
                    }
                }
                Job::CheckFiles(done) => {
                    self.write(&batch)?;
                    if let Some(monitor) = &mut self.monitor {
                        monitor.on_shutdown();
                    }
                    self.check_files();
                    done();
                    return Ok(());
                }
                Job::Register(group, hooks) => {
                    self.write(&batch)?;
                    if self.is_low_on_space {
                        (hooks.report)(DiskReport::LowSpace(true));
                    }
                    self.groups.insert(group, hooks);
                    if let Some(monitor) = &mut self.monitor {
                        monitor.add_group(group);
                    }
                    // The group has loaded its log by now, so the WAL can free its older entries.
                    self.wal.evict(group);
                    return Ok(());
                }
                Job::Unregister(group) => {
                    self.write(&batch)?;
                    self.groups.remove(&group);
                    if let Some(monitor) = &mut self.monitor {
                        monitor.remove_group(group);
                    }
                    return Ok(());
                }
            }
        }
        self.write(&batch)
    }

    /// Persists a batch, runs each write's hook, and acknowledges each group's last write.
    fn write(&mut self, batch: &[(GroupId, Write)]) -> Result<(), FatalError> {
        if batch.is_empty() {
            return Ok(());
        }
        let Worker { wal, groups, .. } = self;
        for (group, write) in batch {
            groups
                .get_mut(group)
                .expect("a writing group is registered")
                .last_seq = write.seq;
        }
        let started = Instant::now();
        wal.append(batch)?;
        for (group, write) in batch {
            let after_sync = &mut groups
                .get_mut(group)
                .expect("a writing group is registered")
                .after_sync;
            // The hook may write files too. On a full disk, it is retried with the reserved space.
            let completed = wal.with_reserve(|_| {
                retry_on_emfile(|| after_sync(write)).map_err(|source| WalError::Io {
                    what: "write beside the log".to_string(),
                    source,
                })
            });
            let stamp = completed?;
            // The group cannot report this snapshot while the acknowledgment is withheld.
            if let (Some(monitor), Some(meta)) = (&mut self.monitor, &write.install) {
                monitor.on_snapshot(*group, Ok((meta.last, stamp)));
            }
        }
        (self.on_sync)(started.elapsed(), batch.len());
        if self
            .monitor
            .as_ref()
            .is_some_and(|monitor| monitor.blocks_writes())
        {
            for (group, hooks) in &mut self.groups {
                hooks.is_withheld |= batch.iter().any(|(written, _)| written == group);
            }
            return Ok(());
        }
        for (group, write) in batch {
            let GroupHooks {
                report, last_seq, ..
            } = &self.groups[group];
            // Acknowledgments are cumulative, so each group needs only one.
            if write.seq == *last_seq {
                report(DiskReport::Synced(*last_seq));
                // Free the memory of old entries, which stay on disk.
                self.wal.evict(*group);
            }
        }
        Ok(())
    }

    /// Waits for the next job. Periodically checks the files, and tries to restore the reserve while
    /// space is low. Returns `None` once all senders are dropped.
    fn wait(&mut self, receiver: &Receiver<Job<F>>) -> Option<Job<F>> {
        self.report_space();
        self.ask_for_snapshot();
        loop {
            if self.last_file_check.elapsed() >= FILE_CHECK_INTERVAL {
                self.check_files();
            }
            if self.is_low_on_space && self.last_reserve_attempt.elapsed() >= RESERVE_PAUSE {
                self.wal.ensure_reserve(self.reserve_bytes);
                self.last_reserve_attempt = Instant::now();
                self.report_space();
            }
            match receiver.recv_timeout(FILE_CHECK_INTERVAL.min(RESERVE_PAUSE)) {
                Ok(job) => return Some(job),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return None,
            }
        }
    }

    /// Runs the monitor, and sends the withheld acknowledgments once the files are complete again.
    fn check_files(&mut self) {
        if let Some(monitor) = &mut self.monitor {
            for group in monitor.check(&mut self.wal, self.reserve_bytes) {
                (self.groups[&group].report)(DiskReport::SnapshotMissing);
            }
            for hooks in self.groups.values_mut() {
                if !monitor.blocks_writes() && std::mem::take(&mut hooks.is_withheld) {
                    (hooks.report)(DiskReport::Synced(hooks.last_seq));
                }
            }
        }
        self.last_file_check = Instant::now();
    }

    /// Requests a snapshot from a group whose entries keep old segments from being deleted. The
    /// same group is reminded only once per [`SNAPSHOT_REMINDER`].
    fn ask_for_snapshot(&mut self) {
        if self.last_reminder.elapsed() >= SNAPSHOT_REMINDER {
            self.asked_for_snapshot = None;
            self.last_reminder = Instant::now();
        }
        let group = self.wal.needs_snapshot();
        let group = group.filter(|group| self.groups.contains_key(group));
        let already_asked = std::mem::replace(&mut self.asked_for_snapshot, group);
        if already_asked != group
            && let Some(group) = group
        {
            (self.groups[&group].report)(DiskReport::SnapshotNeeded);
        }
    }

    /// Notifies every group when the disk becomes full, or has space again.
    fn report_space(&mut self) {
        let is_low_on_space = self.wal.is_low_on_space();
        if self.is_low_on_space != is_low_on_space {
            self.is_low_on_space = is_low_on_space;
            for hooks in self.groups.values() {
                (hooks.report)(DiskReport::LowSpace(is_low_on_space));
            }
        }
    }
}

#[cfg(test)]
mod tests;
