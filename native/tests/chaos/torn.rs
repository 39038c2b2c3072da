//! Simulates a torn final WAL write, as after a power loss (thesis 3.8).

use crate::common::Cluster;
use raftwerk_core::rng::Rng;
use raftwerk_wire::record::Header;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// Restarts a killed node, and checks that it reports a torn tail if and only if its WAL has one.
pub async fn restart(cluster: &mut Cluster, id: u64, tear_first: bool, random: &mut Rng) {
    let log = newest_log(&cluster.data(id).join("log"));
    if tear_first {
        tear(&log, random);
    }
    let expected = is_torn(&log);
    cluster.restart(id);
    let recovery = cluster.disk_status(id).await;
    assert_eq!(
        recovery.contains("torn tail"),
        expected,
        "node {id}: {recovery}"
    );
    assert!(expected || recovery == "clean", "node {id}: {recovery}");
}

fn newest_log(dir: &Path) -> PathBuf {
    let names = std::fs::read_dir(dir).unwrap();
    let names = names.map(|entry| entry.unwrap().path());
    let logs = names.filter(|path| path.extension().is_some_and(|end| end == "rwl"));
    logs.max().unwrap()
}

/// The offset just past the last complete record in a WAL file.
fn end_of_records(bytes: &[u8]) -> usize {
    let mut offset = 0;
    while let Some(header) = bytes.get(offset..).and_then(Header::read) {
        if header.body(&bytes[offset..]).is_none() {
            break;
        }
        offset += header.record_bytes();
    }
    offset
}

/// Whether the file has no complete record, or has nonzero bytes after the last one.
fn is_torn(log: &Path) -> bool {
    let bytes = std::fs::read(log).unwrap();
    let end = end_of_records(&bytes).min(bytes.len());
    end == 0 || bytes[end..].iter().any(|byte| *byte != 0)
}

/// Appends a partial record, as a power loss during a write would.
fn tear(log: &Path, random: &mut Rng) {
    let bytes = std::fs::read(log).unwrap();
    let end = end_of_records(&bytes);
    // Every byte is nonzero, because zeros would look like the file's preallocated space.
    let junk: Vec<u8> = (0..=random.below(200)).map(|n| n as u8 | 1).collect();
    let file = std::fs::OpenOptions::new().write(true).open(log).unwrap();
    file.write_all_at(&junk, end as u64).unwrap();
}
