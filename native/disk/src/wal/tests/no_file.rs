//! Running out of file descriptors must not be treated as a disk failure.

use super::*;
use raftwerk_core::SnapshotMeta;

#[test]
fn wal_continues_in_old_segment_without_descriptors() {
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, SMALL).unwrap();
    let writes = script(60);
    let (while_exhausted, afterwards) = writes.split_at(30);
    files.exhaust_descriptors(u32::MAX);
    for write in while_exhausted {
        append(&mut wal, std::slice::from_ref(write)).unwrap();
    }
    let segments = |files: &MemFiles| files.names().unwrap().len();
    let before = segments(&files);
    files.exhaust_descriptors(0);
    for write in afterwards {
        append(&mut wal, std::slice::from_ref(write)).unwrap();
    }
    assert!(
        segments(&files) > before,
        "new segments should be created again"
    );
    let (_, found) = open(&files.crash(Crash::Lose), SMALL).unwrap();
    assert_eq!(found.state, *states_after_each(&writes).last().unwrap());
}

#[test]
fn snapshot_installs_without_new_segment() {
    let files = MemFiles::default();
    let (mut wal, _) = open(&files, SMALL).unwrap();
    let meta = SnapshotMeta {
        last: LogId::new(1, 40),
        ..SnapshotMeta::default()
    };
    let install = Write {
        install: Some(meta.into()),
        ..vote_in(1)
    };
    // An installation normally starts a new segment, but here the file cannot be created.
    let failing_creates = 2;
    files.exhaust_descriptors(failing_creates);
    append(&mut wal, &[install]).unwrap();
    let (_, found) = open(&files.crash(Crash::Lose), SMALL).unwrap();
    assert_eq!(found.state.base, Index(40));
}
