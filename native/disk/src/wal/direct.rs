//! Writes the end of the log past the page cache.
//!
//! The log is synced after every write and not read before the next start, so the cache gains nothing.
//! Filling its pages and finding them again for the sync is about a third of what a sync costs the CPU.
//!
//! Such a write has to consist of whole blocks, so the last one, which holds a seal, is written again
//! with the next batch, as the cache would do. It still needs its sync.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// Position, length and memory of a write are multiples of this, which suits the sectors of common disks.
const BLOCK: usize = crate::limits::BLOCK_BYTES as usize;

/// Most bytes that are written with one call, and so the size of the buffer.
const PIECE: usize = 1 << 20;

/// The end of one file.
#[derive(Debug, Default)]
pub(super) struct Direct {
    /// Where the last write has ended, if the file is set to bypass the cache.
    end: Option<u64>,
    /// Its first aligned block begins with the bytes of the file's last block up to `end`.
    buffer: Vec<u8>,
    /// The file system has refused.
    refused: bool,
}

impl Direct {
    /// Writes `bytes` at `offset`, and zeros from there up to `until` and to the end of that block.
    pub fn write(&mut self, file: &File, offset: u64, bytes: &[u8], until: u64) -> io::Result<()> {
        if !self.refused {
            match self.write_blocks(file, offset, bytes, until) {
                Err(error) if is_refusal(&error) => self.refused = true,
                done => return done,
            }
        }
        self.leave(file)?;
        file.write_all_at(&super::files::padded(offset, bytes, until), offset)
    }

    /// Lets the file use the cache again, as reads and other writes need.
    pub fn leave(&mut self, file: &File) -> io::Result<()> {
        self.end = None;
        if self.buffer.is_empty() {
            return Ok(());
        }
        self.buffer = Vec::new();
        bypass_cache(file, false)
    }

    fn write_blocks(
        &mut self,
        file: &File,
        offset: u64,
        mut bytes: &[u8],
        until: u64,
    ) -> io::Result<()> {
        let end = offset + bytes.len() as u64;
        let mut kept = (offset % BLOCK as u64) as usize;
        let mut start = offset - kept as u64;
        // After an error, the buffer is not to be trusted.
        if self.end.take() != Some(offset) {
            self.leave(file)?;
            self.buffer = vec![0; PIECE + BLOCK];
            // A file may lack the zeros that pad its last record.
            let present = file.metadata()?.len().clamp(start, offset) - start;
            file.read_exact_at(&mut aligned(&mut self.buffer)[..present as usize], start)?;
            bypass_cache(file, true)?;
        }
        let (buffer, mut last) = (aligned(&mut self.buffer), [0; BLOCK]);
        let limit = until.max(end).next_multiple_of(BLOCK as u64);
        while start < limit {
            let piece = &mut buffer[..(limit - start).min(PIECE as u64) as usize];
            let (now, later) = bytes.split_at(bytes.len().min(piece.len() - kept));
            let filled = kept + now.len();
            piece[kept..filled].copy_from_slice(now);
            piece[filled..].fill(0);
            file.write_all_at(piece, start)?;
            let unfinished = &piece[filled - filled % BLOCK..filled];
            last[..unfinished.len()].copy_from_slice(unfinished);
            (start, kept, bytes) = (start + piece.len() as u64, 0, later);
        }
        buffer[..BLOCK].copy_from_slice(&last);
        self.end = Some(end);
        Ok(())
    }
}

fn aligned(buffer: &mut [u8]) -> &mut [u8] {
    let address = buffer.as_ptr().addr();
    &mut buffer[address.next_multiple_of(BLOCK) - address..][..PIECE]
}

/// Whether the file system has no such writes, or needs larger blocks.
fn is_refusal(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidInput, Unsupported};
    matches!(error.kind(), InvalidInput | Unsupported)
}

#[cfg(target_os = "linux")]
fn bypass_cache(file: &File, on: bool) -> io::Result<()> {
    use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
    let mut flags = fcntl_getfl(file)?;
    flags.set(OFlags::DIRECT, on);
    Ok(fcntl_setfl(file, flags)?)
}

#[cfg(not(target_os = "linux"))]
fn bypass_cache(_: &File, on: bool) -> io::Result<()> {
    if on {
        return Err(io::ErrorKind::Unsupported.into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_write_may_begin_behind_the_end_of_the_file() {
        let named = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(named.path(), b"abc").unwrap();
        let mut direct = Direct::default();
        direct.write(named.as_file(), 8, b"d", 0).unwrap();
        let found = std::fs::read(named.path()).unwrap();
        assert!(found.starts_with(b"abc\0\0\0\0\0d"));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn the_file_has_what_was_written_and_then_zeros(
            refused: bool,
            writes in prop::collection::vec(
                (
                    prop_oneof![1..100_usize, Just(BLOCK), 1..3 * BLOCK, PIECE - BLOCK..PIECE + BLOCK],
                    prop_oneof![Just(0), 0..2 * PIECE as u64],
                    prop::bool::weighted(0.2),
                ),
                1..12,
            ),
        ) {
            let named = tempfile::NamedTempFile::new().unwrap();
            let (file, mut content) = (named.as_file(), Vec::new());
            let mut direct = Direct { refused, ..Direct::default() };
            for (length, zeros, leaves) in writes {
                let offset = content.len();
                content.extend((offset..offset + length).map(|at| (at % 251 + 1) as u8));
                let until = content.len() as u64 + zeros;
                direct.write(file, offset as u64, &content[offset..], until).unwrap();
                let found = std::fs::read(named.path()).unwrap();
                prop_assert!(found.len() as u64 >= until);
                prop_assert!(found.starts_with(&content));
                prop_assert!(found[content.len()..].iter().all(|byte| *byte == 0));
                if leaves {
                    direct.leave(file).unwrap();
                    file.read_exact_at(&mut [0], 0).unwrap();
                }
            }
        }
    }
}
