//! Loads the store in a snapshot file. The file is hashed and decoded block by block, so it takes no
//! memory beside the store.

use super::folder::Unusable;
use crate::Progress;
use crate::wal::LogFile;
use raftwerk_core::{ClusterId, SnapshotMeta};
use raftwerk_kv::{DecodeError, Store};
use raftwerk_wire::newer::Newer;
use raftwerk_wire::snapshot::{Bad, Hash, Head, MAX_HEAD_BYTES};
use std::io;

/// Loads the file of this name, which should belong to this cluster.
pub(super) fn load(
    mut file: impl LogFile,
    name: &str,
    cluster: ClusterId,
    older: &Store,
    progress: &Progress,
) -> io::Result<Result<(SnapshotMeta, Store), Unusable>> {
    let unusable = |bad: Bad| match bad {
        Bad::Version { .. } | Bad::Unknown => {
            Unusable::Newer(Newer::new(format!("the snapshot {name}"), bad))
        }
        Bad::Head | Bad::Length | Bad::Hash => Unusable::Damaged(bad.to_string()),
    };
    let length = file.length()?;
    let mut front = vec![0; length.min(2 * MAX_HEAD_BYTES as u64) as usize];
    file.read_at(0, &mut front)?;
    let (head, start) = match Head::read(&front) {
        Ok((head, start)) if length - start as u64 == head.meta.bytes => (head, start as u64),
        Ok(_) => return Ok(Err(unusable(Bad::Length))),
        Err(bad) => return Ok(Err(unusable(bad))),
    };
    let mut blocks = Blocks {
        file,
        offset: start,
        end: length,
        hash: Hash::default(),
        outcome: Ok(()),
    };
    let mut next = |buffer: &mut Vec<u8>| {
        if blocks.offset < length {
            blocks.append_next(buffer);
            progress.report(blocks.offset, length);
        }
    };
    let store = Store::decode_in_pieces(&mut next, older);
    // Damage must not be mistaken for the format of a newer version, so the hash decides first.
    if blocks.finish()? != head.meta.hash {
        return Ok(Err(unusable(Bad::Hash)));
    }
    Ok(check(head, cluster, store))
}

/// Judges a snapshot whose bytes are as they were written.
fn check(
    head: Head,
    cluster: ClusterId,
    store: Result<Store, DecodeError>,
) -> Result<(SnapshotMeta, Store), Unusable> {
    if head.cluster != cluster {
        return Err(Unusable::Foreign(format!(
            "it belongs to cluster {}. Either the data directory belongs to another cluster, or \
             the file was put there by mistake",
            head.cluster
        )));
    }
    let store = store.map_err(|error| {
        let unknown = match error {
            DecodeError::Version { found } => format!("store format {found}"),
            other => format!("in its store: {other}"),
        };
        let what = format!("the snapshot up to {}", head.meta.last);
        Unusable::Newer(Newer::new(what, unknown))
    })?;
    if store.applied() > head.meta.last.index.0 {
        let why = "its state is newer than its last entry".to_string();
        return Err(Unusable::Damaged(why));
    }
    Ok((head.meta, store))
}

/// The blocks of a state, and the hash of those that were read.
struct Blocks<F> {
    file: F,
    offset: u64,
    end: u64,
    hash: Hash,
    outcome: io::Result<()>,
}

impl<F: LogFile> Blocks<F> {
    /// Appends nothing after the last block, or after an error.
    fn append_next(&mut self, buffer: &mut Vec<u8>) {
        let length = (self.end - self.offset).min(Hash::BLOCK as u64);
        if length == 0 || self.outcome.is_err() {
            return;
        }
        let before = buffer.len();
        buffer.resize(before + length as usize, 0);
        self.outcome = self.file.read_at(self.offset, &mut buffer[before..]);
        self.hash.block(&buffer[before..]);
        self.offset += length;
    }

    /// Reads what the decoder has left, and returns the hash of all blocks.
    fn finish(mut self) -> io::Result<u64> {
        while self.offset < self.end && self.outcome.is_ok() {
            self.append_next(&mut Vec::new());
        }
        self.outcome.map(|()| self.hash.finish())
    }
}
