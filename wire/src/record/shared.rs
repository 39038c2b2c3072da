//! The content of the log that all groups of a node with ranges share. Each of these is one entry of an
//! ordinary log, so records, checksums and files are the same.

use super::Change;
use raftwerk_core::{HardState, Index, LogId};
use serde::{Deserialize, Serialize};

/// The first byte of each.
const FORMAT: u8 = 1;

/// What happens to the log of one group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedRecord {
    /// The group.
    pub group: u32,
    /// An entry that its replica has applied.
    pub applied: Option<LogId>,
    /// What happens.
    pub body: SharedBody,
}

/// See [`SharedRecord`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SharedBody {
    /// The log changes.
    Change(Change),
    /// A whole copy begins, which replaces all earlier records of the group.
    Copy(CopyHead),
}

/// A log without its entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyHead {
    /// The replica.
    pub replica: u64,
    /// It was destroyed, and must never be made again.
    pub destroyed: bool,
    /// Term and vote.
    pub hard_state: HardState,
    /// The entries begin after this index.
    pub base: Index,
    /// The end of the snapshot that was installed last.
    pub installed: Option<LogId>,
    /// So many changes with its entries follow. Without all of them, the copy does not count.
    pub parts: u64,
}

impl SharedRecord {
    /// Its bytes.
    ///
    /// # Panics
    /// Never: a record is always encodable.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(1_024);
        bytes.push(FORMAT);
        postcard::to_extend(self, bytes).expect("a record is always encodable")
    }

    /// Reads one; `None` if it is of another format.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<SharedRecord> {
        let (record, rest) = postcard::take_from_bytes(bytes.strip_prefix(&[FORMAT])?).ok()?;
        rest.is_empty().then_some(record)
    }
}
