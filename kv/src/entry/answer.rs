//! The binary encoding of command results and key-value pairs.

use super::transaction::{read_answers, write_answers};
use super::{read_key, read_value};
use crate::answer::{Answer, KeyValue, StoreError};
use crate::codec::{DecodeError, Reader, Sink};
use crate::limits::Limits;

/// How key records are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// The original format, used until the first request of version 4. It has no leases and none of
    /// the later result types.
    First,
    /// With leases.
    Leases,
    /// With leases but without values. The digest already covers the entry that wrote each value.
    Digest,
}

impl Answer {
    /// Encodes a result, for a leader that returns it to a forwarding node.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(64);
        write_answer(&mut out, self, Form::Leases);
        out
    }

    /// Decodes the output of [`Answer::encode`].
    ///
    /// # Errors
    ///
    /// The bytes are not a valid result.
    pub fn decode(bytes: &[u8]) -> Result<Answer, DecodeError> {
        let mut from = Reader::new(bytes);
        let answer = read_answer(&mut from, Form::Leases)?;
        from.end().map(|()| answer)
    }
}

pub(crate) fn write_key_value(out: &mut impl Sink, item: &KeyValue, form: Form) {
    out.string(&item.key);
    match form {
        Form::Digest => out.number(item.value.len() as u64),
        Form::First | Form::Leases => out.string(&item.value),
    }
    out.number(item.create_revision);
    out.number(item.mod_revision);
    out.number(item.version);
    if form != Form::First {
        out.signed(item.lease);
    }
}

pub(crate) fn read_key_value(from: &mut Reader, form: Form) -> Result<KeyValue, DecodeError> {
    let item = KeyValue {
        key: read_key(from)?,
        value: read_value(from)?,
        create_revision: from.number()?,
        mod_revision: from.number()?,
        version: from.number()?,
        lease: if form != Form::First {
            from.signed()?
        } else {
            0
        },
    };
    if !item.has_possible_numbers() {
        return Err(DecodeError::Inconsistent("revisions of a key"));
    }
    Ok(item)
}

pub(super) fn write_optional(out: &mut impl Sink, item: Option<&KeyValue>, form: Form) {
    out.flag(item.is_some());
    if let Some(item) = item {
        write_key_value(out, item, form);
    }
}

pub(super) fn read_optional(
    from: &mut Reader,
    form: Form,
) -> Result<Option<KeyValue>, DecodeError> {
    if from.flag("key flag")? {
        read_key_value(from, form).map(Some)
    } else {
        Ok(None)
    }
}

/// Writes a result's tag, then its fields. The tags are stored in snapshots and must not change.
pub(crate) fn write_answer(out: &mut impl Sink, answer: &Answer, form: Form) {
    match answer {
        Answer::Put { revision, previous } => {
            out.byte(1);
            out.number(*revision);
            write_optional(out, previous.as_ref(), form);
        }
        Answer::Deleted { revision, previous } => {
            out.byte(2);
            out.number(*revision);
            write_optional(out, previous.as_ref(), form);
        }
        Answer::Compared {
            succeeded,
            revision,
            current,
        } => {
            out.byte(3);
            out.flag(*succeeded);
            out.number(*revision);
            write_optional(out, current.as_ref(), form);
        }
        Answer::SessionOpened { session } => {
            out.byte(4);
            out.number(*session);
        }
        Answer::SessionClosed => out.byte(5),
        Answer::UnknownSession => out.byte(6),
        Answer::StaleSequence { last } => {
            out.byte(7);
            out.number(*last);
        }
        Answer::Malformed => out.byte(8),
        Answer::Transaction {
            succeeded,
            revision,
            answers,
        } => {
            out.byte(9);
            out.flag(*succeeded);
            out.number(*revision);
            write_answers(out, answers, form);
        }
        Answer::Compacted { revision } => {
            out.byte(10);
            out.number(*revision);
        }
        Answer::LeaseGranted { lease, revision } => {
            out.byte(11);
            out.signed(*lease);
            out.number(*revision);
        }
        Answer::LeasesRevoked { count, revision } => {
            out.byte(12);
            out.number(*count);
            out.number(*revision);
        }
        Answer::Refused(error) => {
            out.byte(13);
            write_error(out, *error);
        }
        Answer::Imported { revision, replaced } => {
            out.byte(14);
            out.number(*revision);
            out.flag(*replaced);
        }
        Answer::Staged { keys } => {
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
        StoreError::NoSuchHandOver => out.byte(11),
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
        11 => StoreError::NoSuchHandOver,
        found => return Err(DecodeError::Choice { of: "error", found }),
    })
}

/// Reads a result. Tags from 9 on do not exist in the original format.
pub(crate) fn read_answer(from: &mut Reader, form: Form) -> Result<Answer, DecodeError> {
    Ok(match from.byte()? {
        1 => Answer::Put {
            revision: from.number()?,
            previous: read_optional(from, form)?,
        },
        2 => Answer::Deleted {
            revision: from.number()?,
            previous: read_optional(from, form)?,
        },
        3 => Answer::Compared {
            succeeded: from.flag("comparison result")?,
            revision: from.number()?,
            current: read_optional(from, form)?,
        },
        4 => Answer::SessionOpened {
            session: from.number()?,
        },
        5 => Answer::SessionClosed,
        6 => Answer::UnknownSession,
        7 => Answer::StaleSequence {
            last: from.number()?,
        },
        8 => Answer::Malformed,
        9 if form != Form::First => Answer::Transaction {
            succeeded: from.flag("comparison result")?,
            revision: from.number()?,
            answers: read_answers(from, Limits::HIGHEST.operations)?,
        },
        10 if form != Form::First => Answer::Compacted {
            revision: from.number()?,
        },
        11 if form != Form::First => Answer::LeaseGranted {
            lease: from.signed()?,
            revision: from.number()?,
        },
        12 if form != Form::First => Answer::LeasesRevoked {
            count: from.number()?,
            revision: from.number()?,
        },
        13 if form != Form::First => Answer::Refused(read_error(from)?),
        14 if form != Form::First => Answer::Imported {
            revision: from.number()?,
            replaced: from.flag("import result")?,
        },
        15 if form != Form::First => Answer::Staged {
            keys: from.number()?,
        },
        found => {
            return Err(DecodeError::Choice {
                of: "answer",
                found,
            });
        }
    })
}
