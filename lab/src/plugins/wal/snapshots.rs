//! Writes and removes a replica's snapshot files, as the server's snapshot threads do.

use raftwerk_core::{LogId, SnapshotMeta};
use raftwerk_disk::snapshots::folder::{Folder, staged};
use raftwerk_disk::wal::LogFile;
use raftwerk_disk::wal::faulty::MemFiles;
use raftwerk_sim::SnapshotFiles;
use raftwerk_wire::snapshot::sign;
use std::io;

/// Identifies the snapshots that it has written by their last entries.
pub struct SnapshotWriter {
    pub folder: Folder<MemFiles>,
    own: Option<LogId>,
    current: Option<LogId>,
    staged: Vec<LogId>,
}

impl SnapshotWriter {
    pub fn new(folder: Folder<MemFiles>) -> SnapshotWriter {
        SnapshotWriter {
            folder,
            own: None,
            current: None,
            staged: Vec::new(),
        }
    }

    /// Makes the directory match the simulated replica.
    pub fn follow(&mut self, wanted: &SnapshotFiles) -> io::Result<()> {
        if let Some((meta, state)) = wanted.own.filter(|(meta, _)| Some(meta.last) != self.own) {
            self.own = Some(meta.last);
            self.folder.write(&signed(meta, state), state)?;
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
        let is_unwanted = |last: &mut LogId| wanted.received.iter().all(|it| it.0.last != *last);
        for last in self.staged.extract_if(.., is_unwanted) {
            self.folder.remove(&staged(last))?;
        }
        if let Some(last) = wanted.in_force.filter(|last| Some(*last) != self.current) {
            self.current = Some(last);
            self.folder.remove_older(last)?;
        }
        Ok(())
    }
}

/// The simulator uses a different hash, but a file needs the server's.
fn signed(meta: &SnapshotMeta, state: &[u8]) -> SnapshotMeta {
    let mut meta = meta.clone();
    sign(&mut meta, state);
    meta
}
