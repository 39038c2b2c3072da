//! The folder `ranges` of a data directory: one log for all replicas, and the snapshots of each.
//!
//! The log of `main` stays apart, so that a cluster keeps its files and its repairs when it gets ranges.
//! A damaged record of the shared log may have held the vote of any replica, so there is no repair: the
//! node does not start, and its replicas are made anew elsewhere.

use crate::error::NodeError;
use crate::flusher::{DiskReport, Flusher, LogDisk, LogQueue};
use crate::identity;
use crate::inbox::{Inbox, Urgent};
use crate::limits::{RESERVE_BYTES, SEGMENT_BYTES};
use crate::metrics::Metrics;
use crate::options::NodeOptions;
use crate::snapshots::folder::Folder;
use crate::wal::shared::{ReplicaLog, SharedLog};
use crate::wal::{DirFiles, Sizes, Verdict, Wal, free_reserve};
use raftwerk_core::{LogId, NodeId, Write, WriteSeq};
use raftwerk_wire::record::{FORMAT, Opening};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

/// The folder.
pub const FOLDER: &str = "ranges";
/// This file beside it proves that there was a log.
pub const PROOF: &str = "ranges.json";
/// What to do about data that is lost.
pub const REPLACE: &str =
    "Replace this node by a new one with an empty --data: the other replicas have the data";

/// A write that is not on disk yet.
struct Pending {
    /// The snapshot that it puts in force.
    install: Option<(Folder<DirFiles>, LogId)>,
    synced: Box<dyn FnOnce() + Send>,
}

/// What the log thread shares with the event loops.
#[derive(Default)]
struct Progress {
    pending: Mutex<BTreeMap<WriteSeq, Pending>>,
    low: AtomicBool,
}

/// The shared log with its thread.
pub struct RangeDisk {
    log: Mutex<SharedLog>,
    progress: Arc<Progress>,
    flusher: Flusher,
}

impl RangeDisk {
    /// Opens the log, or begins it. A later failure of the disk is reported to `main`.
    pub fn open(
        options: &NodeOptions,
        metrics: Arc<Metrics>,
        main: Arc<Inbox>,
    ) -> Result<RangeDisk, String> {
        let text = |error: std::io::Error| error.to_string();
        let folder = options.data.join(FOLDER);
        DirFiles::new(&folder).map_err(text)?;
        let files = DirFiles::new(&folder.join("log")).map_err(text)?;
        let opening = Opening {
            format: FORMAT,
            cluster: options.cluster,
            node: NodeId(options.id),
        };
        let open = || Wal::open(files.clone(), opening, Sizes::default());
        let opened = match open() {
            Err(error) if error.is_full() && free_reserve(&files) => open(),
            opened => opened,
        };
        let (mut wal, found) = opened.map_err(|error| error.to_string())?;
        if matches!(found.verdict, Verdict::Suspect(_)) {
            return Err(format!(
                "the log is damaged, and may have lost votes. {REPLACE}"
            ));
        }
        let log = SharedLog::replay(found.state, 4 * SEGMENT_BYTES);
        let mut log =
            log.ok_or("the log was written by a newer version of raftwerk: start that one")?;
        // Group 0 has no log here. An empty one for it tells a new shared log from one that lost files.
        if !options.data.join(PROOF).exists() {
            wal.append(&[log.replace(0, ReplicaLog::default())])
                .map_err(|error| error.to_string())?;
            identity::replace(&options.data, PROOF, &true).map_err(text)?;
        } else if log.get(0).is_none() {
            return Err(format!("files of the log were deleted. {REPLACE}"));
        }
        let disk = LogDisk {
            wal,
            reserve: options.disk_reserve.unwrap_or(RESERVE_BYTES),
        };
        let progress = Arc::new(Progress::default());
        let (completing, reporting) = (Arc::clone(&progress), Arc::clone(&progress));
        let complete = move |write: &Write| completing.complete(write.seq);
        let flusher = Flusher::start(disk, metrics, complete, move |report| {
            reporting.report(report, &main)
        });
        Ok(RangeDisk {
            log: Mutex::new(log),
            progress,
            flusher,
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
                install: None,
                synced,
            },
            |log| log.replace(group, new),
        );
        done.await.map_err(|_| "the disk failed".to_string())
    }

    /// Whether the disk is full.
    pub fn is_low(&self) -> bool {
        self.progress.low.load(Relaxed)
    }

    fn queue(&self, pending: Pending, change: impl FnOnce(&mut SharedLog) -> Write) {
        // Locked to the end, so that writes reach the thread in their order.
        let mut log = lock(&self.log);
        let write = change(&mut log);
        lock(&self.progress.pending).insert(write.seq, pending);
        self.flusher.write(write);
    }
}

impl Progress {
    fn complete(&self, seq: WriteSeq) -> std::io::Result<()> {
        let install = lock(&self.pending)
            .get(&seq)
            .and_then(|pending| pending.install.clone());
        install.map_or(Ok(()), |(folder, last)| folder.install(last))
    }

    fn report(&self, report: DiskReport, main: &Inbox) {
        match report {
            DiskReport::Synced(last) => {
                let done: Vec<_> = lock(&self.pending)
                    .extract_if(..=last, |_, _| true)
                    .collect();
                done.into_iter().for_each(|(_, pending)| (pending.synced)());
            }
            DiskReport::Low(low) => self.low.store(low, Relaxed),
            DiskReport::Failed { why, .. } => {
                main.urgent(Urgent::Fail(NodeError::disk(&why)));
                lock(&self.pending).clear();
            }
        }
    }
}

/// The way of one replica to the shared log.
pub struct ReplicaQueue<A> {
    pub disk: Arc<RangeDisk>,
    pub group: u32,
    pub snapshots: Folder<DirFiles>,
    pub inbox: Arc<Inbox>,
    /// Returns the last entry that it has applied.
    pub applied: A,
}

impl<A: Fn() -> Option<LogId> + Send> LogQueue for ReplicaQueue<A> {
    fn write(&self, write: Write) {
        let (inbox, seq) = (Arc::clone(&self.inbox), write.seq);
        let pending = Pending {
            install: write
                .install
                .as_ref()
                .map(|meta| (self.snapshots.clone(), meta.last)),
            synced: Box::new(move || inbox.urgent(Urgent::Disk(DiskReport::Synced(seq)))),
        };
        self.disk.queue(pending, |log| {
            log.write(self.group, &write, (self.applied)())
        });
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
