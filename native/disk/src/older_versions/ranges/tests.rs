//! Crash safety of the nested log conversion.

use super::*;
use crate::wal::LogFile;
use crate::wal::faulty::{Crash, MemFiles};
use crate::wal::older_versions::records;
use raftwerk_core::{ClusterId, Entry, Term, Write, WriteSeq};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::record::{HEADER_BYTES, Header, RecordKind};

const IDENTITY: FileIdentity = FileIdentity {
    format: record::FORMAT,
    cluster: ClusterId(77),
    node: NodeId(1),
};

const SIZES: Sizes = Sizes {
    segment: 1 << 20,
    growth: 0,
    block: 8,
};

// Positions in the array that `directory` returns.
const DATA_DIR: usize = 0;
const LOG_DIR: usize = 1;
const NESTED_DIR: usize = 2;

/// A replica with three entries after index `base`, and a vote in term `id + 1`.
fn state(id: u64, base: u64) -> State {
    let entry = |index| Entry {
        id: LogId::new(1, index),
        body: EntryBody::Noop,
    };
    State {
        replica: Replica {
            id: ReplicaId(id),
            destroyed: false,
        },
        hard_state: HardState {
            term: Term(id + 1),
            vote: Some(ReplicaId(2)),
        },
        base: Index(base),
        entries: (base + 1..=base + 3).map(entry).collect(),
        installed: (base > 0).then_some(LogId::new(1, base)),
        suspicion: None,
    }
}

/// The two items in which version 0.1.0 stores a full copy of a group: one with its term and vote,
/// and one with its entries. The first entry counts as applied.
fn copy(group: GroupId, state: &State) -> [Item; 2] {
    let head = Body::Copy {
        replica: state.replica,
        hard_state: state.hard_state,
        base: state.base,
        installed: state.installed,
        parts: 1,
    };
    let part = Body::Change(Change {
        append: state.entries.clone(),
        ..Change::default()
    });
    [head, part].map(|body| Item {
        format: 1,
        group,
        applied: state.entries.first().map(|entry| entry.id),
        body,
    })
}

fn log_of(hard_state: HardState, entries: Vec<Entry>) -> MemFiles {
    let write = Write {
        seq: WriteSeq(0),
        install: None,
        hard_state: Some(hard_state),
        cut_from: None,
        append: entries.into(),
        trim_to: None,
        must_sync: true,
    };
    records::fixture(IDENTITY, &[write])
}

/// Builds the files of a version 0.1.0 node with `main` and the ranges 1 and 5. That version keeps
/// ranges in a separate WAL, the nested log. With `main_is_nested`, it has moved `main` there too.
///
/// Returns the data directory, `log` and `ranges/log`, and the groups that a conversion must yield.
fn directory(main_is_nested: bool) -> ([MemFiles; 3], Groups) {
    let groups = Groups::from([
        (MAIN, state(0, 0)),
        (GroupId(1), state(2, 0)),
        (GroupId(5), state(3, 40)),
    ]);
    let outdated = State::default();
    // Both logs have a state of `main`, but only one of them is current.
    let (main_in_nested_log, main_in_log) = match main_is_nested {
        true => (&groups[&MAIN], &outdated),
        false => (&outdated, &groups[&MAIN]),
    };
    let copies = [
        copy(SENTINEL, &outdated),
        copy(GroupId(1), &groups[&GroupId(1)]),
        copy(NESTED_MAIN, main_in_nested_log),
        copy(GroupId(5), &groups[&GroupId(5)]),
        // This copy is cut short below, so the conversion must ignore it.
        copy(GroupId(1), &state(9, 0)),
    ];
    // Encodes an item as an entry, by writing a record and stripping its header.
    let entry = |(index, item): (u64, Item)| {
        let mut bytes = Vec::new();
        record::push(&mut bytes, RecordKind::Change, 1, 0, &item);
        let length = Header::read(&bytes).unwrap().length as usize;
        Entry {
            id: LogId::new(0, index),
            body: EntryBody::Command(bytes[HEADER_BYTES..][..length].into()),
        }
    };
    // Each copy has two items. Keep nine of the ten, so that the last copy lacks its entries, as
    // after a crash.
    let items = (1..10).zip(copies.into_iter().flatten());
    let nested = log_of(HardState::default(), items.map(entry).collect());
    let root = MemFiles::default();
    let log = log_of(main_in_log.hard_state, main_in_log.entries.clone());
    root.create(NESTED_LOG_FLAG).unwrap();
    if main_is_nested {
        log.create(&segment_name(MARKER)).unwrap();
    }
    let dirs = [root, log, nested].map(|files| files.crash(Crash::Process));
    (dirs, groups)
}

fn opened(log: &MemFiles) -> Groups {
    let (wal, _) = Wal::open(log.clone(), IDENTITY, SIZES).unwrap();
    let groups = wal.groups().map(|(group, state)| (group, state.clone()));
    groups.collect()
}

/// After an I/O error at any point and any kind of crash, a second attempt converts every group.
#[test]
fn conversion_resumes_after_any_failure() {
    for main_is_nested in [false, true] {
        for failing in [DATA_DIR, LOG_DIR] {
            for call in 0.. {
                let (dirs, groups) = directory(main_is_nested);
                dirs[failing].fail_after(call);
                let succeeded =
                    merge(&dirs[DATA_DIR], &dirs[LOG_DIR], &dirs[NESTED_DIR], IDENTITY).is_ok();
                for mode in [Crash::Process, Crash::Lose, Crash::Tear(call)] {
                    let [root, log, nested] = dirs.each_ref().map(|files| files.crash(mode));
                    // After a successful merge, `convert` deletes the nested log and does not merge
                    // again.
                    if !succeeded {
                        merge(&root, &log, &nested, IDENTITY).unwrap();
                    }
                    assert_eq!(opened(&log), groups, "call {call}, {mode:?}");
                    assert_eq!(root.names().unwrap(), [applied::APPLIED]);
                    let text = root.open(applied::APPLIED).and_then(|mut file| file.read());
                    let found = applied::decode(&text.unwrap());
                    // Range 5 had applied its first entry, which has index 41.
                    assert_eq!(found.get(&GroupId(5)), Some(&LogId::new(1, 41)));
                }
                if succeeded {
                    // Several earlier rounds must have hit a fault.
                    assert!(call > 3);
                    break;
                }
            }
        }
    }
}

/// Interrupted conversions leave nothing behind that would fill the disk on the next attempt.
#[test]
fn d7_conversion_needs_space_for_one_copy() {
    for main_is_nested in [false, true] {
        let ([root, log, nested], groups) = directory(main_is_nested);
        // Measure one conversion, then interrupt it twice on a disk with only that much space.
        let before = log.calls();
        merge(&root, &log, &nested, IDENTITY).unwrap();
        let space = log.used();
        let calls = log.calls() - before;
        for call in 0..calls {
            for mode in [Crash::Process, Crash::Lose, Crash::Tear(call)] {
                let (mut dirs, _) = directory(main_is_nested);
                dirs[LOG_DIR].set_space(Some(space));
                for _ in 0..2 {
                    dirs[LOG_DIR].fail_after(call);
                    // The second attempt may need fewer calls, and succeed.
                    let _ = merge(&dirs[DATA_DIR], &dirs[LOG_DIR], &dirs[NESTED_DIR], IDENTITY);
                    dirs = dirs.each_ref().map(|files| files.crash(mode));
                }
                let result = merge(&dirs[DATA_DIR], &dirs[LOG_DIR], &dirs[NESTED_DIR], IDENTITY);
                result
                    .unwrap_or_else(|err| panic!("{main_is_nested}, call {call}, {mode:?}: {err}"));
                assert_eq!(opened(&dirs[LOG_DIR]), groups, "call {call}, {mode:?}");
            }
        }
    }
}

#[test]
fn corrupt_or_incomplete_log_is_not_converted() {
    let error_message = |[root, log, nested]: &[MemFiles; 3]| {
        let err = merge(root, log, nested, IDENTITY).expect_err("the conversion should fail");
        assert!(has(root, NESTED_LOG_FLAG).unwrap());
        err.to_string()
    };
    let main_is_nested = true;
    let (dirs, _) = directory(main_is_nested);
    let mut bytes = dirs[NESTED_DIR].bytes(&segment_name(1));
    bytes[HEADER_BYTES] ^= 1;
    dirs[NESTED_DIR].set_bytes(&segment_name(1), bytes);
    assert!(error_message(&dirs).contains("the log is damaged"));
    // Delete all files of one directory.
    for (deleted, expected) in [
        (LOG_DIR, "the log of main is empty"),
        (NESTED_DIR, "were deleted"),
    ] {
        let (mut dirs, _) = directory(main_is_nested);
        dirs[deleted] = MemFiles::default();
        assert!(error_message(&dirs).contains(expected));
    }
}

/// `e3c4c09.rwl` is a real range log of version 0.1.0, from a single node after the commands `put a
/// main`, `range add low b..f` and `put c range`.
#[test]
fn released_nested_log_is_converted_once() {
    let temp = tempfile::tempdir().unwrap();
    let data = temp.path();
    let log = temp.path().join("log");
    for (dir, first, bytes) in [
        (data.join(NESTED), 1, &include_bytes!("e3c4c09.rwl")[..]),
        (log.clone(), MARKER, &[]),
    ] {
        std::fs::create_dir_all(&dir).unwrap();
        std::fs::write(dir.join(segment_name(first)), bytes).unwrap();
    }
    let before = inspect(data).unwrap().log.groups;
    let last_indexes: Vec<_> = before
        .iter()
        .map(|(group, log)| (*group, log.last_index().0))
        .collect();
    assert_eq!(last_indexes, [(MAIN, 4), (GroupId(1), 3)]);
    assert!(
        before
            .values()
            .all(|log| log.hard_state.vote == Some(ReplicaId(1)))
    );
    assert!(convert(data, IDENTITY).unwrap());
    assert!(!convert(data, IDENTITY).unwrap() && !data.join(NESTED).exists());
    let after = inspect_log(&ReadOnly(log)).unwrap().groups;
    assert_eq!(after, before);
    let applied = applied::read(&data.join(applied::APPLIED));
    assert_eq!(applied.get(&GroupId(1)), Some(&LogId::new(1, 3)));
}
