//! Summaries of log entries without their values.
//!
//! The values are removed from the command before it is described, so no wording can reveal one.

use super::state::MAX_DECODED_BYTES;
use super::{CommandView, EntryView};
use raftwerk_core::{Entry, EntryBody};
use raftwerk_kv::{
    Command, Compare, Expect, ImportStep, MigrationStep, Operation, Payload, Put, Request, Target,
    Transaction,
};
use serde::{Deserialize, Serialize};

/// What replaces a value.
pub const HIDDEN: &str = "…";

/// The `text` and `command` of an [`EntryView`], with keys but without values.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RedactedSummary {
    /// A short description, such as `put x=…`.
    pub text: String,
    /// The short form of a simple command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<CommandView>,
}

impl From<&Entry> for RedactedSummary {
    fn from(entry: &Entry) -> RedactedSummary {
        if let EntryBody::Command(bytes) = &entry.body
            && bytes.len() <= MAX_DECODED_BYTES
            && let Ok(mut request) = Request::decode(bytes)
        {
            replace_values(&mut request.command, hide);
            return RedactedSummary {
                text: request.describe(),
                command: CommandView::of(&request.command),
            };
        }
        // The entry is not a command, or the view does not decode it.
        let EntryView { text, command, .. } = EntryView::abbreviated(entry);
        RedactedSummary { text, command }
    }
}

/// Passes each value to `replace`, and removes the items that an import or a migration copies.
/// The patterns have no `..`, so that a new command or field does not compile until it is listed.
pub(super) fn replace_values(command: &mut Command, replace: fn(&mut Payload)) {
    match command {
        Command::Put { key: _, value } | Command::SetSettings { expect: _, value } => {
            replace(value)
        }
        Command::CompareAndSet {
            key: _,
            expect,
            value,
        } => {
            value.iter_mut().for_each(replace);
            match expect {
                Expect::Value(value) => replace(value),
                Expect::Absent | Expect::Revision(_) => {}
            }
        }
        Command::Transaction(transaction) => replace_in_transaction(transaction, replace),
        Command::Import { id: _, step } => match step {
            ImportStep::Add { leases: _, items } => items.clear(),
            ImportStep::Begin
            | ImportStep::Abort
            | ImportStep::Finish {
                keys: _,
                revision: _,
            } => {}
        },
        Command::Migration { id: _, step } => match step {
            MigrationStep::Add { leases: _, items } => items.clear(),
            MigrationStep::Seal {
                parts: _,
                retires_source: _,
                source_anchor: _,
            }
            | MigrationStep::Receive { parts: _ }
            | MigrationStep::Activate { revision: _ }
            | MigrationStep::Drop { fence: _ }
            | MigrationStep::Recover { moved_away: _ } => {}
        },
        Command::Delete { key: _ }
        | Command::OpenSession
        | Command::CloseSession { session: _ }
        | Command::Compact { revision: _ }
        | Command::GrantLease {
            lease: _,
            seconds: _,
        }
        | Command::RevokeLeases { leases: _ }
        | Command::SharedLeases { step: _, leases: _ } => {}
    }
}

fn replace_in_transaction(transaction: &mut Transaction, replace: fn(&mut Payload)) {
    let Transaction {
        compares,
        success,
        failure,
    } = transaction;
    for Compare {
        keys: _,
        relation: _,
        target,
    } in compares
    {
        match target {
            Target::Value(value) => replace(value),
            Target::Version(_)
            | Target::CreateRevision(_)
            | Target::ModRevision(_)
            | Target::Lease(_) => {}
        }
    }
    for operation in success.iter_mut().chain(failure) {
        match operation {
            Operation::Put(Put {
                key: _,
                value,
                lease: _,
                previous: _,
            }) => value.iter_mut().for_each(replace),
            Operation::Transaction(inner) => replace_in_transaction(inner, replace),
            Operation::Range(_)
            | Operation::Delete {
                keys: _,
                previous: _,
            } => {}
        }
    }
}

fn hide(value: &mut Payload) {
    *value = HIDDEN.as_bytes().into();
}
