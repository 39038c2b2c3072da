//! Bytes that are whole, and mean nothing to this version: a newer version wrote them.
//!
//! They must never be taken for damage, which is cut off or wiped: the newer version reads them.

use std::fmt;

/// What this version understands, as one number (`native/peers/src/level.rs`).
pub const LEVEL: u8 = 8;

/// Something that a newer version wrote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Newer {
    /// What it is, as the beginning of a sentence.
    what: String,
    /// What in it is not known here, such as "request format 4".
    unknown: String,
}

impl Newer {
    /// `what` holds something `unknown`, such as "request format 4".
    pub fn new(what: impl fmt::Display, unknown: impl fmt::Display) -> Newer {
        Newer {
            what: what.to_string(),
            unknown: unknown.to_string(),
        }
    }
}

impl fmt::Display for Newer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} was written by a newer version of raftwerk ({}): run a version whose `raftwerk \
             --version` shows a feature level above {LEVEL}. Nothing was lost",
            self.what, self.unknown
        )
    }
}
