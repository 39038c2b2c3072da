//! The log thread: group commit without a timer (thesis 10.2.1).
//!
//! It takes all waiting writes, writes them with one call and one sync, and reports the highest
//! number. During the sync, the next batch collects. After an error it reports that and ends: it
//! never retries (trap D2). The core bounds the queue, with at most `Limits::writes_in_flight`
//! writes in flight.

use crate::limits::RESERVE_PAUSE;
use crate::wal::{Files, Wal, WalError, with_a_file};
use raftwerk_core::{Write, WriteSeq};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

/// A report about the disk.
#[derive(Debug)]
pub enum DiskReport {
    /// Every write up to here is on disk.
    Synced(WriteSeq),
    /// Whether the disk is full and the reserve is in use.
    Low(bool),
    /// A write failed; it is unknown which of the waiting writes are on disk.
    Failed {
        /// The highest number that was tried.
        seq: WriteSeq,
        /// What failed.
        why: String,
    },
}

/// What the thread is asked to do.
enum Job {
    Write(Write),
    /// The node has recovered everything that its log had lost.
    ForgetSuspicion,
}

/// A log, and the space that is kept free for it.
pub struct LogDisk<F: Files> {
    /// The log.
    pub wal: Wal<F>,
    /// Bytes to keep in reserve for a disk that runs full.
    pub reserve: u64,
}

/// Where an event loop sends its writes. They are reported to its inbox.
pub trait LogQueue: Send {
    /// Queues a write. After a failure, which was reported, it is dropped.
    fn write(&self, write: Write);
    /// Forgets that the log had rotted.
    fn forget_suspicion(&self) {}
}

impl<Q: LogQueue + Sync> LogQueue for std::sync::Arc<Q> {
    fn write(&self, write: Write) {
        Q::write(self, write);
    }

    fn forget_suspicion(&self) {
        Q::forget_suspicion(self);
    }
}

/// The log thread. Dropping it lets the thread finish what waits and end.
pub struct Flusher<F: Files> {
    queue: Option<Sender<Job>>,
    thread: Option<std::thread::JoinHandle<Option<Wal<F>>>>,
}

impl<F: Files> Flusher<F> {
    /// Starts the thread. `complete` does whatever else a write needs, before the write is reported
    /// as on disk. `timed` gets the duration of each sync, and the number of its writes.
    ///
    /// # Panics
    /// If the operating system cannot start a thread.
    pub fn start(
        disk: LogDisk<F>,
        timed: impl Fn(Duration, usize) + Send + 'static,
        complete: impl FnMut(&Write) -> std::io::Result<()> + Send + 'static,
        report: impl Fn(DiskReport) + Send + 'static,
    ) -> Flusher<F> {
        let (queue, waiting) = channel::<Job>();
        let worker = Worker {
            disk,
            looked: Instant::now(),
            timed: Box::new(timed),
            complete,
            report,
        };
        let thread = std::thread::Builder::new()
            .name("raft log".to_string())
            .spawn(move || worker.run(&waiting));
        let thread = thread.expect("a thread for the log");
        Flusher {
            queue: Some(queue),
            thread: Some(thread),
        }
    }

    /// Lets the thread finish what waits, and returns the log; `None` if a write has failed.
    #[must_use]
    pub fn finish(mut self) -> Option<Wal<F>> {
        self.join()
    }

    fn join(&mut self) -> Option<Wal<F>> {
        self.queue = None;
        self.thread.take()?.join().ok()?
    }
}

impl<F: Files> LogQueue for Flusher<F> {
    fn write(&self, write: Write) {
        if let Some(queue) = &self.queue {
            let _ = queue.send(Job::Write(write));
        }
    }

    fn forget_suspicion(&self) {
        if let Some(queue) = &self.queue {
            let _ = queue.send(Job::ForgetSuspicion);
        }
    }
}

impl<F: Files> Drop for Flusher<F> {
    fn drop(&mut self) {
        self.join();
    }
}

/// The state of the thread.
struct Worker<F: Files, C, R> {
    disk: LogDisk<F>,
    /// When it last tried to restore the reserve.
    looked: Instant,
    timed: Box<dyn Fn(Duration, usize) + Send>,
    complete: C,
    report: R,
}

impl<F: Files, C, R> Worker<F, C, R>
where
    C: FnMut(&Write) -> std::io::Result<()>,
    R: Fn(DiskReport),
{
    fn run(mut self, waiting: &Receiver<Job>) -> Option<Wal<F>> {
        self.disk.wal.keep_reserve(self.disk.reserve);
        if self.disk.wal.is_low() {
            (self.report)(DiskReport::Low(true));
        }
        while let Some(first) = self.wait(waiting) {
            let (mut batch, mut forget) = (Vec::new(), false);
            for job in std::iter::once(first).chain(waiting.try_iter()) {
                match job {
                    Job::Write(write) => batch.push(write),
                    Job::ForgetSuspicion => forget = true,
                }
            }
            // The writes that it depends on were already reported as on disk.
            if forget {
                self.disk.wal.forget_suspicion();
            }
            let Some(seq) = batch.last().map(|write| write.seq) else {
                continue;
            };
            let was_low = self.disk.wal.is_low();
            let started = Instant::now();
            if let Err(error) = self.write(&batch) {
                let why = error.to_string();
                (self.report)(DiskReport::Failed { seq, why });
                return None;
            }
            (self.timed)(started.elapsed(), batch.len());
            (self.report)(DiskReport::Synced(seq));
            if self.disk.wal.is_low() && !was_low {
                (self.report)(DiskReport::Low(true));
            }
        }
        Some(self.disk.wal)
    }

    fn write(&mut self, batch: &[Write]) -> Result<(), WalError> {
        let Worker { disk, complete, .. } = self;
        disk.wal.append(batch)?;
        for write in batch {
            disk.wal.with_reserve(|_| {
                let what = "write beside the log".to_string();
                with_a_file(|| complete(write)).map_err(|source| WalError::Io { what, source })
            })?;
        }
        Ok(())
    }

    /// Waits for the next job. While the reserve is in use, also tries to restore it. `None`: there
    /// will be no more jobs.
    fn wait(&mut self, waiting: &Receiver<Job>) -> Option<Job> {
        while self.disk.wal.is_low() {
            if self.looked.elapsed() >= RESERVE_PAUSE {
                self.disk.wal.keep_reserve(self.disk.reserve);
                self.looked = Instant::now();
                if !self.disk.wal.is_low() {
                    (self.report)(DiskReport::Low(false));
                }
            }
            match waiting.recv_timeout(RESERVE_PAUSE) {
                Ok(job) => return Some(job),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return None,
            }
        }
        waiting.recv().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wal::faulty::MemFiles;
    use crate::wal::{Sizes, Wal};
    use raftwerk_core::{ClusterId, Entries, HardState, NodeId, Term};
    use raftwerk_wire::record::{FORMAT, Opening};
    use std::sync::Arc;

    const OPENING: Opening = Opening {
        format: FORMAT,
        cluster: ClusterId(1),
        node: NodeId(1),
    };

    fn write(seq: u64) -> Write {
        Write {
            seq: WriteSeq(seq),
            install: None,
            hard_state: Some(HardState {
                term: Term(seq),
                vote: None,
            }),
            cut_from: None,
            append: Entries::default(),
            trim_to: None,
            must_sync: true,
        }
    }

    #[test]
    fn what_waits_shares_one_sync() {
        let files = MemFiles::default();
        let (wal, _) = Wal::open(files.clone(), OPENING, Sizes::default()).expect("a new log");
        let calls = files.calls();
        let (reports, received) = channel();
        let gate = Arc::new(std::sync::Mutex::new(()));
        let (held, in_thread) = (gate.lock().expect("free"), Arc::clone(&gate));
        let report = move |report| {
            reports.send(report).expect("the test listens");
            drop(in_thread.lock());
        };
        let flusher = Flusher::start(LogDisk { wal, reserve: 0 }, |_, _| (), |_| Ok(()), report);
        flusher.write(write(1));
        let next = || {
            received
                .recv_timeout(Duration::from_secs(10))
                .expect("a report")
        };
        assert!(matches!(next(), DiskReport::Synced(WriteSeq(1))));
        // The thread stands in its report; all of these collect.
        (2..=40).for_each(|seq| flusher.write(write(seq)));
        drop(held);
        assert!(matches!(next(), DiskReport::Synced(WriteSeq(40))));
        drop(flusher);
        assert_eq!(
            files.calls() - calls,
            2 * 3,
            "write, sync and watermark, twice"
        );
        let (_, found) = Wal::open(files, OPENING, Sizes::default()).expect("a good log");
        assert_eq!(found.state.hard_state.term, Term(40));
    }

    /// Trap D7: a full disk is reported, after the write that needed the reserve; and that
    /// there is again, without anything being written.
    #[test]
    fn d7_a_full_disk_is_told_and_when_there_is_space_again() {
        let files = MemFiles::default();
        let growing = Sizes {
            growth: 0,
            ..Sizes::default()
        };
        let (wal, _) = Wal::open(files.clone(), OPENING, growing).expect("a new log");
        let (reports, received) = channel();
        let report = move |report| reports.send(report).expect("the test listens");
        files.set_space(Some(files.used() + 2_000));
        let flusher = Flusher::start(
            LogDisk {
                wal,
                reserve: 1_000,
            },
            |_, _| (),
            |_| Ok(()),
            report,
        );
        let next = || {
            received
                .recv_timeout(Duration::from_secs(30))
                .expect("a report")
        };
        flusher.write(write(1));
        assert!(matches!(next(), DiskReport::Synced(WriteSeq(1))));
        files.set_space(Some(files.used()));
        flusher.write(write(2));
        assert!(matches!(next(), DiskReport::Synced(WriteSeq(2))));
        assert!(matches!(next(), DiskReport::Low(true)));
        flusher.write(write(3));
        assert!(matches!(next(), DiskReport::Synced(WriteSeq(3))));
        files.set_space(None);
        assert!(matches!(next(), DiskReport::Low(false)));
        flusher.write(write(4));
        assert!(matches!(next(), DiskReport::Synced(WriteSeq(4))));
    }

    #[test]
    fn a_failure_is_reported_and_nothing_is_tried_again() {
        let files = MemFiles::default();
        let (wal, _) = Wal::open(files.clone(), OPENING, Sizes::default()).expect("a new log");
        files.fail_after(1);
        let (reports, received) = channel();
        let report = move |report| reports.send(report).expect("the test listens");
        let flusher = Flusher::start(LogDisk { wal, reserve: 0 }, |_, _| (), |_| Ok(()), report);
        flusher.write(write(1));
        let failed = received.recv().expect("a report");
        assert!(
            matches!(&failed, DiskReport::Failed { seq: WriteSeq(1), why } if why.contains("sync"))
        );
        let calls = files.calls();
        flusher.write(write(2));
        drop(flusher);
        assert!(received.recv().is_err(), "the thread has ended");
        assert_eq!(files.calls(), calls, "nothing was written any more");
    }
}
