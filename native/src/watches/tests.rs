//! Watches with a store in place of the event loop.

use super::*;
use futures_util::FutureExt;
use raftwerk_kv::{Command, Keys, Request};
use std::time::Duration;

fn put(watches: &Watches, store: &mut Store, key: &str) {
    let entry = Request::from(Command::put(key, "")).encode();
    store.apply(store.applied() + 1, 0, &entry);
    watches.note(store);
    watches.publish(store);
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
