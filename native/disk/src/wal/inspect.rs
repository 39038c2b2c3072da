//! Read-only inspection of a WAL. Reports what recovery would find, even while a node is using it.

use super::read::{TornTail, read};
use super::scan::first_record;
use super::{Coverage, Files, Groups, LogFile, MAIN, State, WalError, segment_number};
use raftwerk_wire::record::{FileIdentity, read_identity};
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

/// The result of inspecting a WAL.
#[derive(Debug)]
pub struct LogContent {
    /// The owning node and cluster, or `None` if the WAL has no records.
    pub owner: Option<FileIdentity>,
    /// The groups after recovery. If recovery would fail, their readable part.
    pub groups: Groups,
    /// Segment names and lengths, oldest first.
    pub files: Vec<(String, usize)>,
    /// The number of records before the end or the first corruption.
    pub records: u64,
    /// How the log ends.
    pub end: Ending,
    /// The error, if an older version's `suspect` file would prevent startup.
    pub suspect_file_error: Option<WalError>,
}

impl LogContent {
    /// Whether the WAL is corrupt, but no group needs the unreadable records.
    pub(crate) fn is_corruption_harmless(&self) -> bool {
        matches!(
            self.end,
            Ending::Corruption {
                repairable: true,
                ..
            }
        ) && self.groups.values().all(|log| log.suspicion.is_none())
    }

    /// The log of `main`.
    #[must_use]
    pub fn main(&self) -> &State {
        &self.groups[&MAIN]
    }
}

/// How a log ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// After a complete record.
    Clean,
    /// In the middle of a write that was never acknowledged.
    Torn(TornTail),
    /// With an acknowledged record that cannot be read.
    Corruption {
        /// The segment's file name.
        file: String,
        /// The byte offset in the segment.
        offset: u64,
        /// The number of the record.
        record: u64,
        /// What is wrong with the record.
        reason: &'static str,
        /// Whether all terms and votes are known. Otherwise the node cannot start.
        repairable: bool,
    },
}

/// Inspects the log in a directory.
pub fn inspect_log<F: Files>(files: &F) -> Result<LogContent, WalError> {
    inspect_with(files, None)
}

/// The owner in the first readable segment header.
pub(crate) fn owner_of<F: Files>(files: &F) -> Option<FileIdentity> {
    files.names().ok()?.iter().find_map(|name| {
        segment_number(name)?;
        read_identity(first_record(&files.open(name).ok()?.read().ok()?)?)
    })
}

/// Like [`inspect_log`], but skips corrupt records that are `covered` by snapshots.
pub(crate) fn inspect_with<F: Files>(
    files: &F,
    covered: Option<Coverage>,
) -> Result<LogContent, WalError> {
    let recovered = read(files, None)?;
    let (groups, outcome) = recovered.groups(covered);
    let end = match &recovered.end {
        Ok(_) => recovered.torn_tail().map_or(Ending::Clean, Ending::Torn),
        Err(corruption) => Ending::Corruption {
            file: corruption.file.clone(),
            offset: corruption.offset as u64,
            record: corruption.record,
            reason: corruption.reason,
            repairable: !matches!(outcome, Err(WalError::Unrecoverable { .. })),
        },
    };
    let error = outcome.err();
    let segments = recovered.segments.iter();
    let next_record = recovered.scan.next_record;
    Ok(LogContent {
        owner: recovered.owner,
        groups,
        records: recovered
            .segments
            .first()
            .map_or(0, |segment| next_record - segment.first),
        files: segments
            .map(|segment| (segment.name.clone(), segment.length))
            .collect(),
        end,
        suspect_file_error: error.filter(|err| matches!(err, WalError::ForeignSuspectFile { .. })),
    })
}

/// A directory that can only be read.
#[derive(Clone, Debug)]
pub struct ReadOnly(pub PathBuf);

impl ReadOnly {
    fn read_only_error<T>() -> io::Result<T> {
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
        for entry in listed {
            names.extend(entry?.file_name().into_string());
        }
        names.sort();
        Ok(names)
    }

    fn create(&self, _: &str) -> io::Result<ReadFile> {
        ReadOnly::read_only_error()
    }

    fn open(&self, name: &str) -> io::Result<ReadFile> {
        super::open_shared(&self.0.join(name)).map(ReadFile)
    }

    fn remove(&self, _: &str) -> io::Result<()> {
        ReadOnly::read_only_error()
    }

    fn rename(&self, _: &str, _: &str) -> io::Result<()> {
        ReadOnly::read_only_error()
    }

    fn sync_dir(&self) -> io::Result<()> {
        ReadOnly::read_only_error()
    }

    fn free_space(&self) -> Option<u64> {
        None
    }
}

/// An open file in a [`ReadOnly`] directory.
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
        ReadOnly::read_only_error()
    }

    fn sync(&mut self) -> io::Result<()> {
        ReadOnly::read_only_error()
    }

    fn length(&self) -> io::Result<u64> {
        self.0.metadata().map(|meta| meta.len())
    }

    fn set_len(&mut self, _: u64) -> io::Result<()> {
        ReadOnly::read_only_error()
    }
}
