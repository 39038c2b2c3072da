//! Reads records in order, up to the end of the log or to the first promised record that cannot be
//! read.

use super::chain::Chain;
use super::segment::{Segment, segment_name};
use super::{State, WalError};
use raftwerk_core::Index;
use raftwerk_wire::newer::Newer;
use raftwerk_wire::record::{self, Change, HEADER_BYTES, Header, Kind, Opening, Start};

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
    /// Offset after its last good record.
    pub offset: usize,
    /// Whether anything but zeros follows.
    pub dirty: bool,
    /// Position of its first record that the watermark does not cover.
    pub unmarked: Option<usize>,
}

/// Replays records in order.
pub(super) struct Scan {
    pub opening: Opening,
    /// Last record that the watermark file calls synced.
    pub marked: u64,
    pub state: State,
    /// The files that were read.
    pub chain: Chain,
    /// Version of the format of the file being read.
    pub format: u16,
    /// Number of the record that comes next.
    pub next: u64,
    /// Whether the first file may be unfinished, because the log was just being begun, or begun
    /// again after all of it was damaged. Otherwise there were files before it, which are removed
    /// only when this one is on disk.
    pub fresh: bool,
}

impl Scan {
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
            let complete = found.offset > 0 && !found.dirty;
            if complete {
                end = Some(found);
                continue;
            }
            let begun = found.offset > 0 || at > 0 || self.fresh;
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
        let bytes = &segment.bytes;
        let mut end = End {
            segment: at,
            offset: 0,
            dirty: false,
            unmarked: None,
        };
        while let Some(header) = bytes.get(end.offset..).and_then(Header::read) {
            let rest = &bytes[end.offset..];
            if header.number != self.next {
                return Err(self.rot(at, segment, end.offset, "has the wrong number"));
            }
            let Some(body) = header.body(rest) else { break };
            let fits = if end.offset == 0 {
                Kind::Open
            } else {
                Kind::Data
            } == header.kind;
            if !fits || !self.replay(segment, end.offset, header.kind, body)? {
                return Err(self.rot(at, segment, end.offset, "contradicts the records before it"));
            }
            if self.next > self.marked && end.unmarked.is_none() {
                end.unmarked = Some(end.offset);
            }
            self.next += 1;
            end.offset = (end.offset + header.record_bytes()).min(bytes.len());
        }
        if Header::is_newer(&bytes[end.offset..]) {
            return Err(segment.newer(end.offset, "an unknown kind of record"));
        }
        end.dirty = bytes[end.offset..].iter().any(|byte| *byte != 0);
        Ok(end)
    }

    /// Replays one record. Its checksum is right, so if it cannot be read, a newer version wrote
    /// it.
    fn replay<F>(
        &mut self,
        segment: &Segment<F>,
        offset: usize,
        kind: Kind,
        body: &[u8],
    ) -> Result<bool, Stop> {
        match kind {
            Kind::Open => match record::read_start(body) {
                Some((found, start)) if is_ours(found, self.opening) => {
                    self.format = found.format;
                    Ok(self.begin(&segment.name, start))
                }
                Some((found, _)) => Err(Stop::Error(WalError::Foreign { found })),
                None => Err(segment.newer(offset, "an unknown first record")),
            },
            Kind::Data => match record::read_change(self.format, body) {
                Some(change) => Ok(self.change(change)),
                None => Err(segment.newer(offset, "an unknown kind of entry")),
            },
        }
    }

    /// Begins a file. It must begin where the log ends; the first file defines that.
    fn begin(&mut self, name: &str, start: Option<Start>) -> bool {
        let Some(start) = start else {
            // The oldest format does not contain this, and never removed earlier files.
            self.chain.begin(name.to_string(), self.state.end());
            return !self.chain.is_first() || self.next == 1;
        };
        if self.chain.is_empty() {
            self.state.begin(&start);
        }
        let known = (self.state.hard_state, self.state.end());
        self.chain.begin(name.to_string(), start.end);
        (start.hard_state, start.end) == known
    }

    fn change(&mut self, change: Change) -> bool {
        if let Some(last) = change.after {
            self.chain.restart(last.index);
        }
        if let Some(cut) = change.cut_from {
            self.chain.cut(Index(cut.0.saturating_sub(1)));
        }
        self.state.replay(change)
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
    let found = opening(&segment.bytes).filter(|found| found.format > record::FORMAT)?;
    let what = format!("the log file {}", segment.name);
    let unknown = format!("log format {}", found.format);
    Some(WalError::Newer(Newer::new(what, unknown)))
}

/// The owner of a file, according to its first record.
pub(super) fn opening(bytes: &[u8]) -> Option<Opening> {
    let body = Header::read(bytes)?.body(bytes)?;
    record::read_opening(body)
}

/// Whether a file belongs to this log and has a known format.
pub(super) fn is_ours(found: Opening, ours: Opening) -> bool {
    let known = (1..=record::FORMAT).contains(&found.format);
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
