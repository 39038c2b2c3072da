//! The log thread: group commit without a timer (thesis 10.2.1).
//!
//! It takes the waiting writes of all groups, writes them with one call and one sync, and reports to
//! each group its highest number. During the sync, the next batch collects. After an error it reports
//! that to every group and ends: it never retries (trap D2). The cores bound the queue, each with at
//! most `Limits::writes_in_flight` writes in flight.

use crate::limits::{RESERVE_PAUSE, SNAPSHOT_REMINDER};
use crate::wal::{Files, Wal, WalError, with_a_file};
use raftwerk_core::{Write, WriteSeq};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// A report about the disk.
#[derive(Debug)]
pub enum DiskReport {
    /// Every write up to here is on disk.
    Synced(WriteSeq),
    /// Whether the disk is full and the reserve is in use.
    Low(bool),
    /// The entries of this group keep too many old files, until it takes a snapshot.
    InTheWay,
    /// A write failed; it is unknown which of the waiting writes are on disk.
    Failed {
        /// The highest number that was tried.
        seq: WriteSeq,
        /// What failed.
        why: String,
    },
}

/// Where an event loop sends its writes.
pub trait LogQueue: Send {
    /// Queues a write. After a failure, which was reported, it is dropped.
    fn write(&self, write: Write);
    /// Notes that the group has recovered everything that its log had lost.
    fn forget_suspicion(&self);
}

/// What the thread is asked to do, in this order.
enum Job<F: Files> {
    Write(u32, Write),
    /// A group begins to run, or with `None` has ended.
    Owner(u32, Option<Owner>),
    Call(Call<F>),
}

/// Other work on the log. An error ends the thread.
type Call<F> = Box<dyn FnOnce(&mut Wal<F>) -> Result<(), String> + Send>;

/// Does whatever else a write needs, before it is reported as on disk.
type Complete = Box<dyn FnMut(&Write) -> io::Result<()> + Send>;

/// A group that runs.
struct Owner {
    complete: Complete,
    report: Box<dyn Fn(DiskReport) + Send>,
    /// Its last write that the thread has taken.
    last: WriteSeq,
}

/// The log thread. When this and all its queues are dropped, it finishes what waits and ends.
pub struct Flusher<F: Files>(Arc<Thread<F>>);

struct Thread<F: Files> {
    jobs: Option<Sender<Job<F>>>,
    handle: Option<JoinHandle<()>>,
}

/// The way of one group to the log thread.
pub struct GroupQueue<F: Files> {
    thread: Arc<Thread<F>>,
    group: u32,
}

impl<F: Files> Flusher<F> {
    /// Starts the thread, which keeps `reserve` bytes for a disk that runs full. `timed` gets the
    /// duration of each sync, and the number of its writes.
    ///
    /// # Panics
    /// If the operating system cannot start a thread.
    pub fn start(
        wal: Wal<F>,
        reserve: u64,
        timed: impl Fn(Duration, usize) + Send + 'static,
    ) -> Flusher<F> {
        let (jobs, waiting) = channel();
        let worker = Worker {
            wal,
            reserve,
            looked: Instant::now(),
            low: false,
            in_the_way: None,
            reminded: Instant::now(),
            owners: BTreeMap::new(),
            timed: Box::new(timed),
        };
        let handle = std::thread::Builder::new()
            .name("raft log".to_string())
            .spawn(move || worker.run(&waiting));
        Flusher(Arc::new(Thread {
            jobs: Some(jobs),
            handle: Some(handle.expect("a thread for the log")),
        }))
    }

    /// The queue of a group that has a replica in the log, and no other queue. `complete` does whatever
    /// else a write needs, before the write is reported as on disk.
    pub fn queue(
        &self,
        group: u32,
        complete: impl FnMut(&Write) -> io::Result<()> + Send + 'static,
        report: impl Fn(DiskReport) + Send + 'static,
    ) -> GroupQueue<F> {
        let owner = Owner {
            complete: Box::new(complete),
            report: Box::new(report),
            last: WriteSeq(0),
        };
        self.0.send(Job::Owner(group, Some(owner)));
        GroupQueue {
            thread: Arc::clone(&self.0),
            group,
        }
    }

    /// Works on the log after the writes that are queued, and waits for that.
    ///
    /// # Errors
    /// The disk has failed, now or earlier. The log is closed.
    pub fn call<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Wal<F>) -> Result<T, WalError> + Send + 'static,
    ) -> Result<T, WalError> {
        let (reply, answer) = channel();
        self.0.send(Job::Call(Box::new(move |wal| {
            let done = work(wal);
            let outcome = done.as_ref().map(drop).map_err(WalError::to_string);
            let _ = reply.send(done);
            outcome
        })));
        answer.recv().unwrap_or(Err(WalError::Ended))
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

    fn forget_suspicion(&self) {
        let group = self.group;
        self.thread.send(Job::Call(Box::new(move |wal| {
            wal.forget_suspicion(group).map_err(|why| why.to_string())
        })));
    }
}

impl<F: Files> Drop for GroupQueue<F> {
    fn drop(&mut self) {
        self.thread.send(Job::Owner(self.group, None));
    }
}

/// The state of the thread.
struct Worker<F: Files> {
    wal: Wal<F>,
    reserve: u64,
    /// When it last tried to restore the reserve.
    looked: Instant,
    /// Whether the groups were told that the disk is full.
    low: bool,
    /// The group that was asked for a snapshot, while it is in the way.
    in_the_way: Option<u32>,
    reminded: Instant,
    owners: BTreeMap<u32, Owner>,
    timed: Box<dyn Fn(Duration, usize) + Send>,
}

impl<F: Files> Worker<F> {
    fn run(mut self, waiting: &Receiver<Job<F>>) {
        self.wal.keep_reserve(self.reserve);
        while let Some(first) = self.wait(waiting) {
            if let Err(why) = self.work(std::iter::once(first).chain(waiting.try_iter())) {
                for Owner { report, last, .. } in self.owners.values() {
                    let (seq, why) = (*last, why.clone());
                    report(DiskReport::Failed { seq, why });
                }
                return;
            }
        }
    }

    /// Performs the writes at the front as one batch, and then the next other job.
    fn work(&mut self, jobs: impl Iterator<Item = Job<F>>) -> Result<(), String> {
        let mut batch = Vec::new();
        for job in jobs {
            match job {
                Job::Write(group, write) => batch.push((group, write)),
                Job::Call(call) => return self.write(&batch).and_then(|()| call(&mut self.wal)),
                Job::Owner(group, owner) => {
                    self.write(&batch)?;
                    self.owners.remove(&group);
                    if let Some(owner) = owner {
                        if self.low {
                            (owner.report)(DiskReport::Low(true));
                        }
                        self.owners.insert(group, owner);
                        self.wal.evict(group);
                    }
                    return Ok(());
                }
            }
        }
        self.write(&batch)
    }

    fn write(&mut self, batch: &[(u32, Write)]) -> Result<(), String> {
        if batch.is_empty() {
            return Ok(());
        }
        let Worker { wal, owners, .. } = self;
        for (group, write) in batch {
            owners.get_mut(group).expect("it has a queue").last = write.seq;
        }
        let started = Instant::now();
        wal.append(batch).map_err(|why| why.to_string())?;
        for (group, write) in batch {
            let complete = &mut owners.get_mut(group).expect("it has a queue").complete;
            let completed = wal.with_reserve(|_| {
                with_a_file(|| complete(write)).map_err(|source| WalError::Io {
                    what: "write beside the log".to_string(),
                    source,
                })
            });
            completed.map_err(|why| why.to_string())?;
        }
        (self.timed)(started.elapsed(), batch.len());
        for (group, write) in batch {
            let Owner { report, last, .. } = &self.owners[group];
            if write.seq == *last {
                report(DiskReport::Synced(*last));
                self.wal.evict(*group);
            }
        }
        Ok(())
    }

    /// Waits for the next job. While the reserve is in use, also tries to restore it. `None`: there
    /// will be no more jobs.
    fn wait(&mut self, waiting: &Receiver<Job<F>>) -> Option<Job<F>> {
        self.report_space();
        self.ask_for_snapshot();
        while self.low {
            if self.looked.elapsed() >= RESERVE_PAUSE {
                self.wal.keep_reserve(self.reserve);
                self.looked = Instant::now();
                self.report_space();
            }
            match waiting.recv_timeout(RESERVE_PAUSE) {
                Ok(job) => return Some(job),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return None,
            }
        }
        waiting.recv().ok()
    }

    fn ask_for_snapshot(&mut self) {
        if self.reminded.elapsed() >= SNAPSHOT_REMINDER {
            (self.in_the_way, self.reminded) = (None, Instant::now());
        }
        let group = self.wal.needs_snapshot();
        let group = group.filter(|group| self.owners.contains_key(group));
        if std::mem::replace(&mut self.in_the_way, group) != group
            && let Some(group) = group
        {
            (self.owners[&group].report)(DiskReport::InTheWay);
        }
    }

    fn report_space(&mut self) {
        let low = self.wal.is_low();
        if std::mem::replace(&mut self.low, low) != low {
            for owner in self.owners.values() {
                (owner.report)(DiskReport::Low(low));
            }
        }
    }
}

#[cfg(test)]
mod tests;
