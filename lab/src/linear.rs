//! Linearizability of what clients saw, checked key by key.
//!
//! A history is linearizable if every operation can be assigned one moment between its call and its
//! answer so that, in the order of these moments, a single store would have given the same answers
//! (Herlihy and Wing 1990; thesis 6.3 promises it). The crate `porcupine-rs` searches for such an
//! order, one key at a time: a history is linearizable if and only if the history of each key is.
//!
//! **What is checked of an answer.** The value, whether a comparison succeeded, and every part of
//! the key's record that the answer contains: version, create revision, mod revision. The revision
//! of the store is also checked, as far as one key allows: every change of a key has a higher
//! revision than any that an answer has reported for the key before. Unknown revisions are kept as
//! ranges, so nothing is guessed. Two things are not checked: that the revisions of *different*
//! keys fit together, and that a failed comparison with a revision was right to fail if neither the
//! key nor its revision is known. So *impossible* is always true, and *linearizable* is true of
//! each key.
//!
//! **Outcomes.** An operation that certainly failed never happened. One with an unknown outcome may
//! have happened at any time after its call, may still happen, or never; a read with an unknown
//! outcome says nothing. Times are exact: an operation called in the same microsecond in which
//! another is answered is concurrent with it.
//!
//! **Bounds.** No clock is involved, so the same history gives the same verdict everywhere. A search
//! that would exceed its [`Limit`] ends with [`Verdict::GaveUp`], which says nothing about the history.
//!
//! | file        | content                                                       |
//! |-------------|---------------------------------------------------------------|
//! | `record`    | records the operations of a world's clients and their answers |
//! | `answers`   | converts the simulator's operations and the store's answers   |
//! | `model`     | what is known about a key, and how an operation changes it    |
//! | `pending`   | writes with an unknown outcome                                |
//! | `translate` | hands one key's operations to `porcupine-rs`, within a limit  |
//! | `words`     | the report of a failure                                       |

mod answers;
mod model;
mod pending;
mod record;
mod translate;
mod words;

pub use raftwerk_kv::{Expect, Payload};
pub use record::Recorder;
pub(crate) use record::UNRECORDED;

use std::collections::BTreeMap;
use std::fmt;

/// What a client asked of one key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// Set it.
    Put(Payload),
    /// Read it, with a guarantee of freshness.
    Get,
    /// Remove it.
    Delete,
    /// Change it if it has the expected content.
    CompareAndSet {
        /// The expected content.
        expect: Expect,
        /// The new value; `None` removes the key.
        value: Option<Payload>,
    },
}

/// What an answer contains of a record. Missing parts are not checked.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Record {
    /// The value.
    pub value: Payload,
    /// Writes since it was created.
    pub version: Option<u64>,
    /// Revision that created it.
    pub create_revision: Option<u64>,
    /// Revision that last changed it.
    pub mod_revision: Option<u64>,
}

/// What an answer says about the key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum Observation {
    /// Nothing.
    #[default]
    Unknown,
    /// That it does not exist.
    Absent,
    /// Its content.
    Present(Record),
}

/// The content of an answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Response {
    /// For a comparison: whether the key had the expected content. Otherwise true.
    pub succeeded: bool,
    /// A put or delete reports the key as it was before, a read as it is, a comparison as it is
    /// afterwards.
    pub shown: Observation,
    /// Revision of the store afterwards.
    pub revision: Option<u64>,
}

/// How an operation ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// With an answer.
    Answered {
        /// The time.
        at: u64,
        /// The answer.
        response: Response,
    },
    /// It is not known whether it happened, or will.
    Unknown,
    /// It certainly never happened and never will.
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
    /// The time and the content of its answer, if it has one.
    fn answer(&self) -> Option<(u64, &Response)> {
        match &self.outcome {
            Outcome::Answered { at, response } => Some((*at, response)),
            Outcome::Unknown | Outcome::Failed => None,
        }
    }
}

/// The resources that the search may use for one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// States of the key in which an answer is tried.
    pub states: u64,
    /// Approximate bytes of memory. A key with n operations needs at least n * n / 8.
    pub bytes: u64,
}

impl Limit {
    /// Takes some seconds at most, and is enough for about 50,000 operations on one key.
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

/// Why there is no order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Impossible {
    /// The key. If there are several, the first one by its bytes.
    pub key: Payload,
    /// Index of the operation whose answer ends the longest order that was found.
    pub operation: usize,
    /// That answer and the state of the key at the end of that order, in words.
    pub report: String,
}

impl fmt::Display for Impossible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.report)
    }
}

/// The result of [`check`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// There is an order for every key.
    Linearizable,
    /// There is none.
    Impossible(Impossible),
    /// The limit was reached before an order was found or excluded; no key is known to be
    /// impossible.
    GaveUp {
        /// The first key that was too hard.
        key: Payload,
        /// States tried by then.
        states: u64,
    },
}

/// Looks for an order of a history.
///
/// # Panics
/// If an operation is answered before it is called, which is an error in the history.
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
            impossible @ Verdict::Impossible(_) => return impossible,
            undecided @ Verdict::GaveUp { .. } => gave_up = gave_up.or(Some(undecided)),
        }
    }
    gave_up.unwrap_or(Verdict::Linearizable)
}
