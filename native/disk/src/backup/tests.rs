//! Backup contents, format stability and corruption detection.

use super::*;
use proptest::prelude::*;
use raftwerk_kv::{Command, Operation, Put, Request, Store, Transaction};
use raftwerk_wire::ids::NodeId;
use std::assert_matches;

fn store(items: &[(Vec<u8>, Vec<u8>)]) -> Store {
    let mut store = Store::new();
    for (index, (key, value)) in items.iter().enumerate() {
        let put = Request::from(Command::put(key, value));
        store.apply(index as u64 + 1, 0, &put.encode());
    }
    store
}

fn store_backup(store: &Store, prefix: &[u8]) -> StoreBackup {
    let header = BackupHeader {
        cluster: "feed".to_string(),
        node: NodeId(3),
        ..BackupHeader::default()
    };
    StoreBackup::new(store.clone(), prefix.into(), header, b"{}".to_vec())
}

fn backup(store: &Store, prefix: &[u8]) -> Vec<u8> {
    bytes_of(&store_backup(store, prefix))
}

fn bytes_of(copy: &StoreBackup) -> Vec<u8> {
    let length = copy.length();
    let mut all = Vec::new();
    copy.write(&mut all).unwrap();
    assert_eq!(all.len() as u64, length);
    all
}

fn read(bytes: &[u8]) -> Result<(Preamble, Vec<KeyValue>), BackupError> {
    let mut reader = Reader::open(bytes)?;
    let mut found = Vec::new();
    while let Some(item) = reader.next_key()? {
        found.push(item);
    }
    Ok((reader.preamble, found))
}

fn sample() -> Store {
    let item = |key: &[u8], value: &[u8]| (key.to_vec(), value.to_vec());
    let mut store = store(&[
        item(b"a/\xff", b"\0\xfe"),
        item(b"a/\n", b""),
        item(b"b", b"1"),
        item(b"b", &[7; 600_000]),
    ]);
    let leased = Put {
        lease: Some(-3),
        ..Put::new("a/lock", "")
    };
    let grant = |lease| Command::GrantLease { lease, seconds: 9 };
    let put = Command::Transaction(Transaction {
        success: vec![Operation::Put(leased)],
        ..Transaction::default()
    });
    for command in [grant(-3), grant(4), put] {
        store.apply(store.applied() + 1, 0, &Request::from(command).encode());
    }
    store
}

#[test]
fn backup_holds_keys_revisions_leases_and_users() {
    let store = sample();
    let (
        Preamble {
            header,
            users,
            leases,
        },
        found,
    ) = read(&backup(&store, b"")).unwrap();
    // A new store is at revision 1, and `sample` does five puts, two of them to the same key.
    assert_eq!(header.revision, 6);
    assert_eq!(header.keys, 4);
    assert_eq!(header.node, NodeId(3));
    assert_eq!(found, store.range(b"", None, 10).items);
    assert_eq!((users, leases), (b"{}".to_vec(), store.leases().collect()));
    // A backup of a prefix has only its keys, and only the lease that one of them is attached to.
    let (Preamble { header, leases, .. }, found) = read(&backup(&store, b"a/")).unwrap();
    assert_eq!((header.keys, found.len(), &*header.prefix), (3, 3, "a/"));
    assert_eq!(leases, [Lease::new(-3, 9)]);
    // An empty store can be backed up too.
    let (Preamble { header, .. }, found) = read(&backup(&Store::new(), b"")).unwrap();
    assert_eq!((header.revision, found.len()), (1, 0));
}

#[test]
fn any_flipped_or_missing_byte_is_detected() {
    let original = backup(&sample(), b"a/");
    for index in 0..original.len() {
        let mut corrupt = original.clone();
        corrupt[index] ^= 1;
        assert!(read(&corrupt).is_err(), "byte {index} was flipped");
        assert!(
            read(&original[..index]).is_err(),
            "only {index} bytes are left"
        );
    }
    let longer = [&original[..], b"x"].concat();
    assert!(read(&longer).is_err());
}

/// Every later version must read the bytes that this version writes, and those of format 1.
#[test]
fn formats_are_stable() {
    let store = store(&[(b"k".to_vec(), b"v".to_vec())]);
    // Builds the expected file by hand, for a store with the single key `k`.
    let written = |format: u8, users_and_leases: &[u8], lease: &[u8]| {
        let header =
            br#"{"cluster":"feed","node":3,"revision":2,"prefix":"","keys":1,"version":""}"#;
        // The format has two bytes, and the header's length four.
        let start = [format, 0, header.len() as u8, 0, 0, 0];
        let mut bytes = [
            &b"RWBACKUP"[..],
            &start,
            header,
            users_and_leases,
            &[KEY_TAG],
        ]
        .concat();
        // The key's create revision, mod revision and version.
        for number in [2_u8, 2, 1] {
            bytes.extend([number, 0, 0, 0, 0, 0, 0, 0]);
        }
        // The key and value lengths, the lease ID, the key, the value and the end marker.
        bytes.extend([&b"\x01\0\0\0\x01\0\0\0"[..], lease, b"kv\0"].concat());
        let sum = Sha256::digest(&bytes);
        bytes.extend(sum);
        bytes
    };
    // Format 2 adds the users (`{}`, after its length), a lease count, and each key's lease ID.
    let format_2 = written(2, b"\x02\0\0\0{}\0\0\0\0\0\0\0\0", &[0; 8]);
    assert_eq!(backup(&store, b""), format_2);
    let format_1 = written(1, b"", b"");
    let (_, found) = read(&format_1).unwrap();
    assert_eq!(found, store.range(b"", None, 9).items);
    let newer = read(&written(3, b"", b""));
    assert_matches!(newer, Err(BackupError::Newer { format: 3 }));
}

proptest! {
    #[test]
    fn random_bytes_are_rejected(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        prop_assert!(read(&bytes).is_err());
        // Format 1, followed by a header length of 2.
        let with_valid_header = [&MAGIC[..], &[1, 0, 2, 0, 0, 0], b"{}", &bytes].concat();
        prop_assert!(read(&with_valid_header).is_err());
    }
}

#[test]
fn missing_or_mismatched_range_is_detected() {
    let range = |revision| {
        let mut range = Preamble::default();
        range.header.range = "users".to_string();
        range.header.revision = revision;
        range.with_keys(&[])
    };
    let mut main = Preamble::default();
    main.header.ranges.push(SavedRange {
        name: "users".to_string(),
        revision: 7,
        ..SavedRange::default()
    });
    let main = main.with_keys(&[]);
    // Reads a whole backup, and returns the number of stores in it.
    let count_stores = |bytes: &[u8]| {
        let mut next = Some(Reader::open(bytes)?);
        let mut count = 0;
        while let Some(mut reader) = next {
            while reader.next_key()?.is_some() {}
            next = reader.next_store()?;
            count += 1;
        }
        Ok::<_, BackupError>(count)
    };
    let complete = [main.clone(), range(7)].concat();
    assert_eq!(count_stores(&complete).unwrap(), 2);
    assert!((0..complete.len()).all(|length| count_stores(&complete[..length]).is_err()));
    // A range at another revision than the first header lists, and a range too many.
    for invalid in [[main, range(8)], [complete, range(7)]] {
        assert_matches!(
            count_stores(&invalid.concat()),
            Err(BackupError::Corrupt(_))
        );
    }
}

#[test]
fn survivors_rank_by_last_term_then_index() {
    let header = |term, index, keys| BackupHeader {
        last_term: Some(term),
        last_index: Some(index),
        revision: keys,
        keys,
        ..BackupHeader::default()
    };
    // The deposed leader has the longest log and the highest revision, but an older last term.
    let saved = [
        (header(1, 20, 18), "deposed leader"),
        (header(2, 6, 1), "up to date"),
        (header(2, 5, 2), "lagging"),
    ];
    assert_eq!(best_survivor(&saved).unwrap().1, "up to date");
}
