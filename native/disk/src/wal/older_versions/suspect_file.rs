//! The `suspect` file, in which version 0.1.0 records that a node lost acknowledged entries.
//!
//! That version writes the file before truncating a corrupt log. It holds what the truncated log no
//! longer does: the range of lost entries, and the term and vote. At startup, this version merges
//! it into the WAL and deletes it.

use crate::wal::{Files, LogFile, State, WalError, io_error, sync_dir};
use raftwerk_core::{HardState, Index, Suspicion, Term};
use raftwerk_wire::ids::ReplicaId;
use raftwerk_wire::newer::NewerVersionError;
use raftwerk_wire::record::checksum;

/// The file's name.
pub const SUSPECT_FILE: &str = "suspect";

const MAGIC: [u8; 4] = *b"RWS1";
const BYTES: usize = 60;

// The bits of the file's flags field.
const IS_TRUNCATED: u32 = 1;
const HAS_LOST_RANGE_END: u32 = 1 << 1;
const HAS_VOTE: u32 = 1 << 2;

/// The decoded `suspect` file. Version 0.1.0 repairs a corrupt log by writing this file, and then
/// truncating the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SuspectRecord {
    /// The range of lost entries.
    pub suspicion: Suspicion,
    /// Term and vote when the corruption was found.
    pub hard_state: HardState,
    /// Whether the log has been truncated and has recorded the same term and vote again. Until
    /// then, nothing else is written to the log.
    pub is_truncated: bool,
}

/// An existing `suspect` file, which may be corrupt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SuspectFile {
    Valid(SuspectRecord),
    Unreadable,
}

impl SuspectFile {
    /// Reads the file if it is among `names`.
    pub fn read<F: Files>(files: &F, names: &[String]) -> Result<Option<SuspectFile>, WalError> {
        if !names.iter().any(|name| name == SUSPECT_FILE) {
            return Ok(None);
        }
        let read = files.open(SUSPECT_FILE).and_then(|mut file| file.read());
        let bytes = read.map_err(io_error(format!("reading {SUSPECT_FILE}")))?;
        if is_newer(&bytes) {
            let newer = NewerVersionError::new(
                format!("the file {SUSPECT_FILE}"),
                "an unknown file format",
            );
            return Err(WalError::Newer(newer));
        }
        Ok(Some(
            SuspectRecord::decode(&bytes).map_or(SuspectFile::Unreadable, SuspectFile::Valid),
        ))
    }

    /// Whether this file, rather than the log, has the latest term and vote. That is so if version
    /// 0.1.0 crashed after writing the file, but before it had finished truncating the corrupt log.
    pub fn has_latest_vote(self) -> bool {
        matches!(self, SuspectFile::Valid(contents) if !contents.is_truncated)
    }

    /// Marks `main` as having lost the entries that this file lists. If the repair was interrupted,
    /// also restores the term and vote from the file.
    ///
    /// # Errors
    /// The file has an older term or another vote than the log, so it belongs to a different log.
    pub fn apply(self, main: &mut State) -> Result<(), WalError> {
        let SuspectFile::Valid(contents) = self else {
            // The file is unreadable, so assume that any number of entries after the log was lost.
            main.suspicion = Some(main.suspicion_of(main.last_index().next(), None));
            return Ok(());
        };
        if !contents.is_truncated {
            // The repair was interrupted. The file was written after everything in the log, so it
            // cannot have an older term, or another vote in the same term.
            let saved = contents.hard_state;
            let log = main.hard_state;
            let voted_twice =
                saved.term == log.term && log.vote.is_some() && log.vote != saved.vote;
            if saved.term < log.term || voted_twice {
                let term = saved.term;
                let log = log.term;
                return Err(WalError::ForeignSuspectFile { term, log });
            }
            main.hard_state = saved;
        }
        let Suspicion { from, to, .. } = contents.suspicion;
        // If the log has recorded a loss of its own, widen that range to include the file's.
        main.suspicion = Some(match main.suspicion {
            Some(_) => main.suspicion_of(from, to),
            None => contents.suspicion,
        });
        Ok(())
    }
}

impl SuspectRecord {
    /// Encodes the file as version 0.1.0 does.
    #[must_use]
    pub fn encode(&self) -> [u8; BYTES] {
        let SuspectRecord {
            suspicion: Suspicion { from, to, since },
            hard_state: HardState { term, vote },
            is_truncated,
        } = *self;
        let flag_if = |is_set: bool, flag: u32| if is_set { flag } else { 0 };
        let flags = flag_if(is_truncated, IS_TRUNCATED)
            | flag_if(to.is_some(), HAS_LOST_RANGE_END)
            | flag_if(vote.is_some(), HAS_VOTE);
        // Layout: magic (4 bytes), flags (4), five words (8 each), 8 zero bytes, checksum (4).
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
        for (index, word) in words.into_iter().enumerate() {
            bytes[8 + 8 * index..16 + 8 * index].copy_from_slice(&word.to_le_bytes());
        }
        let sum = checksum(&bytes[..BYTES - 4]);
        bytes[BYTES - 4..].copy_from_slice(&sum.to_le_bytes());
        bytes
    }

    /// Decodes the file. Returns `None` if it is corrupt.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<SuspectRecord> {
        let bytes: &[u8; BYTES] = bytes.try_into().ok()?;
        let u32_at = |offset: usize| {
            u32::from_le_bytes([
                bytes[offset],
                bytes[offset + 1],
                bytes[offset + 2],
                bytes[offset + 3],
            ])
        };
        let word = |number: usize| {
            let offset = 8 + 8 * number;
            u64::from(u32_at(offset)) | u64::from(u32_at(offset + 4)) << 32
        };
        if bytes[..4] != MAGIC || u32_at(BYTES - 4) != checksum(&bytes[..BYTES - 4]) {
            return None;
        }
        let flags = u32_at(4);
        Some(SuspectRecord {
            suspicion: Suspicion {
                from: Index(word(0)),
                to: (flags & HAS_LOST_RANGE_END != 0).then_some(Index(word(1))),
                since: Term(word(2)),
            },
            hard_state: HardState {
                term: Term(word(3)),
                vote: (flags & HAS_VOTE != 0).then_some(ReplicaId(word(4))),
            },
            is_truncated: flags & IS_TRUNCATED != 0,
        })
    }
}

/// Whether a newer version wrote the file. In every version it starts with `RWS` and ends with a
/// four-byte checksum.
fn is_newer(bytes: &[u8]) -> bool {
    let is_intact = bytes
        .split_last_chunk::<4>()
        .is_some_and(|(content, sum)| *sum == checksum(content).to_le_bytes());
    is_intact && bytes.starts_with(&MAGIC[..3]) && SuspectRecord::decode(bytes).is_none()
}

/// Removes the file, durably.
pub(crate) fn remove<F: Files>(files: &F) -> Result<(), WalError> {
    let what = io_error(format!("removing {SUSPECT_FILE}"));
    files.remove(SUSPECT_FILE).map_err(what)?;
    sync_dir(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_and_detects_corruption() {
        let suspicion = |to| Suspicion {
            from: Index(7),
            to,
            since: Term(1 << 40),
        };
        for (to, vote) in [(None, None), (Some(Index(u64::MAX)), Some(ReplicaId(3)))] {
            let contents = SuspectRecord {
                suspicion: suspicion(to),
                hard_state: HardState {
                    term: Term(9),
                    vote,
                },
                is_truncated: to.is_some(),
            };
            let bytes = contents.encode();
            assert_eq!(SuspectRecord::decode(&bytes), Some(contents));
            for offset in 0..bytes.len() {
                let mut corrupt = bytes;
                corrupt[offset] ^= 1 << (offset % 8);
                assert_eq!(SuspectRecord::decode(&corrupt), None, "byte {offset}");
            }
            assert_eq!(SuspectRecord::decode(&bytes[..BYTES - 1]), None);
            assert!(!is_newer(&bytes) && !is_newer(&bytes[..BYTES - 1]));
            // A newer version's file: another magic number, an extra field, and a valid checksum.
            let mut newer = [b"RWS2", &bytes[4..BYTES - 4], b"more"].concat();
            newer.extend(checksum(&newer).to_le_bytes());
            assert!(is_newer(&newer) && !is_newer(&newer[1..]));
        }
    }
}
