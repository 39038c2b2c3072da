//! Executes transactions, in two steps, so that nothing can fail half way (etcd does the same): first
//! all comparisons are made and all conditions checked on the state as it is, then the operations
//! are executed.

use super::{Batch, Store};
use crate::answer::{Answer, StoreError};
use crate::range::{Keys, Range, RangeResult};
use crate::record::{Header, Record};
use crate::transaction::{Compare, Operation, OperationAnswer, Put, Relation, Target, Transaction};

/// A transaction that cannot fail any more.
struct Plan {
    succeeded: bool,
    steps: Vec<Step>,
}

enum Step {
    /// The past was read when the plan was made: nothing can change it.
    Result(RangeResult),
    Range(Range),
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
        batch: &mut Batch,
        transaction: Transaction,
    ) -> Result<Answer, StoreError> {
        let plan = self.plan(transaction)?;
        let succeeded = plan.succeeded;
        let answers = self.carry_out(batch, plan);
        Ok(Answer::Transaction {
            succeeded,
            revision: self.revision,
            answers,
        })
    }

    /// Answers a transaction that only reads, as if it were in the log now.
    ///
    /// # Errors
    /// A revision cannot be read.
    pub fn look(&self, transaction: Transaction) -> Result<Answer, StoreError> {
        assert!(transaction.only_reads(), "a change has to be in the log");
        let mut batch = Batch::after(self.revision);
        self.clone().transact(&mut batch, transaction)
    }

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
                Operation::Range(range) if range.revision > 0 => Step::Result(self.read(&range)?),
                Operation::Range(range) => Step::Range(range),
                Operation::Put(put) => {
                    self.check_put(&put)?;
                    Step::Put(put)
                }
                Operation::Delete { keys, previous } => Step::Delete { keys, previous },
                Operation::Transaction(inner) => Step::Transaction(self.plan(inner)?),
            })
        });
        Ok(Plan {
            succeeded,
            steps: steps.collect::<Result<_, _>>()?,
        })
    }

    fn check_put(&self, put: &Put) -> Result<(), StoreError> {
        let keeps = put.value.is_none() || put.lease.is_none();
        if keeps && self.keys.get(&put.key).is_none() {
            return Err(StoreError::NoSuchKey);
        }
        match put.lease {
            Some(lease) if lease != 0 && self.leases.get(lease).is_none() => {
                Err(StoreError::NoSuchLease)
            }
            _ => Ok(()),
        }
    }

    fn holds(&self, compare: &Compare) -> bool {
        let mut found = self.items(&compare.keys).peekable();
        if found.peek().is_none() {
            return relates(compare, None);
        }
        found.all(|item| relates(compare, Some(item)))
    }

    fn carry_out(&mut self, batch: &mut Batch, plan: Plan) -> Vec<OperationAnswer> {
        let steps = plan.steps.into_iter();
        let answers = steps.map(|step| match step {
            Step::Result(found) => OperationAnswer::Range {
                revision: self.revision,
                found,
            },
            Step::Range(range) => OperationAnswer::Range {
                revision: self.revision,
                found: self.read_at(&range, self.revision),
            },
            Step::Put(put) => self.set(batch, put),
            Step::Delete { keys, previous } => self.remove(batch, &keys, previous),
            Step::Transaction(inner) => OperationAnswer::Transaction {
                succeeded: inner.succeeded,
                answers: self.carry_out(batch, inner),
            },
        });
        answers.collect()
    }

    fn set(&mut self, batch: &mut Batch, put: Put) -> OperationAnswer {
        let present = || self.keys.get(&put.key);
        let value = put
            .value
            .or_else(|| present().map(|item| item.item().value))
            .unwrap_or_default();
        let lease = put
            .lease
            .or_else(|| present().map(|item| item.header().lease));
        let previous = self.put(batch, &put.key, &value, lease.unwrap_or_default());
        OperationAnswer::Put {
            revision: self.revision,
            previous: previous.filter(|_| put.previous).map(Record::into_item),
        }
    }

    fn remove(&mut self, batch: &mut Batch, keys: &Keys, previous: bool) -> OperationAnswer {
        let bounds = self.bounds(keys);
        let (first, count, mut removed) = (bounds.start, bounds.len(), Vec::new());
        for _ in 0..count {
            let item = self.keys.remove_at(first);
            self.note_removal(batch, &item);
            removed.extend(previous.then(|| item.into_item()));
        }
        OperationAnswer::Deleted {
            revision: self.revision,
            count: count as u64,
            previous: removed,
        }
    }
}

fn relates(compare: &Compare, item: Option<&Record>) -> bool {
    let revision = |of: fn(Header) -> u64| item.map_or(0, |item| i128::from(of(item.header())));
    let order = match &compare.target {
        Target::Value(value) => match item {
            Some(item) => item.value().cmp(value),
            None => return false,
        },
        Target::Version(number) => revision(|item| item.version).cmp(&i128::from(*number)),
        Target::CreateRevision(number) => {
            revision(|item| item.create_revision).cmp(&i128::from(*number))
        }
        Target::ModRevision(number) => revision(|item| item.mod_revision).cmp(&i128::from(*number)),
        Target::Lease(lease) => item.map_or(0, |item| item.header().lease).cmp(lease),
    };
    match compare.relation {
        Relation::Equal => order.is_eq(),
        Relation::Greater => order.is_gt(),
        Relation::Less => order.is_lt(),
        Relation::NotEqual => order.is_ne(),
    }
}
