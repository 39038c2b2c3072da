//! Compaction decisions, tested on a bare store.

use super::*;
use raftwerk_kv::{Command, Operation, Put, Request, Transaction};

struct Leader {
    retention: Retention,
    compactor: Compactor,
    store: Store,
}

impl Leader {
    fn new(retention: Retention) -> Leader {
        let mut store = Store::new();
        let first = Request::from(Command::delete("none")).encode();
        store.apply(1, 0, &Request::upgrade_format(&first, 6).unwrap());
        Leader {
            retention,
            compactor: Compactor::default(),
            store,
        }
    }

    fn apply(&mut self, command: Command) {
        let entry = Request::from(command).encode();
        self.store.apply(self.store.applied() + 1, 0, &entry);
    }

    /// Writes this many changes, in revisions of 128.
    fn write_many(&mut self, changes: usize) {
        let success = (0..128).map(|key| Operation::Put(Put::new([key], "")));
        let many = Command::Transaction(Transaction {
            success: success.collect(),
            ..Transaction::default()
        });
        (0..changes / 128).for_each(|_| self.apply(many.clone()));
    }

    /// Runs the compactor at this time, and applies the compaction that it returns.
    fn tick(&mut self, second: u64) -> Option<(u64, CompactionCause)> {
        let now = Time(second * 1_000_000);
        self.compactor
            .observe(self.retention, now, self.store.revision());
        let (revision, cause) = self.compactor.next(self.retention, &self.store)?;
        self.apply(Command::Compact { revision });
        Some((revision, cause))
    }
}

#[test]
fn history_expires_shortly_after_retention_time() {
    let mut leader = Leader::new(Retention::default());
    // The write of second n makes revision n.
    for second in 2..2_000 {
        leader.apply(Command::put("x", ""));
        leader.tick(second);
        // The default retention time is 600 s, and sampling may keep a revision up to 20 s longer.
        let age = second - leader.store.oldest_revision();
        assert!((second.min(600)..=620).contains(&age), "{second}: {age}");
        assert!(leader.compactor.samples.len() as u64 <= SAMPLES_PER_PERIOD);
    }
    // The writes stop. Within 620 s, everything before the last revision is compacted.
    let later = (2_000..4_000).filter(|second| leader.tick(*second).is_some());
    assert!(later.last() < Some(2_620));
    assert_eq!(leader.store.oldest_revision(), 1_999);
}

/// A member that starts at second 9,000 treats all history as new. After the 600 s retention time,
/// it compacts in two steps.
#[test]
fn restart_resets_age_and_compacts_in_steps() {
    let mut leader = Leader::new(Retention::default());
    leader.write_many(2 * COMPACTION_STEP);
    let step = COMPACTION_STEP as u64 / 128;
    let results = [9_000, 9_599, 9_600, 9_600, 9_600].map(|second| leader.tick(second));
    let by_time = |revision| Some((revision, CompactionCause::Time));
    let expected = [None, None, by_time(1 + step), by_time(1 + 2 * step), None];
    assert_eq!(results, expected);
}

/// Each put adds 1,000 bytes of history. The size stays just below the limit, and only every eighth
/// put causes a compaction.
#[test]
fn memory_limit_compacts_little_more_than_needed() {
    let time = None;
    let bytes = 100_000;
    let mut leader = Leader::new(Retention {
        time,
        bytes,
        ..Retention::default()
    });
    let mut causes = Vec::new();
    for second in 0..300 {
        // With the key and the overhead of a version, this value counts as 1,000 bytes.
        leader.apply(Command::put("x", [0; 799]));
        causes.extend(leader.tick(1_000 * second).map(|(_, cause)| cause));
        let min_bytes = if second < 100 { 0 } else { 92_000 };
        assert!((min_bytes..=bytes).contains(&leader.store.history_bytes()));
    }
    assert_eq!(causes, [CompactionCause::Memory; 25]);
}

#[test]
fn limit_is_half_the_free_space_or_the_reserve() {
    let mut retention = Retention {
        ceiling: 4_096 << 20,
        ..Retention::default()
    };
    // The history limit for each size of the current keys, all in MiB.
    let limits_mib =
        [0, 3_072, 3_696, 4_090, 5_000].map(|keys| retention.history_limit(keys << 20) >> 20);
    assert_eq!(limits_mib, [512, 512, 200, 64, 64]);
    retention.bytes = 7;
    assert_eq!(
        retention.history_limit(5_000 << 20),
        7,
        "the reserve never exceeds the configured limit"
    );
}

#[test]
fn history_shrinks_as_keys_grow() {
    let ceiling = 136 << 20;
    let mut leader = Leader::new(Retention {
        ceiling,
        ..Retention::default()
    });
    let put = |key| Command::put([key], vec![0; 1 << 20]);
    // Overwriting one key leaves 66 MiB of history. The limit is half of the space that the current
    // keys leave free, so four more keys of 1 MiB push it below that size.
    (0..67).for_each(|_| leader.apply(put(0)));
    assert_eq!(leader.tick(0), None, "66 MiB fit twice beside 1 MiB");
    (1..5).for_each(|key| leader.apply(put(key)));
    assert!(matches!(leader.tick(0), Some((_, CompactionCause::Memory))));
    assert!(leader.store.history_bytes() < 65 << 20);
    assert_eq!(leader.tick(0), None);
}

/// Each round writes twice as many changes as a normal compaction step covers. The steps must grow
/// until they have caught up.
#[test]
fn no_rate_of_writes_outruns_the_steps() {
    let time = None;
    let bytes = 1_000;
    let mut leader = Leader::new(Retention {
        time,
        bytes,
        ..Retention::default()
    });
    for _ in 0..3 {
        leader.write_many(2 * COMPACTION_STEP);
        leader.tick(0);
    }
    assert_eq!(leader.store.history_bytes(), 0);
}

/// A store below request format 6 compacts itself, so the leader proposes no compaction for it.
#[test]
fn a_store_with_fixed_limits_gets_no_entry() {
    let time = Some(Span(1));
    let bytes = 1;
    let mut leader = Leader::new(Retention {
        time,
        bytes,
        ..Retention::default()
    });
    leader.store = Store::new();
    leader.write_many(256);
    assert_eq!([0, 1].map(|second| leader.tick(second)), [None; 2]);
}

#[test]
fn overwriting_one_key_never_fills_a_small_quota() {
    let ceiling = 1 << 20;
    let mut leader = Leader::new(Retention {
        ceiling,
        ..Retention::default()
    });
    for _ in 0..300 {
        leader.apply(Command::put("x", vec![0; 10_000]));
        assert!(leader.store.bytes() < ceiling);
        leader.tick(0);
    }
}

#[test]
fn a_client_can_compact_at_the_deletion_that_frees_a_small_quota() {
    let mut leader = Leader::new(Retention {
        ceiling: 100_000,
        ..Retention::default()
    });
    leader.apply(Command::put("x", vec![0; 90_000]));
    leader.apply(Command::delete("x"));
    while leader.tick(0).is_some() {}
    assert!(leader.store.oldest_revision() < leader.store.revision());
}
