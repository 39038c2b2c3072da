//! Requests to the store, its snapshots and backups.

use super::Samples;
use raftwerk_api::etcd::snapshot::Snapshot;
use raftwerk_disk::backup::{BackupHeader, Preamble, StoreBackup};
use raftwerk_kv::{
    Command, Compare, Expect, ImportStep, Keys, MIGRATED_VERSION, MigrationStep, Operation, Order,
    Put, Range, Relation, Request, Store, Target, Transaction,
};
use raftwerk_wire::ids::NodeId;

/// The log timestamp of entries for which the time does not matter.
const TIMESTAMP: u64 = 0;
/// A page size that exceeds the number of keys in any sample.
const ALL_KEYS: usize = 9;

/// One request of each kind.
pub fn requests() -> Samples {
    let cas = |expect, value: Option<&str>| Command::CompareAndSet {
        key: b"key"[..].into(),
        expect,
        value: value.map(|value| value.as_bytes().into()),
    };
    let plain = |command| Request::from(command).encode();
    let old = Expect::Value(b"old"[..].into());
    vec![
        ("put", plain(Command::put("key", "value"))),
        ("delete", plain(Command::delete("key"))),
        ("if-absent", plain(cas(Expect::Absent, Some("new")))),
        ("if-value", plain(cas(old, None))),
        (
            "if-revision",
            plain(cas(Expect::Revision(1 << 40), Some(""))),
        ),
        ("open", plain(Command::OpenSession)),
        ("close", plain(Command::CloseSession { session: 9 })),
        // Request 1 of client session 7.
        (
            "tagged",
            Request::tagged(7, 1, Command::put("k", [0xff])).encode(),
        ),
        ("txn", plain(Command::Transaction(transaction()))),
        ("compact", plain(Command::Compact { revision: 7 })),
        (
            "grant",
            plain(Command::GrantLease {
                lease: -4,
                seconds: 60,
            }),
        ),
        (
            "revoke",
            plain(Command::RevokeLeases {
                leases: vec![-4, 9],
            }),
        ),
        // A request in a newer format version (4) than it needs.
        (
            "raised",
            Request::upgrade_format(&plain(Command::delete("key")), 4).expect("it is older"),
        ),
        ("import", plain(import(import_chunk()))),
        ("seal", plain(seal_for_migration())),
        ("expire", plain(expire_shared_leases())),
    ]
}

/// Applies a request as the store's next log entry.
fn apply_next(store: &mut Store, request: impl Into<Request>) {
    let request: Request = request.into();
    store.apply(store.applied() + 1, TIMESTAMP, &request.encode());
}

/// A step of restoring a backup.
fn import(step: ImportStep) -> Command {
    Command::Import { id: 9, step }
}

/// The first step of migrating the keys with the prefix `a` to another Raft group: their current
/// group, the source, stops serving them.
fn seal_for_migration() -> Command {
    let step = MigrationStep::Seal {
        parts: vec![Keys::prefix(b"a")],
        retires_source: false,
        // A key that the source serves, by which other groups can find it.
        source_anchor: b"a"[..].into(),
    };
    Command::Migration { id: 3, step }
}

/// A command that expires two leases that a key migration has copied to several Raft groups.
fn expire_shared_leases() -> Command {
    // Renewals of shared leases are numbered records in a lease log. The command says how far its
    // proposer had read that log, and has no effect on a lease that was renewed later.
    let last_seen_record = 2;
    let step = raftwerk_kv::LeaseStep::Expire {
        seen: last_seen_record,
    };
    // All copies of a lease have the same `mark`. It tells them from other leases with that ID.
    let leases = [-4, 9]
        .map(|id| raftwerk_kv::SharedLease { id, mark: 5 })
        .into();
    Command::SharedLeases { step, leases }
}

/// A store that has recorded the expiry of two leases that several groups share.
fn with_expired_shared_leases() -> Store {
    let mut store = migration_source();
    apply_next(&mut store, expire_shared_leases());
    store
}

/// A store after an aborted key migration. The requests are upgraded to the format
/// `MIGRATED_VERSION`, which makes a migration discard the history of only the keys that it moves.
fn after_aborted_migration() -> Store {
    let mut store = fill_with_history(Store::new());
    // At the source, `Activate` aborts the migration: the group serves the keys again.
    let step = MigrationStep::Activate { revision: 20 };
    let abort = Command::Migration { id: 3, step };
    for command in [seal_for_migration(), abort, Command::put("a", "4")] {
        let entry = Request::upgrade_format(&Request::from(command).encode(), MIGRATED_VERSION);
        store.apply(
            store.applied() + 1,
            TIMESTAMP,
            &entry.expect("its format is older"),
        );
    }
    store
}

/// A store that is the source of a migration in progress.
fn migration_source() -> Store {
    let mut store = fill_with_history(Store::new());
    apply_next(&mut store, seal_for_migration());
    store
}

/// The step of a restore that adds all keys and leases of a sample store.
fn import_chunk() -> ImportStep {
    let store = fill_with_history(Store::new());
    ImportStep::Add {
        leases: store.leases().collect(),
        items: store.range(b"", None, ALL_KEYS).items,
    }
}

/// A store after applying these steps of a restore.
fn imported(steps: impl IntoIterator<Item = ImportStep>) -> Store {
    let mut store = Store::new();
    for step in steps {
        apply_next(&mut store, import(step));
    }
    store
}

/// A transaction with every kind of comparison and operation.
fn transaction() -> Transaction {
    let key = || b"key"[..].into();
    let compare = |target, relation| Compare {
        keys: Keys::One(key()),
        relation,
        target,
    };
    let inner = Transaction {
        success: vec![Operation::Put(Put {
            key: key(),
            value: None,
            lease: None,
            previous: true,
        })],
        ..Transaction::default()
    };
    Transaction {
        compares: vec![
            compare(Target::Version(0), Relation::Equal),
            compare(Target::CreateRevision(-1), Relation::Greater),
            compare(Target::ModRevision(9), Relation::Less),
            compare(Target::Value(key()), Relation::NotEqual),
            compare(Target::Lease(4), Relation::Equal),
        ],
        success: vec![
            Operation::Put(Put::new("a", "1")),
            Operation::Delete {
                keys: Keys::prefix(b"b"),
                previous: true,
            },
            Operation::Range(Range {
                order: Order::Value,
                ..Range::of(Keys::all())
            }),
        ],
        failure: vec![Operation::Transaction(inner)],
    }
}

/// Store snapshots that cover keys, sessions with cached results, history, imports and migrations.
pub fn stores() -> Samples {
    let mut store = Store::new();
    let empty = store.encode();
    // `tagged` takes a session ID and a sequence number. The sessions are opened at the log indexes
    // 2 and 6, which become their IDs.
    let requests = [
        Request::from(Command::put("a", "1")),
        Command::OpenSession.into(),
        Request::tagged(2, 1, Command::put("b", "2")),
        Command::put("a", "3").into(),
        Command::delete("b").into(),
        Command::OpenSession.into(),
        Request::tagged(6, 4, Command::delete("a")),
        Command::put("c", [0, 0xff]).into(),
    ];
    for (position, request) in requests.iter().enumerate() {
        let index = position as u64 + 1;
        let timestamp = 1_000 + position as u64;
        store.apply(index, timestamp, &request.encode());
    }
    // The last step of a restore states how many keys the store must have received.
    let keys = fill_with_history(Store::new()).keys() as u64;
    let finish = ImportStep::Finish { keys, revision: 99 };
    vec![
        (
            "importing",
            imported([ImportStep::Begin, import_chunk()]).encode(),
        ),
        (
            "imported",
            imported([ImportStep::Begin, import_chunk(), finish]).encode(),
        ),
        ("sealed", migration_source().encode()),
        ("lease-log", with_expired_shared_leases().encode()),
        ("migrated", after_aborted_migration().encode()),
        ("empty", empty),
        ("full", store.encode()),
        ("versions", fill_with_history(Store::new()).encode()),
        ("settings", fill_with_history(with_settings()).encode()),
    ]
}

/// Fills a store with key versions, a lease and cached transaction results, and compacts it.
fn fill_with_history(mut store: Store) -> Store {
    // A session's ID is the log index of the request that opens it, which is the second one below.
    let session = store.applied() + 2;
    let mut leased = Put::new("a", "1");
    leased.lease = Some(5);
    let success = vec![Operation::Put(leased), Operation::Put(Put::new("b", "1"))];
    let first = Transaction {
        success,
        ..Transaction::default()
    };
    let requests = [
        Request::from(Command::GrantLease {
            lease: 5,
            seconds: 60,
        }),
        Command::OpenSession.into(),
        Request::tagged(session, 1, Command::Transaction(first)),
        Command::put("c", "1").into(),
        Command::delete("c").into(),
        Command::Compact { revision: 3 }.into(),
        Request::tagged(session, 2, Command::Transaction(transaction())),
        Command::put("b", [0, 0xff]).into(),
    ];
    for request in requests {
        apply_next(&mut store, request);
    }
    store
}

fn with_settings() -> Store {
    let mut store = Store::new();
    let value = b"{}"[..].into();
    // `expect` is the revision of the settings to replace, which is 0 in a new store.
    apply_next(&mut store, Command::SetSettings { expect: 0, value });
    store
}

/// Backups: an empty one, one with keys that are not text, and one with leases and users.
pub fn backups() -> Samples {
    let mut store = Store::new();
    let keys: [&[u8]; 3] = [b"a", b"a/b", &[0xff]];
    for (position, key) in keys.iter().enumerate() {
        let put = Request::from(Command::put(key, key));
        store.apply(position as u64 + 1, TIMESTAMP, &put.encode());
    }
    let items = store.range(b"", None, ALL_KEYS).items;
    let mut preamble = Preamble::default();
    preamble.header.cluster = "feed".into();
    preamble.header.node = NodeId(1);
    preamble.header.revision = 4;
    let mut whole = Vec::new();
    backup_with_users()
        .write(&mut whole)
        .expect("in-memory writes cannot fail");
    vec![
        ("empty", preamble.clone().with_keys(&[])),
        ("full", preamble.with_keys(&items)),
        ("whole", whole),
    ]
}

/// An etcd snapshot with a branch page and an overflow page. Small pages leave fewer unused bytes
/// to mutate.
pub fn etcd_snapshots() -> Samples {
    let mut bytes = Vec::new();
    let page_size = 512;
    let written = Snapshot::from_backup(&backup_with_users(), page_size).write(&mut bytes);
    written.expect("in-memory writes cannot fail");
    vec![("whole", bytes)]
}

/// A backup with history, a lease and users. Its values of up to 450 bytes fill several pages of an
/// etcd snapshot.
fn backup_with_users() -> StoreBackup {
    let mut store = fill_with_history(Store::new());
    let puts = (0..6)
        .map(|position| Command::put([b'k', position], vec![position; 90 * usize::from(position)]));
    for command in puts.chain([Command::delete("b")]) {
        apply_next(&mut store, command);
    }
    let users = r#"{"enabled":true,"users":{"root":{"roles":["root"],"password":"$2a$","since":1}},
        "roles":{"staff":[{"key":[97],"end":[],"right":"read"}]}}"#;
    StoreBackup::new(store, [].into(), BackupHeader::default(), users.into())
}
