//! Changes a key in a queue for its client, in such a way that a late write misses a later turn.

use super::{created_at, delete, one, only_if, written_at};
use raftwerk_kv::{Command, KeyValue, Operation, Payload, Put, Range};

/// One call that unlocks, resigns or proclaims.
///
/// The driver reads [`range`](Self::range) linearizably and executes [`command`](Self::command).
/// If the conditions of that did not hold, it begins again while [`is_same_turn`](Self::is_same_turn).
#[derive(Clone, Debug)]
pub struct KeyUpdate {
    key: Payload,
    operation: Operation,
    /// The revision at which the key must have been created; `None`: that of the first read.
    created: Option<u64>,
    /// The revision at which the key of the last read was created.
    found: Option<u64>,
}

impl KeyUpdate {
    /// Removes the key that is there when the call begins.
    #[must_use]
    pub fn unlock(key: &[u8]) -> KeyUpdate {
        KeyUpdate::new(key, None, delete(key))
    }

    /// Removes the key, if it was created at this revision.
    #[must_use]
    pub fn resign(key: &[u8], created: u64) -> KeyUpdate {
        KeyUpdate::new(key, Some(created), delete(key))
    }

    /// Gives the key another value, if it was created at this revision.
    #[must_use]
    pub fn proclaim(key: &[u8], created: u64, lease: i64, value: &[u8]) -> KeyUpdate {
        let put = Put {
            lease: Some(lease),
            ..Put::new(key, value)
        };
        KeyUpdate::new(key, Some(created), Operation::Put(put))
    }

    fn new(key: &[u8], created: Option<u64>, operation: Operation) -> KeyUpdate {
        KeyUpdate {
            key: key.into(),
            operation,
            created,
            found: None,
        }
    }

    /// What to read.
    #[must_use]
    pub fn range(&self) -> Range {
        Range::of(one(&self.key))
    }

    /// What to write, given what that read has found.
    pub fn command(&mut self, found: Option<&KeyValue>) -> Command {
        let (created, written) =
            found.map_or((0, 0), |own| (own.create_revision, own.mod_revision));
        self.found = Some(created);
        let compares = vec![
            created_at(&self.key, *self.created.get_or_insert(created)),
            written_at(&self.key, written),
        ];
        only_if(compares, self.operation.clone())
    }

    /// Whether the last read has found the key that the call is about. Then a write that missed was
    /// only overtaken by another call of the same client.
    #[must_use]
    pub fn is_same_turn(&self) -> bool {
        self.found == self.created
    }

    /// The write without its conditions, for a caller that may not read the key. If it is late, it
    /// hits a later turn.
    #[must_use]
    pub fn unconditional(&self) -> Command {
        only_if(Vec::new(), self.operation.clone())
    }
}
