//! Notices when the files of an open WAL are deleted, truncated or replaced. Writes to such a file
//! still succeed, so the files are looked up by name.

use super::{Files, LogFile, WATERMARK, Wal, is_out_of_descriptors};
use std::io;

/// Enough to include a seal's record numbers, which make the bytes unique.
const TAIL_BYTES: usize = 64;

/// The last bytes of a batch in the active segment. An older copy of the segment has the same
/// preallocated length, but lacks these bytes.
#[derive(Clone, Default)]
pub(crate) struct Tail {
    offset: u64,
    bytes: Vec<u8>,
}

impl Tail {
    /// The tail of `bytes`, which were written at `offset`.
    pub fn of(offset: u64, bytes: &[u8]) -> Tail {
        let skipped = bytes.len().saturating_sub(TAIL_BYTES);
        Tail {
            offset: offset + skipped as u64,
            bytes: bytes[skipped..].to_vec(),
        }
    }

    fn is_in(&self, file: &mut impl LogFile) -> io::Result<bool> {
        let mut found = vec![0; self.bytes.len()];
        file.read_at(self.offset, &mut found)?;
        Ok(found == self.bytes)
    }
}

impl<F: Files> Wal<F> {
    /// Returns the name of a file that no longer holds what was written to it. This reads only a
    /// few bytes, so it does not detect corruption inside a file.
    pub(crate) fn missing_file(&mut self) -> Option<String> {
        self.check_length();
        let mut files = self.encoder.content.segments().chain([(WATERMARK, 0)]);
        let missing = files.find(|(name, length)| {
            let is_present = self.is_present(name, *length);
            !is_present.unwrap_or_else(|err| is_out_of_descriptors(&err))
        });
        let missing = missing.map(|(name, _)| name.to_string());
        self.verified_tail = self.tail.clone();
        missing.or_else(|| self.incomplete_segment.clone())
    }

    /// Records whether the active segment was truncated. Later writes succeed and leave a hole, so
    /// this must run before a write restores the file's length.
    pub(super) fn check_length(&mut self) {
        if self.file.length().is_ok_and(|found| found < self.length) {
            self.incomplete_segment = Some(self.name.clone());
        }
    }

    /// Checks the active segment a last time, because a closed one is checked only by its length.
    pub(super) fn check_before_roll(&mut self) {
        self.check_length();
        if matches!(self.is_present(&self.name, self.offset), Ok(false)) {
            self.incomplete_segment = Some(self.name.clone());
        }
    }

    fn is_present(&self, name: &str, length: u64) -> io::Result<bool> {
        let mut file = self.files.open(name)?;
        if name != self.name {
            return Ok(file.length()? >= length);
        }
        // A write into an older copy leaves a gap, which only the earlier tail reveals.
        Ok(self.verified_tail.is_in(&mut file)? && self.tail.is_in(&mut file)?)
    }

    /// The end of the latest batch.
    pub(crate) fn tail(&self) -> Tail {
        self.tail.clone()
    }

    /// The active segment's name, if the file with that name reaches `tail`.
    pub(crate) fn segment_with(&self, tail: &Tail) -> Option<String> {
        if tail.bytes.is_empty() || self.incomplete_segment.is_some() {
            return None;
        }
        let mut file = self.files.open(&self.name).ok()?;
        tail.is_in(&mut file).ok()?.then(|| self.name.clone())
    }

    /// While detached, the WAL only appends to its open segment. It creates and deletes no segment,
    /// because its directory may be gone or belong to someone else.
    pub(crate) fn set_detached(&mut self, is_detached: bool) {
        self.is_detached = is_detached;
    }
}
