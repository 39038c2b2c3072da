//! Encodings round-trip, are canonical, and tolerate malformed input.

use proptest::prelude::*;
use raftwerk_kv::{
    Command, CommandError, DecodeError, Detail, Expect, Limits, MAX_KEY_BYTES, MAX_SESSIONS,
    REQUEST_VERSION, Request, SessionTag, Store,
};

use crate::Log;
use crate::generators::{command, detail, program, steps};
use crate::model::{run, run_steps};

fn request() -> impl Strategy<Value = Request> {
    let tag = prop::option::of((any::<u64>(), any::<u64>()));
    let arbitrary_put = (prop::collection::vec(any::<u8>(), 1..50), any::<Vec<u8>>())
        .prop_map(|(key, value)| Command::put(key, value));
    (tag, prop_oneof![command(), arbitrary_put]).prop_map(|(tag, command)| Request {
        session: tag.map(|(session, sequence)| SessionTag { session, sequence }),
        command,
    })
}

/// Whatever can be decoded must be encoded to the same bytes.
fn check_store(bytes: &[u8]) {
    if let Ok(store) = Store::decode(bytes) {
        assert_eq!(store.encode(), bytes);
    }
}

fn check_request(bytes: &[u8]) {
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
            check_request(bytes);
            assert_corruption_detected(bytes);
        });
        // Corrupt the content again, now under a valid checksum, so that the decoder itself is
        // tested.
        let content = &bytes[..bytes.len() - 4];
        for_each_corruption(content, |content| {
            let checksummed = Request::with_checksum(content.to_vec());
            check_request(&checksummed);
            // Some versions are one bit apart, and a request may be raised from one to the other.
            let is_upgraded = (5..=REQUEST_VERSION).any(|to| Request::upgrade_format(&bytes, to).as_ref() == Some(&checksummed));
            let is_same = Request::decode_with_detail(&checksummed) == Ok((request.clone(), detail));
            assert_eq!(is_same, is_upgraded);
        });
        for end in 0..content.len() {
            assert!(Request::decode(&Request::with_checksum(content[..end].to_vec())).is_err());
            assert_corruption_detected(&bytes[..end]);
        }
        let longer = Request::with_checksum([content, &[0]].concat());
        prop_assert_eq!(Request::decode(&longer), Err(DecodeError::Trailing));
    }

    #[test]
    fn random_bytes_never_panic(mut bytes: Vec<u8>) {
        check_request(&bytes);
        check_store(&bytes);
        // Prepend a valid version byte, to get past the first check.
        bytes.insert(0, 1);
        for version in 1..=REQUEST_VERSION {
            bytes[0] = version;
            check_store(&bytes);
            check_request(&Request::with_checksum(bytes.clone()));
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
            check_store(bytes);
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
                check_store(&store.encode());
                if let Some(next) = next.checked_add(1) {
                    let compact = Command::Compact { revision: store.revision() };
                    store.apply(next, u64::MAX, &Request::from(compact).encode());
                    check_store(&store.encode());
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
            .range(b"", None, 999)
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
    // applied, time, revision, digest, keys, sessions, compacted, changes.
    assert!(decode_fields(&[0, 0, 1, 0, 0, 0, 0, 0]).is_ok());
    assert_eq!(
        decode_fields(&[9, 0, 1, 0, u64::MAX]),
        Err(DecodeError::Truncated)
    );
    let sessions = MAX_SESSIONS as u64 + 1;
    let too_many = Err(DecodeError::Inconsistent("too many sessions"));
    assert_eq!(decode_fields(&[9, 0, 1, 0, 0, sessions]), too_many);
    // The revision (third field) is 0, too high for nine applied entries, or out of range.
    let revision = Err(DecodeError::Inconsistent("revision of the store"));
    assert_eq!(decode_fields(&[9, 0, 0, 0, 0, 0, 0, 0]), revision);
    assert_eq!(decode_fields(&[9, 0, 11, 0, 0, 0, 11, 0]), revision);
    assert_eq!(
        decode_fields(&[u64::MAX, 0, u64::MAX, 0, 0, 0, u64::MAX, 0]),
        revision
    );
    // The compacted revision and the change count (last two fields) must lead up to the revision.
    let history = Err(DecodeError::Inconsistent("revisions of the history"));
    assert_eq!(decode_fields(&[9, 0, 1, 0, 0, 0, 1, 0]), history);
    assert_eq!(decode_fields(&[9, 0, 5, 0, 0, 0, 5, 0]), history);
    assert_eq!(decode_fields(&[9, 0, 5, 0, 0, 0, 0, 3]), history);
    assert_eq!(decode_fields(&[9, 0, 5, 0, 0, 0, u64::MAX, 6]), history);
    assert_eq!(
        decode_fields(&[9, 0, 5, 0, 0, 0, 0, 4]),
        Err(DecodeError::Truncated)
    );
}

#[test]
fn unknown_versions_and_tags_are_reported() {
    // A request starts with its format version, a session flag and a command tag.
    assert_eq!(Request::decode(&[]), Err(DecodeError::Truncated));
    assert_eq!(
        Request::decode(&[9, 0, 4]),
        Err(DecodeError::Version { found: 9 })
    );
    assert_eq!(
        Request::decode(&[2, 0, 4, 0, 0, 0, 0]),
        Err(DecodeError::BadChecksum)
    );
    let decode = |content: &[u8]| Request::decode(&Request::with_checksum(content.to_vec()));
    let of = "session flag";
    assert_eq!(
        decode(&[2, 7, 4]),
        Err(DecodeError::InvalidTag { of, found: 7 })
    );
    let of = "command";
    assert_eq!(
        decode(&[2, 0, 9]),
        Err(DecodeError::InvalidTag { of, found: 9 })
    );
    // Earlier versions do not have the commands of later ones.
    assert_eq!(
        decode(&[3, 0, 7, 0, 0, 0, 0, 0, 0, 0, 0, 1]),
        Err(DecodeError::InvalidTag { of, found: 7 })
    );
    let of = "detail";
    assert_eq!(
        decode(&[3, 0, 4, 0]),
        Err(DecodeError::InvalidTag { of, found: 0 })
    );
    assert_eq!(Store::decode(&[9]), Err(DecodeError::Version { found: 9 }));
    assert_eq!(
        DecodeError::InvalidTag { of, found: 9 }.to_string(),
        "invalid detail: 9"
    );
}

#[test]
fn newer_entry_is_not_mistaken_for_corruption() {
    let checksummed = |content: &[u8]| Request::with_checksum(content.to_vec());
    // The bytes are the format version, the session flag and the command tag. No command has tag
    // 99.
    let newer_version = checksummed(&[REQUEST_VERSION + 1, 0, 6]);
    let unknown_command = checksummed(&[REQUEST_VERSION, 0, 99, 1]);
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
