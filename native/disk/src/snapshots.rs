//! Snapshots of a node: takes its own, and receives those of a leader (paper 7, thesis 5).
//!
//! A thread of its own writes the files, so that neither the loop nor the log waits for them.
//! Nothing counts before the thread has reported it. Guarantees: a file that fails is discarded,
//! and the node continues with its log. A received snapshot is reported to the core only when all
//! of it is on disk, its hash is right and its state can be loaded (traps S3, S7, S11). The queue
//! of chunks and the size of a snapshot are bounded.
//!
//! | file       | is                                             |
//! |------------|------------------------------------------------|
//! | `folder`   | the files and their names                      |
//! | `boot`     | finds the snapshot from which a node starts    |
//! | `load`     | reads the store in a file                      |
//! | `incoming` | a snapshot that is being received              |

pub mod boot;
pub mod folder;
mod incoming;
mod load;
#[cfg(test)]
mod tests;

use crate::limits::{SNAPSHOT_BYTES, SNAPSHOT_CHUNKS_WAITING};
use crate::wal::Files;
use folder::Folder;
use incoming::{ChunkOutcome, Incoming};
use raftwerk_core::{Lane, LogId, SnapshotMeta};
use raftwerk_kv::Store;
use raftwerk_wire::frame::{Chunk, Got};
use raftwerk_wire::snapshot::Hash;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc::{Receiver, Sender, channel};

/// What the thread has done.
#[derive(Debug)]
pub enum Report {
    /// This node's own snapshot is on disk, under its final name.
    Taken(Box<SnapshotMeta>),
    /// This node's own snapshot could not be written, and nothing of it is left.
    NotTaken(String),
    /// A received snapshot is on disk beside the log, and verified.
    Staged {
        /// The session it came in.
        lane: Lane,
        /// What it covers.
        meta: Box<SnapshotMeta>,
        /// Its state; `None` if that was reported before.
        store: Option<Box<Store>>,
    },
    /// Something to be logged.
    Note(String),
}

/// Receives what the thread has to say.
pub trait Hears: Send + 'static {
    /// Reports to the loop what was done.
    fn report(&self, report: Report);
    /// Reports to a sender how much of its snapshot has arrived.
    fn answer(&self, to: u64, got: Got);
    /// A copy of the replica's store, or else an empty one. It only saves memory.
    fn store(&self) -> Store;
}

enum Job {
    Take(Box<SnapshotMeta>, Box<Store>),
    Chunk(u64, Box<Chunk>),
    Discard(Box<SnapshotMeta>),
    InForce(LogId),
    Forget(Box<Store>),
    Stop,
}

/// Where the snapshots are, and how much space they leave.
pub struct SnapshotDisk<F: Files> {
    /// The files.
    pub folder: Folder<F>,
    /// The path of their folder.
    pub path: PathBuf,
    /// Bytes that the log beside them keeps in reserve. A snapshot leaves half of that free.
    pub reserve: u64,
}

/// Handle of the thread. When it is dropped, the thread finishes its current task and ends.
pub struct Snapshots {
    path: PathBuf,
    jobs: Sender<Job>,
    thread: Option<std::thread::JoinHandle<()>>,
    chunks: ChunkQueue,
    commit: Arc<AtomicU64>,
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
    pub fn start<F: Files>(disk: SnapshotDisk<F>, hears: impl Hears) -> Snapshots {
        let SnapshotDisk {
            folder,
            path,
            reserve,
        } = disk;
        let (jobs, queue) = channel();
        let chunks = ChunkQueue {
            jobs: jobs.clone(),
            waiting: Arc::default(),
        };
        let commit = Arc::<AtomicU64>::default();
        let work = Worker {
            folder,
            reserve,
            hears,
            waiting: Arc::clone(&chunks.waiting),
            commit: Arc::clone(&commit),
            incoming: None,
            staged: Vec::new(),
        };
        let thread = std::thread::Builder::new().name("snapshots".to_string());
        let thread = thread.spawn(move || work.run(&queue));
        Snapshots {
            path,
            jobs,
            thread: Some(thread.expect("a thread for snapshots")),
            chunks,
            commit,
        }
    }

    fn push(&self, job: Job) {
        // The thread ends only after this handle is dropped.
        let _ = self.jobs.send(job);
    }

    /// Writes a state as a snapshot with this metadata. Reported as taken or not taken.
    pub fn take(&self, meta: SnapshotMeta, store: Store) {
        self.push(Job::Take(meta.into(), store.into()));
    }

    /// Discards a staged snapshot.
    pub fn discard(&self, meta: SnapshotMeta) {
        self.push(Job::Discard(meta.into()));
    }

    /// Notes that this snapshot is in force and known to the core, so older ones may be removed.
    pub fn in_force(&self, last: LogId) {
        self.push(Job::InForce(last));
    }

    /// Frees a state, which takes a while if it is large.
    pub fn forget(&self, store: Store) {
        self.push(Job::Forget(store.into()));
    }

    /// Notes the commit index: up to there this node needs no snapshot from others.
    pub fn committed(&self, commit: u64) {
        self.commit.store(commit, SeqCst);
    }

    /// The queue for chunks.
    #[must_use]
    pub fn chunks(&self) -> ChunkQueue {
        self.chunks.clone()
    }

    /// The paths that a snapshot may have while it is in force, or is just being put in force.
    #[must_use]
    pub fn paths(&self, last: LogId) -> [PathBuf; 2] {
        [folder::snap(last), folder::staged(last)].map(|name| self.path.join(name))
    }
}

impl ChunkQueue {
    /// Queues a chunk. If too many wait it is dropped, as on a network, and its sender asks again.
    pub fn chunk(&self, from: u64, chunk: Chunk) {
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
    folder: Folder<F>,
    reserve: u64,
    hears: H,
    waiting: Arc<AtomicUsize>,
    commit: Arc<AtomicU64>,
    incoming: Option<Incoming<F>>,
    /// Snapshots on disk beside the log that are neither in force nor discarded yet.
    staged: Vec<SnapshotMeta>,
}

impl<F: Files, H: Hears> Worker<F, H> {
    fn run(mut self, queue: &Receiver<Job>) {
        while let Ok(job) = queue.recv() {
            match job {
                Job::Take(meta, store) => self.take(*meta, &store),
                Job::Chunk(from, chunk) => {
                    self.waiting.fetch_sub(1, SeqCst);
                    self.chunk(from, *chunk);
                }
                Job::Discard(meta) => self.discard(&meta),
                Job::InForce(last) => {
                    self.staged.retain(|meta| meta.last != last);
                    self.tidy(|folder| folder.remove_older(last));
                }
                Job::Forget(store) => drop(store),
                Job::Stop => return,
            }
        }
    }

    /// Removes files that are not needed. If that fails, the next start removes them.
    fn tidy(&self, remove: impl FnOnce(&Folder<F>) -> std::io::Result<()>) {
        if let Err(error) = remove(&self.folder) {
            let note = format!("cannot remove an obsolete snapshot: {error}");
            self.hears.report(Report::Note(note));
        }
    }

    /// Removes the file only if it is still that of this snapshot: a newer one may have the same
    /// name.
    fn discard(&mut self, meta: &SnapshotMeta) {
        if let Some(place) = self.staged.iter().position(|staged| staged == meta) {
            self.staged.swap_remove(place);
            self.tidy(|folder| folder.remove(&folder::staged(meta.last)));
        }
    }

    fn take(&self, mut meta: SnapshotMeta, store: &Store) {
        // The file begins with length and hash, so the state is encoded twice rather than kept.
        let (mut bytes, mut hash) = (0, Hash::default());
        store.encode_in_pieces(Hash::BLOCK, &mut |block| {
            bytes += block.len() as u64;
            hash.block(block);
        });
        (meta.bytes, meta.hash) = (bytes, hash.finish());
        if bytes > SNAPSHOT_BYTES {
            let why = format!(
                "the state is {bytes} bytes, but the snapshot size limit is {SNAPSHOT_BYTES}"
            );
            return self.hears.report(Report::NotTaken(why));
        }
        // The last space on a disk is for the log, since a write of the log that fails ends the
        // node.
        let room = self.folder.room();
        if room.is_some_and(|room| room < self.reserve / 2 + bytes) {
            let why = "there is not enough space on the disk".to_string();
            return self.hears.report(Report::NotTaken(why));
        }
        let written = self.folder.write_pieces(&meta, |take| {
            store.encode_in_pieces(folder::SYNC_BYTES, take)
        });
        self.hears.report(match written {
            Ok(()) => Report::Taken(meta.into()),
            Err(error) => {
                let name = folder::new(&folder::snap(meta.last));
                self.tidy(|folder| folder.remove(&name));
                Report::NotTaken(error.to_string())
            }
        });
    }

    fn chunk(&mut self, from: u64, chunk: Chunk) {
        let (group, lane, last) = (chunk.group, chunk.lane, chunk.meta.last);
        let got = |upto, staged| Got {
            group,
            lane,
            last,
            upto,
            staged,
        };
        if last.index.0 <= self.commit.load(SeqCst) {
            // It is no longer needed, and the core reports that to the leader.
            return self.hears.answer(from, got(chunk.meta.bytes, true));
        }
        if self.staged.contains(&chunk.meta) {
            self.hears.answer(from, got(chunk.meta.bytes, true));
            let meta = chunk.meta.into();
            let store = None;
            return self.hears.report(Report::Staged { lane, meta, store });
        }
        match Incoming::receive(&mut self.incoming, &self.folder, chunk, || {
            self.hears.store()
        }) {
            ChunkOutcome::Ignored => {}
            ChunkOutcome::Upto(upto) => self.hears.answer(from, got(upto, false)),
            ChunkOutcome::Discarded(why) => {
                self.hears.report(Report::Note(why));
                self.hears.answer(from, got(0, false));
            }
            ChunkOutcome::Complete(meta, store) => {
                self.hears.answer(from, got(meta.bytes, true));
                self.staged.retain(|staged| staged.last != last);
                self.staged.push((*meta).clone());
                let store = Some(store);
                self.hears.report(Report::Staged { lane, meta, store });
            }
        }
    }
}
