//! A reference model that shares no logic with the store. It keeps every version and every response, and
//! executes a transaction on a copy of itself, which it discards on an error.

use std::collections::BTreeMap;

use raftwerk_kv::{
    Command, CommandResult, Compare, Detail, Expect, KeyValue, Operation, OperationResult, Order,
    Payload, Range, RangeResult, Relation, Request, StoreError, Target, Transaction,
};

use crate::generators::GeneratedRequest;
use crate::{ENABLE_MVCC, Log, NO_LEASE};

#[derive(Clone, Default)]
pub struct Model {
    /// The changes of each revision, starting with revision 2: a key with its new version, or with
    /// `None` if it was deleted.
    pub changes: Vec<Vec<(Payload, Option<KeyValue>)>>,
    pub compacted: u64,
    /// The TTL of each lease.
    pub leases: BTreeMap<i64, u64>,
    /// The responses of each open session, by sequence number.
    pub sessions: BTreeMap<u64, BTreeMap<u64, CommandResult>>,
}

impl Model {
    pub fn revision(&self) -> u64 {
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

    pub fn now(&self) -> BTreeMap<Payload, KeyValue> {
        self.at(self.revision())
    }

    /// The current version of a key.
    fn get(&self, key: &Payload) -> Option<KeyValue> {
        self.now().get(key).cloned()
    }

    /// At `revision`, sets a key `to` a (value, lease), or deletes it if that is `None`. Returns
    /// the previous version.
    fn set_or_delete(
        &mut self,
        revision: u64,
        key: &Payload,
        to: Option<(Payload, i64)>,
    ) -> Option<KeyValue> {
        let before = self.get(key);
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
        // Revision 1 is the empty store, so `changes[0]` belongs to revision 2.
        self.changes.resize_with(revision as usize - 1, Vec::new);
        self.changes[revision as usize - 2].push((key.clone(), item));
        before
    }

    /// Reads a range by rebuilding the whole state at its revision, then filtering and sorting.
    pub fn read(&self, range: &Range) -> Result<RangeResult, StoreError> {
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
        // An empty interval is compared as one missing key.
        if items.is_empty() {
            items.push(None);
        }
        items.into_iter().all(|item| {
            // Every numeric field of a missing key is 0.
            let number = |field: fn(&KeyValue) -> i64| item.as_ref().map_or(0, field);
            let (left, right) = match &compare.target {
                Target::Version(n) => (number(|item| item.version as i64), *n),
                Target::CreateRevision(n) => (number(|item| item.create_revision as i64), *n),
                Target::ModRevision(n) => (number(|item| item.mod_revision as i64), *n),
                Target::Lease(n) => (number(|item| item.lease), *n),
                // `cmp` gives -1, 0 or 1, which is then compared with 0.
                Target::Value(value) => match &item {
                    Some(item) => (item.value.cmp(value) as i64, 0),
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

    /// Executes a transaction. Comparisons and historical reads use the state `before` it.
    fn transact(
        &mut self,
        before: &Model,
        transaction: &Transaction,
    ) -> Result<(bool, Vec<OperationResult>), StoreError> {
        let next_revision = before.revision() + 1;
        let succeeded = transaction
            .compares
            .iter()
            .all(|compare| before.holds(compare));
        let branch = if succeeded {
            &transaction.success
        } else {
            &transaction.failure
        };
        let mut results = Vec::new();
        for operation in branch {
            results.push(match operation {
                Operation::Range(range) => {
                    let is_historical = range.revision != 0;
                    let found = if is_historical {
                        before.read(range)
                    } else {
                        self.read(range)
                    }?;
                    let revision = self.revision();
                    OperationResult::Range { revision, found }
                }
                Operation::Put(put) => {
                    let present = self.get(&put.key);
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
                    if lease != NO_LEASE && !self.leases.contains_key(&lease) {
                        return Err(StoreError::NoSuchLease);
                    }
                    self.set_or_delete(next_revision, &put.key, Some((value, lease)));
                    OperationResult::Put {
                        revision: self.revision(),
                        previous: present.filter(|_| put.previous),
                    }
                }
                Operation::Delete { keys, previous } => {
                    let mut deleted: Vec<KeyValue> = self.now().into_values().collect();
                    deleted.retain(|item| keys.contains(&item.key));
                    for item in &deleted {
                        self.set_or_delete(next_revision, &item.key, None);
                    }
                    OperationResult::Deleted {
                        revision: self.revision(),
                        count: deleted.len() as u64,
                        previous: if *previous { deleted } else { Vec::new() },
                    }
                }
                Operation::Transaction(inner) => {
                    let (succeeded, results) = self.transact(before, inner)?;
                    OperationResult::Transaction { succeeded, results }
                }
            });
        }
        Ok((succeeded, results))
    }

    /// Executes a request, unless its session has already used that sequence number.
    fn execute_once(&mut self, index: u64, request: &Request, detail: Detail) -> CommandResult {
        let Some(tag) = request.session else {
            return self.execute(index, &request.command, detail);
        };
        let Some(results) = self.sessions.get(&tag.session) else {
            return CommandResult::UnknownSession;
        };
        let last = results.keys().last().copied().unwrap_or(0);
        if tag.sequence <= last || tag.sequence == 0 {
            // Only the result of the latest request is cached.
            let kept = results
                .get(&tag.sequence)
                .filter(|_| tag.sequence == last)
                .cloned();
            return kept.unwrap_or(CommandResult::StaleSequence { last });
        }
        let result = self.execute(index, &request.command, detail);
        if let Some(results) = self.sessions.get_mut(&tag.session) {
            results.insert(tag.sequence, result.clone());
        }
        result
    }

    fn execute(&mut self, index: u64, command: &Command, detail: Detail) -> CommandResult {
        let mut result = self.execute_command(index, command);
        // With `Detail::Revisions`, the returned key has an empty value.
        if let (
            Detail::Revisions,
            CommandResult::Put {
                previous: returned, ..
            }
            | CommandResult::Deleted {
                previous: returned, ..
            }
            | CommandResult::Compared {
                current: returned, ..
            },
        ) = (detail, &mut result)
        {
            *returned = returned.take().map(|item| KeyValue {
                value: [].into(),
                ..item
            });
        }
        result
    }

    /// Executes a command, ignoring sessions and result detail.
    fn execute_command(&mut self, index: u64, command: &Command) -> CommandResult {
        let next_revision = self.revision() + 1;
        match command {
            Command::Put { key, value } => {
                let previous =
                    self.set_or_delete(next_revision, key, Some((value.clone(), NO_LEASE)));
                let revision = self.revision();
                CommandResult::Put { revision, previous }
            }
            Command::Delete { key } => {
                let previous = self.set_or_delete(next_revision, key, None);
                let revision = self.revision();
                CommandResult::Deleted { revision, previous }
            }
            Command::CompareAndSet { key, expect, value } => {
                let found = self.get(key);
                let succeeded = match expect {
                    Expect::Absent | Expect::Revision(0) => found.is_none(),
                    Expect::Value(value) => found.map(|item| item.value).as_ref() == Some(value),
                    Expect::Revision(n) => found.map(|item| item.mod_revision) == Some(*n),
                };
                if succeeded {
                    self.set_or_delete(
                        next_revision,
                        key,
                        value.clone().map(|value| (value, NO_LEASE)),
                    );
                }
                CommandResult::Compared {
                    succeeded,
                    revision: self.revision(),
                    current: self.get(key),
                }
            }
            Command::Transaction(transaction) => {
                let mut after = self.clone();
                match after.transact(self, transaction) {
                    Err(error) => CommandResult::Rejected(error),
                    Ok((succeeded, results)) => {
                        *self = after;
                        CommandResult::Transaction {
                            succeeded,
                            revision: self.revision(),
                            results,
                        }
                    }
                }
            }
            Command::SetSettings { .. }
            | Command::SharedLeases { .. }
            | Command::Import { .. }
            | Command::Migration { .. } => {
                unreachable!("not among the generated commands")
            }
            Command::Compact { revision } => {
                let newest = self.revision();
                let compacted = self.compacted;
                // Like etcd, accept even revision 0 until the first compaction.
                if *revision > newest {
                    CommandResult::Rejected(StoreError::Future { revision: newest })
                } else if compacted > 0 && *revision <= compacted {
                    let revision = compacted;
                    CommandResult::Rejected(StoreError::Compacted { revision })
                } else {
                    self.compacted = *revision;
                    CommandResult::Compacted { revision: newest }
                }
            }
            Command::GrantLease { lease, seconds } => {
                // For ID 0, the store chooses the first free ID from the log index on.
                let chosen = (index as i64..).find(|id| !self.leases.contains_key(id));
                let lease = if *lease == 0 {
                    chosen.expect("an ID is free")
                } else {
                    *lease
                };
                if self.leases.contains_key(&lease) {
                    return CommandResult::Rejected(StoreError::LeaseExists);
                }
                self.leases.insert(lease, *seconds);
                let revision = self.revision();
                CommandResult::LeaseGranted { lease, revision }
            }
            Command::RevokeLeases { leases } => {
                let mut count = 0;
                for lease in leases {
                    count += u64::from(self.leases.remove(lease).is_some());
                    for item in self.now().into_values().filter(|item| item.lease == *lease) {
                        self.set_or_delete(next_revision, &item.key, None);
                    }
                }
                let revision = self.revision();
                CommandResult::LeasesRevoked { count, revision }
            }
            Command::OpenSession => {
                self.sessions.insert(index, BTreeMap::new());
                CommandResult::SessionOpened { session: index }
            }
            Command::CloseSession { session } => match self.sessions.remove(session) {
                Some(_) => CommandResult::SessionClosed,
                None => CommandResult::UnknownSession,
            },
        }
    }
}

/// Runs a program in a store with MVCC, and compares every response with the model's.
pub fn run(program: &[Command]) -> (Log, Model) {
    let mut log = Log::default();
    let mut model = Model::default();
    log.submit(ENABLE_MVCC);
    assert!(log.store.keeps_versions());
    for command in program {
        let result = log.submit(command.clone());
        assert_eq!(
            result,
            model.execute_command(log.store.applied(), command),
            "{command:?}"
        );
    }
    (log, model)
}

/// Like [`run`], with sessions and without MVCC.
pub fn run_steps(steps: &[GeneratedRequest]) -> (Log, Model) {
    let mut log = Log::default();
    let mut model = Model::default();
    let mut opened = Vec::new();
    for step in steps {
        let request = step.request(&opened);
        let result = log.submit_with(&request, step.detail);
        assert_eq!(
            result,
            model.execute_once(log.store.applied(), &request, step.detail),
            "{request:?}"
        );
        if let CommandResult::SessionOpened { session } = result {
            opened.push(session);
        }
    }
    (log, model)
}
