//! Repairs a log in which a promised record cannot be read (trap D3; FAST 2018, protocol-aware
//! recovery).
//!
//! The records before it are good. The ones after it are useless as a log, because of the hole, but
//! they still contain what the node must know before it may start without them: its term and vote,
//! and how far its log went. Every record contains both (see `Wal::encode`), so one readable record
//! after the last damaged one is enough. Without one the vote is unknown, and the node must not
//! start.
//!
//! Records after the damage are found by the length in a header whose checksum is right, at the
//! start of a later file, or, if a header is damaged, by searching for the next good one. A record
//! found by searching counts only if the watermark file knows its number, and if an unbroken sequence of
//! records leads from it to the end of the file: entries contain what clients like, even bytes that
//! look like records.
//!
//! Order of the repair, in which each step is durable before the next: the note, copies of the
//! files that are damaged or will be removed, the cut, the watermark, a record with term and vote, the
//! note that the cut is done.

use super::note::{Note, NoteFile};
use super::scan::{Rot, is_ours, promised};
use super::segment::Segment;
use super::watermark::{self, WATERMARK};
use super::{Files, LogFile, State, WalError, io_error, sync_dir, sync_error};
use raftwerk_core::{HardState, Index, Suspicion};
use raftwerk_wire::record::{self, HEADER_BYTES, Header, Kind, Opening};

/// What the records after the damage prove.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Evidence {
    pub hard_state: HardState,
    /// Last index of the log; `None` if no record contains it.
    end: Option<Index>,
}

/// The part of a log before the damage.
#[derive(Clone, Copy)]
pub(super) struct GoodPart<'a> {
    /// What it contains.
    pub state: &'a State,
    /// The owner of the log.
    pub opening: Opening,
    /// The last record that the watermark file calls synced.
    pub marked: u64,
}

/// Notes what the log has lost, and cuts it. Then it can be opened.
pub(super) fn repair<F: Files>(
    files: &F,
    mut segments: Vec<Segment<F::File>>,
    rot: &Rot,
    before: GoodPart,
    noted: Option<NoteFile>,
) -> Result<(), WalError> {
    let Some(evidence) = gather(&segments, rot, before, noted) else {
        return Err(rot.refusal());
    };
    note(before.state, evidence, noted).write(files)?;
    keep_damaged(files, &segments, rot)?;
    cut(files, &mut segments, rot)?;
    let mut file = files
        .open(WATERMARK)
        .map_err(io_error(format!("opening {WATERMARK}")))?;
    file.write_at(0, &watermark::bytes(rot.record - 1))
        .map_err(io_error(format!("writing {WATERMARK}")))?;
    file.sync()
        .map_err(sync_error(format!("syncing {WATERMARK}")))
}

/// Gathers what is known about the lost part of the log. `None` if the current term and vote are
/// not certain.
pub(super) fn gather<F>(
    segments: &[Segment<F>],
    rot: &Rot,
    before: GoodPart,
    noted: Option<NoteFile>,
) -> Option<Evidence> {
    let evidence = match noted {
        // A crash has interrupted a repair. The note contains everything, and nothing was written
        // since.
        Some(NoteFile::Note(note)) if !note.cut => Some(Evidence {
            hard_state: note.hard_state,
            end: note.suspicion.to,
        }),
        _ => read_behind(segments, rot, before),
    };
    evidence.filter(|v| v.hard_state.term >= before.state.hard_state.term)
}

/// The note to write: the suspicion for this damage, extended by an earlier one.
pub(super) fn note(before: &State, evidence: Evidence, noted: Option<NoteFile>) -> Note {
    let (mut from, mut to) = (before.end().next(), evidence.end);
    match noted {
        Some(NoteFile::Note(note)) => {
            from = from.min(note.suspicion.from);
            to = to.zip(note.suspicion.to).map(|(new, old)| new.max(old));
        }
        Some(NoteFile::Unreadable) => to = None,
        None => {}
    }
    // Entries that a damaged record had cut are still here, so the log ended earlier.
    from = from.min(to.unwrap_or(from)).max(Index(1));
    Note {
        suspicion: Suspicion {
            from,
            to: to.map(|to| to.max(from)),
            since: evidence.hard_state.term,
        },
        hard_state: evidence.hard_state,
        cut: false,
    }
}

// ------------------------------------------------------------------ looking behind

/// Reads the records after the damage. `None` if the current term and vote are not certain.
fn read_behind<F>(segments: &[Segment<F>], rot: &Rot, before: GoodPart) -> Option<Evidence> {
    let GoodPart {
        opening, marked, ..
    } = before;
    let mut behind = Behind {
        opening,
        marked,
        format: segments.get(rot.segment).map_or(record::FORMAT, format_of),
        next: rot.record,
        hard_state: None,
        end: None,
    };
    for (at, segment) in segments.iter().enumerate().skip(rot.segment) {
        let offset = if at == rot.segment { rot.offset } else { 0 };
        if offset == 0 {
            // A file is named after its first record. The records before that are lost.
            if segment.first < behind.next {
                return None;
            }
            behind.lose(segment.first);
        }
        behind.read(&segment.bytes, offset, at + 1 < segments.len())?;
    }
    if behind.next <= marked {
        return None;
    }
    Some(Evidence {
        hard_state: behind.hard_state?,
        end: behind.end,
    })
}

/// The format version in the first record of a file.
fn format_of<F>(segment: &Segment<F>) -> u16 {
    let header = Header::read(&segment.bytes).filter(|header| header.kind == Kind::Open);
    let body = header.and_then(|header| header.body(&segment.bytes));
    let start = body.and_then(record::read_start);
    start.map_or(record::FORMAT, |(opening, _)| opening.format)
}

/// What was read after the damage, since the last unreadable record.
struct Behind {
    opening: Opening,
    marked: u64,
    /// Version of the format of the file being read.
    format: u16,
    next: u64,
    hard_state: Option<HardState>,
    end: Option<Index>,
}

impl Behind {
    /// Notes that records before this one are lost. What was read before them does not count.
    fn lose(&mut self, next: u64) {
        if next > self.next {
            (self.hard_state, self.end) = (None, None);
            self.next = next;
        }
    }

    /// Reads one file from an offset to its end. `None` if it does not belong to this log.
    fn read(&mut self, bytes: &[u8], mut offset: usize, followed: bool) -> Option<()> {
        while bytes.get(offset..)?.iter().any(|byte| *byte != 0) {
            let header = Header::read(&bytes[offset..]).filter(|h| h.number == self.next);
            let body = header.and_then(|header| header.body(&bytes[offset..]));
            if let (Some(header), Some(body)) = (header, body) {
                self.take(header.kind, body)?;
                self.next = self.next.checked_add(1)?;
                offset = (offset + header.record_bytes()).min(bytes.len());
            } else if !followed && !promised(bytes, offset, self.next, self.marked) {
                // As far as is known, this record was never finished.
                return Some(());
            } else if let Some(header) = header {
                self.lose(header.number.checked_add(1)?);
                offset = (offset + header.record_bytes()).min(bytes.len());
            } else if let Some((place, number)) = self.search(bytes, offset) {
                self.lose(number);
                offset = place;
            } else {
                // What else is in this file is unknown. A later file may help.
                self.lose(self.next.checked_add(1)?);
                return Some(());
            }
        }
        Some(())
    }

    fn take(&mut self, kind: Kind, body: &[u8]) -> Option<()> {
        match kind {
            Kind::Open => {
                let (found, start) = record::read_start(body)?;
                self.format = found.format;
                if let Some(start) = start {
                    (self.hard_state, self.end) = (Some(start.hard_state), Some(start.end));
                }
                is_ours(found, self.opening).then_some(())
            }
            Kind::Data => {
                let change = record::read_change(self.format, body)?;
                self.hard_state = change.hard_state.or(self.hard_state);
                let after = change.after.map(|last| last.index);
                let cut = change.cut_from.map(|cut| Index(cut.0.saturating_sub(1)));
                let last = change.append.last().map(|entry| entry.id.index);
                self.end = last.or(cut).or(after).or(self.end);
                Some(())
            }
        }
    }

    /// Searches for the next record that can be read, and certainly is one.
    fn search(&self, bytes: &[u8], from: usize) -> Option<(usize, u64)> {
        let places = (record::aligned(from + 1)..bytes.len()).step_by(8);
        let mut places = places.take_while(|at| at + HEADER_BYTES <= bytes.len());
        places.find_map(|at| {
            let number = Header::read(&bytes[at..])?.number;
            let known = number > self.next && number <= self.marked;
            (known && runs_to_the_end(bytes, at)).then_some((at, number))
        })
    }
}

/// Whether an unbroken sequence of records leads from here to the zeros at the end.
fn runs_to_the_end(bytes: &[u8], mut at: usize) -> bool {
    let mut before = None;
    while bytes[at..].iter().any(|byte| *byte != 0) {
        let header = Header::read(&bytes[at..]);
        let Some(header) =
            header.filter(|h| before.is_none_or(|n| h.number.checked_sub(1) == Some(n)))
        else {
            return false;
        };
        before = Some(header.number);
        at = (at + header.record_bytes()).min(bytes.len());
    }
    true
}

// ---------------------------------------------------------------------- cutting

/// Copies what is about to be cut to files that are not read again, for people who want to examine
/// it.
fn keep_damaged<F: Files>(
    files: &F,
    segments: &[Segment<F::File>],
    rot: &Rot,
) -> Result<(), WalError> {
    let names = files
        .names()
        .map_err(io_error("reading the log directory"))?;
    for segment in segments.iter().skip(rot.segment) {
        if is_cut(segment, rot) {
            keep_copy(files, &names, &segment.name, &segment.bytes)?;
        }
    }
    sync_dir(files)
}

/// Copies a file to one that is not read again.
pub(super) fn keep_copy<F: Files>(
    files: &F,
    names: &[String],
    name: &str,
    bytes: &[u8],
) -> Result<(), WalError> {
    let mut copies = (1..).map(|number| format!("damaged-{number}-{name}"));
    let copy = copies
        .find(|copy| !names.contains(copy))
        .expect("there are numbers enough");
    let what = || io_error(format!("keeping a copy of {name}"));
    let mut copy = files.create(&copy).map_err(what())?;
    copy.write_at(0, bytes).map_err(what())?;
    copy.sync()
        .map_err(sync_error(format!("syncing a copy of {name}")))
}

/// Whether the cut removes anything from this file.
fn is_cut<F>(segment: &Segment<F>, rot: &Rot) -> bool {
    let from = if segment.first < rot.record {
        rot.offset
    } else {
        0
    };
    from == 0
        || segment.bytes[from.min(segment.bytes.len())..]
            .iter()
            .any(|byte| *byte != 0)
}

/// Removes the first unreadable record and everything after it.
fn cut<F: Files>(
    files: &F,
    segments: &mut Vec<Segment<F::File>>,
    rot: &Rot,
) -> Result<(), WalError> {
    let keeps_part = |segment: &Segment<F::File>| segment.first < rot.record && rot.offset > 0;
    let first_gone = match segments.get(rot.segment) {
        Some(segment) if keeps_part(segment) => rot.segment + 1,
        _ => rot.segment,
    };
    // The last files are removed first, so that the rest is a log with an end at any time.
    for segment in segments.drain(first_gone..).rev() {
        let what = format!("removing the damaged log file {}", segment.name);
        files.remove(&segment.name).map_err(io_error(what))?;
    }
    sync_dir(files)?;
    if let Some(segment) = segments.get_mut(rot.segment) {
        let what = io_error(format!("cutting the damaged {}", segment.name));
        segment.file.set_len(rot.offset as u64).map_err(what)?;
        let what = sync_error(format!("syncing the damaged {}", segment.name));
        segment.file.sync().map_err(what)?;
    }
    Ok(())
}
