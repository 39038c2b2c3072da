//! The binary encoding of transactions and their results.
//!
//! A transaction starts with its comparison and operation counts. They are validated first, which
//! bounds the nesting depth of malicious input.

use super::result::{KeyFormat, read_key_value, read_optional, write_key_value, write_optional};
use super::{read_key, read_value};
use crate::codec::{DecodeError, Reader, Sink};
use crate::command::Payload;
use crate::limits::MAX_SHORT_KEY_BYTES;
use crate::range::{Keys, Order, Range, RangeResult};
use crate::result::KeyValue;
use crate::transaction::{
    Compare, Operation, OperationResult, Put, Relation, Target, Transaction, nested_limit,
};

pub(super) fn write_transaction(out: &mut impl Sink, transaction: &Transaction) {
    let Transaction {
        compares,
        success,
        failure,
    } = transaction;
    for count in [compares.len(), success.len(), failure.len()] {
        out.number(count as u64);
    }
    for compare in compares {
        write_compare(out, compare);
    }
    for operation in success.iter().chain(failure) {
        write_operation(out, operation);
    }
}

/// Reads a transaction with at most `max_ops` comparisons, and as many operations per branch.
pub(super) fn read_transaction(
    from: &mut Reader,
    max_ops: usize,
) -> Result<Transaction, DecodeError> {
    let mut count = || {
        let count = from.number()?;
        // A count that overflows `usize` fails the limit check below.
        Ok::<usize, DecodeError>(usize::try_from(count).unwrap_or(usize::MAX))
    };
    let compares = count()?;
    let successes = count()?;
    let failures = count()?;
    // Check the counts before reading the lists.
    let max_nested_ops = nested_limit(max_ops, [compares, successes, failures])?;
    let mut transaction = Transaction::default();
    for _ in 0..compares {
        transaction.compares.push(read_compare(from)?);
    }
    for _ in 0..successes {
        transaction
            .success
            .push(read_operation(from, max_nested_ops)?);
    }
    for _ in 0..failures {
        transaction
            .failure
            .push(read_operation(from, max_nested_ops)?);
    }
    Ok(transaction)
}

fn invalid_tag<T>(of: &'static str, found: u8) -> Result<T, DecodeError> {
    Err(DecodeError::InvalidTag { of, found })
}

fn write_compare(out: &mut impl Sink, compare: &Compare) {
    write_keys(out, &compare.keys);
    out.byte(match compare.relation {
        Relation::Equal => 0,
        Relation::Greater => 1,
        Relation::Less => 2,
        Relation::NotEqual => 3,
    });
    match &compare.target {
        Target::Version(number) => write_target(out, 0, *number),
        Target::CreateRevision(number) => write_target(out, 1, *number),
        Target::ModRevision(number) => write_target(out, 2, *number),
        Target::Value(value) => {
            out.byte(3);
            out.string(value);
        }
        Target::Lease(number) => write_target(out, 4, *number),
    }
}

fn write_target(out: &mut impl Sink, tag: u8, number: i64) {
    out.byte(tag);
    out.signed(number);
}

fn read_compare(from: &mut Reader) -> Result<Compare, DecodeError> {
    Ok(Compare {
        keys: read_keys(from)?,
        relation: match from.byte()? {
            0 => Relation::Equal,
            1 => Relation::Greater,
            2 => Relation::Less,
            3 => Relation::NotEqual,
            found => return invalid_tag("relation", found),
        },
        target: match from.byte()? {
            0 => Target::Version(from.signed()?),
            1 => Target::CreateRevision(from.signed()?),
            2 => Target::ModRevision(from.signed()?),
            3 => Target::Value(read_value(from)?),
            4 => Target::Lease(from.signed()?),
            found => return invalid_tag("target", found),
        },
    })
}

fn write_operation(out: &mut impl Sink, operation: &Operation) {
    match operation {
        Operation::Range(range) => {
            out.byte(0);
            write_range(out, range);
        }
        Operation::Put(put) => {
            out.byte(1);
            out.string(&put.key);
            out.flag(put.value.is_some());
            put.value.iter().for_each(|value| out.string(value));
            out.flag(put.lease.is_some());
            put.lease.iter().for_each(|lease| out.signed(*lease));
            out.flag(put.previous);
        }
        Operation::Delete { keys, previous } => {
            out.byte(2);
            write_keys(out, keys);
            out.flag(*previous);
        }
        Operation::Transaction(inner) => {
            out.byte(3);
            write_transaction(out, inner);
        }
    }
}

fn read_operation(from: &mut Reader, max_ops: usize) -> Result<Operation, DecodeError> {
    Ok(match from.byte()? {
        0 => Operation::Range(read_range(from)?),
        1 => Operation::Put(Put {
            key: read_key(from)?,
            value: from
                .flag("value flag")?
                .then(|| read_value(from))
                .transpose()?,
            lease: from
                .flag("lease flag")?
                .then(|| from.signed())
                .transpose()?,
            previous: from.flag("previous flag")?,
        }),
        2 => Operation::Delete {
            keys: read_keys(from)?,
            previous: from.flag("previous flag")?,
        },
        3 => Operation::Transaction(read_transaction(from, max_ops)?),
        found => return invalid_tag("operation", found),
    })
}

pub(crate) fn write_keys(out: &mut impl Sink, keys: &Keys) {
    match keys {
        Keys::One(key) => {
            out.byte(0);
            out.string(key);
        }
        Keys::Between(first, end) => {
            out.byte(1);
            out.string(first);
            out.string(end);
        }
        Keys::From(first) => {
            out.byte(2);
            out.string(first);
        }
    }
}

pub(crate) fn read_keys(from: &mut Reader) -> Result<Keys, DecodeError> {
    let tag = from.byte()?;
    let mut key = || Ok::<Payload, DecodeError>(from.string()?.into());
    let keys = match tag {
        0 => Keys::One(key()?),
        1 => Keys::Between(key()?, key()?),
        2 => Keys::From(key()?),
        found => return invalid_tag("interval", found),
    };
    keys.validate()?;
    from.needs_format_6 |= keys.longest_key() > MAX_SHORT_KEY_BYTES;
    Ok(keys)
}

fn write_range(out: &mut impl Sink, range: &Range) {
    write_keys(out, &range.keys);
    for number in [
        range.revision,
        range.limit,
        *range.modified.start(),
        *range.modified.end(),
        *range.created.start(),
        *range.created.end(),
    ] {
        out.number(number);
    }
    out.byte(match range.order {
        Order::Key => 0,
        Order::Version => 1,
        Order::CreateRevision => 2,
        Order::ModRevision => 3,
        Order::Value => 4,
    });
    for flag in [range.descending, range.keys_only, range.count_only] {
        out.flag(flag);
    }
}

fn read_range(from: &mut Reader) -> Result<Range, DecodeError> {
    Ok(Range {
        keys: read_keys(from)?,
        revision: from.number()?,
        limit: from.number()?,
        modified: from.number()?..=from.number()?,
        created: from.number()?..=from.number()?,
        order: match from.byte()? {
            0 => Order::Key,
            1 => Order::Version,
            2 => Order::CreateRevision,
            3 => Order::ModRevision,
            4 => Order::Value,
            found => return invalid_tag("order", found),
        },
        descending: from.flag("direction")?,
        keys_only: from.flag("keys flag")?,
        count_only: from.flag("count flag")?,
    })
}

/// Writes the number of operation results, then each one's tag and fields.
pub(super) fn write_operation_results(
    out: &mut impl Sink,
    results: &[OperationResult],
    key_format: KeyFormat,
) {
    out.number(results.len() as u64);
    for result in results {
        match result {
            OperationResult::Range { revision, found } => {
                out.byte(0);
                out.number(*revision);
                write_items(out, &found.items, key_format);
                out.flag(found.more);
                out.number(found.count);
            }
            OperationResult::Put { revision, previous } => {
                out.byte(1);
                out.number(*revision);
                write_optional(out, previous.as_ref(), key_format);
            }
            OperationResult::Deleted {
                revision,
                count,
                previous,
            } => {
                out.byte(2);
                out.number(*revision);
                out.number(*count);
                write_items(out, previous, key_format);
            }
            OperationResult::Transaction { succeeded, results } => {
                out.byte(3);
                out.flag(*succeeded);
                write_operation_results(out, results, key_format);
            }
        }
    }
}

/// Reads at most `max_ops` operation results.
pub(super) fn read_operation_results(
    from: &mut Reader,
    max_ops: usize,
) -> Result<Vec<OperationResult>, DecodeError> {
    let count = usize::try_from(from.number()?).unwrap_or(usize::MAX);
    // `nested_limit` takes the three list lengths of a transaction: its comparisons and both
    // branches. The results are only one list, so the other two lengths are 0.
    let max_nested_ops = nested_limit(max_ops, [count, 0, 0])?;
    let mut results = Vec::new();
    for _ in 0..count {
        results.push(match from.byte()? {
            0 => OperationResult::Range {
                revision: from.number()?,
                found: RangeResult {
                    items: read_items(from)?,
                    more: from.flag("rest flag")?,
                    count: from.number()?,
                },
            },
            1 => OperationResult::Put {
                revision: from.number()?,
                previous: read_optional(from, KeyFormat::WithLeases)?,
            },
            2 => OperationResult::Deleted {
                revision: from.number()?,
                count: from.number()?,
                previous: read_items(from)?,
            },
            3 => OperationResult::Transaction {
                succeeded: from.flag("comparison result")?,
                results: read_operation_results(from, max_nested_ops)?,
            },
            found => return invalid_tag("result", found),
        });
    }
    Ok(results)
}

fn write_items(out: &mut impl Sink, items: &[KeyValue], key_format: KeyFormat) {
    out.number(items.len() as u64);
    for item in items {
        write_key_value(out, item, key_format);
    }
}

fn read_items(from: &mut Reader) -> Result<Vec<KeyValue>, DecodeError> {
    let mut items = Vec::new();
    for _ in 0..from.number()? {
        items.push(read_key_value(from, KeyFormat::WithLeases)?);
    }
    Ok(items)
}
