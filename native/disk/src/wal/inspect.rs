//! Inspects the log of another process: reports what a start would find in it, and changes nothing.

use super::read::{TornTail, read};
use super::{Files, Groups, LogFile, MAIN, State, WalError};
use raftwerk_wire::record::Opening;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

/// What a log contains.
#[derive(Debug)]
pub struct LogContent {
    /// Its owner; `None` if it has no record.
    pub opening: Option<Opening>,
    /// The groups with which a node would start. If it would refuse, what lies before the damage.
    pub groups: Groups,
    /// Its files with their lengths, oldest first.
    pub files: Vec<(String, usize)>,
    /// Records that can be read, in order.
    pub records: u64,
    /// How the log ends.
    pub end: Ending,
    /// Why a node would refuse to start because of the note of an older version.
    pub wrong_note: Option<WalError>,
}

impl LogContent {
    /// The log of `main`.
    #[must_use]
    pub fn main(&self) -> &State {
        &self.groups[&MAIN]
    }
}

/// How a log ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// With its last record.
    Clean,
    /// In the middle of a write that was never acknowledged.
    Torn(TornTail),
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
        /// Whether all terms and votes are known. Otherwise the node cannot start.
        repairable: bool,
    },
}

/// Inspects the log in a directory.
pub fn inspect_log<F: Files>(files: &F) -> Result<LogContent, WalError> {
    let found = read(files, None)?;
    let groups = found.groups();
    let end = match &found.end {
        Ok(_) => found.torn_tail().map_or(Ending::Clean, Ending::Torn),
        Err(rot) => Ending::Rot {
            file: rot.file.clone(),
            offset: rot.offset as u64,
            record: rot.record,
            why: rot.why,
            repairable: !matches!(groups, Err(WalError::Suspect { .. })),
        },
    };
    let (groups, refusal) = match groups {
        Ok(groups) => (groups, None),
        Err(refusal) => (found.scan.content.to_groups(), Some(refusal)),
    };
    let (segments, next) = (found.segments.iter(), found.scan.next);
    Ok(LogContent {
        opening: found.opening,
        groups,
        records: found.segments.first().map_or(0, |one| next - one.first),
        files: segments
            .map(|one| (one.name.clone(), one.bytes.len()))
            .collect(),
        end,
        wrong_note: refusal.filter(|why| matches!(why, WalError::ForeignNote { .. })),
    })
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
        super::open_shared(&self.0.join(name)).map(ReadFile)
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

    fn read_at(&mut self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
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
