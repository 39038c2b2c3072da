//! The error for intact data that a newer version wrote.
//!
//! Such data must never be treated as corruption, which is truncated or wiped.

use std::fmt;

/// This version's feature level: the newest request format and directory layout that it reads.
pub const LEVEL: u8 = 8;

/// Data was written by a newer version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewerVersionError {
    /// The data, as the subject of a sentence.
    what: String,
    /// The unsupported feature, such as "request format 4".
    unknown: String,
}

impl NewerVersionError {
    /// `what` names the data, and `unknown` the unsupported feature.
    pub fn new(what: impl fmt::Display, unknown: impl fmt::Display) -> NewerVersionError {
        NewerVersionError {
            what: what.to_string(),
            unknown: unknown.to_string(),
        }
    }
}

impl fmt::Display for NewerVersionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} was written by a newer version of raftwerk ({}): run a version whose `raftwerk \
             --version` shows a feature level above {LEVEL}. Nothing was lost",
            self.what, self.unknown
        )
    }
}
