//! A group's snapshot directory.
//!
//! | Name                | Meaning                                                       |
//! |---------------------|---------------------------------------------------------------|
//! | `INDEX-TERM.snap`   | Active. The newest valid one is used.                         |
//! | `INDEX-TERM.staged` | Received and verified. Active once the WAL records that.      |
//! | `NAME.new`          | Being written.                                                |
//! | `damaged-NAME`      | Found corrupt at startup, and never read again.               |
//!
//! A file gets one of the first two names only once its content is durable, and the rename is
//! synced too.

use super::decoder::Decoder;
use super::load::{load, verify};
use super::writer::{append, encode_header};
use crate::limits::{SNAPSHOT_DECODER_IDLE, SNAPSHOT_WRITE_BYTES};
use crate::progress::Progress;
use crate::wal::{Files, LogFile, Stamp};
use parking_lot::Mutex;
use raftwerk_core::{ClusterId, LogId, SnapshotMeta};
use raftwerk_kv::Store;
use raftwerk_wire::newer::NewerVersionError;
use std::collections::BTreeMap;
use std::io;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

/// After each chunk, this much of the file before it is dropped from the page cache. The kernel
/// frees only whole folios, of up to 2 MiB, so consecutive ranges have to overlap.
const RELEASE_BYTES: u64 = 4 << 20;

/// The snapshot files of one group.
#[derive(Clone, Debug)]
pub struct SnapshotDir<F> {
    files: F,
    cluster: ClusterId,
    progress: Progress,
    preload: Arc<Mutex<Option<Preload>>>,
    /// The stamps that loaded and received snapshots had when they were verified.
    stamps: Arc<Mutex<BTreeMap<LogId, Option<Stamp>>>>,
}

/// The outcome of loading a snapshot file. The outer error is an I/O failure.
pub(super) type LoadResult = io::Result<Result<(SnapshotMeta, Store), SnapshotError>>;

/// A snapshot that another thread is loading.
#[derive(Debug)]
struct Preload {
    name: String,
    thread: JoinHandle<LoadResult>,
}

/// Why a snapshot file cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The file is corrupt.
    #[error("{0}")]
    Corrupt(String),
    /// It is intact, but belongs to another cluster.
    #[error("{0}")]
    Foreign(String),
    /// It is intact, but a newer version wrote it. Treating it as corrupt would discard data that
    /// the newer version can read.
    #[error("{0}")]
    Newer(NewerVersionError),
}

/// The file name of the active snapshot that ends with the entry `last`.
pub fn active_name(last: LogId) -> String {
    format!("{}-{}.snap", last.index.0, last.term.0)
}

/// The file name of a received snapshot that is not installed yet.
pub fn staged_name(last: LogId) -> String {
    format!("{}-{}.staged", last.index.0, last.term.0)
}

/// The name of a file while it is being written.
pub fn temp_name(name: &str) -> String {
    format!("{name}.new")
}

/// Parses a file name with this extension into the snapshot's last entry.
#[must_use]
pub fn parse(name: &str, extension: &str) -> Option<LogId> {
    let (index, term) = name.strip_suffix(extension)?.split_once('-')?;
    let last = LogId::new(term.parse().ok()?, index.parse().ok()?);
    // Accept only the canonical spelling of the numbers.
    [active_name(last), staged_name(last)]
        .contains(&name.to_string())
        .then_some(last)
}

impl<F: Files> SnapshotDir<F> {
    /// Uses `files` for snapshots with this cluster ID.
    pub fn new(files: F, cluster: ClusterId) -> SnapshotDir<F> {
        SnapshotDir {
            files,
            cluster,
            progress: Progress::default(),
            preload: Arc::default(),
            stamps: Arc::default(),
        }
    }

    /// Makes [`load`](Self::load) report how many bytes it has read.
    #[must_use]
    pub fn with_progress(self, progress: Progress) -> Self {
        SnapshotDir { progress, ..self }
    }

    /// The last entries of the active snapshots, newest first.
    pub fn active(&self) -> io::Result<Vec<LogId>> {
        let names = self.files.names()?;
        let mut found: Vec<LogId> = names
            .iter()
            .filter_map(|name| parse(name, ".snap"))
            .collect();
        found.sort_by_key(|last| std::cmp::Reverse((last.index, last.term)));
        Ok(found)
    }

    /// The names and last entries of the snapshots that a node could start from, newest first.
    /// `installed` is the last installation that the WAL records.
    pub fn candidates(&self, installed: Option<LogId>) -> io::Result<Vec<(String, LogId)>> {
        let mut names = Vec::new();
        if let Some(last) = installed
            && self.has(&staged_name(last))?
        {
            names.push((staged_name(last), last));
        }
        let active_snapshots = self.active()?.into_iter();
        names.extend(active_snapshots.map(|last| (active_name(last), last)));
        Ok(names)
    }

    /// The metadata of the newest active snapshot that passes its checksum.
    pub(crate) fn newest_intact(&self) -> Option<SnapshotMeta> {
        self.active().ok()?.into_iter().find_map(|last| {
            let header = verify(self.files.open(&active_name(last)).ok()?)?;
            (header.cluster == self.cluster && header.meta.last == last).then_some(header.meta)
        })
    }

    /// Writes an active snapshot atomically.
    pub fn write(&self, meta: &SnapshotMeta, state: &[u8]) -> io::Result<()> {
        self.write_chunks(meta, |write_chunk| {
            state
                .chunks(SNAPSHOT_WRITE_BYTES)
                .try_for_each(write_chunk)?;
            Ok((meta.bytes, meta.hash))
        })?;
        Ok(())
    }

    /// Like [`SnapshotDir::write`], but `state` produces the data in chunks of at most
    /// [`SNAPSHOT_WRITE_BYTES`], and then its length and hash. Returns `meta` with those two set,
    /// and the stamp that the file had before it got its final name.
    pub(super) fn write_chunks(
        &self,
        meta: &SnapshotMeta,
        state: impl FnOnce(&mut dyn FnMut(&[u8]) -> io::Result<()>) -> io::Result<(u64, u64)>,
    ) -> io::Result<(SnapshotMeta, Option<Stamp>)> {
        let name = active_name(meta.last);
        let mut offset = encode_header(self.cluster, meta)?.len() as u64;
        let mut file = self.create(&temp_name(&name))?;
        let (bytes, hash) = state(&mut |chunk| {
            append(&mut file, offset, chunk)?;
            // Reusing a few pages costs much less CPU time than filling the page cache with a
            // file that may never be read. This also starts the new chunk's write-back, so a WAL
            // fsync waits behind less data. It skips the last page, which is still being filled.
            offset += chunk.len() as u64;
            let end = offset - offset % SNAPSHOT_WRITE_BYTES as u64;
            file.release_cache(end.saturating_sub(RELEASE_BYTES)..end);
            Ok(())
        })?;
        let meta = SnapshotMeta {
            bytes,
            hash,
            ..meta.clone()
        };
        file.write_at(0, &encode_header(self.cluster, &meta)?)?;
        file.sync()?;
        let stamp = file.stamp();
        self.rename(&temp_name(&name), &name)?;
        Ok((meta, stamp))
    }

    /// Creates the temporary file for an incoming snapshot. Returns it with the offset at which the
    /// state starts.
    pub fn create_incoming(&self, meta: &SnapshotMeta) -> io::Result<(F::File, u64)> {
        let header = encode_header(self.cluster, meta)?;
        let mut file = self.create(&temp_name(&staged_name(meta.last)))?;
        file.write_at(0, &header)?;
        Ok((file, header.len() as u64))
    }

    /// Starts to [`load`](Self::load) an incoming snapshot, whose file will grow to `length` bytes.
    pub(super) fn decode_incoming(
        &self,
        last: LogId,
        length: u64,
        current_store: Store,
    ) -> io::Result<Decoder> {
        let name = temp_name(&staged_name(last));
        let file = self.files.open(&name)?;
        let cluster = self.cluster;
        let progress = self.progress.clone();
        Decoder::start(file, length, SNAPSHOT_DECODER_IDLE, move |file| {
            load(file, &name, cluster, &current_store, &progress)
        })
    }

    /// Stages a received snapshot, which is complete, synced and verified. `stamp` is that of its
    /// last write.
    pub fn stage(&self, last: LogId, stamp: Option<Stamp>) -> io::Result<()> {
        self.stamps.lock().insert(last, stamp);
        self.rename(&temp_name(&staged_name(last)), &staged_name(last))
    }

    /// Activates a staged snapshot after the WAL has recorded its installation. It succeeds if the
    /// rename already happened, and fails if the file is missing. Returns its
    /// [`verified_stamp`](Self::verified_stamp).
    pub fn install(&self, last: LogId) -> io::Result<Option<Stamp>> {
        if self.has(&staged_name(last))? {
            self.rename(&staged_name(last), &active_name(last))?;
        } else if !self.has(&active_name(last))? {
            let message =
                format!("the received snapshot up to {last} is missing from its directory");
            return Err(io::Error::new(io::ErrorKind::NotFound, message));
        }
        Ok(self.verified_stamp(last))
    }

    /// The stamp that a loaded or received snapshot had when it was verified. The file may have
    /// been damaged since.
    pub fn verified_stamp(&self, last: LogId) -> Option<Stamp> {
        *self.stamps.lock().get(&last)?
    }

    /// Opens a file for loading, and records its stamp before any of it is read.
    fn open_stamped(&self, name: &str) -> io::Result<F::File> {
        let file = self.files.open(name)?;
        if let Some(last) = parse(name, ".snap").or(parse(name, ".staged")) {
            self.stamps.lock().insert(last, file.stamp());
        }
        Ok(file)
    }

    /// Starts loading the newest active snapshot on another thread, so that the caller can read the
    /// WAL meanwhile. The next [`load`](Self::load) uses the result if it is for the same file.
    pub fn preload(&self) -> io::Result<()> {
        let Some(newest) = self.active()?.into_iter().next() else {
            return Ok(());
        };
        let name = active_name(newest);
        let file = self.open_stamped(&name)?;
        let file_name = name.clone();
        let cluster = self.cluster;
        let progress = self.progress.clone();
        let thread = thread::Builder::new()
            .name("snapshot loader".to_string())
            .spawn(move || load(file, &file_name, cluster, &Store::new(), &progress))?;
        *self.preload.lock() = Some(Preload { name, thread });
        Ok(())
    }

    /// Waits for a pending [`preload`](Self::preload), and returns its file name and result.
    pub(super) fn take_preloaded(&self) -> Option<(String, LoadResult)> {
        let Preload { name, thread } = self.preload.lock().take()?;
        let loaded = thread.join().unwrap_or_else(|panic| resume_unwind(panic));
        Some((name, loaded))
    }

    /// Verifies and decodes a snapshot. The new store shares unchanged data with `current_store`.
    pub fn load(&self, name: &str, current_store: &Store) -> LoadResult {
        // Wait even for a different snapshot, so that two stores are never in memory at once.
        if let Some((preloaded_name, loaded)) = self.take_preloaded()
            && preloaded_name == name
        {
            return loaded;
        }
        load(
            self.open_stamped(name)?,
            name,
            self.cluster,
            current_store,
            &self.progress,
        )
    }

    /// Renames a corrupt file to `damaged-NAME`, replacing any earlier one.
    pub fn quarantine(&self, name: &str) -> io::Result<()> {
        self.rename(name, &format!("damaged-{name}"))
    }

    /// Deletes the active snapshots that end before `newest`.
    pub fn remove_older(&self, newest: LogId) -> io::Result<()> {
        self.stamps
            .lock()
            .retain(|last, _| last.index >= newest.index);
        for old in self.active()? {
            if old.index < newest.index {
                self.files.remove(&active_name(old))?;
            }
        }
        self.files.sync_dir()
    }

    /// Removes unfinished files and staged snapshots.
    pub fn remove_unfinished(&self) -> io::Result<()> {
        for name in self.files.names()? {
            if name.ends_with(".new") || parse(&name, ".staged").is_some() {
                self.files.remove(&name)?;
            }
        }
        self.files.sync_dir()
    }

    /// Removes a file if it exists.
    pub fn remove(&self, name: &str) -> io::Result<()> {
        if self.has(name)? {
            self.files.remove(name)?;
        }
        Ok(())
    }

    /// The free disk space in bytes, if known.
    pub fn free_space(&self) -> Option<u64> {
        self.files.free_space()
    }

    /// Whether there is a file of this name.
    pub fn has(&self, name: &str) -> io::Result<bool> {
        Ok(self.files.names()?.iter().any(|found| found == name))
    }

    /// Creates a file, replacing any leftover from an earlier attempt.
    fn create(&self, name: &str) -> io::Result<F::File> {
        self.remove(name)?;
        self.files.create(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.files.rename(from, to)?;
        self.files.sync_dir()
    }
}
