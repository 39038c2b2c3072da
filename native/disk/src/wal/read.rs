//! Reads a log and changes nothing: what is there, what is torn, what is damaged.
//!
//! A record that cannot be read was either never finished (torn: nothing in it was promised), or
//! promised and lost (trap D3; see `rot`). It was promised if the watermark file or a later record says
//! that it had been synced, or if there is a later file, since that is only begun when everything
//! before it is on disk.

use super::scan::{End, Rot, Scan, Stop, first_record};
use super::segment::{Segment, read_segments};
use super::{Files, Groups, MAIN, WalError, corruption, names, watermark};
use crate::older_versions::note::NoteFile;
use raftwerk_core::{ClusterId, NodeId};
use raftwerk_wire::record::{self, FORMAT, Opening, Start};

/// The place where a write was under way when the process or the machine died.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// The file.
    pub file: String,
    /// The first useless byte.
    pub offset: u64,
    /// The number of useless bytes.
    pub bytes: u64,
}

/// A log as it is on disk.
pub(super) struct Reading<F> {
    /// Its owner, according to its files.
    pub opening: Option<Opening>,
    /// Its files, oldest first.
    pub segments: Vec<Segment<F>>,
    /// Earlier files, which the first of those replaces.
    pub replaced: Vec<Segment<F>>,
    /// Everything before the end or the damage.
    pub scan: Scan,
    /// The end, unless there is no record; or the damage.
    pub end: Result<Option<End>, Rot>,
    /// What an older version has recorded about earlier damage.
    pub note: Option<NoteFile>,
}

/// Reads a log, which must belong to `owner` if there is one.
pub(super) fn read<F: Files>(
    files: &F,
    owner: Option<Opening>,
) -> Result<Reading<F::File>, WalError> {
    let names = names(files)?;
    let marked = watermark::read(files, &names)?;
    let note = NoteFile::read(files, &names)?;
    let mut replaced = read_segments(files, names)?;
    let segments = replaced.split_off(replaced.iter().rposition(replaces).unwrap_or(0));
    let mut firsts = segments.iter().filter_map(|one| first_record(&one.bytes));
    let opening = firsts.find_map(record::read_opening);
    let nobody = Opening {
        format: FORMAT,
        cluster: ClusterId(0),
        node: NodeId(0),
    };
    let first = segments.first().map_or(1, |segment| segment.first);
    let mut scan = Scan::new(owner.or(opening).unwrap_or(nobody), marked, first);
    let end = match scan.run(&segments) {
        Ok(end) => Ok(end),
        Err(Stop::Rot(rot)) => Err(rot),
        Err(Stop::Error(error)) => return Err(error),
    };
    Ok(Reading {
        opening,
        segments,
        replaced,
        scan,
        end,
        note,
    })
}

fn replaces<F>(segment: &Segment<F>) -> bool {
    let start = first_record(&segment.bytes).and_then(record::read_body::<Start>);
    start.is_some_and(|start| start.opening.format >= record::SHARED_FORMAT && start.replaces)
}

impl<F> Reading<F> {
    /// The groups with which a node starts. Those that have lost something are suspect.
    ///
    /// # Errors
    /// A term or a vote is not certain.
    pub fn groups(&self) -> Result<Groups, WalError> {
        let mut groups = self.scan.content.to_groups();
        let is_noted = groups.len() == 1 && self.note.is_some_and(NoteFile::has_the_vote);
        if let Err(damage) = &self.end
            && !is_noted
        {
            let repaired = corruption::repair(&mut groups, &self.segments, &self.scan, damage);
            repaired.ok_or_else(|| damage.refusal())?;
        }
        if let Some(note) = self.note {
            note.apply(groups.entry(MAIN).or_default())?;
        }
        Ok(groups)
    }

    /// The unfinished write at the end, if there is one.
    pub fn torn_tail(&self) -> Option<TornTail> {
        let end = self.end.as_ref().ok()?.as_ref()?;
        let (segment, offset) = if end.dirty {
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
