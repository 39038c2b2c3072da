//! Verifies and decodes a snapshot file block by block, so that only the store itself is held in
//! memory.

use super::directory::SnapshotError;
use crate::Progress;
use crate::wal::LogFile;
use raftwerk_core::{ClusterId, SnapshotMeta};
use raftwerk_kv::{DecodeError, Store};
use raftwerk_wire::newer::NewerVersionError;
use raftwerk_wire::snapshot::{
    MAX_HEADER_BYTES, SnapshotFileError, SnapshotHasher, SnapshotHeader,
};
use std::io;

/// Loads the snapshot file called `name`, which must belong to `cluster`. The outer error is an I/O
/// failure.
pub(super) fn load(
    mut file: impl LogFile,
    name: &str,
    cluster: ClusterId,
    current_store: &Store,
    progress: &Progress,
) -> io::Result<Result<(SnapshotMeta, Store), SnapshotError>> {
    let unusable = |err: SnapshotFileError| match err {
        SnapshotFileError::Version { .. } | SnapshotFileError::UnknownHeader => {
            SnapshotError::Newer(NewerVersionError::new(format!("the snapshot {name}"), err))
        }
        SnapshotFileError::BadHeader
        | SnapshotFileError::BadLength
        | SnapshotFileError::BadHash => SnapshotError::Corrupt(err.to_string()),
    };
    let length = file.length()?;
    // Read generously, so that the largest header fits together with the fixed fields before it.
    let mut prefix = vec![0; length.min(2 * MAX_HEADER_BYTES as u64) as usize];
    file.read_at(0, &mut prefix)?;
    let (header, start) = match SnapshotHeader::read(&prefix) {
        Ok((header, start)) if length - start as u64 == header.meta.bytes => (header, start as u64),
        Ok(_) => return Ok(Err(unusable(SnapshotFileError::BadLength))),
        Err(err) => return Ok(Err(unusable(err))),
    };
    let mut blocks = Blocks {
        file,
        offset: start,
        end: length,
        hash: SnapshotHasher::default(),
        outcome: Ok(()),
    };
    let mut next = |buffer: &mut Vec<u8>| {
        if blocks.offset < length {
            blocks.append_next(buffer);
            progress.report(blocks.offset, length);
        }
    };
    let store = Store::decode_chunked(&mut next, current_store);
    // Check the hash first, so that corruption is not mistaken for a newer version's format.
    if blocks.finish()? != header.meta.hash {
        return Ok(Err(unusable(SnapshotFileError::BadHash)));
    }
    Ok(check(header, cluster, store))
}

/// Validates a snapshot whose hash is correct. A decoding error then means a newer format.
fn check(
    header: SnapshotHeader,
    cluster: ClusterId,
    store: Result<Store, DecodeError>,
) -> Result<(SnapshotMeta, Store), SnapshotError> {
    if header.cluster != cluster {
        return Err(SnapshotError::Foreign(format!(
            "it belongs to cluster {}. Either the data directory belongs to another cluster, or \
             the file was put there by mistake",
            header.cluster
        )));
    }
    let store = store.map_err(|error| {
        let unknown = match error {
            DecodeError::Version { found } => format!("store format {found}"),
            other => format!("in its store: {other}"),
        };
        let what = format!("the snapshot up to {}", header.meta.last);
        SnapshotError::Newer(NewerVersionError::new(what, unknown))
    })?;
    if store.applied() > header.meta.last.index.0 {
        let reason = "its state is newer than its last entry".to_string();
        return Err(SnapshotError::Corrupt(reason));
    }
    Ok((header.meta, store))
}

/// Reads a snapshot's state in blocks while hashing it.
struct Blocks<F> {
    file: F,
    offset: u64,
    end: u64,
    hash: SnapshotHasher,
    outcome: io::Result<()>,
}

impl<F: LogFile> Blocks<F> {
    /// Appends the next block to `buffer`. Does nothing at the end of the file or after an error.
    fn append_next(&mut self, buffer: &mut Vec<u8>) {
        let length = (self.end - self.offset).min(SnapshotHasher::BLOCK as u64);
        if length == 0 || self.outcome.is_err() {
            return;
        }
        let before = buffer.len();
        buffer.resize(before + length as usize, 0);
        self.outcome = self.file.read_at(self.offset, &mut buffer[before..]);
        self.hash.update(&buffer[before..]);
        self.offset += length;
    }

    /// Hashes any blocks that the decoder did not read, and returns the final hash.
    fn finish(mut self) -> io::Result<u64> {
        while self.offset < self.end && self.outcome.is_ok() {
            self.append_next(&mut Vec::new());
        }
        self.outcome.map(|()| self.hash.finish())
    }
}
