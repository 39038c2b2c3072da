//! The binary encoding of import steps. A snapshot stores all staged data as one chunk.

use super::{KeyFormat, read_key_value, read_lease, write_key_value, write_lease};
use crate::codec::{DecodeError, Reader, Sink};
use crate::import::{ImportStep, Staged};
use crate::leases::Lease;
use crate::result::KeyValue;

pub(super) fn write_step(out: &mut impl Sink, step: &ImportStep) {
    match step {
        ImportStep::Begin => out.byte(0),
        ImportStep::Add { leases, items } => {
            out.byte(1);
            write_chunk(out, &mut leases.iter().cloned(), &mut items.iter().cloned());
        }
        ImportStep::Finish { keys, revision } => {
            out.byte(2);
            out.number(*keys);
            out.number(*revision);
        }
        ImportStep::Abort => out.byte(3),
    }
}

pub(super) fn read_step(from: &mut Reader) -> Result<ImportStep, DecodeError> {
    Ok(match from.byte()? {
        0 => ImportStep::Begin,
        1 => {
            let (leases, items) = read_chunk(from)?;
            ImportStep::Add { leases, items }
        }
        2 => ImportStep::Finish {
            keys: from.number()?,
            revision: from.number()?,
        },
        3 => ImportStep::Abort,
        found => return Err(DecodeError::InvalidTag { of: "step", found }),
    })
}

/// Writes leases, then keys. Each element follows a true flag, and a false flag ends each list.
pub(crate) fn write_chunk(
    out: &mut impl Sink,
    leases: &mut dyn Iterator<Item = Lease>,
    items: &mut dyn Iterator<Item = KeyValue>,
) {
    for lease in leases {
        out.flag(true);
        write_lease(out, &lease);
    }
    out.flag(false);
    for item in items {
        out.flag(true);
        write_key_value(out, &item, KeyFormat::WithLeases);
    }
    out.flag(false);
}

pub(crate) fn read_staged(from: &mut Reader) -> Result<Staged, DecodeError> {
    let (leases, items) = read_chunk(from)?;
    let mut staged = Staged::new();
    let added = staged.add(leases, items);
    added.map_err(|_| DecodeError::Inconsistent("a key without its lease"))?;
    Ok(staged)
}

pub(super) fn read_chunk(from: &mut Reader) -> Result<(Vec<Lease>, Vec<KeyValue>), DecodeError> {
    let mut leases: Vec<Lease> = Vec::new();
    let mut items: Vec<KeyValue> = Vec::new();
    while from.flag("lease flag")? {
        leases.push(read_lease(from, leases.last().map(|last| last.id))?);
    }
    while from.flag("key flag")? {
        let item = read_key_value(from, KeyFormat::WithLeases)?;
        if !item.can_be_imported() {
            return Err(DecodeError::Inconsistent("revisions of a key"));
        }
        if items.last().is_some_and(|last| last.key >= item.key) {
            return Err(DecodeError::Inconsistent("order of keys"));
        }
        items.push(item);
    }
    Ok((leases, items))
}
