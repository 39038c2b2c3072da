//! The write-ahead log (WAL), which all Raft groups of a node share.
//!
//! It stores each group's persistent state (Figure 2 of the paper: currentTerm, votedFor and the
//! log) as numbered records in segment files. `raftwerk_wire::record` specifies the encoding.
//!
//! # Layout
//!
//! The records that share one fsync form a *batch*. A batch is padded to the end of its disk block
//! and followed by a *seal*: a record that repeats the *head* (term, vote and last index) of each
//! recently changed group.
//!
//! ```text
//!           block 0            block 1                block 2                block 3
//! segment | start, padding   | seal, batch A, pad   | seal, batch B, pad   | seal, zeros |
//! record    1                  2     3  4             5     6                7
//!
//! watermark file: 6, the last record that is known to be synced
//! ```
//!
//! A power failure can destroy the block that is being written. The next batch shares that block
//! only with a seal, so no acknowledged record is at risk. The exception is a full disk: while the
//! WAL [is low on space](Wal::is_low_on_space), batches are not padded.
//!
//! # Recovery
//!
//! [`Wal::open`] replays records in order until one is unreadable. The question is then whether
//! that record may have been acknowledged:
//!
//! ```text
//! unreadable record
//!   |
//!   +- Does the watermark, a later record's header or a later segment show that it was synced?
//!        no:  torn write. Truncate it and report a `TornTail`.                (`scan`, `open`)
//!        yes: corruption.                                                     (`corruption`)
//!          |
//!          +- Does a later seal or segment header cover every lost record?
//!               yes: truncate, take terms and votes from that record, and mark
//!                    the affected groups as suspect.
//!               no:  a vote may be lost. Fail, and change nothing.
//! ```
//!
//! [`Wal::open_checked`] also knows the snapshots. It keeps a group's later entries if the group
//! does not need the lost records (`salvage`).
//!
//! A *suspect* group may have lost entries that it acknowledged. The Raft core restricts its part
//! in elections until it has recovered them, and the caller then calls [`Wal::clear_suspicion`].
//!
//! # Example
//!
//! In the layout above, let record 3 append entries 1 and 2, record 4 store a vote for node 2 in
//! term 5, and record 6 append entry 3.
//!
//! - The power fails while batch B is written, so record 6 is incomplete. The watermark is 4 and
//!   nothing shows that record 6 was synced, so it is truncated. The group restarts with entries 1
//!   and 2 and its vote. Entry 3 was never acknowledged.
//! - Instead, batch B completes, and later a bit flips in record 4. The watermark is 6, so record 4
//!   was acknowledged. Both seals repeat the vote, and seal 7 shows that the log reached index 3.
//!   The group restarts with entries 1 and 2 and its vote, and is suspect for entry 3. The old
//!   segment is saved as `damaged-1-NAME`, which is never read again.
//!
//! # Invariants
//!
//! These assume one process per directory (see `identity`), and a disk that either keeps synced
//! data or returns bytes that fail their checksum. A test prefix such as `d2_` is the ID of a
//! pitfall in `core/tests/traps/TRAPS.md`.
//!
//! | Invariant | Checked in `wal::tests` by |
//! |---|---|
//! | [`Wal::append`] returns only once all its writes are durable, in order. | `acknowledged_writes_survive_any_io_error`, `acknowledged_writes_survive_power_loss` |
//! | A failed fsync closes the WAL, because a retry can falsely succeed. | `full::d2_failed_sync_is_not_retried_with_reserve` |
//! | A torn write of a padded batch never destroys acknowledged data. | `torn_last_record_is_truncated`, `groups::torn_block_loses_no_acknowledged_write` |
//! | Corruption is reported, and never returns wrong data. | `corruption_never_yields_wrong_data`, `groups::d3_any_bit_flip_is_repaired` |
//! | A node never starts without its latest vote. | `groups::d3_lost_vote_prevents_startup` |
//! | Recovery itself can crash at any point. | `corruption::repair_is_crash_safe` |
//!
//! # Reclaiming space
//!
//! A segment is deleted once snapshots cover all its entries (`content`). If an idle group pins old
//! segments until the WAL is more than twice the size of its live entries plus a few segments, that
//! group's entries are copied to the newest segment. If there are too many to copy, the group is
//! asked for a snapshot ([`Wal::needs_snapshot`]). The [`RESERVE`] file provides space when the
//! disk fills up.

mod content;
mod corruption;
mod direct;
mod encoder;
mod evicted;
pub mod faulty;
mod files;
pub mod inspect;
pub mod older_versions;
mod open;
mod read;
mod removal;
mod replicas;
mod reserve;
mod rewrite;
mod salvage;
pub(crate) mod saved;
mod scan;
mod segment;
mod state;
#[cfg(test)]
mod tests;
mod verify;
mod watermark;

pub use files::{DirFiles, Files, LogFile, Stamp, is_out_of_descriptors, retry_on_emfile};
pub(crate) use files::{is_same_file, open_or_create};
pub use read::TornTail;
pub use removal::open_shared;
pub use replicas::Repair;
pub use reserve::{RESERVE, free_reserve};
pub(crate) use rewrite::rewrite;
pub use salvage::Coverage;
pub use segment::{segment_name, segment_number};
pub(crate) use state::end_after;
pub use state::{Groups, MAIN, State};
pub(crate) use verify::Tail;
pub use watermark::WATERMARK;

use crate::limits::{
    BLOCK_BYTES, EARLY_FILES, SEGMENT_BYTES, SEGMENT_GROWTH, SPARE_SEGMENTS,
    SPARE_SEGMENTS_OF_LONG_LOG,
};
use encoder::Encoder;
use older_versions::suspect_file::SUSPECT_FILE;
use raftwerk_core::{Term, Write};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::newer::NewerVersionError;
use raftwerk_wire::record::{Change, FileIdentity};
use std::fmt;
use std::io;

/// Size parameters of segment files.
#[derive(Clone, Copy, Debug)]
pub struct Sizes {
    /// A new segment is started after this many bytes.
    pub segment: u64,
    /// Segments are preallocated with zeros in steps of this size, so that most fsyncs need not
    /// update the file length. 0 disables preallocation.
    pub growth: u64,
    /// The disk's write unit: a multiple of 8, up to 4 KiB. No two batches share a block.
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

/// An error that makes the WAL unusable.
#[derive(Debug)]
pub enum WalError {
    /// A call to the operating system failed.
    Io {
        /// The operation, including the file name.
        what: String,
        /// The operating system's error.
        source: io::Error,
    },
    /// An fsync failed. The state on disk is unknown, and a retry could falsely succeed.
    Sync {
        /// The operation, including the file name.
        what: String,
        /// The operating system's error.
        source: io::Error,
    },
    /// An acknowledged record is unreadable, and may have held a term or vote. Nothing was changed.
    Unrecoverable {
        /// The segment's file name.
        file: String,
        /// The byte offset in the segment.
        offset: u64,
        /// The number of the expected record.
        record: u64,
        /// What is wrong with the record, as a predicate such as "is missing".
        reason: &'static str,
    },
    /// The caller of [`Wal::open_checked`] found this loss of data. Nothing was changed.
    Lost(String),
    /// A newer version wrote the WAL. Nothing was changed.
    Newer(NewerVersionError),
    /// The log belongs to another node or cluster.
    Foreign {
        /// The owner of the log.
        found: FileIdentity,
    },
    /// An older version's `suspect` file is behind the WAL, so it must belong to another one.
    /// Nothing was changed.
    ForeignSuspectFile {
        /// The term in the `suspect` file.
        term: Term,
        /// The term in the WAL.
        log: Term,
    },
    /// An older version's range log cannot be converted, for this reason.
    Unconvertible(&'static str),
    /// The WAL was closed by an earlier error.
    Closed,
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
            WalError::Unrecoverable {
                file,
                offset,
                record,
                reason,
            } => write!(
                f,
                "the log is damaged: record {record} in {file} at byte {offset} {reason}, although \
                 it was acknowledged. No later record contains this node's term and vote, so it \
                 could vote twice, and refuses to start. Nothing was changed on disk"
            ),
            WalError::Lost(loss) => write!(f, "{loss}. Nothing was changed on disk"),
            WalError::Newer(newer) => newer.fmt(f),
            WalError::Foreign { found } => write!(
                f,
                "the log belongs to node {} of cluster {}. Start this node with its own data \
                 directory",
                found.node.0, found.cluster
            ),
            WalError::ForeignSuspectFile { term, log } => write!(
                f,
                "the file {SUSPECT_FILE} does not belong to this log: it contains the vote in term {}, \
                 but the log is already in term {}. This node could vote twice, and refuses to \
                 start",
                term.0, log.0
            ),
            WalError::Unconvertible(reason) => write!(
                f,
                "cannot convert the range log of an older version: {reason}. If other nodes have the \
                 data, move this directory aside and replace the node, without --bootstrap. \
                 Otherwise keep this directory and restore a backup to a new cluster"
            ),
            WalError::Closed => f.write_str("the log was closed after an earlier error"),
        }
    }
}

impl std::error::Error for WalError {}

impl WalError {
    /// Whether a file or directory is gone. That must not stop the node, which may have the only
    /// copy of the data in memory. [`Wal::missing_file`] reports it.
    fn is_missing(&self) -> bool {
        use io::ErrorKind::{NotADirectory, NotFound};
        matches!(self, WalError::Io { source, .. } if matches!(source.kind(), NotFound | NotADirectory))
    }

    /// Whether the process has run out of file descriptors.
    fn is_out_of_descriptors(&self) -> bool {
        matches!(self, WalError::Io { source, .. } if is_out_of_descriptors(source))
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

/// Fsyncs the directory. Without this, a crash can lose a file even though its content was synced.
pub(crate) fn sync_dir<F: Files>(files: &F) -> Result<(), WalError> {
    let what = sync_error("syncing the log directory");
    files.sync_dir().map_err(what)
}

/// Lists the WAL directory.
fn names<F: Files>(files: &F) -> Result<Vec<String>, WalError> {
    retry_on_emfile(|| files.names()).map_err(io_error("reading the log directory"))
}

/// An open WAL, ready for appends.
pub struct Wal<F: Files> {
    files: F,
    /// The owning node and cluster, and the format for new records.
    owner: FileIdentity,
    sizes: Sizes,
    /// The active segment, which is called `name`.
    file: F::File,
    name: String,
    /// The offset of the next record in the active segment.
    offset: u64,
    /// The active segment's length, including the preallocated zeros after `offset`.
    length: u64,
    /// The file that holds the number of the last durable record.
    watermark: F::File,
    encoder: Encoder,
    /// Whether the next write should start a new segment.
    should_roll: bool,
    /// Whether the disk is so full that the [`RESERVE`] file was deleted, or could not be created.
    is_low_on_space: bool,
    /// The end of the last batch, now and at the previous [`Wal::missing_file`].
    tail: Tail,
    verified_tail: Tail,
    /// A segment that was truncated or replaced while it was active.
    incomplete_segment: Option<String>,
    is_detached: bool,
    closed: bool,
}

impl<F: Files> Wal<F> {
    /// The state of `main`, and of every range that ever had a replica on this node.
    pub fn groups(&self) -> impl Iterator<Item = (GroupId, &State)> {
        self.encoder.content.states()
    }

    /// The state of one group.
    ///
    /// # Panics
    /// If the group never had a replica on this node.
    #[must_use]
    pub fn group(&self, group: GroupId) -> &State {
        let state = self.encoder.content.state(group);
        state.expect("the group has a replica")
    }

    /// Appends each write to its group's log, with a single fsync. All writes are durable on
    /// return.
    ///
    /// # Errors
    /// The disk failed. Any prefix of the writes may be durable, and the WAL is closed.
    pub fn append(&mut self, writes: &[(GroupId, Write)]) -> Result<(), WalError> {
        let any = |predicate: fn(&Write) -> bool| writes.iter().any(|(_, write)| predicate(write));
        // An installed snapshot replaces a whole log, so the entries in the active segment may
        // become obsolete. Put the new records into another segment.
        if any(|write| write.install.is_some()) {
            self.roll_early();
        }
        let has_records = any(needs_record);
        self.write_batch(has_records, |encoder| {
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
        // After a compaction, start a new segment too. That costs a directory fsync, which a nearly
        // empty active segment does not justify.
        let is_worth_rolling = self.offset >= self.sizes.segment / 16;
        if is_worth_rolling && any(|write| write.trim_to.is_some()) {
            self.roll_early();
        }
        Ok(())
    }

    /// Frees the memory of a large group's oldest entries, which stay on disk. Afterwards,
    /// [`Wal::group`] omits them, so call this only once the group has loaded its log.
    pub(crate) fn evict(&mut self, group: GroupId) {
        self.encoder.content.evict(group);
    }

    /// Returns a group that should take a snapshot. Its entries keep too many old segments from
    /// being deleted, and are too large to be copied to the newest segment instead.
    #[must_use]
    pub fn needs_snapshot(&self) -> Option<GroupId> {
        let slack = self
            .sizes
            .segment
            .saturating_mul(SPARE_SEGMENTS_OF_LONG_LOG);
        let pinning = self.encoder.content.pinning_group(slack)?;
        (!pinning.can_be_copied).then_some(pinning.group)
    }

    /// Makes the next write start a new segment, so that the active one can be deleted sooner. Does
    /// nothing if there are already many segments.
    fn roll_early(&mut self) {
        self.should_roll |= self.encoder.content.segment_count() < EARLY_FILES;
    }

    /// Calls `encode`, and writes and syncs its records if `has_records` is set. Then deletes the
    /// segments that no group needs.
    fn write_batch(
        &mut self,
        has_records: bool,
        encode: impl FnOnce(&mut Encoder),
    ) -> Result<(), WalError> {
        if self.closed {
            return Err(WalError::Closed);
        }
        // This is reset only at the end, so any error below leaves the WAL closed.
        self.closed = true;
        // A segment in an older format cannot take new records.
        let has_old_format = self.encoder.format != self.owner.format;
        let is_full = self.offset >= self.sizes.segment;
        let is_roll_due = (self.should_roll || is_full) && !self.is_detached;
        if has_records && (has_old_format || is_roll_due) {
            let is_required = has_old_format;
            self.start_segment(is_required)?;
        }
        encode(&mut self.encoder);
        if has_records {
            self.copy_forward_if_needed();
            self.flush()?;
        }
        // Deleting the oldest segment first keeps the remaining ones a valid log after a crash.
        while let Some(name) = self.encoder.content.obsolete_segment() {
            let what = format!("removing the log file {name}");
            if self.is_detached {
                break;
            }
            match self.files.remove(name).map_err(io_error(what)) {
                Err(error) if error.is_missing() => break,
                removed => removed?,
            }
            sync_dir(&self.files)?;
            self.encoder.content.drop_oldest();
        }
        self.closed = false;
        Ok(())
    }

    /// If a group's entries keep too many old segments from being deleted, adds a copy of those
    /// entries to the batch. The copy is deferred if it might not fit on the disk, because a failed
    /// write stops the node.
    fn copy_forward_if_needed(&mut self) {
        // Some wasted space is tolerated to make copies rare, unless the disk is full.
        let slack_segments = if self.is_low_on_space {
            0
        } else {
            SPARE_SEGMENTS
        };
        let slack = self.sizes.segment.saturating_mul(slack_segments);
        let pinning = self.encoder.content.pinning_group(slack);
        // A group that is too large to copy is asked for a snapshot instead.
        let Some(pinning) = pinning.filter(|pinning| pinning.can_be_copied) else {
            return;
        };
        let group = pinning.group;
        let entries = self.encoder.content.before_newest_segment(group);
        // Leave as much space again for the entries that follow.
        let needed = 2 * content::size(entries) + self.encoder.buffer.len() as u64;
        let fits = self.files.free_space().is_none_or(|free| free >= needed);
        if fits {
            let entries = entries.to_vec();
            self.encoder.copy(group, &entries);
        }
    }

    /// Ends the buffered batch with a seal (a record that repeats recent terms and votes), writes
    /// and syncs it, and records the last durable record number in the watermark file.
    fn flush(&mut self) -> Result<(), WalError> {
        // When space is low, skip preallocation, and pad only to the 8-byte record alignment.
        let block = if self.is_low_on_space {
            8
        } else {
            self.sizes.block
        };
        let synced = self.encoder.seal(self.offset, block);
        let end = self.offset + self.encoder.buffer.len() as u64;
        if end.next_multiple_of(BLOCK_BYTES) >= self.length {
            self.check_length();
        }
        let file_end = self.with_reserve(|wal| {
            // With preallocation, the file is extended with zeros in steps of `growth` bytes.
            let growth = wal.sizes.growth;
            let preallocates = growth > 0 && !wal.is_low_on_space;
            let mut file_end = end;
            let result = if preallocates {
                if end > wal.length {
                    file_end = end.next_multiple_of(growth);
                }
                wal.file
                    .append_at(wal.offset, &wal.encoder.buffer, file_end)
            } else {
                wal.file.write_at(wal.offset, &wal.encoder.buffer)
            };
            result.map_err(io_error(format_args!("writing the log file {}", wal.name)))?;
            Ok(file_end)
        })?;
        let result = self.file.sync();
        result.map_err(sync_error(format_args!(
            "syncing the log file {}",
            self.name
        )))?;
        self.tail = Tail::of(self.offset, &self.encoder.buffer);
        self.offset = end;
        self.length = self.length.max(file_end);
        self.encoder.content.set_length(end);
        self.encoder.buffer.clear();
        // Release the memory of an unusually large batch.
        self.encoder.buffer.shrink_to(4 << 20);
        self.advance_watermark(synced)
    }

    /// Records that all records up to number `synced` are durable.
    fn advance_watermark(&mut self, synced: u64) -> Result<(), WalError> {
        self.encoder.synced = synced;
        let bytes = watermark::bytes(synced);
        self.with_reserve(|wal| {
            let result = wal.watermark.write_at(0, &bytes);
            result.map_err(io_error(format_args!("writing {WATERMARK}")))
        })
    }

    /// Starts a new segment. The previous one is complete and synced, so an unreadable record in it
    /// is never a torn write. The new directory entry is synced before any record in it is
    /// acknowledged.
    ///
    /// If no file descriptor is available, the WAL continues in the old segment and retries on the
    /// next write. With `is_required`, it waits for a descriptor instead.
    fn start_segment(&mut self, is_required: bool) -> Result<(), WalError> {
        // The directory fsync is outside the loop, because a failed fsync must never be retried.
        let created = loop {
            match self.with_reserve(|wal| segment::create_file(&wal.files, wal.encoder.next_record))
            {
                Err(error) if error.is_missing() && !is_required => return Ok(()),
                Err(error) if error.is_out_of_descriptors() && !is_required => return Ok(()),
                Err(error) if error.is_out_of_descriptors() => {
                    std::thread::sleep(files::DESCRIPTOR_RETRY_DELAY)
                }
                created => break created?,
            }
        };
        sync_dir(&self.files)?;
        self.check_before_roll();
        (self.name, self.file) = created;
        self.offset = 0;
        self.length = 0;
        self.verified_tail = Tail::default();
        self.should_roll = false;
        self.encoder.continue_in(&self.name, self.owner);
        Ok(())
    }
}

/// Whether a write changes persistent state, as opposed to only allowing compaction.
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
