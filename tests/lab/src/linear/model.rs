//! How an operation changes one key: the rules of `raftwerk_kv`, as far as a client can know them.
//!
//! The checker sees one key of a store with many, so it does not know every revision. A write without a
//! response is only known to have a revision above all earlier ones. A [`State`] therefore keeps revisions as
//! ranges, and represents every store consistent with them. A response that contains a revision narrows its
//! range.

use super::{Action, Expect, Observation, Payload, Response};

/// An inclusive range of possible revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct RevisionBounds {
    pub low: u64,
    pub high: u64,
}

impl RevisionBounds {
    /// Exactly this revision, or any revision if it is unknown.
    fn of(revision: Option<u64>) -> RevisionBounds {
        RevisionBounds {
            low: revision.unwrap_or(0),
            high: revision.unwrap_or(u64::MAX),
        }
    }

    fn covers(self, other: RevisionBounds) -> bool {
        self.low <= other.low && self.high >= other.high
    }

    /// The intersection; `None` if it is empty.
    fn intersect(self, other: RevisionBounds) -> Option<RevisionBounds> {
        self.at_least(other.low)?.at_most(other.high)
    }

    fn at_least(self, low: u64) -> Option<RevisionBounds> {
        let low = low.max(self.low);
        (low <= self.high).then_some(RevisionBounds { low, ..self })
    }

    fn at_most(self, high: u64) -> Option<RevisionBounds> {
        let high = high.min(self.high);
        (self.low <= high).then_some(RevisionBounds { high, ..self })
    }
}

/// A key that exists.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Present {
    pub value: Payload,
    pub version: u64,
    pub created: RevisionBounds,
    pub modified: RevisionBounds,
}

/// What is known about a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct State {
    /// `None` if the key does not exist.
    pub key: Option<Present>,
    /// A lower bound on the store revision.
    pub min_revision: u64,
}

impl State {
    /// An empty store is at revision 1.
    pub const EMPTY: State = State {
        key: None,
        min_revision: 1,
    };

    /// The state after an operation with this response, or `None` if the response is impossible.
    pub fn after_response(self, action: &Action, response: &Response) -> Option<State> {
        let observed = &response.observed;
        let revision = response.revision;
        match action {
            Action::Get => self.with_observation(observed)?.try_no_change(revision),
            Action::Put(value) => self
                .with_observation(observed)?
                .try_write(Some(value), revision),
            Action::Delete => self.with_observation(observed)?.try_write(None, revision),
            Action::CompareAndSet { expect, value } if response.succeeded => self
                .with_expectation(expect)?
                .try_write(value.as_ref(), revision)?
                .with_observation(observed),
            Action::CompareAndSet { expect, .. } => {
                let state = self.with_observation(observed)?.try_no_change(revision)?;
                // The comparison failed, which is impossible only if it was certain to succeed. For
                // example, "mod revision is 5" can fail if the state allows 4 to 6, but not if the state
                // allows only 5. In the certain case, assuming success leaves the state unchanged.
                let always_succeeds =
                    state.clone().with_expectation(expect).as_ref() == Some(&state);
                (!always_succeeds).then_some(state)
            }
        }
    }

    /// The state after a write without a response; `None` if its comparison fails.
    pub fn after_unknown_outcome(self, action: &Action) -> Option<State> {
        match action {
            Action::Get => Some(self),
            Action::Put(value) => self.try_write(Some(value), None),
            Action::Delete => self.try_write(None, None),
            Action::CompareAndSet { expect, value } => self
                .with_expectation(expect)?
                .try_write(value.as_ref(), None),
        }
    }

    /// Whether this state is at least as general as `other`: the same value and version, with revision
    /// bounds that are no tighter.
    pub fn covers(&self, other: &State) -> bool {
        let covers_key = match (&self.key, &other.key) {
            (Some(ours), Some(theirs)) => {
                ours.version == theirs.version
                    && ours.value == theirs.value
                    && ours.created.covers(theirs.created)
                    && ours.modified.covers(theirs.modified)
            }
            (ours, theirs) => ours.is_none() && theirs.is_none(),
        };
        covers_key && self.min_revision <= other.min_revision
    }

    /// Sets the key to `value`, or deletes it for `None`. `revision` is the store revision that the
    /// response reported, if any. Returns `None` if that revision contradicts this state.
    fn try_write(self, value: Option<&Payload>, revision: Option<u64>) -> Option<State> {
        // Deleting a missing key does not create a revision.
        if self.key.is_none() && value.is_none() {
            return self.try_no_change(revision);
        }
        let new_revision =
            RevisionBounds::of(revision).at_least(self.min_revision.checked_add(1)?)?;
        let (version, created) = self
            .key
            .map_or((0, new_revision), |old| (old.version, old.created));
        let key = value.map(|value| Present {
            value: value.clone(),
            version: version + 1,
            created,
            modified: new_revision,
        });
        State {
            key,
            min_revision: new_revision.low,
        }
        .try_narrow()
    }

    /// Applies an operation that changed nothing, but may have reported the store revision. Returns
    /// `None` if that revision contradicts this state.
    fn try_no_change(mut self, revision: Option<u64>) -> Option<State> {
        let Some(revision) = revision else {
            return Some(self);
        };
        if revision < self.min_revision {
            return None;
        }
        self.min_revision = revision;
        if let Some(key) = &mut self.key {
            key.modified = key.modified.at_most(revision)?;
        }
        self.try_narrow()
    }

    /// Adds what a response has shown of the key. Returns `None` if that contradicts this state.
    fn with_observation(mut self, observed: &Observation) -> Option<State> {
        match (observed, &mut self.key) {
            (Observation::Unknown, _) | (Observation::Absent, None) => {}
            (Observation::Present(record), Some(key))
                if record.value == key.value
                    && record.version.is_none_or(|version| version == key.version) =>
            {
                key.created = key
                    .created
                    .intersect(RevisionBounds::of(record.create_revision))?;
                key.modified = key
                    .modified
                    .intersect(RevisionBounds::of(record.mod_revision))?;
            }
            _ => return None,
        }
        self.try_narrow()
    }

    /// Assumes that a comparison succeeded. Returns `None` if that contradicts this state.
    fn with_expectation(mut self, expect: &Expect) -> Option<State> {
        match (expect, &mut self.key) {
            // A missing key compares as revision 0.
            (Expect::Absent | Expect::Revision(0), None) => {}
            (Expect::Value(value), Some(key)) if key.value == *value => {}
            (Expect::Revision(revision), Some(key)) => {
                key.modified = key
                    .modified
                    .intersect(RevisionBounds::of(Some(*revision)))?;
            }
            _ => return None,
        }
        self.try_narrow()
    }

    /// Tightens the revision bounds, and returns `None` if no revision fits them.
    ///
    /// Each write has its own revision. So a key at version `n` was last modified at least `n - 1`
    /// revisions after its creation, and at version 1 both revisions are equal. The store's revision
    /// is at least that of the last modification.
    fn try_narrow(mut self) -> Option<State> {
        let Some(key) = &mut self.key else {
            return Some(self);
        };
        let later_writes = key.version - 1;
        key.created = key
            .created
            .at_most(key.modified.high.checked_sub(later_writes)?)?;
        key.modified = key
            .modified
            .at_least(key.created.low.checked_add(later_writes)?)?;
        if later_writes == 0 {
            key.created = key.created.intersect(key.modified)?;
            key.modified = key.created;
        }
        self.min_revision = self.min_revision.max(key.modified.low);
        Some(self)
    }
}
