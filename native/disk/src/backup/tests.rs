//! What a backup contains, and how damage to it is noticed.

use super::*;
use proptest::prelude::*;
use raftwerk_kv::{Command, Request, Store};
use std::ops::ControlFlow;

fn store(items: &[(Vec<u8>, Vec<u8>)]) -> Store {
    let mut store = Store::new();
    for (at, (key, value)) in items.iter().enumerate() {
        let put = Request::from(Command::put(key, value));
        store.apply(at as u64 + 1, 0, &put.encode());
    }
    store
}

fn backup(store: &Store, prefix: &[u8]) -> Vec<u8> {
    let head = Head {
        cluster: "feed".to_string(),
        node: 3,
        ..Head::default()
    };
    let copy = Copy::new(store.clone(), prefix.into(), head);
    let (length, mut all) = (copy.length(), Vec::new());
    copy.write(|piece| {
        all.extend_from_slice(&piece);
        ControlFlow::Continue(())
    });
    assert_eq!(all.len() as u64, length);
    all
}

fn read(bytes: &[u8]) -> Result<(Head, Vec<KeyValue>), Bad> {
    let mut reader = Reader::open(bytes)?;
    let mut found = Vec::new();
    while let Some(item) = reader.next_key()? {
        found.push(item);
    }
    Ok((reader.head().clone(), found))
}

fn sample() -> Store {
    let item = |key: &[u8], value: &[u8]| (key.to_vec(), value.to_vec());
    store(&[
        item(b"a/\xff", b"\0\xfe"),
        item(b"a/\n", b""),
        item(b"b", b"1"),
        item(b"b", &[7; 600_000]),
    ])
}

#[test]
fn a_backup_holds_keys_values_and_revisions() {
    let store = sample();
    let (head, found) = read(&backup(&store, b"")).expect("whole");
    assert_eq!((head.revision, head.keys, head.node), (5, 3, 3));
    assert_eq!(found, store.range(b"", None, 10).items);
    let (head, found) = read(&backup(&store, b"a/")).expect("whole");
    assert_eq!((head.keys, found.len(), &*head.prefix), (2, 2, "a/"));
    let (head, found) = read(&backup(&Store::new(), b"")).expect("whole");
    assert_eq!((head.revision, found.len()), (1, 0));
}

#[test]
fn every_flipped_or_missing_byte_is_noticed() {
    let good = backup(&sample(), b"a/");
    for at in 0..good.len() {
        let mut bad = good.clone();
        bad[at] ^= 1;
        assert!(read(&bad).is_err(), "byte {at} was flipped");
        assert!(read(&good[..at]).is_err(), "only {at} bytes are left");
    }
    let longer = [&good[..], b"x"].concat();
    assert!(read(&longer).is_err());
}

/// Every later version must read the bytes that this version writes.
#[test]
fn the_format_is_kept() {
    let store = store(&[(b"k".to_vec(), b"v".to_vec())]);
    let bytes = backup(&store, b"");
    let mut newer = bytes.clone();
    newer[8] = 2;
    assert!(matches!(read(&newer), Err(Bad::Newer { format: 2 })));
    let head = br#"{"cluster":"feed","node":3,"revision":2,"prefix":"","keys":1,"version":""}"#;
    let mut written = b"RWBACKUP\x01\0".to_vec();
    written.extend([head.len() as u8, 0, 0, 0]);
    written.extend(head);
    written.push(1);
    for number in [2_u8, 2, 1] {
        written.extend([number, 0, 0, 0, 0, 0, 0, 0]);
    }
    written.extend(b"\x01\0\0\0\x01\0\0\0kv\0");
    let sum = Sha256::digest(&written);
    written.extend(sum);
    assert_eq!(bytes, written);
}

proptest! {
    #[test]
    fn random_bytes_are_refused(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        prop_assert!(read(&bytes).is_err());
        let begins = [&MAGIC[..], &[1, 0, 2, 0, 0, 0], b"{}", &bytes].concat();
        prop_assert!(read(&begins).is_err());
    }
}
