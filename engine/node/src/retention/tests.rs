//! Compaction decisions, tested on a bare store.

use super::*;
use raftwerk_kv::{Command, Operation, Put, Request, Transaction};
use std::assert_matches;

const MIB: u64 = 1 << 20;

/// The number of changes in each revision that `write_many` creates.
const CHANGES_PER_REVISION: u8 = 128;

struct Leader {
    retention: Retention,
    compactor: Compactor,
    store: Store,
}

impl Leader {
    fn new(retention: Retention) -> Leader {
        let mut store = Store::new();
        // The first request of format 6 makes a store leave compaction to its leader.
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

    /// Writes this many changes, in as few revisions as [`CHANGES_PER_REVISION`] allows.
    fn write_many(&mut self, changes: usize) {
        let success = (0..CHANGES_PER_REVISION).map(|key| Operation::Put(Put::new([key], "")));
        let many = Command::Transaction(Transaction {
            success: success.collect(),
            ..Transaction::default()
        });
        let revisions = changes / usize::from(CHANGES_PER_REVISION);
        (0..revisions).for_each(|_| self.apply(many.clone()));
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

/// The retention of `--history-seconds 10m`.
fn strict() -> Retention {
    Retention {
        spared_bytes: 0,
        ..Retention::default()
    }
}

/// One value of 128 KiB is overwritten every hour.
#[test]
fn small_history_outlives_retention_time() {
    for (ceiling, spared) in [(u64::MAX, 16 * MIB), (32 * MIB, 4 * MIB)] {
        let mut leader = Leader::new(Retention {
            ceiling,
            ..Retention::default()
        });
        let mut compactions = 0;
        for hour in 0..200 {
            leader.apply(Command::put("x", vec![0; 128 << 10]));
            if let Some((_, cause)) = leader.tick(hour * 3_600) {
                assert_eq!(cause, CompactionCause::Time);
                assert!(leader.store.history_bytes() > spared / 8 * 7);
                compactions += 1;
            }
            assert!(leader.store.history_bytes() <= spared);
        }
        assert!((1..100).contains(&compactions), "{compactions}");
    }
}

#[test]
fn history_expires_shortly_after_retention_time() {
    let mut leader = Leader::new(strict());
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
    let mut leader = Leader::new(strict());
    leader.write_many(2 * COMPACTION_STEP);
    let revisions_per_step = COMPACTION_STEP as u64 / u64::from(CHANGES_PER_REVISION);
    let results = [9_000, 9_599, 9_600, 9_600, 9_600].map(|second| leader.tick(second));
    let by_time = |revision| Some((revision, CompactionCause::Time));
    // The empty store was at revision 1.
    let first_step = by_time(1 + revisions_per_step);
    let second_step = by_time(1 + 2 * revisions_per_step);
    let expected = [None, None, first_step, second_step, None];
    assert_eq!(results, expected);
}

/// Each put adds 1,000 bytes of history, and the limit is 100,000 bytes. A compaction frees the
/// excess plus 1/16 of the limit: 7,250 bytes, which takes eight versions. Once the history is
/// full, only every eighth put therefore causes a compaction.
#[test]
fn memory_limit_compacts_little_more_than_needed() {
    let limit = 100_000;
    let puts_until_full = 100;
    let freed_per_compaction = 8_000;
    let mut leader = Leader::new(Retention {
        time: None,
        bytes: limit,
        ..Retention::default()
    });
    let mut causes = Vec::new();
    for put in 0..puts_until_full + 200 {
        // With the key and the overhead of a version, this value counts as 1,000 bytes.
        leader.apply(Command::put("x", [0; 799]));
        let second = 1_000 * put;
        causes.extend(leader.tick(second).map(|(_, cause)| cause));
        let history = leader.store.history_bytes();
        assert!(history <= limit);
        assert!(put < puts_until_full || history >= limit - freed_per_compaction);
    }
    assert_eq!(causes, [CompactionCause::Memory; 200 / 8]);
}

/// Keys and history share 4,096 MiB. The history may use half of what the keys leave free, but at
/// most the configured 512 MiB, and at least a fixed minimum of 64 MiB.
#[test]
fn history_limit_is_half_the_free_space_within_bounds() {
    let mut retention = Retention {
        bytes: 512 * MIB,
        ceiling: 4_096 * MIB,
        ..Retention::default()
    };
    for (keys_mib, limit_mib) in [
        (0, 512),
        (3_072, 512),
        (3_696, 200),
        (4_090, 64),
        (5_000, 64),
    ] {
        assert_eq!(retention.history_limit(keys_mib * MIB), limit_mib * MIB);
    }
    // A configured limit below the minimum still applies.
    retention.bytes = 7;
    assert_eq!(retention.history_limit(5_000 * MIB), 7);
}

#[test]
fn history_shrinks_as_keys_grow() {
    let mut leader = Leader::new(Retention {
        ceiling: 136 * MIB,
        ..Retention::default()
    });
    let put_one_mib = |key| Command::put([key], vec![0; 1 << 20]);
    // One key is overwritten 66 times. The history may use half of the free space, which is
    // (136 - 1) / 2 MiB, so its 66 MiB fit.
    (0..67).for_each(|_| leader.apply(put_one_mib(0)));
    assert_eq!(leader.tick(0), None);
    // Four more keys lower the limit to (136 - 5) / 2 MiB, which is less than 66 MiB.
    (1..5).for_each(|key| leader.apply(put_one_mib(key)));
    assert_matches!(leader.tick(0), Some((_, CompactionCause::Memory)));
    assert!(leader.store.history_bytes() < 65 * MIB);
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
    // Unlike the store from `Leader::new`, this one has seen no request of format 6.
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

/// After deleting the large key, a client wants to compact at the newest revision. That would fail
/// if the leader had already compacted there, so the leader must stop earlier.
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
