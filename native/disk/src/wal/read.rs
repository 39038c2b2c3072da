//! Reads a WAL without modifying it, and classifies its end as clean, torn or corrupt.
//!
//! An unreadable record is a torn write unless it is known to have been synced. The evidence for
//! that is the watermark, a later record's header, or a later segment, which is only started once
//! the previous one is durable.

use super::older_versions::suspect_file::SuspectFile;
use super::scan::{Corruption, LogEnd, Scan, ScanError, first_record};
use super::segment::{Segment, read_segments};
use super::{Coverage, Files, Groups, MAIN, WalError, corruption, names, watermark};
use raftwerk_core::ClusterId;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::record::{self, FORMAT, FileIdentity, FileStart};

/// An unacknowledged write that a crash interrupted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// The segment's file name.
    pub file: String,
    /// The offset of the first discarded byte.
    pub offset: u64,
    /// The number of discarded bytes.
    pub bytes: u64,
}

/// A log as it is on disk.
pub(super) struct RecoveredWal<F> {
    /// The owning node and cluster, according to the segment headers.
    pub owner: Option<FileIdentity>,
    /// The live segments, oldest first.
    pub segments: Vec<Segment<F>>,
    /// Obsolete segments that a rewrite has replaced but not yet deleted.
    pub replaced: Vec<Segment<F>>,
    /// The state after replaying all records before the end or the corruption.
    pub scan: Scan,
    /// The end of the log (`None` if it has no records), or the first corruption.
    pub end: Result<Option<LogEnd>, Corruption>,
    /// The file named `suspect`, in which version 0.1.0 records the entries that it has lost to
    /// corruption.
    pub suspect_file: Option<SuspectFile>,
}

/// Reads a WAL. If `owner` is given, fails unless the WAL belongs to that node and cluster.
pub(super) fn read<F: Files>(
    files: &F,
    owner: Option<FileIdentity>,
) -> Result<RecoveredWal<F::File>, WalError> {
    let names = names(files)?;
    let last_synced = watermark::read(files, &names)?;
    let old_suspect_file = SuspectFile::read(files, &names)?;
    // A repair rewrites the whole WAL as one new segment, which replaces all segments before it.
    let mut all_segments = read_segments(files, names)?;
    let first_live = all_segments.iter().rposition(is_rewrite).unwrap_or(0);
    let mut segments = all_segments.split_off(first_live);
    let replaced = all_segments;
    let mut headers = segments
        .iter()
        .filter_map(|segment| first_record(&segment.bytes));
    let stored_owner = headers.find_map(record::read_identity);
    // A placeholder, for when the caller names no owner and no segment header is readable.
    let unknown_owner = FileIdentity {
        format: FORMAT,
        cluster: ClusterId(0),
        node: NodeId(0),
    };
    let first = segments.first().map_or(1, |segment| segment.first);
    let mut scan = Scan::new(
        owner.or(stored_owner).unwrap_or(unknown_owner),
        last_synced,
        first,
    );
    let end = match scan.run(&mut segments) {
        Ok(end) => Ok(end),
        Err(ScanError::Corruption(corruption)) => Err(corruption),
        Err(ScanError::Error(error)) => return Err(error),
    };
    Ok(RecoveredWal {
        owner: stored_owner,
        segments,
        replaced,
        scan,
        end,
        suspect_file: old_suspect_file,
    })
}

/// Whether this segment is the result of a rewrite, which supersedes all earlier segments.
fn is_rewrite<F>(segment: &Segment<F>) -> bool {
    let start = first_record(&segment.bytes).and_then(record::read_body::<FileStart>);
    start.is_some_and(|start| start.identity.format >= record::SHARED_FORMAT && start.replaces)
}

impl<F> RecoveredWal<F> {
    /// Returns the recovered groups. A group that has lost entries has their range in `suspicion`.
    ///
    /// The second result is an error if a term or vote may have been lost. The groups then hold
    /// what is readable.
    pub fn groups(&self, covered: Option<Coverage>) -> (Groups, Result<(), WalError>) {
        let mut groups = self.scan.content.to_groups();
        let outcome = self.repair(&mut groups, covered);
        (groups, outcome)
    }

    fn repair(&self, groups: &mut Groups, covered: Option<Coverage>) -> Result<(), WalError> {
        // After corruption, the latest term and vote normally have to be found in a later record.
        // But version 0.1.0 saves them in a separate file before it truncates a corrupt log. If it
        // crashed during that repair, the file has them. That version's WAL holds only one group.
        let has_saved_vote =
            groups.len() == 1 && self.suspect_file.is_some_and(SuspectFile::has_latest_vote);
        if let Err(corruption) = &self.end
            && !has_saved_vote
        {
            let repaired =
                corruption::repair(groups, &self.segments, &self.scan, corruption, covered);
            repaired.ok_or_else(|| corruption.to_error())?;
        }
        if let Some(file) = self.suspect_file {
            file.apply(groups.entry(MAIN).or_default())?;
        }
        Ok(())
    }

    /// The torn write at the end of the log, if any.
    pub fn torn_tail(&self) -> Option<TornTail> {
        let end = self.end.as_ref().ok()?.as_ref()?;
        // The torn bytes follow the last record, or else are in a segment that was being created.
        let (segment, offset) = if end.has_trailing_bytes {
            (&self.segments[end.segment], end.offset)
        } else {
            (self.segments.get(end.segment + 1)?, 0)
        };
        Some(TornTail {
            file: segment.name.clone(),
            offset: offset as u64,
            bytes: (segment.bytes.len() - offset) as u64,
        })
    }
}
