//! Reserves disk space for the writes that a node cannot reject when its disk is full.
//!
//! The reserve is a file of several megabytes in the WAL directory. When a write fails for lack of
//! space, the file is deleted and the write is retried. The node can then still persist its term
//! and vote, replicated entries, and the records for a snapshot that frees space. Until the file is
//! recreated, the WAL is *low on space* and the node rejects client writes. Once the reserve is
//! used up too, the next write fails and closes the WAL.
//!
//! Only a failed write is retried, because all its bytes are rewritten before the fsync. A failed
//! fsync is never retried, whatever its error.

use super::{Files, LogFile, Wal, WalError};
use raftwerk_core::rng::Rng;
use std::io;

/// Name of the file.
pub const RESERVE: &str = "reserve";

/// Bytes written at a time.
const CHUNK: usize = 1 << 20;

impl WalError {
    /// Whether a write failed for lack of space. Always false for [`WalError::Sync`], because a
    /// failed fsync may have lost data and must not be retried.
    #[must_use]
    pub fn is_full(&self) -> bool {
        let WalError::Io { source, .. } = self else {
            return false;
        };
        let kind = source.kind();
        matches!(
            kind,
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
        )
    }
}

impl<F: Files> Wal<F> {
    /// Creates the reserve file with this size, unless it exists. A size of 0 removes it.
    ///
    /// If less than twice that size is free, no file is created, and the WAL is low on space.
    pub fn ensure_reserve(&mut self, bytes: u64) {
        self.is_low_on_space = match bytes {
            0 => {
                self.remove_leftover_reserve();
                false
            }
            _ => !self.create_reserve(bytes),
        };
    }

    /// Whether the reserve was used and could not be restored yet.
    #[must_use]
    pub fn is_low_on_space(&self) -> bool {
        self.is_low_on_space
    }

    /// Creates the reserve file if necessary. Returns whether it now exists at full size.
    fn create_reserve(&self, bytes: u64) -> bool {
        let Ok(names) = self.files.names() else {
            return false;
        };
        // A crash may have left an incomplete file, which must be recreated.
        if names.iter().any(|name| name == RESERVE) {
            let length = self.files.open(RESERVE).and_then(|file| file.length());
            if length.is_ok_and(|length| length >= bytes) {
                return true;
            }
            if !free_reserve(&self.files) {
                return false;
            }
        }
        // Leave as much space as the reserve takes, or the next writes would fill the disk again.
        if self
            .files
            .free_space()
            .is_some_and(|free| free < bytes.saturating_mul(2))
        {
            return false;
        }
        let created = self.files.create(RESERVE).and_then(|mut file| {
            let mut offset = 0;
            let mut chunk = incompressible_bytes(bytes.min(CHUNK as u64) as usize);
            while offset < bytes {
                // Only the last chunk can be shorter.
                chunk.truncate((bytes - offset).min(CHUNK as u64) as usize);
                file.write_at(offset, &chunk)?;
                offset += chunk.len() as u64;
            }
            Ok(())
        });
        if created.is_err() {
            let _ = self.files.remove(RESERVE);
        }
        created.is_ok()
    }

    /// Deletes a reserve that a previous run left behind.
    fn remove_leftover_reserve(&self) {
        let names = self.files.names().unwrap_or_default();
        if names.iter().any(|name| name == RESERVE) {
            free_reserve(&self.files);
        }
    }

    /// Runs `work`. If it fails for lack of space, frees the reserve and retries once.
    pub fn with_reserve<T>(
        &mut self,
        mut work: impl FnMut(&mut Self) -> Result<T, WalError>,
    ) -> Result<T, WalError> {
        match work(self) {
            Err(error) if error.is_full() && !self.is_low_on_space && free_reserve(&self.files) => {
                self.is_low_on_space = true;
                work(self)
            }
            result => result,
        }
    }
}

/// Deletes the reserve file. Returns whether that succeeded.
pub fn free_reserve<F: Files>(files: &F) -> bool {
    files.remove(RESERVE).is_ok()
}

/// Random bytes, so that a compressing file system really allocates the space.
fn incompressible_bytes(length: usize) -> Vec<u8> {
    let mut rng = Rng::new(1);
    let words = std::iter::repeat_with(|| rng.bits().to_le_bytes());
    words.flatten().take(length).collect()
}
