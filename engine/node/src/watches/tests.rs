//! Open watches, tested on a bare store.

use super::store_copies::{MAX_COPIES, MAX_COPY_AGE_BYTES};
use super::*;
use raftwerk_kv::{Command, Request, Update};

/// A reader is the handle by which a watch is woken. Here it is a number: see `open`.
type Watches = OpenWatches<usize>;

/// A store keeps old versions of its keys only from the first request of format 4 on. This
/// compaction has that format, and has no other effect.
const ENABLE_VERSIONS: Command = Command::Compact { revision: 0 };

#[derive(Debug)]
struct Watcher {
    id: u64,
    watch: Watch,
}

impl Watcher {
    fn try_next(&mut self, watches: &mut Watches) -> Result<Option<Update>, Compacted> {
        loop {
            let store = watches.source(self.id, &mut self.watch);
            let update = self.watch.read(&store, 8 << 10)?;
            if update.is_some() || watches.wait(self.id, &self.watch) {
                return Ok(update);
            }
        }
    }
}

/// Opens a watch, whose reader is the number of watches that were open before.
fn open(watches: &mut Watches, watch: Watch, store: &Store) -> Result<Watcher, Compacted> {
    let reader = watches.keys().len();
    let id = watches.open(&watch, store, reader)?;
    watches.publish(store);
    Ok(Watcher { id, watch })
}

/// Runs one loop iteration. Returns the readers to wake.
fn apply_and_publish(
    watches: &mut Watches,
    store: &mut Store,
    commands: impl IntoIterator<Item = Command>,
) -> Vec<usize> {
    for command in commands {
        let index = store.applied() + 1;
        let entry = Request::from(command).encode();
        watches.before_apply(store, index, &entry);
        store.apply(index, 0, &entry);
        watches.after_apply(store);
    }
    watches.publish(store).wake
}

fn put(watches: &mut Watches, store: &mut Store, key: &str) -> Vec<usize> {
    apply_and_publish(watches, store, [Command::put(key, "")])
}

/// Applies two puts and a compaction at the second, in one loop iteration.
fn write_and_compact(watches: &mut Watches, store: &mut Store) {
    let put = Command::put("a", "");
    let revision = store.revision() + 2;
    apply_and_publish(
        watches,
        store,
        [put.clone(), put, Command::Compact { revision }],
    );
}

/// A watch of all keys after this revision, whose events include the previous value.
fn with_previous(after: u64) -> Watch {
    let mut watch = Watch::new(Keys::all(), after);
    watch.previous = true;
    watch
}

/// A watch that had caught up at revision 2, and has not read since the store was compacted at 4.
fn watch_behind_compaction() -> (Watches, Store, Watcher) {
    let mut watches = Watches::default();
    let mut store = Store::new();
    let first = [ENABLE_VERSIONS, Command::put("a", "")];
    apply_and_publish(&mut watches, &mut store, first);
    let mut watcher = open(&mut watches, with_previous(2), &store).unwrap();
    assert_eq!(watcher.try_next(&mut watches), Ok(None));
    write_and_compact(&mut watches, &mut store);
    (watches, store, watcher)
}

#[test]
fn caught_up_watch_survives_compaction() {
    let (mut watches, mut store, mut watcher) = watch_behind_compaction();
    // The setup has compacted once. Go on to the most compactions that a watch survives.
    (1..MAX_COPIES).for_each(|_| write_and_compact(&mut watches, &mut store));
    put(&mut watches, &mut store, "a");
    // The watch still gets every revision after 2, each with its previous value.
    for revision in 3..=store.revision() {
        let update = watcher.try_next(&mut watches).unwrap().unwrap();
        let previous = update.events[0].previous.as_ref().unwrap().mod_revision;
        assert_eq!((previous, update.revision), (revision - 1, revision));
    }
    assert_eq!(watcher.try_next(&mut watches), Ok(None));
    // The watch has caught up, so `publish` drops all store copies, and none is left to expire.
    watches.publish(&store);
    let all_idle = true;
    assert_eq!(watches.uncompacted.expire(&store, all_idle), []);
}

/// A compaction removes a value of 1 MiB that a watch has yet to read from a copy of the store.
/// Clients then write slightly more than `MAX_COPY_AGE_BYTES`, which normally drops that copy. But
/// the limit grows by the size of the removed history, so the watch still gets the value.
#[test]
fn large_revision_extends_the_grace_period() {
    let mut watches = Watches::default();
    let mut store = Store::new();
    let large = Command::put("a", vec![0; 1 << 20]);
    let first = [ENABLE_VERSIONS, large.clone()];
    apply_and_publish(&mut watches, &mut store, first);
    let mut watcher = open(&mut watches, with_previous(2), &store).unwrap();
    let removal = [Command::delete("a"), Command::Compact { revision: 3 }];
    apply_and_publish(&mut watches, &mut store, removal);
    apply_and_publish(
        &mut watches,
        &mut store,
        vec![large; MAX_COPY_AGE_BYTES as usize >> 20],
    );
    let update = watcher.try_next(&mut watches).unwrap().unwrap();
    assert_eq!(
        update.events[0].previous.as_ref().unwrap().value.len(),
        1 << 20
    );
}

#[test]
fn a_later_watch_does_not_see_what_was_compacted() {
    let (mut watches, store, _behind) = watch_behind_compaction();
    // The store is compacted at revision 4. A copy for the older watch still has revision 3, but
    // a new watch gets it neither as an event nor as the previous value of revision 4.
    assert!(open(&mut watches, with_previous(2), &store).is_err());
    let mut later = open(&mut watches, with_previous(3), &store).unwrap();
    assert_eq!(
        later.try_next(&mut watches).unwrap().unwrap().events[0].previous,
        None
    );
}

#[test]
fn stalled_reader_loses_its_store_copy() {
    // Four ways to lose the copy: too little memory, too many compactions, too many bytes, or a
    // snapshot install.
    let limits: [fn(&mut Watches, &mut Store); 4] = [
        |watches, store| {
            watches.limit_retained(1 << 20);
            let half = Command::put("a", vec![0; 1 << 19]);
            apply_and_publish(watches, store, [half.clone()]);
            assert!(watches.retained_bytes() > 0);
            apply_and_publish(watches, store, [half.clone(), half]);
            assert_eq!(watches.retained_bytes(), 0);
        },
        |watches, store| (0..MAX_COPIES).for_each(|_| write_and_compact(watches, store)),
        |watches, store| {
            let large = Command::put("a", vec![0; 1 << 20]);
            apply_and_publish(
                watches,
                store,
                vec![large; MAX_COPY_AGE_BYTES as usize >> 20],
            );
        },
        |watches, snapshot| {
            // The store advances without these watches seeing the entry, as with a snapshot.
            put(&mut Watches::default(), snapshot, "a");
            watches.publish(snapshot);
        },
    ];
    for exceed in limits {
        let (mut watches, mut store, mut watcher) = watch_behind_compaction();
        exceed(&mut watches, &mut store);
        let revision = store.compacted_revision();
        assert_eq!(watcher.try_next(&mut watches), Err(Compacted { revision }));
    }
}

/// Watch `n` covers the prefix `n/`. A write wakes only its own watch, and the others advance
/// unwoken.
#[test]
fn a_write_wakes_one_of_ten_thousand() {
    let mut watches = Watches::default();
    let mut store = Store::new();
    let watch = |n| Watch::new(Keys::prefix(format!("{n}/").as_bytes()), 1);
    let watchers = (0..10_000).map(|n| open(&mut watches, watch(n), &store).unwrap());
    let mut watchers: Vec<Watcher> = watchers.collect();
    assert!(
        watchers
            .iter_mut()
            .all(|watcher| watcher.try_next(&mut watches) == Ok(None))
    );
    let woken = put(&mut watches, &mut store, "77/a");
    assert_eq!(woken, [77]);
    assert_eq!(
        watchers[77]
            .try_next(&mut watches)
            .unwrap()
            .unwrap()
            .revision,
        2
    );
    assert_eq!(
        (
            watchers[78].try_next(&mut watches),
            watchers[78].watch.progress()
        ),
        (Ok(None), 2)
    );
    assert_eq!(watchers[77].try_next(&mut watches), Ok(None));
    // A write to an unwatched key advances the idle watches without a copy of the store.
    put(&mut watches, &mut store, "other");
    assert_eq!(*watches.store, Store::new(), "no copy is kept");
    assert_eq!(
        (
            watchers[78].try_next(&mut watches),
            watchers[78].watch.progress()
        ),
        (Ok(None), 3)
    );
    put(&mut watches, &mut store, "78/a");
    assert_eq!(
        watchers[78]
            .try_next(&mut watches)
            .unwrap()
            .unwrap()
            .revision,
        4
    );
    watchers
        .iter_mut()
        .for_each(|watcher| watches.close(watcher.id, &mut watcher.watch));
    assert_eq!((watches.keys().len(), watches.waiting.idle_count()), (0, 0));
}

/// A write to a key with more watches than one publication may wake.
#[test]
fn many_watches_of_one_key_are_woken_in_batches() {
    let mut watches = Watches::default();
    let mut store = Store::new();
    let count = 2 * MAX_WOKEN_AT_ONCE + 1;
    let mut watchers = Vec::new();
    for _ in 0..count {
        let mut watcher = open(&mut watches, Watch::new(Keys::prefix(b"a"), 1), &store).unwrap();
        assert_eq!(watcher.try_next(&mut watches), Ok(None));
        watchers.push(watcher);
    }
    put(&mut watches, &mut store, "other");
    let last = &watchers[count - 1];
    assert_eq!(watches.progress(last.id, &last.watch), 2);

    let mut woken = put(&mut watches, &mut store, "a");
    assert_eq!(woken.len(), MAX_WOKEN_AT_ONCE);
    // A watch that is not woken yet must not report progress beyond its event.
    assert_eq!(watches.progress(last.id, &last.watch), 2);
    while watches.has_readers_to_wake() {
        woken.extend(watches.publish(&store).wake);
    }
    assert_eq!(woken.len(), count);
    for watcher in &mut watchers {
        assert_eq!(watcher.try_next(&mut watches).unwrap().unwrap().revision, 3);
    }
}
