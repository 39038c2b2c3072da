//! Recovery from stores that predate a key migration, or stopped during one.

use super::plan::{Planner, Role};
use super::{LeaseCopies, Stores, reconcile};
use raftwerk_kv::{
    Command, Copies, Keys, Lease, MigrationStep, Operation, Put, Request, Store, StoreError,
    Transaction,
};
use raftwerk_wire::ranges::{
    KeyMigration, KeyRange, MigrationEvent, MigrationPhase, RangeMap, range_keys,
};

fn record(map: &mut RangeMap, progress: MigrationEvent) {
    map.apply(&map.migration_decision(progress).unwrap());
}

/// Runs [`reconcile`] on these stores in place, and returns its loss messages.
fn reconcile_stores<const N: usize>(
    map: &mut RangeMap,
    stores: [(u32, &mut Store); N],
) -> Vec<String> {
    let mut all = Stores::from_iter(
        stores
            .iter()
            .map(|(group, store)| (*group, Store::clone(store))),
    );
    let lost = reconcile(map, &mut all);
    for (group, store) in stores {
        store.clone_from(&all[&group]);
    }
    lost
}

fn store_after(commands: &[Command]) -> Store {
    let mut store = Store::new();
    for (index, command) in (1..).zip(commands) {
        store.apply(index, 0, &Request::from(command.clone()).encode());
    }
    store
}

/// A map in which range 1 migrates the keys from `m` on to the new range 2. `None` means that the
/// migration has finished.
fn map(phase: Option<MigrationPhase>) -> RangeMap {
    let range = |group, from: &str| KeyRange {
        group,
        from: from.into(),
        ..KeyRange::default()
    };
    let mut map = RangeMap {
        ranges: vec![range(1, "a")],
        ..RangeMap::default()
    };
    let migration = KeyMigration {
        id: 1,
        source: 1,
        target: 2,
        from: "m".into(),
        // The range that the split creates. It owns no keys until the switch.
        unrouted_range: Some(range(2, "m")),
        ..KeyMigration::default()
    };
    record(&mut map, MigrationEvent::Begin(migration.into()));
    if phase != Some(MigrationPhase::Copying) {
        // The source had sealed one key, at revision 9.
        record(
            &mut map,
            MigrationEvent::Switch {
                keys: 1,
                revision: 9,
            },
        );
    }
    if phase.is_none() {
        record(&mut map, MigrationEvent::End);
    }
    map
}

/// A target that aborted the migration but has keys of its own has not taken over the source's.
#[test]
fn unrelated_keys_in_target_do_not_imply_switch() {
    let step = MigrationStep::Drop { fence: false };
    let mut target = store_after(&[Command::put("o", "own"), Command::Migration { id: 1, step }]);
    let mut map = map(Some(MigrationPhase::Copying));
    let mut source = store_after(&[Command::put("n", "v")]);
    reconcile_stores(&mut map, [(1, &mut source), (2, &mut target)]);
    assert_eq!((map.group_of(b"n"), source.keys()), (1, 1));
}

#[test]
fn target_continues_above_revision_of_lost_source() {
    let mut map = map(Some(MigrationPhase::Switched));
    let mut target = Store::new();
    reconcile_stores(&mut map, [(2, &mut target)]);
    assert!(target.revision() >= 9);
}

/// Combines the source, the target and the map at different steps of a migration of the key `n`.
#[test]
fn migrated_keys_are_kept_or_reported_missing() {
    let step = |step| Command::Migration { id: 1, step };
    // The source's log, replayed up to each step.
    let parts = range_keys("m", "");
    let steps = [
        Command::put("n", "v"),
        step(MigrationStep::Seal {
            parts,
            retires_source: false,
            source_anchor: b"a"[..].into(),
        }),
        step(MigrationStep::Drop { fence: true }),
    ];
    let [unsealed, sealed, dropped] = [1, 2, 3].map(|count| store_after(&steps[..count]));
    // The target's log, replayed up to each step.
    let parts = range_keys("m", "");
    let items = unsealed.range(b"", None, 1).items;
    let leases = Vec::new();
    let steps = [
        step(MigrationStep::Receive { parts }),
        step(MigrationStep::Add { leases, items }),
        step(MigrationStep::Activate { revision: 9 }),
    ];
    let [new, receiving, copied, activated] =
        [0, 1, 2, 3].map(|count| store_after(&steps[..count]));
    let copying = Some(MigrationPhase::Copying);
    let switched = Some(MigrationPhase::Switched);
    // Each case has the migration's phase in the map (`None` if it has ended), the source's and the
    // target's store, a part of the expected warning, and the group that ends up with the key `n`
    // (1 is the source, 2 the target, and `None` means that the key is lost).
    for (phase, source, target, loss, owner) in [
        (copying, &sealed, &copied, None, Some(1)),
        (copying, &sealed, &activated, Some("further"), Some(2)),
        (copying, &dropped, &copied, Some("further"), Some(2)),
        (switched, &sealed, &new, None, Some(2)),
        (switched, &sealed, &receiving, None, Some(2)),
        (switched, &unsealed, &activated, None, Some(2)),
        (switched, &dropped, &copied, None, Some(2)),
        (switched, &unsealed, &new, Some("missed part"), Some(2)),
        (switched, &dropped, &receiving, Some("missed part"), None),
        (None, &unsealed, &activated, None, Some(2)),
        (None, &dropped, &copied, Some("missed part"), Some(2)),
        (None, &dropped, &new, Some("missed part"), None),
    ] {
        let mut map = map(phase);
        let mut source = source.clone();
        let mut target = target.clone();
        let lost = reconcile_stores(&mut map, [(1, &mut source), (2, &mut target)]);
        assert_eq!(lost.len(), usize::from(loss.is_some()), "{lost:?}");
        assert!(loss.is_none_or(|loss| lost[0].contains(loss)), "{lost:?}");
        assert_eq!(map.migration, None);
        assert_eq!(map.group_of(b"n"), owner.unwrap_or(2));
        // Unless the source kept the key, it must reject requests for it.
        let is_fenced = source.check_keys(&Keys::prefix(b"n")) == Err(StoreError::Moved);
        assert_eq!(is_fenced, owner != Some(1));
        for (group, store) in [(1, source), (2, target)] {
            assert_eq!(store.keys(), usize::from(owner == Some(group)));
            assert_eq!(Store::decode(&store.encode()).as_ref(), Ok(&store));
        }
    }
    // A store of `main` (group 0) that has finished a migration unknown to the map is reported.
    assert!(reconcile(&mut RangeMap::default(), &mut [(0, dropped)].into())[0].contains("further"));

    // If the target has no store, the migration continues and the source keeps the key.
    for mut source in [unsealed, sealed] {
        let mut map = map(switched);
        reconcile_stores(&mut map, [(1, &mut source)]);
        assert!(
            map.incoming_migration(2).is_some()
                && source
                    .migration_chunk(1, Default::default(), 0)
                    .unwrap()
                    .keys
                    == 1
        );
    }
}

/// Range 1 now owns `b..m`. Its saved store had other bounds, so other groups' stores (donors) fill
/// the gaps.
#[test]
fn each_key_comes_from_its_previous_owner() {
    let mut map = map(None);
    map.ranges[0].from = "b".into();
    map.ranges[0].former_to = Some("p".into());
    let store = |keys: &str, value| {
        store_after(&Vec::from_iter(
            keys.split(' ').map(|key| Command::put(key, value)),
        ))
    };
    let own = store("a c h n r", "0");
    let partial = store("c d", "1");
    let complete = store("a d h", "2");
    let donors = [
        (Role::Partial, "b", "g", &partial),
        (Role::Donor, "a", "x", &complete),
    ];
    // Each case has the bounds of the own store when it was saved, how many of `donors` are
    // available, the recovered keys, and whether none may be missing. In the recovered keys, `a0`
    // means that the key `a` came from the store with the value 0.
    for (from, to, donor_count, expected, is_complete) in [
        ("b", "m", 0, "a0c0h0r0", true),
        ("g", "x", 0, "a0c0h0", false),
        ("g", "m", 1, "a0c0d1h0r0", false),
        ("g", "m", 2, "a0d2h0r0", true),
    ] {
        let mut planner = Planner::new(&map, 1);
        planner.add(Role::Own, range_keys(from, to), &own);
        for (role, from, to, store) in &donors[..donor_count] {
            planner.add(*role, range_keys(from, to), store);
        }
        let plan = planner.plan();
        let mut found = Vec::new();
        plan.scan(&mut |item| {
            // Each value is the digit of the store that the key came from.
            found.extend([item.key[0], item.value[0]]);
            Ok(())
        })
        .unwrap();
        assert_eq!(str::from_utf8(&found), Ok(expected));
        // The interval from "b" to "b" is empty, so a complete plan has no missing keys.
        let missing_end = if is_complete { "b" } else { "g" };
        assert_eq!(plan.missing, range_keys("b", missing_end));
    }
}

/// Grants lease 7, and attaches the key `n`.
fn leased() -> Vec<Command> {
    let put = Put {
        lease: Some(7),
        ..Put::new("n", "v")
    };
    let attach = Transaction {
        success: vec![Operation::Put(put)],
        ..Transaction::default()
    };
    vec![
        Command::GrantLease {
            lease: 7,
            seconds: 9,
        },
        Command::Transaction(attach),
    ]
}

/// Lease 7, shared between groups. `mark` is the ID that its copies have in common, and `anchors`
/// has one key of each group, separated by spaces.
fn shared_lease(mark: u64, anchors: &str) -> Lease {
    let anchors = anchors
        .split(' ')
        .map(|key| key.as_bytes().into())
        .collect();
    Lease {
        copies: Some(Copies { mark, anchors }.into()),
        ..Lease::new(7, 9)
    }
}

#[test]
fn saved_leases_are_linked_with_current_copies() {
    let plain = || Lease::new(7, 9);
    let shared = || shared_lease(5, "a m");
    // Each case has the saved leases of group 1, the copies in running groups, and the linked
    // result. In this map, the keys `a` and `b` route to group 1, `m` and `z` to group 2, and `0`
    // to `main`.
    for (saved, leases, expected) in [
        // The saved lease predates the split, and is linked with the copy that the split made.
        (vec![plain()], vec![shared()], shared()),
        // If the marks differ, the running group's copy wins.
        (vec![shared_lease(4, "a z")], vec![shared()], shared()),
        // A lease that lists no copy in group 1 is unrelated.
        (vec![plain()], vec![shared_lease(5, "0 m")], plain()),
        // Saved copies with the same mark are merged.
        (
            vec![shared(), shared_lease(5, "b z")],
            vec![],
            shared_lease(5, "a b m z"),
        ),
        // Unrelated saved leases lose their links, and the longer TTL wins.
        (vec![shared(), Lease::new(7, 60)], vec![], Lease::new(7, 60)),
    ] {
        let copies = LeaseCopies {
            leases,
            unavailable: Vec::new(),
        };
        assert_eq!(copies.relink(&map(None), 1, saved), [expected]);
        assert_eq!(copies.relink(&map(None), 1, Vec::new()), []);
    }
}

/// Two ranges that are recovered from one backup from before their split get linked copies of its
/// lease.
#[test]
fn both_halves_of_split_share_restored_lease() {
    let map = map(None);
    let saved = store_after(&leased());
    let [low, high] = [(1, Role::Own), (2, Role::Donor)].map(|(group, role)| {
        let mut planner = Planner::new(&map, group);
        planner.add(role, range_keys("a", ""), &saved);
        let copies = LeaseCopies {
            leases: Vec::new(),
            // The other half of the split.
            unavailable: vec![if group == 1 { 2 } else { 1 }],
        };
        planner.plan().leases(&copies).unwrap()
    });
    assert_eq!(low, [shared_lease(low[0].mark().unwrap(), "a m")]);
    assert_eq!(low, high);
}

/// The source's lease is linked with the target's copy only if the source missed the migration that
/// made the copy. A lease that was granted again afterward is unrelated.
#[test]
fn survivor_links_leases_only_for_missed_migrations() {
    let step = |step| Command::Migration { id: 1, step };
    let target = store_after(&[
        step(MigrationStep::Receive {
            parts: range_keys("m", ""),
        }),
        step(MigrationStep::Add {
            leases: vec![shared_lease(5, "a m")],
            items: Vec::new(),
        }),
        step(MigrationStep::Activate { revision: 9 }),
    ]);
    let regranted = vec![
        step(MigrationStep::Drop { fence: true }),
        leased().remove(0),
    ];
    // Each case has the source's log, and the mark of its lease 7 afterwards: `None` if the lease
    // does not exist, and `Some(None)` if it is not shared.
    for (commands, mark) in [
        (vec![], None),
        (leased(), Some(Some(5))),
        (regranted, Some(None)),
    ] {
        let mut map = map(Some(MigrationPhase::Switched));
        let mut source = store_after(&commands);
        reconcile_stores(&mut map, [(1, &mut source), (2, &mut target.clone())]);
        assert_eq!(source.lease(7).map(|lease| lease.mark()), mark);
    }
}

/// A key that the target had before the migration is not mistaken for progress of the copy.
#[test]
fn old_key_in_target_does_not_hide_unsealed_keys() {
    let mut source = store_after(&leased());
    let mut target = store_after(&[Command::put("z", "old")]);
    reconcile_stores(
        &mut map(Some(MigrationPhase::Switched)),
        [(1, &mut source), (2, &mut target)],
    );
    assert_eq!((target.keys(), target.keys_of_lease(7).count()), (2, 1));
}
