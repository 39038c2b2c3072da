//! The conversion of a nested log, interrupted anywhere.

use super::*;
use crate::older_versions::records;
use crate::wal::LogFile;
use crate::wal::faulty::{Crash, MemFiles};
use raftwerk_core::{ClusterId, Entry, NodeId, Term, Write, WriteSeq};
use raftwerk_wire::record::{HEADER_BYTES, Header, Kind};

const OPENING: Opening = Opening {
    format: record::FORMAT,
    cluster: ClusterId(77),
    node: NodeId(1),
};

const SIZES: Sizes = Sizes {
    segment: 1 << 20,
    growth: 0,
    block: 8,
};

/// A replica with this id that has voted in the term of that number, and has three entries.
fn state(id: u64, base: u64) -> State {
    let entry = |index| Entry {
        id: LogId::new(1, index),
        body: EntryBody::Noop,
    };
    State {
        replica: Replica {
            id,
            destroyed: false,
        },
        hard_state: HardState {
            term: Term(id + 1),
            vote: Some(NodeId(2)),
        },
        base: Index(base),
        entries: (base + 1..=base + 3).map(entry).collect(),
        installed: (base > 0).then_some(LogId::new(1, base)),
        suspicion: None,
    }
}

/// The items that copy a group.
fn copy(group: u32, state: &State) -> [Item; 2] {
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
    records::fixture(OPENING, &[write])
}

/// The data directory, `log` and `ranges/log` of a node, and the groups in them. The nested log ends with
/// a copy that was cut short. If `main` has not moved, the nested log has an outdated copy of it.
fn directory(has_moved: bool) -> ([MemFiles; 3], Groups) {
    let groups = Groups::from([(MAIN, state(0, 0)), (1, state(2, 0)), (5, state(3, 40))]);
    let outdated = State::default();
    let (main, own) = match has_moved {
        true => (&groups[&MAIN], &outdated),
        false => (&outdated, &groups[&MAIN]),
    };
    let copies = [
        copy(SENTINEL, &outdated),
        copy(1, &groups[&1]),
        copy(NESTED_MAIN, main),
        copy(5, &groups[&5]),
        copy(1, &state(9, 0)),
    ];
    let entry = |(index, item): (u64, Item)| {
        let mut bytes = Vec::new();
        record::push(&mut bytes, Kind::Change, 1, 0, &item);
        let length = Header::read(&bytes).expect("a record").length as usize;
        Entry {
            id: LogId::new(0, index),
            body: EntryBody::Command(bytes[HEADER_BYTES..][..length].into()),
        }
    };
    let items = (1..10).zip(copies.into_iter().flatten());
    let old = log_of(HardState::default(), items.map(entry).collect());
    let (root, log) = (
        MemFiles::default(),
        log_of(own.hard_state, own.entries.clone()),
    );
    root.create(PROOF).expect("no fault");
    if has_moved {
        log.create(&segment_name(MARK)).expect("no fault");
    }
    let all = [root, log, old].map(|files| files.crash(Crash::Process));
    (all, groups)
}

fn opened(log: &MemFiles) -> Groups {
    let (wal, _) = Wal::open(log.clone(), OPENING, SIZES).expect("a good log");
    let groups = wal.groups().map(|(group, state)| (group, state.clone()));
    groups.collect()
}

#[test]
fn any_call_fails_and_the_next_start_converts_everything() {
    for has_moved in [false, true] {
        for failing in 0..2 {
            for call in 0.. {
                let (all, groups) = directory(has_moved);
                all[failing].fail_after(call);
                let done = merge(&all[0], &all[1], &all[2], OPENING).is_ok();
                for how in [Crash::Process, Crash::Lose, Crash::Tear(call)] {
                    let [root, log, old] = all.each_ref().map(|files| files.crash(how));
                    // Once it is done, the nested log is removed.
                    if !done {
                        merge(&root, &log, &old, OPENING).expect("no fault");
                    }
                    assert_eq!(opened(&log), groups, "call {call}, {how:?}");
                    assert_eq!(root.names().expect("no fault"), [applied::APPLIED]);
                    let text = root.open(applied::APPLIED).and_then(|mut file| file.read());
                    let found = applied::decode(&text.expect("no fault"));
                    assert_eq!(found.get(&5), Some(&LogId::new(1, 41)));
                }
                if done {
                    assert!(call > 3);
                    break;
                }
            }
        }
    }
}

#[test]
fn d7_room_for_one_copy_is_enough_however_often_it_is_interrupted() {
    for has_moved in [false, true] {
        let ([root, log, old], groups) = directory(has_moved);
        let before = log.calls();
        merge(&root, &log, &old, OPENING).expect("no fault");
        let (space, calls) = (log.used(), log.calls() - before);
        for call in 0..calls {
            for how in [Crash::Process, Crash::Lose, Crash::Tear(call)] {
                let (mut all, _) = directory(has_moved);
                all[1].set_space(Some(space));
                for _ in 0..2 {
                    all[1].fail_after(call);
                    // The second attempt may need fewer calls, and succeed.
                    let _ = merge(&all[0], &all[1], &all[2], OPENING);
                    all = all.each_ref().map(|files| files.crash(how));
                }
                let done = merge(&all[0], &all[1], &all[2], OPENING);
                done.unwrap_or_else(|why| panic!("{has_moved}, call {call}, {how:?}: {why}"));
                assert_eq!(opened(&all[1]), groups, "call {call}, {how:?}");
            }
        }
    }
}

#[test]
fn what_is_damaged_or_incomplete_is_not_converted() {
    let refusal = |[root, log, old]: &[MemFiles; 3]| {
        let why = merge(root, log, old, OPENING).expect_err("it is refused");
        assert!(has(root, PROOF).expect("no fault"));
        why.to_string()
    };
    let (all, _) = directory(true);
    let mut bytes = all[2].bytes(&segment_name(1));
    bytes[HEADER_BYTES] ^= 1;
    all[2].set_bytes(&segment_name(1), bytes);
    assert!(refusal(&all).contains("the log is damaged"));
    for (deleted, words) in [(1, "the log of main is empty"), (2, "were deleted")] {
        let (mut all, _) = directory(true);
        all[deleted] = MemFiles::default();
        assert!(refusal(&all).contains(words));
    }
}

/// The file is the nested log of an only node after `put a main`, `range add low b..f` and `put c range`.
#[test]
fn a_log_in_the_bytes_of_e3c4c09_is_converted_once() {
    let place = tempfile::tempdir().expect("a folder");
    let (data, log) = (place.path(), place.path().join("log"));
    for (folder, first, bytes) in [
        (data.join(NESTED), 1, &include_bytes!("e3c4c09.rwl")[..]),
        (log.clone(), MARK, &[]),
    ] {
        std::fs::create_dir_all(&folder).expect("writable");
        std::fs::write(folder.join(segment_name(first)), bytes).expect("writable");
    }
    let before = inspect(data).expect("readable").log.groups;
    let ends: Vec<_> = before
        .iter()
        .map(|(group, log)| (*group, log.end().0))
        .collect();
    assert_eq!(ends, [(MAIN, 4), (1, 3)]);
    assert!(
        before
            .values()
            .all(|log| log.hard_state.vote == Some(NodeId(1)))
    );
    assert!(convert(data, OPENING).expect("no fault"));
    assert!(!convert(data, OPENING).expect("no fault") && !data.join(NESTED).exists());
    let after = inspect_log(&ReadOnly(log)).expect("readable").groups;
    assert_eq!(after, before);
    let applied = applied::read(&data.join(applied::APPLIED));
    assert_eq!(applied.get(&1), Some(&LogId::new(1, 3)));
}
