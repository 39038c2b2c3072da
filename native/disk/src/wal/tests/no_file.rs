//! A process with too many open files does not have a broken disk.

use super::*;
use raftwerk_core::SnapshotMeta;

#[test]
fn without_a_file_for_the_next_segment_the_log_goes_on_in_the_old_one() {
    let files = MemFiles::default();
    let (mut wal, _) = Wal::open(files.clone(), OPENING, SMALL).expect("a new log");
    let writes = script(60);
    let (without, with) = writes.split_at(30);
    files.lack_files(u32::MAX);
    for write in without {
        wal.append(std::slice::from_ref(write))
            .expect("the disk is fine");
    }
    let segments = |files: &MemFiles| files.names().expect("names").len();
    let before = segments(&files);
    files.lack_files(0);
    for write in with {
        wal.append(std::slice::from_ref(write))
            .expect("the disk is fine");
    }
    assert!(segments(&files) > before, "new files are begun again");
    let (_, found) = Wal::open(files.crash(Crash::Lose), OPENING, SMALL).expect("a good log");
    assert_eq!(found.state, *states(&writes).last().expect("states"));
}

#[test]
fn an_installed_snapshot_waits_for_a_file() {
    let files = MemFiles::default();
    let (mut wal, _) = Wal::open(files.clone(), OPENING, SMALL).expect("a new log");
    let meta = SnapshotMeta {
        last: LogId::new(1, 40),
        ..SnapshotMeta::default()
    };
    let install = Write {
        install: Some(meta.into()),
        ..write(Some(1), None, Vec::new())
    };
    files.lack_files(2);
    wal.append(&[install]).expect("the disk is fine");
    let (_, found) = Wal::open(files.crash(Crash::Lose), OPENING, SMALL).expect("a good log");
    assert_eq!(found.state.base, Index(40));
}
