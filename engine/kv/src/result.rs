//! Command results, store errors and key-value pairs.

use std::fmt;

use crate::command::{Detail, Payload};
use crate::limits::MAX_FIRST_REVISION;
use crate::record::{Header, UNKNOWN_POSITION};
use crate::transaction::OperationResult;

/// A key-value pair with its revisions, as in etcd v3.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct KeyValue {
    /// The key.
    pub key: Payload,
    /// Its value.
    pub value: Payload,
    /// The revision that created it, after its last delete if there was one.
    pub create_revision: u64,
    /// The revision that last changed it.
    pub mod_revision: u64,
    /// The number of writes since the key was created, starting at 1.
    pub version: u64,
    /// The attached lease, or 0.
    pub lease: i64,
}

impl KeyValue {
    /// The length of its key and value.
    pub(crate) fn bytes(&self) -> u64 {
        self.key.len() as u64 + self.value.len() as u64
    }

    /// A key from the store shares its allocation with its value. If the value was omitted, this
    /// copies the key, so that the shared allocation can be freed.
    pub(crate) fn release_omitted_value(&mut self) {
        if self.value.is_empty() {
            self.key = self.key.detached();
        }
    }

    pub(crate) fn has_valid_revisions(&self) -> bool {
        Header::of(self, UNKNOWN_POSITION).has_valid_revisions()
    }

    /// Whether an import accepts this key: its revisions and version must be consistent, and low
    /// enough for the store to continue above them.
    pub fn can_be_imported(&self) -> bool {
        self.has_valid_revisions() && self.mod_revision < MAX_FIRST_REVISION
    }
}

/// Why the store rejected a request. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum StoreError {
    /// The revision has been compacted.
    Compacted {
        /// The oldest available revision.
        revision: u64,
    },
    /// The revision does not exist yet.
    Future {
        /// The current revision.
        revision: u64,
    },
    /// A key whose value or lease should be kept does not exist.
    NoSuchKey,
    /// The lease does not exist.
    NoSuchLease,
    /// There is already a lease with this ID.
    LeaseExists,
    /// An import is in progress, so no key can be written and no lease granted.
    Importing,
    /// The store has keys that prevent an import or migration from starting.
    NotEmpty,
    /// The import never started, was superseded, or was aborted.
    NoSuchImport,
    /// The import cannot finish, because the number of staged keys is not the expected one.
    IncompleteImport,
    /// The keys or leases are migrating to or from this store.
    Sealed,
    /// The keys have migrated to another store.
    Moved,
    /// This migration has not begun, or has ended.
    #[cfg_attr(feature = "serde", serde(rename = "NoSuchHandOver"))]
    NoSuchMigration,
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Compacted { revision } => write!(
                f,
                "the revision has been compacted; the oldest available revision is {revision}"
            ),
            Self::Future { revision } => {
                write!(
                    f,
                    "the revision is in the future; the current revision is {revision}"
                )
            }
            Self::NoSuchKey => write!(
                f,
                "cannot keep the value or lease of a key that does not exist"
            ),
            Self::NoSuchLease => write!(f, "there is no such lease"),
            Self::LeaseExists => write!(f, "a lease with this id already exists"),
            Self::Importing => write!(f, "a backup is being restored"),
            Self::NotEmpty => write!(f, "the store is not empty"),
            Self::NoSuchImport => write!(
                f,
                "the restore was aborted or superseded by another restore"
            ),
            Self::IncompleteImport => write!(
                f,
                "the restore is incomplete: parts of the backup are missing"
            ),
            Self::Sealed => write!(f, "the keys are being handed over to another range"),
            Self::Moved => write!(f, "the keys were handed over to another range"),
            Self::NoSuchMigration => {
                write!(f, "one of the ranges has no record of this key migration")
            }
        }
    }
}

impl std::error::Error for StoreError {}

/// The result of applying one entry, identical on every replica. The request's [`crate::Detail`]
/// determines whether it includes values.
// A new variant goes last: the hashes in saved runs and links depend on the order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum CommandResult {
    /// The key is set.
    Put {
        /// The revision of this write.
        revision: u64,
        /// The key before the write.
        previous: Option<KeyValue>,
    },
    /// The key is gone.
    Deleted {
        /// The store revision afterwards. It advances only if the key existed.
        revision: u64,
        /// The removed key; `None` if it did not exist.
        previous: Option<KeyValue>,
    },
    /// The result of a compare-and-set.
    Compared {
        /// Whether the key was as expected.
        succeeded: bool,
        /// The revision of the store afterwards.
        revision: u64,
        /// The key's state afterwards, whether or not the comparison succeeded.
        current: Option<KeyValue>,
    },
    /// The transaction was executed.
    Transaction {
        /// Whether its comparisons held.
        succeeded: bool,
        /// The store revision afterwards. It advances only if a key changed.
        revision: u64,
        /// One result per executed operation.
        results: Vec<OperationResult>,
    },
    /// The history before the requested revision was discarded.
    Compacted {
        /// The revision of the store.
        revision: u64,
    },
    /// The lease was granted, and its TTL starts now.
    LeaseGranted {
        /// Its ID.
        lease: i64,
        /// The revision of the store.
        revision: u64,
    },
    /// The leases have ended, and their keys are removed.
    LeasesRevoked {
        /// How many of them existed.
        count: u64,
        /// The store revision afterwards. It advances only if a key was deleted.
        revision: u64,
    },
    /// The request was rejected.
    #[cfg_attr(feature = "serde", serde(rename = "Refused"))]
    Rejected(StoreError),
    /// The session is open.
    SessionOpened {
        /// The session ID.
        session: u64,
    },
    /// The session is closed.
    SessionClosed,
    /// The session was never opened, was closed, or was evicted. The request had no effect, but an
    /// earlier attempt may have been executed.
    UnknownSession,
    /// The sequence number was already used, and its result is no longer cached. This attempt had
    /// no effect.
    StaleSequence {
        /// The newest sequence of the session.
        last: u64,
    },
    /// This build cannot decode the entry and ignored it. A newer build might execute it, so the
    /// server must halt to avoid diverging.
    Malformed,
    /// An import step, or the final step of a migration, succeeded.
    Imported {
        /// The revision of the store afterwards.
        revision: u64,
        /// Whether this entry has replaced all keys and leases of the store.
        replaced: bool,
    },
    /// A migration step succeeded, and the migration is still in progress.
    Staged {
        /// The number of keys that this store has set aside or received for the migration so far.
        keys: u64,
    },
}

impl CommandResult {
    /// Empties the returned value unless `detail` asks for it. A transaction's result is unchanged,
    /// because each of its operations says what to return.
    pub(crate) fn with_detail(mut self, detail: Detail) -> CommandResult {
        if detail == Detail::Revisions
            && let Some(item) = self.item_mut()
        {
            item.value = Payload::default();
        }
        self
    }

    /// A copy for the session cache, in which each key without a value has its own allocation.
    ///
    /// A key from the store shares its allocation with its value. A cached key would therefore keep
    /// the omitted value in memory, where [`value_bytes`](Self::value_bytes) does not count it.
    pub(crate) fn copy_for_cache(&self) -> CommandResult {
        let mut copy = self.clone();
        if let CommandResult::Transaction { results, .. } = &mut copy {
            results
                .iter_mut()
                .for_each(OperationResult::release_omitted_values);
        } else if let Some(item) = copy.item_mut() {
            item.release_omitted_value();
        }
        copy
    }

    /// The size of the returned value, or of all keys and values that a transaction returns.
    pub fn value_bytes(&self) -> u64 {
        match self {
            CommandResult::Put { previous: item, .. }
            | CommandResult::Deleted { previous: item, .. }
            | CommandResult::Compared { current: item, .. } => {
                item.as_ref().map_or(0, |item| item.value.len() as u64)
            }
            CommandResult::Transaction { results, .. } => {
                results.iter().map(OperationResult::bytes).sum()
            }
            _ => 0,
        }
    }

    fn item_mut(&mut self) -> Option<&mut KeyValue> {
        match self {
            CommandResult::Put { previous: item, .. }
            | CommandResult::Deleted { previous: item, .. }
            | CommandResult::Compared { current: item, .. } => item.as_mut(),
            _ => None,
        }
    }
}
