//! A process with too many open files does not have a broken disk.

use super::*;
use raftwerk_core::SnapshotMeta;

#[test]
fn without_a_file_for_the_next_segment_the_log_goes_on_in_the_old_one() {
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, SMALL).expect("a new log");
    let writes = script(60);
    let (without, with) = writes.split_at(30);
    files.lack_files(u32::MAX);
    for write in without {
        append(&mut wal, std::slice::from_ref(write)).expect("the disk is fine");
    }
    let segments = |files: &MemFiles| files.names().expect("names").len();
    let before = segments(&files);
    files.lack_files(0);
    for write in with {
        append(&mut wal, std::slice::from_ref(write)).expect("the disk is fine");
    }
    assert!(segments(&files) > before, "new files are begun again");
    let (_, found) = open(&files.crash(Crash::Lose), SMALL).expect("a good log");
    assert_eq!(found.state, *states(&writes).last().expect("states"));
}

#[test]
fn a_snapshot_is_installed_without_a_new_file() {
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, SMALL).expect("a new log");
    let meta = SnapshotMeta {
        last: LogId::new(1, 40),
        ..SnapshotMeta::default()
    };
    let install = Write {
        install: Some(meta.into()),
        ..write(Some(1), None, Vec::new())
    };
    files.lack_files(2);
    append(&mut wal, &[install]).expect("the disk is fine");
    let (_, found) = open(&files.crash(Crash::Lose), SMALL).expect("a good log");
    assert_eq!(found.state.base, Index(40));
}
