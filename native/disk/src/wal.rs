//! The durable log: what the core wants written, as numbered records in files of bounded size.
//! Paper figure 2 ("persistent state on all servers"); traps D1 to D6.
//!
//! It assumes one process per directory (see `identity`), and a disk that keeps what it has synced,
//! or at least returns bytes that fail their checksum. It guarantees:
//!
//! - [`Wal::append`] returns only after everything it was given is on disk, in order;
//! - after the first error nothing more is written, since a later success would prove nothing (trap
//!   D2);
//! - [`Wal::open`] returns everything that was ever acknowledged, or says what is missing. A write
//!   that was under way when the machine or the process died is cut off, durably, and reported
//!   ([`Verdict::TornTail`]). If promised entries cannot be read, the log is cut before them, and
//!   what may be lost is recorded and reported ([`Verdict::Suspect`], `rot`) until
//!   [`Wal::forget_suspicion`]. If not even term and vote are certain, or there is no log at all,
//!   it returns an error and changes nothing.
//!
//! A log begins after the entries that a snapshot covers. When the core trims the log, old files
//! are removed as a whole (`chain`). An installed snapshot replaces all entries with one record.
//!
//! Each file is named after the number of its first record. A small file, [`WATERMARK`], holds the
//! number of the last synced record. It is written without a sync of its own, so it may be behind
//! but never ahead; with it even the very last record can be told from an unfinished one. Another,
//! [`NOTE`], exists while the node is suspect. Files whose names begin with `damaged-` hold what
//! was cut off then, and are not read again. A third, [`RESERVE`], is space for a disk that runs
//! full.

mod chain;
mod direct;
pub mod faulty;
mod files;
pub mod inspect;
mod note;
mod recover;
mod replay;
mod reserve;
pub mod retired;
mod rot;
mod scan;
mod segment;
pub mod shared;
#[cfg(test)]
mod tests;
mod trim;
mod watermark;

pub use files::{DirFiles, Files, LogFile, lacks_files, with_a_file};
pub use note::{NOTE, Note};
pub use recover::{Recovered, Verdict};
pub use replay::State;
pub use reserve::{RESERVE, free_reserve};
pub use segment::{segment_name, segment_number};
pub use watermark::WATERMARK;

use crate::limits::{SEGMENT_BYTES, SEGMENT_GROWTH};
use chain::Chain;
use raftwerk_core::{Entry, HardState, Index, Term, Write};
use raftwerk_wire::newer::Newer;
use raftwerk_wire::record::{self, Change, Kind, Opening, Start};
use std::fmt;
use std::io;

/// Limit for the entries of one record, by [`Entry::size`]. A larger single entry still gets its
/// record.
const CHUNK_BYTES: u64 = 1 << 20;

/// How large files get.
#[derive(Clone, Copy, Debug)]
pub struct Sizes {
    /// A new file is begun after this many bytes.
    pub segment: u64,
    /// Files grow by this many zeros at a time, so that most syncs do not change the length of a
    /// file. 0: files grow with each write.
    pub growth: u64,
}

impl Default for Sizes {
    fn default() -> Sizes {
        Sizes {
            segment: SEGMENT_BYTES,
            growth: SEGMENT_GROWTH,
        }
    }
}

/// Why the log cannot be used.
#[derive(Debug)]
pub enum WalError {
    /// A call to the operating system failed.
    Io {
        /// What was tried, with the file's name.
        what: String,
        /// What it said.
        source: io::Error,
    },
    /// A sync failed, for whatever reason. What is on disk is unknown, and nothing is tried again
    /// (trap D2).
    Sync {
        /// What was synced, with the file's name.
        what: String,
        /// What the operating system said.
        source: io::Error,
    },
    /// Something that was promised cannot be read, and may contain the term or the vote (trap D3).
    /// Nothing was changed.
    Suspect {
        /// The file.
        file: String,
        /// The position in it.
        offset: u64,
        /// Number of the record that should be there.
        record: u64,
        /// What is wrong with it.
        why: &'static str,
    },
    /// A newer version wrote it. Nothing was changed.
    Newer(Newer),
    /// The log belongs to another node or cluster.
    Foreign {
        /// The owner of the log.
        found: Opening,
    },
    /// The note about damage is older than the log, so it belongs to another log. Nothing was
    /// changed.
    ForeignNote {
        /// The term in it.
        term: Term,
        /// The term of the log.
        log: Term,
    },
    /// An earlier error ended this log.
    Ended,
}

impl fmt::Display for WalError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WalError::Io { what, source } | WalError::Sync { what, source } => {
                write!(f, "{what}: {source}")?;
                match source.kind() {
                    io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                        f.write_str("; make room on that disk, then start the node again")
                    }
                    _ => Ok(()),
                }
            }
            WalError::Suspect {
                file,
                offset,
                record,
                why,
            } => write!(
                f,
                "the log is damaged: record {record} in {file} at byte {offset} {why}, although it \
                 was acknowledged. No later record contains this node's term and vote, so it could \
                 vote twice, and refuses to start. Nothing was changed on disk. Restore this data \
                 directory from an intact and current copy; or remove the node from the cluster, \
                 empty its data directory and let it join again with a new id"
            ),
            WalError::Newer(newer) => newer.fmt(f),
            WalError::Foreign { found } => write!(
                f,
                "the log belongs to node {} of cluster {}. Start this node with its own data \
                 directory",
                found.node.0, found.cluster
            ),
            WalError::ForeignNote { term, log } => write!(
                f,
                "the file {NOTE} does not belong to this log: it contains the vote in term {}, but \
                 the log is already in term {}. This node could vote twice, and refuses to start. \
                 Restore this data directory from an intact and current copy; or remove the node \
                 from the cluster, empty its data directory and let it join again with a new id",
                term.0, log.0
            ),
            WalError::Ended => f.write_str("the log was closed after an earlier error"),
        }
    }
}

impl std::error::Error for WalError {}

impl WalError {
    /// Whether a file could not be opened because this process has too many open files.
    fn lacks_files(&self) -> bool {
        matches!(self, WalError::Io { source, .. } if lacks_files(source))
    }
}

fn io_error(what: impl fmt::Display) -> impl FnOnce(io::Error) -> WalError {
    move |source| WalError::Io {
        what: what.to_string(),
        source,
    }
}

fn sync_error(what: impl fmt::Display) -> impl FnOnce(io::Error) -> WalError {
    move |source| WalError::Sync {
        what: what.to_string(),
        source,
    }
}

/// Makes names in the log's directory durable (trap D4).
fn sync_dir<F: Files>(files: &F) -> Result<(), WalError> {
    let what = sync_error("syncing the log directory");
    files.sync_dir().map_err(what)
}

/// An open log, ready to append.
pub struct Wal<F: Files> {
    files: F,
    opening: Opening,
    sizes: Sizes,
    file: F::File,
    name: String,
    /// Position of the next record.
    offset: u64,
    /// Length of the file, which contains zeros from `offset` on.
    length: u64,
    /// Number of the next record.
    next: u64,
    /// Last record known to be on disk.
    synced: u64,
    watermark: F::File,
    buffer: Vec<u8>,
    /// Term, vote and last index after the record that was encoded last.
    hard_state: HardState,
    end: Index,
    /// The files of the log.
    chain: Chain,
    /// The next write begins a new file.
    roll: bool,
    /// The reserve is in use, or could not be made.
    low: bool,
    ended: bool,
}

impl<F: Files> Wal<F> {
    /// Opens the log in a directory, or begins one if there is none.
    pub fn open(files: F, opening: Opening, sizes: Sizes) -> Result<(Self, Recovered), WalError> {
        recover::open(files, opening, sizes)
    }

    /// Writes everything and syncs once. When this returns, all of it is on disk.
    ///
    /// # Errors
    /// The disk failed. How much of this is on disk is unknown, and the log is closed.
    pub fn append(&mut self, writes: &[Write]) -> Result<(), WalError> {
        if self.ended {
            return Err(WalError::Ended);
        }
        // Every early return below closes the log.
        self.ended = true;
        for write in writes {
            // An install begins a file, so that nothing before it is read again.
            let full = self.offset >= self.sizes.segment || self.roll;
            if write.install.is_some() || (full && self.buffer.is_empty() && needs_record(write)) {
                self.begin_segment(write.install.is_some())?;
            }
            self.encode(write);
        }
        if !self.buffer.is_empty() {
            self.flush()?;
        }
        let installed = |write: &Write| write.install.as_ref().map(|meta| meta.last.index);
        let covered = writes.iter().flat_map(|w| [w.trim_to, installed(w)]);
        if let Some(covered) = covered.flatten().max() {
            self.drop_files(covered)?;
        }
        self.ended = false;
        Ok(())
    }

    /// Notes that the node has recovered everything that its log had lost. If this fails or is lost
    /// in a crash, the node is suspect again after its next start, which does no harm.
    pub fn forget_suspicion(&mut self) {
        note::forget(&self.files);
    }

    /// Bytes in the current file, for metrics.
    #[must_use]
    pub fn segment_offset(&self) -> u64 {
        self.offset
    }

    /// Divides a write into records. Any number of its first records is a valid state, because
    /// nothing of the write is acknowledged before all of it is on disk. Each record contains the
    /// term, the vote and the end of the log, so that any of them can stand in for the ones before
    /// it (see `rot`).
    fn encode(&mut self, write: &Write) {
        if !needs_record(write) {
            return;
        }
        let mut after = write.install.as_ref().map(|meta| meta.last);
        let (mut cut, mut entries) = (write.cut_from, write.append.iter().peekable());
        self.hard_state = write.hard_state.unwrap_or(self.hard_state);
        if let Some(last) = after {
            self.end = last.index;
            self.chain.restart(last.index);
        }
        if let Some(cut) = cut {
            self.end = self.end.min(cut.prev());
            self.chain.cut(self.end);
        }
        loop {
            let append = take_chunk(&mut entries);
            let follows = |first: &Entry| first.id.index == self.end.next();
            assert!(
                append.first().is_none_or(follows),
                "the core writes a log without holes"
            );
            // A record without entries marks the end of the log by cutting there.
            let end = append.is_empty().then(|| self.end.next());
            self.end = append.last().map_or(self.end, |last| last.id.index);
            let change = Change {
                hard_state: Some(self.hard_state),
                after: after.take(),
                cut_from: cut.take().or(end),
                append,
            };
            let (number, synced) = (self.next, self.synced);
            record::push(&mut self.buffer, Kind::Data, number, synced, &change);
            self.next += 1;
            if entries.peek().is_none() {
                return;
            }
        }
    }

    fn flush(&mut self) -> Result<(), WalError> {
        let end = self.offset + self.buffer.len() as u64;
        let written = self.with_reserve(|wal| {
            let (growth, mut until) = (wal.sizes.growth, end);
            // Scarce space is not spent on zeros.
            let done = if growth == 0 || wal.low {
                wal.file.write_at(wal.offset, &wal.buffer)
            } else {
                if end > wal.length {
                    until = end.next_multiple_of(growth);
                }
                wal.file.write_end(wal.offset, &wal.buffer, until)
            };
            done.map_err(io_error(format_args!("writing the log file {}", wal.name)))?;
            Ok(until)
        })?;
        self.file.sync().map_err(sync_error(format_args!(
            "syncing the log file {}",
            self.name
        )))?;
        self.offset = end;
        self.length = self.length.max(written);
        self.buffer.clear();
        // A large batch must not keep its memory for ever.
        self.buffer.shrink_to(4 << 20);
        self.note_synced()
    }

    /// Notes that everything up to the last record is on disk.
    fn note_synced(&mut self) -> Result<(), WalError> {
        self.synced = self.next - 1;
        let bytes = watermark::bytes(self.synced);
        self.with_reserve(|wal| {
            let done = wal.watermark.write_at(0, &bytes);
            done.map_err(io_error(format_args!("writing {WATERMARK}")))
        })
    }

    /// Begins a new file. The old one is complete and synced, so damage in it is never a torn tail.
    /// The name of the new file is on disk before its first record counts (trap D4).
    ///
    /// If the process may open no further file, the log continues in the old one and tries again at
    /// the next write. If it `must` begin a new one, it waits.
    fn begin_segment(&mut self, must: bool) -> Result<(), WalError> {
        if !self.buffer.is_empty() {
            self.flush()?;
        }
        // The sync is outside the loop, because nothing may be repeated after a failed one.
        let made = loop {
            match self.with_reserve(|wal| segment::create_file(&wal.files, wal.next)) {
                Err(error) if error.lacks_files() && !must => return Ok(()),
                Err(error) if error.lacks_files() => std::thread::sleep(files::NO_FILE_PAUSE),
                made => break made?,
            }
        };
        sync_dir(&self.files)?;
        let (name, file) = made;
        (self.name, self.file) = (name, file);
        (self.offset, self.length, self.roll) = (0, 0, false);
        let start = Start {
            opening: self.opening,
            hard_state: self.hard_state,
            end: self.end,
        };
        let (number, synced) = (self.next, self.synced);
        record::push(&mut self.buffer, Kind::Open, number, synced, &start);
        self.next += 1;
        self.chain.begin(self.name.clone(), self.end);
        Ok(())
    }
}

/// Whether a write needs a record, or only trims.
fn needs_record(write: &Write) -> bool {
    let Write {
        hard_state,
        install,
        cut_from,
        append,
        ..
    } = write;
    hard_state.is_some() || install.is_some() || cut_from.is_some() || !append.is_empty()
}

/// Takes the entries for one record.
fn take_chunk<'a>(
    entries: &mut std::iter::Peekable<impl Iterator<Item = &'a Entry>>,
) -> Vec<Entry> {
    let mut chunk = Vec::new();
    let mut bytes = 0;
    while let Some(entry) = entries.next_if(|e| chunk.is_empty() || bytes + e.size() <= CHUNK_BYTES)
    {
        bytes += entry.size();
        chunk.push(entry.clone());
    }
    chunk
}
