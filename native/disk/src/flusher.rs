//! The WAL thread, which implements group commit without a timer (Ongaro's thesis, 10.2.1).
//!
//! It takes the queued writes of all groups, persists them with one write and one fsync, and
//! reports the highest sequence number to each group. The next batch accumulates during the fsync.
//! After an error it notifies every group and exits, because a retried fsync can falsely succeed.
//! The queue is bounded by each core's `Limits::writes_in_flight`.

use crate::limits::{RESERVE_PAUSE, SNAPSHOT_REMINDER};
use crate::wal::{Files, Wal, WalError, retry_on_emfile};
use raftwerk_core::{Write, WriteSeq};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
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
}

/// Work for the WAL thread, which runs jobs in order. Each `u32` is a group ID.
enum Job<F: Files> {
    Write(u32, Write),
    Register(u32, GroupHooks),
    Unregister(u32),
    Call(Call<F>),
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
/// snapshot.
type AfterSync = Box<dyn FnMut(&Write) -> io::Result<()> + Send>;

/// The callbacks of a running group.
struct GroupHooks {
    after_sync: AfterSync,
    report: Box<dyn Fn(DiskReport) + Send>,
    /// The last of its writes that the thread has dequeued.
    last_seq: WriteSeq,
}

/// A handle to the WAL thread. Once this and all queues are dropped, the thread drains its jobs and
/// exits.
pub struct Flusher<F: Files>(Arc<Thread<F>>);

struct Thread<F: Files> {
    jobs: Option<Sender<Job<F>>>,
    handle: Option<JoinHandle<()>>,
}

/// One group's queue to the WAL thread.
pub struct GroupQueue<F: Files> {
    thread: Arc<Thread<F>>,
    group: u32,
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

    /// Creates the queue for a group, which must have a replica in the WAL and no other queue.
    /// `after_sync` runs after each write's fsync, before `report` acknowledges it.
    pub fn queue(
        &self,
        group: u32,
        after_sync: impl FnMut(&Write) -> io::Result<()> + Send + 'static,
        report: impl Fn(DiskReport) + Send + 'static,
    ) -> GroupQueue<F> {
        let hooks = GroupHooks {
            after_sync: Box::new(after_sync),
            report: Box::new(report),
            last_seq: WriteSeq(0),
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
    asked_for_snapshot: Option<u32>,
    /// When `asked_for_snapshot` was last cleared, so that the request is repeated.
    last_reminder: Instant,
    groups: BTreeMap<u32, GroupHooks>,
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
                Job::Register(group, hooks) => {
                    self.write(&batch)?;
                    if self.is_low_on_space {
                        (hooks.report)(DiskReport::LowSpace(true));
                    }
                    self.groups.insert(group, hooks);
                    // The group has loaded its log by now, so the WAL can free its older entries.
                    self.wal.evict(group);
                    return Ok(());
                }
                Job::Unregister(group) => {
                    self.write(&batch)?;
                    self.groups.remove(&group);
                    return Ok(());
                }
            }
        }
        self.write(&batch)
    }

    /// Persists a batch, runs each write's hook, and acknowledges each group's last write.
    fn write(&mut self, batch: &[(u32, Write)]) -> Result<(), FatalError> {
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
            completed?;
        }
        (self.on_sync)(started.elapsed(), batch.len());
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

    /// Waits for the next job, periodically trying to restore the reserve while space is low.
    /// Returns `None` once all senders are dropped.
    fn wait(&mut self, receiver: &Receiver<Job<F>>) -> Option<Job<F>> {
        self.report_space();
        self.ask_for_snapshot();
        while self.is_low_on_space {
            if self.last_reserve_attempt.elapsed() >= RESERVE_PAUSE {
                self.wal.ensure_reserve(self.reserve_bytes);
                self.last_reserve_attempt = Instant::now();
                self.report_space();
            }
            match receiver.recv_timeout(RESERVE_PAUSE) {
                Ok(job) => return Some(job),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return None,
            }
        }
        receiver.recv().ok()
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
