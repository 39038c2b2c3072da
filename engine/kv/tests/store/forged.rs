//! Hand-built snapshots: each inconsistency is rejected with its own error.

use raftwerk_kv::{DecodeError, MAX_HISTORY_CHANGES, Store};

/// A key with an empty value.
#[derive(Clone, Copy)]
struct RawKey {
    name: &'static [u8],
    /// [create revision, mod revision, version].
    revisions: [u64; 3],
}

/// A session that has executed no request, and so has no cached result.
#[derive(Clone, Copy, Debug)]
struct RawSession {
    id: u64,
    last_used: u64,
}

/// The parts of a snapshot, to be written without any check.
#[derive(Clone)]
struct RawSnapshot {
    applied: u64,
    revision: u64,
    keys: Vec<RawKey>,
    sessions: Vec<RawSession>,
    compacted: u64,
    changes: Vec<RawKey>,
}

fn write_key(out: &mut Vec<u8>, key: &RawKey) {
    out.extend((key.name.len() as u32).to_le_bytes());
    out.extend(key.name);
    let value_length = 0_u32;
    out.extend(value_length.to_le_bytes());
    write_numbers(out, &key.revisions);
}

fn write_numbers(out: &mut Vec<u8>, numbers: &[u64]) {
    numbers
        .iter()
        .for_each(|number| out.extend(number.to_le_bytes()));
}

impl RawSnapshot {
    /// A store at revision 5. `a` was created at revision 2 and written for the third time at 4,
    /// and `b` was created at 5. The history has those last two changes. Sessions 6 and 7 were last
    /// used at log indexes 8 and 7.
    fn valid() -> Self {
        let a = RawKey {
            name: b"a",
            revisions: [2, 4, 3],
        };
        let b = RawKey {
            name: b"b",
            revisions: [5, 5, 1],
        };
        Self {
            applied: 9,
            revision: 5,
            keys: vec![a, b],
            sessions: vec![
                RawSession {
                    id: 6,
                    last_used: 8,
                },
                RawSession {
                    id: 7,
                    last_used: 7,
                },
            ],
            compacted: 3,
            changes: vec![a, b],
        }
    }

    fn decode(&self) -> Result<Store, DecodeError> {
        let version = 1;
        let mut out: Vec<u8> = vec![version];
        let [time, digest] = [0, 0];
        write_numbers(
            &mut out,
            &[
                self.applied,
                time,
                self.revision,
                digest,
                self.keys.len() as u64,
            ],
        );
        self.keys.iter().for_each(|key| write_key(&mut out, key));
        write_numbers(&mut out, &[self.sessions.len() as u64]);
        for session in &self.sessions {
            let last_sequence = 0;
            write_numbers(&mut out, &[session.id, last_sequence, session.last_used]);
        }
        write_numbers(&mut out, &[self.compacted, self.changes.len() as u64]);
        for change in &self.changes {
            // Tag 1 is a put.
            out.push(1);
            write_key(&mut out, change);
        }
        let store = Store::decode(&out);
        // If the snapshot is accepted, it must encode to the same bytes again.
        assert!(store.as_ref().map_or(true, |store| store.encode() == out));
        store
    }
}

/// Decodes a valid snapshot after one modification.
fn decode_modified(change: impl FnOnce(&mut RawSnapshot)) -> Result<Store, DecodeError> {
    let mut snapshot = RawSnapshot::valid();
    change(&mut snapshot);
    snapshot.decode()
}

fn inconsistent(what: &'static str) -> Result<Store, DecodeError> {
    Err(DecodeError::Inconsistent(what))
}

#[test]
fn valid_snapshot_decodes() {
    let store = RawSnapshot::valid().decode().unwrap();
    assert_eq!(
        (store.keys(), store.revision(), store.compacted_revision()),
        (2, 5, 3)
    );
}

#[test]
fn impossible_key_revisions_are_rejected() {
    let decode_with = |numbers| {
        decode_modified(|snapshot| {
            snapshot.keys[0].revisions = numbers;
            snapshot.changes[0].revisions = numbers;
        })
    };
    // The fields are [create revision, mod revision, version]. A key created at 2 and modified at 4
    // must have version 2 or 3, and a key created at 4 must have version 1. No key can be modified
    // before it is created, or be created at revision 1, which is the empty store.
    assert!(decode_with([2, 4, 2]).is_ok());
    assert!(decode_with([4, 4, 1]).is_ok());
    for invalid in [
        [2, 4, 1],
        [2, 4, 4],
        [2, 4, 0],
        [4, 4, 2],
        [4, 4, 0],
        [5, 4, 1],
        [1, 4, 3],
    ] {
        assert_eq!(
            decode_with(invalid),
            inconsistent("revisions of a key"),
            "{invalid:?}"
        );
    }
}

#[test]
fn unsorted_or_future_keys_are_rejected() {
    // The valid snapshot has the keys `a` and `b`, at revision 5 after nine applied entries.
    assert_eq!(
        decode_modified(|snapshot| snapshot.keys.swap(0, 1)),
        inconsistent("order of keys")
    );
    assert_eq!(
        decode_modified(|snapshot| snapshot.keys[1].name = b"a"),
        inconsistent("order of keys")
    );
    let newer = decode_modified(|snapshot| snapshot.keys[1].revisions = [6, 6, 1]);
    assert_eq!(newer, inconsistent("a key is newer than the store"));
    // From revision 1, nine entries can reach at most revision 10.
    assert_eq!(
        decode_modified(|snapshot| snapshot.revision = 11),
        inconsistent("revision of the store")
    );
}

#[test]
fn invalid_session_indexes_are_rejected() {
    let decode_with = |sessions: [RawSession; 2]| {
        decode_modified(|snapshot| snapshot.sessions = sessions.to_vec())
    };
    // A session's ID is the index of the entry that opened it. The store has applied nine entries.
    let session = |id, last_used| RawSession { id, last_used };
    assert!(decode_with([session(1, 1), session(9, 9)]).is_ok());
    let zero_id = [session(0, 1), session(7, 7)];
    let duplicate = [session(6, 8), session(6, 8)];
    let unsorted = [session(7, 8), session(6, 8)];
    let used_before_opened = [session(6, 5), session(7, 7)];
    let used_in_future = [session(6, 8), session(7, 10)];
    for sessions in [
        zero_id,
        duplicate,
        unsorted,
        used_before_opened,
        used_in_future,
    ] {
        assert_eq!(
            decode_with(sessions),
            inconsistent("indexes of a session"),
            "{sessions:?}"
        );
    }
}

#[test]
fn incomplete_history_is_rejected() {
    // The valid snapshot is compacted at 3, and has the changes of `a` at 4 and `b` at 5.
    let gap = inconsistent("revisions of the history");
    assert_eq!(decode_modified(|snapshot| snapshot.compacted = 2), gap);
    assert_eq!(decode_modified(|snapshot| snapshot.changes.swap(0, 1)), gap);
    assert_eq!(
        decode_modified(|snapshot| snapshot.changes.truncate(1)),
        gap
    );
    // The history gives `a` version 2 at revision 4, but the key itself has version 3.
    let other = decode_modified(|snapshot| snapshot.changes[0].revisions = [2, 4, 2]);
    assert_eq!(other, inconsistent("a key differs from its history"));
    // The change at 4 was of another key, so `a` cannot have been changed there.
    let missing = decode_modified(|snapshot| snapshot.changes[0].name = b"c");
    assert_eq!(missing, inconsistent("a key is missing in the history"));
}

#[test]
fn oversized_history_is_rejected() {
    let decode_with = |count: u64| {
        // `a` is created at revision 2, and overwritten at every later revision.
        let key = |revision: u64| RawKey {
            name: b"a",
            revisions: [2, revision, revision - 1],
        };
        let newest = count + 1;
        let changes = (2..=newest).map(key).collect();
        let keys = vec![key(newest)];
        let sessions = vec![];
        RawSnapshot {
            applied: newest,
            revision: newest,
            keys,
            sessions,
            compacted: 0,
            changes,
        }
        .decode()
    };
    let max = MAX_HISTORY_CHANGES as u64;
    assert!(decode_with(max).is_ok());
    assert_eq!(
        decode_with(max + 1),
        inconsistent("the history is too long")
    );
}
