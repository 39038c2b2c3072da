//! Round-trips a backup through an etcd snapshot. `tests/etcd/test_snapshots.py` tests against real
//! etcd.

use super::*;
use crate::auth::login::secrets::{matches, random_secret};
use crate::service::backup::users_of;
use raftwerk_disk::backup::{BackupError, BackupHeader, Reader, StoreBackup, bolt::Layout};
use raftwerk_kv::{Command, Operation, Put, Request, Store, Transaction};
use raftwerk_node::access::{self, Access, Change, Password, ROOT};
use raftwerk_wire::access::PermissionType;
use std::assert_matches;
use std::io::Cursor;

/// The crypt(3) hash of the password `U*U`.
const BCRYPT: &str = "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW";

/// A backup with leases (one with a negative ID), two keys in one revision, overwritten keys,
/// values of many sizes, a deletion as its last change, and users.
fn backup() -> StoreBackup {
    let leased = Put {
        lease: Some(-5),
        ..Put::new("lock", "")
    };
    let success = vec![Operation::Put(leased), Operation::Put(Put::new("a", "0"))];
    let grant = |lease| Command::GrantLease { lease, seconds: 9 };
    let both = Transaction {
        success,
        ..Transaction::default()
    };
    let mut commands = vec![grant(-5), grant(5), Command::Transaction(both)];
    commands.extend(
        (0..200).map(|index| Command::put(format!("k{}", index % 150), vec![7; index * 9])),
    );
    commands.push(Command::delete("k3"));
    let mut store = Store::new();
    for command in commands {
        store.apply(store.applied() + 1, 0, &Request::from(command).encode());
    }
    let head = BackupHeader {
        omitted_entries: 2,
        ..BackupHeader::default()
    };
    StoreBackup::new(
        store,
        [].into(),
        head,
        crate::service::backup::users(users()),
    )
}

/// Users with each kind of password: bcrypt, PBKDF2 and none.
fn users() -> Access {
    let ours = Password::Pbkdf2 {
        rounds: 1.try_into().unwrap(),
        salt: random_secret(),
        hash: random_secret(),
    };
    let key = b"a".to_vec();
    let end = b"b".to_vec();
    let right = PermissionType::Write;
    let mut access = Access::default();
    for change in [
        Change::AddUser(ROOT.into(), Some(Password::Bcrypt(BCRYPT.into()))),
        Change::AddUser("ada".into(), Some(ours)),
        Change::AddUser("robot".into(), None),
        Change::AddRole("staff".into()),
        Change::GrantPermission("staff".into(), access::Permission { key, end, right }),
        Change::GrantRole(ROOT.into(), ROOT.into()),
        Change::Enable(random_secret()),
    ] {
        access.change(change).unwrap();
    }
    // A snapshot does not record when a password was set, so an import uses the current revision.
    // Do the same here, so that the users survive a round trip unchanged.
    for user in access.users.values_mut() {
        user.since = access.revision;
    }
    access
}

/// Converts a snapshot to a backup. Returns whether the snapshot had a checksum, and the backup.
fn converted(snapshot: &[u8]) -> Result<(bool, Vec<u8>), BackupError> {
    let mut backup = Vec::new();
    let has_checksum = to_backup(Cursor::new(snapshot), &mut backup, &mut |_, _| ())?;
    Ok((has_checksum, backup))
}

#[test]
fn snapshot_round_trips_and_detects_corruption() {
    let backup = backup();
    let mut expected = Vec::new();
    let mut bytes = Vec::new();
    backup.write(&mut expected).unwrap();
    let snapshot = Snapshot::from_backup(&backup, Snapshot::PAGE_SIZE);
    snapshot.write(&mut bytes).unwrap();
    assert_eq!(bytes.len() as u64, snapshot.length());
    assert!(converted(&bytes).unwrap() == (true, expected.clone()));
    // Some etcd versions detect the storage version by the presence of this key.
    assert!(bytes.windows(9).any(|name| name == b"confState"));
    // Without its checksum the file still converts, but truncated or corrupt files do not.
    let database = bytes.len() - CHECKSUM_BYTES as usize;
    assert!(converted(&bytes[..database]).unwrap() == (false, expected));
    for length in [100, 4_096, database - 4_096, database + 1] {
        assert!(converted(&bytes[..length]).is_err(), "{length}");
    }
    bytes[database / 2] ^= 1;
    assert_matches!(converted(&bytes), Err(BackupError::Corrupt(_)));
}

#[test]
fn verifies_bcrypt_passwords() {
    // `BCRYPT` is the hash of the password `U*U`. The hash `$2` is malformed, and matches nothing.
    let password = Password::Bcrypt(BCRYPT.into());
    assert!(matches(&password, "U*U") && !matches(&password, "U*V"));
    assert!(!matches(&Password::Bcrypt("$2".into()), ""));
}

#[test]
fn imports_bumped_revision_and_overlapping_grants() {
    let grant = |right| access::Permission {
        key: b"a".to_vec(),
        end: b"b".to_vec(),
        right,
    };
    let role = StoredRole {
        name: "app".into(),
        permissions: [PermissionType::Read, PermissionType::Write]
            .map(grant)
            .map(crate::etcd::auth::permission_to_proto)
            .into(),
    };
    // `etcdutl snapshot restore --bump-revision` writes such an empty record, here at revision
    // 1,000.
    let bump = [&1_000_u64.to_be_bytes()[..], b"_", &[0; 8]].concat();
    let buckets = vec![
        (KEYS, vec![(bump, Vec::new())]),
        (ROLES, vec![(b"app".to_vec(), role.encode_to_vec())]),
    ];
    let mut snapshot = Vec::new();
    Layout::new(Snapshot::PAGE_SIZE, buckets)
        .write(&mut snapshot)
        .unwrap();
    let (_, backup) = converted(&snapshot).unwrap();
    let reader = Reader::open(&backup[..]).unwrap();
    let preamble = &reader.preamble;
    assert_eq!((preamble.header.revision, preamble.header.keys), (1_000, 0));
    let access = users_of(preamble).unwrap().unwrap();
    // The separate read and write grants for one interval have merged.
    assert!(access.roles["app"] == [grant(PermissionType::ReadWrite)]);
}
