//! Store size, historical reads, and the records behind `HashKV`.

use crate::{ENABLE_MVCC, Log, NO_LEASE, bytes};
use raftwerk_kv::{Command, Keys, Operation, Put, Range, Request, Store, Transaction};

/// A record is a change that etcd's `HashKV` covers. Its position is its index among the changes of
/// its revision.
#[test]
fn size_and_positions_survive_compactions_and_snapshots() {
    let put = |key| {
        Operation::Put(Put {
            key: bytes(key),
            value: Some(bytes("vv")),
            lease: Some(NO_LEASE),
            previous: false,
        })
    };
    let three_puts = Transaction {
        success: ["c", "a", "b"].map(put).into(),
        ..Transaction::default()
    };
    let mut log = Log::default();
    // Settings switch the store to a snapshot version that holds positions.
    log.submit(Request::from(Command::SetSettings {
        expect: 0,
        value: bytes(""),
    }));
    // Each row has a command, and the size and records of the store afterwards. The size counts
    // current and superseded keys and values, at first three bytes per key. The record `a2.1` is
    // the change of `a` at revision 2, in position 1. Of the changes up to the compaction revision,
    // only puts that are still current are records. That is why the compaction at 3 removes both
    // records of `a`, and the overwrite of `b` removes `b2.2`.
    for (command, size, records) in [
        (Command::Transaction(three_puts), 9, "c2.0 a2.1 b2.2"),
        (
            Command::Delete { key: bytes("a") },
            9,
            "c2.0 a2.1 b2.2 a3.0",
        ),
        (Command::Compact { revision: 3 }, 6, "c2.0 b2.2"),
        (
            Command::Put {
                key: bytes("b"),
                value: bytes(""),
            },
            7,
            "c2.0 b4.0",
        ),
        (Command::Compact { revision: 4 }, 4, "c2.0 b4.0"),
    ] {
        log.submit(Request::from(command));
        let store = Store::decode(&log.store.encode()).unwrap();
        assert_eq!(store, log.store);
        let found = store.records(store.revision()).map(|(position, change)| {
            format!(
                "{}{}.{position}",
                change.key().escape_ascii(),
                change.revision()
            )
        });
        assert_eq!(found.collect::<Vec<_>>().join(" "), records);
        assert_eq!(store.bytes(), size);
    }
}

/// A key that is the same in the snapshot and in the store that it replaces is not allocated again.
#[test]
fn a_snapshot_shares_what_the_older_store_has() {
    let mut log = Log::default();
    for key in ["changed", "deleted", "same"] {
        log.submit(Request::from(Command::put(key, "old")));
    }
    let older = log.store.clone();
    for command in [
        Command::put("changed", "new"),
        Command::put("new", "old"),
        Command::Delete {
            key: bytes("deleted"),
        },
        Command::Compact { revision: 7 },
    ] {
        log.submit(Request::from(command));
    }
    // The first call moves the whole snapshot into the buffer. The second has nothing to add.
    let mut unread = log.store.encode();
    let store = Store::decode_chunked(&mut |buffer| buffer.append(&mut unread), &older).unwrap();
    assert_eq!(store, log.store);
    let [old, new] = [&older, &store].map(|store| store.get(b"same").unwrap());
    assert_eq!(old.value.as_ptr(), new.value.as_ptr());
}

/// Covers long-lived, short-lived and deleted keys, before and after a compaction.
#[test]
fn every_revision_of_a_long_history_is_read_as_it_was() {
    let mut log = Log::default();
    log.submit(ENABLE_MVCC);
    let read = |store: &Store, revision| {
        [Keys::all(), Keys::One(bytes("1"))].map(|keys| {
            store.read(&Range {
                revision,
                ..Range::of(keys)
            })
        })
    };
    let mut states = Vec::new();
    for step in 0..600_u64 {
        // Overwrite the keys 0, 1, 2 and 4 (the squares modulo 7) many times. Every 151 steps,
        // there is a burst of deletes, and then a single delete.
        let key = (step * step % 7).to_string();
        log.submit(Request::from(match step % 151 {
            100..110 | 115 => Command::delete(key),
            _ => Command::put(key, step.to_string()),
        }));
        let current = 0;
        states.push((log.store.revision(), read(&log.store, current)));
    }
    // Compact at the first write, and then in the middle of the history.
    for oldest in [2, 333] {
        log.submit(Request::from(Command::Compact { revision: oldest }));
        for (revision, state) in states.iter().filter(|(revision, _)| *revision >= oldest) {
            assert_eq!(read(&log.store, *revision), *state, "{revision}");
        }
        // The snapshot must also round-trip in chunks of seven bytes, and fail with a chunk too few
        // or too many.
        let mut chunks = Vec::new();
        log.store
            .encode_chunked(7, &mut |chunk| chunks.push(chunk.to_vec()));
        assert!(log.store.encode().chunks(7).eq(&chunks));
        let decode = |chunks: &[Vec<u8>]| {
            let mut chunks = chunks.iter();
            let mut next =
                |buffer: &mut Vec<u8>| buffer.extend(chunks.next().into_iter().flatten());
            Store::decode_chunked(&mut next, &Store::new())
        };
        assert_eq!(decode(&chunks).unwrap(), log.store);
        assert!(decode(&chunks[..chunks.len() - 1]).is_err());
        chunks.push(vec![0]);
        assert!(decode(&chunks).is_err());
    }
}

fn put_all(keys: impl Iterator<Item = String>) -> Command {
    Command::Transaction(Transaction {
        success: keys
            .map(|key| Operation::Put(Put::new(key.into_bytes(), "v")))
            .collect(),
        ..Transaction::default()
    })
}

/// A snapshot's changes are replayed in batches that span several revisions.
#[test]
fn history_of_mixed_revision_sizes_round_trips() {
    let mut log = Log::default();
    log.submit(ENABLE_MVCC);
    for step in 0..200 {
        let key = |number: u32| ((step * 31 + number) * 7 % 1_000).to_string();
        match step % 5 {
            0 => log.submit(put_all((0..step.min(127) + 1).map(key))),
            1 => log.submit(Command::delete(key(0))),
            // A large value ends a batch early.
            2 if step % 50 == 2 => log.submit(Command::put(key(0), vec![0; 70_000])),
            _ => log.submit(Command::put(key(0), "w")),
        };
    }
    assert_eq!(Store::decode(&log.store.encode()).unwrap(), log.store);
}

#[test]
fn snapshot_that_changes_a_key_twice_in_one_revision_is_rejected() {
    let mut log = Log::default();
    log.submit(put_all(
        ["key-a", "key-b", "key-c"].map(String::from).into_iter(),
    ));
    let mut snapshot = log.store.encode();
    let at = snapshot.windows(5).position(|key| key == b"key-c").unwrap();
    snapshot[at..at + 5].copy_from_slice(b"key-a");
    let error = raftwerk_kv::DecodeError::Inconsistent("a key changed twice");
    assert_eq!(Store::decode(&snapshot), Err(error));
}
