//! Samples of the files in a data directory.

use super::{Samples, command, entries, entry, joint, json, snapshot, store, url};
use crate::log::{IDENTITY, MemoryDir, SIZES};
use raftwerk_core::*;
use raftwerk_disk::identity::{Addresses, Identity, Levels};
use raftwerk_disk::wal::older_versions::suspect_file::SuspectRecord;
use raftwerk_disk::wal::{MAIN, Wal};
use raftwerk_node::admission::UsedIds;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::record::{self, Change, FileStart, Record, RecordKind, Replica};
use raftwerk_wire::snapshot::{SnapshotHeader, set_length_and_hash};
use std::sync::OnceLock;

/// One WAL record of each kind, as (sample file name, bytes). The numbers are arbitrary.
pub fn records() -> Samples {
    let record = |record: Record| {
        let mut out = Vec::new();
        let number = 300;
        let last_synced = 299;
        record::push(&mut out, RecordKind::Record, number, last_synced, &record);
        out
    };
    let mut open = Vec::new();
    let group = GroupId(3);
    let replica = Replica {
        id: ReplicaId(4),
        destroyed: false,
    };
    // A replica that found entries 2 to 9 corrupt in term 2, and has yet to get them back.
    let suspicion = Some(Suspicion {
        from: Index(2),
        to: Some(Index(9)),
        since: Term(2),
    });
    let group_states = vec![
        record::GroupState::default(),
        record::GroupState {
            group,
            replica,
            suspicion,
            ..record::GroupState::default()
        },
    ];
    // The first record of a WAL file names its owner, says whether the file `replaces` all earlier
    // files (as after a repair), and repeats the state of every Raft group in `heads`.
    let start = FileStart {
        identity: IDENTITY,
        replaces: false,
        heads: group_states.clone(),
    };
    let number = 1;
    let last_synced = 0;
    record::push(&mut open, RecordKind::Open, number, last_synced, &start);
    // A log change that sets every field: a new term and vote, a restart after a snapshot that ends
    // at entry 198, a truncation from index 200, and new entries.
    let change = Change {
        hard_state: Some(HardState {
            term: Term(7),
            vote: Some(ReplicaId(2)),
        }),
        after: Some(LogId::new(6, 198)),
        cut_from: Some(Index(200)),
        append: entries(),
    };
    vec![
        ("open", open),
        (
            "empty",
            record(Record::Replica {
                group,
                replica,
                suspicion,
                change: Change::default(),
            }),
        ),
        ("change", record(Record::Change { group, change })),
        // Entries rewritten from an older WAL file, so that the file can be deleted.
        (
            "copy",
            record(Record::Copy {
                group,
                entries: entries(),
            }),
        ),
        // The last record of one fsync. As a guard against corruption, `heads` repeats the state of
        // each Raft group that has changed since record number `from`.
        (
            "seal",
            record(Record::Seal {
                from: 7,
                heads: group_states,
            }),
        ),
    ]
}

/// WAL directories: an empty one, one with a few writes, and one with two files.
pub fn logs() -> Samples {
    let [empty, one_file, two_files] = build_logs();
    vec![
        ("new", empty),
        ("one-file", one_file),
        ("two-files", two_files),
    ]
}

/// An intact WAL.
#[must_use]
pub fn intact_log() -> Vec<u8> {
    static LOG: OnceLock<Vec<u8>> = OnceLock::new();
    LOG.get_or_init(|| {
        let [_, one_file, _] = build_logs();
        one_file
    })
    .clone()
}

/// The three directories of [`logs`], each packed into one fuzz input.
fn build_logs() -> [Vec<u8>; 3] {
    let write = |term: u64, truncate_from: Option<u64>, append: Vec<Entry>| Write {
        seq: WriteSeq(0),
        install: None,
        hard_state: Some(HardState {
            term: Term(term),
            vote: None,
        }),
        cut_from: truncate_from.map(Index),
        append: append.into(),
        trim_to: None,
        must_sync: true,
    };
    let build = |writes: &[Write]| {
        let files = MemoryDir::default();
        let (mut log, _) = Wal::open(files.clone(), IDENTITY, SIZES).expect("a new log");
        for write in writes {
            log.append(&[(MAIN, write.clone())])
                .expect("in-memory writes cannot fail");
        }
        files.pack()
    };
    let noop = |term, index| entry(term, index, EntryBody::Noop);
    let few = [
        // Term 1 appends two entries. Term 2 truncates from index 2, and replaces the second.
        write(1, None, vec![noop(1, 1), command(1, 2, "a")]),
        write(2, Some(2), vec![noop(2, 2)]),
    ];
    // Five entries do not fit into one of the tiny files that `SIZES` allows.
    let many: Vec<Write> = (1..=5)
        .map(|index| write(1, None, vec![command(1, index, "value")]))
        .collect();
    [build(&[]), build(&few), build(&many)]
}

/// The `suspect` file, in which version 0.1.0 recorded the entries that it had lost to corruption.
/// One sample is from before it truncated the log, and one from afterwards.
pub fn suspect_files() -> Samples {
    // Corruption was found in term 2, from entry 2 on. The last lost entry is unknown.
    let before_truncation = SuspectRecord {
        suspicion: Suspicion {
            from: Index(2),
            to: None,
            since: Term(2),
        },
        hard_state: HardState {
            term: Term(3),
            vote: None,
        },
        is_truncated: false,
    };
    // The same, with the optional fields set.
    let after_truncation = SuspectRecord {
        suspicion: Suspicion {
            from: Index(2),
            to: Some(Index(9)),
            since: Term(2),
        },
        hard_state: HardState {
            term: Term(3),
            vote: Some(ReplicaId(2)),
        },
        is_truncated: true,
    };
    vec![
        ("found", before_truncation.encode().to_vec()),
        ("cut", after_truncation.encode().to_vec()),
    ]
}

/// Snapshot files.
pub fn snapshots() -> Samples {
    let file = |(name, state): (&'static str, Vec<u8>)| {
        let mut meta = snapshot();
        set_length_and_hash(&mut meta, &state);
        let head = SnapshotHeader::new(ClusterId(77), meta).encode();
        (name, [head.expect("the header should fit"), state].concat())
    };
    store::stores().into_iter().map(file).collect()
}

/// Small files of a data directory.
pub fn files() -> Samples {
    let identity = Identity {
        format: 1,
        cluster: "17".to_string(),
        node: NodeId(3),
        disk: "00000000000000ff".to_string(),
        initial_members: vec![NodeId(1), NodeId(2), NodeId(3)],
    };
    let members = Membership {
        id: LogId::new(5, 150),
        members: joint(),
    };
    let addresses = Addresses::from([
        (NodeId(1), url()),
        (NodeId(2), "http://b.example:80".to_string()),
    ]);
    vec![
        ("identity", json(&identity)),
        ("addresses", json(&addresses)),
        // Whether the node has been removed from its cluster.
        ("removed", json(&true)),
        ("members", json(&members)),
        // Pairs of a peer's ID and its feature level.
        (
            "levels",
            json(&Levels::from([(NodeId(1), 2), (NodeId(2), 3)])),
        ),
        // The node IDs that have ever been used, as inclusive ranges.
        ("used", json(&UsedIds(vec![[1, 4], [7, 7]]))),
        ("cluster", CLUSTER.to_vec()),
    ]
}

/// The `cluster.json` of `raftwerk play`, as a literal because only that command can create one.
const CLUSTER: &[u8] =
    br#"{"format":1,"cluster":"00000000000000000000000000000011","nodes":3,"ports":[7901,7902,7903]}"#;
