//! Size limits and intervals for the WAL and snapshots.

use std::time::Duration;

/// A new WAL segment is started after this many bytes.
pub const SEGMENT_BYTES: u64 = 16 << 20;

/// Segments are preallocated in steps of this size.
pub const SEGMENT_GROWTH: u64 = 1 << 20;

/// The unit in which common disks write.
pub const BLOCK_BYTES: u64 = 4 << 10;

/// Entries are copied forward once the WAL exceeds twice its live entries by this many segments.
pub const SPARE_SEGMENTS: u64 = 4;

/// The maximum size of an idle group's entries that are copied to the newest segment so that old
/// segments can be deleted. All writes wait for that copy.
pub const COPY_BYTES: u64 = 64 << 20;

/// Entries beyond [`COPY_BYTES`] are evicted from memory in chunks of about this size.
pub const EVICTION_BYTES: u64 = 16 << 20;

/// A group with more than [`COPY_BYTES`] of entries takes a snapshot instead. That is more
/// expensive, so the WAL may first exceed twice its live entries by this many segments.
pub const SPARE_SEGMENTS_OF_LONG_LOG: u64 = 64;

/// While the WAL has fewer segments than this, a snapshot starts a new one early.
pub const EARLY_FILES: usize = 8;

/// The default size of the disk space reserve. It covers all uncommitted entries that a leader may
/// write before it learns that the disk is full, plus [`RESERVE_RECORDS`].
pub const RESERVE_BYTES: u64 = 24 << 20;

/// The part of the reserve for everything but entries: record headers, votes, new segments and the
/// watermark.
pub const RESERVE_RECORDS: u64 = 4 << 20;

/// While the reserve is in use, how often the node tries to restore it.
pub const RESERVE_PAUSE: Duration = Duration::from_secs(1);

/// The maximum size of a snapshot's state, whether taken locally or received.
pub const SNAPSHOT_BYTES: u64 = 8 << 30;

/// A snapshot is handed to the disk in steps of this size.
pub const SNAPSHOT_WRITE_BYTES: usize = 256 << 10;

/// The longest pause between two such steps of a node's own snapshot.
pub const SNAPSHOT_MAX_PAUSE: Duration = Duration::from_millis(2);

/// A snapshot is synced after this many bytes, which bounds what a WAL fsync can wait behind.
pub const SNAPSHOT_SYNC_BYTES: u64 = 1 << 20;

/// A partly decoded snapshot is freed if its transfer stops for this long. The file is kept.
pub const SNAPSHOT_DECODER_IDLE: Duration = Duration::from_secs(15);

/// How often a node that has received a whole snapshot reports that its decoder is advancing.
pub const SNAPSHOT_DECODER_REPORT: Duration = Duration::from_secs(1);

/// A snapshot is loaded in blocks of this size.
pub const SNAPSHOT_READ_BYTES: usize = 512 << 10;

/// The number of blocks that may be queued for the snapshot decoder. The reader then waits.
pub const SNAPSHOT_READS_WAITING: usize = 8;

/// Files above this size are truncated in steps when they are deleted.
pub const REMOVAL_BYTES: u64 = 64 << 20;

/// The size of each truncation step.
pub const REMOVAL_STEP_BYTES: u64 = 16 << 20;

/// The number of received snapshot chunks that may be queued. Further chunks are dropped and
/// resent.
pub const SNAPSHOT_CHUNKS_WAITING: usize = 50;

/// How often a group that pins old segments is asked for a snapshot again, in case the last one
/// failed.
pub const SNAPSHOT_REMINDER: Duration = Duration::from_secs(60);

/// How often a running node checks that its files exist.
pub const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often a snapshot that keeps failing is tried again.
pub const SNAPSHOT_RETRY: Duration = Duration::from_secs(10);

/// How long a node warns after it has rewritten a missing file.
pub const REWRITE_WARNING: Duration = Duration::from_hours(2);

/// How long a stopping node waits for its missing files to be rewritten. The whole shutdown must
/// fit in the 90 seconds that systemd and the Compose and Kubernetes files allow.
pub const REWRITE_TIMEOUT: Duration = Duration::from_secs(60);
