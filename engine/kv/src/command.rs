//! The payload of a log entry: a command and an optional session tag.
//!
//! Input is untrusted. [`Command::validate`] reports violated limits, and
//! [`Request::decode`](crate::Request::decode) rejects anything above the maximum limits.

use std::fmt;

use crate::import::ImportStep;
use crate::labels;
use crate::lease_checkpoint::LeaseCheckpoint;
use crate::lease_log::{LeaseStep, SharedLease};
use crate::limits::{
    Limits, MAX_ALL_OPERATIONS, MAX_KEY_BYTES, MAX_LARGE_VALUE_BYTES, MAX_LEASE_SECONDS,
    MAX_OPERATIONS, MAX_TRANSACTION_BYTES,
};
use crate::migration::MigrationStep;
pub use crate::payload::Payload;
use crate::range::{Keys, Range};
use crate::transaction::{Operation, Transaction};

/// [`Request::describe`] truncates keys and values to this many characters.
const MAX_DISPLAY_CHARS: usize = 24;

/// [`Request::describe`] lists this many operations of a transaction.
const MAX_DISPLAY_OPERATIONS: usize = 3;

/// The precondition of a compare-and-set.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Expect {
    /// The key must not exist.
    Absent,
    /// The key must exist and hold exactly this value.
    Value(Payload),
    /// The key's mod revision must be this; 0 means the key must not exist.
    Revision(u64),
}

/// An operation on the store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Command {
    /// Set a key, whether or not it exists. Always a new revision, even for an equal value.
    Put {
        /// The key to set.
        key: Payload,
        /// Its new value.
        value: Payload,
    },
    /// Remove a key. Not a new revision when there is nothing to remove.
    Delete {
        /// The key to remove.
        key: Payload,
    },
    /// Set or remove a key if it is as expected, otherwise change nothing.
    CompareAndSet {
        /// The key to compare and update.
        key: Payload,
        /// The precondition.
        expect: Expect,
        /// The new value; `None` removes the key.
        value: Option<Payload>,
    },
    /// Open a session. The store chooses its [ID](crate::SessionInfo::id).
    OpenSession,
    /// Close a session and drop its cached result.
    CloseSession {
        /// The session to close.
        session: u64,
    },
    /// Compare keys, then read and change some, all at one revision.
    Transaction(Transaction),
    /// Discard the history before a revision.
    Compact {
        /// The oldest revision that can still be read afterwards.
        revision: u64,
    },
    /// Grant a lease.
    GrantLease {
        /// Its ID; 0 lets the store choose one.
        lease: i64,
        /// Its TTL.
        seconds: u64,
    },
    /// Revoke leases, on request or on expiry, and delete their keys.
    RevokeLeases {
        /// The leases. Those that do not exist are ignored.
        leases: Vec<i64>,
    },
    /// Compare-and-set the [settings](crate::Store::settings). Returns [`crate::CommandResult::Compared`]
    /// without a key.
    SetSettings {
        /// The expected settings revision.
        expect: u64,
        /// The new settings.
        value: Payload,
    },
    /// Run one step of an import.
    Import {
        /// A nonzero import ID, chosen by the client.
        id: u64,
        /// The step.
        step: ImportStep,
    },
    /// Run one step of a key migration.
    #[cfg_attr(feature = "serde", serde(rename = "HandOver"))]
    Migration {
        /// The migration ID. IDs increase.
        id: u64,
        /// The step.
        step: MigrationStep,
    },
    /// Renew or end leases that a key migration has copied to other stores.
    SharedLeases {
        /// The operation.
        step: LeaseStep,
        /// The leases.
        leases: Vec<SharedLease>,
    },
}

/// Marks a request as number `sequence` of a session, so that a retry is not executed again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SessionTag {
    /// The ID from [`crate::CommandResult::SessionOpened`].
    pub session: u64,
    /// Starts at 1 and must increase. Gaps are allowed.
    pub sequence: u64,
}

/// How much a result tells about the affected key. The session caches that result for retries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Detail {
    /// Key, value and revisions. The request evicts no cached results, so their total size is
    /// unbounded. Request formats 1 and 2 imply this.
    #[default]
    Unbounded,
    /// Key, value and revisions. The request evicts cached results beyond
    /// [`crate::MAX_SESSION_CACHE_BYTES`].
    Value,
    /// Key and revisions. The value is left empty.
    Revisions,
}

/// The content of one log entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Request {
    /// Without a session the request is executed each time it appears in the log: at least once.
    pub session: Option<SessionTag>,
    /// What to do.
    pub command: Command,
}

/// Why a command is invalid. The messages quote the default [`Limits`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandError {
    /// The key has no bytes.
    EmptyKey,
    /// The key is longer than [`MAX_KEY_BYTES`].
    KeyTooLong {
        /// The actual length.
        bytes: usize,
    },
    /// A value, new or expected, is longer than [`MAX_LARGE_VALUE_BYTES`].
    ValueTooLong {
        /// The actual length.
        bytes: usize,
    },
    /// A transaction has more than [`MAX_OPERATIONS`] comparisons or operations in a branch, or more
    /// than [`MAX_ALL_OPERATIONS`] in all.
    TooManyOperations,
    /// A transaction has more than [`MAX_TRANSACTION_BYTES`] of keys and values.
    TransactionTooLong {
        /// The actual size.
        bytes: usize,
    },
    /// A transaction could put a key and also put or delete it again.
    KeyChangedTwice,
    /// The TTL is not between 1 and [`MAX_LEASE_SECONDS`] seconds.
    BadLeaseTime,
}

impl fmt::Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::EmptyKey => write!(f, "the key is empty"),
            Self::KeyTooLong { bytes } => {
                write!(f, "the key has {bytes} bytes, the limit is {MAX_KEY_BYTES}")
            }
            Self::ValueTooLong { bytes } => {
                write!(
                    f,
                    "the value has {bytes} bytes, the limit is {MAX_LARGE_VALUE_BYTES}"
                )
            }
            Self::TooManyOperations => write!(
                f,
                "a transaction can have at most {MAX_OPERATIONS} comparisons and {MAX_OPERATIONS} \
                 operations per branch, and {MAX_ALL_OPERATIONS} in total including nested \
                 transactions"
            ),
            Self::TransactionTooLong { bytes } => write!(
                f,
                "the transaction has {bytes} bytes of keys and values, the limit is \
                 {MAX_TRANSACTION_BYTES}"
            ),
            Self::KeyChangedTwice => write!(f, "a transaction can change a key only once"),
            Self::BadLeaseTime => {
                write!(f, "the lease TTL must be 1 to {MAX_LEASE_SECONDS} seconds")
            }
        }
    }
}

impl std::error::Error for CommandError {}

impl Command {
    /// A [`Command::Put`] that copies its arguments.
    pub fn put(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Self {
        Self::Put {
            key: key.as_ref().into(),
            value: value.as_ref().into(),
        }
    }

    /// A [`Command::Delete`] that copies its argument.
    pub fn delete(key: impl AsRef<[u8]>) -> Self {
        Self::Delete {
            key: key.as_ref().into(),
        }
    }

    /// A command that changes nothing. In a session it uses up a sequence number, so that a delayed
    /// write with the same number is not executed.
    ///
    /// It is a step of a migration that cannot exist, so its result is
    /// [`crate::StoreError::NoSuchMigration`].
    pub fn void() -> Self {
        // Migration IDs start at 1.
        let step = MigrationStep::Receive { parts: Vec::new() };
        Self::Migration { id: 0, step }
    }

    /// Checks the command against the default limits, before the host proposes it. Import chunks
    /// have further rules, which only [`Request::decode`] checks.
    pub fn validate(&self) -> Result<(), CommandError> {
        self.validate_within(Limits::DEFAULT)
    }

    /// Like [`Command::validate`], with custom limits.
    pub fn validate_within(&self, limits: Limits) -> Result<(), CommandError> {
        let fits = |value: &[u8]| check_value(value, limits);
        match self {
            Self::Put { key, value } => {
                check_key(key)?;
                fits(value)
            }
            Self::Delete { key } => check_key(key),
            Self::CompareAndSet { key, expect, value } => {
                check_key(key)?;
                if let Expect::Value(expected) = expect {
                    fits(expected)?;
                }
                value.as_deref().map_or(Ok(()), fits)
            }
            Self::Transaction(transaction) => transaction.validate_within(limits),
            // Custom limits do not apply to the settings.
            Self::SetSettings { value, .. } => check_value(value, Limits::DEFAULT),
            Self::GrantLease { seconds, .. } if !(1..=MAX_LEASE_SECONDS).contains(seconds) => {
                Err(CommandError::BadLeaseTime)
            }
            Self::OpenSession
            | Self::CloseSession { .. }
            | Self::Compact { .. }
            | Self::GrantLease { .. }
            | Self::RevokeLeases { .. }
            | Self::Import { .. }
            | Self::SharedLeases { .. }
            | Self::Migration { .. } => Ok(()),
        }
    }

    /// Whether its values and operations are within [`Limits::DEFAULT`].
    pub(crate) fn is_within_default_limits(&self) -> bool {
        // Only errors about size count here, so skip a transaction's search for duplicate keys.
        let checked = match self {
            Self::Transaction(transaction) => transaction.check_size(Limits::DEFAULT),
            _ => self.validate(),
        };
        !matches!(
            checked,
            Err(CommandError::ValueTooLong { .. }
                | CommandError::TransactionTooLong { .. }
                | CommandError::TooManyOperations)
        )
    }

    /// Length of the longest key that it reads or changes; 0 for a command that is not about keys.
    pub(crate) fn longest_key(&self) -> usize {
        match self {
            Self::Put { key, .. } | Self::Delete { key } | Self::CompareAndSet { key, .. } => {
                key.len()
            }
            Self::Transaction(transaction) => transaction.longest_key(),
            _ => 0,
        }
    }
}

impl From<Command> for Request {
    /// A request without a session.
    fn from(command: Command) -> Self {
        Self {
            session: None,
            command,
        }
    }
}

impl Request {
    /// Request number `sequence` of `session`.
    pub fn tagged(session: u64, sequence: u64, command: Command) -> Self {
        Self {
            session: Some(SessionTag { session, sequence }),
            command,
        }
    }

    /// A one-line summary, such as `put x=1`. Keys and values are truncated to 24 characters, and
    /// the session is omitted.
    pub fn describe(&self) -> String {
        match &self.command {
            Command::Put { key, value } => {
                format!("put {}={}", display_bytes(key), display_bytes(value))
            }
            Command::Delete { key } => format!("delete {}", display_bytes(key)),
            Command::CompareAndSet { key, expect, value } => {
                let expected = match expect {
                    Expect::Absent | Expect::Revision(0) => "absent".to_owned(),
                    Expect::Value(bytes) => format!("={}", display_bytes(bytes)),
                    Expect::Revision(revision) => format!("revision {revision}"),
                };
                match value {
                    Some(value) => {
                        format!(
                            "put {}={} if {expected}",
                            display_bytes(key),
                            display_bytes(value)
                        )
                    }
                    None => format!("delete {} if {expected}", display_bytes(key)),
                }
            }
            Command::OpenSession => "open session".to_owned(),
            Command::CloseSession { session } => format!("close session {session}"),
            Command::Transaction(transaction) => describe_transaction(transaction),
            Command::Compact { revision } => format!("compact at revision {revision}"),
            Command::GrantLease { lease: 0, seconds } => format!("grant a lease of {seconds} s"),
            Command::GrantLease { lease, seconds } => {
                format!("grant lease {lease} of {seconds} s")
            }
            Command::RevokeLeases { leases } => match &leases[..] {
                // This is no real revocation: a leader encodes its checkpoints of lease deadlines
                // as this command, and the store ignores them.
                _ if LeaseCheckpoint::payload(self).is_some() => "lease TTLs".to_owned(),
                [only] => format!("revoke lease {only}"),
                more => format!("revoke {} leases", more.len()),
            },
            // Settings contain secrets, so the value is not shown.
            Command::SetSettings { .. } => labels::CHANGE_SETTINGS.to_owned(),
            Command::Import { .. } => "restore a backup".to_owned(),
            Command::Migration { step, .. } => String::from(match step {
                MigrationStep::Seal { .. } => labels::SEAL_KEYS,
                MigrationStep::Receive { .. } => labels::AWAIT_KEYS,
                MigrationStep::Add { .. } => labels::COPY_KEYS,
                MigrationStep::Activate { .. } => labels::SERVE_KEYS,
                MigrationStep::Drop { .. } => labels::DROP_KEYS,
                MigrationStep::Recover { .. } => "recover a range",
            }),
            Command::SharedLeases { .. } => "update shared leases".to_owned(),
        }
    }
}

/// The keys and intervals that a command names. Keys that it affects only indirectly, such as those
/// of a revoked lease, are not included.
#[must_use]
pub fn keys_of(command: &Command) -> Vec<Keys> {
    match command {
        Command::Put { key, .. } | Command::Delete { key } | Command::CompareAndSet { key, .. } => {
            vec![Keys::One(key.clone())]
        }
        Command::Transaction(transaction) => keys_in(transaction),
        Command::Import {
            step: ImportStep::Add { items, .. },
            ..
        } => Vec::from_iter(items.iter().map(|item| Keys::One(item.key.clone()))),
        _ => Vec::new(),
    }
}

fn keys_in(transaction: &Transaction) -> Vec<Keys> {
    let compared = transaction.compares.iter();
    let mut all: Vec<Keys> = compared.map(|compare| compare.keys.clone()).collect();
    for operation in transaction.success.iter().chain(&transaction.failure) {
        match operation {
            Operation::Range(Range { keys, .. }) | Operation::Delete { keys, .. } => {
                all.push(keys.clone())
            }
            Operation::Put(put) => all.push(Keys::One(put.key.clone())),
            Operation::Transaction(inner) => all.extend(keys_in(inner)),
        }
    }
    all
}

/// Summarizes the first operations of the success branch, and counts the rest.
fn describe_transaction(transaction: &Transaction) -> String {
    let Transaction {
        compares, success, ..
    } = transaction;
    // Without comparisons, the failure branch is validated and authorized, but never executed.
    if compares.is_empty() && success.is_empty() && !transaction.failure.is_empty() {
        return "permission check".to_owned();
    }
    let mut parts: Vec<String> = success
        .iter()
        .take(MAX_DISPLAY_OPERATIONS)
        .map(describe_operation)
        .collect();
    match success.len().checked_sub(MAX_DISPLAY_OPERATIONS) {
        None | Some(0) => {}
        Some(more) => parts.push(format!("{more} more")),
    }
    if parts.is_empty() {
        parts.push("nothing".to_owned());
    }
    let text = parts.join(", ");
    match compares.len() {
        0 => text,
        1 => format!("{text} if 1 comparison holds"),
        count => format!("{text} if {count} comparisons hold"),
    }
}

fn describe_operation(operation: &Operation) -> String {
    match operation {
        Operation::Range(range) => format!("get {}", range.keys),
        Operation::Put(put) => match &put.value {
            Some(value) => format!("put {}={}", display_bytes(&put.key), display_bytes(value)),
            None => format!("put {} as it is", display_bytes(&put.key)),
        },
        Operation::Delete { keys, .. } => format!("delete {keys}"),
        Operation::Transaction(_) => "a transaction inside".to_owned(),
    }
}

pub(crate) fn check_key(key: &[u8]) -> Result<(), CommandError> {
    match key.len() {
        0 => Err(CommandError::EmptyKey),
        bytes if bytes > MAX_KEY_BYTES => Err(CommandError::KeyTooLong { bytes }),
        _ => Ok(()),
    }
}

pub(crate) fn check_value(value: &[u8], limits: Limits) -> Result<(), CommandError> {
    match value.len() {
        bytes if bytes > limits.value_bytes => Err(CommandError::ValueTooLong { bytes }),
        _ => Ok(()),
    }
}

/// Formats bytes as truncated text. Unprintable characters become U+FFFD.
pub(crate) fn display_bytes(bytes: &[u8]) -> String {
    // A character takes at most four bytes. One extra character reveals whether the text is
    // truncated.
    let head = &bytes[..bytes.len().min(4 * (MAX_DISPLAY_CHARS + 1))];
    let text = String::from_utf8_lossy(head);
    let printable = |c: char| {
        if c.is_control() {
            char::REPLACEMENT_CHARACTER
        } else {
            c
        }
    };
    if text.chars().nth(MAX_DISPLAY_CHARS).is_none() {
        return text.chars().map(printable).collect();
    }
    text.chars()
        .take(MAX_DISPLAY_CHARS - 1)
        .map(printable)
        .chain(['…'])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn describe_is_short_and_readable() {
        let line = |command: Command| Request::from(command).describe();
        assert_eq!(line(Command::put("x", "1")), "put x=1");
        assert_eq!(line(Command::delete("x")), "delete x");
        assert_eq!(line(Command::OpenSession), "open session");
        assert_eq!(
            line(Command::CloseSession { session: 7 }),
            "close session 7"
        );
        let cas = |expect, value: Option<&[u8]>| {
            let key = b"x".as_slice().into();
            line(Command::CompareAndSet {
                key,
                expect,
                value: value.map(Into::into),
            })
        };
        assert_eq!(cas(Expect::Absent, Some(b"1")), "put x=1 if absent");
        assert_eq!(cas(Expect::Revision(0), Some(b"1")), "put x=1 if absent");
        assert_eq!(cas(Expect::Revision(4), None), "delete x if revision 4");
        assert_eq!(
            cas(Expect::Value(b"0".as_slice().into()), Some(b"1")),
            "put x=1 if =0"
        );
    }

    #[test]
    fn describe_truncates_and_escapes() {
        assert_eq!(display_bytes(&[b'a'; 24]), "a".repeat(24));
        assert_eq!(display_bytes(&[b'a'; 25]), format!("{}…", "a".repeat(23)));
        assert_eq!(
            display_bytes("€".repeat(30).as_bytes()),
            format!("{}…", "€".repeat(23))
        );
        assert_eq!(display_bytes("😀".repeat(24).as_bytes()), "😀".repeat(24));
        assert_eq!(display_bytes(b"a\nb\xff"), "a\u{fffd}b\u{fffd}");
        assert_eq!(display_bytes(&[0xff; 5000]).chars().count(), 24);
        assert_eq!(display_bytes(b""), "");
    }

    #[test]
    fn validate_names_the_broken_limit() {
        let key = vec![b'k'; MAX_KEY_BYTES];
        let value = vec![0; MAX_LARGE_VALUE_BYTES];
        assert_eq!(Command::put(&key, &value).validate(), Ok(()));
        assert_eq!(Command::put("k", "").validate(), Ok(()));
        assert_eq!(Command::delete("").validate(), Err(CommandError::EmptyKey));
        let long_key = vec![b'k'; MAX_KEY_BYTES + 1];
        let result = Command::delete(&long_key).validate();
        assert_eq!(
            result,
            Err(CommandError::KeyTooLong {
                bytes: MAX_KEY_BYTES + 1
            })
        );
        let long: Payload = vec![0; MAX_LARGE_VALUE_BYTES + 1].into();
        let too_long = Err(CommandError::ValueTooLong {
            bytes: MAX_LARGE_VALUE_BYTES + 1,
        });
        assert_eq!(Command::put("k", &long).validate(), too_long);
        let key: Payload = b"k".as_slice().into();
        let expect = Expect::Value(long.clone());
        let by_value = Command::CompareAndSet {
            key: key.clone(),
            expect,
            value: None,
        };
        assert_eq!(by_value.validate(), too_long);
        let expect = Expect::Absent;
        assert_eq!(
            Command::CompareAndSet {
                key,
                expect,
                value: Some(long)
            }
            .validate(),
            too_long
        );
    }

    #[test]
    fn transaction_with_only_an_unreachable_branch_is_a_permission_check() {
        let mut transaction = Transaction::default();
        assert_eq!(describe_transaction(&transaction), "nothing");
        transaction.failure.push(Operation::Delete {
            keys: Keys::One(b"k".as_slice().into()),
            previous: false,
        });
        assert_eq!(describe_transaction(&transaction), "permission check");
    }
}
