//! Reads a log back after any kind of end: what is there, what is torn, what is damaged.
//!
//! A record that cannot be read was either never finished (torn: nothing in it was promised), or
//! promised and lost (the node is suspect, trap D3; see `rot`). It was promised if the watermark file or
//! a later record says that it had been synced, or if there is a later file, since that is only
//! begun when everything before it is on disk.

use super::chain::Chain;
use super::note::{Note, NoteFile};
use super::rot::GoodPart;
use super::scan::{End, Scan, Stop};
use super::segment::{Segment, create_file, read_segments};
use super::{
    Files, LogFile, Sizes, State, Wal, WalError, io_error, rot, sync_dir, sync_error, watermark,
};
use raftwerk_core::{HardState, Index, Suspicion, Write, WriteSeq};
use raftwerk_wire::record::{self, Kind, Opening, Start};

/// The content of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// Term, vote and entries.
    pub state: State,
    /// Whether the end was clean.
    pub verdict: Verdict,
}

/// Whether the end of a log was clean.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It was.
    Clean,
    /// A write was under way when the process or the machine died. It was cut off, durably.
    TornTail {
        /// The first missing index.
        cut_at: Index,
        /// The file that was cut.
        file: String,
        /// Where.
        offset: u64,
        /// The number of bytes that were cut off.
        bytes: u64,
    },
    /// Promised entries could not be read, now or at an earlier start, and the node has not
    /// recovered them yet. The log was cut before them; term and vote are certain.
    Suspect(Suspicion),
}

pub(super) fn open<F: Files>(
    files: F,
    opening: Opening,
    sizes: Sizes,
) -> Result<(Wal<F>, Recovered), WalError> {
    open_again(files, opening, sizes, false)
}

/// Opens a log. `was_cut`: it was damaged, and has just been cut. If it is damaged again, the disk
/// cannot be trusted, and this gives up.
fn open_again<F: Files>(
    files: F,
    opening: Opening,
    sizes: Sizes,
    was_cut: bool,
) -> Result<(Wal<F>, Recovered), WalError> {
    let names = files
        .names()
        .map_err(io_error("reading the log directory"))?;
    let (watermark, marked) = watermark::open(&files, &names)?;
    let noted = Note::read(&files, &names)?;
    let segments = read_segments(&files, names)?;
    let mut scan = scan(opening, marked, &segments, noted);
    let end = match scan.run(&segments) {
        Ok(end) => end,
        Err(Stop::Error(error)) => return Err(error),
        Err(Stop::Rot(found)) if was_cut => return Err(found.refusal()),
        Err(Stop::Rot(found)) => {
            let before = GoodPart {
                state: &scan.state,
                opening,
                marked,
            };
            rot::repair(&files, segments, &found, before, noted)?;
            return open_again(files, opening, sizes, true);
        }
    };
    if let Some(NoteFile::Note(note)) = noted {
        note.fits(scan.state.hard_state)?;
    }
    let (wal, recovered) = open_good(files, opening, sizes, watermark, segments, end, scan)?;
    match noted {
        None => Ok((wal, recovered)),
        Some(noted) => stay_suspect(wal, recovered, noted),
    }
}

/// Prepares a scan. The log may begin with another record than the first: a snapshot covered what
/// the first files contained, or all files were removed because they were damaged.
pub(super) fn scan<F>(
    opening: Opening,
    marked: u64,
    files: &[Segment<F>],
    noted: Option<NoteFile>,
) -> Scan {
    let being_cut = matches!(noted, Some(NoteFile::Note(note)) if !note.cut);
    let first = files.first().map(|segment| segment.first);
    let next = match first {
        None if being_cut => marked.saturating_add(1),
        first => first.unwrap_or(1),
    };
    Scan {
        opening,
        marked,
        state: State::default(),
        chain: Chain::default(),
        format: record::FORMAT,
        next,
        fresh: next == 1 || being_cut,
    }
}

/// Keeps the node suspect: its log was cut, now or earlier, and is otherwise intact. If the cut is
/// new, a record with term and vote is written first.
fn stay_suspect<F: Files>(
    mut wal: Wal<F>,
    mut recovered: Recovered,
    noted: NoteFile,
) -> Result<(Wal<F>, Recovered), WalError> {
    let state = &mut recovered.state;
    let mut note = match noted {
        NoteFile::Note(note) => note,
        // The note itself is damaged, so no one knows what was lost, except that it was not more
        // than this.
        NoteFile::Unreadable => Note {
            suspicion: Suspicion {
                from: state.end().next(),
                to: None,
                since: state.hard_state.term,
            },
            hard_state: state.hard_state,
            cut: false,
        },
    };
    if !note.cut {
        wal.append(&[Write {
            seq: WriteSeq(0),
            install: None,
            hard_state: Some(note.hard_state),
            cut_from: None,
            append: [].into(),
            trim_to: None,
            must_sync: true,
        }])?;
        state.hard_state = note.hard_state;
        note.cut = true;
        note.write(&wal.files)?;
    }
    recovered.verdict = Verdict::Suspect(note.suspicion);
    Ok((wal, recovered))
}

/// Opens a log in which every promised record can be read.
fn open_good<F: Files>(
    files: F,
    opening: Opening,
    sizes: Sizes,
    watermark: F::File,
    mut segments: Vec<Segment<F::File>>,
    end: Option<End>,
    scan: Scan,
) -> Result<(Wal<F>, Recovered), WalError> {
    let Scan {
        state,
        next,
        chain,
        format,
        ..
    } = scan;
    let Some(end) = end else {
        // There is nothing, or only a first file whose first record was never finished.
        remove(&files, segments)?;
        let wal = begin(files, opening, sizes, watermark, next)?;
        return Ok((
            wal,
            Recovered {
                state,
                verdict: Verdict::Clean,
            },
        ));
    };
    let verdict = verdict(&segments, &end, &state);
    // Files after the end are empty: the last one was just being begun.
    remove(&files, segments.drain(end.segment + 1..))?;
    let mut last = segments.pop().expect("the end lies in a segment");
    let length = settle(&mut last, &end)?;
    sync_dir(&files)?;
    let at = record::aligned(end.offset) as u64;
    let mut wal = Wal::assemble(
        files,
        opening,
        sizes,
        Tail {
            name: last.name,
            file: last.file,
            offset: at,
            length,
        },
        next,
        watermark,
    );
    (wal.hard_state, wal.end, wal.chain) = (state.hard_state, state.end(), chain);
    // From now on, records are written in the format of this version.
    wal.roll = format != record::FORMAT;
    wal.note_synced()?;
    Ok((wal, Recovered { state, verdict }))
}

/// Removes files without a finished record.
fn remove<F: Files>(
    files: &F,
    unfinished: impl IntoIterator<Item = Segment<F::File>>,
) -> Result<(), WalError> {
    for Segment { name, .. } in unfinished {
        let what = format!("removing the unfinished log file {name}");
        files.remove(&name).map_err(io_error(what))?;
    }
    Ok(())
}

/// Begins a log. Its first record gets this number.
fn begin<F: Files>(
    files: F,
    opening: Opening,
    sizes: Sizes,
    watermark: F::File,
    next: u64,
) -> Result<Wal<F>, WalError> {
    let (name, file) = create_file(&files, next)?;
    sync_dir(&files)?;
    let tail = Tail {
        name,
        file,
        offset: 0,
        length: 0,
    };
    let mut wal = Wal::assemble(files, opening, sizes, tail, next, watermark);
    let start = Start {
        opening,
        hard_state: wal.hard_state,
        end: wal.end,
    };
    record::push(&mut wal.buffer, Kind::Open, next, next - 1, &start);
    wal.next += 1;
    wal.chain.begin(wal.name.clone(), wal.end);
    wal.flush()?;
    Ok(wal)
}

/// The file to which records are appended.
struct Tail<F> {
    name: String,
    file: F,
    /// Position of the next record.
    offset: u64,
    length: u64,
}

impl<F: Files> Wal<F> {
    fn assemble(
        files: F,
        opening: Opening,
        sizes: Sizes,
        tail: Tail<F::File>,
        next: u64,
        watermark: F::File,
    ) -> Wal<F> {
        Wal {
            files,
            opening,
            sizes,
            file: tail.file,
            name: tail.name,
            offset: tail.offset,
            length: tail.length,
            next,
            synced: 0,
            watermark,
            buffer: Vec::new(),
            hard_state: HardState::default(),
            end: Index(0),
            chain: Chain::default(),
            roll: false,
            low: false,
            ended: false,
        }
    }
}

pub(super) fn verdict<F>(segments: &[Segment<F>], end: &End, state: &State) -> Verdict {
    let cut_at = state.end().next();
    let torn = |segment: &Segment<F>, offset: usize| Verdict::TornTail {
        cut_at,
        file: segment.name.clone(),
        offset: offset as u64,
        bytes: (segment.bytes.len() - offset) as u64,
    };
    match segments.get(end.segment + 1) {
        _ if end.dirty => torn(&segments[end.segment], end.offset),
        Some(unfinished) => torn(unfinished, 0),
        None => Verdict::Clean,
    }
}

/// Makes everything that was read durable, even if the page cache only pretends to have written it
/// (trap D2): bytes that the watermark does not cover are written again before the sync. Returns the
/// length of the file.
fn settle<F: LogFile>(last: &mut Segment<F>, end: &End) -> Result<u64, WalError> {
    let mut length = last.bytes.len();
    if end.dirty {
        let what = format!("cutting the torn tail of {}", last.name);
        last.file
            .set_len(end.offset as u64)
            .map_err(io_error(what))?;
        length = end.offset;
    }
    if let Some(from) = end.unmarked {
        let what = format!("writing the end of {} again", last.name);
        last.file
            .write_at(from as u64, &last.bytes[from..end.offset])
            .map_err(io_error(what))?;
    }
    last.file
        .sync()
        .map_err(sync_error(format!("syncing the log file {}", last.name)))?;
    Ok(length as u64)
}
