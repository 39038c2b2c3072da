//! A linearizability checker based on revisions.
//!
//! A watch reports the change at each revision, and every put writes a unique value, so the write
//! order is known without a search. The checker verifies that each change comes from one request,
//! that each response matches some revision, and that a request sent after another completed does
//! not see an earlier revision.

mod tests;

use std::collections::BTreeMap;
use std::time::Instant;

pub const EMPTY_STORE_REVISION: u64 = 1;

/// The change at one revision: a put, or a delete if `value` is `None`.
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
    /// Writes only if the key is at this revision. 0 means that the key must not exist.
    PutIf {
        revision: u64,
        value: u64,
    },
    Delete,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The request created this revision.
    Changed(u64),
    /// A read, a failed condition, or a delete of a missing key. A field is `None` if the response
    /// does not reveal it.
    Unchanged {
        store_revision: Option<u64>,
        /// 0 means that the key is missing.
        key_revision: Option<u64>,
        value: Option<u64>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Completed(Instant, Reply),
    /// It was definitely not executed.
    NotExecuted,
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

/// Maps `(key, revision)` to the value that the revision wrote, or to `None` for a delete.
struct History(BTreeMap<(u64, u64), Option<u64>>);

impl History {
    /// The key's revision and value as of `store_revision`. A missing key has revision 0.
    fn get(&self, key: u64, store_revision: u64) -> (u64, Option<u64>) {
        match self.0.range((key, 0)..=(key, store_revision)).next_back() {
            Some((&(_, revision), &Some(value))) => (revision, Some(value)),
            _ => (0, None),
        }
    }

    /// Whether the operation would change its key if applied at `store_revision`.
    fn takes_effect(&self, op: &Operation, store_revision: u64) -> bool {
        let (current, _) = self.get(op.key, store_revision);
        match op.action {
            Action::Get => false,
            Action::Put(_) => true,
            Action::PutIf { revision, .. } => revision == current,
            Action::Delete => current != 0,
        }
    }

    /// For an operation that changed nothing, finds a store revision in `min_revision..=last` at
    /// which it would have got its response. The earliest is chosen, because a later one would rule
    /// out more responses to later operations.
    fn earliest_match(&self, op: &Operation, min_revision: u64, last: u64) -> Option<u64> {
        let Outcome::Completed(
            _,
            Reply::Unchanged {
                store_revision,
                key_revision,
                value,
            },
        ) = op.outcome
        else {
            return None;
        };
        (min_revision..=last).find(|candidate| {
            let (actual_key_revision, actual_value) = self.get(op.key, *candidate);
            store_revision.is_none_or(|reported| reported == *candidate)
                && key_revision.is_none_or(|reported| reported == actual_key_revision)
                && (op.action != Action::Get || value == actual_value)
                && !self.takes_effect(op, *candidate)
        })
    }
}

/// Checks `operations` against `events`, a watch of all keys from the first revision. Returns the
/// first violation.
pub fn check(events: &[Event], operations: &[Operation]) -> Result<(), String> {
    let mut history = History(BTreeMap::new());
    for (expected_revision, Event { change, .. }) in (EMPTY_STORE_REVISION + 1..).zip(events) {
        if change.revision != expected_revision {
            return Err(format!(
                "the watch delivered {change:?} instead of revision {expected_revision}"
            ));
        }
        history
            .0
            .insert((change.key, expected_revision), change.value);
    }
    let mut operations = operations.to_vec();
    operations.sort_by_key(|op| op.sent);
    let created_revisions = find_writers(events, &operations)?;

    // Revisions that clients have observed, ordered by time. `min_revision` is the highest one
    // observed before the current operation was sent.
    let delivered = |event: &Event| (event.at, event.change.revision);
    let mut observations = std::collections::BTreeSet::from_iter(events.iter().map(delivered));
    let mut min_revision = EMPTY_STORE_REVISION;
    let last_revision = EMPTY_STORE_REVISION + events.len() as u64;
    for (op, created_revision) in operations.iter().zip(created_revisions) {
        while let Some(&(_, revision)) = observations.first().filter(|(at, _)| *at < op.sent) {
            min_revision = min_revision.max(revision);
            observations.pop_first();
        }
        // Find the revision at which the operation took effect, its linearization point.
        let revision = match (created_revision, op.outcome) {
            (Some(revision), _) if revision <= min_revision => {
                return Err(format!(
                    "{op:?} created revision {revision}, but was sent after revision {min_revision} was seen"
                ));
            }
            (Some(revision), _) if !history.takes_effect(op, revision - 1) => {
                return Err(format!(
                    "{op:?} created revision {revision} although its condition was false"
                ));
            }
            (Some(revision), _) => revision,
            (None, Outcome::NotExecuted | Outcome::Unknown) => continue,
            (None, Outcome::Completed(_, Reply::Changed(_))) => {
                return Err(format!("{op:?} was acknowledged and is lost"));
            }
            (None, _) => history
                .earliest_match(op, min_revision, last_revision)
                .ok_or_else(|| {
                    format!("the response to {op:?} matches no revision from {min_revision} on")
                })?,
        };
        if let Outcome::Completed(at, _) = op.outcome {
            observations.insert((at, revision));
        }
    }
    Ok(())
}

/// For each operation, the revision that it created, if any.
fn find_writers(events: &[Event], operations: &[Operation]) -> Result<Vec<Option<u64>>, String> {
    // Index the possible writers by `(key, value, revision)`. The revision is `None` if the outcome
    // is unknown. Such deletes of one key are indistinguishable, so they are matched in the order
    // sent: each list is built in reverse, and `pop` returns its earliest operation.
    let mut candidates = BTreeMap::<_, Vec<usize>>::new();
    for (index, op) in operations.iter().enumerate().rev() {
        let value = match op.action {
            Action::Get => continue,
            Action::Put(value) | Action::PutIf { value, .. } => Some(value),
            Action::Delete => None,
        };
        let revision = match op.outcome {
            Outcome::Completed(_, Reply::Changed(revision)) => Some(revision),
            Outcome::Unknown => None,
            _ => continue,
        };
        let indices = candidates.entry((op.key, value, revision));
        indices.or_default().push(index);
    }
    let mut created_revisions = vec![None; operations.len()];
    for Event { change, .. } in events {
        let mut take = |at| candidates.get_mut(&(change.key, change.value, at))?.pop();
        // Prefer the write that was acknowledged with this revision to one with an unknown outcome.
        let index = take(Some(change.revision)).or_else(|| take(None));
        let index = index.ok_or_else(|| format!("no request explains {change:?}"))?;
        created_revisions[index] = Some(change.revision);
    }
    Ok(created_revisions)
}
