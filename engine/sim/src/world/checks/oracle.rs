//! The reference store: the expected result of executing the committed log entry by
//! entry.
//!
//! The log is the witness of linearizability. Each write takes effect at the first entry that
//! carries it, and each read right after the last entry applied to the state that served it. It is
//! then enough to check that every response is correct at its position, and that positions respect
//! real time: none may lie below the highest index that had completed when the operation began.
//! That costs one lookup per operation, so the check is always on. Operations that ended without a
//! response have an unknown outcome (pitfall X2): they may or may not appear in the log, now or
//! later.
//!
//! Written independently of `raftwerk_kv` on purpose; only the request and response types are
//! shared. The history is kept, so that a read can be compared with the state it was served from.

mod migration;
mod mvcc;

pub(crate) use migration::is_rejected_as_sealed;
pub use mvcc::ModelChange;

use crate::base::shared::SharedList;
use raftwerk_kv::{
    Command, CommandResult, Compare, Expect, KeyValue, Keys, LeaseStep, MAX_SESSIONS, Operation,
    OperationResult, Payload, RangeResult, Relation, Request, SessionTag, Store, StoreError,
    Target, Transaction,
};
use std::collections::BTreeMap;

/// The lease ID of a key that is not attached to a lease.
const NO_LEASE: i64 = 0;

/// One change of one key.
#[derive(Clone, Debug)]
struct Change {
    index: u64,
    revision: u64,
    /// Whether a key migration moved the key in or out.
    is_migrated: bool,
    /// The position of the key's previous change in the history.
    previous_change: Option<usize>,
    /// The new content of the key; `None` if it was deleted.
    item: Option<KeyValue>,
}

/// An executed request of a session.
#[derive(Clone, Debug)]
pub(super) struct ExecutedRequest {
    pub sequence: u64,
    /// The entry that executed it. Later duplicates only repeat the response.
    pub index: u64,
    pub command: Command,
    pub response: CommandResult,
}

/// A client session, as the reference store tracks it.
#[derive(Clone, Debug)]
struct Session {
    /// Index of the entry that opened it.
    opened_index: u64,
    /// Index of its latest request.
    last_used_index: u64,
    last_request: Option<ExecutedRequest>,
}

/// The response that an entry must produce.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ExpectedResponse {
    /// This entry executed the request.
    Executed(CommandResult),
    /// The session did not execute this entry. The response is the cached one of an earlier
    /// attempt, or a rejection.
    NotExecuted(CommandResult),
}

/// The reference store and its history.
#[derive(Clone, Debug)]
pub(super) struct Oracle {
    revision: u64,
    changes: SharedList<Change>,
    /// Positions in `changes`.
    newest_change_by_key: BTreeMap<Payload, usize>,
    sessions: BTreeMap<u64, Session>,
    max_sessions: usize,
    /// Their responses may still be on the way to a client.
    evicted_sessions: BTreeMap<u64, Session>,
    leases: Vec<i64>,
    /// The oldest revision that can be read; `None` until the store keeps past versions.
    oldest_revision: Option<u64>,
    /// Each settings revision, with the index of its entry.
    settings: Vec<(u64, Payload)>,
    /// Index of the last migration step; 0 if there was none.
    last_migration_index: u64,
    /// The ID of the newest migration; 0 if there was none.
    migration_id: u64,
    /// Index of the newest migration's first step; 0 if there was none.
    migration_start_index: u64,
    /// A copy of the real store after each migration step, oldest first.
    stores_after_migration_steps: Vec<Store>,
}

impl Default for Oracle {
    fn default() -> Oracle {
        Oracle::new(MAX_SESSIONS)
    }
}

impl Oracle {
    pub fn new(max_sessions: usize) -> Oracle {
        Oracle {
            revision: 1,
            changes: SharedList::default(),
            newest_change_by_key: BTreeMap::new(),
            sessions: BTreeMap::new(),
            max_sessions,
            evicted_sessions: BTreeMap::new(),
            leases: Vec::new(),
            oldest_revision: None,
            settings: Vec::new(),
            last_migration_index: 0,
            migration_id: 0,
            migration_start_index: 0,
            stores_after_migration_steps: Vec::new(),
        }
    }

    /// Executes the next committed command. `actual` is the real store's response, which is used
    /// only where the result depends on a migration.
    pub fn execute(
        &mut self,
        index: u64,
        request: Request,
        actual: &CommandResult,
    ) -> ExpectedResponse {
        self.start_versions_if_needed(&request.command);
        // While keys migrate to another Raft group, they are *sealed* against writes. The reference
        // store cannot predict that, so it accepts the real store's rejection.
        let is_sealed =
            self.has_seen_migration() && is_rejected_as_sealed(&request.command, actual);
        let Some(tag) = request.session else {
            return ExpectedResponse::Executed(match is_sealed {
                true => actual.clone(),
                false => self.perform(index, &request.command, actual),
            });
        };
        // During an import, the store rejects a write without looking at its session.
        if is_sealed && *actual == CommandResult::Rejected(StoreError::Importing) {
            return ExpectedResponse::NotExecuted(actual.clone());
        }
        // Each request of a session executes at most once. A retry gets the cached response.
        let Some(session) = self.sessions.get_mut(&tag.session) else {
            return ExpectedResponse::NotExecuted(CommandResult::UnknownSession);
        };
        session.last_used_index = index;
        let last_sequence = session
            .last_request
            .as_ref()
            .map_or(0, |last_request| last_request.sequence);
        match &session.last_request {
            Some(last_request) if last_sequence == tag.sequence => {
                return ExpectedResponse::NotExecuted(last_request.response.clone());
            }
            _ if last_sequence >= tag.sequence => {
                return ExpectedResponse::NotExecuted(CommandResult::StaleSequence {
                    last: last_sequence,
                });
            }
            // The real store rejected the write because its key is migrating to another Raft group.
            // The session does not cache that rejection, so a retry may still be executed.
            _ if is_sealed => return ExpectedResponse::NotExecuted(actual.clone()),
            _ => {}
        }
        let result = self.perform(index, &request.command, actual);
        if let Some(session) = self.sessions.get_mut(&tag.session) {
            session.last_request = Some(ExecutedRequest {
                sequence: tag.sequence,
                index,
                command: request.command,
                response: result.clone(),
            });
        }
        ExpectedResponse::Executed(result)
    }

    fn has_seen_migration(&self) -> bool {
        self.last_migration_index > 0
    }

    /// Executes a command, without session handling. This reference store models a single Raft
    /// group. If a result depends on other groups, it returns `actual`, the real store's response.
    fn perform(&mut self, index: u64, command: &Command, actual: &CommandResult) -> CommandResult {
        let next_revision = self.revision + 1;
        match command {
            // Once keys have migrated, only the real store knows which of them belong to another
            // group, so accept its rejection.
            _ if self.has_seen_migration()
                && matches!(actual, CommandResult::Rejected(StoreError::Moved)) =>
            {
                actual.clone()
            }
            Command::Put { key, value } => {
                let previous = self.set_or_remove(index, next_revision, key, Some(value), NO_LEASE);
                let revision = self.revision;
                CommandResult::Put { revision, previous }
            }
            Command::Delete { key } => {
                let previous = self.set_or_remove(index, next_revision, key, None, NO_LEASE);
                let revision = self.revision;
                CommandResult::Deleted { revision, previous }
            }
            Command::CompareAndSet { key, expect, value } => {
                let succeeded = match (expect, self.current_item(key)) {
                    (Expect::Absent | Expect::Revision(0), found) => found.is_none(),
                    (Expect::Value(value), Some(found)) => found.value == *value,
                    (Expect::Revision(revision), Some(found)) => found.mod_revision == *revision,
                    (_, None) => false,
                };
                if succeeded {
                    self.set_or_remove(index, next_revision, key, value.as_ref(), NO_LEASE);
                }
                let revision = self.revision;
                let current = self.current_item(key).cloned();
                CommandResult::Compared {
                    succeeded,
                    revision,
                    current,
                }
            }
            Command::OpenSession => self.open_session(index, actual),
            // The reference store does not model keys that arrive from outside this Raft group or
            // leave it, so it trusts `actual`, the real store's response.
            Command::Migration { .. } | Command::Import { .. } => actual.clone(),
            Command::CloseSession { session } => match self.sessions.remove(session) {
                Some(_) => CommandResult::SessionClosed,
                None => CommandResult::UnknownSession,
            },
            // After a key migration is aborted, a node reads a key range to find the conflicting
            // key. The reference store does not model range reads.
            Command::Transaction(transaction) if migration::is_conflict_search(transaction) => {
                actual.clone()
            }
            Command::Transaction(transaction) => self.transact(index, transaction),
            Command::Compact { revision } => self.compact(*revision),
            Command::GrantLease { lease, .. } => self.grant_lease(*lease),
            Command::RevokeLeases { leases } => self.revoke_leases(index, leases),
            // A shared lease has keys in several Raft groups. Simulated clients never reuse a lease
            // ID, so in this group, releasing a shared lease is the same as revoking it.
            Command::SharedLeases {
                step: LeaseStep::Release,
                leases,
            } => self.revoke_leases(index, &Vec::from_iter(leases.iter().map(|lease| lease.id))),
            // The other operations on shared leases depend on the state of other groups. A checker
            // in `raftwerk-lab` that sees all groups covers them.
            Command::SharedLeases { .. } => actual.clone(),
            Command::SetSettings { expect, value } => self.set_settings(index, *expect, value),
        }
    }

    /// Replaces the cluster settings if `expect` is their current revision, which is the number of
    /// times that they have been set.
    fn set_settings(&mut self, index: u64, expect: u64, value: &Payload) -> CommandResult {
        let succeeded = expect == self.settings.len() as u64;
        if succeeded {
            self.settings.push((index, value.clone()));
        }
        CommandResult::Compared {
            succeeded,
            revision: self.revision,
            current: None,
        }
    }

    /// Each settings revision, with the index of its entry.
    pub fn settings(&self) -> &[(u64, Payload)] {
        &self.settings
    }

    /// Supports only the transactions that simulated clients send: they compare and read single
    /// keys, and are not nested.
    fn transact(&mut self, index: u64, transaction: &Transaction) -> CommandResult {
        let next_revision = self.revision + 1;
        let succeeded = transaction
            .compares
            .iter()
            .all(|compare| self.compare_holds(compare));
        let operations = if succeeded {
            &transaction.success
        } else {
            &transaction.failure
        };
        if self.lacks_lease(operations) {
            return CommandResult::Rejected(StoreError::NoSuchLease);
        }
        let results = operations.iter().map(|operation| match operation {
            Operation::Put(put) => {
                let lease = put.lease.unwrap_or(NO_LEASE);
                // A put without a value keeps the key's current value.
                let current_value = || self.current_item(&put.key).map(|item| item.value.clone());
                let value = put.value.clone().or_else(current_value);
                let previous =
                    self.set_or_remove(index, next_revision, &put.key, value.as_ref(), lease);
                OperationResult::Put {
                    revision: self.revision,
                    // `put.previous` says whether the client asked for the previous value.
                    previous: previous.filter(|_| put.previous),
                }
            }
            Operation::Range(range) => {
                let items: Vec<KeyValue> =
                    self.single_key(&range.keys).cloned().into_iter().collect();
                let found = RangeResult {
                    count: items.len() as u64,
                    more: false,
                    items,
                };
                let revision = self.revision;
                OperationResult::Range { revision, found }
            }
            Operation::Delete {
                keys,
                previous: wants_previous,
            } => {
                let deleted =
                    self.remove_matching(index, next_revision, |item| keys.contains(&item.key));
                OperationResult::Deleted {
                    revision: self.revision,
                    count: deleted.len() as u64,
                    previous: if *wants_previous { deleted } else { Vec::new() },
                }
            }
            other => panic!("no client of the simulator sends {other:?}"),
        });
        CommandResult::Transaction {
            results: results.collect(),
            succeeded,
            revision: self.revision,
        }
    }

    fn compare_holds(&self, compare: &Compare) -> bool {
        let found = self.single_key(&compare.keys);
        match (&compare.target, compare.relation) {
            (Target::Value(value), Relation::Equal) => {
                found.is_some_and(|found| found.value == *value)
            }
            // Version 0 means that the key does not exist.
            (Target::Version(0), Relation::Equal) => found.is_none(),
            (Target::CreateRevision(revision), Relation::Equal) => {
                found.map_or(0, |found| found.create_revision) == revision.cast_unsigned()
            }
            (Target::ModRevision(revision), Relation::Equal) => {
                found.map_or(0, |found| found.mod_revision) == revision.cast_unsigned()
            }
            other => panic!("no client of the simulator compares {other:?}"),
        }
    }

    fn single_key(&self, keys: &Keys) -> Option<&KeyValue> {
        match keys {
            Keys::One(key) => self.current_item(key),
            other => panic!("no client of the simulator names {other:?}"),
        }
    }

    /// Opens a session, and evicts the least recently used session if the limit is reached.
    /// `actual` is the real store's response to the same entry.
    fn open_session(&mut self, index: u64, actual: &CommandResult) -> CommandResult {
        if self.sessions.len() >= self.max_sessions {
            // Order the sessions by last use, and then by ID.
            let last_use = |(id, session): (&u64, &Session)| (session.last_used_index, *id);
            if let Some((_, oldest)) = self.sessions.iter().map(last_use).min() {
                self.evicted_sessions
                    .extend(self.sessions.remove_entry(&oldest));
            }
        }
        // A session's ID is normally the index of the entry that opens it. Once keys have migrated
        // between Raft groups, the real store may choose another ID, which the reference store
        // cannot predict. It then accepts any ID that is not in use.
        let session = match *actual {
            CommandResult::SessionOpened { session }
                if self.has_seen_migration() && !self.is_open(session) =>
            {
                session
            }
            _ => index,
        };
        self.sessions.insert(
            session,
            Session {
                opened_index: index,
                last_used_index: index,
                last_request: None,
            },
        );
        CommandResult::SessionOpened { session }
    }

    /// Sets a key, or removes it if `value` is `None`, and returns its previous record. The store
    /// moves to `revision`, unless the call removes a missing key, which changes nothing. All
    /// changes of one transaction pass the same revision.
    fn set_or_remove(
        &mut self,
        index: u64,
        revision: u64,
        key: &Payload,
        value: Option<&Payload>,
        lease: i64,
    ) -> Option<KeyValue> {
        let previous = self.current_item(key).cloned();
        if value.is_none() && previous.is_none() {
            return None;
        }
        self.revision = revision;
        let item = value.map(|value| KeyValue {
            key: key.clone(),
            value: value.clone(),
            create_revision: previous
                .as_ref()
                .map_or(revision, |previous| previous.create_revision),
            mod_revision: revision,
            version: previous.as_ref().map_or(0, |previous| previous.version) + 1,
            lease,
        });
        self.record_change(index, key, item);
        previous
    }

    /// Appends a change to the history.
    fn record_change(&mut self, index: u64, key: &Payload, item: Option<KeyValue>) {
        let previous_change = self
            .newest_change_by_key
            .insert(key.clone(), self.changes.len());
        self.changes.push(Change {
            index,
            revision: self.revision,
            is_migrated: index == self.last_migration_index,
            previous_change,
            item,
        });
    }

    fn current_item(&self, key: &[u8]) -> Option<&KeyValue> {
        self.item_at(key, u64::MAX)
    }

    /// A key's record right after an index was applied.
    pub fn item_at(&self, key: &[u8], index: u64) -> Option<&KeyValue> {
        // Follow the key's changes from newest to oldest.
        let mut position = self.newest_change_by_key.get(key).copied();
        while let Some(change) = position.and_then(|position| self.changes.get(position)) {
            if change.index <= index {
                return change.item.as_ref();
            }
            position = change.previous_change;
        }
        None
    }

    /// Describes how `store` differs from the reference store right after an index, if it does.
    pub fn differs_from(&self, store: &Store, index: u64) -> Option<String> {
        // Compare the keys first, then the sessions.
        let mut key_count = 0;
        for key in self.newest_change_by_key.keys() {
            let expected = self.item_at(key, index);
            let found = store.get(key);
            if expected != found.as_ref() {
                return Some(format!("{found:?} instead of {expected:?}"));
            }
            key_count += usize::from(expected.is_some());
        }
        if key_count != store.keys() {
            return Some(format!("{} keys instead of {key_count}", store.keys()));
        }
        let mut stored_sequences = BTreeMap::new();
        stored_sequences.extend(
            store
                .sessions()
                .map(|session| (session.id, session.last_sequence)),
        );
        // `store` is a state as of `index`, so it must have no session that was opened later. The
        // reference store no longer knows when a closed session was opened. In that case use the
        // session's ID, which is normally the index of the entry that opened it.
        if let Some(id) = stored_sequences
            .keys()
            .find(|id| self.opened_at(**id).unwrap_or(**id) > index)
        {
            return Some(format!("session {id}, which was opened later"));
        }
        // Next, compare sequence numbers. The reference store may be ahead of `index`, and keeps no
        // history of sessions. So compare only those that were open at `index` and still are.
        let open_at_index = self
            .sessions
            .iter()
            .filter(|(_, session)| session.opened_index <= index);
        let mut mismatched = open_at_index.filter(|(id, session)| {
            let found = stored_sequences.get(id).copied();
            match &session.last_request {
                // If the session's last request was executed at or before `index`, `store` must
                // have its sequence number. If it came later, `store` must have a lower one.
                Some(last_request) if last_request.index <= index => {
                    found != Some(last_request.sequence)
                }
                Some(last_request) => found.is_none_or(|found| found >= last_request.sequence),
                // A session that has executed no request is at sequence number 0.
                None => found != Some(0),
            }
        });
        mismatched.next().map(|(id, session)| {
            let found = stored_sequences.get(id);
            format!(
                "session {id} at sequence number {found:?}, but its newest request is {:?}",
                session.last_request
            )
        })
    }

    fn open_or_evicted(&self, session: u64) -> Option<&Session> {
        let evicted = || self.evicted_sessions.get(&session);
        self.sessions.get(&session).or_else(evicted)
    }

    /// The index at which a session was opened, unless it was closed.
    pub fn opened_at(&self, session: u64) -> Option<u64> {
        Some(self.open_or_evicted(session)?.opened_index)
    }

    pub fn evicted_sessions(&self) -> u64 {
        self.evicted_sessions.len() as u64
    }

    /// Whether a session is open.
    pub fn is_open(&self, session: u64) -> bool {
        self.sessions.contains_key(&session)
    }

    /// The request with this tag, if it is the newest request executed in its session.
    pub fn executed(&self, tag: SessionTag) -> Option<&ExecutedRequest> {
        let last_request = self.open_or_evicted(tag.session)?.last_request.as_ref()?;
        (last_request.sequence == tag.sequence).then_some(last_request)
    }

    /// The approximate size of a deep copy, in bytes.
    pub fn memory(&self) -> u64 {
        // Each item is assumed to take about 64 bytes beyond its own size.
        let sessions =
            (self.sessions.len() + self.evicted_sessions.len()) * (size_of::<Session>() + 64);
        let changes = self.changes.len() * (size_of::<Change>() + 64);
        (sessions + changes + 64 * self.newest_change_by_key.len()) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn command() -> impl Strategy<Value = Command> {
        let key = || (0..3u8).prop_map(|key| Payload::from(key.to_string().as_bytes()));
        let value = || (0..4u8).prop_map(|value| Payload::from(value.to_string().as_bytes()));
        let expect = prop_oneof![
            Just(Expect::Absent),
            value().prop_map(Expect::Value),
            (0..12u64).prop_map(Expect::Revision),
        ];
        // (key, expected value, new value)
        let compared = (0..3u8, prop::option::of(0..4u8), 0..4u8);
        let transaction = compared.prop_map(|(key, expect, value)| {
            let key = key.to_string();
            let value = value.to_string();
            let expect = expect.map(|expect| expect.to_string());
            let op = crate::base::action::Op::CompareAndSet { key, expect, value };
            crate::base::transact::command(&op).expect("compare-and-set is a write")
        });
        prop_oneof![
            4 => transaction,
            4 => (key(), value()).prop_map(|(key, value)| Command::Put { key, value }),
            2 => key().prop_map(|key| Command::Delete { key }),
            3 => (key(), expect, prop::option::of(value())).prop_map(|(key, expect, value)| {
                Command::CompareAndSet { key, expect, value }
            }),
            1 => Just(Command::OpenSession),
            1 => (1..12u64).prop_map(|session| Command::CloseSession { session }),
        ]
    }

    proptest! {
            /// Both stores give the same responses, and the history does not change.
            #[test]
            fn oracle_matches_store(
                // Each entry is a command with an optional (session ID, sequence number).
                entries in prop::collection::vec(
                    (command(), prop::option::of((1..6u64, 0..4u64))), 1..80,
                ),
            ) {
                let mut oracle = Oracle::default();
    let mut store = Store::new();
                let mut history = Vec::new();
                // Open three sessions first, so that some of the random tags are valid.
                let opening = (1..4).map(|_| Request::from(Command::OpenSession));
                let others = entries.into_iter().map(|(command, tag)| Request {
                    session: tag.map(|(session, sequence)| SessionTag { session, sequence }),
                    command,
                });
                for (at, request) in opening.chain(others).enumerate() {
                    // Leave gaps in the indexes, as no-op and membership entries do.
                    let index = 2 * at as u64 + 1;
                    let timestamp = 0;
                    let expected = store.apply(index, timestamp, &request.encode());
                    // The oracle needs the real response only for key migrations, so pass a dummy.
                    let response = oracle.execute(index, request, &CommandResult::Malformed);
                    let (ExpectedResponse::Executed(result) | ExpectedResponse::NotExecuted(result)) =
                        response;
                    prop_assert_eq!(result, expected);
                    history.push((index, store.clone()));
                }
                // Every past state must still be readable, also at the unused index after it.
                for (index, store) in history {
                    for key in [b"0", b"1", b"2"] {
                        let found = store.get(key);
                        prop_assert_eq!(oracle.item_at(key, index), found.as_ref());
                        prop_assert_eq!(oracle.item_at(key, index + 1), found.as_ref());
                    }
                    let open = store.sessions().all(|session| {
                        // A session's ID is the index that opened it, so it is at most `index`. Skip
                        // the sessions that a later entry has closed.
                        !oracle.is_open(session.id) || session.id <= index
                    });
                    prop_assert!(open);
                }
            }
        }
}
