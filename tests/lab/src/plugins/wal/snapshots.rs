//! Writes and removes a replica's snapshot files, as the server's snapshot threads do.

use raftwerk_core::{LogId, SnapshotMeta};
use raftwerk_disk::snapshots::directory::{SnapshotDir, staged_name};
use raftwerk_disk::wal::LogFile;
use raftwerk_disk::wal::faulty::MemFiles;
use raftwerk_sim::SnapshotFiles;
use raftwerk_wire::snapshot::set_length_and_hash;
use std::io;

/// Mirrors a simulated replica's snapshots to files. Each snapshot is identified by its last entry.
pub struct SnapshotWriter {
    pub dir: SnapshotDir<MemFiles>,
    /// The latest snapshot that the replica took itself.
    local: Option<LogId>,
    /// The snapshot that the replica currently uses.
    current: Option<LogId>,
    /// Snapshots that were received from the leader, but not installed yet.
    staged: Vec<LogId>,
}

impl SnapshotWriter {
    /// `current` is the snapshot that the replica has loaded from the directory.
    pub fn new(dir: SnapshotDir<MemFiles>, current: Option<LogId>) -> SnapshotWriter {
        SnapshotWriter {
            dir,
            local: None,
            current,
            staged: Vec::new(),
        }
    }

    /// Makes the directory match the simulated replica.
    pub fn follow(&mut self, wanted: &SnapshotFiles) -> io::Result<()> {
        let newly_active = wanted
            .active
            .filter(|(meta, _)| Some(meta.last) != self.current);
        // Write the files of the snapshots that the replica has taken itself. One may be in
        // progress (`wanted.local`). Another may have been started and completed since the last
        // call: it is then the new active snapshot, and is not among those received from a leader.
        let completed = newly_active.filter(|(meta, _)| !self.staged.contains(&meta.last));
        for (meta, state) in completed.into_iter().chain(wanted.local) {
            let is_written = self.local == Some(meta.last);
            self.local = Some(meta.last);
            if !is_written {
                self.dir.write(&with_checksum(meta, state), state)?;
            }
        }
        // A snapshot from the leader waits under a temporary name (is staged) until it is installed.
        // Stage the new ones, and then remove those that the replica has discarded.
        for (meta, state) in &wanted.received {
            if !self.staged.contains(&meta.last) {
                self.staged.push(meta.last);
                let (mut file, start) = self.dir.create_incoming(&with_checksum(meta, state))?;
                file.write_at(start, state)?;
                file.sync()?;
                self.dir.stage(meta.last, None)?;
            }
        }
        let is_unwanted =
            |last: &mut LogId| wanted.received.iter().all(|(meta, _)| meta.last != *last);
        for last in self.staged.extract_if(.., is_unwanted) {
            self.dir.remove(&staged_name(last))?;
        }
        if let Some((meta, _)) = newly_active {
            self.current = Some(meta.last);
            self.dir.remove_older(meta.last)?;
        }
        Ok(())
    }
}

/// Recomputes the checksum, because the simulator uses a different hash than the file format.
fn with_checksum(meta: &SnapshotMeta, state: &[u8]) -> SnapshotMeta {
    let mut meta = meta.clone();
    set_length_and_hash(&mut meta, state);
    meta
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::ClusterId;

    #[test]
    fn already_complete_snapshot_gets_a_file() {
        let mut writer =
            SnapshotWriter::new(SnapshotDir::new(MemFiles::default(), ClusterId(1)), None);
        let meta = SnapshotMeta {
            last: LogId::new(1, 5),
            ..SnapshotMeta::default()
        };
        let wanted = SnapshotFiles {
            active: Some((&meta, b"state")),
            local: None,
            received: Vec::new(),
        };
        writer.follow(&wanted).unwrap();
        assert_eq!(writer.dir.active().unwrap(), [meta.last]);
    }
}
