//! Storage in one file of JSON lines: a checkpoint, followed by the writes since then.
//!
//! A snapshot replaces the whole file with a new checkpoint, which makes it atomic and drops old
//! records. Production storage would also checksum each record and lock the file.

use crate::Result;
use crate::network::write_line;
use crate::node::Counter;
use raftwerk_core::{Durable, NodeId, SnapshotMeta, Write};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

#[derive(Default, Serialize, Deserialize)]
struct Checkpoint {
    durable: Durable,
    /// The state machine as of `durable.snapshot`.
    snapshot: Counter,
}

pub struct Storage {
    path: PathBuf,
    /// The contents of the file, with all writes applied.
    current: Checkpoint,
    /// Snapshots received from a leader that Raft has not installed or discarded yet.
    staged: HashMap<SnapshotMeta, Counter>,
}

impl Storage {
    /// Loads a node's file. A node without one starts empty and waits to be added to the cluster.
    pub fn open(dir: &Path, id: NodeId) -> Result<Storage> {
        let path = dir.join(format!("{}.log", id.0));
        let mut current = Checkpoint::default();
        if path.try_exists()? {
            let text = fs::read_to_string(&path)?;
            // A crash can leave an unterminated last line. It was never reported as persisted.
            let mut lines = text
                .split_inclusive('\n')
                .filter(|line| line.ends_with('\n'));
            current = serde_json::from_str(lines.next().ok_or("the checkpoint is missing")?)?;
            for line in lines {
                current.durable.perform(&serde_json::from_str(line)?);
            }
        }
        let storage = Storage {
            path,
            current,
            staged: HashMap::new(),
        };
        // Removes an unterminated line, and syncs writes that a killed process had not synced yet.
        storage.checkpoint()?;
        Ok(storage)
    }

    pub fn durable(&self) -> &Durable {
        &self.current.durable
    }

    pub fn snapshot(&self) -> &Counter {
        &self.current.snapshot
    }

    pub fn bootstrap(&mut self, durable: Durable) -> Result<()> {
        self.current.durable = durable;
        self.checkpoint()
    }

    /// Returns once the write is durable.
    pub fn write(&mut self, write: &Write) -> Result<()> {
        self.current.durable.perform(write);
        if let Some(meta) = &write.install {
            self.current.snapshot = self.staged.remove(&**meta).ok_or("no staged snapshot")?;
            return self.checkpoint();
        }
        let mut file = File::options().append(true).open(&self.path)?;
        write_line(&mut file, write)?;
        Ok(file.sync_data()?)
    }

    /// Stores a snapshot of this node's own state machine.
    pub fn save_snapshot(&mut self, meta: SnapshotMeta, state: Counter) -> Result<()> {
        self.current.durable.snapshot = Some(meta);
        self.current.snapshot = state;
        self.checkpoint()
    }

    pub fn stage(&mut self, meta: &SnapshotMeta, state: Counter) {
        self.staged.insert(meta.clone(), state);
    }

    pub fn discard(&mut self, meta: &SnapshotMeta) {
        self.staged.remove(meta);
    }

    /// Replaces the file atomically.
    fn checkpoint(&self) -> Result<()> {
        let temporary = self.path.with_extension("tmp");
        let mut file = File::create(&temporary)?;
        write_line(&mut file, &self.current)?;
        file.sync_all()?;
        fs::rename(&temporary, &self.path)?;
        // On Unix, a rename is durable only after its directory is synced.
        if let Some(dir) = self.path.parent().filter(|_| cfg!(unix)) {
            File::open(dir)?.sync_all()?;
        }
        Ok(())
    }
}
