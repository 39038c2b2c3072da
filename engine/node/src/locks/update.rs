//! Unlock, resign and proclaim. The writes are conditional, so a delayed one cannot affect a later
//! acquisition.

use super::{created_at, delete, only_if, single_key, written_at};
use raftwerk_kv::{Command, KeyValue, Operation, Payload, Put, Range};

/// One unlock, resign or proclaim call.
///
/// The driver reads [`range`](Self::range) linearizably and executes [`command`](Self::command). If
/// the comparisons fail, it retries while [`Self::is_same_acquisition`].
#[derive(Clone, Debug)]
pub struct KeyUpdate {
    key: Payload,
    operation: Operation,
    /// Identifies the acquisition of the lock that this call may change. If `None`, the first read
    /// sets it.
    expected_create_revision: Option<u64>,
    /// The create revision seen by the last read.
    observed_create_revision: Option<u64>,
}

impl KeyUpdate {
    /// Deletes the key as it exists when the call starts.
    #[must_use]
    pub fn unlock(key: &[u8]) -> KeyUpdate {
        KeyUpdate::new(key, None, delete(key))
    }

    /// Gives up leadership in an election: deletes the key, if it was created at this revision.
    #[must_use]
    pub fn resign(key: &[u8], created: u64) -> KeyUpdate {
        KeyUpdate::new(key, Some(created), delete(key))
    }

    /// Publishes a new value as an election's leader: updates the key, if it was created at this
    /// revision.
    #[must_use]
    pub fn proclaim(key: &[u8], created: u64, lease: i64, value: &[u8]) -> KeyUpdate {
        let put = Put {
            lease: Some(lease),
            ..Put::new(key, value)
        };
        KeyUpdate::new(key, Some(created), Operation::Put(put))
    }

    fn new(key: &[u8], expected_create_revision: Option<u64>, operation: Operation) -> KeyUpdate {
        KeyUpdate {
            key: key.into(),
            operation,
            expected_create_revision,
            observed_create_revision: None,
        }
    }

    /// The read that precedes the write.
    #[must_use]
    pub fn range(&self) -> Range {
        Range::of(single_key(&self.key))
    }

    /// The conditional write, given the lock's key as the read found it. The write takes effect
    /// only if the key belongs to the expected acquisition of the lock, and is unchanged since the
    /// read.
    pub fn command(&mut self, current: Option<&KeyValue>) -> Command {
        // A missing key compares as revision 0.
        let (create_revision, mod_revision) =
            current.map_or((0, 0), |item| (item.create_revision, item.mod_revision));
        self.observed_create_revision = Some(create_revision);
        // An unlock names no create revision, so it targets whichever key its first read finds.
        let expected_create_revision =
            *self.expected_create_revision.get_or_insert(create_revision);
        let compares = vec![
            created_at(&self.key, expected_create_revision),
            written_at(&self.key, mod_revision),
        ];
        only_if(compares, self.operation.clone())
    }

    /// Whether the last read found the key with the expected create revision. If so, a failed write
    /// only raced with another call from the same client, and can be retried.
    #[must_use]
    pub fn is_same_acquisition(&self) -> bool {
        self.observed_create_revision == self.expected_create_revision
    }

    /// The write without conditions, for a caller that may not read the key. If delayed, it can
    /// affect a later acquisition.
    #[must_use]
    pub fn unconditional(&self) -> Command {
        only_if(Vec::new(), self.operation.clone())
    }
}
