//! From request format 8 on, a migration compacts only the keys that it moves.

use crate::{ExpectedItem, Log, NO_LIMIT, ONE_EVENT, bytes, item, snapshot_version};
use proptest::prelude::*;
use raftwerk_kv::{
    Change, Command, CommandResult, Compacted, Event, KeyValue, Keys, LEASE_LOG_VERSION,
    MAX_MIGRATED_INTERVALS, MIGRATED_VERSION, MigrationStep, Operation, Put, Range, Request, Store,
    StoreError, Transaction, Watch, Watchers,
};
use std::collections::BTreeMap;
use std::task::Poll;

/// The keys are single letters.
const LETTERS: std::ops::Range<u8> = b'a'..b'g';

/// A read at this revision sees the current state.
const CURRENT: u64 = 0;

fn between(first: u8, end: u8) -> Keys {
    Keys::Between([first].into(), [end].into())
}

fn transaction(success: Vec<Operation>) -> Command {
    Command::Transaction(Transaction {
        success,
        ..Transaction::default()
    })
}

impl Log {
    /// Applies a command in a newer request format than it needs.
    fn submit_as(&mut self, version: u8, command: Command) -> CommandResult {
        let entry = Request::from(command).encode();
        self.append(Request::upgrade_format(&entry, version).expect("its format is older"))
    }

    fn migrate(&mut self, version: u8, steps: impl IntoIterator<Item = MigrationStep>) {
        let id = self.store.last_migration_id() + 1;
        for step in steps {
            let result = self.submit_as(version, Command::Migration { id, step });
            assert!(!matches!(result, CommandResult::Rejected(_)), "{result:?}");
        }
    }

    /// Migrates keys to another store, using this request format. This store keeps accepting writes
    /// to them afterwards.
    fn migrate_out(&mut self, version: u8, keys: Keys) {
        self.migrate(version, [seal(keys), MigrationStep::Drop { fence: false }]);
    }

    fn read_at(&self, keys: Keys, revision: u64) -> Result<Vec<KeyValue>, StoreError> {
        let found = self.store.read(&Range {
            revision,
            ..Range::of(keys)
        })?;
        assert_eq!(found.count, found.items.len() as u64);
        Ok(found.items)
    }
}

/// The source's first migration step: it stops serving these keys.
fn seal(keys: Keys) -> MigrationStep {
    MigrationStep::Seal {
        parts: vec![keys],
        retires_source: false,
        source_anchor: bytes("home"),
    }
}

fn watched_changes(mut watch: Watch, store: &Store) -> Result<Vec<Change>, Compacted> {
    let mut changes = Vec::new();
    while let Some(update) = watch.read(store, ONE_EVENT)? {
        changes.extend(update.events.into_iter().map(|event| event.change));
    }
    Ok(changes)
}

#[derive(Clone, Debug)]
enum Action {
    /// One transaction that puts (true) or deletes (false) each of these one-letter keys.
    Write(BTreeMap<u8, bool>),
    /// Compact this far below the current revision.
    Compact(u64),
    MigrateOut(Keys),
    /// Start to migrate the interval away, and then take it back.
    Abort(Keys),
    /// Receive the interval, with one key that was written at this revision.
    Receive(Keys, u64),
}

fn steps() -> impl Strategy<Value = Vec<Action>> {
    prop::collection::vec(action(), 0..24)
}

fn action() -> impl Strategy<Value = Action> {
    let keys = || (LETTERS, 1..3_u8).prop_map(|(first, length)| between(first, first + length));
    prop_oneof![
        6 => prop::collection::btree_map(LETTERS, prop::bool::weighted(0.7), 1..4).prop_map(Action::Write),
        1 => (0..12_u64).prop_map(Action::Compact),
        1 => keys().prop_map(Action::MigrateOut),
        1 => keys().prop_map(Action::Abort),
        1 => (keys(), 2..30_u64).prop_map(|(keys, revision)| Action::Receive(keys, revision)),
    ]
}

/// A reference model that keeps every state, change and migration.
#[derive(Default)]
struct Model {
    /// All keys, at each revision that an action has reached.
    states: BTreeMap<u64, Vec<KeyValue>>,
    changes: Vec<Change>,
    /// Each migrated interval, with the store's revision after its migration.
    migrations: Vec<(u64, Keys)>,
    compacted: u64,
}

impl Model {
    /// Applies an action to the store, and records the resulting changes, migration and state.
    fn apply(&mut self, log: &mut Log, action: Action) {
        let before = log.store.revision();
        let migrated_keys = match action {
            Action::Write(keys) => {
                let operations = keys.into_iter().map(|(key, is_put)| match is_put {
                    true => Operation::Put(Put::new([key], before.to_string())),
                    false => Operation::Delete {
                        keys: Keys::One([key].into()),
                        previous: false,
                    },
                });
                log.submit(transaction(operations.collect()));
                let new_changes = log
                    .store
                    .changes_after(before, NO_LIMIT)
                    .expect("new changes are not compacted");
                self.changes.extend(new_changes.items);
                None
            }
            Action::Compact(distance) => {
                let revision = before.saturating_sub(distance);
                log.submit(Command::Compact { revision });
                self.compacted = self.compacted.max(revision);
                None
            }
            Action::MigrateOut(keys) => {
                log.migrate_out(MIGRATED_VERSION, keys.clone());
                Some(keys)
            }
            Action::Abort(keys) => {
                // On the source, `Activate` aborts the migration, and serves the keys again.
                let steps = [seal(keys.clone()), MigrationStep::Activate { revision: 0 }];
                log.migrate(MIGRATED_VERSION, steps);
                Some(keys)
            }
            // A store can receive only an interval in which it has no keys.
            Action::Receive(keys, _) if log.read_at(keys.clone(), CURRENT) != Ok(Vec::new()) => {
                None
            }
            Action::Receive(keys, revision) => {
                let key = str::from_utf8(keys.first()).expect("a letter");
                let steps = [
                    MigrationStep::Receive {
                        parts: vec![keys.clone()],
                    },
                    MigrationStep::Add {
                        leases: Vec::new(),
                        items: vec![item(key, "moved").created_at(revision)],
                    },
                    MigrationStep::Activate { revision },
                ];
                log.migrate(MIGRATED_VERSION, steps);
                Some(keys)
            }
        };
        let revision = log.store.revision();
        self.migrations
            .extend(migrated_keys.map(|keys| (revision, keys)));
        let state = log
            .read_at(Keys::all(), CURRENT)
            .expect("the current revision");
        self.states.insert(revision, state);
    }

    /// Checks a read and a watch of `keys` at `revision`. Both must fail if and only if the
    /// revision precedes a compaction or a migration of those keys.
    fn check(&self, log: &Log, keys: &Keys, revision: u64) {
        let migrations = self.migrations.iter();
        let of_these_keys = migrations.filter(|(_, moved)| moved.overlap(keys).is_some());
        let last_migration = of_these_keys
            .map(|(revision, _)| *revision)
            .max()
            .unwrap_or(0);
        let oldest = last_migration.max(self.compacted);
        let watch = Watch::new(keys.clone(), revision - 1);
        let mut expected = self.changes.clone();
        expected.retain(|change| change.revision() >= revision && keys.contains(change.key()));
        let read = log.read_at(keys.clone(), revision);
        if revision < oldest {
            assert_eq!(read, Err(StoreError::Compacted { revision: oldest }));
            // A read reports the oldest readable revision, and a watch the last lost one.
            let error = Compacted {
                revision: oldest - 1,
            };
            assert_eq!(watch.check(&log.store), Err(error));
            assert_eq!(watched_changes(watch.clone(), &log.store), Err(error));
            // The watch may be able to resume across a compaction, but never across a migration.
            if let Some(resumed) = watch.resume(&log.store) {
                assert!(revision >= last_migration);
                assert_eq!(watched_changes(resumed, &log.store), Ok(expected));
            }
            return;
        }
        let state = self.states.range(..=revision).next_back();
        let mut state = state.map_or(Vec::new(), |(_, state)| state.clone());
        state.retain(|item| keys.contains(&item.key));
        assert_eq!(read, Ok(state), "{keys:?} at {revision}");
        assert_eq!(watched_changes(watch, &log.store), Ok(expected));
    }
}

proptest! {
    #[test]
    fn only_migrated_keys_lose_their_history(steps in steps()) {
        let mut log = Log::default();
        let mut model = Model::default();
        // This changes no key, and only switches the store to request format 8.
        log.submit_as(MIGRATED_VERSION, Command::delete("none"));
        for step in steps {
            model.apply(&mut log, step);
            let loaded = Store::decode(&log.store.encode()).unwrap();
            prop_assert_eq!(&loaded, &log.store);
            log.store = loaded;
        }
        // A replica that replayed the log must equal the one that restarted from every snapshot.
        let mut replayed = Log::default();
        for entry in &log.entries {
            replayed.append(entry.clone());
        }
        prop_assert_eq!(replayed.store.encode(), log.store.encode());
        let newest = log.store.revision();
        prop_assert!(replayed.store.records(newest).eq(log.store.records(newest)));
        for first in LETTERS {
            for keys in [Keys::One([first].into()), between(first, first + 3)] {
                for revision in 1..=newest {
                    model.check(&log, &keys, revision);
                }
            }
        }
    }
}

/// What happens between two reads of the watches.
#[derive(Clone, Debug)]
enum Traffic {
    Action(Action),
    /// This many revisions that put the key, enough for several bookmarks.
    Versions(u8, usize),
    /// One revision that deletes and puts these keys, among this many others.
    Crowd(BTreeMap<u8, bool>, u8),
}

fn traffic() -> impl Strategy<Value = Vec<Traffic>> {
    let keys = prop::collection::btree_map(LETTERS, any::<bool>(), 0..3);
    let traffic = prop_oneof![
        3 => action().prop_map(Traffic::Action),
        1 => (LETTERS, 1..40_usize).prop_map(|(key, count)| Traffic::Versions(key, count)),
        3 => (keys, 0..90_u8).prop_map(|(keys, others)| Traffic::Crowd(keys, others)),
    ];
    prop::collection::vec(traffic, 0..24)
}

/// The events of `watch` after `after`, by a plain scan of all changes.
fn plain_scan(store: &Store, changes: &[Change], watch: &Watch, after: u64) -> Vec<Event> {
    let wanted = changes.iter().filter(|change| {
        let is_put = matches!(change, Change::Put(_));
        change.revision() > after
            && watch.keys.contains(change.key())
            && if is_put { watch.puts } else { watch.deletes }
    });
    let event = |change: &Change| {
        let before = store.read(&Range {
            revision: change.revision() - 1,
            ..Range::of(Keys::One(change.key().clone()))
        });
        let previous = before.ok().and_then(|mut found| found.items.pop());
        Event {
            change: change.clone(),
            previous: previous.filter(|_| watch.previous),
        }
    };
    wanted.map(event).collect()
}

/// Reads once, and returns whether the watch has caught up.
fn read_some(
    watch: &mut Watch,
    store: &Store,
    (max_bytes, steps): (usize, usize),
    events: &mut Vec<Event>,
) -> Result<bool, Compacted> {
    match watch.read_within(store, max_bytes, steps)? {
        Poll::Ready(None) => return Ok(true),
        Poll::Ready(Some(update)) => events.extend(update.events),
        Poll::Pending => {}
    }
    Ok(false)
}

proptest! {
    /// Watches that search and pause get the events of a plain scan. Some start when the history is
    /// complete, and others read a little after each change of the store.
    #[test]
    fn searching_watch_matches_plain_scan(
        traffic in traffic(),
        (puts, deletes, previous) in any::<(bool, bool, bool)>(),
        limits in (prop_oneof![Just(ONE_EVENT), Just(NO_LIMIT)], 1..200_usize),
    ) {
        let mut log = Log::default();
        let mut model = Model::default();
        log.submit_as(MIGRATED_VERSION, Command::delete("none"));
        let watch = |keys: &Keys, after| {
            let mut watch = Watch::new(keys.clone(), after);
            (watch.puts, watch.deletes, watch.previous) = (puts, deletes, previous);
            watch
        };
        let intervals = LETTERS.flat_map(|first| [Keys::One([first].into()), between(first, first + 2)]);
        let intervals = Vec::from_iter(intervals);
        let mut slow = Vec::from_iter(intervals.iter().map(|keys| (watch(keys, 1), Vec::new())));
        for step in traffic {
            let actions = match step {
                Traffic::Action(action) => vec![action],
                Traffic::Versions(key, count) => vec![Action::Write([(key, true)].into()); count],
                Traffic::Crowd(mut keys, others) => {
                    // The other keys lie on both sides of the letters.
                    keys.extend((0..others).map(|other| (other + other % 2 * 128, true)));
                    vec![Action::Write(keys)]
                }
            };
            actions.into_iter().for_each(|action| model.apply(&mut log, action));
            slow.retain_mut(|(watch, events)| read_some(watch, &log.store, limits, events).is_ok());
        }
        let store = &log.store;
        for (mut watch, mut events) in slow {
            while !read_some(&mut watch, store, limits, &mut events).unwrap() {}
            // The earlier reads saw previous versions that may be compacted by now.
            let changes = |events: Vec<Event>| Vec::from_iter(events.into_iter().map(|event| event.change));
            prop_assert_eq!(changes(events), changes(plain_scan(store, &model.changes, &watch, 1)));
        }
        for keys in &intervals {
            let oldest = store.compacted_revision_of(keys);
            for after in (oldest..store.revision()).step_by(5) {
                let mut watch = watch(keys, after);
                let mut events = Vec::new();
                while !read_some(&mut watch, store, limits, &mut events).unwrap() {}
                prop_assert_eq!(events, plain_scan(store, &model.changes, &watch, after));
            }
        }
    }
}

/// A migration in request format 7 compacts the history of every key. In format 8 it compacts only
/// the history of the keys that it moves.
#[test]
fn older_entries_still_compact_the_whole_store() {
    let mut log = Log::default();
    log.put("a", "1");
    log.migrate_out(LEASE_LOG_VERSION, between(b'm', b't'));
    // The store skips to revision 4, and compacts everything before it. Request format 7 needs
    // snapshot version 5, and format 8 needs version 6.
    assert_eq!(log.store.oldest_revision(), 4);
    assert_eq!(snapshot_version(&log.store), 5);
    log.put("a", "2");
    log.migrate_out(MIGRATED_VERSION, between(b'x', b'y'));
    // This migration leaves the history of `a` alone.
    assert_eq!(log.store.oldest_revision(), 4);
    assert_eq!(snapshot_version(&log.store), 6);
    let found = log.read_at(Keys::One(bytes("a")), 4);
    assert_eq!(found, Ok(vec![item("a", "1").created_at(2)]));
    assert_eq!(Store::decode(&log.store.encode()), Ok(log.store));
}

#[test]
fn a_migration_frees_the_history_of_its_keys() {
    let mut log = Log::default();
    // This migration moves nothing, but switches the store to request format 8.
    log.migrate_out(MIGRATED_VERSION, between(b'x', b'y'));
    log.put("m", "1");
    log.put("m", "2");
    log.delete("m");
    log.migrate_out(MIGRATED_VERSION, between(b'm', b't'));
    assert_eq!((log.store.bytes(), log.store.history_bytes()), (0, 0));
}

/// A watch is midway through a transaction's events when earlier keys of that transaction migrate
/// away. It must still deliver exactly the remaining events.
#[test]
fn fragmented_watch_survives_migration_of_other_keys() {
    let mut log = Log::default();
    let puts = ["a1", "a2", "m1", "m2", "m3"].map(|key| Operation::Put(Put::new(key, "")));
    log.submit(transaction(puts.into()));
    let mut watch = Watch::new(Keys::prefix(b"m"), 1);
    // Read only the event for `m1`.
    assert!(watch.read(&log.store, ONE_EVENT).unwrap().unwrap().fragment);
    log.migrate_out(MIGRATED_VERSION, Keys::prefix(b"a"));
    assert_eq!(watch.rest_of_revision(&log.store), 2);
    let rest = watched_changes(watch, &log.store).unwrap();
    assert!(rest.iter().map(Change::key).eq(&["m2", "m3"].map(bytes)));
}

#[test]
fn idle_watch_of_migrated_keys_is_cancelled() {
    let mut log = Log::default();
    let mut watchers = Watchers::default();
    let mut watch = Watch::new(Keys::prefix(b"m"), 1);
    watchers.observe(&log.store);
    let watch_id = 1;
    watchers.wait(watch_id, &watch);
    log.migrate_out(MIGRATED_VERSION, between(b'm', b't'));
    watchers.observe(&log.store);
    assert!(watchers.take_due(NO_LIMIT).contains(&watch_id));
    watchers.resume(watch_id, &mut watch);
    assert!(watch.read(&log.store, ONE_EVENT).is_err());
}

/// A store remembers a limited number of migrated intervals. Beyond the limit, it forgets the
/// oldest, and compacts all keys up to that migration.
#[test]
fn too_many_migrated_intervals_compact_the_oldest_history() {
    let mut log = Log::default();
    let interval = |number: usize| Keys::prefix(format!("m{number:04}").as_bytes());
    // Interval 7 migrates twice, but is remembered only once.
    for number in (0..MAX_MIGRATED_INTERVALS).chain([7]) {
        log.migrate_out(MIGRATED_VERSION, interval(number));
    }
    assert_eq!(log.store.oldest_revision(), 0, "nothing is compacted");
    log.migrate_out(MIGRATED_VERSION, Keys::prefix(b"z"));
    // Interval 0 is forgotten. Its migration had made the new store skip from revision 1 to 3.
    assert_eq!(log.store.oldest_revision(), 3);
    assert_eq!(Watch::new(interval(0), 1).resume(&log.store), None);
    assert_eq!(Store::decode(&log.store.encode()), Ok(log.store));
}
