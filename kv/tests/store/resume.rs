//! Watches that resume from a compacted revision.

use crate::{Log, bytes};
use proptest::prelude::*;
use raftwerk_kv::{Command, Event, HandOverStep, Keys, LEASE_LOG_VERSION, Request, Store, Watch};

impl Log {
    /// Applies a command in format 7, and restarts from a snapshot.
    fn submit_and_reload(&mut self, command: Command) {
        self.append(
            Request::raised(&Request::from(command).encode(), LEASE_LOG_VERSION)
                .expect("an older format"),
        );
        let loaded = Store::decode(&self.store.encode()).expect("its own snapshot");
        assert_eq!(loaded, self.store);
        self.store = loaded;
    }

    fn compact_and_reload(&mut self, revision: u64) {
        self.submit_and_reload(Command::Compact { revision });
    }

    fn resumes(&self, prefix: &str, after: u64) -> bool {
        let mut watch = Watch::new(Keys::prefix(prefix.as_bytes()), after);
        assert!(watch.check(&self.store).is_err());
        watch.resume(&self.store, 9).is_some()
    }
}

fn new_log() -> Log {
    let mut log = Log::default();
    log.compact_and_reload(0);
    log
}

fn events(mut watch: Watch, store: &Store) -> Vec<Event> {
    let updates = std::iter::from_fn(|| watch.read(store, usize::MAX).expect("not compacted"));
    updates.flat_map(|update| update.events).collect()
}

proptest! {
    #[test]
    fn a_resumed_watch_gets_the_events_of_the_full_history(
        writes in prop::collection::vec(("[abc]{1,2}", any::<bool>()), 1..30),
        watched in "[abc]{1,2}",
        [is_prefix, puts, previous] in any::<[bool; 3]>(),
        padding in prop::sample::select(vec![0, 0, 126, 127, 200]),
    ) {
        let (mut log, padded) = (new_log(), |key: &str| "x".repeat(padding) + key);
        for (key, is_put) in writes {
            match is_put {
                true => log.put(&padded(&key), "v"),
                false => log.delete(&padded(&key)),
            };
        }
        let (full, key) = (log.store.clone(), bytes(&padded(&watched)));
        let keys = if is_prefix { Keys::prefix(&key) } else { Keys::One(key) };
        for compacted in (2..=full.revision()).step_by(3) {
            log.compact_and_reload(compacted);
            for after in 0..compacted - 1 {
                let mut watch = Watch::new(keys.clone(), after);
                (watch.puts, watch.previous) = (puts, previous);
                let expected = events(watch.clone(), &full);
                match watch.resume(&log.store, 9) {
                    Some(first) => prop_assert_eq!([first, events(watch, &log.store)].concat(), expected),
                    None => prop_assert!(padding > 126 || expected[0].change.revision() <= compacted),
                }
            }
        }
    }
}

#[test]
fn a_full_summary_keeps_every_deletion_and_spares_other_prefixes() {
    let mut log = new_log();
    log.put("config/a", "v");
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
    assert!(log.store.encode().len() < 100_000);
    assert!(log.resumes("config/", 1) && log.resumes("absent", 1));
    assert!((0..10_000).all(|n| !log.resumes(&key(n), 2 * n + 3)));
}

#[test]
fn no_watch_resumes_across_a_restore_or_a_migration_of_its_keys() {
    let mut log = new_log();
    for key in ["deleted", "idle", "moved"] {
        log.put(key, "v");
    }
    log.delete("deleted");
    let (parts, whole, home) = (vec![Keys::prefix(b"m")], false, bytes("a"));
    let step = HandOverStep::Seal { parts, whole, home };
    log.submit_and_reload(Command::HandOver { id: 1, step });
    assert_eq!(
        ["deleted", "idle", "moved"].map(|key| log.resumes(key, 4)),
        [false, true, false]
    );
    log.store.skip_to(100);
    assert!(!log.resumes("idle", 4));
    assert_eq!(
        Watch::new(Keys::One(bytes("idle")), 4).resume(&log.store, 9),
        None
    );
}
