//! WAL recovery after process crashes, lost and torn writes, corruption and I/O errors.

use super::faulty::{Crash, MemFiles};
use super::{Files, MAIN, Sizes, State, TornTail, WATERMARK, Wal, WalError};
use proptest::prelude::*;
use raftwerk_core::{ClusterId, Entry, EntryBody, HardState, Index, LogId, Term, Write, WriteSeq};
use raftwerk_wire::ids::{NodeId, ReplicaId};
use raftwerk_wire::record::{FORMAT, FileIdentity, Header};
use std::assert_matches;

const OWNER: FileIdentity = FileIdentity {
    format: FORMAT,
    cluster: ClusterId(77),
    node: NodeId(1),
};
/// Tiny segments, so that a few writes span several files.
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

/// A write that optionally votes in `term` and truncates from index `cut`, then appends entries.
fn write(term: Option<u64>, cut: Option<u64>, append: Vec<Entry>) -> Write {
    Write {
        seq: WriteSeq(0),
        install: None,
        hard_state: term.map(|term| HardState {
            term: Term(term),
            vote: Some(ReplicaId(term % 3 + 1)),
        }),
        cut_from: cut.map(Index),
        append: append.into(),
        trim_to: None,
        must_sync: true,
    }
}

/// A write that votes in `term`, then appends entries.
fn vote_and_append(term: u64, entries: Vec<Entry>) -> Write {
    write(Some(term), None, entries)
}

/// A write that only votes in `term`.
fn vote_in(term: u64) -> Write {
    vote_and_append(term, Vec::new())
}

/// A write that changes nothing.
fn empty_write() -> Write {
    write(None, None, Vec::new())
}

/// A deterministic sequence of valid writes, with occasional truncations and term changes.
fn script(count: u64) -> Vec<Write> {
    let mut last = 0;
    let mut term = 1;
    let mut writes = vec![vote_in(1)];
    for step in 1..count {
        // Every seventh step, a new leader truncates the last two entries.
        let cut = (step % 7 == 5 && last > 2).then(|| last - 1);
        if cut.is_some() {
            last -= 2;
            term += 1;
        }
        // Each write appends between zero and three entries.
        let append: Vec<Entry> = (1..=step % 4)
            .map(|offset| entry(term, last + offset, &format!("value {step}.{offset}")))
            .collect();
        last += append.len() as u64;
        let new_term = cut.is_some().then_some(term);
        writes.push(write(new_term, cut, append));
    }
    writes
}

/// Applies a write to the expected state.
fn perform(state: &mut State, write: &Write) {
    let change = raftwerk_wire::record::Change {
        hard_state: write.hard_state,
        after: write.install.as_ref().map(|meta| meta.last),
        cut_from: write.cut_from,
        append: write.append.to_vec(),
    };
    assert!(state.replay(change), "the script must be valid");
}

/// The state after each prefix of the writes. Element `n` is the state after `n` writes.
fn states_after_each(writes: &[Write]) -> Vec<State> {
    let mut state = State::default();
    let mut expected_states = vec![state.clone()];
    for write in writes {
        perform(&mut state, write);
        expected_states.push(state.clone());
    }
    expected_states
}

/// The recovered state of `main`.
#[derive(Debug, PartialEq)]
struct Recovered {
    state: State,
    torn: Option<TornTail>,
}

fn open(files: &MemFiles, sizes: Sizes) -> Result<(Wal<MemFiles>, Recovered), WalError> {
    let (wal, torn) = Wal::open(files.clone(), OWNER, sizes)?;
    let state = wal.group(MAIN).clone();
    Ok((wal, Recovered { state, torn }))
}

/// Appends writes of `main`.
fn append<F: Files>(wal: &mut Wal<F>, writes: &[Write]) -> Result<(), WalError> {
    let writes: Vec<_> = writes.iter().map(|write| (MAIN, write.clone())).collect();
    wal.append(&writes)
}

#[test]
fn writes_survive_reopening() {
    for sizes in [SMALL, ONE_FILE, Sizes::default()] {
        let writes = script(60);
        let files = MemFiles::default();
        let (mut wal, found) = open(&files, sizes).unwrap();
        assert_eq!(
            found,
            Recovered {
                state: State::default(),
                torn: None
            }
        );
        let mut written = Vec::new();
        for batch in writes.chunks(3) {
            append(&mut wal, batch).unwrap();
            written.extend_from_slice(batch);
            drop(wal);
            let (reopened, found) = open(&files, sizes).unwrap();
            assert_eq!(found.torn, None);
            assert_eq!(Some(&found.state), states_after_each(&written).last());
            wal = reopened;
        }
        let names = files.names().unwrap();
        // Only tiny segments make the writes spill over into many files.
        assert_eq!(names.len() > 3, sizes.segment == SMALL.segment, "{names:?}");
    }
}

#[test]
fn large_write_is_split_into_records() {
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, Sizes::default()).unwrap();
    let text = "x".repeat(900_000);
    let mut entries: Vec<Entry> = (1..=6).map(|offset| entry(1, offset, &text)).collect();
    entries.push(Entry {
        id: LogId::new(1, 7),
        body: EntryBody::Command(vec![1; 2 << 20].into()),
    });
    append(&mut wal, &[vote_and_append(1, entries.clone())]).unwrap();
    let (_, found) = open(&files, Sizes::default()).unwrap();
    assert_eq!(found.state.entries, entries);
}

fn log_files(files: &MemFiles) -> Vec<String> {
    let names = files.names().unwrap().into_iter();
    names.filter(|name| name.starts_with("log-")).collect()
}

/// The offset and header of each record in a segment.
fn records(bytes: &[u8]) -> Vec<(usize, Header)> {
    let mut offset = 0;
    let mut found = Vec::new();
    while let Some(header) = bytes.get(offset..).and_then(Header::read) {
        found.push((offset, header));
        offset += header.record_bytes();
    }
    found
}

/// The name of the segment in a single-segment WAL.
fn only_file(files: &MemFiles) -> String {
    let mut names = files.names().unwrap().into_iter();
    names.find(|name| name != WATERMARK).unwrap()
}

/// Truncates an unacknowledged last write at every byte, with and without preallocated zeros after
/// it.
#[test]
fn torn_last_record_is_truncated() {
    let writes = script(12);
    let expected_states = states_after_each(&writes);
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, ONE_FILE).unwrap();
    let (last, rest) = writes.split_last().unwrap();
    append(&mut wal, rest).unwrap();
    let watermark = files.bytes(WATERMARK);
    let name = only_file(&files);
    let length_before_write = files.bytes(&name).len();
    append(&mut wal, std::slice::from_ref(last)).unwrap();
    let complete = files.bytes(&name);
    let (seal_offset, _) = records(&complete).pop().unwrap();
    for length in length_before_write..complete.len() {
        for zero_filled in [false, true] {
            let mut bytes = complete[..length].to_vec();
            if zero_filled {
                bytes.resize(complete.len() + 64, 0);
            }
            files.set_bytes(&name, bytes);
            files.set_bytes(WATERMARK, watermark.clone());
            let (_, found) = open(&files, ONE_FILE).expect("a torn write should be recoverable");
            // The seal is the record that follows the write and ends its batch. If the file ends
            // before the seal, the write is incomplete. If it ends within the seal, the write is
            // complete.
            let max_padding = 8;
            if length < seal_offset - max_padding {
                assert_eq!(found.state, expected_states[rest.len()], "length {length}");
                assert_eq!(
                    found.torn.is_some(),
                    length > length_before_write,
                    "length {length}"
                );
            } else if length >= seal_offset {
                assert_eq!(
                    found.state,
                    expected_states[writes.len()],
                    "length {length}"
                );
            } else {
                // Only the record's alignment padding may be missing, so either outcome is valid.
                assert!(expected_states[rest.len()..].contains(&found.state));
            }
            let (_, reopened) = open(&files, ONE_FILE).expect("the truncation should be durable");
            assert_eq!((reopened.state, reopened.torn), (found.state, None));
        }
    }
}

/// A truncated record that the watermark covers was acknowledged, so it is corrupt rather than
/// torn.
#[test]
fn acknowledged_last_record_is_not_truncated() {
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, ONE_FILE).unwrap();
    append(&mut wal, &script(12)).unwrap();
    let name = only_file(&files);
    let complete = files.bytes(&name);
    let (seal_offset, _) = records(&complete).pop().unwrap();
    // Stop before the last eight bytes of the record, which may be only alignment padding.
    for length in 0..seal_offset - 8 {
        files.set_bytes(&name, complete[..length].to_vec());
        let error = open(&files, ONE_FILE).err().expect("recovery should fail");
        assert_matches!(
            error,
            WalError::Unrecoverable { .. },
            "length {length}: {error}"
        );
        assert_eq!(
            files.bytes(&name),
            complete[..length],
            "the segment must be unchanged"
        );
    }
    files.remove(&name).unwrap();
    assert!(matches!(
        open(&files, ONE_FILE),
        Err(WalError::Unrecoverable { .. })
    ));
}

/// Flips one bit in each byte in turn, and also erases the watermark. Recovery may then mistake the
/// corruption for a torn write, but must never return data that was not written.
#[test]
fn corruption_never_yields_wrong_data() {
    for sizes in [SMALL, ONE_FILE] {
        let writes = script(14);
        let files = MemFiles::default();
        let (mut wal, _) = open(&files, sizes).unwrap();
        for batch in writes.chunks(2) {
            append(&mut wal, batch).unwrap();
        }
        let expected_states = states_after_each(&writes);
        let mut reported_losses = 0;
        let mut bytes = 0;
        for name in log_files(&files) {
            let original = files.bytes(&name);
            for offset in 0..original.len() {
                bytes += 1;
                let copy = files.duplicate();
                let mut corrupt = original.clone();
                corrupt[offset] ^= 1 << (offset % 8);
                copy.set_bytes(&name, corrupt);
                copy.set_bytes(WATERMARK, Vec::new());
                match open(&copy, sizes) {
                    Ok((_, found)) if found.state.suspicion.is_some() => {
                        corruption::assert_loss_reported(&found, &expected_states);
                        reported_losses += 1;
                    }
                    Ok((_, found)) => {
                        assert!(expected_states.contains(&found.state), "{name} at {offset}")
                    }
                    Err(WalError::Unrecoverable { .. }) => {}
                    Err(other) => panic!("{name} at {offset}: {other}"),
                }
            }
        }
        // Corruption in any record body before the last batch is reported as lost entries. Check
        // that this happened for more than an eighth of the bytes.
        assert!(reported_losses * 8 > bytes, "{reported_losses} of {bytes}");
    }
}

/// Appends writes in batches until a call fails. Returns how many were acknowledged.
fn append_in_batches(files: &MemFiles, sizes: Sizes, writes: &[Write], batch_size: usize) -> usize {
    let Ok((mut wal, _)) = open(files, sizes) else {
        return 0;
    };
    let mut acknowledged = 0;
    for batch in writes.chunks(batch_size) {
        if append(&mut wal, batch).is_err() {
            assert_matches!(
                append(&mut wal, batch),
                Err(WalError::Closed),
                "a failed WAL must stay closed"
            );
            break;
        }
        acknowledged += batch.len();
    }
    acknowledged
}

/// The number of writes per batch in [`for_each_fault`].
const FAULT_BATCH_SIZE: usize = 3;

/// Appends `writes` in batches, failing each file operation in turn and then crashing in each
/// mode. `check` receives a description of the case, the number of acknowledged writes, the
/// surviving files and the recovered WAL.
fn for_each_fault(
    writes: &[Write],
    mut check: impl FnMut(&str, usize, &MemFiles, (Wal<MemFiles>, Recovered)),
) {
    let fault_free = MemFiles::default();
    assert_eq!(
        append_in_batches(&fault_free, SMALL, writes, FAULT_BATCH_SIZE),
        writes.len()
    );
    for call in 0..fault_free.calls() {
        for mode in [
            Crash::Process,
            Crash::Lose,
            Crash::Tear(call),
            Crash::Tear(call + 1_000),
        ] {
            let files = MemFiles::default();
            files.fail_after(call);
            let acknowledged = append_in_batches(&files, SMALL, writes, FAULT_BATCH_SIZE);
            let case = format!("call {call}, {mode:?}");
            let after = files.crash(mode);
            let opened = open(&after, SMALL).unwrap_or_else(|error| panic!("{case}: {error}"));
            check(&case, acknowledged, &after, opened);
        }
    }
}

#[test]
fn acknowledged_writes_survive_any_io_error() {
    let writes = script(30);
    let expected_states = states_after_each(&writes);
    for_each_fault(&writes, |case, acknowledged, _, (_, found)| {
        // Any prefix of the failed batch may have survived too.
        let attempted = (acknowledged + FAULT_BATCH_SIZE).min(writes.len());
        let possible_states = &expected_states[acknowledged..=attempted];
        assert!(
            possible_states.contains(&found.state),
            "{case}, {acknowledged}"
        );
    });
}

proptest! {
    /// Cuts the power twice at random operations, tearing unsynced data. Recovery must return a
    /// prefix of the writes that includes every acknowledged one.
    #[test]
    fn acknowledged_writes_survive_power_loss(batch_size in 1usize..5, first_failure in 0u64..120, second_failure in 0u64..60, seed: u64) {
        let writes = script(30);
        let expected_states = states_after_each(&writes);
        // The number of writes that a recovered state includes.
        let count_writes = |found: &Recovered| {
            let count = expected_states.iter().rposition(|state| *state == found.state);
            count.expect("the state should match a prefix of the writes")
        };
        let files = MemFiles::default();
        files.fail_after(first_failure);
        let acknowledged = append_in_batches(&files, SMALL, &writes, batch_size);
        let files = files.crash(Crash::Tear(seed));
        // The second crash may hit recovery itself.
        files.fail_after(second_failure);
        if let Ok((mut wal, found)) = open(&files, SMALL) {
            let recovered_writes = count_writes(&found);
            prop_assert!(recovered_writes >= acknowledged);
            let more = writes[recovered_writes..].iter().take(3).cloned().collect::<Vec<_>>();
            let is_acknowledged = append(&mut wal, &more).is_ok();
            let files = files.crash(Crash::Tear(!seed));
            let (_, found) = open(&files, SMALL).expect("a torn write should be recoverable");
            let at_least = if is_acknowledged { recovered_writes + more.len() } else { recovered_writes };
            let recovered_writes = count_writes(&found);
            prop_assert!(recovered_writes >= at_least, "{recovered_writes} < {at_least}");
        } else {
            let files = files.crash(Crash::Tear(!seed));
            let (_, found) = open(&files, SMALL).expect("a torn write should be recoverable");
            let recovered_writes = count_writes(&found);
            prop_assert!(recovered_writes >= acknowledged);
        }
    }
}

#[test]
fn wal_of_another_node_is_rejected() {
    let files = MemFiles::default();
    drop(open(&files, SMALL).unwrap());
    let other = FileIdentity {
        node: NodeId(2),
        ..OWNER
    };
    let error = Wal::open(files, other, SMALL)
        .err()
        .expect("opening should fail");
    assert_matches!(
        error, WalError::Foreign { found } if found == OWNER,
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
mod salvage;
mod trim;

#[test]
fn disk_full_error_gives_advice() {
    let full = |kind: std::io::ErrorKind| WalError::Io {
        what: "writing the log file x".to_string(),
        source: kind.into(),
    };
    let message = full(std::io::ErrorKind::StorageFull).to_string();
    assert!(
        message.contains("writing the log file x") && message.contains("free disk space"),
        "{message}"
    );
    let other = full(std::io::ErrorKind::Other).to_string();
    assert!(!other.contains("free disk space"), "{other}");
}

/// An fsync that fails with `ENOSPC` may have lost data, so it must not be retried like a write.
#[test]
fn d2_failed_sync_does_not_count_as_disk_full() {
    let what = "syncing the log file x";
    let kind = std::io::ErrorKind::StorageFull;
    let written = super::io_error(what)(kind.into());
    let synced = super::sync_error(what)(kind.into());
    assert!(written.is_full() && !synced.is_full());
    assert!(synced.to_string().contains("free disk space"), "{synced}");
}
