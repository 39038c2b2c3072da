//! Logs whose last write was torn, as by a loss of power (thesis 3.8; traps D1, D2, D3).

use crate::common::Cluster;
use raftwerk_core::rng::Rng;
use raftwerk_wire::record::Header;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// Starts a node that was killed. It must report a torn tail exactly if its log has one.
pub async fn restart(cluster: &mut Cluster, id: u64, tear_first: bool, random: &mut Rng) {
    let log = newest_log(&cluster.data(id).join("log"));
    if tear_first {
        tear(&log, random);
    }
    let expected = is_torn(&log);
    cluster.restart(id);
    let said = cluster.disk_status(id).await;
    assert_eq!(said.contains("torn tail"), expected, "node {id}: {said}");
    assert!(expected || said == "clean", "node {id}: {said}");
}

fn newest_log(folder: &Path) -> PathBuf {
    let names = std::fs::read_dir(folder).unwrap();
    let names = names.map(|entry| entry.unwrap().path());
    let logs = names.filter(|path| path.extension().is_some_and(|end| end == "rwl"));
    logs.max().unwrap()
}

/// Where the last whole record of a log file ends.
fn end_of_records(bytes: &[u8]) -> usize {
    let mut at = 0;
    while let Some(header) = bytes.get(at..).and_then(Header::read) {
        if header.body(&bytes[at..]).is_none() {
            break;
        }
        at += header.record_bytes();
    }
    at
}

/// Whether anything but zeros follows the last whole record, or there is none in the last file.
fn is_torn(log: &Path) -> bool {
    let bytes = std::fs::read(log).unwrap();
    let end = end_of_records(&bytes).min(bytes.len());
    end == 0 || bytes[end..].iter().any(|byte| *byte != 0)
}

/// Leaves what a power cut in the middle of a write leaves: some of the bytes of a next record.
fn tear(log: &Path, random: &mut Rng) {
    let bytes = std::fs::read(log).unwrap();
    let end = end_of_records(&bytes);
    let junk: Vec<u8> = (0..=random.below(200)).map(|n| n as u8 | 1).collect();
    let file = std::fs::OpenOptions::new().write(true).open(log).unwrap();
    file.write_all_at(&junk, end as u64).unwrap();
}
