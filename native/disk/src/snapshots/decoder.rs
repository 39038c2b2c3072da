//! Verifies and decodes a snapshot file while it is still being received.
//!
//! The decoder follows the file instead of a queue of chunks. A slow decoder therefore needs no
//! buffer and delays no acknowledgment but the last, and the hash covers what was really written.

use super::directory::LoadResult;
use super::load::Source;
use crate::wal::LogFile;
use std::io;
use std::panic::resume_unwind;
use std::sync::mpsc::{Receiver, Sender, SyncSender, TryRecvError, channel, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// A file whose reads wait until their bytes have been written.
pub(super) struct GrowingFile<L> {
    file: L,
    final_length: u64,
    written: u64,
    /// New values of `written`. Each read drains the queue.
    updates: Receiver<u64>,
    /// Signals each read. Reads stay only a few blocks ahead of decoding.
    reads: SyncSender<()>,
    idle_timeout: Duration,
}

impl<L: LogFile> Source for GrowingFile<L> {
    fn final_length(&self) -> io::Result<u64> {
        Ok(self.final_length)
    }

    fn fill(&mut self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        loop {
            self.written = match self.updates.try_recv() {
                Ok(written) => written,
                Err(TryRecvError::Empty) if offset + buffer.len() as u64 <= self.written => {
                    let _ = self.reads.try_send(());
                    return self.file.read_at(offset, buffer);
                }
                Err(_) => self
                    .updates
                    .recv_timeout(self.idle_timeout)
                    .map_err(io::Error::other)?,
            };
        }
    }
}

/// A handle to the decoding thread. Dropping it cancels the thread and waits until its store is
/// freed, so that two partial stores are never in memory at once.
pub(super) struct Decoder {
    running: Option<(Sender<u64>, JoinHandle<LoadResult>)>,
    reads: Receiver<()>,
}

impl Decoder {
    /// Runs `load` on a new thread. Its reads fail if the file stops growing for `idle_timeout`.
    pub fn start<L: LogFile>(
        file: L,
        final_length: u64,
        idle_timeout: Duration,
        load: impl FnOnce(GrowingFile<L>) -> LoadResult + Send + 'static,
    ) -> io::Result<Decoder> {
        let (sender, updates) = channel();
        let (read_sender, reads) = sync_channel(1);
        let file = GrowingFile {
            file,
            final_length,
            written: 0,
            updates,
            reads: read_sender,
            idle_timeout,
        };
        let thread = thread::Builder::new()
            .name("snapshot decoder".to_string())
            .spawn(move || load(file))?;
        Ok(Decoder {
            running: Some((sender, thread)),
            reads,
        })
    }

    /// Allows the decoder to read the first `length` bytes of the file.
    pub fn on_written(&self, length: u64) {
        if let Some((updates, _)) = &self.running {
            // If the thread has ended, `finish` returns the reason.
            let _ = updates.send(length);
        }
    }

    /// Waits for the result, and calls `on_progress` whenever the decoder advances.
    pub fn finish(mut self, mut on_progress: impl FnMut()) -> LoadResult {
        // This ends when the thread drops the file.
        self.reads.iter().for_each(|()| on_progress());
        let (_updates, thread) = self.running.take().expect("it is taken only once");
        thread.join().unwrap_or_else(|panic| resume_unwind(panic))
    }
}

impl Drop for Decoder {
    fn drop(&mut self) {
        if let Some((updates, thread)) = self.running.take() {
            drop(updates);
            let _ = thread.join();
        }
    }
}
