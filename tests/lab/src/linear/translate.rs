//! Translates the operations on one key for `porcupine-rs`, and its result into a verdict.
//!
//! The crate can end a search only with a wall-clock timeout, and a seed must have the same verdict
//! on every host. So the model counts its own work. At the limit it rejects every operation, which
//! ends the search at once, and the result counts as undecided.

use super::model::State;
use super::pending::{self, Candidate};
use super::{
    Action, Expect, Limit, NotLinearizable, Observation, Operation, Outcome, Payload, Verdict,
    describe,
};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Mutex;

/// The approximate bytes stored per search state, in addition to one bit per operation.
const STATE_BYTES: u64 = 400;

/// Checks the operations at these indexes of the history, which all have the same key.
pub(super) fn check_key(history: &[Operation], indexes: &[usize], limit: Limit) -> Verdict {
    let (events, writes) = events(history, indexes);
    let search = Search {
        history,
        writes,
        // Porcupine stores one bit per event with each state that it visits.
        state_bytes: STATE_BYTES + events.len() as u64 / 8,
        progress: Mutex::new(Progress {
            remaining: limit,
            gave_up: false,
            dead_end: None,
        }),
    };
    let time = |micros| i64::try_from(micros).expect("a run is shorter than 2^63 microseconds");
    let operation = |(called, returned, event)| porcupine_rs::Operation::<KeyModel> {
        client_id: None,
        call_time: time(called),
        return_time: time(returned),
        op: (&search, event),
        metadata: None,
    };
    let operations: Vec<_> = events.into_iter().map(operation).collect();
    if porcupine_rs::check_operations(&operations) {
        return Verdict::Linearizable;
    }
    let progress = search.progress.lock().expect("a search step panicked");
    let key = history[indexes[0]].key.clone();
    if progress.gave_up {
        let states = limit.states - progress.remaining.states;
        return Verdict::GaveUp { key, states };
    }
    let dead_end = progress.dead_end.as_ref().expect("a response was rejected");
    Verdict::NotLinearizable(NotLinearizable {
        key,
        operation: dead_end.operation,
        report: describe::report(&history[dead_end.operation], &dead_end.state),
    })
}

/// An event to linearize.
#[derive(Clone, Copy, Debug)]
enum Event {
    /// The completed operation with this index in the history.
    Completed(usize),
    /// The call of the unknown-outcome write with this number, which is pending from then on.
    Pending(usize),
}

/// Converts the operations at these indexes of the history to events, each as `(call time, return time,
/// event)`. Also returns the distinct writes without a response, which `Event::Pending` refers to by
/// position.
fn events(history: &[Operation], indexes: &[usize]) -> (Vec<(u64, u64, Event)>, Vec<Action>) {
    let mentioned: BTreeSet<&Payload> = indexes
        .iter()
        .flat_map(|index| mentioned_values(&history[*index]))
        .collect();
    let mut events = Vec::new();
    let mut writes = Vec::new();
    let mut placeholder = None;
    for &index in indexes {
        let operation = &history[index];
        let called = operation.called;
        match operation.outcome {
            Outcome::Completed { at, .. } => {
                assert!(at >= called, "operation {index} ends before it is called");
                events.push((called, at, Event::Completed(index)));
            }
            Outcome::Unknown if operation.action != Action::Get => {
                // A write without a response. If no operation ever reads or expects its value, the
                // value does not matter, so all such writes get the same placeholder value. The search
                // then only has to try how many of them took effect, not which ones.
                let mut write = operation.action.clone();
                if let Some(value) = write.value_mut()
                    && !mentioned.contains(&*value)
                {
                    *value = placeholder.get_or_insert_with(|| value.clone()).clone();
                }
                // Equal writes share one number.
                let number = match writes.iter().position(|other| *other == write) {
                    Some(known) => known,
                    None => {
                        writes.push(write);
                        writes.len() - 1
                    }
                };
                // The event only makes the write pending, so it takes no time. The write itself may
                // take effect at any later point.
                events.push((called, called, Event::Pending(number)));
            }
            Outcome::Unknown | Outcome::Failed => {}
        }
    }
    (events, writes)
}

/// The value that an operation expects, and the value that its response shows.
fn mentioned_values(operation: &Operation) -> impl Iterator<Item = &Payload> {
    let expected = match &operation.action {
        Action::CompareAndSet {
            expect: Expect::Value(value),
            ..
        } => Some(value),
        _ => None,
    };
    let observed = match operation.response().map(|(_, response)| &response.observed) {
        Some(Observation::Present(record)) => Some(&record.value),
        _ => None,
    };
    expected.into_iter().chain(observed)
}

/// State shared by a search. Porcupine's model has no `self`, so each event carries a reference.
#[derive(Debug)]
struct Search<'a> {
    history: &'a [Operation],
    /// The distinct unknown-outcome writes, indexed by write number.
    writes: Vec<Action>,
    state_bytes: u64,
    progress: Mutex<Progress>,
}

#[derive(Debug)]
struct Progress {
    remaining: Limit,
    gave_up: bool,
    /// The deepest dead end so far.
    dead_end: Option<DeadEnd>,
}

impl Progress {
    /// Subtracts `cost` from the remaining limit. Returns false if the search must stop.
    fn spend(&mut self, cost: Limit) -> bool {
        let Limit { states, bytes } = cost;
        self.gave_up |= states > self.remaining.states || bytes > self.remaining.bytes;
        if !self.gave_up {
            self.remaining.states -= states;
            self.remaining.bytes -= bytes;
        }
        !self.gave_up
    }
}

/// A response that did not fit the state in which it was tried.
#[derive(Debug)]
struct DeadEnd {
    /// Decides which dead end the error report shows. The one reached after the most linearized events
    /// ranks highest. On a tie the earliest response wins, because it cannot be postponed.
    rank: (usize, Reverse<u64>),
    operation: usize,
    state: State,
}

/// One key, as `porcupine-rs` sees it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Key {
    /// The number of events linearized so far.
    linearized: usize,
    /// The states that the key may be in. There can be several, because a write without a response may
    /// or may not have taken effect.
    candidates: Vec<Candidate>,
}

impl Search<'_> {
    /// The candidates after an event. Empty if the event cannot be linearized next.
    fn step(&self, key: &Key, event: Event) -> Vec<Candidate> {
        let mut progress = self.progress.lock().expect("a search step panicked");
        let candidates = match event {
            Event::Pending(write) => {
                let with_write = |candidate: &Candidate| candidate.with_pending(write);
                key.candidates.iter().map(with_write).collect()
            }
            Event::Completed(index) => {
                let operation = &self.history[index];
                let (at, response) = operation.response().expect("the operation is completed");
                let action = &operation.action;
                // Each candidate that is tried counts as one state against the search limit.
                let proceed = || {
                    progress.spend(Limit {
                        states: 1,
                        bytes: 0,
                    })
                };
                let next = pending::after(&key.candidates, &self.writes, action, response, proceed);
                let rank = (key.linearized, Reverse(at));
                if next.is_empty() && progress.dead_end.as_ref().is_none_or(|end| rank > end.rank) {
                    progress.dead_end = Some(DeadEnd {
                        rank,
                        operation: index,
                        state: key.candidates[0].state.clone(),
                    });
                }
                next
            }
        };
        // Porcupine stores the resulting candidates, so they count against the memory limit.
        let bytes = self.state_bytes * candidates.len() as u64;
        if progress.spend(Limit { states: 0, bytes }) {
            candidates
        } else {
            Vec::new()
        }
    }
}

/// The sequential specification that `porcupine-rs` checks against.
#[derive(Clone)]
struct KeyModel<'a>(std::marker::PhantomData<&'a ()>);

impl<'a> porcupine_rs::Model for KeyModel<'a> {
    type State = Key;
    type Op = (&'a Search<'a>, Event);
    type Metadata = ();

    fn init() -> Key {
        Key {
            linearized: 0,
            candidates: vec![Candidate::START],
        }
    }

    fn step(key: &Key, (search, event): &Self::Op) -> (bool, Key) {
        let next = Key {
            linearized: key.linearized + 1,
            candidates: search.step(key, *event),
        };
        (!next.candidates.is_empty(), next)
    }
}
