//! Recovery from stores that predate a key migration, or stopped during one.

use super::plan::{Planner, Role};
use super::{LeaseCopies, Stores, reconcile};
use crate::backup::{BackupHeader, BackupSource};
use raftwerk_kv::{
    Command, Copies, Keys, Lease, MigrationStep, Operation, Put, Request, Store, StoreError,
    Transaction,
};
use raftwerk_node::unapplied::Unapplied;
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::ranges::{
    KeyMigration, KeyRange, MigrationEvent, MigrationPhase, RangeMap, range_keys,
};

// The group IDs of the two ranges in `split_map`.
const SOURCE: GroupId = GroupId(1);
const TARGET: GroupId = GroupId(2);

/// An arbitrary mark: the number that all copies of one lease have in common.
const MARK: u64 = 5;

fn record(map: &mut RangeMap, progress: MigrationEvent) {
    map.apply(&map.migration_decision(progress).unwrap());
}

/// Runs [`reconcile`] on these stores in place, and returns its loss messages.
fn reconcile_stores<const N: usize>(
    map: &mut RangeMap,
    stores: [(GroupId, &mut Store); N],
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
        let timestamp = 0;
        store.apply(index, timestamp, &Request::from(command.clone()).encode());
    }
    store
}

/// The range map during a split. `SOURCE` owns the keys from `a` on, and migrates those from `m` on
/// to the new range `TARGET`. They belong to `TARGET` once the phase is `Switched`. A `phase` of
/// `None` means that the migration has finished.
fn split_map(phase: Option<MigrationPhase>) -> RangeMap {
    split_map_at("a", "m", phase)
}

/// Like [`split_map`], with other lower bounds for the two ranges.
fn split_map_at(source_from: &str, target_from: &str, phase: Option<MigrationPhase>) -> RangeMap {
    let range = |group, from: &str| KeyRange {
        group,
        from: from.into(),
        ..KeyRange::default()
    };
    let mut map = RangeMap {
        ranges: vec![range(SOURCE, source_from)],
        ..RangeMap::default()
    };
    let migration = KeyMigration {
        id: 1,
        source: SOURCE,
        target: TARGET,
        from: target_from.into(),
        // The range that the split creates. It owns no keys while they are being copied.
        unrouted_range: Some(range(TARGET, target_from)),
        ..KeyMigration::default()
    };
    record(&mut map, MigrationEvent::Begin(migration.into()));
    if phase != Some(MigrationPhase::Copying) {
        // Make the target the owner. The source had one key to migrate, and was at revision 9.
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

/// The target has aborted the migration (`Drop`), but holds an unrelated key. That key must not be
/// taken as a sign that the migration succeeded, so `n` stays in the source.
#[test]
fn unrelated_keys_in_target_do_not_imply_switch() {
    let step = MigrationStep::Drop { fence: false };
    let mut target = store_after(&[Command::put("o", "own"), Command::Migration { id: 1, step }]);
    let mut map = split_map(Some(MigrationPhase::Copying));
    let mut source = store_after(&[Command::put("n", "v")]);
    reconcile_stores(&mut map, [(SOURCE, &mut source), (TARGET, &mut target)]);
    assert_eq!((map.group_of(b"n"), source.keys()), (SOURCE, 1));
}

/// The source is lost, but the map records that it had reached revision 9.
#[test]
fn target_continues_above_revision_of_lost_source() {
    let mut map = split_map(Some(MigrationPhase::Switched));
    let mut target = Store::new();
    reconcile_stores(&mut map, [(TARGET, &mut target)]);
    assert!(target.revision() >= 9);
}

/// Combines the source, the target and the map at different steps of a migration of the key `n`.
#[test]
fn migrated_keys_are_kept_or_reported_missing() {
    let step = |step| Command::Migration { id: 1, step };
    // The source's log, replayed up to each step. `Seal` blocks access to the migrating keys.
    // `Drop` deletes them, and `fence` makes the source reject them as moved from then on.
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
    // The target's log, replayed up to each step. It starts to receive, stores a copy of the key,
    // and finally serves it.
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
    // Each case has:
    // - the migration's phase in the map (`None` if it has ended),
    // - the source's and the target's store,
    // - a part of the expected warning: a store is "further" along than the map, or has "missed
    //   part" of the migration,
    // - the group that ends up with the key `n` (`None` if the key is lost).
    for (phase, source, target, warning, owner) in [
        (copying, &sealed, &copied, None, Some(SOURCE)),
        (copying, &sealed, &activated, Some("further"), Some(TARGET)),
        (copying, &dropped, &copied, Some("further"), Some(TARGET)),
        // The map has switched to the target. The key survives if either store still has it.
        (switched, &sealed, &new, None, Some(TARGET)),
        (switched, &sealed, &receiving, None, Some(TARGET)),
        (switched, &unsealed, &activated, None, Some(TARGET)),
        (switched, &dropped, &copied, None, Some(TARGET)),
        // The source had not sealed the key, so its value may be outdated.
        (switched, &unsealed, &new, Some("missed part"), Some(TARGET)),
        // The source has deleted the key, and the target never got it.
        (switched, &dropped, &receiving, Some("missed part"), None),
        // The map says that the migration has ended, but one of the stores lags behind.
        (None, &unsealed, &activated, None, Some(TARGET)),
        (None, &dropped, &copied, Some("missed part"), Some(TARGET)),
        (None, &dropped, &new, Some("missed part"), None),
    ] {
        let mut map = split_map(phase);
        let mut source = source.clone();
        let mut target = target.clone();
        let warnings = reconcile_stores(&mut map, [(SOURCE, &mut source), (TARGET, &mut target)]);
        assert_eq!(
            warnings.len(),
            usize::from(warning.is_some()),
            "{warnings:?}"
        );
        assert!(
            warning.is_none_or(|text| warnings[0].contains(text)),
            "{warnings:?}"
        );
        assert_eq!(map.migration, None);
        assert_eq!(map.group_of(b"n"), owner.unwrap_or(TARGET));
        // Unless the source kept the key, it must reject requests for it.
        let rejects_key = source.check_keys(&Keys::prefix(b"n")) == Err(StoreError::Moved);
        assert_eq!(rejects_key, owner != Some(SOURCE));
        for (group, store) in [(SOURCE, source), (TARGET, target)] {
            assert_eq!(store.keys(), usize::from(owner == Some(group)));
            assert_eq!(Store::decode(&store.encode()).as_ref(), Ok(&store));
        }
    }
    // A store that has finished a migration unknown to the map is reported.
    let mut stores = Stores::from([(crate::wal::MAIN, dropped)]);
    let warnings = reconcile(&mut RangeMap::default(), &mut stores);
    assert!(warnings[0].contains("further"));

    // If the target has no store, the migration continues and the source keeps the key.
    for mut source in [unsealed, sealed] {
        let mut map = split_map(switched);
        reconcile_stores(&mut map, [(SOURCE, &mut source)]);
        assert!(map.incoming_migration(TARGET).is_some());
        let migration_id = 1;
        let max_bytes = 0;
        let outgoing = source.migration_chunk(migration_id, Default::default(), max_bytes);
        assert_eq!(outgoing.unwrap().keys, 1);
    }
}

/// If a range's own store was saved with other bounds than the range has now, the stores of other
/// groups (donors) fill the gaps.
#[test]
fn each_key_comes_from_its_previous_owner() {
    // The range now owns `b..m`. Its former end was `p`, so a split has given away `m..p`.
    let mut map = split_map(None);
    map.ranges[0].from = "b".into();
    map.ranges[0].former_to = Some("p".into());
    // All keys of a store get the same value, which shows where a recovered key came from.
    let store = |keys: &str, value| {
        store_after(&Vec::from_iter(
            keys.split(' ').map(|key| Command::put(key, value)),
        ))
    };
    let own = store("a c h n r", "0");
    let partial = store("c d", "1");
    let complete = store("a d h", "2");
    // Each donor with the bounds that it had. A `Partial` one may lack keys within its bounds.
    let donors = [
        (Role::Partial, "b", "g", &partial),
        (Role::Donor, "a", "x", &complete),
    ];
    // Each case has the bounds of the own store when it was saved, how many of `donors` are
    // available, the recovered keys, and whether none may be missing. In the recovered keys, `a0`
    // means that the key `a` came from the store with the value 0.
    for (saved_from, saved_to, donor_count, expected, is_complete) in [
        // `n` is in `m..p`, so every case drops it. `a` and `r` never belonged to the range. A
        // client wrote them to it explicitly, so they are kept.
        ("b", "m", 0, "a0c0h0r0", true),
        // Only here was `r` within the saved bounds. It has since moved to another group, so it is
        // dropped. No store covers `b..g`, so keys may be missing there.
        ("g", "x", 0, "a0c0h0", false),
        // The partial donor adds only the keys in `b..g` that the own store lacks.
        ("g", "m", 1, "a0c0d1h0r0", false),
        // The complete donor supplies all of `b..g`, so `c` is dropped.
        ("g", "m", 2, "a0d2h0r0", true),
    ] {
        let mut planner = Planner::new(&map, SOURCE);
        planner.add(Role::Own, range_keys(saved_from, saved_to), &own);
        for (role, from, to, store) in &donors[..donor_count] {
            planner.add(*role, range_keys(from, to), store);
        }
        let plan = planner.plan();
        let mut found = Vec::new();
        plan.scan(&mut |item| {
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

/// Grants lease 7, with a TTL of 9 seconds.
fn grant_lease() -> Command {
    Command::GrantLease {
        lease: 7,
        seconds: 9,
    }
}

/// Grants lease 7, and attaches the key `n`.
fn put_leased_key() -> Vec<Command> {
    let put = Put {
        lease: Some(7),
        ..Put::new("n", "v")
    };
    let attach = Transaction {
        success: vec![Operation::Put(put)],
        ..Transaction::default()
    };
    vec![grant_lease(), Command::Transaction(attach)]
}

/// Lease 7 with a copy in several groups. All copies of one lease have the same `mark`, which tells
/// them from an unrelated lease 7. `anchors` says where the copies are: it has one key of each of
/// those groups, separated by spaces.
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
    let other_mark = 4;
    let unshared = || Lease::new(7, 9);
    let shared = || shared_lease(MARK, "a m");
    // Each case has the saved leases of `SOURCE`, the leases of the running groups, and the lease
    // that `SOURCE` ends up with. The keys `a` and `b` belong to `SOURCE`, `m` and `z` to `TARGET`,
    // and `0` to `main`.
    for (saved, leases, expected) in [
        // The lease was saved before the split, and learns of the copy that the split made.
        (vec![unshared()], vec![shared()], shared()),
        // If the marks differ, the running group's copy wins.
        (
            vec![shared_lease(other_mark, "a z")],
            vec![shared()],
            shared(),
        ),
        // The running group's lease lists no copy in `SOURCE`, so it is unrelated.
        (
            vec![unshared()],
            vec![shared_lease(MARK, "0 m")],
            unshared(),
        ),
        // Saved copies with the same mark are merged.
        (
            vec![shared(), shared_lease(MARK, "b z")],
            vec![],
            shared_lease(MARK, "a b m z"),
        ),
        // Two unrelated saved leases have the same ID. The result is not shared, and has the longer
        // TTL.
        (vec![shared(), Lease::new(7, 60)], vec![], Lease::new(7, 60)),
    ] {
        let copies = LeaseCopies {
            leases,
            unavailable: Vec::new(),
        };
        assert_eq!(copies.relink(&split_map(None), SOURCE, saved), [expected]);
        assert_eq!(copies.relink(&split_map(None), SOURCE, Vec::new()), []);
    }
}

/// A range is backed up and then split, and both halves are lost. They are recovered separately
/// from that backup, and must end up with identical leases that list a copy in each half.
#[test]
fn both_halves_of_split_share_restored_lease() {
    let map = split_map(None);
    let saved = store_after(&put_leased_key());
    // The backup is the source's own store. For the target, it is another group's store (a donor).
    let halves = [(SOURCE, Role::Own), (TARGET, Role::Donor)];
    let [source_leases, target_leases] = halves.map(|(group, role)| {
        let mut planner = Planner::new(&map, group);
        planner.add(role, range_keys("a", ""), &saved);
        let copies = LeaseCopies {
            leases: Vec::new(),
            // The other half of the split.
            unavailable: vec![if group == SOURCE { TARGET } else { SOURCE }],
        };
        planner.plan().leases(&copies).unwrap()
    });
    let mark = source_leases[0].mark().unwrap();
    assert_eq!(source_leases, [shared_lease(mark, "a m")]);
    assert_eq!(source_leases, target_leases);
}

/// A migration has copied lease 7 to the target, and the recovered source has an unshared lease 7.
/// If the source stopped before the migration, that lease is the original, and must become shared.
/// If the source finished the migration, that lease was granted afterwards, and must stay unshared.
#[test]
fn survivor_links_leases_only_for_missed_migrations() {
    let step = |step| Command::Migration { id: 1, step };
    let target = store_after(&[
        step(MigrationStep::Receive {
            parts: range_keys("m", ""),
        }),
        step(MigrationStep::Add {
            leases: vec![shared_lease(MARK, "a m")],
            items: Vec::new(),
        }),
        step(MigrationStep::Activate { revision: 9 }),
    ]);
    // Recovers a source that has applied these commands, and returns its lease 7.
    let recovered_lease = |source_log: &[Command]| {
        let mut map = split_map(Some(MigrationPhase::Switched));
        let mut source = store_after(source_log);
        let mut target = target.clone();
        reconcile_stores(&mut map, [(SOURCE, &mut source), (TARGET, &mut target)]);
        source.lease(7)
    };

    // A source that never had the lease does not get it.
    assert!(recovered_lease(&[]).is_none());

    // A shared lease has a mark, which is the same in all its copies.
    let original = recovered_lease(&put_leased_key()).unwrap();
    assert_eq!(original.mark(), Some(MARK));

    let finish_migration = step(MigrationStep::Drop { fence: true });
    let granted_later = recovered_lease(&[finish_migration, grant_lease()]).unwrap();
    assert_eq!(granted_later.mark(), None);
}

/// A migration copies keys in ascending order. The target has an old key `z`, which must not be
/// taken as a sign that the earlier key `n` was already copied.
#[test]
fn old_key_in_target_does_not_hide_unsealed_keys() {
    let mut source = store_after(&put_leased_key());
    let mut target = store_after(&[Command::put("z", "old")]);
    reconcile_stores(
        &mut split_map(Some(MigrationPhase::Switched)),
        [(SOURCE, &mut source), (TARGET, &mut target)],
    );
    // The target now has `z` and `n`, and `n` has kept its lease.
    assert_eq!(target.keys(), 2);
    assert_eq!(target.keys_of_lease(7).count(), 1);
}

/// The surviving replica of the source is outdated: it has `n` to `r` with the value 0. Before the
/// migration began, clients deleted `n` and `p`, and set the other keys to 1. A migration copies in
/// ascending order, so that replica may supply only the keys after the last one that was copied.
#[test]
fn lagging_source_does_not_restore_deleted_keys() {
    let source = store_after(&["n", "o", "p", "q", "r"].map(|key| Command::put(key, "0")));
    let up_to_date_source = store_after(&["o", "q", "r"].map(|key| Command::put(key, "1")));
    let step = |step| Command::Migration { id: 1, step };
    // The log of a target that has received the first `count` migrating keys.
    let copy = |count: usize| {
        let parts = range_keys("m", "");
        let leases = Vec::new();
        let mut items = up_to_date_source.range(b"", None, usize::MAX).items;
        items.truncate(count);
        vec![
            step(MigrationStep::Receive { parts }),
            step(MigrationStep::Add { leases, items }),
        ]
    };
    // In the expected keys, `n0` means that `n` has the value 0.
    for (target_log, expected) in [
        // Without a copied key, nothing shows that a key was deleted. In the first case, the
        // target's `q` was not copied but written directly, and keeps its value.
        (vec![Command::put("q", "2")], "n0o0p0q2r0"),
        (copy(0), "n0o0p0q0r0"),
        // The copy started with `o`, so `n` was deleted. Once it reaches `q`, so was `p`.
        (copy(1), "o1p0q0r0"),
        (copy(2), "o1q1r0"),
        (copy(3), "o1q1r1"),
    ] {
        let mut map = split_map(Some(MigrationPhase::Copying));
        let keys = 3;
        let revision = 20;
        record(&mut map, MigrationEvent::Switch { keys, revision });
        let mut source = source.clone();
        let mut target = store_after(&target_log);
        assert_eq!(
            range_recovery_keys(&map, source.clone(), target.clone()).concat(),
            expected.replace(char::is_numeric, "")
        );
        reconcile_stores(&mut map, [(SOURCE, &mut source), (TARGET, &mut target)]);
        let items = target.range(b"", None, usize::MAX).items;
        let found = Vec::from_iter(items.iter().flat_map(|item| [item.key[0], item.value[0]]));
        assert_eq!(str::from_utf8(&found), Ok(expected));
    }
}

/// Saves the target and an unsealed source as `range recover` does, and returns the keys that it
/// would restore to the target.
fn range_recovery_keys(map: &RangeMap, source: Store, target: Store) -> Vec<String> {
    range_recovery_keys_with(map, source, target, |_| {})
}

/// Like [`range_recovery_keys`], with a change to the header of the saved target.
fn range_recovery_keys_with(
    map: &RangeMap,
    source: Store,
    target: Store,
    change_header: fn(&mut BackupHeader),
) -> Vec<String> {
    let migration = map.incoming_migration(TARGET).unwrap();
    let header = |group| BackupHeader {
        range: map.name_of(group).to_string(),
        ..BackupHeader::default()
    };
    let target = BackupSource::new(target, Unapplied::default());
    let (target_header, target) = target.finish(map, TARGET, header(TARGET));
    let json = serde_json::to_vec(&target_header).unwrap();
    let mut target_header = serde_json::from_slice(&json).unwrap();
    change_header(&mut target_header);
    let mut source = BackupSource::new(source, Unapplied::default());
    source.include_migration(migration.id);
    let (source_header, source) = source.finish(map, SOURCE, header(SOURCE));

    let mut planner = Planner::new(map, TARGET);
    planner.add_backup(&target_header, &target, &[]);
    planner.add_migration_source(migration, &source_header, &source);
    // The source may be outdated, so the operator must consent.
    assert_eq!(planner.plan().missing, migration.intervals());
    let mut keys = Vec::new();
    let scanned = planner.plan().scan(&mut |item| {
        keys.push(String::from_utf8(item.key.to_vec()).unwrap());
        Ok(())
    });
    scanned.unwrap();
    keys
}

/// The target never started the migration, so its key `z` says nothing about the source's `n`.
#[test]
fn range_recovery_keeps_source_keys_below_old_key() {
    let map = split_map(Some(MigrationPhase::Switched));
    let source = store_after(&[Command::put("n", "v")]);
    let target = store_after(&[Command::put("z", "old")]);
    assert_eq!(range_recovery_keys(&map, source, target), ["n", "z"]);
}

/// `/skydns/` divides the migrating keys into two intervals. The copy has reached `n` in the second
/// one, so `/c`, which only the lagging source has, was deleted before the migration.
#[test]
fn range_recovery_omits_deleted_keys_before_dns_prefix() {
    let mut map = split_map_at("/", "/a", Some(MigrationPhase::Copying));
    let keys = 3;
    let revision = 20;
    record(&mut map, MigrationEvent::Switch { keys, revision });
    let source = store_after(&["/b", "/c", "n", "o"].map(|key| Command::put(key, "0")));
    let copied = store_after(&["/b", "n"].map(|key| Command::put(key, "1")));
    let step = |step| Command::Migration { id: 1, step };
    let parts = range_keys("/a", "");
    let leases = Vec::new();
    let items = copied.range(b"", None, usize::MAX).items;
    let target = store_after(&[
        step(MigrationStep::Receive { parts }),
        step(MigrationStep::Add { leases, items }),
    ]);
    assert_eq!(range_recovery_keys(&map, source, target), ["/b", "n", "o"]);
}

/// The migration has copied its only key, `o`. The lagging source still has two deleted keys.
#[test]
fn range_recovery_omits_keys_only_if_the_backup_proves_their_deletion() {
    let map = split_map(Some(MigrationPhase::Switched));
    let source = store_after(&["n", "o", "p"].map(|key| Command::put(key, "0")));
    let step = |step| Command::Migration { id: 1, step };
    let target = store_after(&[
        step(MigrationStep::Receive {
            parts: range_keys("m", ""),
        }),
        step(MigrationStep::Add {
            leases: Vec::new(),
            items: source.range(b"o", None, 1).items,
        }),
    ]);
    let keys = |change: fn(&mut BackupHeader)| {
        range_recovery_keys_with(&map, source.clone(), target.clone(), change)
    };
    assert_eq!(keys(|_| {}), ["o"]);
    let from_older_release = keys(|header| header.copy_progress = None);
    assert_eq!(from_older_release, ["n", "o", "p"]);
    let from_other_migration = keys(|header| header.copy_progress.as_mut().unwrap().migration += 1);
    assert_eq!(from_other_migration, ["n", "o", "p"]);
}
