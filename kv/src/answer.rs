//! The result of an applied entry, and the record of one key.

use std::fmt;

use crate::command::{Detail, Payload};
use crate::limits::MAX_FIRST_REVISION;
use crate::record::Header;
use crate::transaction::OperationAnswer;

/// A key in its current state, with its revisions (names and rules of etcd v3).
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
    /// Counts the writes since it was created; 1 when just created.
    pub version: u64,
    /// The lease that removes it when it ends; 0 if there is none.
    pub lease: i64,
}

impl KeyValue {
    /// The length of its key and value.
    pub(crate) fn bytes(&self) -> u64 {
        self.key.len() as u64 + self.value.len() as u64
    }

    /// If the value was left out, stops the key from keeping it alive.
    pub(crate) fn release_omitted_value(&mut self) {
        if self.value.is_empty() {
            self.key = self.key.detached();
        }
    }

    pub(crate) fn has_possible_numbers(&self) -> bool {
        Header::of(self, 0).has_possible_numbers()
    }

    /// Whether an import accepts its revisions and its version.
    pub fn can_be_imported(&self) -> bool {
        self.has_possible_numbers() && self.mod_revision < MAX_FIRST_REVISION
    }
}

/// Why the store refuses a request. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum StoreError {
    /// The revision is no longer known.
    Compacted {
        /// The oldest one that is.
        revision: u64,
    },
    /// The revision does not exist yet.
    Future {
        /// The newest one.
        revision: u64,
    },
    /// A key whose value or lease should be kept does not exist.
    NoSuchKey,
    /// The lease does not exist.
    NoSuchLease,
    /// There is already a lease with this id.
    LeaseExists,
    /// An import is in progress, so nothing can be written.
    Importing,
    /// An import cannot begin, since the store has keys.
    NotEmpty,
    /// This import has not begun, or another one has replaced it, or it was aborted.
    NoSuchImport,
    /// An import cannot be finished, since it has another number of keys than expected.
    IncompleteImport,
    /// The keys are being handed over, to this store or from it.
    Sealed,
    /// The keys were handed over to another store.
    Moved,
    /// This hand-over has not begun, or has ended.
    NoSuchHandOver,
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
            Self::NoSuchHandOver => {
                write!(f, "one of the ranges has no record of this key migration")
            }
        }
    }
}

impl std::error::Error for StoreError {}

/// The result of one entry, which is the same on every replica. The request decides how much it
/// contains about a key ([`crate::Detail`]).
// A new variant goes last: the hashes in saved runs and links depend on the order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Answer {
    /// The key is set.
    Put {
        /// The revision of this write.
        revision: u64,
        /// The key before the write.
        previous: Option<KeyValue>,
    },
    /// The key is gone.
    Deleted {
        /// The revision of the store afterwards: a new one if something was removed.
        revision: u64,
        /// The removed key; `None` if it did not exist.
        previous: Option<KeyValue>,
    },
    /// The key was compared, and changed if it was as expected.
    Compared {
        /// Whether the key was as expected.
        succeeded: bool,
        /// The revision of the store afterwards.
        revision: u64,
        /// The key as it is afterwards: changed on success, as found on failure.
        current: Option<KeyValue>,
    },
    /// The transaction was executed.
    Transaction {
        /// Whether its comparisons held.
        succeeded: bool,
        /// The revision of the store afterwards: a new one if something was changed.
        revision: u64,
        /// One answer for each operation that was executed.
        answers: Vec<OperationAnswer>,
    },
    /// The past before the revision that was named is gone.
    Compacted {
        /// The revision of the store.
        revision: u64,
    },
    /// The lease exists. Its time begins now.
    LeaseGranted {
        /// Its id.
        lease: i64,
        /// The revision of the store.
        revision: u64,
    },
    /// The leases have ended, and their keys are removed.
    LeasesRevoked {
        /// How many of them existed.
        count: u64,
        /// The revision of the store afterwards: a new one if a key was removed.
        revision: u64,
    },
    /// The request was refused.
    Refused(StoreError),
    /// The session is open.
    SessionOpened {
        /// Its id: the log index of the entry that opened it.
        session: u64,
    },
    /// The session is closed.
    SessionClosed,
    /// There is no such session: it was never opened, was closed, or was displaced by newer ones.
    /// Nothing was done. Whether an earlier try of the same request was executed is no longer
    /// known.
    UnknownSession,
    /// The sequence is not above the newest one that was answered, and its answer is no longer
    /// kept. Nothing was done this time.
    StaleSequence {
        /// The newest sequence of the session.
        last: u64,
    },
    /// This build cannot read the entry. Nothing was done, but another build may do something, so a
    /// server must stop here.
    Malformed,
    /// The step of an import is done, or the last one of a hand-over.
    Imported {
        /// The revision of the store afterwards.
        revision: u64,
        /// Whether this entry has replaced all keys and leases of the store.
        replaced: bool,
    },
    /// The step of a hand-over is done, and more follow.
    Staged {
        /// How many of its keys the store has.
        keys: u64,
    },
}

impl Answer {
    /// The answer, with no more detail than requested. A transaction says for each operation what it
    /// returns.
    pub(crate) fn with(mut self, detail: Detail) -> Answer {
        if detail == Detail::Revisions
            && let Some(item) = self.item_mut()
        {
            item.value = Payload::default();
        }
        self
    }

    /// A copy for a session, which holds no value that [`value_bytes`](Self::value_bytes) omits.
    pub(crate) fn retained(&self) -> Answer {
        let mut copy = self.clone();
        if let Answer::Transaction { answers, .. } = &mut copy {
            answers
                .iter_mut()
                .for_each(OperationAnswer::release_omitted_values);
        } else if let Some(item) = copy.item_mut() {
            item.release_omitted_value();
        }
        copy
    }

    /// Length of the value in it, or of all keys and values that a transaction returns.
    pub fn value_bytes(&self) -> u64 {
        match self {
            Answer::Put { previous: item, .. }
            | Answer::Deleted { previous: item, .. }
            | Answer::Compared { current: item, .. } => {
                item.as_ref().map_or(0, |item| item.value.len() as u64)
            }
            Answer::Transaction { answers, .. } => answers.iter().map(OperationAnswer::bytes).sum(),
            _ => 0,
        }
    }

    fn item_mut(&mut self) -> Option<&mut KeyValue> {
        match self {
            Answer::Put { previous: item, .. }
            | Answer::Deleted { previous: item, .. }
            | Answer::Compared { current: item, .. } => item.as_mut(),
            _ => None,
        }
    }
}
