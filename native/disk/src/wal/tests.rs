//! The log after every kind of end: process death, lost and torn writes, damage, a failing call,
//! and a real process that is killed.

use super::faulty::{Crash, MemFiles};
use super::{Files, MAIN, Sizes, State, TornTail, WATERMARK, Wal, WalError};
use proptest::prelude::*;
use raftwerk_core::{
    ClusterId, Entry, EntryBody, HardState, Index, LogId, NodeId, Term, Write, WriteSeq,
};
use raftwerk_wire::record::{FORMAT, Header, Opening};

const OPENING: Opening = Opening {
    format: FORMAT,
    cluster: ClusterId(77),
    node: NodeId(1),
};
const SMALL: Sizes = Sizes {
    segment: 600,
    growth: 256,
    block: 128,
};
const ONE_FILE: Sizes = Sizes {
    segment: u64::MAX,
    growth: 0,
    block: 8,
};

fn entry(term: u64, index: u64, text: &str) -> Entry {
    Entry {
        id: LogId::new(term, index),
        body: EntryBody::Command(text.as_bytes().into()),
    }
}

fn write(term: Option<u64>, cut: Option<u64>, append: Vec<Entry>) -> Write {
    Write {
        seq: WriteSeq(0),
        install: None,
        hard_state: term.map(|t| HardState {
            term: Term(t),
            vote: Some(NodeId(t % 3 + 1)),
        }),
        cut_from: cut.map(Index),
        append: append.into(),
        trim_to: None,
        must_sync: true,
    }
}

/// Writes as a node makes them: terms grow, and tails are cut now and then.
fn script(count: u64) -> Vec<Write> {
    let (mut last, mut term) = (0, 1);
    let mut writes = vec![write(Some(1), None, Vec::new())];
    for step in 1..count {
        let cut = (step % 7 == 5 && last > 2).then(|| last - 1);
        if cut.is_some() {
            (last, term) = (last - 2, term + 1);
        }
        let append: Vec<Entry> = (1..=step % 4)
            .map(|n| entry(term, last + n, &format!("value {step}.{n}")))
            .collect();
        last += append.len() as u64;
        writes.push(write(cut.map(|_| term), cut, append));
    }
    writes
}

fn perform(state: &mut State, write: &Write) {
    let change = raftwerk_wire::record::Change {
        hard_state: write.hard_state,
        after: write.install.as_ref().map(|meta| meta.last),
        cut_from: write.cut_from,
        append: write.append.to_vec(),
    };
    assert!(state.replay(change), "the script is a possible one");
}

/// The state after each prefix of the writes.
fn states(writes: &[Write]) -> Vec<State> {
    let mut state = State::default();
    let mut all = vec![state.clone()];
    for write in writes {
        perform(&mut state, write);
        all.push(state.clone());
    }
    all
}

/// What a start finds of `main`.
#[derive(Debug, PartialEq)]
struct Recovered {
    state: State,
    torn: Option<TornTail>,
}

fn open(files: &MemFiles, sizes: Sizes) -> Result<(Wal<MemFiles>, Recovered), WalError> {
    let (wal, torn) = Wal::open(files.clone(), OPENING, sizes)?;
    let state = wal.group(MAIN).clone();
    Ok((wal, Recovered { state, torn }))
}

/// Appends writes of `main`.
fn append<F: Files>(wal: &mut Wal<F>, writes: &[Write]) -> Result<(), WalError> {
    let writes: Vec<_> = writes.iter().map(|write| (MAIN, write.clone())).collect();
    wal.append(&writes)
}

#[test]
fn what_was_written_comes_back() {
    for sizes in [SMALL, ONE_FILE, Sizes::default()] {
        let (writes, files) = (script(60), MemFiles::default());
        let (mut wal, found) = open(&files, sizes).expect("a new log");
        assert_eq!(
            found,
            Recovered {
                state: State::default(),
                torn: None
            }
        );
        let mut written = Vec::new();
        for batch in writes.chunks(3) {
            append(&mut wal, batch).expect("no fault");
            written.extend_from_slice(batch);
            drop(wal);
            let (again, found) = open(&files, sizes).expect("a good log");
            assert_eq!(found.torn, None);
            assert_eq!(Some(&found.state), states(&written).last());
            wal = again;
        }
        let names = files.names().expect("no fault");
        assert_eq!(names.len() > 3, sizes.segment == SMALL.segment, "{names:?}");
    }
}

#[test]
fn a_large_write_is_cut_into_records() {
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, Sizes::default()).expect("a new log");
    let text = "x".repeat(900_000);
    let mut entries: Vec<Entry> = (1..=6).map(|n| entry(1, n, &text)).collect();
    entries.push(Entry {
        id: LogId::new(1, 7),
        body: EntryBody::Command(vec![1; 2 << 20].into()),
    });
    append(&mut wal, &[write(Some(1), None, entries.clone())]).expect("no fault");
    let (_, found) = open(&files, Sizes::default()).expect("a good log");
    assert_eq!(found.state.entries, entries);
}

fn log_files(files: &MemFiles) -> Vec<String> {
    let names = files.names().expect("no fault").into_iter();
    names.filter(|name| name.starts_with("log-")).collect()
}

/// Places of the records in a file.
fn records(bytes: &[u8]) -> Vec<(usize, Header)> {
    let (mut at, mut found) = (0, Vec::new());
    while let Some(header) = bytes.get(at..).and_then(Header::read) {
        found.push((at, header));
        at += header.record_bytes();
    }
    found
}

/// The name of the only file of a small log.
fn only_file(files: &MemFiles) -> String {
    let mut names = files.names().expect("no fault").into_iter();
    names.find(|name| name != WATERMARK).expect("a file")
}

/// A log whose last record was never synced, torn at every byte.
#[test]
fn a_torn_last_record_is_cut_off() {
    let writes = script(12);
    let all = states(&writes);
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, ONE_FILE).expect("a new log");
    let (last, rest) = writes.split_last().expect("not empty");
    append(&mut wal, rest).expect("no fault");
    let watermark = files.bytes(WATERMARK);
    let name = only_file(&files);
    let before = files.bytes(&name).len();
    append(&mut wal, std::slice::from_ref(last)).expect("no fault");
    let whole = files.bytes(&name);
    let seal = records(&whole).last().expect("not empty").0;
    for length in before..whole.len() {
        for filled in [false, true] {
            let mut bytes = whole[..length].to_vec();
            if filled {
                bytes.resize(whole.len() + 64, 0);
            }
            files.set_bytes(&name, bytes);
            files.set_bytes(WATERMARK, watermark.clone());
            let (_, found) = open(&files, ONE_FILE).expect("a torn tail is no reason to refuse");
            if length < seal - 8 {
                assert_eq!(found.state, all[all.len() - 2], "length {length}");
                assert_eq!(found.torn.is_some(), length > before, "length {length}");
            } else if length >= seal {
                assert_eq!(found.state, all[all.len() - 1], "length {length}");
            } else {
                // Perhaps only the zeros that fill up the record were missing.
                assert!(all[all.len() - 2..].contains(&found.state));
            }
            let (_, again) = open(&files, ONE_FILE).expect("the cut is done");
            assert_eq!((again.state, again.torn), (found.state, None));
        }
    }
}

/// The same, but the record had been acknowledged. Then it is not torn but damaged.
#[test]
fn an_acknowledged_last_record_is_not_cut_off() {
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, ONE_FILE).expect("a new log");
    append(&mut wal, &script(12)).expect("no fault");
    let name = only_file(&files);
    let whole = files.bytes(&name);
    let seal = records(&whole).last().expect("not empty").0;
    for length in 0..seal - 8 {
        files.set_bytes(&name, whole[..length].to_vec());
        let error = open(&files, ONE_FILE).err().expect("it must not start");
        assert!(
            matches!(error, WalError::Suspect { .. }),
            "length {length}: {error}"
        );
        assert_eq!(
            files.bytes(&name),
            whole[..length],
            "nothing may be changed"
        );
    }
    files.remove(&name).expect("no fault");
    assert!(matches!(
        open(&files, ONE_FILE),
        Err(WalError::Suspect { .. })
    ));
}

/// One bit is flipped, in every byte of a small log in turn, and the watermark is lost as well. The
/// end may be taken for torn then, but nothing is found that was never written.
#[test]
fn damage_never_gives_wrong_data() {
    for sizes in [SMALL, ONE_FILE] {
        let writes = script(14);
        let files = MemFiles::default();
        let (mut wal, _) = open(&files, sizes).expect("a new log");
        for batch in writes.chunks(2) {
            append(&mut wal, batch).expect("no fault");
        }
        let all = states(&writes);
        let (mut suspects, mut bytes) = (0, 0);
        for name in log_files(&files) {
            let good = files.bytes(&name);
            for at in 0..good.len() {
                bytes += 1;
                let copy = files.crash(Crash::Process);
                let mut bad = good.clone();
                bad[at] ^= 1 << (at % 8);
                copy.set_bytes(&name, bad);
                copy.set_bytes(WATERMARK, Vec::new());
                match open(&copy, sizes) {
                    Ok((_, found)) if found.state.suspicion.is_some() => {
                        corruption::is_honest(&found, &all);
                        suspects += 1;
                    }
                    Ok((_, found)) => assert!(all.contains(&found.state), "{name} at {at}"),
                    Err(WalError::Suspect { .. }) => {}
                    Err(other) => panic!("{name} at {at}: {other}"),
                }
            }
        }
        // All bodies but those of the last batch.
        assert!(suspects * 8 > bytes, "{suspects} of {bytes}");
    }
}

/// Appends writes in batches until a call fails. Returns how many were acknowledged.
fn run(files: &MemFiles, sizes: Sizes, writes: &[Write], batch: usize) -> usize {
    let Ok((mut wal, _)) = open(files, sizes) else {
        return 0;
    };
    let mut acknowledged = 0;
    for batch in writes.chunks(batch) {
        if append(&mut wal, batch).is_err() {
            assert!(
                matches!(append(&mut wal, batch), Err(WalError::Ended)),
                "no second try"
            );
            break;
        }
        acknowledged += batch.len();
    }
    acknowledged
}

/// Appends writes in batches of three. Each call to the file system fails in turn, and then the
/// process or the machine ends in every way. `check` gets what happened, how many writes were
/// acknowledged, the files, and the log as it is opened again.
fn each_fault(
    writes: &[Write],
    mut check: impl FnMut(&str, usize, &MemFiles, (Wal<MemFiles>, Recovered)),
) {
    let quiet = MemFiles::default();
    assert_eq!(run(&quiet, SMALL, writes, 3), writes.len());
    for call in 0..quiet.calls() {
        for how in [
            Crash::Process,
            Crash::Lose,
            Crash::Tear(call),
            Crash::Tear(call + 1_000),
        ] {
            let files = MemFiles::default();
            files.fail_after(call);
            let acknowledged = run(&files, SMALL, writes, 3);
            let (what, after) = (format!("call {call}, {how:?}"), files.crash(how));
            let opened = open(&after, SMALL).unwrap_or_else(|error| panic!("{what}: {error}"));
            check(&what, acknowledged, &after, opened);
        }
    }
}

#[test]
fn each_call_fails_once() {
    let writes = script(30);
    let all = states(&writes);
    each_fault(&writes, |what, acknowledged, _, (_, found)| {
        let kept = &all[acknowledged..(acknowledged + 4).min(all.len())];
        assert!(kept.contains(&found.state), "{what}, {acknowledged}");
    });
}

proptest! {
    /// The power fails at a random call, twice, and tears what was not synced. What was
    /// acknowledged is there, and nothing that was never written.
    #[test]
    fn power_goes(batch in 1usize..5, first in 0u64..120, second in 0u64..60, seed: u64) {
        let writes = script(30);
        let all = states(&writes);
        let files = MemFiles::default();
        files.fail_after(first);
        let acknowledged = run(&files, SMALL, &writes, batch);
        let files = files.crash(Crash::Tear(seed));
        // The second crash may hit recovery itself.
        files.fail_after(second);
        if let Ok((mut wal, found)) = open(&files, SMALL) {
            let at = all.iter().rposition(|s| *s == found.state).expect("a state that was");
            prop_assert!(at >= acknowledged);
            let more = writes[at..].iter().take(3).cloned().collect::<Vec<_>>();
            let done = append(&mut wal, &more).is_ok();
            let files = files.crash(Crash::Tear(!seed));
            let (_, found) = open(&files, SMALL).expect("torn tails are cut off");
            let at_least = if done { at + more.len() } else { at };
            let at = all.iter().rposition(|s| *s == found.state).expect("a state that was");
            prop_assert!(at >= at_least, "{at} < {at_least}");
        } else {
            let files = files.crash(Crash::Tear(!seed));
            let (_, found) = open(&files, SMALL).expect("torn tails are cut off");
            let at = all.iter().rposition(|s| *s == found.state).expect("a state that was");
            prop_assert!(at >= acknowledged);
        }
    }
}

#[test]
fn another_nodes_log_is_refused() {
    let files = MemFiles::default();
    drop(open(&files, SMALL).expect("a new log"));
    let other = Opening {
        node: NodeId(2),
        ..OPENING
    };
    let error = Wal::open(files, other, SMALL)
        .err()
        .expect("it must be refused");
    assert!(
        matches!(error, WalError::Foreign { found } if found == OPENING),
        "{error}"
    );
}

mod corruption;
mod full;
mod groups;
mod holes;
mod kill;
mod newer;
mod no_file;
mod older_versions;
mod trim;

#[test]
fn a_full_disk_says_what_to_do() {
    let full = |kind: std::io::ErrorKind| WalError::Io {
        what: "writing the log file x".to_string(),
        source: kind.into(),
    };
    let words = full(std::io::ErrorKind::StorageFull).to_string();
    assert!(
        words.contains("writing the log file x") && words.contains("free disk space"),
        "{words}"
    );
    let other = full(std::io::ErrorKind::Other).to_string();
    assert!(!other.contains("free disk space"), "{other}");
}

/// A sync that fails for lack of space must not be repeated (trap D2).
#[test]
fn d2_a_sync_without_space_is_not_taken_for_a_write_without_space() {
    let (what, kind) = ("syncing the log file x", std::io::ErrorKind::StorageFull);
    let written = super::io_error(what)(kind.into());
    let synced = super::sync_error(what)(kind.into());
    assert!(written.is_full() && !synced.is_full());
    assert!(synced.to_string().contains("free disk space"), "{synced}");
}
