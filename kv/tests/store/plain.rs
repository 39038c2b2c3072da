//! Compares the store with another plain model, for transactions, leases, compaction and the past. It
//! keeps every version of every key for good, and executes a transaction on a copy of everything,
//! which is thrown away if something fails.

use std::collections::BTreeMap;

use proptest::prelude::*;
use raftwerk_kv::{
    Answer, Change, Command, Compare, Expect, KeyValue, Keys, Operation, OperationAnswer, Order,
    Payload, Put, Range, RangeResult, Relation, Request, Store, StoreError, Target, Transaction,
};

use crate::Log;

fn key() -> impl Strategy<Value = Payload> {
    prop_oneof![Just("a"), Just("b"), Just("ba"), Just("bb"), Just("c")]
        .prop_map(|key| key.as_bytes().into())
}

fn value() -> impl Strategy<Value = Payload> {
    prop_oneof![Just(""), Just("1"), Just("2")].prop_map(|value| value.as_bytes().into())
}

/// Any interval.
pub fn keys() -> impl Strategy<Value = Keys> {
    prop_oneof![
        3 => key().prop_map(Keys::One),
        1 => (key(), key()).prop_map(|(first, end)| Keys::Between(first, end)),
        1 => key().prop_map(Keys::From),
        1 => Just(Keys::prefix(b"b")),
        1 => Just(Keys::all()),
    ]
}

/// Any read, often of a revision that exists.
pub fn range() -> impl Strategy<Value = Range> {
    let order = prop_oneof![
        4 => Just(Order::Key),
        1 => Just(Order::Version),
        1 => Just(Order::CreateRevision),
        1 => Just(Order::ModRevision),
        1 => Just(Order::Value),
    ];
    let bounds =
        || prop_oneof![3 => Just(0..=u64::MAX), 1 => (0..9u64, 0..30u64).prop_map(|(a, b)| a..=b)];
    let flags = (
        any::<bool>(),
        prop::bool::weighted(0.2),
        prop::bool::weighted(0.2),
    );
    let revision = prop_oneof![1 => Just(0), 2 => 0..30u64];
    (keys(), revision, 0..5u64, bounds(), bounds(), order, flags).prop_map(
        |(keys, revision, limit, modified, created, order, (descending, keys_only, count_only))| {
            Range {
                keys,
                revision,
                limit,
                modified,
                created,
                order,
                descending,
                keys_only,
                count_only,
            }
        },
    )
}

fn compare() -> impl Strategy<Value = Compare> {
    let relation = prop_oneof![
        Just(Relation::Equal),
        Just(Relation::Greater),
        Just(Relation::Less),
        Just(Relation::NotEqual),
    ];
    let target = prop_oneof![
        (-1..4i64).prop_map(Target::Version),
        (0..12i64).prop_map(Target::CreateRevision),
        (0..12i64).prop_map(Target::ModRevision),
        value().prop_map(Target::Value),
        (0..4i64).prop_map(Target::Lease),
    ];
    (keys(), relation, target).prop_map(|(keys, relation, target)| Compare {
        keys,
        relation,
        target,
    })
}

fn operation() -> impl Strategy<Value = Operation> {
    let lease = prop_oneof![4 => Just(Some(0)), 1 => Just(None), 2 => (1..4i64).prop_map(Some)];
    let value = prop_oneof![5 => value().prop_map(Some), 1 => Just(None)];
    let put = (key(), value, lease, any::<bool>()).prop_map(|(key, value, lease, previous)| {
        Operation::Put(Put {
            key,
            value,
            lease,
            previous,
        })
    });
    let delete = (keys(), any::<bool>());
    let leaf = prop_oneof![
        4 => put,
        2 => delete.prop_map(|(keys, previous)| Operation::Delete { keys, previous }),
        2 => range().prop_map(Operation::Range),
    ];
    leaf.prop_recursive(2, 12, 3, |inner| {
        transaction_of(inner).prop_map(Operation::Transaction)
    })
}

fn transaction_of(
    operation: impl Strategy<Value = Operation> + Clone,
) -> impl Strategy<Value = Transaction> {
    let branch = || prop::collection::vec(operation.clone(), 0..4);
    (prop::collection::vec(compare(), 0..3), branch(), branch()).prop_map(
        |(compares, success, failure)| Transaction {
            compares,
            success,
            failure,
        },
    )
}

/// Any command that respects the limits. Few keys, values and leases collide often.
pub fn command() -> impl Strategy<Value = Command> {
    let any = prop_oneof![
        8 => transaction_of(operation().boxed()).prop_map(Command::Transaction),
        2 => crate::model::command(),
        1 => (0..20u64).prop_map(|revision| Command::Compact { revision }),
        2 => (0..4i64).prop_map(|lease| Command::GrantLease { lease, seconds: 9 }),
        1 => prop::collection::vec(1..4i64, 0..3)
            .prop_map(|leases| Command::RevokeLeases { leases }),
    ];
    any.prop_filter("a key would change twice", |command| {
        command.validate().is_ok()
    })
}

/// A number of commands.
pub fn program(most: usize) -> impl Strategy<Value = Vec<Command>> {
    prop::collection::vec(command(), 0..most)
}

/// Everything that ever was.
#[derive(Clone, Default)]
pub struct Plain {
    /// What each revision made of its keys, in order; revision 2 comes first.
    pub changes: Vec<Vec<(Payload, Option<KeyValue>)>>,
    compacted: u64,
    leases: BTreeMap<i64, u64>,
}

impl Plain {
    fn revision(&self) -> u64 {
        1 + self.changes.len() as u64
    }

    /// All keys at a revision.
    pub fn at(&self, revision: u64) -> BTreeMap<Payload, KeyValue> {
        let mut all = BTreeMap::new();
        let changes = self.changes.iter().take(revision as usize - 1);
        for (key, item) in changes.flatten() {
            match item {
                Some(item) => drop(all.insert(key.clone(), item.clone())),
                None => drop(all.remove(key)),
            }
        }
        all
    }

    fn now(&self) -> BTreeMap<Payload, KeyValue> {
        self.at(self.revision())
    }

    /// Changes a key in this revision, which may be new. Returns what was there.
    fn change(
        &mut self,
        revision: u64,
        key: &Payload,
        to: Option<(Payload, i64)>,
    ) -> Option<KeyValue> {
        let before = self.now().remove(key);
        if before.is_none() && to.is_none() {
            return None;
        }
        let item = to.map(|(value, lease)| KeyValue {
            key: key.clone(),
            value,
            create_revision: before
                .as_ref()
                .map_or(revision, |item| item.create_revision),
            mod_revision: revision,
            version: before.as_ref().map_or(0, |item| item.version) + 1,
            lease,
        });
        self.changes.resize_with(revision as usize - 1, Vec::new);
        self.changes[revision as usize - 2].push((key.clone(), item));
        before
    }

    fn read(&self, range: &Range) -> Result<RangeResult, StoreError> {
        let newest = self.revision();
        let revision = if range.revision == 0 {
            newest
        } else {
            range.revision
        };
        if revision > newest {
            return Err(StoreError::Future { revision: newest });
        }
        if revision < self.compacted {
            let revision = self.compacted;
            return Err(StoreError::Compacted { revision });
        }
        let mut items: Vec<KeyValue> = self.at(revision).into_values().collect();
        items.retain(|item| range.keys.contains(&item.key));
        let count = items.len() as u64;
        if range.count_only {
            items.clear();
        }
        items.retain(|item| range.modified.contains(&item.mod_revision));
        items.retain(|item| range.created.contains(&item.create_revision));
        let number = |item: &KeyValue| match range.order {
            Order::Version => item.version,
            Order::CreateRevision => item.create_revision,
            Order::ModRevision => item.mod_revision,
            Order::Key | Order::Value => 0,
        };
        match (range.order, range.descending) {
            (Order::Key, false) => {}
            (Order::Key, true) => items.reverse(),
            (Order::Value, false) => items.sort_by_key(|item| item.value.clone()),
            (Order::Value, true) => items.sort_by(|a, b| b.value.cmp(&a.value)),
            (_, false) => items.sort_by_key(number),
            (_, true) => items.sort_by_key(|item| std::cmp::Reverse(number(item))),
        }
        let limit = if range.limit == 0 {
            u64::MAX
        } else {
            range.limit
        };
        let more = items.len() as u64 > limit;
        items.truncate(limit as usize);
        if range.keys_only {
            items
                .iter_mut()
                .for_each(|item| item.value = Payload::default());
        }
        Ok(RangeResult { items, more, count })
    }

    fn holds(&self, compare: &Compare) -> bool {
        let mut items: Vec<Option<KeyValue>> = self.now().into_values().map(Some).collect();
        items.retain(|item| {
            item.as_ref()
                .is_some_and(|item| compare.keys.contains(&item.key))
        });
        if items.is_empty() {
            items.push(None);
        }
        items.into_iter().all(|item| {
            let number = |of: fn(&KeyValue) -> i64| item.as_ref().map_or(0, of);
            let (left, right) = match &compare.target {
                Target::Version(n) => (number(|item| item.version as i64), *n),
                Target::CreateRevision(n) => (number(|item| item.create_revision as i64), *n),
                Target::ModRevision(n) => (number(|item| item.mod_revision as i64), *n),
                Target::Lease(n) => (number(|item| item.lease), *n),
                Target::Value(value) => match &item {
                    Some(item) if item.value < *value => (0, 1),
                    Some(item) => (i64::from(item.value > *value), 0),
                    None => return false,
                },
            };
            match compare.relation {
                Relation::Equal => left == right,
                Relation::Greater => left > right,
                Relation::Less => left < right,
                Relation::NotEqual => left != right,
            }
        })
    }

    /// Executes a transaction that began when everything was as in `before`.
    fn transact(
        &mut self,
        before: &Plain,
        transaction: &Transaction,
    ) -> Result<(bool, Vec<OperationAnswer>), StoreError> {
        let next = before.revision() + 1;
        let succeeded = transaction
            .compares
            .iter()
            .all(|compare| before.holds(compare));
        let branch = if succeeded {
            &transaction.success
        } else {
            &transaction.failure
        };
        let mut answers = Vec::new();
        for operation in branch {
            answers.push(match operation {
                Operation::Range(range) => {
                    let past = range.revision != 0;
                    let found = if past {
                        before.read(range)
                    } else {
                        self.read(range)
                    }?;
                    let revision = self.revision();
                    OperationAnswer::Range { revision, found }
                }
                Operation::Put(put) => {
                    let present = self.now().remove(&put.key);
                    let value = match (&put.value, &present) {
                        (Some(value), _) => value.clone(),
                        (None, Some(item)) => item.value.clone(),
                        (None, None) => return Err(StoreError::NoSuchKey),
                    };
                    let lease = match (put.lease, &present) {
                        (Some(lease), _) => lease,
                        (None, Some(item)) => item.lease,
                        (None, None) => return Err(StoreError::NoSuchKey),
                    };
                    if lease != 0 && !self.leases.contains_key(&lease) {
                        return Err(StoreError::NoSuchLease);
                    }
                    self.change(next, &put.key, Some((value, lease)));
                    OperationAnswer::Put {
                        revision: self.revision(),
                        previous: present.filter(|_| put.previous),
                    }
                }
                Operation::Delete { keys, previous } => {
                    let mut gone: Vec<KeyValue> = self.now().into_values().collect();
                    gone.retain(|item| keys.contains(&item.key));
                    for item in &gone {
                        self.change(next, &item.key, None);
                    }
                    OperationAnswer::Deleted {
                        revision: self.revision(),
                        count: gone.len() as u64,
                        previous: if *previous { gone } else { Vec::new() },
                    }
                }
                Operation::Transaction(inner) => {
                    let (succeeded, answers) = self.transact(before, inner)?;
                    OperationAnswer::Transaction { succeeded, answers }
                }
            });
        }
        Ok((succeeded, answers))
    }

    /// Executes a command; `None`: one about sessions, which the other model knows.
    fn execute(&mut self, index: u64, command: &Command) -> Option<Answer> {
        let next = self.revision() + 1;
        Some(match command {
            Command::Put { key, value } => {
                let previous = self.change(next, key, Some((value.clone(), 0)));
                let revision = self.revision();
                Answer::Put { revision, previous }
            }
            Command::Delete { key } => {
                let previous = self.change(next, key, None);
                let revision = self.revision();
                Answer::Deleted { revision, previous }
            }
            Command::CompareAndSet { key, expect, value } => {
                let found = self.now().remove(key);
                let succeeded = match expect {
                    Expect::Absent | Expect::Revision(0) => found.is_none(),
                    Expect::Value(value) => found.map(|item| item.value).as_ref() == Some(value),
                    Expect::Revision(n) => found.map(|item| item.mod_revision) == Some(*n),
                };
                if succeeded {
                    self.change(next, key, value.clone().map(|value| (value, 0)));
                }
                Answer::Compared {
                    succeeded,
                    revision: self.revision(),
                    current: self.now().remove(key),
                }
            }
            Command::Transaction(transaction) => {
                let mut after = self.clone();
                match after.transact(self, transaction) {
                    Err(error) => Answer::Refused(error),
                    Ok((succeeded, answers)) => {
                        *self = after;
                        Answer::Transaction {
                            succeeded,
                            revision: self.revision(),
                            answers,
                        }
                    }
                }
            }
            Command::SetSettings { .. }
            | Command::SharedLeases { .. }
            | Command::Import { .. }
            | Command::HandOver { .. } => {
                unreachable!("not among the generated commands")
            }
            Command::Compact { revision } => {
                let (newest, compacted) = (self.revision(), self.compacted);
                if *revision > newest {
                    Answer::Refused(StoreError::Future { revision: newest })
                } else if *revision <= compacted && (*revision, compacted) != (0, 0) {
                    let revision = compacted;
                    Answer::Refused(StoreError::Compacted { revision })
                } else {
                    self.compacted = *revision;
                    Answer::Compacted { revision: newest }
                }
            }
            Command::GrantLease { lease, seconds } => {
                let chosen = (index as i64..).find(|id| !self.leases.contains_key(id));
                let lease = if *lease == 0 { chosen? } else { *lease };
                if self.leases.contains_key(&lease) {
                    return Some(Answer::Refused(StoreError::LeaseExists));
                }
                self.leases.insert(lease, *seconds);
                let revision = self.revision();
                Answer::LeaseGranted { lease, revision }
            }
            Command::RevokeLeases { leases } => {
                let mut count = 0;
                for lease in leases {
                    count += u64::from(self.leases.remove(lease).is_some());
                    for item in self.now().into_values().filter(|item| item.lease == *lease) {
                        self.change(next, &item.key, None);
                    }
                }
                let revision = self.revision();
                Answer::LeasesRevoked { count, revision }
            }
            Command::OpenSession | Command::CloseSession { .. } => return None,
        })
    }
}

/// Runs a program in a store that keeps versions from the start; every answer is compared.
pub fn run(program: &[Command]) -> (Log, Plain) {
    let (mut log, mut plain) = (Log::default(), Plain::default());
    log.submit(Command::Compact { revision: 0 });
    assert!(log.store.keeps_versions());
    for command in program {
        let answer = log.submit(command.clone());
        if let Some(right) = plain.execute(log.store.applied(), command) {
            assert_eq!(answer, right, "{command:?}");
        }
    }
    (log, plain)
}

proptest! {
    #[test]
    fn the_past_and_the_present_are_those_of_the_model(
        program in program(30),
        reads in prop::collection::vec(range(), 20),
        limit in 0..7usize,
    ) {
        let (Log { store, .. }, plain) = run(&program);
        prop_assert_eq!(store.revision(), plain.revision());
        prop_assert_eq!(store.oldest_revision(), plain.compacted);
        for range in &reads {
            prop_assert_eq!(store.read(range), plain.read(range), "{:?}", range);
        }
        for after in 0..plain.revision() + 2 {
            let Ok(found) = store.changes_after(after, limit) else {
                prop_assert!(after + 1 < plain.compacted);
                continue;
            };
            prop_assert!(after + 1 >= plain.compacted);
            let reported: Vec<(u64, Payload, Option<KeyValue>)> = found.items.iter().map(|change| {
                let item = match change {
                    Change::Put(item) => Some(item.clone()),
                    Change::Deleted { .. } => None,
                };
                (change.revision(), change.key().clone(), item)
            }).collect();
            let right = (2..).zip(&plain.changes).filter(|(revision, _)| *revision > after);
            let right: Vec<(u64, Payload, Option<KeyValue>)> = right
                .flat_map(|(revision, all)| {
                    all.iter().map(move |(key, item)| (revision, key.clone(), item.clone()))
                })
                .collect();
            prop_assert!(right.starts_with(&reported));
            let next = right.get(reported.len()).map(|next| next.0);
            prop_assert_eq!(found.more, next.is_some());
            // A revision is not divided, and there is at least one.
            prop_assert_ne!(next, reported.last().map(|last| last.0).or(Some(0)));
            prop_assert!(reported.len() <= limit || reported[0].0 == reported[reported.len() - 1].0);
        }
        let leases: Vec<(i64, u64)> = store.leases().map(|one| (one.id, one.seconds)).collect();
        prop_assert!(leases.iter().copied().eq(plain.leases.clone()));
        for (lease, _) in leases {
            let held = plain.now().into_values().filter(|item| item.lease == lease);
            prop_assert!(store.keys_of_lease(lease).cloned().eq(held.map(|item| item.key)));
        }
    }

    #[test]
    fn a_replica_that_came_by_snapshot_goes_on_alike(program in program(30), cut in 0..31usize) {
        let (log, _) = run(&program);
        let mut replica = Store::new();
        for (at, entry) in log.entries.iter().enumerate() {
            if at == cut {
                let copy = Store::decode(&replica.encode());
                prop_assert_eq!(copy.as_ref(), Ok(&replica));
                replica = copy.unwrap();
            }
            let index = at as u64 + 1;
            replica.apply(index, 10 * index, entry);
        }
        prop_assert_eq!(replica.encode(), log.store.encode());
        prop_assert_eq!(replica.state_digest(), log.store.state_digest());
        prop_assert_eq!(replica, log.store);
    }
}

proptest! {
    /// A cluster of older members is upgraded: nothing changes but the past that is known.
    #[test]
    fn versions_are_kept_from_the_first_newer_request_on(
        steps in crate::model::steps(),
        command in crate::model::command(),
        detail in crate::model::detail(),
    ) {
        let old = crate::model::run(&steps);
        let mut new = Log { store: old.store.clone(), entries: Vec::new() };
        let revision = old.store.revision();
        let past = Range { revision: revision - 1, ..Range::of(Keys::all()) };
        if revision > 1 {
            prop_assert_eq!(new.store.read(&past), Err(StoreError::Compacted { revision }));
        }
        let entry = Request::from(command).encode_with(detail);
        let raised = Request::raised(&entry, 4).unwrap();
        prop_assert_eq!(Request::raised(&raised, 4), None);
        let mut old = old;
        prop_assert_eq!(new.append(raised), old.append(entry));
        prop_assert!(new.store.keeps_versions() && !old.store.keeps_versions());
        prop_assert_eq!(new.store.range(b"", None, 99), old.store.range(b"", None, 99));
        prop_assert!(new.store.sessions().eq(old.store.sessions()));
        let then = Range { revision, ..Range::of(Keys::all()) };
        prop_assert!(new.store.read(&then).is_ok());
        prop_assert_eq!(Store::decode(&new.store.encode()), Ok(new.store));
    }
}
