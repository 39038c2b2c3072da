//! Properties of the store under random commands.

use proptest::prelude::*;
use raftwerk_kv::{Change, Command, KeyValue, Keys, Payload, Range, Request, Store, StoreError};

use crate::generators::{basic_command, detail, program, range, steps};
use crate::model::{run, run_steps};
use crate::{Log, NO_LIMIT};

/// Replays a log on a replica that restarts from a snapshot after `snapshot_at` entries.
fn assert_snapshot_changes_nothing(log: &Log, snapshot_at: usize) {
    let mut replica = Store::new();
    for (at, entry) in log.entries.iter().enumerate() {
        if at == snapshot_at {
            let copy = Store::decode(&replica.encode()).expect("a valid snapshot");
            assert_eq!(&copy, &replica);
            replica = copy;
        }
        let index = at as u64 + 1;
        replica.apply(index, 10 * index, entry);
    }
    assert_eq!(&replica, &log.store);
    assert_eq!(replica.encode(), log.store.encode());
    assert_eq!(replica.digest(), log.store.digest());
    assert_eq!(replica.state_digest(), log.store.state_digest());
    assert_eq!(replica.content_digest(), log.store.content_digest());
}

proptest! {
    /// Every page of keys, the change history and the open sessions agree with the reference model.
    #[test]
    fn results_and_state_match_model(steps in steps(), limit in 0..7usize) {
        let (Log { store, .. }, model) = run_steps(&steps);
        prop_assert_eq!(store.revision(), model.revision());
        prop_assert_eq!(store.keys(), model.now().len());
        for prefix in ["", "a", "b", "ba", "x"].map(str::as_bytes) {
            let all: Vec<_> =
                model.now().into_values().filter(|item| item.key.starts_with(prefix)).collect();
            for after in [None, Some("a"), Some("ab"), Some("bb"), Some("z")] {
                let after = after.map(str::as_bytes);
                let expected: Vec<_> = all.iter().filter(|item| Some(&item.key[..]) > after).collect();
                let page = store.range(prefix, after, limit);
                prop_assert!(page.items.iter().eq(expected.iter().copied().take(limit)));
                prop_assert_eq!(page.more, expected.len() > limit);
            }
        }
        let changes = store.changes_after(0, NO_LIMIT).unwrap().items;
        let reported = changes.iter().map(|change| match change {
            Change::Put(item) => (item.key.clone(), Some(item.clone())),
            Change::Deleted { key, .. } => (key.clone(), None),
        });
        prop_assert!(reported.eq(model.changes.concat()));
        let open: Vec<u64> = store.sessions().map(|session| session.id).collect();
        prop_assert!(open.iter().eq(model.sessions.keys()));
    }

    #[test]
    fn a_replica_from_a_snapshot_is_identical(steps in steps(), snapshot_at in 0..80usize) {
        assert_snapshot_changes_nothing(&run_steps(&steps).0, snapshot_at);
    }

    #[test]
    fn clone_is_isolated_from_writes(steps in steps(), more in steps()) {
        let mut log = run_steps(&steps).0;
        let kept = log.store.clone();
        let bytes = log.store.encode();
        for step in &more {
            log.submit(step.command.clone());
        }
        prop_assert_eq!(kept.encode(), bytes);
        prop_assert_eq!(kept == log.store, more.is_empty());
    }

    #[test]
    fn retry_returns_cached_result(steps in steps(), command in basic_command()) {
        let mut log = run_steps(&steps).0;
        let session = log.open_session();
        let request = Request::tagged(session, 1, command);
        let result = log.submit(request.clone());
        // A request that closes its own session also discards its cached result.
        prop_assume!(request.command != Command::CloseSession { session });
        let before = (log.store.revision(), log.store.range(b"", None, NO_LIMIT));
        for _ in 0..3 {
            prop_assert_eq!(log.submit(request.clone()), result.clone());
        }
        prop_assert_eq!((log.store.revision(), log.store.range(b"", None, NO_LIMIT)), before);
    }

    /// Replacing any one log entry with a different one changes the running digest.
    #[test]
    fn digest_covers_every_entry(
        steps in steps(),
        at in any::<prop::sample::Index>(),
        other in basic_command(),
    ) {
        prop_assume!(!steps.is_empty());
        let log = run_steps(&steps).0;
        let mut entries = log.entries.clone();
        let at = at.index(entries.len());
        let other = Request::from(other).encode();
        let same = entries[at] == other;
        entries[at] = other;
        let mut changed = Log::default();
        for entry in entries {
            changed.append(entry);
        }
        prop_assert_eq!(changed.store.digest() == log.store.digest(), same);
    }

    #[test]
    fn reads_and_changes_match_model(
        program in program(30),
        reads in prop::collection::vec(range(), 20),
        limit in 0..7usize,
    ) {
        let (Log { store, .. }, model) = run(&program);
        prop_assert_eq!(store.revision(), model.revision());
        prop_assert_eq!(store.oldest_revision(), model.compacted);
        for range in &reads {
            prop_assert_eq!(store.read(range), model.read(range), "{:?}", range);
        }
        // From every start revision, a page of changes must be a prefix of the model's changes.
        for after in 0..model.revision() + 2 {
            // A compaction keeps the changes of its own revision.
            let is_compacted = after + 1 < model.compacted;
            let Ok(found) = store.changes_after(after, limit) else {
                prop_assert!(is_compacted);
                continue;
            };
            prop_assert!(!is_compacted);
            let reported: Vec<(u64, Payload, Option<KeyValue>)> = found.items.iter().map(|change| {
                let item = match change {
                    Change::Put(item) => Some(item.clone()),
                    Change::Deleted { .. } => None,
                };
                (change.revision(), change.key().clone(), item)
            }).collect();
            // The first write is revision 2.
            let expected = (2..).zip(&model.changes).filter(|(revision, _)| *revision > after);
            let expected: Vec<(u64, Payload, Option<KeyValue>)> = expected
                .flat_map(|(revision, all)| {
                    all.iter().map(move |(key, item)| (revision, key.clone(), item.clone()))
                })
                .collect();
            prop_assert!(expected.starts_with(&reported));
            let next = expected.get(reported.len()).map(|(revision, ..)| *revision);
            prop_assert_eq!(found.more, next.is_some());
            // The next page must not continue this page's last revision.
            let first_revision = reported.first().map_or(0, |(revision, ..)| *revision);
            let last_revision = reported.last().map_or(0, |(revision, ..)| *revision);
            prop_assert_ne!(next, Some(last_revision));
            // Only a single revision may exceed the limit.
            prop_assert!(reported.len() <= limit || first_revision == last_revision);
        }
        let leases: Vec<(i64, u64)> = store.leases().map(|lease| (lease.id, lease.seconds)).collect();
        prop_assert!(leases.iter().copied().eq(model.leases.clone()));
        for (lease, _) in leases {
            let attached = model.now().into_values().filter(|item| item.lease == lease);
            prop_assert!(store.keys_of_lease(lease).cloned().eq(attached.map(|item| item.key)));
        }
    }

    #[test]
    fn a_replica_from_an_mvcc_snapshot_is_identical(program in program(30), snapshot_at in 0..31usize) {
        assert_snapshot_changes_nothing(&run(&program).0, snapshot_at);
    }

    /// Enabling MVCC during an upgrade changes only which history is available.
    #[test]
    fn versions_are_kept_from_the_first_newer_request_on(
        steps in steps(),
        command in basic_command(),
        detail in detail(),
    ) {
        let old = run_steps(&steps).0;
        let mut new = Log { store: old.store.clone(), entries: Vec::new() };
        let revision = old.store.revision();
        let past = Range { revision: revision - 1, ..Range::of(Keys::all()) };
        if revision > 1 {
            prop_assert_eq!(new.store.read(&past), Err(StoreError::Compacted { revision }));
        }
        // Apply the same command to both stores. Only `new` gets it in format 4, which enables
        // MVCC.
        let entry = Request::from(command).encode_with(detail);
        let upgraded = Request::upgrade_format(&entry, 4).unwrap();
        prop_assert_eq!(Request::upgrade_format(&upgraded, 4), None);
        let mut old = old;
        prop_assert_eq!(new.append(upgraded), old.append(entry));
        prop_assert!(new.store.keeps_versions() && !old.store.keeps_versions());
        prop_assert_eq!(new.store.range(b"", None, NO_LIMIT), old.store.range(b"", None, NO_LIMIT));
        prop_assert!(new.store.sessions().eq(old.store.sessions()));
        let range_at_upgrade = Range { revision, ..Range::of(Keys::all()) };
        prop_assert!(new.store.read(&range_at_upgrade).is_ok());
        prop_assert_eq!(Store::decode(&new.store.encode()), Ok(new.store));
    }
}
