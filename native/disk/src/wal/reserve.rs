//! Keeps space for writes that cannot be refused, on a disk that runs full (trap D7).
//!
//! A file of some megabytes lies beside the log. If there is no space for a write, the file is
//! removed and the write is repeated. So term and vote, the entries that peers send, and the
//! records of a snapshot that makes room can still be written. Until the file can be made again the
//! log is *low*, and its owner accepts nothing new from clients. When the reserve is used up as
//! well, a write fails, and the log is closed (D2).
//!
//! Only a write that was refused for lack of space is repeated: the system has said that it did not
//! accept it, and all its bytes are written again before they are synced. After a failed sync, for
//! whatever reason, nothing is known, and nothing is repeated.

use super::{Files, LogFile, Wal, WalError};
use raftwerk_core::rng::Rng;
use std::io;

/// Name of the file.
pub const RESERVE: &str = "reserve";

/// Bytes written at a time.
const PIECE: usize = 1 << 20;

impl WalError {
    /// Whether a write was refused for lack of space. Never true after a failed sync, whatever its
    /// error says, because it is unknown what that has lost (trap D2).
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
    /// Keeps this many bytes in reserve from now on, or restores a reserve that was used; 0 for
    /// none. Twice as much must be free, so that space that was just made is not taken away at
    /// once.
    pub fn keep_reserve(&mut self, bytes: u64) {
        self.low = match bytes {
            0 => {
                self.drop_reserve();
                false
            }
            _ => !self.make_reserve(bytes),
        };
    }

    /// Whether the reserve was used and could not be restored yet.
    #[must_use]
    pub fn is_low(&self) -> bool {
        self.low
    }

    fn make_reserve(&self, bytes: u64) -> bool {
        let Ok(names) = self.files.names() else {
            return false;
        };
        // A file that a crash left unfinished does not count.
        if names.iter().any(|name| name == RESERVE) {
            let there = self.files.open(RESERVE).and_then(|file| file.length());
            if there.is_ok_and(|there| there >= bytes) {
                return true;
            }
            if !free_reserve(&self.files) {
                return false;
            }
        }
        if self
            .files
            .room()
            .is_some_and(|room| room < bytes.saturating_mul(2))
        {
            return false;
        }
        let made = self.files.create(RESERVE).and_then(|mut file| {
            let (mut at, mut piece) = (0, noise(bytes.min(PIECE as u64) as usize));
            while at < bytes {
                piece.truncate(usize::try_from(bytes - at).unwrap_or(PIECE));
                file.write_at(at, &piece)?;
                at += piece.len() as u64;
            }
            Ok(())
        });
        if made.is_err() {
            let _ = self.files.remove(RESERVE);
        }
        made.is_ok()
    }

    /// Removes the reserve of an earlier life, which is no longer wanted.
    fn drop_reserve(&self) {
        let names = self.files.names().unwrap_or_default();
        if names.iter().any(|name| name == RESERVE) {
            free_reserve(&self.files);
        }
    }

    /// Does some work, and repeats it with the reserve if it is refused for lack of space.
    ///
    /// # Errors
    /// The error of the work.
    pub fn with_reserve<T>(
        &mut self,
        mut work: impl FnMut(&mut Self) -> Result<T, WalError>,
    ) -> Result<T, WalError> {
        match work(self) {
            Err(error) if error.is_full() && !self.low && free_reserve(&self.files) => {
                self.low = true;
                work(self)
            }
            done => done,
        }
    }
}

/// Removes the reserve of a log. Returns whether there was one.
pub fn free_reserve<F: Files>(files: &F) -> bool {
    files.remove(RESERVE).is_ok()
}

/// Bytes that no file system can compress.
fn noise(length: usize) -> Vec<u8> {
    let mut random = Rng::new(1);
    let words = std::iter::repeat_with(|| random.bits().to_le_bytes());
    words.flatten().take(length).collect()
}
