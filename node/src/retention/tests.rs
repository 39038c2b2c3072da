//! A leader's decisions, with a store in place of a replica.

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
        store.apply(1, 0, &Request::raised(&first, 6).unwrap());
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

    /// One turn, and the compaction that it has proposed.
    fn turn(&mut self, second: u64) -> Option<(u64, CompactionCause)> {
        let now = Time(second * 1_000_000);
        self.compactor
            .note(self.retention, now, self.store.revision());
        let (revision, cause) = self.compactor.next(self.retention, &self.store)?;
        self.apply(Command::Compact { revision });
        Some((revision, cause))
    }
}

#[test]
fn history_is_kept_for_its_time_and_little_longer_and_a_quiet_store_gets_no_entries() {
    let mut leader = Leader::new(Retention::default());
    // The write of second n makes revision n.
    for second in 2..2_000 {
        leader.apply(Command::put("x", ""));
        leader.turn(second);
        let age = second - leader.store.oldest_revision();
        assert!((second.min(600)..=620).contains(&age), "{second}: {age}");
        assert!(leader.compactor.marks.len() as u64 <= MARKS);
    }
    let later = (2_000..4_000).filter(|second| leader.turn(*second).is_some());
    assert!(later.last() < Some(2_620));
    assert_eq!(leader.store.oldest_revision(), 1_999);
}

#[test]
fn after_a_start_all_history_counts_as_new_and_goes_in_steps() {
    let mut leader = Leader::new(Retention::default());
    leader.write_many(2 * COMPACTION_STEP);
    let step = COMPACTION_STEP as u64 / 128;
    let turns = [9_000, 9_599, 9_600, 9_600, 9_600].map(|second| leader.turn(second));
    let by_time = |revision| Some((revision, CompactionCause::Time));
    let expected = [None, None, by_time(1 + step), by_time(1 + 2 * step), None];
    assert_eq!(turns, expected);
}

#[test]
fn memory_takes_the_oldest_revisions_and_little_more_than_it_must() {
    let (time, bytes) = (None, 100_000);
    let mut leader = Leader::new(Retention {
        time,
        bytes,
        ..Retention::default()
    });
    let mut causes = Vec::new();
    for second in 0..300 {
        leader.apply(Command::put("x", [0; 799]));
        causes.extend(leader.turn(1_000 * second).map(|(_, cause)| cause));
        let least = if second < 100 { 0 } else { 92_000 };
        assert!((least..=bytes).contains(&leader.store.history_bytes()));
    }
    assert_eq!(causes, [CompactionCause::Memory; 25]);
}

#[test]
fn the_bound_is_half_of_the_room_below_the_ceiling_but_never_below_the_floor() {
    let mut retention = Retention {
        ceiling: 4_096 << 20,
        ..Retention::default()
    };
    let bounds = [0, 3_072, 3_696, 4_090, 5_000].map(|keys| retention.bound(keys << 20) >> 20);
    assert_eq!(bounds, [512, 512, 200, 64, 64]);
    retention.bytes = 7;
    assert_eq!(retention.bound(5_000 << 20), 7, "the floor raises no bound");
}

#[test]
fn the_history_gives_way_when_the_keys_grow() {
    let ceiling = 136 << 20;
    let mut leader = Leader::new(Retention {
        ceiling,
        ..Retention::default()
    });
    let put = |key| Command::put([key], vec![0; 1 << 20]);
    (0..67).for_each(|_| leader.apply(put(0)));
    assert_eq!(leader.turn(0), None, "66 MiB fit twice beside 1 MiB");
    (1..5).for_each(|key| leader.apply(put(key)));
    assert!(matches!(leader.turn(0), Some((_, CompactionCause::Memory))));
    assert!(leader.store.history_bytes() < 65 << 20);
    assert_eq!(leader.turn(0), None);
}

#[test]
fn no_rate_of_writes_outruns_the_steps() {
    let (time, bytes) = (None, 1_000);
    let mut leader = Leader::new(Retention {
        time,
        bytes,
        ..Retention::default()
    });
    for _ in 0..3 {
        leader.write_many(2 * COMPACTION_STEP);
        leader.turn(0);
    }
    assert_eq!(leader.store.history_bytes(), 0);
}

#[test]
fn a_store_with_fixed_limits_gets_no_entry() {
    let (time, bytes) = (Some(Span(1)), 1);
    let mut leader = Leader::new(Retention {
        time,
        bytes,
        ..Retention::default()
    });
    leader.store = Store::new();
    leader.write_many(256);
    assert_eq!([0, 1].map(|second| leader.turn(second)), [None; 2]);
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
        leader.turn(0);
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
    while leader.turn(0).is_some() {}
    assert!(leader.store.oldest_revision() < leader.store.revision());
}
