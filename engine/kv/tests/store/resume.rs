//! Watches that resume from a compacted revision.

use crate::{Log, NO_LIMIT, bytes};
use proptest::prelude::*;
use raftwerk_kv::{
    Command, Event, ImportStep, Keys, LEASE_LOG_VERSION, MigrationStep, Operation, Put, Request,
    Store, Transaction, Watch,
};

impl Log {
    /// Applies a command in format 7, and restarts from a snapshot.
    fn submit_and_reload(&mut self, command: Command) {
        self.append(
            Request::upgrade_format(&Request::from(command).encode(), LEASE_LOG_VERSION)
                .expect("an older format"),
        );
        let loaded = Store::decode(&self.store.encode()).expect("the snapshot decodes");
        assert_eq!(loaded, self.store);
        self.store = loaded;
    }

    fn compact_and_reload(&mut self, revision: u64) {
        self.submit_and_reload(Command::Compact { revision });
    }

    /// Whether a watch of `prefix` that has read up to the compacted revision `after` can continue.
    fn can_resume_after(&self, prefix: &str, after: u64) -> bool {
        let watch = Watch::new(Keys::prefix(prefix.as_bytes()), after);
        assert!(watch.check(&self.store).is_err());
        watch.resume(&self.store).is_some()
    }

    /// Writes an unrelated key and compacts at that write, which discards the changes of the
    /// current revision. Returns that discarded revision.
    fn compact_past_current(&mut self) -> u64 {
        let revision = self.store.revision();
        self.put("other", "v");
        self.compact_and_reload(revision + 1);
        revision
    }

    fn put_all(&mut self, prefix: &str, numbers: std::ops::Range<u32>, lease: Option<i64>) {
        let put = |n| {
            Operation::Put(Put {
                lease,
                ..Put::new(format!("{prefix}{n:06}"), "v")
            })
        };
        let success = numbers.map(put).collect();
        self.submit(Command::Transaction(Transaction {
            success,
            ..Transaction::default()
        }));
    }
}

/// An empty store that keeps a summary of compacted deletions, which a watch needs to resume.
fn empty_store() -> Log {
    let mut log = Log::default();
    // This compacts nothing, but it is sent in request format 7, which enables the summary.
    log.compact_and_reload(0);
    log
}

fn events(mut watch: Watch, store: &Store) -> Vec<Event> {
    let updates = std::iter::from_fn(|| watch.read(store, NO_LIMIT).expect("not compacted"));
    updates.flat_map(|update| update.events).collect()
}

proptest! {
    // A watch may fail to resume only if its keys changed in the compacted revisions. If it
    // resumes, it must deliver the same events as on an uncompacted store.
    #[test]
    fn a_resumed_watch_gets_the_events_of_the_full_history(
        writes in prop::collection::vec(("[abc]{1,2}", any::<bool>()), 1..30),
        watched in "[abc]{1,2}",
        [is_prefix, puts, deletes, previous] in any::<[bool; 4]>(),
        padding in prop::sample::select(vec![0, 200]),
    ) {
        let mut log = empty_store();
        // Long keys are tried too, because the summary of deletions accounts for their size.
        let padded = |key: &str| "x".repeat(padding) + key;
        for (key, is_put) in writes {
            match is_put {
                true => log.put(&padded(&key), "v"),
                false => log.delete(&padded(&key)),
            };
        }
        let uncompacted = log.store.clone();
        let key = bytes(&padded(&watched));
        let keys = if is_prefix { Keys::prefix(&key) } else { Keys::One(key) };
        for compacted in (2..=uncompacted.revision()).step_by(3) {
            log.compact_and_reload(compacted);
            for after in 0..compacted - 1 {
                let mut watch = Watch::new(keys.clone(), after);
                // `resume` can rebuild the events of the watch's first revision, so only later
                // events can be lost. Look up the earliest of those in the uncompacted store. If
                // there is none, or it follows the compaction, resuming must succeed.
                let first_revision = after + 1;
                let must_resume = events(Watch::new(keys.clone(), first_revision), &uncompacted)
                    .first()
                    .is_none_or(|event| event.change.revision() > compacted);
                watch.puts = puts;
                watch.deletes = deletes;
                watch.previous = previous;
                let mut expected = events(watch.clone(), &uncompacted);
                // The events of the first revision are rebuilt, so they lack previous values.
                for event in expected.iter_mut().filter(|event| event.change.revision() == first_revision) {
                    event.previous = None;
                }
                match watch.resume(&log.store) {
                    Some(watch) => prop_assert_eq!(events(watch, &log.store), expected),
                    None => prop_assert!(!must_resume),
                }
            }
        }
    }
}

/// A store keeps a bounded summary of the deletions that compaction has removed. 10,000 deletions
/// overflow it, so it merges neighboring keys into intervals.
#[test]
fn a_full_summary_keeps_every_deletion_and_spares_other_prefixes() {
    let mut log = empty_store();
    log.put("config/a", "v");
    // Distinct keys under two prefixes. Multiplying modulo a prime scatters their order.
    let key = |n: u64| {
        format!(
            "{}/{:05}",
            ["blobs", "jobs"][n as usize % 2],
            n * 7_919 % 10_007
        )
    };
    for n in 0..10_000 {
        log.put(&key(n), "v");
        log.delete(&key(n));
    }
    log.put("z", "v");
    log.compact_and_reload(log.store.revision());
    // The snapshot has too few bytes to list all 10,000 deleted keys.
    assert!(log.store.encode().len() < 100_000);
    assert!(log.can_resume_after("config/", 1) && log.can_resume_after("absent", 1));
    // `config/a` was put at revision 2. Each further key took two revisions: a put and a delete.
    let put_revision = |n: u64| 2 * n + 3;
    // A watch that starts at the put of a key has missed its deletion, so it must not resume.
    assert!((0..10_000).all(|n| !log.can_resume_after(&key(n), put_revision(n) - 1)));
    // Now start each watch at the deletion, once for the deleted key and once for a neighbor that
    // never existed. A merged interval cannot tell the two apart, and then the watch is cancelled.
    // A watch that does resume must neither miss the deletion nor invent one.
    let mut cancelled = 0;
    for n in 0..10_000 {
        for (key, event_count) in [(key(n), 1), (key(n) + "/absent", 0)] {
            match Watch::new(Keys::One(bytes(&key)), put_revision(n)).resume(&log.store) {
                Some(watch) => assert_eq!(events(watch, &log.store).len(), event_count),
                None => cancelled += 1,
            }
        }
    }
    // Some of the 20,000 watches are cancelled, but not all.
    assert!((1..20_000).contains(&cancelled));
}

/// A watch can resume from a compacted revision only if its keys provably have not changed since. A
/// migration or a restore changes keys without events.
#[test]
fn no_watch_resumes_across_a_restore_or_a_migration_of_its_keys() {
    let mut log = empty_store();
    for key in ["deleted", "idle", "moved"] {
        log.put(key, "v");
    }
    log.put("other", "v");
    log.delete("deleted");
    // Start migrating the key `moved` to another store.
    let step = MigrationStep::Seal {
        parts: vec![Keys::prefix(b"m")],
        retires_source: false,
        source_anchor: bytes("a"),
    };
    log.submit_and_reload(Command::Migration { id: 1, step });
    // The three keys were written by revision 4. Only `idle` was neither deleted nor migrated
    // since.
    assert_eq!(
        ["deleted", "idle", "moved"].map(|key| log.can_resume_after(key, 4)),
        [false, true, false]
    );
    // The migration made the store skip ahead. Compact that revision too. A watch of the migrated
    // key may start there, but no earlier.
    let skipped_to = log.compact_past_current();
    let can_start_at = |revision: u64| log.can_resume_after("moved", revision - 1);
    assert!(can_start_at(skipped_to));
    assert!(!can_start_at(skipped_to - 1));
    // A restore skips to revision 100, and nothing is known about earlier changes.
    log.store.skip_to(100);
    log.compact_past_current();
    assert!(log.can_resume_after("idle", 99) && !log.can_resume_after("idle", 98));
    assert!(!log.can_resume_after("idle", 4));
    assert_eq!(
        Watch::new(Keys::One(bytes("idle")), 4).resume(&log.store),
        None
    );
}

/// One transaction puts 100 keys, and is then compacted. A watch that resumes at that revision must
/// get the same updates, of about 1,000 bytes each, as on an uncompacted store.
#[test]
fn a_large_first_revision_is_rebuilt_in_fragments() {
    let mut log = empty_store();
    log.put_all("a", 0..100, None);
    let watch = Watch::new(Keys::prefix(b"a"), 1);
    let mut original = watch.clone();
    let uncompacted = log.store.clone();
    log.compact_past_current();
    let mut resumed = watch.resume(&log.store).unwrap();
    while let Some(update) = original.read(&uncompacted, 1_000).unwrap() {
        assert_eq!(resumed.read(&log.store, 1_000), Ok(Some(update)));
        assert_eq!(
            resumed.rest_of_revision(&log.store),
            original.rest_of_revision(&uncompacted)
        );
    }
    assert_eq!(resumed.read(&log.store, 1_000), Ok(None));
}

/// One revocation deletes 132,000 keys, but a compaction records only 131,072 deletions
/// individually. Watches of other prefixes can still resume after the compaction.
#[test]
fn a_mass_deletion_spares_other_prefixes() {
    let mut log = empty_store();
    log.submit(Command::GrantLease {
        lease: 7,
        seconds: 9,
    });
    for first in (0..132_000).step_by(100) {
        log.put_all("jobs/", first..first + 100, Some(7));
    }
    log.submit(Command::RevokeLeases { leases: vec![7] });
    log.compact_past_current();
    assert!(log.can_resume_after("config/", 1) && log.can_resume_after("users/", 1));
    assert!(!log.can_resume_after("jobs/000000", 1) && !log.can_resume_after("jobs/131999", 1));
}

/// The summary of compacted deletions is limited to 512 KiB, although these keys have 1.5 MB in
/// all.
#[test]
fn long_keys_do_not_enlarge_the_summary() {
    let mut log = empty_store();
    let key = |n| format!("{n:03}").repeat(5_000);
    for n in 0..100 {
        log.put(&key(n), "v");
        log.delete(&key(n));
    }
    log.compact_past_current();
    assert!(log.store.encode().len() < 600_000);
    assert!((0..100).all(|n| !log.can_resume_after(&key(n), 1)));
}

/// A watch may normally start at any future revision. After a restore (here to revision 5,000), one
/// that is very far ahead must stem from the lost cluster, and would never see an event.
#[test]
fn a_watch_far_above_a_restored_store_is_cancelled() {
    let mut log = empty_store();
    let opens = |log: &Log, after| Watch::new(Keys::all(), after).check(&log.store).is_ok();
    let [near_future, far_future] = [1_000_000, 1 << 50];
    assert!(opens(&log, far_future));
    let keys = 0;
    let revision = 5_000;
    for step in [ImportStep::Begin, ImportStep::Finish { keys, revision }] {
        log.submit(Command::Import { id: 1, step });
    }
    assert!(opens(&log, near_future) && !opens(&log, far_future));
}
