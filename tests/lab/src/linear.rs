//! A per-key linearizability checker for client histories.
//!
//! A history is linearizable if each operation can be assigned an instant between its call and its
//! response such that a single store, executing in that order, would give the same responses
//! (Herlihy and Wing 1990; thesis 6.3). `porcupine-rs` searches for such an order one key at a
//! time: a history is linearizable if and only if each key's history is.
//!
//! **What is checked.** The value, the result of a comparison, and any version, create revision and
//! mod revision in the response. Every change of a key must also have a higher store revision than
//! any reported for that key before. Unknown revisions are tracked as ranges, so nothing is
//! guessed. Two things are not checked: consistency of revisions across keys, and a failed revision
//! comparison when neither the key nor its revision is known. So a reported violation is always
//! real, while *linearizable* holds per key.
//!
//! **Outcomes.** A failed operation never took effect. A write with an unknown outcome may take
//! effect at any time after its call, or never. A read with an unknown outcome is ignored. An
//! operation called in the microsecond in which another returns is concurrent with it.
//!
//! **Bounds.** The search uses no clock, so a history gets the same verdict everywhere. A search
//! that would exceed its [`Limit`] returns the inconclusive [`Verdict::GaveUp`].
//!
//! | file        | content                                                       |
//! |-------------|---------------------------------------------------------------|
//! | `record`    | records client operations and their responses                 |
//! | `responses` | converts the simulator's operations and the store's responses |
//! | `model`     | the known state of a key, and how operations change it        |
//! | `pending`   | writes with an unknown outcome                                |
//! | `translate` | passes one key's operations to `porcupine-rs`, within a limit |
//! | `describe`  | formats a violation                                           |

mod describe;
mod model;
mod pending;
mod record;
mod responses;
mod translate;

pub use raftwerk_kv::{Expect, Payload};
pub use record::Recorder;

use std::collections::BTreeMap;
use std::fmt;

/// A client's operation on one key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// Set the key.
    Put(Payload),
    /// Read the key linearizably.
    Get,
    /// Delete the key.
    Delete,
    /// Change the key if it has the expected content.
    CompareAndSet {
        /// The expected content.
        expect: Expect,
        /// The new value; `None` removes the key.
        value: Option<Payload>,
    },
}

/// The fields of a key's record that a response contains. Missing fields are not checked.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Record {
    /// The value.
    pub value: Payload,
    /// The number of writes since the key was created.
    pub version: Option<u64>,
    /// The revision that created the key.
    pub create_revision: Option<u64>,
    /// The revision that last modified the key.
    pub mod_revision: Option<u64>,
}

/// The key's state according to a response.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum Observation {
    /// The response does not show the key.
    #[default]
    Unknown,
    /// The key does not exist.
    Absent,
    /// The key has this record.
    Present(Record),
}

/// A response, as the checker sees it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Response {
    /// For a comparison: whether the key had the expected content. Otherwise true.
    pub succeeded: bool,
    /// The key's state: before a put or delete, at the time of a read, or after a compare-and-set.
    pub observed: Observation,
    /// The store revision after the operation.
    pub revision: Option<u64>,
}

/// How an operation ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The client received a response.
    Completed {
        /// The response time, in microseconds.
        at: u64,
        /// The response.
        response: Response,
    },
    /// The operation may have taken effect, or may still do so.
    Unknown,
    /// The operation did not take effect and never will.
    Failed,
}

/// One operation of a history.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Operation {
    /// The client; only used in messages.
    pub client: u64,
    /// The key.
    pub key: Payload,
    /// The operation.
    pub action: Action,
    /// The time of the call, in microseconds.
    pub called: u64,
    /// How it ended.
    pub outcome: Outcome,
}

impl Operation {
    /// The response and its time, if any.
    fn response(&self) -> Option<(u64, &Response)> {
        match &self.outcome {
            Outcome::Completed { at, response } => Some((*at, response)),
            Outcome::Unknown | Outcome::Failed => None,
        }
    }
}

/// The resources that the search may use for one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// The maximum number of states to try.
    pub states: u64,
    /// Approximate bytes of memory. A key with n operations needs at least n * n / 8.
    pub bytes: u64,
}

impl Limit {
    /// Takes a few seconds at most, and is enough for about 50,000 operations on one key.
    pub const DEFAULT: Limit = Limit {
        states: 1_000_000,
        bytes: 1 << 30,
    };
}

impl Default for Limit {
    fn default() -> Limit {
        Limit::DEFAULT
    }
}

/// A linearizability violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotLinearizable {
    /// The affected key. If there are several, the first in byte order.
    pub key: Payload,
    /// The index of the operation that cannot extend the longest partial linearization.
    pub operation: usize,
    /// Describes that operation's response and the key's state at that point.
    pub report: String,
}

impl fmt::Display for NotLinearizable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.report)
    }
}

/// The result of [`check`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Every key's history is linearizable.
    Linearizable,
    /// At least one key's history is not linearizable.
    NotLinearizable(NotLinearizable),
    /// The search reached its limit for a key, and found no violation for any other key.
    GaveUp {
        /// The first key that exceeded the limit.
        key: Payload,
        /// The number of states tried for that key.
        states: u64,
    },
}

/// Checks a history for linearizability.
///
/// # Panics
/// If an operation returns before it is called.
#[must_use]
pub fn check(history: &[Operation], limit: Limit) -> Verdict {
    let mut keys: BTreeMap<&[u8], Vec<usize>> = BTreeMap::new();
    for (index, operation) in history.iter().enumerate() {
        keys.entry(&operation.key).or_default().push(index);
    }
    let mut gave_up = None;
    for indexes in keys.values() {
        match translate::check_key(history, indexes, limit) {
            Verdict::Linearizable => {}
            violation @ Verdict::NotLinearizable(_) => return violation,
            inconclusive @ Verdict::GaveUp { .. } => gave_up = gave_up.or(Some(inconclusive)),
        }
    }
    gave_up.unwrap_or(Verdict::Linearizable)
}
