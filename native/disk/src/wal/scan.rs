//! Replays records in order, up to the end of the WAL or the first corruption.

use super::content::Content;
use super::older_versions;
use super::segment::{Segment, segment_name};
use super::{MAIN, WalError};
use raftwerk_wire::newer::NewerVersionError;
use raftwerk_wire::record::{
    self, FORMAT, FileIdentity, FileStart, HEADER_BYTES, Header, Record, RecordKind,
};

impl<F> Segment<F> {
    fn newer(&self, offset: usize, unknown: &str) -> ScanError {
        let what = format!("the log file {} at byte {offset}", self.name);
        ScanError::Error(WalError::Newer(NewerVersionError::new(what, unknown)))
    }
}

/// The first acknowledged record that is unreadable.
#[derive(Clone, Debug)]
pub(super) struct Corruption {
    /// The index of the segment, which may be one past the last.
    pub segment: usize,
    /// The segment's name, or its expected name if it is missing.
    pub file: String,
    pub offset: usize,
    pub record: u64,
    pub reason: &'static str,
}

impl Corruption {
    /// The error to return if this corruption cannot be repaired.
    pub fn to_error(&self) -> WalError {
        WalError::Unrecoverable {
            file: self.file.clone(),
            offset: self.offset as u64,
            record: self.record,
            reason: self.reason,
        }
    }
}

/// Why reading stopped before the end.
pub(super) enum ScanError {
    Corruption(Corruption),
    Error(WalError),
}

/// The end of the valid records.
pub(super) struct LogEnd {
    /// The index of the last segment with a valid record.
    pub segment: usize,
    /// The offset after that record. The file may be shorter, if only padding is missing.
    pub offset: usize,
    /// Whether any non-zero bytes follow.
    pub has_trailing_bytes: bool,
    /// The offset of the segment's first record that is not known to be synced.
    pub unsynced: Option<usize>,
}

/// Replays records in order.
pub(super) struct Scan {
    pub owner: FileIdentity,
    /// The watermark: the last record that is known to be synced.
    pub last_synced: u64,
    pub content: Content,
    /// The format of the current segment.
    pub format: u16,
    /// The number of the next expected record.
    pub next_record: u64,
    /// Whether the last record was a seal, which ends a batch.
    pub ends_with_seal: bool,
}

impl Scan {
    /// Prepares to scan a WAL whose first record has the number `next_record`.
    pub fn new(owner: FileIdentity, last_synced: u64, next_record: u64) -> Scan {
        Scan {
            owner,
            last_synced,
            content: Content::default(),
            format: owner.format,
            next_record,
            ends_with_seal: false,
        }
    }

    /// Replays all segments. Returns `None` if there is no valid record.
    pub fn run<F>(&mut self, segments: &mut [Segment<F>]) -> Result<Option<LogEnd>, ScanError> {
        // Check formats first: a newer version may have written only the last segment, and its WAL
        // must not be repaired.
        if let Some(newer) = segments.iter().find_map(newer_format) {
            return Err(ScanError::Error(newer));
        }
        let mut end: Option<LogEnd> = None;
        for index in 0..segments.len() {
            let segment = &segments[index];
            if segment.first != self.next_record {
                return Err(self.corruption(index, segment, 0, "is missing, and so is its file"));
            }
            let found = self.replay_segment(index, segment)?;
            // Unreadable bytes after the last record are harmless if the next segment starts with
            // the very next record number, because no record can then be missing.
            let next_is_contiguous = segments
                .get(index + 1)
                .is_some_and(|following| following.first == self.next_record);
            let has_header = found.offset > 0;
            let is_complete = has_header && (!found.has_trailing_bytes || next_is_contiguous);
            if is_complete {
                // Recovery needs only the segment in which the intact log ends, and later ones.
                // Freeing the others keeps a large WAL from being in memory twice.
                if let Some(earlier) = end.replace(found) {
                    segments[earlier.segment].bytes = Vec::new();
                }
                continue;
            }
            // The segment ends in an unreadable record. That is a harmless torn write only in the
            // last segment, and only if the record is not known to be synced. Otherwise it is
            // corruption.
            //
            // The header of the oldest segment cannot be torn unless it is record 1, because
            // earlier segments are deleted only after that header is durable.
            let is_durable_header = !has_header && index == 0 && self.next_record != 1;
            let is_last_segment = index + 1 == segments.len();
            let must_be_complete = !is_last_segment || is_durable_header;
            let was_synced = is_known_synced(
                &segment.bytes,
                found.offset,
                self.next_record,
                self.last_synced,
            );
            if was_synced || must_be_complete {
                return Err(self.corruption(index, segment, found.offset, "cannot be read"));
            }
            // This is a torn write. If it hit the header record, the whole segment is dropped.
            if has_header {
                end = Some(found);
            }
            break;
        }
        // The log looks complete, but ends before the last record that is known to be synced.
        if self.last_synced >= self.next_record {
            let (index, offset) = end.as_ref().map_or((0, 0), |end| (end.segment, end.offset));
            let Some(segment) = segments.get(index) else {
                // There is no segment at all, so report the first one as missing.
                return Err(ScanError::Corruption(Corruption {
                    segment: 0,
                    file: segment_name(1),
                    offset: 0,
                    record: 1,
                    reason: "is missing, and so is its file",
                }));
            };
            return Err(self.corruption(index, segment, offset, "is missing"));
        }
        Ok(end)
    }

    /// Replays one segment, up to its end or its first unreadable record.
    fn replay_segment<F>(
        &mut self,
        index: usize,
        segment: &Segment<F>,
    ) -> Result<LogEnd, ScanError> {
        let bytes = &segment.bytes;
        let mut offset = 0;
        // The number and offset of each record that is not known to be synced.
        let mut unsynced = std::collections::VecDeque::new();
        while let Some(header) = bytes.get(offset..).and_then(Header::read) {
            if header.number != self.next_record {
                return Err(self.corruption(index, segment, offset, "has the wrong number"));
            }
            let Some(body) = header.body(&bytes[offset..]) else {
                break;
            };
            if !self.replay(segment, offset, header.kind, body)? {
                return Err(self.corruption(
                    index,
                    segment,
                    offset,
                    "contradicts the records before it",
                ));
            }
            unsynced.push_back((self.next_record, offset));
            // Each record's header says up to which number the log was synced when it was written.
            let synced = self.last_synced.max(header.synced);
            while unsynced
                .front()
                .is_some_and(|(number, _)| *number <= synced)
            {
                unsynced.pop_front();
            }
            self.next_record += 1;
            offset += header.record_bytes();
            self.content.set_length(offset as u64);
        }
        let rest = bytes.get(offset..).unwrap_or_default();
        if Header::is_newer(rest) {
            return Err(segment.newer(offset, "an unknown kind of record"));
        }
        Ok(LogEnd {
            segment: index,
            offset,
            has_trailing_bytes: rest.iter().any(|byte| *byte != 0),
            unsynced: unsynced.front().map(|(_, offset)| *offset),
        })
    }

    /// Replays one record. Returns false if it contradicts earlier records. Its checksum is valid,
    /// so a decoding failure means that a newer version wrote it.
    fn replay<F>(
        &mut self,
        segment: &Segment<F>,
        offset: usize,
        kind: RecordKind,
        body: &[u8],
    ) -> Result<bool, ScanError> {
        // A segment starts with an `Open` record, its header. The kind of all other records depends
        // on whether the segment's format can hold several groups.
        let is_header = offset == 0;
        let has_groups = self.format >= record::SHARED_FORMAT;
        let record = match kind {
            RecordKind::Open if is_header => {
                let start = read_start(self.next_record, body);
                let start = start.ok_or_else(|| segment.newer(0, "an unknown first record"))?;
                return self.replay_header(&segment.name, &start);
            }
            RecordKind::Record if !is_header && has_groups => record::read_body(body),
            RecordKind::Change if !is_header && !has_groups => {
                let change = older_versions::records::read_change(self.format, body);
                change.map(|change| Record::Change {
                    group: MAIN,
                    change,
                })
            }
            _ => return Ok(false),
        };
        let record = record.ok_or_else(|| segment.newer(offset, "an unknown kind of entry"))?;
        self.ends_with_seal = matches!(record, Record::Seal { .. });
        Ok(self.content.apply(self.next_record, record))
    }

    /// Replays a segment's header record. Returns false if it contradicts earlier records.
    fn replay_header(&mut self, name: &str, start: &FileStart) -> Result<bool, ScanError> {
        let found = start.identity;
        if !is_same_wal(found, self.owner) {
            return Err(ScanError::Error(WalError::Foreign { found }));
        }
        self.format = found.format;
        self.ends_with_seal = false;
        // A format 1 header has no term, vote or last index (`heads`), so its segment is unusable
        // without the segments before it.
        let has_earlier_segment = self.content.segment_count() > 0;
        let is_start_of_wal = self.next_record == 1;
        let is_prior_state_known =
            !start.heads.is_empty() || has_earlier_segment || is_start_of_wal;
        Ok(is_prior_state_known && self.content.add_segment(name, &start.heads))
    }

    /// Reports that the next expected record, at this position, is corrupt.
    fn corruption<F>(
        &self,
        index: usize,
        segment: &Segment<F>,
        offset: usize,
        reason: &'static str,
    ) -> ScanError {
        ScanError::Corruption(Corruption {
            segment: index,
            file: segment.name.clone(),
            offset,
            record: self.next_record,
            reason,
        })
    }
}

/// The error for a file in the format of a newer version.
fn newer_format<F>(segment: &Segment<F>) -> Option<WalError> {
    let found = first_record(&segment.bytes).and_then(record::read_identity);
    let found = found.filter(|found| found.format > FORMAT)?;
    let what = format!("the log file {}", segment.name);
    let unknown = format!("log format {}", found.format);
    Some(WalError::Newer(NewerVersionError::new(what, unknown)))
}

/// The body of a segment's header record, if it is intact.
pub(super) fn first_record(bytes: &[u8]) -> Option<&[u8]> {
    Header::read(bytes)?.body(bytes)
}

/// Decodes a header record of any supported format. `number` is its record number.
pub(super) fn read_start(number: u64, body: &[u8]) -> Option<FileStart> {
    match record::read_identity(body)?.format {
        record::SHARED_FORMAT..=FORMAT => record::read_body(body),
        _ => older_versions::records::read_start(number, body),
    }
}

/// Whether a segment has the expected owner and a supported format.
pub(super) fn is_same_wal(found: FileIdentity, expected: FileIdentity) -> bool {
    let known = (1..=FORMAT).contains(&found.format);
    let FileIdentity { cluster, node, .. } = expected;
    known && (found.cluster, found.node) == (cluster, node)
}

/// Whether record `number`, expected at `offset`, is known to be synced: either the watermark or
/// the header of a later record says so.
pub(super) fn is_known_synced(bytes: &[u8], offset: usize, number: u64, last_synced: u64) -> bool {
    let mut later_headers = (record::aligned(offset)..bytes.len())
        .step_by(8)
        .take_while(|position| position + HEADER_BYTES <= bytes.len())
        .filter_map(|position| Header::read(&bytes[position..]));
    last_synced >= number || later_headers.any(|header| header.synced >= number)
}
