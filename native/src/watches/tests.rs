//! Watches with a store in place of the event loop.

use super::*;
use crate::limits::{WATCH_COMPACTIONS, WATCH_GRACE_BYTES};
use futures_util::FutureExt;
use raftwerk_kv::{Command, Keys, Request};
use std::time::Duration;

fn turn(watches: &Watches, store: &mut Store, commands: impl IntoIterator<Item = Command>) {
    for command in commands {
        let (index, entry) = (store.applied() + 1, Request::from(command).encode());
        watches.prepare(store, index, &entry);
        store.apply(index, 0, &entry);
        watches.note(store);
    }
    watches.publish(store);
}

fn put(watches: &Watches, store: &mut Store, key: &str) {
    turn(watches, store, [Command::put(key, "")]);
}

/// Two writes and a compaction at the second, in one turn.
fn write_and_compact(watches: &Watches, store: &mut Store) {
    let (put, revision) = (Command::put("a", ""), store.revision() + 2);
    turn(
        watches,
        store,
        [put.clone(), put, Command::Compact { revision }],
    );
}

fn with_previous(after: u64) -> Watch {
    let mut watch = Watch::new(Keys::all(), after);
    watch.previous = true;
    watch
}

/// A watch that had caught up at revision 2, and has not read since the store was compacted at 4.
fn overtaken() -> (Watches, Store, Watcher) {
    let (watches, mut store) = (Watches::new(2), Store::new());
    let first = [Command::Compact { revision: 0 }, Command::put("a", "")];
    turn(&watches, &mut store, first);
    let mut watcher = watches.open(with_previous(2), &store).unwrap();
    assert_eq!(watcher.try_next(), Ok(None));
    write_and_compact(&watches, &mut store);
    (watches, store, watcher)
}

#[test]
fn a_compaction_takes_nothing_from_a_watch_that_had_caught_up() {
    let (watches, mut store, mut watcher) = overtaken();
    (1..WATCH_COMPACTIONS).for_each(|_| write_and_compact(&watches, &mut store));
    put(&watches, &mut store, "a");
    for revision in 3..=store.revision() {
        let update = watcher.try_next().unwrap().unwrap();
        let previous = update.events[0].previous.as_ref().unwrap().mod_revision;
        assert_eq!((previous, update.revision), (revision - 1, revision));
    }
    assert_eq!(watcher.try_next(), Ok(None));
    watches.publish(&store);
    assert_eq!(watches.lock().uncompacted.expire(&store, true), []);
}

#[test]
fn a_later_watch_does_not_see_what_was_compacted() {
    let (watches, store, _behind) = overtaken();
    assert!(watches.open(with_previous(2), &store).is_err());
    let mut later = watches.open(with_previous(3), &store).unwrap();
    assert_eq!(later.try_next().unwrap().unwrap().events[0].previous, None);
}

#[test]
fn a_reader_that_stalls_holds_no_copy_for_good() {
    let limits: [fn(&Watches, &mut Store); 3] = [
        |watches, store| (0..WATCH_COMPACTIONS).for_each(|_| write_and_compact(watches, store)),
        |watches, store| {
            let large = Command::put("a", vec![0; 1 << 20]);
            turn(
                watches,
                store,
                vec![large; WATCH_GRACE_BYTES as usize >> 20],
            );
        },
        |watches, snapshot| {
            put(&Watches::new(0), snapshot, "a");
            watches.publish(snapshot);
        },
    ];
    for exceed in limits {
        let (watches, mut store, mut watcher) = overtaken();
        exceed(&watches, &mut store);
        let revision = store.compacted_revision();
        assert_eq!(watcher.try_next(), Err(Compacted { revision }));
    }
}

#[test]
fn a_write_wakes_one_of_ten_thousand() {
    let (watches, mut store) = (Watches::new(10_000), Store::new());
    let watch = |n| Watch::new(Keys::prefix(format!("{n}/").as_bytes()), 1);
    let all = (0..10_000).map(|n| watches.open(watch(n), &store).unwrap());
    let mut all: Vec<Watcher> = all.collect();
    assert!(all.iter_mut().all(|one| one.try_next() == Ok(None)));
    let refusal = watches.open(watch(0), &store).err();
    assert_eq!(refusal, Some(WatchRefusal::TooMany(10_000)));
    put(&watches, &mut store, "77/a");
    let woken = (0..all.len()).filter(|n| all[*n].wake.notified().now_or_never().is_some());
    assert_eq!(woken.collect::<Vec<_>>(), [77]);
    assert_eq!(all[77].try_next().unwrap().unwrap().revision, 2);
    assert_eq!((all[78].try_next(), all[78].progress()), (Ok(None), 2));
    assert_eq!(all[77].try_next(), Ok(None));
    put(&watches, &mut store, "other");
    assert_eq!(*watches.lock().store, Store::new(), "no copy is kept");
    assert_eq!((all[78].try_next(), all[78].progress()), (Ok(None), 3));
    put(&watches, &mut store, "78/a");
    assert_eq!(all[78].try_next().unwrap().unwrap().revision, 4);
    drop(all);
    assert_eq!((watches.count(), watches.lock().waiting.quiet()), (0, 0));
}

/// Each write races with a reader that is about to wait, and no later write makes up for it.
#[tokio::test]
async fn a_reader_never_sleeps_through_a_write() {
    let (watches, mut store) = (Watches::new(1), Store::new());
    let mut watcher = watches.open(Watch::new(Keys::all(), 1), &store).unwrap();
    let (order, orders) = std::sync::mpsc::sync_channel(1);
    std::thread::spawn(move || orders.iter().for_each(|key| put(&watches, &mut store, key)));
    for revision in 2..2_000 {
        order.send("a").unwrap();
        tokio::select! {
            biased;
            () = tokio::time::sleep(Duration::from_secs(60)) => panic!("it was not woken"),
            update = watcher.next() => assert_eq!(update.unwrap().revision, revision),
        }
    }
}
