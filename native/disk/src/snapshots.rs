//! Writes a node's own snapshots, and receives those of a leader (paper, section 7).
//!
//! A dedicated thread writes the files, so that neither the event loop nor the WAL waits for them.
//! If a write fails, the file is deleted and the node continues with its log. A received snapshot
//! is reported to the core only once it is durable, matches its hash and can be decoded. It is then
//! *staged*, and becomes *active* when the WAL records its installation.
//!
//! | Module      | Purpose                                     |
//! |-------------|---------------------------------------------|
//! | `directory` | File names, and atomic creation of files    |
//! | `boot`      | Selects the snapshot to start from          |
//! | `load`      | Verifies and decodes a snapshot file        |
//! | `incoming`  | Assembles a snapshot from received chunks   |
//! | `decoder`   | Loads a snapshot while it is being received |
//! | `writer`    | The file header, and periodic fsyncs        |

pub mod boot;
mod decoder;
pub mod directory;
mod incoming;
mod load;
#[cfg(test)]
mod tests;
mod writer;

use crate::limits::{
    SNAPSHOT_BYTES, SNAPSHOT_CHUNKS_WAITING, SNAPSHOT_DECODER_REPORT, SNAPSHOT_MAX_PAUSE,
    SNAPSHOT_WRITE_BYTES,
};
use crate::wal::{Files, Stamp};
use directory::SnapshotDir;
use incoming::{ChunkOutcome, Incoming};
use raftwerk_core::{Lane, LogId, SnapshotMeta};
use raftwerk_kv::Store;
use raftwerk_wire::frame::{Chunk, ChunkAck};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::snapshot::SnapshotHasher;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Instant;

/// A notification from the snapshot thread.
#[derive(Debug)]
pub enum SnapshotEvent {
    /// This node's own snapshot is on disk, under its final name. It was written with this stamp.
    Taken(Box<SnapshotMeta>, Option<Stamp>),
    /// This node's own snapshot could not be written, for this reason. The partial file was
    /// deleted.
    Failed(io::Error),
    /// A received snapshot is durable and verified.
    Staged {
        /// The replication session in which it arrived.
        lane: Lane,
        /// The snapshot's metadata.
        meta: Box<SnapshotMeta>,
        /// The decoded store, or `None` if an earlier report included it.
        store: Option<Box<Store>>,
    },
    /// A message to log.
    Warning(String),
}

/// The callbacks of the snapshot thread.
pub trait SnapshotObserver: Send + 'static {
    /// Sends a report to the event loop.
    fn report(&self, report: SnapshotEvent);
    /// Tells the sending node how many bytes of its snapshot have arrived.
    fn acknowledge(&self, to: NodeId, ack: ChunkAck);
    /// A clone of the replica's store, or an empty one. A received snapshot is decoded into a store
    /// that shares unchanged data with this one, to save memory.
    fn store(&self) -> Store;
}

enum Job {
    Take(Box<SnapshotMeta>, Box<Store>),
    /// The sender's ID, and the chunk that it sent.
    Chunk(NodeId, Box<Chunk>),
    Discard(Box<SnapshotMeta>),
    Activate(LogId),
    DropStore(Box<Store>),
    Stop,
}

/// The directory that the snapshot thread writes to.
pub struct SnapshotDisk<F: Files> {
    /// The snapshot files.
    pub dir: SnapshotDir<F>,
    /// The directory's path.
    pub path: PathBuf,
    /// The size of the WAL's reserve. A snapshot must leave half of this free.
    pub reserve: u64,
}

/// A handle to the snapshot thread. On drop, the thread finishes its queued jobs and exits.
pub struct Snapshots {
    path: PathBuf,
    jobs: Sender<Job>,
    thread: Option<std::thread::JoinHandle<()>>,
    chunks: ChunkQueue,
    commit_index: Arc<AtomicU64>,
}

/// Accepts chunks, from any thread.
#[derive(Clone)]
pub struct ChunkQueue {
    jobs: Sender<Job>,
    waiting: Arc<AtomicUsize>,
}

impl Snapshots {
    /// Starts the thread.
    ///
    /// # Panics
    /// If the operating system cannot start a thread.
    pub fn start<F: Files>(disk: SnapshotDisk<F>, observer: impl SnapshotObserver) -> Snapshots {
        let SnapshotDisk { dir, path, reserve } = disk;
        let (jobs, queue) = channel();
        let chunks = ChunkQueue {
            jobs: jobs.clone(),
            waiting: Arc::default(),
        };
        let commit_index = Arc::<AtomicU64>::default();
        let worker = Worker {
            dir,
            reserve,
            observer,
            waiting: Arc::clone(&chunks.waiting),
            commit_index: Arc::clone(&commit_index),
            incoming: None,
            staged: Vec::new(),
        };
        let thread = std::thread::Builder::new().name("snapshots".to_string());
        let thread = thread.spawn(move || worker.run(&queue));
        Snapshots {
            path,
            jobs,
            thread: Some(thread.expect("cannot start the snapshot thread")),
            chunks,
            commit_index,
        }
    }

    fn push(&self, job: Job) {
        // The thread ends only after this handle is dropped.
        let _ = self.jobs.send(job);
    }

    /// Writes `store` as a snapshot. The result is [`SnapshotEvent::Taken`] or [`SnapshotEvent::Failed`].
    pub fn take(&self, meta: SnapshotMeta, store: Store) {
        self.push(Job::Take(meta.into(), store.into()));
    }

    /// Discards a staged snapshot.
    pub fn discard(&self, meta: SnapshotMeta) {
        self.push(Job::Discard(meta.into()));
    }

    /// Marks the snapshot that ends at `last` as active and known to the core, so that older ones
    /// are deleted.
    pub fn set_active(&self, last: LogId) {
        self.push(Job::Activate(last));
    }

    /// Drops a store on the snapshot thread, because freeing a large one is slow.
    pub fn drop_in_background(&self, store: Store) {
        self.push(Job::DropStore(store.into()));
    }

    /// Updates the commit index. Incoming snapshots that end at or before it are not needed.
    pub fn set_commit_index(&self, commit_index: u64) {
        self.commit_index.store(commit_index, SeqCst);
    }

    /// The queue for chunks.
    #[must_use]
    pub fn chunks(&self) -> ChunkQueue {
        self.chunks.clone()
    }

    /// The two paths that a snapshot may have: active, or staged while it is being installed.
    #[must_use]
    pub fn paths(&self, last: LogId) -> [PathBuf; 2] {
        [directory::active_name(last), directory::staged_name(last)]
            .map(|name| self.path.join(name))
    }
}

impl ChunkQueue {
    /// Queues a chunk. If the queue is full it is dropped, and the sender retransmits it.
    pub fn push(&self, from: NodeId, chunk: Chunk) {
        if self.waiting.fetch_add(1, SeqCst) >= SNAPSHOT_CHUNKS_WAITING
            || self.jobs.send(Job::Chunk(from, chunk.into())).is_err()
        {
            self.waiting.fetch_sub(1, SeqCst);
        }
    }
}

impl Drop for Snapshots {
    fn drop(&mut self) {
        // Clones of the chunk queue may still exist.
        self.push(Job::Stop);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// The state of the thread.
struct Worker<F: Files, H> {
    dir: SnapshotDir<F>,
    /// The disk space that the WAL reserves for a full disk, in bytes.
    reserve: u64,
    observer: H,
    /// The number of received chunks in the job queue.
    waiting: Arc<AtomicUsize>,
    /// The group's commit index.
    commit_index: Arc<AtomicU64>,
    incoming: Option<Incoming<F>>,
    /// Received snapshots that have been neither installed nor discarded.
    staged: Vec<SnapshotMeta>,
}

impl<F: Files, H: SnapshotObserver> Worker<F, H> {
    fn run(mut self, queue: &Receiver<Job>) {
        while let Ok(job) = queue.recv() {
            match job {
                Job::Take(meta, store) => self.take(&meta, &store),
                Job::Chunk(from, chunk) => {
                    self.waiting.fetch_sub(1, SeqCst);
                    self.receive_chunk(from, *chunk);
                }
                Job::Discard(meta) => self.discard(&meta),
                Job::Activate(last) => {
                    // The decoder must not keep a store alive that the replica has replaced.
                    let is_installed = self.staged.iter().any(|meta| meta.last == last);
                    if is_installed && let Some(incoming) = &mut self.incoming {
                        incoming.stop_decoding();
                    }
                    self.staged.retain(|meta| meta.last != last);
                    self.clean_up(|dir| dir.remove_older(last));
                }
                Job::DropStore(store) => drop(store),
                Job::Stop => return,
            }
        }
    }

    /// Deletes obsolete files. Failure is only logged, because the next start deletes them.
    fn clean_up(&self, remove: impl FnOnce(&SnapshotDir<F>) -> io::Result<()>) {
        if let Err(error) = remove(&self.dir) {
            let message = format!("cannot remove an obsolete snapshot: {error}");
            self.observer.report(SnapshotEvent::Warning(message));
        }
    }

    /// Deletes a staged snapshot, unless a newer one with the same file name has replaced it.
    fn discard(&mut self, meta: &SnapshotMeta) {
        if let Some(position) = self.staged.iter().position(|staged| staged == meta) {
            self.staged.swap_remove(position);
            self.clean_up(|dir| dir.remove(&directory::staged_name(meta.last)));
        }
    }

    fn take(&self, meta: &SnapshotMeta, store: &Store) {
        self.observer.report(match self.write(meta, store) {
            Ok((meta, stamp)) => SnapshotEvent::Taken(meta.into(), stamp),
            Err(error) => {
                let name = directory::temp_name(&directory::active_name(meta.last));
                self.clean_up(|dir| dir.remove(&name));
                SnapshotEvent::Failed(error)
            }
        });
    }

    /// Encodes, hashes and writes the store in one pass.
    fn write(
        &self,
        meta: &SnapshotMeta,
        store: &Store,
    ) -> io::Result<(SnapshotMeta, Option<Stamp>)> {
        const { assert!(SNAPSHOT_WRITE_BYTES.is_multiple_of(SnapshotHasher::BLOCK)) };
        let mut free = self.dir.free_space();
        // Near a limit, measure the store first. Otherwise every attempt would fill the disk before
        // it fails.
        let estimate = store.live_bytes() + store.history_bytes();
        if self.check_size(estimate + estimate / 2, free).is_err() {
            let mut bytes = 0;
            store.encode_chunked(SnapshotHasher::BLOCK, &mut |block| {
                bytes += block.len() as u64
            });
            // The WAL has grown during that pass.
            free = self.dir.free_space();
            self.check_size(bytes, free)?;
        }
        self.dir.write_chunks(meta, |write_chunk| {
            let mut bytes = 0;
            let mut hash = SnapshotHasher::default();
            let mut written = Ok(());
            let mut step_started = Instant::now();
            store.encode_chunked(SNAPSHOT_WRITE_BYTES, &mut |chunk| {
                if written.is_ok() {
                    bytes += chunk.len() as u64;
                    chunk
                        .chunks(SnapshotHasher::BLOCK)
                        .for_each(|block| hash.update(block));
                    // Leave the disk and the core to requests for as long as encoding took. A pause
                    // that grew with the disk's latency would let the log outgrow a slow disk.
                    std::thread::sleep(step_started.elapsed().min(SNAPSHOT_MAX_PAUSE));
                    // The estimate omits sessions, leases and settings.
                    written = self
                        .check_size(bytes, free)
                        .and_then(|()| write_chunk(chunk));
                    step_started = Instant::now();
                }
            });
            written.map(|()| (bytes, hash.finish()))
        })
    }

    /// Checks that a state of this size may be written to a disk with `free` bytes.
    fn check_size(&self, bytes: u64, free: Option<u64>) -> io::Result<()> {
        if bytes > SNAPSHOT_BYTES {
            return Err(io::Error::other(format!(
                "the state is at least {bytes} bytes, but the snapshot size limit is {SNAPSHOT_BYTES}"
            )));
        }
        // Leave the last free space to the WAL, because a failed WAL write stops the node.
        if free.is_some_and(|free| free < self.reserve / 2 + bytes) {
            return Err(io::Error::other("there is not enough space on the disk"));
        }
        Ok(())
    }

    /// Stores a received chunk, and acknowledges the number of bytes received so far.
    fn receive_chunk(&mut self, from: NodeId, chunk: Chunk) {
        let group = chunk.group;
        let lane = chunk.lane;
        let last = chunk.meta.last;
        // `lane` identifies the leader's replication session.
        let progress_ack = |received_bytes| ChunkAck {
            group,
            lane,
            last,
            received_bytes,
            staged: false,
        };
        let complete_ack = |total_bytes| ChunkAck {
            staged: true,
            ..progress_ack(total_bytes)
        };
        if last.index.0 <= self.commit_index.load(SeqCst) {
            // The node has committed all that this snapshot covers, so end the transfer.
            return self
                .observer
                .acknowledge(from, complete_ack(chunk.meta.bytes));
        }
        // This snapshot was already received in full, so repeat the acknowledgment and the report.
        if self.staged.contains(&chunk.meta) {
            self.observer
                .acknowledge(from, complete_ack(chunk.meta.bytes));
            let meta = chunk.meta.into();
            // The first report has already delivered the store.
            let store = None;
            return self
                .observer
                .report(SnapshotEvent::Staged { lane, meta, store });
        }
        let total_bytes = chunk.meta.bytes;
        let mut reported_at = Instant::now();
        // Without these acknowledgments, the leader could not tell a slow decoder from a stuck one.
        let on_progress = || {
            if reported_at.elapsed() >= SNAPSHOT_DECODER_REPORT {
                reported_at = Instant::now();
                self.observer.acknowledge(from, progress_ack(total_bytes));
            }
        };
        let current_store = || self.observer.store();
        match Incoming::receive(
            &mut self.incoming,
            &self.dir,
            chunk,
            current_store,
            on_progress,
        ) {
            ChunkOutcome::Ignored => {}
            ChunkOutcome::Received(received_bytes) => self
                .observer
                .acknowledge(from, progress_ack(received_bytes)),
            ChunkOutcome::Discarded(reason) => {
                self.observer.report(SnapshotEvent::Warning(reason));
                // The leader has to start over.
                self.observer.acknowledge(from, progress_ack(0));
            }
            ChunkOutcome::Complete(meta, store) => {
                self.observer.acknowledge(from, complete_ack(meta.bytes));
                // The new file has replaced any staged snapshot with the same last entry.
                self.staged.retain(|staged| staged.last != last);
                self.staged.push((*meta).clone());
                let store = Some(store);
                self.observer
                    .report(SnapshotEvent::Staged { lane, meta, store });
            }
        }
    }
}
