//! Watches match the reference model, however much their readers and replica lag.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use raftwerk_kv::{
    Change, Command, Compacted, Event, Keys, Operation, Put, Store, Transaction, Watch, Watchers,
};
use std::task::Poll;

use crate::generators::keys;
use crate::model::{Model, run};
use crate::{ExpectedItem, Log, ONE_EVENT, bytes, item};

/// A watch with a host that reads only when it was woken.
struct Reader {
    id: u64,
    watch: Watch,
    asleep: bool,
    /// The events not yet delivered.
    expected: Vec<Event>,
}

impl Reader {
    fn new(id: u64, watch: Watch, model: &Model) -> Reader {
        let mut expected = Vec::new();
        // The first write is revision 2.
        let all = (2..).zip(&model.changes);
        for (revision, changes) in all.filter(|(revision, _)| *revision > watch.progress()) {
            for (key, item) in changes.iter().filter(|(key, _)| watch.keys.contains(key)) {
                let previous = model.at(revision - 1).remove(key);
                let previous = previous.filter(|_| watch.previous);
                let change = match (item.clone(), key.clone()) {
                    (Some(item), _) if watch.puts => Change::Put(item),
                    (None, key) if watch.deletes => Change::Deleted { key, revision },
                    _ => continue,
                };
                expected.push(Event { change, previous });
            }
        }
        Reader {
            id,
            watch,
            asleep: false,
            expected,
        }
    }

    fn next_revision(&self) -> Option<u64> {
        self.expected.first().map(|event| event.change.revision())
    }

    /// Reads one update, and checks it against the expected events.
    fn step(&mut self, watchers: &mut Watchers, store: &Store, limit: usize) {
        watchers.resume(self.id, &mut self.watch);
        self.asleep = false;
        match self.watch.read(store, limit) {
            Ok(None) => {
                watchers.wait(self.id, &self.watch);
                self.asleep = true;
            }
            // An update exceeds `limit` by at most its last event. It may end in the middle of a
            // revision (as a fragment) only once it has reached `limit`.
            Ok(Some(update)) => {
                let (_, before_last) = update.events.split_last().expect("an event");
                assert!(before_last.iter().map(Event::bytes).sum::<usize>() <= limit);
                let size: usize = update.events.iter().map(Event::bytes).sum();
                assert!(!update.fragment || size >= limit);
                for event in update.events {
                    let mut expected = self.expected.remove(0);
                    // Compaction has discarded the versions that the oldest revision replaced.
                    if update.revision == store.oldest_revision() {
                        expected.previous = None;
                    }
                    assert_eq!(
                        (update.revision, event),
                        (expected.change.revision(), expected)
                    );
                }
                assert_eq!(
                    update.fragment,
                    self.next_revision() == Some(update.revision)
                );
            }
            // The reader fell behind a compaction. It gives up the lost events, and continues.
            Err(Compacted { revision }) => {
                assert!(self.watch.progress() < revision);
                assert_eq!(revision + 1, store.oldest_revision());
                self.watch.skip_to(revision);
                self.expected
                    .retain(|event| event.change.revision() > revision);
            }
        }
        assert!(
            self.next_revision()
                .is_none_or(|next| next > self.watch.progress())
        );
    }
}

/// Mostly commands that change several keys: arbitrary ones seldom do, and take long to generate.
fn command() -> impl Strategy<Value = Command> {
    let transaction = |success| {
        Command::Transaction(Transaction {
            compares: Vec::new(),
            success,
            failure: Vec::new(),
        })
    };
    let put = |key| {
        Operation::Put(Put {
            key: bytes(key),
            value: Some(bytes(key)),
            lease: Some(crate::NO_LEASE),
            previous: false,
        })
    };
    let delete = |keys| Operation::Delete {
        keys,
        previous: false,
    };
    let puts = prop::sample::subsequence(["a", "b", "ba", "bb", "c"].map(put).to_vec(), 1..5);
    prop_oneof![
        10 => puts.prop_shuffle().prop_map(transaction),
        6 => keys().prop_map(move |keys| transaction(vec![delete(keys)])),
        3 => (0..30u64).prop_map(|revision| Command::Compact { revision }),
        1 => crate::generators::command(),
    ]
}

fn watch() -> impl Strategy<Value = Watch> {
    let mostly = || prop::bool::weighted(0.8);
    (keys(), 0..9u64, [mostly(), mostly(), mostly()]).prop_map(|(keys, after, flags)| {
        let mut watch = Watch::new(keys, after);
        [watch.puts, watch.deletes, watch.previous] = flags;
        watch
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn every_event_comes_once_and_in_order(
        program in prop::collection::vec(command(), 0..50),
        watches in prop::collection::vec(watch(), 6),
        // One `(missed, reads)` for each log entry. If the replica misses an entry, it later needs
        // a snapshot. A read is `(reader index, reads_stale_copy)`, where the stale copy is the
        // replica's store from before the entry.
        schedule in prop::collection::vec(
            (prop::bool::weighted(0.3), prop::collection::vec((0..6usize, any::<bool>()), 0..9)),
            51,
        ),
        limit in 0..300usize,
    ) {
        let (log, model) = run(&program);
        let readers = (0..).zip(watches).map(|(id, watch)| Reader::new(id, watch, &model));
        let mut readers: Vec<Reader> = readers.collect();
        let mut leader = Store::new();
        let mut replica = Store::new();
        let mut watchers = Watchers::default();
        for ((index, entry), (missed, reads)) in (1..).zip(&log.entries).zip(schedule) {
            leader.apply(index, 0, entry);
            // The replica never misses the last entry, so it catches up in the end.
            if missed && index < log.store.applied() {
                continue;
            }
            let before = replica.clone();
            if replica.applied() + 1 == index {
                replica.apply(index, 0, entry);
            } else {
                replica = Store::decode(&leader.encode()).unwrap();
            }
            watchers.observe(&replica);
            for (reader, reads_stale_copy) in reads {
                let store = if reads_stale_copy { &before } else { &replica };
                readers[reader].step(&mut watchers, store, limit);
            }
            for id in watchers.take_due(usize::MAX) {
                readers[id as usize].asleep = false;
            }
            prop_assert_eq!(watchers.idle_count(), readers.iter().filter(|reader| reader.asleep).count());
            // No reader may sleep while the replica has an event for it.
            for reader in readers.iter().filter(|reader| reader.asleep) {
                prop_assert!(reader.next_revision().is_none_or(|next| next > replica.revision()));
            }
        }
        // In the end, every reader must get all of its events.
        for reader in &mut readers {
            while !reader.asleep {
                reader.step(&mut watchers, &replica, limit);
            }
            prop_assert_eq!(&reader.expected, &[]);
        }
    }
}

/// The slow watch of `a` is woken but does not read, so a compaction overtakes it. The key of the
/// idle watch, `b`, does not change before the compaction, so that watch advances with the store.
#[test]
fn compaction_cancels_slow_but_not_idle_watch() {
    let mut log = Log::default();
    log.submit(crate::ENABLE_MVCC);
    let mut watchers = Watchers::default();
    let [mut slow, mut idle] = ["a", "b"].map(|key| Watch::new(Keys::One(bytes(key)), 1));
    let [slow_id, idle_id] = [1, 2];
    watchers.wait(slow_id, &slow);
    watchers.wait(idle_id, &idle);
    for (command, woken_watch) in [
        (Command::put("a", "1"), Some(slow_id)),
        (Command::put("a", "2"), None),
        // This is the very next key after `b`, which the idle watch must not notice.
        (Command::put("b\0", "3"), None),
        (Command::Compact { revision: 4 }, None),
        (Command::put("b", "4"), Some(idle_id)),
    ] {
        log.submit(command);
        watchers.observe(&log.store);
        assert!(watchers.take_due(usize::MAX).into_iter().eq(woken_watch));
    }
    watchers.resume(slow_id, &mut slow);
    watchers.resume(idle_id, &mut idle);
    assert_eq!(
        slow.read(&log.store, ONE_EVENT),
        Err(Compacted { revision: 3 })
    );
    assert_eq!(
        idle.read(&log.store, ONE_EVENT).unwrap().unwrap().revision,
        5
    );
}

#[test]
fn watch_survives_enabling_mvcc() {
    let mut log = Log::default();
    let mut watch = Watch::new(Keys::all(), 0);
    let mut next = |log: &Log| {
        watch
            .read(&log.store, ONE_EVENT)
            .unwrap()
            .unwrap()
            .events
            .remove(0)
            .change
    };
    log.put("a", "1");
    log.put("a", "2");
    assert!(!log.store.keeps_versions());
    assert_eq!(next(&log), Change::Put(item("a", "1").created_at(2)));
    // Leases came with request format 4, whose first entry also enables MVCC.
    log.submit(Command::GrantLease {
        lease: 1,
        seconds: 1,
    });
    assert!(log.store.keeps_versions());
    assert_eq!(
        next(&log),
        Change::Put(item("a", "2").created_at(2).modified_at(3).with_version(2))
    );
}

/// The reads of 100 steps that a watch from revision 1 needs to catch up, and its events.
fn reads_to_catch_up(store: &Store, keys: Keys) -> (usize, usize) {
    let mut watch = Watch::new(keys, 1);
    let mut events = 0;
    for reads in 1.. {
        match watch
            .read_within(store, usize::MAX, 100)
            .expect("nothing is compacted")
        {
            Poll::Ready(None) => return (reads, events),
            Poll::Ready(Some(update)) => events += update.events.len(),
            Poll::Pending => {}
        }
    }
    unreachable!()
}

/// The watched keys change only after many others, which are then all deleted at once.
#[test]
fn unrelated_changes_do_not_make_a_watch_dearer() {
    let cost = |unrelated: usize| {
        let mut log = Log::default();
        log.submit(Command::Compact { revision: 0 });
        for key in 0..unrelated {
            log.put(&format!("busy/{key}"), "");
        }
        for key in 0..300 {
            log.put(&format!("quiet/{key}"), "");
        }
        let delete = Operation::Delete {
            keys: Keys::prefix(b"busy/"),
            previous: false,
        };
        log.submit(Command::Transaction(Transaction {
            success: vec![delete],
            ..Transaction::default()
        }));
        let one = |key: &str| Keys::One(key.as_bytes().into());
        [
            one("absent"),
            one("quiet/7"),
            one("busy/7"),
            Keys::prefix(b"quiet/"),
        ]
        .map(|keys| reads_to_catch_up(&log.store, keys))
    };
    let with_few = cost(2_000);
    assert_eq!(with_few.map(|(_, events)| events), [0, 1, 2, 300]);
    assert_eq!(cost(20_000), with_few);
}
