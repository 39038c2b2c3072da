//! Transactions, with the names and semantics of etcd v3.
//!
//! All comparisons, including nested ones, see the state before the transaction, and all changes
//! share one revision. [`Transaction::validate`] rejects two operations that could both execute and
//! change the same key, unless both delete it.

use crate::command::{CommandError, Payload, check_key, check_value};
use crate::leases::NO_LEASE;
use crate::limits::{Limits, MAX_OPERATIONS};
use crate::range::{Keys, Range, RangeResult};
use crate::result::KeyValue;

/// Compares keys, and executes one of two lists of operations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Transaction {
    /// The comparisons; without any, the transaction succeeds.
    pub compares: Vec<Compare>,
    /// Executed if all comparisons hold.
    pub success: Vec<Operation>,
    /// Executed otherwise.
    pub failure: Vec<Operation>,
}

/// A comparison, which must hold for every key in the interval. An empty interval acts as one
/// missing key, whose revisions and version are 0 and which fails every value comparison.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Compare {
    /// The keys.
    pub keys: Keys,
    /// The operator.
    pub relation: Relation,
    /// The field and operand.
    pub target: Target,
}

/// A comparison operator, with the stored value on the left.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Relation {
    /// It is equal.
    Equal,
    /// It is greater.
    Greater,
    /// It is less.
    Less,
    /// It is not equal.
    NotEqual,
}

/// The field to compare, with the operand. Numbers are signed, as in etcd.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Target {
    /// Compares the number of writes since the key was created.
    Version(i64),
    /// Compares the revision that created the key.
    CreateRevision(i64),
    /// Compares the revision that last changed the key.
    ModRevision(i64),
    /// Compares the value, byte by byte.
    Value(Payload),
    /// Compares the lease.
    Lease(i64),
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Operation {
    /// Read keys. At the newest revision, this sees what the operations before it have changed.
    Range(Range),
    /// Set a key.
    Put(Put),
    /// Remove keys.
    Delete {
        /// The keys.
        keys: Keys,
        /// Return what was removed.
        previous: bool,
    },
    /// A nested transaction.
    Transaction(Transaction),
}

/// Sets a key in a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Put {
    /// The key.
    pub key: Payload,
    /// Its new value; `None` keeps the value of a key that must exist.
    pub value: Option<Payload>,
    /// The lease to attach, or 0 for none. `None` keeps the lease of the key, which must exist.
    pub lease: Option<i64>,
    /// Return the key as it was before.
    pub previous: bool,
}

/// The result of one operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum OperationResult {
    /// Keys were read.
    Range {
        /// The revision of the store at this operation.
        revision: u64,
        /// What was read.
        found: RangeResult,
    },
    /// A key was set.
    Put {
        /// The revision of the store after this operation.
        revision: u64,
        /// The key before, if asked for.
        previous: Option<KeyValue>,
    },
    /// Keys were removed.
    Deleted {
        /// The revision of the store after this operation.
        revision: u64,
        /// The number of deleted keys.
        count: u64,
        /// The removed keys in ascending order, if asked for.
        previous: Vec<KeyValue>,
    },
    /// A nested transaction was executed.
    Transaction {
        /// Whether its comparisons held.
        succeeded: bool,
        /// The results of the operations executed.
        results: Vec<OperationResult>,
    },
}

impl OperationResult {
    /// Gives each key whose value was omitted its own allocation, so that the value can be freed.
    pub(crate) fn release_omitted_values(&mut self) {
        match self {
            Self::Range { found, .. } => found
                .items
                .iter_mut()
                .for_each(KeyValue::release_omitted_value),
            Self::Transaction { results, .. } => {
                results.iter_mut().for_each(Self::release_omitted_values)
            }
            Self::Put { .. } | Self::Deleted { .. } => {}
        }
    }

    /// Length of the keys and values in it.
    pub(crate) fn bytes(&self) -> u64 {
        let bytes = |item: &KeyValue| (item.key.len() + item.value.len()) as u64;
        match self {
            Self::Range { found, .. } => found.items.iter().map(bytes).sum(),
            Self::Put { previous, .. } => previous.as_ref().map_or(0, bytes),
            Self::Deleted { previous, .. } => previous.iter().map(bytes).sum(),
            Self::Transaction { results, .. } => results.iter().map(Self::bytes).sum(),
        }
    }
}

impl Put {
    /// Sets a key, without a lease.
    pub fn new(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Put {
        Put {
            key: key.as_ref().into(),
            value: Some(value.as_ref().into()),
            lease: Some(NO_LEASE),
            previous: false,
        }
    }
}

impl Transaction {
    /// Length of the longest key that it names.
    pub(crate) fn longest_key(&self) -> usize {
        let mut longest = 0;
        for compare in &self.compares {
            longest = longest.max(compare.keys.longest_key());
        }
        for operation in self.success.iter().chain(&self.failure) {
            longest = longest.max(match operation {
                Operation::Range(Range { keys, .. }) | Operation::Delete { keys, .. } => {
                    keys.longest_key()
                }
                Operation::Put(put) => put.key.len(),
                Operation::Transaction(inner) => inner.longest_key(),
            });
        }
        longest
    }

    /// Checks the default limits, and that no key can be changed twice.
    ///
    /// # Errors
    ///
    /// The violated rule.
    pub fn validate(&self) -> Result<(), CommandError> {
        self.validate_within(Limits::DEFAULT)
    }

    /// Like [`Transaction::validate`], with custom limits.
    ///
    /// # Errors
    ///
    /// The violated rule.
    pub fn validate_within(&self, limits: Limits) -> Result<(), CommandError> {
        self.check_size(limits)?;
        check_no_key_changes_twice(&self.success)?;
        check_no_key_changes_twice(&self.failure)
    }

    pub(crate) fn check_size(&self, limits: Limits) -> Result<(), CommandError> {
        let mut total = SizeCounter {
            limits,
            operations: 0,
            bytes: 0,
        };
        total.add(self, limits.operations)?;
        if total.bytes > limits.transaction_bytes() {
            return Err(CommandError::TransactionTooLong { bytes: total.bytes });
        }
        Ok(())
    }

    /// Whether no branch writes.
    pub fn is_read_only(&self) -> bool {
        let mut all = self.success.iter().chain(&self.failure);
        all.all(|operation| match operation {
            Operation::Range(_) => true,
            Operation::Put(_) | Operation::Delete { .. } => false,
            Operation::Transaction(inner) => inner.is_read_only(),
        })
    }
}

/// Checks a transaction's three lists (comparisons, success and failure) against `max_ops`, and
/// returns the limit for its nested transactions. As in etcd, that is what the longest list leaves
/// over: with a limit of 128, a branch of 100 operations leaves 28.
pub(crate) fn nested_limit(
    max_ops: usize,
    list_lengths: [usize; 3],
) -> Result<usize, CommandError> {
    let largest = list_lengths.into_iter().fold(0, usize::max);
    let left = max_ops
        .checked_sub(largest)
        .ok_or(CommandError::TooManyOperations)?;
    // Each level of nesting uses up at least one operation. The cap therefore bounds the recursion
    // depth, even if `max_ops` is configured much higher.
    Ok(left.min(MAX_OPERATIONS))
}

/// Sums up the operations and bytes of a transaction, including nested ones.
struct SizeCounter {
    limits: Limits,
    operations: usize,
    bytes: usize,
}

impl SizeCounter {
    /// Adds a transaction and its nested ones to the totals, checking each key, value and count.
    fn add(&mut self, transaction: &Transaction, max_ops: usize) -> Result<(), CommandError> {
        let Transaction {
            compares,
            success,
            failure,
        } = transaction;
        let list_lengths = [compares.len(), success.len(), failure.len()];
        let max_nested_ops = nested_limit(max_ops, list_lengths)?;
        self.operations += list_lengths.iter().sum::<usize>();
        if self.operations > self.limits.all_operations() {
            return Err(CommandError::TooManyOperations);
        }
        for Compare { keys, target, .. } in compares {
            self.add_keys(keys)?;
            if let Target::Value(value) = target {
                self.add_value(value)?;
            }
        }
        for operation in success.iter().chain(failure) {
            match operation {
                Operation::Range(Range { keys, .. }) | Operation::Delete { keys, .. } => {
                    self.add_keys(keys)?;
                }
                Operation::Put(put) => {
                    check_key(&put.key)?;
                    self.bytes += put.key.len();
                    put.value
                        .iter()
                        .try_for_each(|value| self.add_value(value))?;
                }
                Operation::Transaction(inner) => self.add(inner, max_nested_ops)?,
            }
        }
        Ok(())
    }

    fn add_keys(&mut self, keys: &Keys) -> Result<(), CommandError> {
        self.bytes += keys.bytes();
        keys.validate()
    }

    fn add_value(&mut self, value: &Payload) -> Result<(), CommandError> {
        self.bytes += value.len();
        check_value(value, self.limits)
    }
}

/// The writes of one branch of a transaction, collected to find a key that would change twice. Each
/// comes with the index of the branch's operation that contains it.
#[derive(Default)]
struct BranchWrites<'a> {
    /// Sorted by key, to avoid a quadratic duplicate check.
    puts: Vec<(&'a [u8], usize)>,
    deletes: Vec<(&'a Keys, usize)>,
}

impl<'a> BranchWrites<'a> {
    /// Adds the writes of the operation at `op_index`, and fails if another operation puts the same
    /// key. Both branches of a nested transaction get that same index: only one of them executes,
    /// so they may change the same key.
    fn add(&mut self, operation: &'a Operation, op_index: usize) -> Result<(), CommandError> {
        match operation {
            Operation::Range(_) => {}
            Operation::Put(put) => {
                match self.puts.binary_search_by(|(key, _)| (*key).cmp(&put.key)) {
                    // Both puts are in the same nested transaction, which is checked separately.
                    Ok(at) if self.puts[at].1 == op_index => {}
                    Ok(_) => return Err(CommandError::KeyChangedTwice),
                    Err(at) => self.puts.insert(at, (&put.key, op_index)),
                }
            }
            Operation::Delete { keys, .. } => self.deletes.push((keys, op_index)),
            Operation::Transaction(inner) => {
                for operation in inner.success.iter().chain(&inner.failure) {
                    self.add(operation, op_index)?;
                }
            }
        }
        Ok(())
    }

    /// Whether one operation may delete a key that a different operation puts.
    fn deletes_a_written_key(&self) -> bool {
        self.deletes.iter().any(|(keys, op_index)| {
            let first = self.puts.partition_point(|(key, _)| keys.begins_after(key));
            let mut puts_in_interval = self.puts[first..]
                .iter()
                .take_while(|(key, _)| keys.contains(key));
            puts_in_interval.any(|(_, put_op_index)| put_op_index != op_index)
        })
    }
}

/// Checks that no two operations of a branch may change the same key, unless both remove it.
fn check_no_key_changes_twice(operations: &[Operation]) -> Result<(), CommandError> {
    let mut changes = BranchWrites::default();
    for (op_index, operation) in operations.iter().enumerate() {
        if let Operation::Transaction(inner) = operation {
            check_no_key_changes_twice(&inner.success)?;
            check_no_key_changes_twice(&inner.failure)?;
        }
        changes.add(operation, op_index)?;
    }
    if changes.deletes_a_written_key() {
        return Err(CommandError::KeyChangedTwice);
    }
    Ok(())
}
