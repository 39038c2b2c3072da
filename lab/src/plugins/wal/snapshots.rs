//! Writes and removes a replica's snapshot files, as the server's snapshot threads do.

use raftwerk_core::{LogId, SnapshotMeta};
use raftwerk_disk::snapshots::folder::{Folder, staged};
use raftwerk_disk::wal::LogFile;
use raftwerk_disk::wal::faulty::MemFiles;
use raftwerk_sim::SnapshotFiles;
use raftwerk_wire::snapshot::sign;
use std::io;

/// Mirrors a simulated replica's snapshots to files. Each snapshot is identified by its last entry.
pub struct SnapshotWriter {
    pub folder: Folder<MemFiles>,
    /// The latest snapshot that the replica took itself.
    local: Option<LogId>,
    /// The snapshot that the replica currently uses.
    current: Option<LogId>,
    /// Snapshots that were received from the leader, but not installed yet.
    staged: Vec<LogId>,
}

impl SnapshotWriter {
    /// `current` is the snapshot that the replica has loaded from the directory.
    pub fn new(folder: Folder<MemFiles>, current: Option<LogId>) -> SnapshotWriter {
        SnapshotWriter {
            folder,
            local: None,
            current,
            staged: Vec::new(),
        }
    }

    /// Makes the directory match the simulated replica.
    pub fn follow(&mut self, wanted: &SnapshotFiles) -> io::Result<()> {
        let newer = wanted
            .in_force
            .filter(|(meta, _)| Some(meta.last) != self.current);
        // A snapshot that starts between two events may be complete when it is first seen here.
        let completed = newer.filter(|(meta, _)| !self.staged.contains(&meta.last));
        for (meta, state) in completed.into_iter().chain(wanted.own) {
            if self.local.replace(meta.last) != Some(meta.last) {
                self.folder.write(&signed(meta, state), state)?;
            }
        }
        for (meta, state) in &wanted.received {
            if !self.staged.contains(&meta.last) {
                self.staged.push(meta.last);
                let (mut file, start) = self.folder.begin(&signed(meta, state))?;
                file.write_at(start, state)?;
                file.sync()?;
                self.folder.stage(meta.last)?;
            }
        }
        let is_unwanted =
            |last: &mut LogId| wanted.received.iter().all(|(meta, _)| meta.last != *last);
        for last in self.staged.extract_if(.., is_unwanted) {
            self.folder.remove(&staged(last))?;
        }
        if let Some((meta, _)) = newer {
            self.current = Some(meta.last);
            self.folder.remove_older(meta.last)?;
        }
        Ok(())
    }
}

/// Recomputes the checksum, because the simulator uses a different hash than the file format.
fn signed(meta: &SnapshotMeta, state: &[u8]) -> SnapshotMeta {
    let mut meta = meta.clone();
    sign(&mut meta, state);
    meta
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::ClusterId;

    #[test]
    fn already_complete_snapshot_gets_a_file() {
        let mut writer = SnapshotWriter::new(Folder::new(MemFiles::default(), ClusterId(1)), None);
        let meta = SnapshotMeta {
            last: LogId::new(1, 5),
            ..SnapshotMeta::default()
        };
        let wanted = SnapshotFiles {
            in_force: Some((&meta, b"state")),
            own: None,
            received: Vec::new(),
        };
        writer.follow(&wanted).unwrap();
        assert_eq!(writer.folder.in_force().unwrap(), [meta.last]);
    }
}
