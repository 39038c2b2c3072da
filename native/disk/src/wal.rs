//! The durable log: what the cores of all groups of a node want written, as numbered records in files
//! of bounded size. Paper figure 2 ("persistent state on all servers"); traps D1 to D6.
//! `raftwerk_wire::record` describes the format.
//!
//! It assumes one process per directory (see `identity`), and a disk that keeps what it has synced,
//! or at least returns bytes that fail their checksum. It guarantees:
//!
//! - [`Wal::append`] returns only after everything it was given is on disk, in order;
//! - after the first error nothing more is written, since a later success would prove nothing (trap
//!   D2);
//! - [`Wal::open`] finds everything that was ever acknowledged, or says what is missing. A write
//!   that was under way when the machine or the process died is cut off, durably, and reported
//!   ([`TornTail`]). If promised records cannot be read, the log is cut before them, and each group
//!   that loses something by that is suspect (`rot`) until [`Wal::forget_suspicion`]. If not even
//!   terms and votes are certain, it returns an error and changes nothing.
//!
//! Old files are removed as a whole when snapshots cover their entries (`content`). If a quiet group
//! keeps them until the log has more than twice the size of its entries, its entries are copied to the
//! newest file. If they are too many for that, the group is asked for a snapshot ([`Wal::needs_snapshot`]).
//!
//! A small file, [`WATERMARK`], holds the number of the last synced record. It is written without a
//! sync of its own, so it may be behind but never ahead; with it even the very last batch can be told
//! from an unfinished one. Files whose names begin with `damaged-` hold what a repair has cut off, and
//! are not read again. [`RESERVE`] is space for a disk that runs full.

mod content;
mod corruption;
mod direct;
mod encoder;
mod evicted;
pub mod faulty;
mod files;
pub mod inspect;
mod open;
mod read;
mod removal;
mod replicas;
mod reserve;
mod rewrite;
mod scan;
mod segment;
mod state;
#[cfg(test)]
mod tests;
mod watermark;

pub(crate) use files::open_or_create;
pub use files::{DirFiles, Files, LogFile, lacks_files, with_a_file};
pub use read::TornTail;
pub use removal::open_shared;
pub use replicas::Repair;
pub use reserve::{RESERVE, free_reserve};
pub(crate) use rewrite::rewrite;
pub use segment::{segment_name, segment_number};
pub(crate) use state::end_after;
pub use state::{Groups, MAIN, State};
pub use watermark::WATERMARK;

use crate::limits::{
    BLOCK_BYTES, COPY_BYTES, EARLY_FILES, SEGMENT_BYTES, SEGMENT_GROWTH, SPARE_SEGMENTS,
    SPARE_SEGMENTS_OF_LONG_LOG,
};
use crate::older_versions::note::NOTE;
use encoder::Encoder;
use raftwerk_core::{Term, Write};
use raftwerk_wire::newer::Newer;
use raftwerk_wire::record::{Change, Opening};
use std::fmt;
use std::io;

/// How large files get.
#[derive(Clone, Copy, Debug)]
pub struct Sizes {
    /// A new file is begun after this many bytes.
    pub segment: u64,
    /// Files grow by this many zeros at a time, so that most syncs do not change the length of a
    /// file. 0: files grow with each write.
    pub growth: u64,
    /// What the disk writes as a whole, a multiple of 8 up to 4 KiB. No two batches share such a
    /// block.
    pub block: u64,
}

impl Default for Sizes {
    fn default() -> Sizes {
        Sizes {
            segment: SEGMENT_BYTES,
            growth: SEGMENT_GROWTH,
            block: BLOCK_BYTES,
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
    /// The log that an older version kept for ranges cannot be used, for this reason.
    Unconvertible(&'static str),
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
                        f.write_str("; free disk space, then restart the node")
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
                "the log is damaged: record {record} in {file} at byte {offset} {why}, although \
                 it was acknowledged. No later record contains this node's term and vote, so it \
                 could vote twice, and refuses to start. Nothing was changed on disk. Restore \
                 this data directory from an intact and current copy; or remove the node from the \
                 cluster, empty its data directory and let it rejoin with a new ID"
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
                "the file {NOTE} does not belong to this log: it contains the vote in term {}, \
                 but the log is already in term {}. This node could vote twice, and refuses to \
                 start. Restore this data directory from an intact and current copy; or remove \
                 the node from the cluster, empty its data directory and let it rejoin with a new \
                 ID",
                term.0, log.0
            ),
            WalError::Unconvertible(why) => write!(
                f,
                "cannot convert the range log of an older version: {why}. If other nodes have the \
                 data, replace this node with a new one that has an empty --data. Otherwise keep \
                 this directory and restore a backup to a new cluster"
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

pub(crate) fn io_error(what: impl fmt::Display) -> impl FnOnce(io::Error) -> WalError {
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
pub(crate) fn sync_dir<F: Files>(files: &F) -> Result<(), WalError> {
    let what = sync_error("syncing the log directory");
    files.sync_dir().map_err(what)
}

/// The names in the log's directory.
fn names<F: Files>(files: &F) -> Result<Vec<String>, WalError> {
    with_a_file(|| files.names()).map_err(io_error("reading the log directory"))
}

/// An open log, ready to append.
pub struct Wal<F: Files> {
    files: F,
    /// Its owner, and the format in which the next record is written.
    opening: Opening,
    sizes: Sizes,
    file: F::File,
    name: String,
    /// Position of the next record.
    offset: u64,
    /// Length of the file, which contains zeros from `offset` on.
    length: u64,
    watermark: F::File,
    encoder: Encoder,
    /// The next write begins a new file.
    roll: bool,
    /// The reserve is in use, or could not be made.
    low: bool,
    ended: bool,
}

impl<F: Files> Wal<F> {
    /// The state of `main`, and of every range that ever had a replica on this node.
    pub fn groups(&self) -> impl Iterator<Item = (u32, &State)> {
        self.encoder.content.states()
    }

    /// The state of one of them.
    ///
    /// # Panics
    /// If it is none of them.
    #[must_use]
    pub fn group(&self, group: u32) -> &State {
        let state = self.encoder.content.state(group);
        state.expect("the group has a replica")
    }

    /// Performs writes, each for its group, and syncs once. When this returns, all of it is on disk.
    ///
    /// # Errors
    /// The disk failed. How much of this is on disk is unknown, and the log is closed.
    pub fn append(&mut self, writes: &[(u32, Write)]) -> Result<(), WalError> {
        let any = |is: fn(&Write) -> bool| writes.iter().any(|(_, write)| is(write));
        if any(|write| write.install.is_some()) {
            self.roll_early();
        }
        self.batch(any(needs_record), |encoder| {
            for (group, write) in writes {
                if needs_record(write) {
                    let change = Change {
                        hard_state: write.hard_state,
                        after: write.install.as_ref().map(|meta| meta.last),
                        cut_from: write.cut_from,
                        append: Vec::new(),
                    };
                    encoder.change(*group, change, write.append.iter());
                }
                if let Some(covered) = write.trim_to {
                    encoder.content.trim(*group, covered);
                }
            }
        })?;
        let is_worth_it = self.offset >= self.sizes.segment / 16;
        if is_worth_it && any(|write| write.trim_to.is_some()) {
            self.roll_early();
        }
        Ok(())
    }

    /// Frees the memory of a group's oldest entries, which stay on disk. Once a group is running, the
    /// WAL needs its entries only to copy a short log. Afterwards, [`Wal::group`] omits them.
    pub(crate) fn evict(&mut self, group: u32) {
        self.encoder.content.evict(group);
    }

    /// A group that keeps too many old files, and whose entries cannot be copied.
    #[must_use]
    pub fn needs_snapshot(&self) -> Option<u32> {
        let slack = self
            .sizes
            .segment
            .saturating_mul(SPARE_SEGMENTS_OF_LONG_LOG);
        let (group, bytes) = self.encoder.content.in_the_way(slack)?;
        (bytes > COPY_BYTES).then_some(group)
    }

    /// Lets the next write begin a new file, so that the present one can be removed sooner.
    fn roll_early(&mut self) {
        self.roll |= self.encoder.content.files() < EARLY_FILES;
    }

    /// Writes and syncs the records that `encode` adds, if it `has_records`. Then removes the files
    /// that no group needs any more.
    fn batch(
        &mut self,
        has_records: bool,
        encode: impl FnOnce(&mut Encoder),
    ) -> Result<(), WalError> {
        if self.ended {
            return Err(WalError::Ended);
        }
        // Every early return below closes the log.
        self.ended = true;
        let must = self.encoder.format != self.opening.format;
        if has_records && (must || self.roll || self.offset >= self.sizes.segment) {
            self.begin_segment(must)?;
        }
        encode(&mut self.encoder);
        if has_records {
            self.copy_if_due();
            self.flush()?;
        }
        // The oldest files go first, so that the rest is a log at any time.
        while let Some(name) = self.encoder.content.useless() {
            let what = format!("removing the log file {name}");
            self.files.remove(name).map_err(io_error(what))?;
            sync_dir(&self.files)?;
            self.encoder.content.drop_oldest();
        }
        self.ended = false;
        Ok(())
    }

    /// Adds to the batch the entries of one group that keeps too many old files. A copy that does not
    /// fit on the disk is put off, since a write that fails would end the node.
    fn copy_if_due(&mut self) {
        let spare = if self.low { 0 } else { SPARE_SEGMENTS };
        let slack = self.sizes.segment.saturating_mul(spare);
        let Some((group, ..=COPY_BYTES)) = self.encoder.content.in_the_way(slack) else {
            return;
        };
        let entries = self.encoder.content.before_newest_file(group);
        // Half of the space stays for the entries that follow.
        let needed = 2 * content::size(entries) + self.encoder.buffer.len() as u64;
        let fits = self.files.room().is_none_or(|room| room >= needed);
        if fits {
            let entries = entries.to_vec();
            self.encoder.copy(group, &entries);
        }
    }

    fn flush(&mut self) -> Result<(), WalError> {
        // Scarce space is not spent on padding or zeros.
        let block = if self.low { 8 } else { self.sizes.block };
        let synced = self.encoder.seal(self.offset, block);
        let end = self.offset + self.encoder.buffer.len() as u64;
        let written = self.with_reserve(|wal| {
            let (growth, mut until) = (wal.sizes.growth, end);
            let done = if growth == 0 || wal.low {
                wal.file.write_at(wal.offset, &wal.encoder.buffer)
            } else {
                if end > wal.length {
                    until = end.next_multiple_of(growth);
                }
                wal.file.write_end(wal.offset, &wal.encoder.buffer, until)
            };
            done.map_err(io_error(format_args!("writing the log file {}", wal.name)))?;
            Ok(until)
        })?;
        let result = self.file.sync();
        result.map_err(sync_error(format_args!(
            "syncing the log file {}",
            self.name
        )))?;
        self.offset = end;
        self.length = self.length.max(written);
        self.encoder.content.set_length(end);
        self.encoder.buffer.clear();
        // A large batch must not keep its memory for ever.
        self.encoder.buffer.shrink_to(4 << 20);
        self.note_synced(synced)
    }

    /// Notes that everything up to this record is on disk for good.
    fn note_synced(&mut self, synced: u64) -> Result<(), WalError> {
        self.encoder.synced = synced;
        let bytes = watermark::bytes(synced);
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
        // The sync is outside the loop, because nothing may be repeated after a failed one.
        let made = loop {
            match self.with_reserve(|wal| segment::create_file(&wal.files, wal.encoder.next)) {
                Err(error) if error.lacks_files() && !must => return Ok(()),
                Err(error) if error.lacks_files() => std::thread::sleep(files::NO_FILE_PAUSE),
                made => break made?,
            }
        };
        sync_dir(&self.files)?;
        (self.name, self.file) = made;
        (self.offset, self.length, self.roll) = (0, 0, false);
        self.encoder.continue_in(&self.name, self.opening);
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
