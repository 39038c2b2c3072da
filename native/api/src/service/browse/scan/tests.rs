//! Tests browsing and version listing against a naive scan of all keys.

use super::*;
use crate::encoding::bytes;
use crate::service::browse::pattern::folded;
use proptest::prelude::*;
use raftwerk_kv::{Command, Request};
use std::assert_matches;
use std::collections::BTreeMap;

fn apply(store: &mut Store, command: Command) {
    let entry = Request::from(command).encode();
    store.apply(store.applied() + 1, 0, &entry);
}

fn store_of<'a>(keys: impl IntoIterator<Item = &'a Vec<u8>>) -> Store {
    let mut store = Store::new();
    for key in keys {
        apply(&mut store, Command::put(key, "v"));
    }
    store
}

fn listing(show: Show, contains: &str) -> Listing {
    Listing {
        prefix: Vec::new(),
        after: None,
        show,
        contains: folded(contains.as_bytes()),
        values: false,
        limit: 100,
        measures: false,
    }
}

fn names(page: &BrowsePage) -> Vec<&str> {
    page.items.iter().map(|entry| &*entry.key).collect()
}

fn key(length: std::ops::Range<usize>) -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(prop::sample::select(&b"\0./0a\xff"[..]), length)
}

proptest! {
    #[test]
    fn merged_pages_list_each_readable_folder_once(
        keys in prop::collection::btree_set(key(1..5), 0..40),
        (prefix, split_key, hidden) in (key(0..2), key(1..4), key(1..3)),
        limit in 1_usize..5,
    ) {
        // Everything may be read, except for the keys that begin with `hidden`.
        let mut allowed = vec![Keys::Between(Payload::default(), hidden.clone().into())];
        if let Keys::Between(_, end) = Keys::prefix(&hidden) {
            allowed.push(Keys::From(end));
        }
        let within = allowed.iter().filter_map(|part| part.overlap(&Keys::prefix(&prefix)));
        let readable = Vec::from_iter(within);
        // The expected listing maps each folder to its key count, and each plain key to `None`.
        let mut expected = BTreeMap::<Vec<u8>, Option<u64>>::new();
        let seen = keys.iter().filter(|key| key.starts_with(&prefix) && !key.starts_with(&hidden));
        for key in seen.clone() {
            match (prefix.len()..key.len()).find(|at| key[*at] == b'/') {
                Some(at) => *expected.entry(key[..=at].to_vec()).or_default().get_or_insert(0) += 1,
                None => drop(expected.insert(key.clone(), None)),
            }
        }
        // Divide the keys between two stores at `split_key`, and page through the merged results.
        let stores = [true, false].map(|low| store_of(keys.iter().filter(|key| (**key < split_key) == low)));
        let mut listing = Listing { prefix: prefix.clone(), limit, ..listing(Show::Folders, "") };
        let mut found = Vec::new();
        loop {
            let mut merged = BrowsePage::default();
            for store in &stores {
                merged.merge(String::new(), page(store, &readable, &listing), limit);
            }
            prop_assert_eq!(merged.keys, seen.clone().count() as u64);
            prop_assert!(merged.items.len() <= limit && (!merged.more || merged.items.len() == limit));
            found.extend(merged.items.iter().map(|entry| (entry.name(), entry.keys)));
            let Some(next) = merged.next else { break };
            listing.after = bytes::last_key(next.as_bytes());
        }
        prop_assert_eq!(found, Vec::from_iter(expected));
    }

    #[test]
    fn pages_list_and_count_each_readable_deleted_key_once(
        steps in prop::collection::vec((0..8_u64, key(1..3)), 0..120),
        has_mvcc: bool,
        limit in 1_usize..4,
    ) {
        let mut store = Store::new();
        if has_mvcc {
            apply(&mut store, Command::Compact { revision: 0 });
        }
        for (number, (action, key)) in (0..).zip(steps) {
            let command = match action {
                0 if has_mvcc => Command::Compact { revision: number / 4 },
                0..4 => Command::put(key, "v"),
                _ => Command::delete(key),
            };
            apply(&mut store, command);
        }
        let readable = [Keys::prefix(b"."), Keys::From(Payload::from(&b"0"[..]))];
        let mut expected = BTreeMap::from_iter(store.deletions(&Keys::all()));
        expected.retain(|key, _| store.get(key).is_none() && readable.iter().any(|part| part.contains(key)));
        let mut listing = Listing { limit, ..listing(Show::Deleted, "") };
        let mut found = Vec::new();
        loop {
            let page = page(&store, &readable, &listing);
            prop_assert_eq!(page.keys, expected.len() as u64);
            found.extend(page.items.iter().map(|entry| (Payload::from(entry.name()), entry.deleted.unwrap())));
            let Some(next) = page.next else { break };
            listing.after = bytes::last_key(next.as_bytes());
        }
        prop_assert_eq!(found, Vec::from_iter(expected));
    }
}

#[test]
fn search_matches_keys_and_values_ignoring_case() {
    let mut store = Store::new();
    for (key, value) in [
        (&b"a/Z\xc3\x9cRICH/1"[..], "x"),
        (b"b\xff", "Zürich"),
        (b"c", ""),
    ] {
        apply(&mut store, Command::put(key, value));
    }
    let mut search = listing(Show::Keys, "züri");
    assert_eq!(
        names(&page(&store, &[Keys::all()], &search)),
        ["a/ZÜRICH/1"]
    );
    search.values = true;
    assert_eq!(page(&store, &[Keys::all()], &search).items.len(), 2);
    search.contains = folded(b"\xff");
    assert_eq!(
        page(&store, &[Keys::all()], &search).items[0].name(),
        b"b\xff"
    );
}

#[test]
fn long_search_stops_early_and_resumes() {
    let mut store = Store::new();
    let value = vec![b'x'; 1 << 20];
    // 34 values of 1 MiB are more than one page may search, so the match is on the second page.
    for number in 10..44 {
        apply(&mut store, Command::put(format!("k{number}"), &value));
    }
    apply(&mut store, Command::put("last", "needle"));
    let mut search = listing(Show::Keys, "needle");
    search.values = true;
    let first = page(&store, &[Keys::all()], &search);
    assert!(first.items.is_empty() && first.more);
    search.after = first.next.and_then(|next| bytes::last_key(next.as_bytes()));
    let second = page(&store, &[Keys::all()], &search);
    assert_eq!((names(&second), second.more), (vec!["last"], false));
}

#[test]
fn preview_is_text_only_for_valid_utf8() {
    let mut store = Store::new();
    apply(
        &mut store,
        Command::put("text", format!("x{}", "ü".repeat(100))),
    );
    apply(&mut store, Command::put("torn", b"x\xc3"));
    let [text, torn] = &page(&store, &[Keys::all()], &listing(Show::Keys, "")).items[..] else {
        panic!("two keys");
    };
    // The 160-byte preview would end inside a "ü", so it has 159 of the 201 bytes.
    assert_eq!(
        (text.value.as_ref().map(String::len), text.bytes),
        (Some(159), Some(201))
    );
    // A value that itself ends inside a character is not text, so it is returned in base64.
    assert_eq!(
        (&torn.value, torn.value_base64.as_deref()),
        (&None, Some("eMM="))
    );
}

#[test]
fn versions_span_deletions_back_to_compaction() {
    let mut store = Store::new();
    // For compatibility with older nodes, a store keeps no old versions until it has applied a
    // request in a newer format. Granting a lease is such a request.
    let lease = 1;
    let seconds = 60;
    apply(&mut store, Command::GrantLease { lease, seconds });
    let key = Payload::from(&b"k"[..]);
    // An empty value stands for a deletion. `k` changes at revisions 3, 5, 7, 9 and 11.
    for value in ["a", "b", "", "c", ""] {
        apply(&mut store, Command::put("other", value));
        let command = match value {
            "" => Command::delete("k"),
            _ => Command::put("k", value),
        };
        apply(&mut store, command);
    }
    // Summarizes a page, newest first: a value, or `-REVISION` for a deletion. The summary ends in
    // `+` if more versions follow, and otherwise in `.`.
    let summary = |store: &Store, from_revision, limit| {
        let page = versions(store, &key, from_revision, limit, /* whole */ false);
        let describe = |entry: &Entry| match entry.deleted {
            Some(revision) => format!("-{revision} "),
            None => format!("{} ", entry.value.as_deref().unwrap_or("?")),
        };
        String::from_iter(page.items.iter().map(describe)) + if page.more { "+" } else { "." }
    };
    let latest = None;
    assert_eq!(summary(&store, latest, /* limit */ 5), "-11 c -7 b a .");
    assert_eq!(summary(&store, latest, /* limit */ 2), "-11 c +");
    let revision_8 = Some(8);
    assert_eq!(summary(&store, revision_8, /* limit */ 9), "-7 b a .");

    // `k` is listed as deleted, with its last value.
    let deleted = |store: &Store, keys| page(store, &[keys], &listing(Show::Deleted, "")).items;
    let gone = &deleted(&store, Keys::all())[..];
    assert_matches!(
        gone, [entry] if entry.deleted == Some(11) && entry.value.as_deref() == Some("c")
    );
    assert_eq!(deleted(&store, Keys::prefix(b"o")), []);

    apply(&mut store, Command::Compact { revision: 7 });
    assert_eq!(summary(&store, latest, /* limit */ 9), "-11 c -7 .");
    let history = versions(
        &store, &key, latest, /* limit */ 9, /* whole */ false,
    );
    assert_eq!(history.compacted, 7);

    // A recreated key is no longer listed as deleted.
    apply(&mut store, Command::put("k", "again"));
    assert_eq!(deleted(&store, Keys::all()), []);
}
