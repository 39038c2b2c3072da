//! The file in which 698b3da and e3c4c09 record that a node is suspect (trap D3).
//!
//! They write it before they cut a damaged log, with everything that the cut log no longer contains:
//! what may have been promised, and the term and vote. A start of this version moves all that into
//! the log, and then removes the file.

use crate::wal::{Files, LogFile, State, WalError, io_error, sync_dir};
use raftwerk_core::{HardState, Index, NodeId, Suspicion, Term};
use raftwerk_wire::newer::Newer;
use raftwerk_wire::record::checksum;

/// Name of its file.
pub const NOTE: &str = "suspect";

const MAGIC: [u8; 4] = *b"RWS1";
const BYTES: usize = 60;

/// Content of the note.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Note {
    /// What the core has to know.
    pub suspicion: Suspicion,
    /// Term and vote when the damage was found.
    pub hard_state: HardState,
    /// Whether the log has been cut, and its first record since then contains the same term and
    /// vote. Before that, nothing is written to the log after the note.
    pub cut: bool,
}

/// The content of the file, if there is one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoteFile {
    Note(Note),
    Unreadable,
}

impl NoteFile {
    /// Reads the note, if there is one.
    pub fn read<F: Files>(files: &F, names: &[String]) -> Result<Option<NoteFile>, WalError> {
        if !names.iter().any(|name| name == NOTE) {
            return Ok(None);
        }
        let read = files.open(NOTE).and_then(|mut file| file.read());
        let bytes = read.map_err(io_error(format!("reading {NOTE}")))?;
        if is_newer(&bytes) {
            let newer = Newer::new(format!("the file {NOTE}"), "an unknown file format");
            return Err(WalError::Newer(newer));
        }
        Ok(Some(
            Note::decode(&bytes).map_or(NoteFile::Unreadable, NoteFile::Note),
        ))
    }

    /// Whether a crash has interrupted the repair. Then the note has the current term and vote, and
    /// nothing was written to the log since.
    pub fn has_the_vote(self) -> bool {
        matches!(self, NoteFile::Note(note) if !note.cut)
    }

    /// Adds what it says to the log of `main`.
    ///
    /// # Errors
    /// It belongs to another log.
    pub fn apply(self, main: &mut State) -> Result<(), WalError> {
        let NoteFile::Note(note) = self else {
            // No one knows how far the log went.
            main.suspicion = Some(main.suspicion_of(main.end().next(), None));
            return Ok(());
        };
        if !note.cut {
            let (noted, log) = (note.hard_state, main.hard_state);
            let voted_twice =
                noted.term == log.term && log.vote.is_some() && log.vote != noted.vote;
            if noted.term < log.term || voted_twice {
                let (term, log) = (noted.term, log.term);
                return Err(WalError::ForeignNote { term, log });
            }
            main.hard_state = noted;
        }
        let Suspicion { from, to, .. } = note.suspicion;
        main.suspicion = Some(match main.suspicion {
            Some(_) => main.suspicion_of(from, to),
            None => note.suspicion,
        });
        Ok(())
    }
}

impl Note {
    /// The bytes of the file, as those versions write it.
    #[must_use]
    pub fn bytes(&self) -> [u8; BYTES] {
        let Note {
            suspicion: Suspicion { from, to, since },
            hard_state: HardState { term, vote },
            cut,
        } = *self;
        let flags = u32::from(cut) | u32::from(to.is_some()) << 1 | u32::from(vote.is_some()) << 2;
        let mut bytes = [0; BYTES];
        bytes[..4].copy_from_slice(&MAGIC);
        bytes[4..8].copy_from_slice(&flags.to_le_bytes());
        let words = [
            from.0,
            to.unwrap_or_default().0,
            since.0,
            term.0,
            vote.unwrap_or_default().0,
        ];
        for (at, word) in words.into_iter().enumerate() {
            bytes[8 + 8 * at..16 + 8 * at].copy_from_slice(&word.to_le_bytes());
        }
        let sum = checksum(&bytes[..BYTES - 4]);
        bytes[BYTES - 4..].copy_from_slice(&sum.to_le_bytes());
        bytes
    }

    /// Reads these bytes; `None` if they are damaged.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Note> {
        let bytes: &[u8; BYTES] = bytes.try_into().ok()?;
        let short = |at: usize| {
            u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
        };
        let word = |number: usize| {
            let at = 8 + 8 * number;
            u64::from(short(at)) | u64::from(short(at + 4)) << 32
        };
        if bytes[..4] != MAGIC || short(BYTES - 4) != checksum(&bytes[..BYTES - 4]) {
            return None;
        }
        let flags = short(4);
        Some(Note {
            suspicion: Suspicion {
                from: Index(word(0)),
                to: (flags & 2 != 0).then_some(Index(word(1))),
                since: Term(word(2)),
            },
            hard_state: HardState {
                term: Term(word(3)),
                vote: (flags & 4 != 0).then_some(NodeId(word(4))),
            },
            cut: flags & 1 != 0,
        })
    }
}

/// Whether a newer version wrote it. In every version the file begins with `RWS`, and its last four
/// bytes are the checksum of the others.
fn is_newer(bytes: &[u8]) -> bool {
    let whole = bytes
        .split_last_chunk::<4>()
        .is_some_and(|(said, sum)| *sum == checksum(said).to_le_bytes());
    whole && bytes.starts_with(&MAGIC[..3]) && Note::decode(bytes).is_none()
}

/// Removes the file, durably.
pub(crate) fn remove<F: Files>(files: &F) -> Result<(), WalError> {
    let what = io_error(format!("removing {NOTE}"));
    files.remove(NOTE).map_err(what)?;
    sync_dir(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_comes_back_and_damage_is_seen() {
        let suspicion = |to| Suspicion {
            from: Index(7),
            to,
            since: Term(1 << 40),
        };
        for (to, vote) in [(None, None), (Some(Index(u64::MAX)), Some(NodeId(3)))] {
            let note = Note {
                suspicion: suspicion(to),
                hard_state: HardState {
                    term: Term(9),
                    vote,
                },
                cut: to.is_some(),
            };
            let bytes = note.bytes();
            assert_eq!(Note::decode(&bytes), Some(note));
            for at in 0..bytes.len() {
                let mut bad = bytes;
                bad[at] ^= 1 << (at % 8);
                assert_eq!(Note::decode(&bad), None, "byte {at}");
            }
            assert_eq!(Note::decode(&bytes[..BYTES - 1]), None);
            assert!(!is_newer(&bytes) && !is_newer(&bytes[..BYTES - 1]));
            let mut newer = [b"RWS2", &bytes[4..BYTES - 4], b"more"].concat();
            newer.extend(checksum(&newer).to_le_bytes());
            assert!(is_newer(&newer) && !is_newer(&newer[1..]));
        }
    }
}
