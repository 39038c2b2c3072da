//! Verifies and decodes a snapshot file block by block, so that only the store itself is held in
//! memory. A second thread reads and hashes the blocks while the caller builds the store.

use super::directory::SnapshotError;
use crate::limits::{SNAPSHOT_READ_BYTES, SNAPSHOT_READS_WAITING};
use crate::progress::Progress;
use crate::wal::LogFile;
use raftwerk_core::{ClusterId, SnapshotMeta};
use raftwerk_kv::{DecodeError, Store};
use raftwerk_wire::newer::NewerVersionError;
use raftwerk_wire::snapshot::{
    MAX_HEADER_BYTES, SnapshotFileError, SnapshotHasher, SnapshotHeader,
};
use std::io;
use std::ops::Range;
use std::panic::resume_unwind;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

/// A snapshot file, which may still be growing.
pub(super) trait Source: Send + 'static {
    /// The length of the complete file.
    fn final_length(&self) -> io::Result<u64>;
    /// Fills `buffer` from `offset`.
    fn fill(&mut self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
}

impl<L: LogFile> Source for L {
    fn final_length(&self) -> io::Result<u64> {
        self.length()
    }

    fn fill(&mut self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.read_at(offset, buffer)
    }
}

/// Loads the snapshot file called `name`, which must belong to `cluster`. The outer error is an I/O
/// failure.
pub(super) fn load(
    mut file: impl Source,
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
    let (header, start, length) = match read_header(&mut file)? {
        Ok((header, state)) => (header, state.start, state.end),
        Err(err) => return Ok(Err(unusable(err))),
    };
    let (sender, blocks) = sync_channel(SNAPSHOT_READS_WAITING);
    let reader = thread::Builder::new()
        .name("snapshot reader".to_string())
        .spawn(move || read_blocks(file, start..length, &sender))?;
    let mut offset = start;
    let mut next = |buffer: &mut Vec<u8>| {
        if let Ok(block) = blocks.recv() {
            buffer.extend_from_slice(&block);
            offset += block.len() as u64;
            progress.report(offset, length);
        }
    };
    let store = Store::decode_chunked(&mut next, current_store);
    // If decoding has failed early, the reader must not wait for room in the queue.
    drop(blocks);
    let hash = reader.join().unwrap_or_else(|panic| resume_unwind(panic))?;
    // Check the hash first, so that corruption is not mistaken for a newer version's format.
    if hash != header.meta.hash {
        return Ok(Err(unusable(SnapshotFileError::BadHash)));
    }
    Ok(check(header, cluster, store))
}

/// Returns the header of a file whose length and hash are correct, without decoding its store.
pub(super) fn verify(mut file: impl Source) -> Option<SnapshotHeader> {
    let (header, state) = read_header(&mut file).ok()?.ok()?;
    let (no_decoder, _) = sync_channel(0);
    let hash = read_blocks(file, state, &no_decoder).ok()?;
    (hash == header.meta.hash).then_some(header)
}

/// Returns the header, and the position of the state.
fn read_header(
    file: &mut impl Source,
) -> io::Result<Result<(SnapshotHeader, Range<u64>), SnapshotFileError>> {
    let length = file.final_length()?;
    // Read generously, so that the largest header fits together with the fixed fields before it.
    let mut prefix = vec![0; length.min(2 * MAX_HEADER_BYTES as u64) as usize];
    file.fill(0, &mut prefix)?;
    Ok(match SnapshotHeader::read(&prefix) {
        Ok((header, start)) if length - start as u64 == header.meta.bytes => {
            Ok((header, start as u64..length))
        }
        Ok(_) => Err(SnapshotFileError::BadLength),
        Err(err) => Err(err),
    })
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

/// Sends a snapshot's state to the decoder in blocks, and returns its hash. The hash covers the
/// whole state even if the decoder stops early.
fn read_blocks(
    mut file: impl Source,
    state: Range<u64>,
    decoder: &SyncSender<Vec<u8>>,
) -> io::Result<u64> {
    const { assert!(SNAPSHOT_READ_BYTES.is_multiple_of(SnapshotHasher::BLOCK)) };
    let mut hash = SnapshotHasher::default();
    for offset in state.clone().step_by(SNAPSHOT_READ_BYTES) {
        let mut block = vec![0; (state.end - offset).min(SNAPSHOT_READ_BYTES as u64) as usize];
        file.fill(offset, &mut block)?;
        for part in block.chunks(SnapshotHasher::BLOCK) {
            hash.update(part);
        }
        let _ = decoder.send(block);
    }
    Ok(hash.finish())
}
