//! What a host stores or sends can be read back, whatever the size of its commands.

use raftwerk_core::*;
use serde::Serialize;
use serde::de::DeserializeOwned;

fn assert_round_trips<T: Serialize + DeserializeOwned + PartialEq>(value: &T) {
    let mut cbor = Vec::new();
    ciborium::into_writer(value, &mut cbor).expect("encodes as CBOR");
    assert!(ciborium::from_reader::<T, _>(&cbor[..]).expect("decodes from CBOR") == *value);
    let json = serde_json::to_vec(value).expect("encodes as JSON");
    assert!(serde_json::from_reader::<_, T>(&json[..]).expect("decodes from JSON") == *value);
}

/// ciborium's scratch buffer holds 4,096 bytes.
#[test]
fn large_commands_round_trip() {
    for size in [0, 4_096, 4_097, 100_000] {
        let entry = Entry {
            id: LogId::new(1, 2),
            body: EntryBody::Command(vec![7; size].into()),
        };
        let mut durable = Durable::bootstrap(&Members::of_voters([NodeId(1)]));
        durable.entries.push(entry.clone());
        assert_round_trips(&durable);
        assert_round_trips(&Message {
            cluster: ClusterId(u128::MAX),
            from: NodeId(1),
            to: NodeId(2),
            term: Term(1),
            body: Body::Append {
                lane: Lane::default(),
                round: Round::default(),
                prev: LogId::new(1, 1),
                entries: [entry].into(),
                commit: Index(1),
                standing: Standing::default(),
            },
        });
    }
}
