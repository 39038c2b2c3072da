//! Linearizability of what clients saw, checked key by key.
//!
//! A history is linearizable if every operation can be assigned one moment between its call and its
//! answer so that, in the order of these moments, a single store would have given the same answers
//! (Herlihy and Wing 1990; thesis 6.3 promises it). The search is that of Wing and Gong (1993) with
//! the memo of Lowe (2017), applied per key: a history is linearizable if and only if the history
//! of each key is.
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
//! **Bounds.** There is no recursion, no hash map and no clock, so the same history gives the same
//! verdict everywhere, after the same number of states. A search that would exceed its [`Limit`]
//! ends with [`Verdict::GaveUp`], which says nothing about the history.
//!
//! | file      | content                                                         |
//! |-----------|-----------------------------------------------------------------|
//! | `record`  | records the operations of a world's clients and their answers   |
//! | `answers` | converts operations and answers for the checker                 |
//! | `state`   | what is known about a key; `model`: the effect of an operation  |
//! | `prepare` | one key's part of a history, sorted and numbered                |
//! | `memo`    | the configurations searched so far, and how each was reached    |
//! | `search`  | the search                                                      |
//! | `explain` | turns a result into an order or two facts; `words` phrases them |

mod answers;
mod explain;
mod memo;
mod model;
mod prepare;
mod record;
mod search;
mod state;
mod words;

pub use raftwerk_kv::{Expect, Payload};
pub use record::Recorder;
pub(crate) use record::UNRECORDED;
pub use state::Detail;

use prepare::KeyHistory;
use search::{Ending, Search};
use std::collections::BTreeMap;
use std::fmt;

/// Limit of the first attempt on a key, plus eight more configurations per operation.
const FIRST_STATES: u64 = 10_000;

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

/// The resources that a search may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// Configurations stored for one key.
    pub states: u64,
    /// Approximate bytes of memory for them.
    pub bytes: u64,
}

impl Default for Limit {
    /// Takes at most a few seconds and about 100 megabytes.
    fn default() -> Limit {
        Limit {
            states: 1_000_000,
            bytes: 96 << 20,
        }
    }
}

/// One step of an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// Index of the operation in the history.
    pub operation: usize,
    /// A moment between its call and its answer; never before that of the previous step.
    pub at: u64,
    /// The key's value after it.
    pub value: Option<Payload>,
}

/// An order of the operations on a key. Operations with an unknown outcome that are missing need
/// not have happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// The key.
    pub key: Payload,
    /// The operations in this order.
    pub steps: Vec<Step>,
}

/// Half of a contradiction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fact {
    /// Indexes of the operations that it is about.
    pub operations: Vec<usize>,
    /// The fact, as a sentence.
    pub text: String,
}

/// Why there is no order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Impossible {
    /// The key. If there are several, the first one by its bytes.
    pub key: Payload,
    /// Index of the first impossible operation: just before its answer, everything could be
    /// explained, whatever happened later.
    pub operation: usize,
    /// The longest order of the operations called before that answer, in which all earlier answers
    /// are explained. Operations that were answered later count as unknown.
    pub order: Order,
    /// The answer of that operation, and what the others allow. Together the answers of both facts
    /// contradict each other.
    pub facts: [Fact; 2],
    /// How much of these answers the contradiction needs.
    pub detail: Detail,
    /// Whether each of these answers was shown to be necessary for the contradiction. False if that
    /// would have taken too long; then the operation may also be one that only later answers make
    /// impossible.
    pub minimal: bool,
}

/// The result of [`check`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// An order for every key.
    Linearizable(Vec<Order>),
    /// There is none.
    Impossible(Box<Impossible>),
    /// The limit was reached before an order was found or excluded; no key is known to be
    /// impossible.
    GaveUp {
        /// The first key that was too hard.
        key: Payload,
        /// Configurations searched by then.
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
    for (place, operation) in history.iter().enumerate() {
        keys.entry(&operation.key).or_default().push(place);
    }
    let mut orders = Vec::with_capacity(keys.len());
    let mut gave_up = None;
    for places in keys.values() {
        match check_key(history, places, limit) {
            Verdict::Linearizable(mut order) => orders.append(&mut order),
            Verdict::Impossible(found) => return Verdict::Impossible(found),
            verdict => gave_up = gave_up.or(Some(verdict)),
        }
    }
    gave_up.unwrap_or(Verdict::Linearizable(orders))
}

/// Looks for an order of the operations on one key, first with a low limit. That is mostly enough;
/// otherwise the answer at which it stopped is often impossible by itself.
fn check_key(history: &[Operation], places: &[usize], limit: Limit) -> Verdict {
    let prepared = KeyHistory::of(history, places);
    let little = Limit {
        states: limit.states.min(FIRST_STATES + 8 * places.len() as u64),
        ..limit
    };
    match attempt(history, places, &prepared, little) {
        Verdict::GaveUp { .. } if little != limit => attempt(history, places, &prepared, limit),
        verdict => verdict,
    }
}

fn attempt(
    history: &[Operation],
    places: &[usize],
    prepared: &KeyHistory,
    limit: Limit,
) -> Verdict {
    let key = &history[places[0]].key;
    let mut search = Search::new(prepared, limit);
    let impossible = match search.run() {
        Ending::Found(last) => {
            return Verdict::Linearizable(vec![explain::order(history, key, &search, last)]);
        }
        Ending::Impossible => Some(explain::impossible(history, places, &search, limit)),
        Ending::GaveUp => explain::impossible_here(history, places, &search, limit),
    };
    match impossible {
        Some(found) => Verdict::Impossible(Box::new(found)),
        None => Verdict::GaveUp {
            key: key.clone(),
            states: search.memo.states(),
        },
    }
}

impl fmt::Display for Impossible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.facts[0].text, self.facts[1].text)
    }
}
