//! Frames round-trip, corruption is detected, and limits hold.

use super::*;
use crate::ids::{GroupId, NodeId, ReplicaId};
use proptest::prelude::*;
use raftwerk_core::{
    Entry, EntryBody, Index, Lane, LogId, Members, Round, SnapshotMeta, Standing, Term,
};
use std::assert_matches;

// Arbitrary values for the envelope of a message frame.
const GROUP: GroupId = GroupId(0);
const SERIAL: u64 = 3;
const BOOT: u64 = 4;

fn append(entries: Vec<Entry>) -> Message {
    Message {
        cluster: ClusterId(0x1234_5678_9abc_def0_1111_2222_3333_4444),
        from: ReplicaId(1),
        to: ReplicaId(2),
        term: Term(7),
        body: Body::Append {
            lane: Lane::default(),
            round: Round(9),
            prev: LogId::new(6, 10),
            entries: entries.into(),
            commit: Index(10),
            standing: Standing::default(),
        },
    }
}

fn entry() -> impl Strategy<Value = Entry> {
    let body = prop_oneof![
        Just(EntryBody::Noop),
        proptest::collection::vec(any::<u8>(), 0..200)
            .prop_map(|bytes| EntryBody::Command(bytes.into())),
        proptest::collection::vec(any::<u64>(), 0..5).prop_map(|ids| EntryBody::Membership(
            Members::of_voters(ids.into_iter().map(ReplicaId)).into()
        )),
    ];
    (any::<u64>(), any::<u64>(), body).prop_map(|(term, index, body)| Entry {
        id: LogId::new(term, index),
        body,
    })
}

fn hello() -> PeerHello {
    let cluster = ClusterId(u128::MAX);
    let node = ReplicaId(3);
    let to = ReplicaId(1);
    PeerHello {
        cluster,
        node: NodeId::of_main_replica(node),
        boot: 5,
        disk: 6,
        to: NodeId::of_main_replica(to),
        initial_members_checksum: initial_members_checksum([1, 2, 3].map(NodeId)),
        url: "http://127.0.0.1:7901".to_string(),
    }
}

#[test]
fn hello_round_trips() {
    assert_eq!(decode(&hello().encode()), Ok(Incoming::Hello(hello())));
    assert_ne!(
        initial_members_checksum([1, 2, 3].map(NodeId)),
        initial_members_checksum([1, 2, 4].map(NodeId))
    );
    assert_eq!(
        initial_members_checksum([3, 1, 2].map(NodeId)),
        initial_members_checksum([1, 2, 3].map(NodeId))
    );
}

#[test]
fn version_mismatch_is_reported() {
    let mut bytes = hello().encode();
    // The first byte of a frame is the protocol version.
    bytes[0] = 9;
    let error = decode(&bytes).expect_err("another version");
    assert_eq!(error, FrameError::Version { theirs: 9 });
    assert!(error.to_string().contains("same version"));
}

#[test]
fn limits_hold() {
    let big = Entry {
        id: LogId::new(1, 1),
        body: EntryBody::Command(vec![0; MAX_FRAME_BYTES].into()),
    };
    assert_matches!(
        encode(GROUP, SERIAL, BOOT, &append(vec![big])),
        Err(FrameError::TooLong { .. })
    );
    assert_matches!(
        decode(&vec![PROTOCOL; MAX_FRAME_BYTES + 1]),
        Err(FrameError::TooLong { .. })
    );
    // A 2 MiB command fits in a frame.
    let fitting = Entry {
        id: LogId::new(1, 1),
        body: EntryBody::Command(vec![0; 2 << 20].into()),
    };
    assert!(encode(GROUP, SERIAL, BOOT, &append(vec![fitting])).is_ok());
    let many = vec![
        Entry {
            id: LogId::new(1, 1),
            body: EntryBody::Noop
        };
        MAX_FRAME_ENTRIES + 1
    ];
    let bytes =
        encode(GROUP, SERIAL, BOOT, &append(many)).expect("the frame is within the size limit");
    assert_eq!(decode(&bytes), Err(FrameError::TooManyEntries));
}

#[test]
fn bit_flips_and_truncation_are_detected() {
    let command = Entry {
        id: LogId::new(7, 11),
        body: EntryBody::Command((*b"abc").into()),
    };
    let valid = encode(GROUP, SERIAL, BOOT, &append(vec![command])).expect("fits");
    for at in 0..valid.len() {
        for bit in 0..8 {
            let mut corrupt = valid.clone();
            corrupt[at] ^= 1 << bit;
            assert!(decode(&corrupt).is_err(), "byte {at} bit {bit}");
        }
        assert!(decode(&valid[..at]).is_err(), "cut at {at}");
    }
}

#[test]
fn chunks_and_acks_round_trip() {
    let mut chunk = Chunk {
        group: GroupId(0),
        lane: Lane::default(),
        meta: SnapshotMeta {
            last: LogId::new(3, 50),
            bytes: 1 << 30,
            ..SnapshotMeta::default()
        },
        offset: 1 << 20,
        bytes: vec![7; MAX_CHUNK_BYTES],
    };
    let bytes = chunk.encode();
    assert_eq!(decode(&bytes), Ok(Incoming::Chunk(Box::new(chunk.clone()))));
    // Offsets in the version, kind, checksum, metadata and payload.
    for at in [0, 1, 3, 6, 20, bytes.len() - 1] {
        let mut corrupt = bytes.clone();
        corrupt[at] ^= 1;
        assert!(decode(&corrupt).is_err(), "byte {at}");
    }
    chunk.bytes.push(7);
    assert!(decode(&chunk.encode()).is_err(), "a chunk that is too long");
    let ack = ChunkAck {
        group: GroupId(0),
        lane: Lane::default(),
        last: LogId::new(3, 50),
        received_bytes: 77,
        staged: true,
    };
    assert_eq!(decode(&ack.encode()), Ok(Incoming::ChunkAck(ack)));
}

proptest! {
    #[test]
    fn messages_round_trip(
        entries in proptest::collection::vec(entry(), 0..20),
        serial: u64,
        boot: u64,
    ) {
        let message = append(entries);
        let bytes = encode(GROUP, serial, boot, &message).expect("fits");
        let frame = Frame { group: GROUP, serial, boot, message };
        prop_assert_eq!(decode(&bytes), Ok(Incoming::Message(Box::new(frame))));
    }

    #[test]
    fn random_bytes_are_rejected(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        prop_assert!(decode(&bytes).is_err());
        // With a valid version byte, the checksum rejects them.
        let framed = [&[PROTOCOL], &bytes[..]].concat();
        let err = if framed.len() < HEADER_BYTES { FrameError::TooShort } else { FrameError::BadChecksum };
        prop_assert_eq!(decode(&framed), Err(err));
    }

    /// A random body with a valid checksum reaches the inner decoder, and may be valid by chance.
    #[test]
    fn random_body_is_rejected_or_round_trips(
        // All frame kinds, and an unknown one on each side.
        kind in 0u8..7,
        body in proptest::collection::vec(any::<u8>(), 0..300),
    ) {
        let mut bytes = begin_frame(kind, 0);
        bytes.extend_from_slice(&body);
        let frame = match decode(&finish_frame(bytes)) {
            Ok(frame) => frame,
            Err(err) => {
                let is_short = kind == KIND_MESSAGE && body.len() < ENVELOPE_BYTES;
                let expected = if is_short { FrameError::TooShort } else { FrameError::Malformed };
                prop_assert_eq!(err, expected);
                return Ok(());
            }
        };
        let reencoded = match &frame {
            Incoming::Hello(hello) => hello.encode(),
            Incoming::Message(inner) => {
                encode(inner.group, inner.serial, inner.boot, &inner.message).expect("fits")
            }
            Incoming::Chunk(chunk) => chunk.encode(),
            Incoming::ChunkAck(ack) => ack.encode(),
            Incoming::Leaders(reports) => encode_leaders(reports),
        };
        let reencoded_kind = reencoded[1];
        prop_assert_eq!(reencoded_kind, kind);
        prop_assert_eq!(decode(&reencoded), Ok(frame));
    }
}
