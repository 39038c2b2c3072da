//! What a command does, for readers that word its label themselves.

use super::state::{LABEL_KEY_BYTES, show_bytes};
use raftwerk_kv::{Command, LeaseCheckpoint, MigrationStep, Operation, Request, Transaction};
use serde::{Deserialize, Serialize};

/// The facts about a command that its [`CommandView`](super::CommandView) lacks. It holds no value.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum CommandKind {
    /// Writes one key that is too long for a label.
    Put {
        /// The start of the key.
        key: String,
    },
    /// Deletes keys.
    Delete,
    /// Reads keys.
    Get,
    /// Has comparisons, or several operations.
    Transaction,
    /// Only checks permissions.
    Permissions,
    /// Grants or updates leases.
    Lease,
    /// Revokes leases.
    Revoke,
    /// Discards history.
    Compact,
    /// Restores a backup.
    Restore,
    /// Recovers a range.
    Recover,
    /// Was too large to decode.
    Large {
        /// Its size in KiB.
        kib: usize,
    },
    /// A kind from a newer release.
    #[serde(other)]
    Unknown,
}

impl CommandKind {
    /// Returns `None` if the command's short form or description is label enough.
    #[must_use]
    pub fn of(request: &Request) -> Option<CommandKind> {
        Some(match &request.command {
            Command::Put { key, .. }
            | Command::CompareAndSet {
                key,
                value: Some(_),
                ..
            } => {
                return CommandKind::of_put(key);
            }
            Command::CompareAndSet { value: None, .. } => CommandKind::Delete,
            Command::Transaction(transaction) => return CommandKind::of_transaction(transaction),
            Command::Compact { .. } => CommandKind::Compact,
            Command::RevokeLeases { .. } if LeaseCheckpoint::payload(request).is_none() => {
                CommandKind::Revoke
            }
            Command::GrantLease { .. }
            | Command::RevokeLeases { .. }
            | Command::SharedLeases { .. } => CommandKind::Lease,
            Command::Import { .. } => CommandKind::Restore,
            Command::Migration {
                step: MigrationStep::Recover { .. },
                ..
            } => CommandKind::Recover,
            Command::Delete { .. }
            | Command::OpenSession
            | Command::CloseSession { .. }
            | Command::SetSettings { .. }
            | Command::Migration { .. } => return None,
        })
    }

    /// The memory of a boxed kind.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            CommandKind::Put { key } => size_of::<CommandKind>() + key.len(),
            _ => size_of::<CommandKind>(),
        }
    }

    fn of_put(key: &[u8]) -> Option<CommandKind> {
        (key.len() > LABEL_KEY_BYTES).then(|| CommandKind::Put {
            key: show_bytes(key),
        })
    }

    fn of_transaction(transaction: &Transaction) -> Option<CommandKind> {
        Some(match &transaction.success[..] {
            _ if !transaction.compares.is_empty() => CommandKind::Transaction,
            [] if !transaction.failure.is_empty() => CommandKind::Permissions,
            [Operation::Put(put)] => return CommandKind::of_put(&put.key),
            [Operation::Range(_)] => CommandKind::Get,
            [Operation::Delete { .. }] => CommandKind::Delete,
            _ => CommandKind::Transaction,
        })
    }
}
