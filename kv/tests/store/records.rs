//! The size of a store, and the records of its hash.

use crate::{Log, bytes};
use raftwerk_kv::{Command, Operation, Put, Request, Store, Transaction};

#[test]
fn size_and_positions_survive_compactions_and_snapshots() {
    let put = |key| {
        Operation::Put(Put {
            key: bytes(key),
            value: Some(bytes("vv")),
            lease: Some(0),
            previous: false,
        })
    };
    let three = Transaction {
        success: ["c", "a", "b"].map(put).into(),
        ..Transaction::default()
    };
    let mut log = Log::default();
    for (command, size, records) in [
        (Command::Transaction(three), 9, "c2.0 a2.1 b2.2"),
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
