//! Checks that the WAL removes old segments, and does not fail while a batch still fits on the disk.

use crate::runner::CheckError;
use raftwerk_core::{Entry, Write};
use raftwerk_disk::limits::SPARE_SEGMENTS;
use raftwerk_disk::wal::faulty::MemFiles;
use raftwerk_disk::wal::{Files, Sizes, Wal, segment_number};
use raftwerk_wire::ids::GroupId;

/// An upper bound for the size of a record without its entries.
const RECORD_BYTES: u64 = 96;
/// An oversized WAL must drop a segment within this many batches per group. A batch copies at most one group.
const BATCHES_PER_GROUP: usize = 3;

/// A generous upper bound for the disk space that a batch needs.
///
/// Each write takes one record. The batch may also start a new segment, which repeats the state of
/// every group, and it ends with a closing record. Twice as many of these extra records are allowed
/// for, followed by the padding to a block boundary and the zeros that the file preallocates.
pub fn max_batch_bytes(batch: &[(GroupId, Write)], groups: usize, sizes: Sizes) -> u64 {
    let entries = batch.iter().flat_map(|(_, write)| write.append.iter());
    let records = batch.len() + 2 * (groups + 1);
    let padding = 2 * sizes.block + sizes.growth;
    entries.map(Entry::size).sum::<u64>() + records as u64 * RECORD_BYTES + padding
}

/// Detects a WAL that stays much larger than the entries it must keep.
#[derive(Default)]
pub struct TrimChecker {
    /// While the WAL is too large, the number of its oldest segment.
    oldest_segment: Option<u64>,
    /// How many batches have been written without that segment being removed.
    batches_without_trim: usize,
}

impl TrimChecker {
    /// Checks the WAL's size. Call this after each batch that has entries.
    pub fn check(
        &mut self,
        wal: &Wal<MemFiles>,
        files: &MemFiles,
        sizes: Sizes,
        reserve: u64,
    ) -> Result<(), CheckError> {
        let entries = wal.groups().flat_map(|(_, state)| &state.entries);
        let needed = entries.map(Entry::size).sum::<u64>();
        let used = files.used();
        // The WAL trims itself at twice the needed bytes plus some spare segments. Allow double
        // that, because segment files are preallocated.
        let limit = 2 * (2 * needed + SPARE_SEGMENTS * sizes.segment) + reserve;
        // To trim itself, the WAL copies the needed entries out of its oldest segment, and it
        // postpones that on a full disk. So skip the check while a full disk is simulated, which is
        // when `free_space` is `Some`.
        if used <= limit || files.free_space().is_some() {
            self.oldest_segment = None;
            return Ok(());
        }
        let names = files.names().unwrap_or_default();
        let oldest_segment = names.iter().filter_map(|name| segment_number(name)).min();
        self.batches_without_trim = if oldest_segment == self.oldest_segment {
            self.batches_without_trim + 1
        } else {
            0
        };
        self.oldest_segment = oldest_segment;
        // An oversized WAL must drop its oldest segment within a few batches per group.
        if self.batches_without_trim > BATCHES_PER_GROUP * wal.groups().count() {
            return Err(
                format!("keeps a WAL of {used} bytes for {needed} bytes of entries").into(),
            );
        }
        Ok(())
    }
}
