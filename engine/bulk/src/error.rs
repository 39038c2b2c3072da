//! The errors of all operations.

use crate::escape::{quoted, quoted_list};
use crate::text::t;
use crate::{Ambiguity, Bytes, MAX_FILE_BYTES, MAX_KEYS};
use raftwerk_wire::client::Problem;
use raftwerk_wire::metrics::format_size;
use raftwerk_wire::problem::ErrorKind;
use std::fmt;

/// What a user tried to do with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Read it.
    Read,
    /// Read all keys that start with it.
    List,
    /// Write or delete it.
    Write,
}

/// Why an operation failed. The message is translated. It gives only the cause, because the caller
/// knows whether anything was changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The file is invalid.
    File {
        /// The line number, from 1.
        line: usize,
        /// What is wrong there.
        cause: String,
    },
    /// The data exceeds [`MAX_FILE_BYTES`] or [`MAX_KEYS`].
    TooLarge,
    /// The operation is impossible for this reason.
    Invalid(String),
    /// These keys were changed after planning. The list is empty if they could not be identified.
    Conflict(Vec<Bytes>),
    /// A split or merge interfered.
    RangesChanged,
    /// The destination has two meanings.
    Ambiguous(Box<Ambiguity>),
    /// The user lacks a permission.
    Denied(Access, Bytes),
    /// The changes would exceed a group's quota.
    OverQuota {
        /// The group's name.
        range: String,
        /// The estimated need in bytes.
        needed: u64,
        /// The free space in bytes.
        free: u64,
    },
    /// A response cannot be decoded.
    BadResponse,
    /// A request failed.
    Request(Box<Problem>),
    /// [`crate::Transport::progress`] returned false.
    Cancelled,
}

impl Error {
    /// Whether a request failed with one of these kinds.
    pub(crate) fn is_any(&self, kinds: &[ErrorKind]) -> bool {
        matches!(self, Error::Request(problem) if kinds.contains(&problem.error_kind()))
    }

    /// The closest error kind of the HTTP API.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Error::Request(problem) => problem.error_kind(),
            Error::Conflict(_) => ErrorKind::PreconditionFailed,
            Error::Denied(..) => ErrorKind::Denied,
            Error::OverQuota { .. } => ErrorKind::NoSpace,
            Error::TooLarge => ErrorKind::TooLarge,
            _ => ErrorKind::NotPossible,
        }
    }

    /// Names the missing permission, if a request was denied.
    pub(crate) fn during(self, access: Access, key: &[u8]) -> Error {
        if self.is_any(&[ErrorKind::Denied]) {
            return Error::Denied(access, key.into());
        }
        self
    }

    pub(crate) fn value_size(key: &[u8], bytes: usize) -> Error {
        Error::Invalid(t!("batch.value_size", key = quoted(key), bytes))
    }
}

impl From<Problem> for Error {
    fn from(problem: Problem) -> Error {
        Error::Request(Box::new(problem))
    }
}

impl From<ErrorKind> for Error {
    fn from(kind: ErrorKind) -> Error {
        Problem::new(kind, kind.description()).into()
    }
}

/// Describes a failed request by its kind. The server's own message may say that nothing was changed,
/// which holds only for that request.
fn cause(problem: &Problem) -> String {
    use ErrorKind::*;
    let text = match problem.error_kind() {
        Unauthenticated => t!("batch.unauthenticated"),
        Denied => t!("batch.denied"),
        NoSpace => t!("batch.no_space"),
        // Only the server knows the limit.
        OverLimit => {
            let detail = problem.detail.as_str();
            let limit = detail.rsplit_once(". ").map_or(detail, |(limit, _)| limit);
            return t!("batch.over_limit", limit);
        }
        NoSuchRange => t!("batch.no_such_range"),
        Compacted => t!("batch.interrupted"),
        NoLeader | LeaderLost | Lost | NoMajority | Transferring => t!("batch.no_leader"),
        Unreachable | NoNode | NodeDown => t!("batch.unreachable"),
        OutcomeUnknown | Timeout | NoAnswer => t!("batch.no_response"),
        OtherCluster => t!("batch.other_cluster"),
        Unrecognized(status) => return t!("batch.status", status),
        kind => {
            let description = kind.description().trim_end_matches('.').replace('`', "");
            return t!("batch.rejected", kind = kind.name(), description);
        }
    };
    text.into()
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match self {
            Error::File { line, cause } => t!("file.line", line, cause),
            Error::TooLarge => t!(
                "batch.too_large",
                mib = MAX_FILE_BYTES >> 20,
                thousands = MAX_KEYS / 1_000
            ),
            Error::Invalid(reason) => reason.clone(),
            Error::Conflict(keys) if keys.is_empty() => {
                t!("batch.conflict", keys = t!("batch.some_key"))
            }
            Error::Conflict(keys) => t!("batch.conflict", keys = quoted_list(keys)),
            Error::RangesChanged => t!("batch.ranges_changed").into(),
            Error::Ambiguous(found) if found.key == found.literal_key => t!(
                "batch.file_prefix",
                prefix = quoted(&found.folder.from),
                key = quoted(&found.key)
            ),
            Error::Ambiguous(found) if found.doubles_slash() => t!(
                "batch.doubled_slash",
                key = quoted(&found.key),
                target = quoted(&found.literal_key)
            ),
            Error::Ambiguous(found) => t!(
                "batch.ambiguous",
                key = quoted(&found.key),
                target = quoted(&found.literal_key)
            ),
            Error::Denied(Access::List, prefix) if prefix.is_empty() => {
                t!("batch.denied_all").into()
            }
            Error::Denied(Access::List, prefix) => t!("batch.denied_list", prefix = quoted(prefix)),
            Error::Denied(Access::Read, key) => t!("batch.denied_read", key = quoted(key)),
            Error::Denied(Access::Write, key) => t!("batch.denied_write", key = quoted(key)),
            Error::OverQuota {
                range,
                needed,
                free,
            } => t!(
                "batch.over_quota",
                range,
                needed = format_size(*needed),
                free = format_size(*free)
            ),
            Error::BadResponse => t!("batch.bad_response").into(),
            Error::Request(problem) => cause(problem),
            Error::Cancelled => t!("batch.cancelled").into(),
        })
    }
}

impl std::error::Error for Error {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_read_makes_no_claim_about_earlier_writes() {
        let detail = "the read timed out. Nothing was changed; try again, or accept a stale value \
                      with ?read=stale";
        let err = Error::from(Problem::new(ErrorKind::Timeout, detail));
        assert_eq!(err.to_string(), "the cluster did not respond in time");
    }
}
