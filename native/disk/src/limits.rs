//! The bounds of files and of their queues, with their units.

use std::time::Duration;

/// A log file is followed by a new one after this many bytes.
pub const SEGMENT_BYTES: u64 = 16 << 20;

/// Log files grow by this many zeros at a time.
pub const SEGMENT_GROWTH: u64 = 1 << 20;

/// The unit in which common disks write.
pub const BLOCK_BYTES: u64 = 4 << 10;

/// The log may be this many files larger than twice its entries, before entries are copied so that
/// old files can be removed.
pub const SPARE_SEGMENTS: u64 = 4;

/// The most bytes of entries that are copied for that, since every write waits for the copy.
pub const COPY_BYTES: u64 = 64 << 20;

/// Entries beyond [`COPY_BYTES`] are evicted from memory in chunks of about this size.
pub const EVICTION_BYTES: u64 = 16 << 20;

/// A group with more entries takes a snapshot instead. That costs more, so the log may first be this
/// many files larger than twice its entries.
pub const SPARE_SEGMENTS_OF_LONG_LOG: u64 = 64;

/// While the log has fewer files, a snapshot ends the current one before it is full.
pub const EARLY_FILES: usize = 8;

/// Default size of the reserve beside the log: all entries that a leader may have
/// uncommitted, which it may write before it learns that the disk is full, and [`RESERVE_RECORDS`].
pub const RESERVE_BYTES: u64 = 24 << 20;

/// Bytes of the reserve for everything but entries: heads of records, term and vote, new files, a mark.
pub const RESERVE_RECORDS: u64 = 4 << 20;

/// While the reserve is in use, how often the node tries to restore it.
pub const RESERVE_PAUSE: Duration = Duration::from_secs(1);

/// Longest state of a snapshot, taken or received.
pub const SNAPSHOT_BYTES: u64 = 8 << 30;

/// A file with more bytes is freed in steps when it is removed.
pub const REMOVAL_BYTES: u64 = 64 << 20;

/// The bytes of such a step.
pub const REMOVAL_STEP_BYTES: u64 = 16 << 20;

/// Chunks that wait to be written; further ones are dropped, and sent again.
pub const SNAPSHOT_CHUNKS_WAITING: usize = 8;

/// A group whose entries keep old files of the log is asked for a snapshot this often, since one may fail.
pub const SNAPSHOT_REMINDER: Duration = Duration::from_secs(60);
