//! A snapshot that is being received, chunk by chunk (trap S7).
//!
//! The answer to each chunk says how much has arrived, so a stream that begins again, after a break
//! or from another sender, continues where the last one stopped. Guarantees: a leader of an older
//! term cannot disturb anything; a chunk counts only where it fits; a snapshot that does not match
//! its metadata is discarded as a whole.

use super::folder::{Folder, SYNC_BYTES, Unusable, new, staged};
use crate::limits::SNAPSHOT_BYTES;
use crate::wal::{Files, LogFile};
use raftwerk_core::{Lane, SnapshotMeta};
use raftwerk_kv::Store;
use raftwerk_wire::frame::Chunk;

/// The part that has arrived so far.
pub struct Incoming<F: Files> {
    lane: Lane,
    meta: SnapshotMeta,
    file: F::File,
    /// Where the state begins in the file.
    start: u64,
    upto: u64,
}

/// The result of a chunk.
pub enum ChunkOutcome {
    /// There is no answer.
    Ignored,
    /// This many bytes have arrived.
    Upto(u64),
    /// The snapshot is invalid or could not be stored, and was discarded. Says why.
    Discarded(String),
    /// The snapshot is complete, verified and on disk.
    Complete(Box<SnapshotMeta>, Box<Store>),
}

impl<F: Files> Incoming<F> {
    /// Receives a chunk. After the last one it asks for the store that the snapshot is to replace.
    pub fn receive(
        slot: &mut Option<Incoming<F>>,
        folder: &Folder<F>,
        chunk: Chunk,
        older: impl FnOnce() -> Store,
    ) -> ChunkOutcome {
        if chunk.meta.bytes > SNAPSHOT_BYTES {
            return ChunkOutcome::Ignored;
        }
        if slot.as_ref().is_some_and(|here| here.lane > chunk.lane) {
            // It comes from an earlier leader.
            return ChunkOutcome::Ignored;
        }
        let broken = |what: &str, why: &dyn std::fmt::Display| {
            let last = chunk.meta.last;
            ChunkOutcome::Discarded(format!("the snapshot up to {last} {what}: {why}"))
        };
        let here = match slot.take() {
            Some(here) if here.meta == chunk.meta => Ok(here),
            other => {
                if let Some(other) = other {
                    // If this fails, the next start removes the file.
                    let _ = folder.remove(&new(&staged(other.meta.last)));
                }
                Incoming::begin(folder, &chunk)
            }
        };
        let taken = here.and_then(|mut here| {
            here.lane = chunk.lane;
            here.take(&chunk)?;
            Ok(here)
        });
        let mut here = match taken {
            Ok(here) => here,
            Err(error) => {
                let _ = folder.remove(&new(&staged(chunk.meta.last)));
                return broken("cannot be received", &error);
            }
        };
        if here.upto < here.meta.bytes {
            let upto = here.upto;
            *slot = Some(here);
            return ChunkOutcome::Upto(upto);
        }
        match here.finish(folder, &older()) {
            Ok(Ok(store)) => ChunkOutcome::Complete(chunk.meta.into(), store),
            Ok(Err(why)) => broken("was corrupted in transit", &why),
            Err(error) => broken("cannot be stored", &error),
        }
    }

    fn begin(folder: &Folder<F>, chunk: &Chunk) -> std::io::Result<Incoming<F>> {
        let (file, start) = folder.begin(&chunk.meta)?;
        Ok(Incoming {
            lane: chunk.lane,
            meta: chunk.meta.clone(),
            file,
            start,
            upto: 0,
        })
    }

    fn take(&mut self, chunk: &Chunk) -> std::io::Result<()> {
        let length = chunk.bytes.len() as u64;
        if chunk.offset == self.upto && length <= self.meta.bytes - self.upto {
            self.file.write_at(self.start + self.upto, &chunk.bytes)?;
            let pieces = |upto: u64| upto / SYNC_BYTES as u64;
            if pieces(self.upto) < pieces(self.upto + length) {
                self.file.sync()?;
            }
            self.upto += length;
        }
        Ok(())
    }

    /// Verifies the snapshot and stages it; removes it if it is invalid.
    fn finish(
        &mut self,
        folder: &Folder<F>,
        older: &Store,
    ) -> std::io::Result<Result<Box<Store>, String>> {
        self.file.sync()?;
        let name = new(&staged(self.meta.last));
        let read = folder.load(&name, older)?.and_then(|(meta, store)| {
            if meta != self.meta {
                return Err(Unusable::Damaged(
                    "its file describes another snapshot".to_string(),
                ));
            }
            Ok(store)
        });
        match read {
            Ok(store) => {
                folder.stage(self.meta.last)?;
                Ok(Ok(store.into()))
            }
            Err(why) => {
                folder.remove(&name)?;
                Ok(Err(why.to_string()))
            }
        }
    }
}
