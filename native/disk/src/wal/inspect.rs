//! Inspects the log of another process: reports what a start would find in it, and changes nothing.

use super::note::{Note, NoteFile};
use super::recover::{Verdict, scan, verdict};
use super::rot::{GoodPart, gather, note};
use super::scan::{Rot, Stop, opening};
use super::segment::read_segments;
use super::{Files, LogFile, State, WATERMARK, WalError, io_error, watermark};
use raftwerk_core::{ClusterId, NodeId, Suspicion};
use raftwerk_wire::record::{self, Opening};
use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;

/// What a log contains.
#[derive(Debug)]
pub struct LogContent {
    /// Its owner; `None` if it has no record.
    pub opening: Option<Opening>,
    /// All entries, or those before the damage. Term and vote are those with which a node would
    /// start.
    pub state: State,
    /// Its files with their lengths, oldest first.
    pub files: Vec<(String, usize)>,
    /// Records that can be read, in order.
    pub records: u64,
    /// How the log ends.
    pub end: Ending,
    /// What earlier damage has destroyed and the node has not recovered yet; `Some(None)`: the note
    /// about it is damaged.
    pub lost: Option<Option<Suspicion>>,
    /// Why a node would refuse to start because of that note.
    pub wrong_note: Option<WalError>,
}

/// How a log ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// With its last record.
    Clean,
    /// In the middle of a write that was never acknowledged.
    Torn {
        /// In which file.
        file: String,
        /// The byte at which it begins.
        offset: u64,
        /// The number of useless bytes.
        bytes: u64,
    },
    /// With an acknowledged record that cannot be read.
    Rot {
        /// In which file.
        file: String,
        /// At which byte.
        offset: u64,
        /// The number of the record.
        record: u64,
        /// What is wrong.
        why: &'static str,
        /// Whether term and vote are known from a later record, or from the note of an unfinished
        /// repair. Otherwise the node cannot start.
        repairable: bool,
    },
}

/// Inspects the log in a directory.
pub fn inspect_log<F: Files>(files: &F) -> Result<LogContent, WalError> {
    let names = files
        .names()
        .map_err(io_error("reading the log directory"))?;
    let marked = if names.iter().any(|name| name == WATERMARK) {
        let read = files.open(WATERMARK).and_then(|mut file| file.read());
        watermark::read(&read.map_err(io_error(format!("reading {WATERMARK}")))?)
    } else {
        0
    };
    let noted = Note::read(files, &names)?;
    let segments = read_segments(files, names)?;
    let opening = segments.iter().find_map(|segment| opening(&segment.bytes));
    let ours = opening.unwrap_or_else(no_owner);
    let mut scan = scan(ours, marked, &segments, noted);
    let first = scan.next;
    let (end, note) = match scan.run(&segments) {
        Ok(end) => {
            let end = end.map(|end| torn(verdict(&segments, &end, &scan.state)));
            let note = noted.and_then(NoteFile::note);
            (end.unwrap_or(Ending::Clean), note)
        }
        Err(Stop::Error(error)) => return Err(error),
        Err(Stop::Rot(rot)) => {
            let before = GoodPart {
                state: &scan.state,
                opening: ours,
                marked,
            };
            let evidence = gather(&segments, &rot, before, noted);
            let note = evidence.map(|evidence| note(&scan.state, evidence, noted));
            (rotten(rot, note.is_some()), note)
        }
    };
    let wrong_note = note.and_then(|note| note.fits(scan.state.hard_state).err());
    if let Some(note) = note.filter(|note| !note.cut) {
        // Until the repair is finished, only the note contains term and vote.
        scan.state.hard_state = note.hard_state;
    }
    let lengths = segments
        .iter()
        .map(|one| (one.name.clone(), one.bytes.len()));
    Ok(LogContent {
        opening,
        files: lengths.collect(),
        records: scan.next - first,
        state: scan.state,
        end,
        lost: noted.map(|found| found.note().map(|note| note.suspicion)),
        wrong_note,
    })
}

fn torn(verdict: Verdict) -> Ending {
    match verdict {
        Verdict::TornTail {
            file,
            offset,
            bytes,
            ..
        } => Ending::Torn {
            file,
            offset,
            bytes,
        },
        Verdict::Clean | Verdict::Suspect(_) => Ending::Clean,
    }
}

fn rotten(rot: Rot, repairable: bool) -> Ending {
    Ending::Rot {
        file: rot.file,
        offset: rot.offset as u64,
        record: rot.record,
        why: rot.why,
        repairable,
    }
}

/// Without a record there is no owner to compare with.
fn no_owner() -> Opening {
    Opening {
        format: record::FORMAT,
        cluster: ClusterId(0),
        node: NodeId(0),
    }
}

/// A directory that can only be read.
#[derive(Clone, Debug)]
pub struct ReadOnly(pub PathBuf);

impl ReadOnly {
    fn refused<T>() -> io::Result<T> {
        Err(io::Error::from(io::ErrorKind::ReadOnlyFilesystem))
    }
}

impl Files for ReadOnly {
    type File = ReadFile;

    /// A missing directory has no files.
    fn names(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        let listed = match std::fs::read_dir(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(names),
            listed => listed?,
        };
        for found in listed {
            names.extend(found?.file_name().into_string());
        }
        names.sort();
        Ok(names)
    }

    fn create(&self, _: &str) -> io::Result<ReadFile> {
        ReadOnly::refused()
    }

    fn open(&self, name: &str) -> io::Result<ReadFile> {
        File::open(self.0.join(name)).map(ReadFile)
    }

    fn remove(&self, _: &str) -> io::Result<()> {
        ReadOnly::refused()
    }

    fn rename(&self, _: &str, _: &str) -> io::Result<()> {
        ReadOnly::refused()
    }

    fn sync_dir(&self) -> io::Result<()> {
        ReadOnly::refused()
    }

    fn room(&self) -> Option<u64> {
        None
    }
}

/// A file of it.
#[derive(Debug)]
pub struct ReadFile(File);

impl LogFile for ReadFile {
    fn read(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.0.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn write_at(&mut self, _: u64, _: &[u8]) -> io::Result<()> {
        ReadOnly::refused()
    }

    fn sync(&mut self) -> io::Result<()> {
        ReadOnly::refused()
    }

    fn length(&self) -> io::Result<u64> {
        self.0.metadata().map(|meta| meta.len())
    }

    fn set_len(&mut self, _: u64) -> io::Result<()> {
        ReadOnly::refused()
    }
}

#[cfg(test)]
mod tests {
    use super::super::faulty::MemFiles;
    use super::super::{Sizes, Wal, segment_name};
    use super::*;
    use raftwerk_core::{HardState, Index, Term, Write, WriteSeq};
    use raftwerk_wire::record::Header;

    const OPENING: Opening = Opening {
        format: record::FORMAT,
        cluster: ClusterId(77),
        node: NodeId(1),
    };

    fn voted(term: u64) -> HardState {
        HardState {
            term: Term(term),
            vote: Some(NodeId(2)),
        }
    }

    /// A log in term 5, with its watermark.
    fn written() -> MemFiles {
        let files = MemFiles::default();
        let open = || Wal::open(files.clone(), OPENING, Sizes::default()).expect("a good log");
        for term in [4, 5] {
            let (mut wal, _) = open();
            wal.append(&[Write {
                seq: WriteSeq(0),
                install: None,
                hard_state: Some(voted(term)),
                cut_from: None,
                append: [].into(),
                trim_to: None,
                must_sync: true,
            }])
            .expect("no fault");
        }
        drop(open());
        files
    }

    /// The note of a repair that was never finished.
    fn note(term: u64) -> Note {
        Note {
            suspicion: Suspicion {
                from: Index(1),
                to: Some(Index(9)),
                since: Term(term),
            },
            hard_state: voted(term),
            cut: false,
        }
    }

    /// If no record contains term and vote, the note of an unfinished repair does.
    #[test]
    fn d3_an_unfinished_repair_is_seen_as_a_start_would_see_it() {
        let files = written();
        let mut file = files.open(&segment_name(1)).expect("there");
        let first = Header::read(&file.read().expect("no fault")).expect("a record");
        file.set_len(first.record_bytes() as u64).expect("no fault");
        let repairable = |content: &LogContent| match content.end {
            Ending::Rot { repairable, .. } => repairable,
            _ => panic!("{content:?}"),
        };
        let content = inspect_log(&files).expect("readable");
        assert!(!repairable(&content), "nothing tells it");
        let open = || Wal::open(files.clone(), OPENING, Sizes::default());
        assert!(matches!(open(), Err(WalError::Suspect { .. })));

        note(6).write(&files).expect("no fault");
        let content = inspect_log(&files).expect("readable");
        assert!(repairable(&content) && content.wrong_note.is_none());
        assert_eq!(content.state.hard_state, voted(6));
        let (_, recovered) = open().expect("it is repaired");
        assert_eq!(recovered.state, content.state);
        let content = inspect_log(&files).expect("readable");
        assert_eq!(
            (content.end, content.state),
            (Ending::Clean, recovered.state)
        );
    }

    /// A log that went on without being cut is not the one for which the note was written.
    #[test]
    fn d3_a_note_of_another_log_is_seen_as_a_start_would_see_it() {
        let files = written();
        note(4).write(&files).expect("no fault");
        let content = inspect_log(&files).expect("readable");
        assert!(matches!(
            content.wrong_note,
            Some(WalError::ForeignNote { .. })
        ));
        let opened = Wal::open(files.clone(), OPENING, Sizes::default());
        assert!(matches!(opened, Err(WalError::ForeignNote { .. })));
        note(5).write(&files).expect("no fault");
        assert!(inspect_log(&files).expect("readable").wrong_note.is_none());
        assert!(Wal::open(files, OPENING, Sizes::default()).is_ok());
    }
}
