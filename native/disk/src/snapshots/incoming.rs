//! Assembles a snapshot from the chunks that a leader sends.
//!
//! Each chunk is acknowledged with the total bytes received, so a transfer resumes where it
//! stopped, even from another sender. Chunks from an older term or at the wrong offset are ignored.
//! A snapshot that does not match its metadata is discarded entirely.

use super::decoder::Decoder;
use super::directory::{SnapshotDir, SnapshotError, staged_name, temp_name};
use super::writer;
use crate::limits::SNAPSHOT_BYTES;
use crate::wal::{Files, LogFile};
use raftwerk_core::{Lane, SnapshotMeta};
use raftwerk_kv::Store;
use raftwerk_wire::frame::Chunk;

/// A partially received snapshot.
pub struct Incoming<F: Files> {
    /// The replication session of the latest sender. Sessions are ordered by term.
    lane: Lane,
    meta: SnapshotMeta,
    file: F::File,
    /// The file offset at which the state starts.
    start: u64,
    /// The number of state bytes received.
    received: u64,
    decoder: Option<Decoder>,
}

/// The result of a chunk.
pub enum ChunkOutcome {
    /// The chunk was ignored, and is not acknowledged.
    Ignored,
    /// This many bytes have arrived.
    Received(u64),
    /// The snapshot was invalid or could not be stored, for this reason.
    Discarded(String),
    /// The snapshot is complete, verified and on disk.
    Complete(Box<SnapshotMeta>, Box<Store>),
}

impl<F: Files> Incoming<F> {
    /// Adds a chunk to the transfer in `slot`, replacing a transfer of another snapshot. The
    /// snapshot is decoded as it arrives, into a store that shares memory with `current_store`.
    /// The last chunk waits for the decoder, and calls `on_progress` whenever it advances.
    pub fn receive(
        slot: &mut Option<Incoming<F>>,
        dir: &SnapshotDir<F>,
        chunk: Chunk,
        current_store: impl Fn() -> Store,
        on_progress: impl FnMut(),
    ) -> ChunkOutcome {
        if chunk.meta.bytes > SNAPSHOT_BYTES {
            return ChunkOutcome::Ignored;
        }
        if slot
            .as_ref()
            .is_some_and(|incoming| incoming.lane > chunk.lane)
        {
            // The chunk comes from an earlier leader.
            return ChunkOutcome::Ignored;
        }
        let discarded = |what: &str, err: &dyn std::fmt::Display| {
            let last = chunk.meta.last;
            ChunkOutcome::Discarded(format!("the snapshot up to {last} {what}: {err}"))
        };
        // Continue the transfer if this chunk belongs to the same snapshot, even from another
        // leader. Otherwise delete the partial file and start over.
        let incoming = match slot.take() {
            Some(incoming) if incoming.meta == chunk.meta => Ok(incoming),
            other => {
                if let Some(other) = other {
                    // If this fails, the next start removes the file.
                    let _ = dir.remove(&temp_name(&staged_name(other.meta.last)));
                }
                Incoming::begin(dir, &chunk)
            }
        };
        let appended = incoming.and_then(|mut incoming| {
            incoming.lane = chunk.lane;
            incoming.append(dir, &chunk, &current_store)?;
            Ok(incoming)
        });
        let mut incoming = match appended {
            Ok(incoming) => incoming,
            Err(error) => {
                let _ = dir.remove(&temp_name(&staged_name(chunk.meta.last)));
                return discarded("cannot be received", &error);
            }
        };
        if incoming.received < incoming.meta.bytes {
            let received = incoming.received;
            *slot = Some(incoming);
            return ChunkOutcome::Received(received);
        }
        match incoming.finish(dir, current_store, on_progress) {
            Ok(Ok(store)) => ChunkOutcome::Complete(chunk.meta.into(), store),
            Ok(Err(err)) => discarded("was corrupted in transit", &err),
            Err(error) => discarded("cannot be stored", &error),
        }
    }

    fn begin(dir: &SnapshotDir<F>, chunk: &Chunk) -> std::io::Result<Incoming<F>> {
        let (file, start) = dir.create_incoming(&chunk.meta)?;
        Ok(Incoming {
            lane: chunk.lane,
            meta: chunk.meta.clone(),
            file,
            start,
            received: 0,
            decoder: None,
        })
    }

    /// Frees the partly decoded store, and the decoder's clone of the replica's store. The next
    /// chunk restarts decoding from the start of the file.
    pub fn stop_decoding(&mut self) {
        self.decoder = None;
    }

    /// Writes a chunk if it continues the received data, and lets the decoder read it.
    fn append(
        &mut self,
        dir: &SnapshotDir<F>,
        chunk: &Chunk,
        current_store: impl Fn() -> Store,
    ) -> std::io::Result<()> {
        let length = chunk.bytes.len() as u64;
        if chunk.offset != self.received || length == 0 || length > self.meta.bytes - self.received
        {
            return Ok(());
        }
        writer::append(&mut self.file, self.start + self.received, &chunk.bytes)?;
        self.received += length;
        self.decoder = Some(self.take_decoder(dir, current_store)?);
        Ok(())
    }

    /// Returns the running decoder or a new one, which may read all that has been received.
    fn take_decoder(
        &mut self,
        dir: &SnapshotDir<F>,
        current_store: impl Fn() -> Store,
    ) -> std::io::Result<Decoder> {
        let decoder = match self.decoder.take() {
            Some(decoder) => decoder,
            None => dir.decode_incoming(
                self.meta.last,
                self.start + self.meta.bytes,
                current_store(),
            )?,
        };
        decoder.on_written(self.start + self.received);
        Ok(decoder)
    }

    /// Verifies the snapshot and stages it; removes it if it is invalid.
    fn finish(
        &mut self,
        dir: &SnapshotDir<F>,
        current_store: impl Fn() -> Store,
        mut on_progress: impl FnMut(),
    ) -> std::io::Result<Result<Box<Store>, SnapshotError>> {
        self.file.sync()?;
        let stamp = self.file.stamp();
        let name = temp_name(&staged_name(self.meta.last));
        let mut decode = || {
            self.take_decoder(dir, &current_store)?
                .finish(&mut on_progress)
        };
        // The first decoder gives up during a long pause in the transfer.
        let loaded = decode().or_else(|_| decode())?;
        let read = loaded.and_then(|(meta, store)| {
            if meta != self.meta {
                return Err(SnapshotError::Corrupt(
                    "its file describes another snapshot".to_string(),
                ));
            }
            Ok(store)
        });
        match read {
            Ok(store) => {
                dir.stage(self.meta.last, stamp)?;
                Ok(Ok(store.into()))
            }
            Err(err) => {
                dir.remove(&name)?;
                Ok(Err(err))
            }
        }
    }
}
