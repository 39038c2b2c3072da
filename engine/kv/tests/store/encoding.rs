//! Encodings round-trip, are canonical, and tolerate malformed input.

use proptest::prelude::*;
use raftwerk_kv::{
    Command, CommandError, DecodeError, Detail, Expect, Limits, MAX_KEY_BYTES, MAX_SESSIONS,
    REQUEST_VERSION, Request, SessionTag, Store,
};

use crate::generators::{command, detail, program, steps};
use crate::model::{run, run_steps};
use crate::{Log, NO_LIMIT};

fn request() -> impl Strategy<Value = Request> {
    let tag = prop::option::of((any::<u64>(), any::<u64>()));
    let arbitrary_put = (prop::collection::vec(any::<u8>(), 1..50), any::<Vec<u8>>())
        .prop_map(|(key, value)| Command::put(key, value));
    (tag, prop_oneof![command(), arbitrary_put]).prop_map(|(tag, command)| Request {
        session: tag.map(|(session, sequence)| SessionTag { session, sequence }),
        command,
    })
}

/// If these bytes decode as a snapshot, the store must encode to the same bytes.
fn assert_snapshot_is_canonical(bytes: &[u8]) {
    if let Ok(store) = Store::decode(bytes) {
        assert_eq!(store.encode(), bytes);
    }
}

/// If these bytes decode as a request, it must be valid and encode to the same bytes.
fn assert_request_is_canonical(bytes: &[u8]) {
    if let Ok((request, detail)) = Request::decode_with_detail(bytes) {
        assert_eq!(request.command.validate_within(Limits::MAX), Ok(()));
        let encoded = request.encode_with(detail);
        // `encode_with` picks the oldest possible format, but the input may use a newer one. Its
        // first byte is the format, and 4 is the lowest that a request can be upgraded to.
        let upgraded = Request::upgrade_format(&encoded, bytes[0].max(4));
        assert!(encoded == bytes || upgraded.as_deref() == Some(bytes));
    }
}

/// Calls `check` with every truncation and every single-bit flip of `bytes`.
fn for_each_corruption(bytes: &[u8], mut check: impl FnMut(&[u8])) {
    (0..bytes.len()).for_each(|end| check(&bytes[..end]));
    let mut copy = bytes.to_vec();
    for bit in 0..8 * bytes.len() {
        copy[bit / 8] ^= 1 << (bit % 8);
        check(&copy);
        copy[bit / 8] ^= 1 << (bit % 8);
    }
}

/// Asserts that a corrupt entry is detected before it can be executed.
fn assert_corruption_detected(bytes: &[u8]) {
    assert!(!Request::is_intact(bytes));
    assert!(Request::decode(bytes).is_err());
}

proptest! {
    #[test]
    fn requests_round_trip(request in request(), detail in detail()) {
        let bytes = request.encode_with(detail);
        prop_assert_eq!(Request::decode_with_detail(&bytes), Ok((request, detail)));
    }

    /// No truncation or bit flip of a request goes unnoticed, with or without a valid checksum.
    #[test]
    fn corrupt_requests_are_detected(request in request(), detail in detail()) {
        let bytes = request.encode_with(detail);
        for_each_corruption(&bytes, |bytes| {
            assert_request_is_canonical(bytes);
            assert_corruption_detected(bytes);
        });
        // Corrupt the content again, now under a valid checksum, so that the decoder itself is
        // tested.
        let checksum_bytes = 4;
        let content = &bytes[..bytes.len() - checksum_bytes];
        for_each_corruption(content, |content| {
            let checksummed = Request::with_checksum(content.to_vec());
            assert_request_is_canonical(&checksummed);
            // A flipped bit must change the request, with one exception. Flipping a bit of the
            // format byte may give a newer format, in which the same request is valid too. That is
            // format 5 or later: format 3 has a byte that 2 lacks, and no single flip turns 2 or 3
            // into 4.
            let is_upgraded = (5..=REQUEST_VERSION).any(|to| Request::upgrade_format(&bytes, to).as_ref() == Some(&checksummed));
            let is_same = Request::decode_with_detail(&checksummed) == Ok((request.clone(), detail));
            assert_eq!(is_same, is_upgraded);
        });
        // No prefix of the content decodes, and neither does content with an extra byte.
        for end in 0..content.len() {
            assert!(Request::decode(&Request::with_checksum(content[..end].to_vec())).is_err());
            assert_corruption_detected(&bytes[..end]);
        }
        let longer = Request::with_checksum([content, &[0]].concat());
        prop_assert_eq!(Request::decode(&longer), Err(DecodeError::Trailing));
    }

    #[test]
    fn random_bytes_never_panic(mut bytes: Vec<u8>) {
        assert_request_is_canonical(&bytes);
        assert_snapshot_is_canonical(&bytes);
        // Prepend each valid version byte in turn, to get past the first check.
        bytes.insert(0, 1);
        for version in 1..=REQUEST_VERSION {
            bytes[0] = version;
            assert_snapshot_is_canonical(&bytes);
            assert_request_is_canonical(&Request::with_checksum(bytes.clone()));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn corrupt_snapshots_never_panic(steps in steps(), program in program(20), without_mvcc: bool) {
        let store = if without_mvcc { run_steps(&steps).0.store } else { run(&program).0.store };
        let bytes = store.encode();
        for_each_corruption(&bytes, |bytes| {
            assert_snapshot_is_canonical(bytes);
            assert_ne!(Store::decode(bytes).as_ref(), Ok(&store));
        });
        (0..bytes.len()).for_each(|end| assert!(Store::decode(&bytes[..end]).is_err()));
        let longer = [&bytes[..], &[0]].concat();
        prop_assert_eq!(Store::decode(&longer), Err(DecodeError::Trailing));
    }

    /// If a corrupt snapshot still decodes, the store must survive a put and a compaction.
    #[test]
    fn decoded_store_can_apply_entries(steps in steps(), program in program(20), without_mvcc: bool) {
        let store = if without_mvcc { run_steps(&steps).0.store } else { run(&program).0.store };
        for_each_corruption(&store.encode(), |bytes| {
            let Ok(mut store) = Store::decode(bytes) else { return };
            if let Some(next) = store.applied().checked_add(1) {
                store.apply(next, u64::MAX, &Request::from(Command::put("a", "9")).encode());
                assert_snapshot_is_canonical(&store.encode());
                if let Some(next) = next.checked_add(1) {
                    let compact = Command::Compact { revision: store.revision() };
                    store.apply(next, u64::MAX, &Request::from(compact).encode());
                    assert_snapshot_is_canonical(&store.encode());
                }
                store.sessions().for_each(drop);
            }
        });
    }
}

#[test]
fn snapshot_round_trips_for_any_insert_order() {
    // Insert the same keys in ascending and in scattered order.
    let mut sorted = Log::default();
    let mut shuffled = Log::default();
    for key in 0..200 {
        sorted.put(&format!("{key:03}"), "");
        shuffled.put(&format!("{:03}", (key * 77) % 200), "");
    }
    let keys = |log: &Log| {
        log.store
            .range(b"", None, NO_LIMIT)
            .items
            .into_iter()
            .map(|item| item.key)
            .collect::<Vec<_>>()
    };
    assert_eq!(keys(&sorted), keys(&shuffled));
    for log in [sorted, shuffled] {
        let copy = Store::decode(&log.store.encode()).unwrap();
        assert_eq!(copy, log.store);
        assert_eq!(copy.encode(), log.store.encode());
        assert_eq!(copy.state_digest(), log.store.state_digest());
    }
}

#[test]
fn empty_store_round_trips() {
    let store = Store::new();
    assert_eq!(Store::decode(&store.encode()), Ok(store.clone()));
    assert_eq!(store, Store::default());
    assert_eq!((store.digest(), store.applied(), store.time()), (0, 0, 0));
}

#[test]
fn decode_enforces_limits() {
    let decode = |command: Command| Request::decode(&Request::from(command).encode());
    let rejected = |error| Err(DecodeError::InvalidCommand(error));
    let key = vec![1; MAX_KEY_BYTES];
    let value = vec![2; Limits::MAX.value_bytes];
    assert!(decode(Command::put(&key, &value)).is_ok());
    assert_eq!(
        decode(Command::delete("")),
        rejected(CommandError::EmptyKey)
    );
    let bytes = MAX_KEY_BYTES + 1;
    let command = Command::delete([&key[..], &[1]].concat());
    assert_eq!(
        decode(command),
        rejected(CommandError::KeyTooLong { bytes })
    );
    let bytes = value.len() + 1;
    let long = [&value[..], &[2]].concat();
    let command = Command::put("k", &long);
    assert_eq!(
        decode(command),
        rejected(CommandError::ValueTooLong { bytes })
    );
    let expect = Expect::Value(long.into());
    let command = Command::CompareAndSet {
        key: key.into(),
        expect,
        value: None,
    };
    assert_eq!(
        decode(command),
        rejected(CommandError::ValueTooLong { bytes })
    );
}

/// Decodes a version 1 snapshot that consists of these 64-bit fields.
fn decode_fields(numbers: &[u64]) -> Result<Store, DecodeError> {
    let numbers = numbers.iter().flat_map(|number| number.to_le_bytes());
    Store::decode(&[1].into_iter().chain(numbers).collect::<Vec<u8>>())
}

/// Forged counts and revisions in a snapshot are rejected without overflow or a large allocation.
#[test]
fn invalid_counts_are_rejected() {
    let [time, digest] = [0, 0];
    let decode_without_keys = |applied, revision, compacted, changes| {
        let [keys, sessions] = [0, 0];
        decode_fields(&[
            applied, time, revision, digest, keys, sessions, compacted, changes,
        ])
    };
    // A new store is at revision 1, and all other fields are 0.
    assert!(decode_without_keys(0, 1, 0, 0).is_ok());

    // These snapshots end after a huge count of keys or sessions.
    let applied = 9;
    let decode_counts = |counts: &[u64]| {
        let revision = 1;
        decode_fields(&[&[applied, time, revision, digest][..], counts].concat())
    };
    let keys = u64::MAX;
    assert_eq!(decode_counts(&[keys]), Err(DecodeError::Truncated));
    let keys = 0;
    let sessions = MAX_SESSIONS as u64 + 1;
    let too_many = Err(DecodeError::Inconsistent("too many sessions"));
    assert_eq!(decode_counts(&[keys, sessions]), too_many);

    // The revision is 0, too high for nine applied entries, or beyond the range of revisions.
    for (applied, revision) in [(9, 0), (9, 11), (u64::MAX, u64::MAX)] {
        let compacted = revision;
        let changes = 0;
        assert_eq!(
            decode_without_keys(applied, revision, compacted, changes),
            Err(DecodeError::Inconsistent("revision of the store"))
        );
    }

    // The changes must lead from the compacted revision to the current one, and the latest change
    // is never compacted.
    let new_store_compacted = (1, 1, 0);
    let latest_change_compacted = (5, 5, 0);
    let change_missing = (5, 0, 3);
    let sum_overflows = (5, u64::MAX, 6);
    for (revision, compacted, changes) in [
        new_store_compacted,
        latest_change_compacted,
        change_missing,
        sum_overflows,
    ] {
        assert_eq!(
            decode_without_keys(applied, revision, compacted, changes),
            Err(DecodeError::Inconsistent("revisions of the history"))
        );
    }
    // Four changes do lead to revision 5, but they are missing.
    let [revision, compacted, changes] = [5, 0, 4];
    assert_eq!(
        decode_without_keys(applied, revision, compacted, changes),
        Err(DecodeError::Truncated)
    );
}

// A request starts with its format version, a session flag and a command tag.
const NO_SESSION: u8 = 0;
const OPEN_SESSION: u8 = 4;
const TRANSACTION: u8 = 6;
const COMPACT: u8 = 7;
const REVOKE_LEASES: u8 = 9;

#[test]
fn unknown_versions_and_tags_are_reported() {
    let [format_2, format_3, unknown_format] = [2, 3, 9];
    assert_eq!(Request::decode(&[]), Err(DecodeError::Truncated));
    assert_eq!(
        Request::decode(&[unknown_format, NO_SESSION, OPEN_SESSION]),
        Err(DecodeError::Version { found: 9 })
    );
    let wrong_checksum = [0; 4];
    let entry = [
        &[format_2, NO_SESSION, OPEN_SESSION][..],
        &wrong_checksum[..],
    ]
    .concat();
    assert_eq!(Request::decode(&entry), Err(DecodeError::BadChecksum));
    let decode = |content: &[u8]| Request::decode(&Request::with_checksum(content.to_vec()));
    let of = "session flag";
    let invalid_flag = 7;
    assert_eq!(
        decode(&[format_2, invalid_flag, OPEN_SESSION]),
        Err(DecodeError::InvalidTag { of, found: 7 })
    );
    // Revocations and compactions came with format 4, so older formats reject their tags.
    let of = "command";
    assert_eq!(
        decode(&[format_2, NO_SESSION, REVOKE_LEASES]),
        Err(DecodeError::InvalidTag {
            of,
            found: REVOKE_LEASES
        })
    );
    let revision = 0_u64.to_le_bytes();
    let [unbounded_detail, value_detail] = [0, 1];
    let compact = [
        &[format_3, NO_SESSION, COMPACT][..],
        &revision[..],
        &[value_detail][..],
    ]
    .concat();
    assert_eq!(
        decode(&compact),
        Err(DecodeError::InvalidTag { of, found: COMPACT })
    );
    // Format 3 does not allow unbounded detail, because format 2 already expresses it.
    let of = "detail";
    assert_eq!(
        decode(&[format_3, NO_SESSION, OPEN_SESSION, unbounded_detail]),
        Err(DecodeError::InvalidTag { of, found: 0 })
    );
    assert_eq!(
        Store::decode(&[unknown_format]),
        Err(DecodeError::Version { found: 9 })
    );
    assert_eq!(
        DecodeError::InvalidTag { of, found: 9 }.to_string(),
        "invalid detail: 9"
    );
}

#[test]
fn newer_entry_is_not_mistaken_for_corruption() {
    let checksummed = |content: &[u8]| Request::with_checksum(content.to_vec());
    let newer_version = checksummed(&[REQUEST_VERSION + 1, NO_SESSION, TRANSACTION]);
    let unknown_tag = 99;
    let unknown_command = checksummed(&[REQUEST_VERSION, NO_SESSION, unknown_tag, 1]);
    for newer in [newer_version, unknown_command] {
        assert!(Request::is_newer(&newer) && Request::is_intact(&newer));
        for_each_corruption(&newer, |bytes| assert!(!Request::is_newer(bytes)));
    }
    for detail in [Detail::Unbounded, Detail::Value, Detail::Revisions] {
        let known = Request::from(Command::put("x", "1")).encode_with(detail);
        assert!(!Request::is_newer(&known));
    }
    assert!(!Request::is_newer(b""));
}

/// The version is a literal because stored entries must keep their meaning when a format is added.
#[test]
fn the_features_of_format_6_stay_in_format_6() {
    use raftwerk_kv::{ImportStep, MAX_LARGE_VALUE_BYTES, MAX_SHORT_KEY_BYTES, MigrationStep};
    for command in [
        Command::Import {
            id: 1,
            step: ImportStep::Begin,
        },
        Command::Migration {
            id: 1,
            step: MigrationStep::Drop { fence: false },
        },
        Command::put("k".repeat(MAX_SHORT_KEY_BYTES + 1).as_str(), "v"),
        Command::put("k", "v".repeat(MAX_LARGE_VALUE_BYTES + 1).as_str()),
    ] {
        let request = Request::from(command);
        let entry = request.encode();
        assert_eq!(Request::version_of(&entry), 6);
        assert_eq!(Request::decode(&entry), Ok(request));
        let mut store = Store::new();
        store.apply(1, 0, &entry);
        assert_eq!(store.request_version(), 6);
    }
}
