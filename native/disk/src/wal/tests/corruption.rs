//! A damaged log: what is reported, what is kept, and what a crash during the repair leaves (trap
//! D3).

use super::*;
use crate::wal::Repair;
use raftwerk_core::Suspicion;
use raftwerk_wire::entries;
use raftwerk_wire::record::{self, Head, Kind, Record};

fn written(sizes: Sizes, writes: &[Write]) -> MemFiles {
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, sizes).expect("a new log");
    for batch in writes.chunks(2) {
        append(&mut wal, batch).expect("no fault");
    }
    files
}

/// Compares the result with what had been written: at least everything that is missing must be
/// reported.
pub(super) fn is_honest(found: &Recovered, all: &[State]) {
    let last = all.last().expect("not empty");
    let Some(Suspicion { from, to, since }) = found.state.suspicion else {
        panic!("{found:?}");
    };
    assert_eq!(found.state.hard_state, last.hard_state, "term and vote");
    assert_eq!(since, last.hard_state.term);
    let kept = &found.state.entries;
    assert!(
        all.iter().any(|state| state.entries == *kept),
        "as it once was"
    );
    let lost = Index(kept.len() as u64 + 1);
    assert!(from <= lost && to >= Some(Index(last.entries.len() as u64)));
}

/// One byte is damaged, in every record before the last write. The log is cut there, the damaged bytes
/// are kept, and every later start reports the same until the suspicion is forgotten.
#[test]
fn rot_is_noted_and_cut_and_said_until_it_is_forgotten() {
    let writes = script(14);
    let all = states(&writes);
    for sizes in [SMALL, ONE_FILE] {
        let files = written(sizes, &writes);
        let names = log_files(&files);
        let mut suspects = 0;
        for name in &names {
            let good = files.bytes(name);
            let mut places = records(&good);
            if Some(name) == names.last() {
                // The last seal was not promised.
                places.pop();
            }
            for (at, _) in places {
                let copy = files.crash(Crash::Process);
                let mut bad = good.clone();
                bad[at + record::HEADER_BYTES] ^= 1;
                copy.set_bytes(name, bad.clone());
                suspects += 1;
                let (mut wal, found) = open(&copy, sizes).expect("it starts, suspect");
                is_honest(&found, &all);
                let kept = format!("damaged-1-{name}");
                assert_eq!(copy.bytes(&kept), bad, "kept to be examined");
                let (next, vote) = (found.state.entries.len() as u64 + 1, found.state.hard_state);
                let term = vote.term.0 + 1;
                append(
                    &mut wal,
                    &[write(Some(term), None, vec![entry(term, next, "again")])],
                )
                .expect("no fault");
                drop(wal);
                let (mut wal, mut again) = open(&copy, sizes).expect("a good log");
                assert_eq!(again.state.suspicion.take(), found.state.suspicion);
                assert_eq!(again.state.entries.len() as u64, next);
                wal.forget_suspicion(MAIN).expect("no fault");
                drop(wal);
                assert_eq!(open(&copy, sizes).expect("a good log").1, again);
            }
        }
        assert!(suspects >= 10, "{suspects}");
    }
}

/// Any call of a repair fails, and unsynced data is lost or torn. The next start finds the same.
#[test]
fn a_repair_may_be_cut_off_anywhere() {
    let writes = script(14);
    let all = states(&writes);
    let files = written(SMALL, &writes);
    let name = &log_files(&files)[1];
    let mut bad = files.bytes(name);
    let middle = records(&bad)[2].0;
    bad[middle + record::HEADER_BYTES] ^= 1;
    files.set_bytes(name, bad);
    let quiet = files.crash(Crash::Process);
    let before = quiet.calls();
    let (_, expected) = open(&quiet, SMALL).expect("it starts, suspect");
    let calls = quiet.calls() - before;
    assert!(calls > 10, "{calls}");
    for call in 0..calls {
        for how in [
            Crash::Process,
            Crash::Lose,
            Crash::Tear(call),
            Crash::Tear(call + 999),
        ] {
            let copy = files.crash(Crash::Process);
            copy.fail_after(call);
            let failed = open(&copy, SMALL).is_err();
            let after = copy.crash(how);
            let (_, found) = open(&after, SMALL)
                .unwrap_or_else(|error| panic!("call {call} ({failed}), {how:?}: {error}"));
            assert_eq!(found.state, expected.state, "call {call}, {how:?}");
        }
    }
    is_honest(&expected, &all);
}

/// However often a repair fails for lack of space, it leaves at most one whole copy of each file.
#[test]
fn d7_a_repair_that_does_not_fit_does_not_fill_the_disk() {
    let writes = script(14);
    let files = written(SMALL, &writes);
    let names = log_files(&files);
    let mut bad = files.bytes(&names[1]);
    let middle = records(&bad)[2].0;
    bad[middle + record::HEADER_BYTES] ^= 1;
    files.set_bytes(&names[1], bad);
    let (before, used) = (files.names().expect("no fault"), files.used());
    for room in (0..2 * used).step_by(50) {
        files.set_space(Some(used + room));
        match open(&files, SMALL) {
            Ok((_, found)) => return is_honest(&found, &states(&writes)),
            Err(error) => assert!(error.is_full(), "{error}"),
        }
        let now = files.names().expect("no fault");
        for name in now.iter().filter(|name| !before.contains(name)) {
            let original = name.strip_prefix("damaged-1-").expect(name);
            assert!(files.bytes(name) == files.bytes(original), "{name}");
        }
    }
    panic!("there was room for the copies and a new log");
}

/// More is damaged before the node has recovered everything.
#[test]
fn rot_while_suspect_widens_what_may_be_lost() {
    let writes = script(14);
    let files = written(ONE_FILE, &writes);
    let rot = |number: usize| {
        let name = &log_files(&files)[0];
        let mut bad = files.bytes(name);
        let at = records(&bad)[number].0;
        bad[at + record::HEADER_BYTES] ^= 1;
        files.set_bytes(name, bad);
    };
    rot(14);
    let (mut wal, found) = open(&files, ONE_FILE).expect("suspect");
    let first = found.state.suspicion.expect("suspect");
    let next = found.state.entries.len() as u64 + 1;
    for n in next..next + 3 {
        append(
            &mut wal,
            &[write(Some(20), None, vec![entry(20, n, "again")])],
        )
        .expect("no fault");
    }
    drop(wal);
    rot(1);
    let (_, found) = open(&files, ONE_FILE).expect("suspect");
    let second = found.state.suspicion.expect("suspect");
    assert!(
        second.from < first.from && second.to >= first.to,
        "{first:?} {second:?}"
    );
    assert_eq!(
        (second.since, found.state.hard_state.term),
        (Term(20), Term(20))
    );
}

/// The value of a client contains bytes that look like a record of a later term, and just the
/// header of the record around it is damaged. The repair is not deceived.
#[test]
fn a_value_that_looks_like_a_record_vouches_for_nothing() {
    let mut forged = Vec::new();
    for number in 5..9 {
        let head = Head {
            hard_state: HardState {
                term: Term(99),
                vote: Some(NodeId(3)),
            },
            record: number,
            ..Head::default()
        };
        let (from, heads) = (0, vec![head]);
        let seal = Record::Seal { from, heads };
        record::push(&mut forged, Kind::Record, number, number - 1, &seal);
    }
    for pad in 0..8 {
        let mut value = vec![b'-'; pad];
        value.extend_from_slice(&forged);
        let trap = Entry {
            id: LogId::new(1, 1),
            body: EntryBody::Command(value.into()),
        };
        for followed in [false, true] {
            let mut writes = vec![write(Some(1), None, Vec::new())];
            writes.push(write(None, None, vec![trap.clone()]));
            if followed {
                writes.push(write(Some(2), None, vec![entry(2, 2, "x")]));
            }
            let files = MemFiles::default();
            let (mut wal, _) = open(&files, ONE_FILE).expect("a new log");
            append(&mut wal, &writes).expect("no fault");
            drop(wal);
            let name = &log_files(&files)[0];
            let mut bad = files.bytes(name);
            let at = records(&bad)[3].0;
            bad[at] ^= 1;
            files.set_bytes(name, bad);
            let (_, found) = open(&files, ONE_FILE).expect("the real seal is found");
            is_honest(&found, &states(&writes));
        }
    }
}

/// A readable but useless entry is cut off with everything after it, and that is noted. If any call
/// on the way fails, the next start finds the entry, or finds it cut off and noted, but never cut
/// off without a note.
#[test]
fn an_entry_is_lost_in_steps_that_may_be_cut_off_anywhere() {
    let writes = script(14);
    let all = states(&writes);
    let last = all.last().expect("not empty");
    let end = last.entries.len() as u64;
    let from = Index(end / 2);
    for sizes in [SMALL, ONE_FILE] {
        let files = written(sizes, &writes);
        let lose = |files: &MemFiles| {
            let (mut wal, found) = open(files, sizes)?;
            let there = found.state.end() >= from;
            let lost = there.then(|| wal.repair(MAIN, Repair::LoseFrom(from)));
            lost.transpose().map(|_| there)
        };
        let quiet = files.crash(Crash::Process);
        let (wal, _) = open(&quiet, sizes).expect("a good log");
        drop(wal);
        let before = quiet.calls();
        assert!(lose(&quiet).expect("no fault"));
        let calls = quiet.calls() - before;
        let (_, expected) = open(&quiet, sizes).expect("a good log");
        let is_cut = |found: &Recovered| {
            let kept = usize::try_from(from.0 - 1).expect("small");
            assert_eq!(found.state.entries, last.entries[..kept]);
            assert_eq!(found.state.hard_state, last.hard_state);
            let lost = found.state.suspicion.expect("noted");
            assert!(lost.from == from && lost.to == Some(Index(end)), "{lost:?}");
            assert_eq!(lost.since, last.hard_state.term);
            lost.to
        };
        assert_eq!(is_cut(&expected), Some(Index(end)));
        let held =
            entries::damaged_bytes(&last.entries[end as usize / 2 - 1..]).expect("no request");
        assert_eq!(quiet.bytes(&format!("damaged-1-entry-{}", from.0)), held.1);
        for name in files.names().expect("no fault") {
            if name.starts_with("log-") {
                let kept = quiet.bytes(&format!("damaged-1-{name}"));
                assert_eq!(kept, files.bytes(&name), "{name}");
            }
        }
        for call in 0..calls {
            for how in [Crash::Process, Crash::Lose, Crash::Tear(call)] {
                let copy = files.crash(Crash::Process);
                copy.fail_after(call);
                // If the failing call lies beyond this work, it succeeds.
                let _ = lose(&copy);
                let after = copy.crash(how);
                let (wal, found) = open(&after, sizes).expect("a good log");
                drop(wal);
                let cut = found.state.end() < from;
                assert!(
                    !cut || found.state.suspicion.is_some(),
                    "call {call}, {how:?}"
                );
                assert_eq!(lose(&after).expect("no fault"), !cut);
                let (_, found) = open(&after, sizes).expect("a good log");
                is_cut(&found);
            }
        }
    }
}
