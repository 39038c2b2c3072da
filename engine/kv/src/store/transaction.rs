//! Executes transactions in two phases, like etcd, so that none can fail halfway. Planning
//! evaluates all comparisons and preconditions against the current state. Execution then cannot
//! fail.

use super::{RevisionChanges, Store};
use crate::leases::NO_LEASE;
use crate::range::{Keys, Range, RangeResult};
use crate::record::{Header, Record};
use crate::result::{CommandResult, StoreError};
use crate::transaction::{Compare, Operation, OperationResult, Put, Relation, Target, Transaction};

/// A validated transaction with its branches resolved.
struct Plan {
    succeeded: bool,
    steps: Vec<PlannedOp>,
}

enum PlannedOp {
    /// A historical read, which is done during planning because its result cannot change.
    FinishedRead(RangeResult),
    /// A read of the current state, which must see the transaction's earlier writes.
    CurrentRead(Range),
    Put(Put),
    Delete {
        keys: Keys,
        previous: bool,
    },
    Transaction(Plan),
}

impl Store {
    pub(super) fn transact(
        &mut self,
        batch: &mut RevisionChanges,
        transaction: Transaction,
    ) -> Result<CommandResult, StoreError> {
        let plan = self.plan(transaction)?;
        let succeeded = plan.succeeded;
        let results = self.execute_plan(batch, plan);
        Ok(CommandResult::Transaction {
            succeeded,
            revision: self.revision,
            results,
        })
    }

    /// Executes a read-only transaction without the log.
    ///
    /// # Errors
    ///
    /// A requested revision is compacted or in the future.
    pub fn execute_read_only(&self, transaction: Transaction) -> Result<CommandResult, StoreError> {
        assert!(transaction.is_read_only(), "writes must go through the log");
        let mut batch = RevisionChanges::after(self.revision);
        // `transact` needs a mutable store. A clone shares all data, so it is cheap.
        self.clone().transact(&mut batch, transaction)
    }

    /// Chooses the branch of a transaction and of its nested ones, and checks everything that could
    /// fail. It changes nothing, so a rejected transaction has no effect.
    fn plan(&self, transaction: Transaction) -> Result<Plan, StoreError> {
        let succeeded = transaction
            .compares
            .iter()
            .all(|compare| self.holds(compare));
        let branch = if succeeded {
            transaction.success
        } else {
            transaction.failure
        };
        let steps = branch.into_iter().map(|operation| {
            Ok(match operation {
                Operation::Range(range) if range.is_historical() => {
                    // This read can fail, and later writes cannot change its result, so do it now.
                    PlannedOp::FinishedRead(self.read(&range)?)
                }
                Operation::Range(range) => PlannedOp::CurrentRead(range),
                Operation::Put(put) => {
                    self.check_put(&put)?;
                    PlannedOp::Put(put)
                }
                Operation::Delete { keys, previous } => PlannedOp::Delete { keys, previous },
                Operation::Transaction(inner) => PlannedOp::Transaction(self.plan(inner)?),
            })
        });
        Ok(Plan {
            succeeded,
            steps: steps.collect::<Result<_, _>>()?,
        })
    }

    fn check_put(&self, put: &Put) -> Result<(), StoreError> {
        // A put without a value or without a lease keeps the current one, so the key must exist.
        let reuses_existing = put.value.is_none() || put.lease.is_none();
        if reuses_existing && self.keys.get(&put.key).is_none() {
            return Err(StoreError::NoSuchKey);
        }
        match put.lease {
            Some(lease) if lease != NO_LEASE && self.leases.get(lease).is_none() => {
                Err(StoreError::NoSuchLease)
            }
            _ => Ok(()),
        }
    }

    /// Whether a comparison is true for every key in its interval. An empty interval is compared as
    /// one missing key.
    pub(super) fn holds(&self, compare: &Compare) -> bool {
        let mut found = self.items(&compare.keys).peekable();
        if found.peek().is_none() {
            return compare_holds(compare, None);
        }
        found.all(|item| compare_holds(compare, Some(item)))
    }

    fn execute_plan(&mut self, batch: &mut RevisionChanges, plan: Plan) -> Vec<OperationResult> {
        self.keys
            .prefetch(plan.steps.iter().filter_map(|step| match step {
                PlannedOp::Put(put) => Some(&put.key[..]),
                _ => None,
            }));
        let steps = plan.steps.into_iter();
        let results = steps.map(|step| match step {
            PlannedOp::FinishedRead(found) => OperationResult::Range {
                revision: self.revision,
                found,
            },
            PlannedOp::CurrentRead(range) => OperationResult::Range {
                revision: self.revision,
                found: self.read_at(&range, self.revision),
            },
            PlannedOp::Put(put) => self.execute_put(batch, put),
            PlannedOp::Delete { keys, previous } => self.execute_delete(batch, &keys, previous),
            PlannedOp::Transaction(inner) => OperationResult::Transaction {
                succeeded: inner.succeeded,
                results: self.execute_plan(batch, inner),
            },
        });
        results.collect()
    }

    fn execute_put(&mut self, batch: &mut RevisionChanges, put: Put) -> OperationResult {
        // A put without a value or lease keeps the current one. Planning has checked that the key
        // exists in that case.
        let present = || self.keys.get(&put.key);
        let value = put
            .value
            .or_else(|| present().map(|item| item.item().value))
            .unwrap_or_default();
        let lease = put
            .lease
            .or_else(|| present().map(|item| item.header().lease));
        let wants_previous = put.previous;
        let previous = self.put(batch, &put.key, &value, lease.unwrap_or(NO_LEASE));
        OperationResult::Put {
            revision: self.revision,
            previous: previous.filter(|_| wants_previous).map(Record::into_item),
        }
    }

    fn execute_delete(
        &mut self,
        batch: &mut RevisionChanges,
        keys: &Keys,
        wants_previous: bool,
    ) -> OperationResult {
        let indexes = self.row_indexes(keys);
        let first = indexes.start;
        let count = indexes.len();
        let mut removed = Vec::new();
        for _ in 0..count {
            // Each removal moves the next key of the interval to index `first`.
            let item = self.keys.remove_at(first);
            self.record_deletion(batch, &item);
            if wants_previous {
                removed.push(item.into_item());
            }
        }
        OperationResult::Deleted {
            revision: self.revision,
            count: count as u64,
            previous: removed,
        }
    }
}

/// Evaluates a comparison for one key. A missing key has revision and version 0, and fails every
/// value comparison.
fn compare_holds(compare: &Compare, item: Option<&Record>) -> bool {
    // Stored numbers are `u64` and operands are `i64`, so both are compared as `i128`.
    let stored = |field: fn(Header) -> u64| item.map_or(0, |item| i128::from(field(item.header())));
    let order = match &compare.target {
        Target::Value(value) => match item {
            Some(item) => item.value().cmp(value),
            None => return false,
        },
        Target::Version(number) => stored(|item| item.version).cmp(&i128::from(*number)),
        Target::CreateRevision(number) => {
            stored(|item| item.create_revision).cmp(&i128::from(*number))
        }
        Target::ModRevision(number) => stored(|item| item.mod_revision).cmp(&i128::from(*number)),
        Target::Lease(lease) => item.map_or(NO_LEASE, |item| item.header().lease).cmp(lease),
    };
    match compare.relation {
        Relation::Equal => order.is_eq(),
        Relation::Greater => order.is_gt(),
        Relation::Less => order.is_lt(),
        Relation::NotEqual => order.is_ne(),
    }
}
