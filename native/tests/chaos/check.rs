//! Checks that one history of revisions explains every answer.
//!
//! A watch reports which change each revision is, and every put writes a value of its own. So the order
//! of the writes is known and needs no search. What remains to be shown: each change is one request, each
//! answer fits a revision, and a request that begins after another has ended has no earlier revision.

mod tests;

use std::collections::BTreeMap;
use std::time::Instant;

/// The revision of an empty store.
pub const EMPTY: u64 = 1;

/// One revision: a key got a value, or was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change {
    pub revision: u64,
    pub key: u64,
    pub value: Option<u64>,
}

/// A change, and when a watch delivered it.
#[derive(Clone, Copy, Debug)]
pub struct Event {
    pub change: Change,
    pub at: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Get,
    Put(u64),
    /// Only if the key has this revision; 0 if it does not exist.
    PutIf {
        revision: u64,
        value: u64,
    },
    Delete,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The request is this revision.
    Changed(u64),
    /// A read, a condition that failed, or the deletion of a missing key. The APIs differ in what they
    /// report: the revision of the store, that of the key (0 if it does not exist), and its value.
    Unchanged {
        store: Option<u64>,
        key: Option<u64>,
        value: Option<u64>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Answered(Instant, Answer),
    /// It was certainly not executed.
    Refused,
    /// It may have been executed, at any time after it was sent.
    Unknown,
}

/// A request of a client.
#[derive(Clone, Copy, Debug)]
pub struct Operation {
    pub key: u64,
    pub action: Action,
    pub sent: Instant,
    pub outcome: Outcome,
}

/// The changes of each key, by revision.
struct History(BTreeMap<(u64, u64), Option<u64>>);

impl History {
    /// The revision and the value of a key when the store had a revision.
    fn get(&self, key: u64, store: u64) -> (u64, Option<u64>) {
        match self.0.range((key, 0)..=(key, store)).next_back() {
            Some((&(_, revision), &Some(value))) => (revision, Some(value)),
            _ => (0, None),
        }
    }

    /// Whether a request changes its key when the store has a revision.
    fn takes_effect(&self, one: &Operation, store: u64) -> bool {
        let (current, _) = self.get(one.key, store);
        match one.action {
            Action::Get => false,
            Action::Put(_) => true,
            Action::PutIf { revision, .. } => revision == current,
            Action::Delete => current != 0,
        }
    }

    /// The earliest revision from `floor` on at which a request gets its answer without a change. The
    /// earliest is the best choice, since it demands the least of later requests.
    fn earliest(&self, one: &Operation, floor: u64, last: u64) -> Option<u64> {
        let Outcome::Answered(_, Answer::Unchanged { store, key, value }) = one.outcome else {
            return None;
        };
        (floor..=last).find(|at| {
            let (revision, held) = self.get(one.key, *at);
            store.is_none_or(|store| store == *at)
                && key.is_none_or(|key| key == revision)
                && (one.action != Action::Get || value == held)
                && !self.takes_effect(one, *at)
        })
    }
}

/// `events` are those of a watch of all keys from the start. The error names the first contradiction.
pub fn check(events: &[Event], operations: &[Operation]) -> Result<(), String> {
    let mut history = History(BTreeMap::new());
    for (expected, Event { change, .. }) in (EMPTY + 1..).zip(events) {
        if change.revision != expected {
            return Err(format!("the watch has {change:?} in place of {expected}"));
        }
        history.0.insert((change.key, expected), change.value);
    }
    let mut operations = operations.to_vec();
    operations.sort_by_key(|one| one.sent);
    let written = find_writers(events, &operations)?;

    // The revisions that clients know, by when they learnt them; `floor` is the greatest so far.
    let delivered = |event: &Event| (event.at, event.change.revision);
    let mut known = std::collections::BTreeSet::from_iter(events.iter().map(delivered));
    let (mut floor, last) = (EMPTY, EMPTY + events.len() as u64);
    for (one, written) in operations.iter().zip(written) {
        while let Some(&(_, revision)) = known.first().filter(|(at, _)| *at < one.sent) {
            floor = floor.max(revision);
            known.pop_first();
        }
        let revision = match (written, one.outcome) {
            (Some(revision), _) if revision <= floor => {
                return Err(format!("{one:?} is {revision}, but was sent after {floor}"));
            }
            (Some(revision), _) if !history.takes_effect(one, revision - 1) => {
                return Err(format!("{one:?} is {revision}, against its condition"));
            }
            (Some(revision), _) => revision,
            (None, Outcome::Refused | Outcome::Unknown) => continue,
            (None, Outcome::Answered(_, Answer::Changed(_))) => {
                return Err(format!("{one:?} was acknowledged and is lost"));
            }
            (None, _) => history
                .earliest(one, floor, last)
                .ok_or_else(|| format!("{one:?} fits no revision from {floor} on"))?,
        };
        if let Outcome::Answered(at, _) = one.outcome {
            known.insert((at, revision));
        }
    }
    Ok(())
}

/// For each operation, the revision that it has made, if any.
fn find_writers(events: &[Event], operations: &[Operation]) -> Result<Vec<Option<u64>>, String> {
    // Those that may have made a change, with its revision if they know it. Deletions of unknown outcome
    // look alike, so they are taken in the order in which they were sent.
    let mut candidates = BTreeMap::<_, Vec<usize>>::new();
    for (index, one) in operations.iter().enumerate().rev() {
        let value = match one.action {
            Action::Get => continue,
            Action::Put(value) | Action::PutIf { value, .. } => Some(value),
            Action::Delete => None,
        };
        let revision = match one.outcome {
            Outcome::Answered(_, Answer::Changed(revision)) => Some(revision),
            Outcome::Unknown => None,
            _ => continue,
        };
        let alike = candidates.entry((one.key, value, revision));
        alike.or_default().push(index);
    }
    let mut written = vec![None; operations.len()];
    for Event { change, .. } in events {
        let mut take = |at| candidates.get_mut(&(change.key, change.value, at))?.pop();
        let index = take(Some(change.revision)).or_else(|| take(None));
        let index = index.ok_or_else(|| format!("no request has made {change:?}"))?;
        written[index] = Some(change.revision);
    }
    Ok(written)
}
