//! Reads records in order, up to the end of the log or to the first promised record that cannot be
//! read.

use super::content::Content;
use super::segment::{Segment, segment_name};
use super::{MAIN, WalError};
use crate::older_versions;
use raftwerk_wire::newer::Newer;
use raftwerk_wire::record::{self, FORMAT, HEADER_BYTES, Header, Kind, Opening, Record, Start};

impl<F> Segment<F> {
    fn newer(&self, offset: usize, unknown: &str) -> Stop {
        let what = format!("the log file {} at byte {offset}", self.name);
        Stop::Error(WalError::Newer(Newer::new(what, unknown)))
    }
}

/// The first record that was promised and cannot be read.
#[derive(Clone, Debug)]
pub(super) struct Rot {
    /// The number of the file, perhaps one after the last.
    pub segment: usize,
    /// Its name, or the name it would have.
    pub file: String,
    pub offset: usize,
    pub record: u64,
    pub why: &'static str,
}

impl Rot {
    /// The error with which the node refuses to start.
    pub fn refusal(&self) -> WalError {
        WalError::Suspect {
            file: self.file.clone(),
            offset: self.offset as u64,
            record: self.record,
            why: self.why,
        }
    }
}

/// Why reading stopped before the end.
pub(super) enum Stop {
    Rot(Rot),
    Error(WalError),
}

/// Where reading stopped.
pub(super) struct End {
    /// Which segment.
    pub segment: usize,
    /// Offset after its last good record. The file may lack the zeros at the end of that.
    pub offset: usize,
    /// Whether anything but zeros follows.
    pub dirty: bool,
    /// Position of its first record that is not known to have been synced.
    pub unsynced: Option<usize>,
}

/// Replays records in order.
pub(super) struct Scan {
    pub opening: Opening,
    /// Last record that the watermark file calls synced.
    pub marked: u64,
    pub content: Content,
    /// Version of the format of the file being read.
    pub format: u16,
    /// Number of the record that comes next.
    pub next: u64,
    /// Whether the last record was a seal.
    pub ends_with_seal: bool,
}

impl Scan {
    /// Prepares a scan of a log whose first file begins with this record.
    pub fn new(opening: Opening, marked: u64, next: u64) -> Scan {
        Scan {
            opening,
            marked,
            content: Content::default(),
            format: opening.format,
            next,
            ends_with_seal: false,
        }
    }

    /// Reads all segments; `None` if there is no good record.
    pub fn run<F>(&mut self, segments: &[Segment<F>]) -> Result<Option<End>, Stop> {
        // This comes before any search for damage: a newer version may have written only the last
        // file.
        if let Some(newer) = segments.iter().find_map(newer_format) {
            return Err(Stop::Error(newer));
        }
        let mut end = None;
        for (at, segment) in segments.iter().enumerate() {
            if segment.first != self.next {
                return Err(self.rot(at, segment, 0, "is missing, and so is its file"));
            }
            let found = self.segment(at, segment)?;
            // If the next file begins with the next record, only the zeros in between are damaged.
            let goes_on = segments
                .get(at + 1)
                .is_some_and(|next| next.first == self.next);
            let complete = found.offset > 0 && (!found.dirty || goes_on);
            if complete {
                end = Some(found);
                continue;
            }
            // Files before the first one are removed only when it is on disk.
            let begun = found.offset > 0 || at > 0 || self.next == 1;
            let followed = at + 1 < segments.len() || !begun;
            let promised = promised(&segment.bytes, found.offset, self.next, self.marked);
            if promised || followed {
                return Err(self.rot(at, segment, found.offset, "cannot be read"));
            }
            // Its first record was never finished, so the whole file is dropped.
            if found.offset > 0 {
                end = Some(found);
            }
            break;
        }
        if self.marked >= self.next {
            let (at, offset) = end.as_ref().map_or((0, 0), |end| (end.segment, end.offset));
            let Some(segment) = segments.get(at) else {
                return Err(Stop::Rot(Rot {
                    segment: 0,
                    file: segment_name(1),
                    offset: 0,
                    record: 1,
                    why: "is missing, and so is its file",
                }));
            };
            return Err(self.rot(at, segment, offset, "is missing"));
        }
        Ok(end)
    }

    /// Replays one file up to its end or the first record that cannot be read.
    fn segment<F>(&mut self, at: usize, segment: &Segment<F>) -> Result<End, Stop> {
        let (bytes, mut offset) = (&segment.bytes, 0);
        // The numbers and places of the records that are not known to have been synced.
        let mut unsynced = std::collections::VecDeque::new();
        while let Some(header) = bytes.get(offset..).and_then(Header::read) {
            if header.number != self.next {
                return Err(self.rot(at, segment, offset, "has the wrong number"));
            }
            let Some(body) = header.body(&bytes[offset..]) else {
                break;
            };
            if !self.replay(segment, offset, header.kind, body)? {
                return Err(self.rot(at, segment, offset, "contradicts the records before it"));
            }
            unsynced.push_back((self.next, offset));
            let synced = self.marked.max(header.synced);
            while unsynced
                .front()
                .is_some_and(|(number, _)| *number <= synced)
            {
                unsynced.pop_front();
            }
            self.next += 1;
            offset += header.record_bytes();
            self.content.set_length(offset as u64);
        }
        let rest = bytes.get(offset..).unwrap_or_default();
        if Header::is_newer(rest) {
            return Err(segment.newer(offset, "an unknown kind of record"));
        }
        Ok(End {
            segment: at,
            offset,
            dirty: rest.iter().any(|byte| *byte != 0),
            unsynced: unsynced.front().map(|(_, offset)| *offset),
        })
    }

    /// Replays one record; `false` if it contradicts the ones before it. Its checksum is right, so if
    /// it cannot be read, a newer version wrote it.
    fn replay<F>(
        &mut self,
        segment: &Segment<F>,
        offset: usize,
        kind: Kind,
        body: &[u8],
    ) -> Result<bool, Stop> {
        let record = match (kind, offset, self.format) {
            (Kind::Open, 0, _) => {
                let start = read_start(self.next, body);
                let start = start.ok_or_else(|| segment.newer(0, "an unknown first record"))?;
                return self.begin(&segment.name, &start);
            }
            (Kind::Record, 1.., record::SHARED_FORMAT..) => record::read_body(body),
            (Kind::Change, 1.., ..record::SHARED_FORMAT) => {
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
        Ok(self.content.apply(self.next, record))
    }

    fn begin(&mut self, name: &str, start: &Start) -> Result<bool, Stop> {
        let found = start.opening;
        if !is_ours(found, self.opening) {
            return Err(Stop::Error(WalError::Foreign { found }));
        }
        (self.format, self.ends_with_seal) = (found.format, false);
        // A file of format 1 has no heads, so it is of no use without the files before it.
        let is_known = !start.heads.is_empty() || self.content.files() > 0 || self.next == 1;
        Ok(is_known && self.content.begin(name, &start.heads))
    }

    /// The damage at this position: the next record was promised and cannot be read.
    fn rot<F>(&self, at: usize, segment: &Segment<F>, offset: usize, why: &'static str) -> Stop {
        Stop::Rot(Rot {
            segment: at,
            file: segment.name.clone(),
            offset,
            record: self.next,
            why,
        })
    }
}

/// The error for a file in the format of a newer version.
fn newer_format<F>(segment: &Segment<F>) -> Option<WalError> {
    let found = first_record(&segment.bytes).and_then(record::read_opening);
    let found = found.filter(|found| found.format > FORMAT)?;
    let what = format!("the log file {}", segment.name);
    let unknown = format!("log format {}", found.format);
    Some(WalError::Newer(Newer::new(what, unknown)))
}

/// The body of the first record of a file.
pub(super) fn first_record(bytes: &[u8]) -> Option<&[u8]> {
    Header::read(bytes)?.body(bytes)
}

/// Reads that body, in any format. `number` is that of the record.
pub(super) fn read_start(number: u64, body: &[u8]) -> Option<Start> {
    match record::read_opening(body)?.format {
        record::SHARED_FORMAT..=FORMAT => record::read_body(body),
        _ => older_versions::records::read_start(number, body),
    }
}

/// Whether a file belongs to this log and has a known format.
pub(super) fn is_ours(found: Opening, ours: Opening) -> bool {
    let known = (1..=FORMAT).contains(&found.format);
    let Opening { cluster, node, .. } = ours;
    known && (found.cluster, found.node) == (cluster, node)
}

/// Whether record `next`, which should be at `offset`, is known to have been synced.
pub(super) fn promised(bytes: &[u8], offset: usize, next: u64, marked: u64) -> bool {
    let mut behind = (record::aligned(offset)..bytes.len())
        .step_by(8)
        .take_while(|at| at + HEADER_BYTES <= bytes.len())
        .filter_map(|at| Header::read(&bytes[at..]));
    marked >= next || behind.any(|header| header.synced >= next)
}
