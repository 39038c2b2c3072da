//! The thread of the shared log: one write and one sync for whatever the groups of a node have queued.

use crate::error::NodeError;
use crate::inbox::{Inbox, Urgent};
use crate::metrics::Metrics;
use crate::node::disk::shared::OpenShared;
use raftwerk_core::{Entry, Write, WriteSeq};
use raftwerk_disk::flusher::{DiskReport, Flusher, LogDisk, LogQueue};
use raftwerk_disk::identity::applied::PAUSE;
use raftwerk_disk::wal::Files;
use raftwerk_disk::wal::shared::{ReplicaLog, SharedLog};
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{oneshot, watch};

/// The newest entry that a state machine has applied since its start.
pub type Reached = watch::Receiver<Option<raftwerk_core::LogId>>;

/// Does whatever else a write of a group needs, before the write is reported as on disk.
pub type Complete = Arc<dyn Fn(&Write) -> io::Result<()> + Send + Sync>;

/// A write that is not on disk yet.
struct Pending {
    /// The write as its group made it.
    of_group: Option<(Complete, Write)>,
    synced: Box<dyn FnOnce() + Send>,
}

/// What the log thread shares with the event loops.
struct Progress {
    pending: Mutex<BTreeMap<WriteSeq, (Pending, u64)>>,
    /// The bytes of those writes.
    unwritten: AtomicU64,
    space: Mutex<Space>,
    main: Arc<Inbox>,
}

#[derive(Default)]
struct Space {
    low: bool,
    /// While `main` has its own log, that reports to it.
    holds_main: bool,
}

/// The shared log with its thread.
pub struct SharedDisk {
    log: Mutex<SharedLog>,
    progress: Arc<Progress>,
    flusher: Box<dyn LogQueue + Sync>,
}

impl SharedDisk {
    /// Starts the thread. A failure of the disk is reported to `main`.
    pub fn start<F: Files + Clone>(
        OpenShared { wal, mut log }: OpenShared<F>,
        reserve: u64,
        metrics: Arc<Metrics>,
        main: Arc<Inbox>,
    ) -> Arc<SharedDisk> {
        let progress = Arc::new(Progress {
            pending: Mutex::default(),
            unwritten: AtomicU64::new(0),
            space: Mutex::default(),
            main,
        });
        let (files, queued) = (wal.files().clone(), Arc::clone(&progress));
        // Half of the space stays for the entries that follow.
        log.limit_copies(move || {
            let unwritten = queued.unwritten.load(SeqCst);
            Some(files.room()?.saturating_sub(unwritten) / 2)
        });
        let (completing, reporting) = (Arc::clone(&progress), Arc::clone(&progress));
        let complete = move |write: &Write| completing.complete(write.seq);
        let report = move |report| reporting.report(report);
        let flusher = Flusher::start(
            LogDisk { wal, reserve },
            move |took, writes| metrics.synced(took, writes),
            complete,
            report,
        );
        Arc::new(SharedDisk {
            log: Mutex::new(log),
            progress,
            flusher: Box::new(flusher),
        })
    }

    /// The id of the last replica of a group, and whether it still exists.
    pub fn last_replica(&self, group: u32) -> (u64, bool) {
        lock(&self.log)
            .get(group)
            .map_or((0, false), |log| (log.replica, !log.destroyed))
    }

    /// The log of a group.
    pub fn read(&self, group: u32) -> ReplicaLog {
        lock(&self.log).get(group).cloned().unwrap_or_default()
    }

    /// Replaces the log of a group that does not run, and waits for the disk.
    pub async fn replace(&self, group: u32, new: ReplicaLog) -> Result<(), String> {
        let (report, done) = oneshot::channel();
        let synced = Box::new(|| report.send(()).unwrap_or_default());
        self.queue(
            Pending {
                of_group: None,
                synced,
            },
            |log| Some(log.replace(group, new)),
        );
        done.await.map_err(|_| "the disk failed".to_string())
    }

    /// Records how far a replica has applied its log, until it stops. Each of its writes does that too, so
    /// this writes only when no other follows soon. Without it, a node that starts without a leader would
    /// not show the last entries that it had applied.
    pub async fn record_applied(&self, group: u32, mut reached: Reached) {
        while reached.changed().await.is_ok() {
            let applied = *reached.borrow_and_update();
            tokio::time::sleep(PAUSE).await;
            let pending = Pending {
                of_group: None,
                synced: Box::new(|| ()),
            };
            self.queue(pending, |log| log.record_applied(group, applied?));
        }
    }

    /// Whether the disk is full.
    pub fn is_low(&self) -> bool {
        lock(&self.progress.space).low
    }

    /// From now on, reports to `main` whether the disk is full. `believed`: what it was last reported.
    pub fn report_space_to_main(&self, believed: bool) {
        let mut space = lock(&self.progress.space);
        space.holds_main = true;
        if space.low != believed {
            let report = DiskReport::Low(space.low);
            self.progress.main.urgent(Urgent::Disk(report));
        }
    }

    fn queue(&self, pending: Pending, change: impl FnOnce(&mut SharedLog) -> Option<Write>) {
        // Locked to the end, so that writes reach the thread in their order.
        let mut log = lock(&self.log);
        let Some(write) = change(&mut log) else {
            return;
        };
        let bytes = write.append.iter().map(Entry::size).sum();
        self.progress.unwritten.fetch_add(bytes, SeqCst);
        lock(&self.progress.pending).insert(write.seq, (pending, bytes));
        self.flusher.write(write);
    }
}

impl Progress {
    fn complete(&self, seq: WriteSeq) -> io::Result<()> {
        let of_group = lock(&self.pending)
            .get(&seq)
            .and_then(|(pending, _)| pending.of_group.clone());
        of_group.map_or(Ok(()), |(complete, write)| complete(&write))
    }

    fn report(&self, report: DiskReport) {
        match report {
            DiskReport::Synced(last) => {
                let done: Vec<_> = lock(&self.pending)
                    .extract_if(..=last, |_, _| true)
                    .collect();
                for (_, (pending, bytes)) in done {
                    self.unwritten.fetch_sub(bytes, SeqCst);
                    (pending.synced)();
                }
            }
            DiskReport::Low(low) => {
                let mut space = lock(&self.space);
                space.low = low;
                if space.holds_main {
                    self.main.urgent(Urgent::Disk(report));
                }
            }
            DiskReport::Failed { why, .. } => {
                self.main.urgent(Urgent::Fail(NodeError::disk(&why)));
                lock(&self.pending).clear();
            }
        }
    }
}

/// The way of one group to the shared log.
pub struct GroupQueue {
    pub disk: Arc<SharedDisk>,
    pub group: u32,
    pub inbox: Arc<Inbox>,
    pub complete: Complete,
    /// The last entry that it has applied, unless that is recorded elsewhere.
    pub applied: Option<Reached>,
}

impl LogQueue for GroupQueue {
    fn write(&self, write: Write) {
        let (inbox, seq) = (Arc::clone(&self.inbox), write.seq);
        let pending = Pending {
            of_group: Some((Arc::clone(&self.complete), write.clone())),
            synced: Box::new(move || inbox.urgent(Urgent::Disk(DiskReport::Synced(seq)))),
        };
        let applied = self.applied.as_ref().and_then(|reached| *reached.borrow());
        self.disk
            .queue(pending, |log| Some(log.write(self.group, &write, applied)));
    }
}

pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
