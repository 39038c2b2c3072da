//! Repair of a corrupt WAL: what is reported, what is saved, and crashes during the repair.

use super::*;
use crate::wal::Repair;
use raftwerk_core::Suspicion;
use raftwerk_wire::entries;
use raftwerk_wire::ids::ReplicaId;
use raftwerk_wire::record::{self, GroupState, Record, RecordKind};

/// The files of a WAL to which these writes were appended, two per batch.
fn written(sizes: Sizes, writes: &[Write]) -> MemFiles {
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, sizes).unwrap();
    for batch in writes.chunks(2) {
        append(&mut wal, batch).unwrap();
    }
    files
}

/// Asserts that recovery kept the latest term and vote and an earlier version of the log, and that
/// the range reported as lost (`suspicion`) covers every missing entry. `expected_states` has the
/// state after each write.
pub(super) fn assert_loss_reported(found: &Recovered, expected_states: &[State]) {
    let last = expected_states.last().unwrap();
    let Some(Suspicion { from, to, since }) = found.state.suspicion else {
        panic!("{found:?}");
    };
    assert_eq!(found.state.hard_state, last.hard_state, "term and vote");
    assert_eq!(since, last.hard_state.term);
    let kept = &found.state.entries;
    assert!(
        expected_states.iter().any(|state| state.entries == *kept),
        "the entries should match an earlier state"
    );
    let lost = Index(kept.len() as u64 + 1);
    assert!(from <= lost && to >= Some(Index(last.entries.len() as u64)));
}

/// Corrupts each record in turn. The log is truncated there, the corrupt segment is saved, and the
/// group stays suspect across restarts until the suspicion is cleared.
#[test]
fn corruption_is_reported_until_cleared() {
    let writes = script(14);
    let expected_states = states_after_each(&writes);
    for sizes in [SMALL, ONE_FILE] {
        let files = written(sizes, &writes);
        let names = log_files(&files);
        let mut corrupted_records = 0;
        for name in &names {
            let original = files.bytes(name);
            let mut candidates = records(&original);
            if Some(name) == names.last() {
                // The very last record only repeats the vote, and is not known to be synced.
                // Corruption in it counts as a torn write.
                candidates.pop();
            }
            for (offset, _) in candidates {
                let copy = files.duplicate();
                let mut corrupt = original.clone();
                corrupt[offset + record::HEADER_BYTES] ^= 1;
                copy.set_bytes(name, corrupt.clone());
                corrupted_records += 1;
                let (mut wal, found) = open(&copy, sizes).unwrap();
                assert_loss_reported(&found, &expected_states);
                let kept = format!("damaged-1-{name}");
                assert_eq!(
                    copy.bytes(&kept),
                    corrupt,
                    "the corrupt segment should be saved"
                );
                // The suspicion survives further writes and a restart.
                let next = found.state.entries.len() as u64 + 1;
                let vote = found.state.hard_state;
                let term = vote.term.0 + 1;
                append(
                    &mut wal,
                    &[vote_and_append(term, vec![entry(term, next, "again")])],
                )
                .unwrap();
                drop(wal);
                let (mut wal, mut reopened) = open(&copy, sizes).unwrap();
                assert_eq!(reopened.state.suspicion.take(), found.state.suspicion);
                assert_eq!(reopened.state.entries.len() as u64, next);
                wal.clear_suspicion(MAIN).unwrap();
                drop(wal);
                assert_eq!(open(&copy, sizes).unwrap().1, reopened);
            }
        }
        assert!(corrupted_records >= 10, "{corrupted_records}");
    }
}

/// Fails each operation of a repair and then crashes. The next start must reach the same state.
#[test]
fn repair_is_crash_safe() {
    let writes = script(14);
    let expected_states = states_after_each(&writes);
    let files = written(SMALL, &writes);
    let name = &log_files(&files)[1];
    let mut corrupt = files.bytes(name);
    // Flip a bit in the body of the segment's third record.
    let (record_offset, _) = records(&corrupt)[2];
    corrupt[record_offset + record::HEADER_BYTES] ^= 1;
    files.set_bytes(name, corrupt);
    let fault_free = files.duplicate();
    let before = fault_free.calls();
    let (_, expected) = open(&fault_free, SMALL).unwrap();
    let calls = fault_free.calls() - before;
    assert!(calls > 10, "{calls}");
    for call in 0..calls {
        for mode in [
            Crash::Process,
            Crash::Lose,
            Crash::Tear(call),
            Crash::Tear(call + 999),
        ] {
            let copy = files.duplicate();
            copy.fail_after(call);
            let failed = open(&copy, SMALL).is_err();
            let after = copy.crash(mode);
            let (_, found) = open(&after, SMALL)
                .unwrap_or_else(|error| panic!("call {call} ({failed}), {mode:?}: {error}"));
            assert_eq!(found.state, expected.state, "call {call}, {mode:?}");
        }
    }
    assert_loss_reported(&expected, &expected_states);
}

/// Repeated repairs that fail for lack of space leave at most one complete copy of each segment.
#[test]
fn d7_failed_repairs_do_not_fill_disk() {
    let writes = script(14);
    let files = written(SMALL, &writes);
    let names = log_files(&files);
    let mut corrupt = files.bytes(&names[1]);
    // Flip a bit in the body of the segment's third record.
    let (record_offset, _) = records(&corrupt)[2];
    corrupt[record_offset + record::HEADER_BYTES] ^= 1;
    files.set_bytes(&names[1], corrupt);
    let before = files.names().unwrap();
    let used = files.used();
    for free_bytes in (0..2 * used).step_by(50) {
        files.set_space(Some(used + free_bytes));
        match open(&files, SMALL) {
            Ok((_, found)) => return assert_loss_reported(&found, &states_after_each(&writes)),
            Err(error) => assert!(error.is_full(), "{error}"),
        }
        let now = files.names().unwrap();
        for name in now.iter().filter(|name| !before.contains(name)) {
            let original = name.strip_prefix("damaged-1-").expect(name);
            assert!(files.bytes(name) == files.bytes(original), "{name}");
        }
    }
    panic!("the repair should succeed once the copies and the new log fit");
}

/// A second corruption occurs before the group has recovered the entries that it lost in the first.
/// The range of lost entries (`suspicion`) must then include both losses.
#[test]
fn second_corruption_widens_suspicion() {
    let writes = script(14);
    let files = written(ONE_FILE, &writes);
    // Flips a bit in the record at this position of the only segment.
    let corrupt_record = |position: usize| {
        let name = &log_files(&files)[0];
        let mut corrupt = files.bytes(name);
        let (offset, _) = records(&corrupt)[position];
        corrupt[offset + record::HEADER_BYTES] ^= 1;
        files.set_bytes(name, corrupt);
    };
    // First corrupt a late record. After the repair and a few more writes, corrupt an early one.
    corrupt_record(14);
    let (mut wal, found) = open(&files, ONE_FILE).unwrap();
    let first = found.state.suspicion.unwrap();
    let next = found.state.entries.len() as u64 + 1;
    for n in next..next + 3 {
        append(
            &mut wal,
            &[vote_and_append(20, vec![entry(20, n, "again")])],
        )
        .unwrap();
    }
    drop(wal);
    corrupt_record(1);
    let (_, found) = open(&files, ONE_FILE).unwrap();
    let second = found.state.suspicion.unwrap();
    assert!(
        second.from < first.from && second.to >= first.to,
        "{first:?} {second:?}"
    );
    assert_eq!(
        (second.since, found.state.hard_state.term),
        (Term(20), Term(20))
    );
}

/// A client value contains forged seals (the records that repeat the term and vote after a batch)
/// for a later term, and the header of the enclosing record is corrupt. The search for the next
/// record must not accept the forgeries.
#[test]
fn forged_records_in_values_are_ignored() {
    let mut forged = Vec::new();
    // The value will be in record 4, so the forgeries take the numbers of the records after it.
    for number in 5..9 {
        let head = GroupState {
            hard_state: HardState {
                term: Term(99),
                vote: Some(ReplicaId(3)),
            },
            record: number,
            ..GroupState::default()
        };
        let from = 0;
        let heads = vec![head];
        let seal = Record::Seal { from, heads };
        record::push(&mut forged, RecordKind::Record, number, number - 1, &seal);
    }
    // Try every alignment of the forged records within the value.
    for pad in 0..8 {
        let mut value = vec![b'-'; pad];
        value.extend_from_slice(&forged);
        let forged_entry = Entry {
            id: LogId::new(1, 1),
            body: EntryBody::Command(value.into()),
        };
        for has_later_write in [false, true] {
            let mut writes = vec![vote_in(1)];
            writes.push(write(None, None, vec![forged_entry.clone()]));
            if has_later_write {
                writes.push(vote_and_append(2, vec![entry(2, 2, "x")]));
            }
            let files = MemFiles::default();
            let (mut wal, _) = open(&files, ONE_FILE).unwrap();
            append(&mut wal, &writes).unwrap();
            drop(wal);
            let name = &log_files(&files)[0];
            let mut corrupt = files.bytes(name);
            // The fourth record contains the forgeries. It follows the segment's header, a seal and
            // the vote. Corrupt its header, so that recovery has to search for the next record.
            let (offset, _) = records(&corrupt)[3];
            corrupt[offset] ^= 1;
            files.set_bytes(name, corrupt);
            let (_, found) = open(&files, ONE_FILE).expect("the real seal is found");
            assert_loss_reported(&found, &states_after_each(&writes));
        }
    }
}

/// Discards a corrupt entry and its successors, failing each operation in turn. After a crash, the
/// log is either unchanged or both truncated and suspect, but never truncated silently.
#[test]
fn discarding_entries_is_crash_safe() {
    let writes = script(14);
    let expected_states = states_after_each(&writes);
    let last = expected_states.last().unwrap();
    let end = last.entries.len() as u64;
    // The entries from the middle of the log on are discarded.
    let from = Index(end / 2);
    for sizes in [SMALL, ONE_FILE] {
        let files = written(sizes, &writes);
        // Returns whether the entry was still there to discard.
        let discard = |files: &MemFiles| {
            let (mut wal, found) = open(files, sizes)?;
            let has_entry = found.state.last_index() >= from;
            if !has_entry {
                return Ok(false);
            }
            wal.repair(MAIN, Repair::DiscardFrom(from)).map(|_| true)
        };
        // Count the file operations of a successful run, so that each can be failed in turn.
        let fault_free = files.duplicate();
        let (wal, _) = open(&fault_free, sizes).unwrap();
        drop(wal);
        let before = fault_free.calls();
        assert!(discard(&fault_free).unwrap());
        let calls = fault_free.calls() - before;
        let (_, expected) = open(&fault_free, sizes).unwrap();
        let assert_truncated = |found: &Recovered| {
            let kept = usize::try_from(from.0 - 1).unwrap();
            assert_eq!(found.state.entries, last.entries[..kept]);
            assert_eq!(found.state.hard_state, last.hard_state);
            let lost = found.state.suspicion.unwrap();
            assert!(lost.from == from && lost.to == Some(Index(end)), "{lost:?}");
            assert_eq!(lost.since, last.hard_state.term);
        };
        assert_truncated(&expected);
        // The first discarded command and all segments are saved for manual analysis. The command
        // counts as corrupt because the script's entries are plain text, without a valid checksum.
        let (_, corrupt_command) =
            entries::first_corrupt_with_bytes(&last.entries[from.0 as usize - 1..]).unwrap();
        assert_eq!(
            fault_free.bytes(&format!("damaged-1-entry-{}", from.0)),
            corrupt_command
        );
        for name in files.names().unwrap() {
            if name.starts_with("log-") {
                let kept = fault_free.bytes(&format!("damaged-1-{name}"));
                assert_eq!(kept, files.bytes(&name), "{name}");
            }
        }
        for call in 0..calls {
            for mode in [Crash::Process, Crash::Lose, Crash::Tear(call)] {
                let copy = files.duplicate();
                copy.fail_after(call);
                // This succeeds if it makes too few file operations to reach the failing one.
                let _ = discard(&copy);
                let after = copy.crash(mode);
                let (wal, found) = open(&after, sizes).unwrap();
                drop(wal);
                let is_truncated = found.state.last_index() < from;
                assert!(
                    !is_truncated || found.state.suspicion.is_some(),
                    "call {call}, {mode:?}"
                );
                assert_eq!(discard(&after).unwrap(), !is_truncated);
                let (_, found) = open(&after, sizes).unwrap();
                assert_truncated(&found);
            }
        }
    }
}
