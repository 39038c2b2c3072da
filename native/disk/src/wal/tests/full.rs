//! On a full disk, the WAL continues with its reserve until that is used up too.

use super::*;
use crate::wal::RESERVE;
use std::assert_matches;

const RESERVE_SIZE: u64 = 4_000;

/// A log with a reserve, on a disk with this much space left.
fn nearly_full_wal(sizes: Sizes, free_bytes: u64) -> (MemFiles, Wal<MemFiles>) {
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, sizes).unwrap();
    files.set_space(Some(files.used() + 2 * RESERVE_SIZE));
    wal.ensure_reserve(RESERVE_SIZE);
    assert!(!wal.is_low_on_space());
    files.set_space(Some(files.used() + free_bytes));
    (files, wal)
}

/// Appends until a write fails. Returns the number of acknowledged writes, and how many of them
/// were made while low on space.
fn append_all(wal: &mut Wal<MemFiles>, writes: &[Write]) -> (usize, usize) {
    let mut acknowledged = 0;
    let mut while_low = 0;
    for write in writes {
        match append(wal, std::slice::from_ref(write)) {
            Ok(()) => acknowledged += 1,
            Err(_) => break,
        }
        while_low += usize::from(wal.is_low_on_space());
    }
    (acknowledged, while_low)
}

/// Writes continue after the disk fills up. Once the reserve is used up too, the WAL closes without
/// losing an acknowledged write.
#[test]
fn d7_full_disk_uses_reserve_then_closes_wal() {
    let writes = script(400);
    let expected_states = states_after_each(&writes);
    for sizes in [SMALL, ONE_FILE] {
        for free_bytes in [0, 1, 100, 999] {
            let (files, mut wal) = nearly_full_wal(sizes, free_bytes);
            let (acknowledged, while_low) = append_all(&mut wal, &writes);
            assert!(
                while_low > 10 && acknowledged < writes.len(),
                "{while_low} of {acknowledged}"
            );
            let is_freed = !files.names().unwrap().contains(&RESERVE.to_string());
            assert!(is_freed, "the reserve should have been freed");
            assert_matches!(append(&mut wal, &writes[..1]), Err(WalError::Closed));
            drop(wal);
            for mode in [Crash::Process, Crash::Lose, Crash::Tear(free_bytes + 7)] {
                let after = files.crash(mode);
                after.set_space(None);
                let (_, found) = open(&after, sizes).unwrap();
                // The failed write may have reached the disk too.
                let possible_states = [acknowledged, acknowledged + 1]
                    .map(|count| &expected_states[count.min(writes.len())]);
                assert!(possible_states.contains(&&found.state), "{mode:?}");
            }
        }
    }
}

/// Twice the reserve's size must be free before it is recreated.
#[test]
fn d7_reserve_is_restored_when_space_returns() {
    let writes = script(20);
    let (files, mut wal) = nearly_full_wal(ONE_FILE, 10);
    let (acknowledged, _) = append_all(&mut wal, &writes[..6]);
    assert!(acknowledged == 6 && wal.is_low_on_space());
    wal.ensure_reserve(RESERVE_SIZE);
    assert!(wal.is_low_on_space(), "still no space");
    files.set_space(Some(files.used() + 2 * RESERVE_SIZE - 1));
    wal.ensure_reserve(RESERVE_SIZE);
    assert!(wal.is_low_on_space());
    files.set_space(Some(files.used() + 2 * RESERVE_SIZE));
    wal.ensure_reserve(RESERVE_SIZE);
    assert!(!wal.is_low_on_space());
    assert_eq!(files.bytes(RESERVE).len() as u64, RESERVE_SIZE);
    // An incomplete reserve file is recreated.
    files.set_bytes(RESERVE, vec![1; 7]);
    wal.ensure_reserve(RESERVE_SIZE);
    assert_eq!(files.bytes(RESERVE).len() as u64, RESERVE_SIZE);
    append(&mut wal, &writes[6..]).unwrap();
    drop(wal);
    let (_, found) = open(&files, ONE_FILE).unwrap();
    assert_eq!(Some(&found.state), states_after_each(&writes).last());
    // With a size of 0 there is no reserve.
    let (mut wal, _) = open(&files, ONE_FILE).unwrap();
    wal.ensure_reserve(0);
    let names = files.names().unwrap();
    assert!(!wal.is_low_on_space() && !names.contains(&RESERVE.to_string()));
}

/// Fails each operation of the write that frees the reserve, then crashes. Acknowledged writes
/// survive.
#[test]
fn d7_using_reserve_is_crash_safe() {
    let writes = script(9);
    let expected_states = states_after_each(&writes);
    let (last, rest) = writes.split_last().unwrap();
    for sizes in [SMALL, ONE_FILE] {
        for call in 0..10 {
            for mode in [Crash::Process, Crash::Lose, Crash::Tear(call)] {
                let (files, mut wal) = nearly_full_wal(sizes, 100_000);
                append(&mut wal, rest).unwrap();
                // Fill the disk, so that the last write needs the reserve.
                files.set_space(Some(files.used()));
                files.fail_after(call);
                let acknowledged = append(&mut wal, std::slice::from_ref(last)).is_ok();
                drop(wal);
                let after = files.crash(mode);
                after.set_space(None);
                let (_, found) = open(&after, sizes).unwrap();
                let has_last_write = Some(&found.state) == expected_states.last();
                let lacks_last_write = found.state == expected_states[rest.len()];
                assert!(
                    has_last_write || (lacks_last_write && !acknowledged),
                    "call {call}, {mode:?}"
                );
            }
        }
    }
}

/// A failed fsync closes the WAL, because it is unknown which data was lost.
#[test]
fn d2_failed_sync_is_not_retried_with_reserve() {
    let (files, mut wal) = nearly_full_wal(ONE_FILE, 100_000);
    // The first operation of an append is the write, and the second is the fsync.
    files.fail_after(1);
    assert!(append(&mut wal, &script(3)).is_err());
    assert!(files.names().unwrap().contains(&RESERVE.to_string()));
    assert_matches!(append(&mut wal, &script(1)), Err(WalError::Closed));
}
