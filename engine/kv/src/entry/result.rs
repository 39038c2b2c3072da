//! The binary encoding of command results and key-value pairs.

use super::transaction::{read_operation_results, write_operation_results};
use super::{read_key, read_value};
use crate::codec::{DecodeError, Reader, Sink};
use crate::leases::NO_LEASE;
use crate::limits::Limits;
use crate::result::{CommandResult, KeyValue, StoreError};

/// How key records are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyFormat {
    /// The original format, used until the first request of version 4. It has no leases and none of
    /// the later result types.
    WithoutLeases,
    /// With leases.
    WithLeases,
    /// With leases but without values. The digest already covers the entry that wrote each value.
    Digest,
}

impl CommandResult {
    /// Encodes a result, for a leader that returns it to a forwarding node.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(64);
        write_result(&mut out, self, KeyFormat::WithLeases);
        out
    }

    /// Decodes the output of [`CommandResult::encode`].
    ///
    /// # Errors
    ///
    /// The bytes are not a valid result.
    pub fn decode(bytes: &[u8]) -> Result<CommandResult, DecodeError> {
        let mut from = Reader::new(bytes);
        let result = read_result(&mut from, KeyFormat::WithLeases)?;
        from.end().map(|()| result)
    }
}

pub(crate) fn write_key_value(out: &mut impl Sink, item: &KeyValue, key_format: KeyFormat) {
    out.string(&item.key);
    match key_format {
        // The digest has already hashed the value, as part of the entry that wrote it.
        KeyFormat::Digest => out.number(item.value.len() as u64),
        KeyFormat::WithoutLeases | KeyFormat::WithLeases => out.string(&item.value),
    }
    out.number(item.create_revision);
    out.number(item.mod_revision);
    out.number(item.version);
    if key_format != KeyFormat::WithoutLeases {
        out.signed(item.lease);
    }
}

pub(crate) fn read_key_value(
    from: &mut Reader,
    key_format: KeyFormat,
) -> Result<KeyValue, DecodeError> {
    let item = KeyValue {
        key: read_key(from)?,
        value: read_value(from)?,
        create_revision: from.number()?,
        mod_revision: from.number()?,
        version: from.number()?,
        lease: if key_format != KeyFormat::WithoutLeases {
            from.signed()?
        } else {
            NO_LEASE
        },
    };
    if !item.has_valid_revisions() {
        return Err(DecodeError::Inconsistent("revisions of a key"));
    }
    Ok(item)
}

pub(super) fn write_optional(out: &mut impl Sink, item: Option<&KeyValue>, key_format: KeyFormat) {
    out.flag(item.is_some());
    if let Some(item) = item {
        write_key_value(out, item, key_format);
    }
}

pub(super) fn read_optional(
    from: &mut Reader,
    key_format: KeyFormat,
) -> Result<Option<KeyValue>, DecodeError> {
    if from.flag("key flag")? {
        read_key_value(from, key_format).map(Some)
    } else {
        Ok(None)
    }
}

/// Writes a result's tag, then its fields. The tags are stored in snapshots and must not change.
pub(crate) fn write_result(out: &mut impl Sink, result: &CommandResult, key_format: KeyFormat) {
    match result {
        CommandResult::Put { revision, previous } => {
            out.byte(1);
            out.number(*revision);
            write_optional(out, previous.as_ref(), key_format);
        }
        CommandResult::Deleted { revision, previous } => {
            out.byte(2);
            out.number(*revision);
            write_optional(out, previous.as_ref(), key_format);
        }
        CommandResult::Compared {
            succeeded,
            revision,
            current,
        } => {
            out.byte(3);
            out.flag(*succeeded);
            out.number(*revision);
            write_optional(out, current.as_ref(), key_format);
        }
        CommandResult::SessionOpened { session } => {
            out.byte(4);
            out.number(*session);
        }
        CommandResult::SessionClosed => out.byte(5),
        CommandResult::UnknownSession => out.byte(6),
        CommandResult::StaleSequence { last } => {
            out.byte(7);
            out.number(*last);
        }
        CommandResult::Malformed => out.byte(8),
        CommandResult::Transaction {
            succeeded,
            revision,
            results,
        } => {
            out.byte(9);
            out.flag(*succeeded);
            out.number(*revision);
            write_operation_results(out, results, key_format);
        }
        CommandResult::Compacted { revision } => {
            out.byte(10);
            out.number(*revision);
        }
        CommandResult::LeaseGranted { lease, revision } => {
            out.byte(11);
            out.signed(*lease);
            out.number(*revision);
        }
        CommandResult::LeasesRevoked { count, revision } => {
            out.byte(12);
            out.number(*count);
            out.number(*revision);
        }
        CommandResult::Rejected(error) => {
            out.byte(13);
            write_error(out, *error);
        }
        CommandResult::Imported { revision, replaced } => {
            out.byte(14);
            out.number(*revision);
            out.flag(*replaced);
        }
        CommandResult::Staged { keys } => {
            out.byte(15);
            out.number(*keys);
        }
    }
}

fn write_error(out: &mut impl Sink, error: StoreError) {
    match error {
        StoreError::Compacted { revision } => {
            out.byte(0);
            out.number(revision);
        }
        StoreError::Future { revision } => {
            out.byte(1);
            out.number(revision);
        }
        StoreError::NoSuchKey => out.byte(2),
        StoreError::NoSuchLease => out.byte(3),
        StoreError::LeaseExists => out.byte(4),
        StoreError::Importing => out.byte(5),
        StoreError::NotEmpty => out.byte(6),
        StoreError::NoSuchImport => out.byte(7),
        StoreError::IncompleteImport => out.byte(8),
        StoreError::Sealed => out.byte(9),
        StoreError::Moved => out.byte(10),
        StoreError::NoSuchMigration => out.byte(11),
    }
}

fn read_error(from: &mut Reader) -> Result<StoreError, DecodeError> {
    Ok(match from.byte()? {
        0 => StoreError::Compacted {
            revision: from.number()?,
        },
        1 => StoreError::Future {
            revision: from.number()?,
        },
        2 => StoreError::NoSuchKey,
        3 => StoreError::NoSuchLease,
        4 => StoreError::LeaseExists,
        5 => StoreError::Importing,
        6 => StoreError::NotEmpty,
        7 => StoreError::NoSuchImport,
        8 => StoreError::IncompleteImport,
        9 => StoreError::Sealed,
        10 => StoreError::Moved,
        11 => StoreError::NoSuchMigration,
        found => return Err(DecodeError::InvalidTag { of: "error", found }),
    })
}

pub(crate) fn read_result(
    from: &mut Reader,
    key_format: KeyFormat,
) -> Result<CommandResult, DecodeError> {
    // The original format predates transactions and leases, and has only the tags up to 8.
    let allows_newer_tags = key_format != KeyFormat::WithoutLeases;
    Ok(match from.byte()? {
        1 => CommandResult::Put {
            revision: from.number()?,
            previous: read_optional(from, key_format)?,
        },
        2 => CommandResult::Deleted {
            revision: from.number()?,
            previous: read_optional(from, key_format)?,
        },
        3 => CommandResult::Compared {
            succeeded: from.flag("comparison result")?,
            revision: from.number()?,
            current: read_optional(from, key_format)?,
        },
        4 => CommandResult::SessionOpened {
            session: from.number()?,
        },
        5 => CommandResult::SessionClosed,
        6 => CommandResult::UnknownSession,
        7 => CommandResult::StaleSequence {
            last: from.number()?,
        },
        8 => CommandResult::Malformed,
        9 if allows_newer_tags => CommandResult::Transaction {
            succeeded: from.flag("comparison result")?,
            revision: from.number()?,
            results: read_operation_results(from, Limits::MAX.operations)?,
        },
        10 if allows_newer_tags => CommandResult::Compacted {
            revision: from.number()?,
        },
        11 if allows_newer_tags => CommandResult::LeaseGranted {
            lease: from.signed()?,
            revision: from.number()?,
        },
        12 if allows_newer_tags => CommandResult::LeasesRevoked {
            count: from.number()?,
            revision: from.number()?,
        },
        13 if allows_newer_tags => CommandResult::Rejected(read_error(from)?),
        14 if allows_newer_tags => CommandResult::Imported {
            revision: from.number()?,
            replaced: from.flag("import result")?,
        },
        15 if allows_newer_tags => CommandResult::Staged {
            keys: from.number()?,
        },
        found => {
            return Err(DecodeError::InvalidTag {
                of: "answer",
                found,
            });
        }
    })
}
