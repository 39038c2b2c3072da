//! Appends to the WAL with direct I/O (`O_DIRECT`).
//!
//! The WAL is synced after every write and not read until the next start, so the page cache has no
//! benefit, but accounts for about a third of an fsync's CPU cost.
//!
//! Direct writes must cover whole blocks. The last partial block, which holds only a seal, is
//! therefore rewritten with the next batch, as the page cache would do. An fsync is still required.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// The alignment of offsets, lengths and buffers. It suits the sector size of common disks.
const BLOCK: usize = crate::limits::BLOCK_BYTES as usize;

/// The maximum size of one write call, and the size of the buffer.
const CHUNK: usize = 1 << 20;

/// The direct I/O state of one file.
#[derive(Debug, Default)]
pub(super) struct Direct {
    /// The end offset of the last write, if the file is in direct mode.
    end: Option<u64>,
    /// Between writes, its first aligned block caches the file's partial last block.
    buffer: Vec<u8>,
    /// Set once the file system has rejected direct I/O.
    unsupported: bool,
}

impl Direct {
    /// Writes `bytes` at `offset`, followed by zeros up to `until`, rounded up to a block. Falls
    /// back to buffered I/O if necessary.
    pub fn write(&mut self, file: &File, offset: u64, bytes: &[u8], until: u64) -> io::Result<()> {
        if !self.unsupported {
            match self.write_blocks(file, offset, bytes, until) {
                Err(error) if is_unsupported(&error) => self.unsupported = true,
                result => return result,
            }
        }
        self.disable(file)?;
        file.write_all_at(&super::files::padded(offset, bytes, until), offset)
    }

    /// Switches the file back to buffered I/O, which reads and unaligned writes require.
    pub fn disable(&mut self, file: &File) -> io::Result<()> {
        self.end = None;
        // The buffer is allocated only while direct I/O is on.
        if self.buffer.is_empty() {
            return Ok(());
        }
        self.buffer = Vec::new();
        bypass_cache(file, false)
    }

    /// Writes `bytes` at `offset`, followed by zeros up to `until`.
    ///
    /// Direct I/O writes only whole blocks. If `offset` is inside a block, the `prefix_len` bytes
    /// before it are therefore written again. They are cached at the start of `self.buffer`.
    fn write_blocks(
        &mut self,
        file: &File,
        offset: u64,
        mut bytes: &[u8],
        until: u64,
    ) -> io::Result<()> {
        let end = offset + bytes.len() as u64;
        let mut prefix_len = (offset % BLOCK as u64) as usize;
        let mut chunk_offset = offset - prefix_len as u64;
        // The cached bytes are valid only if this write starts where a successful one ended.
        // Otherwise, read them from the file.
        if self.end.take() != Some(offset) {
            self.disable(file)?;
            self.buffer = vec![0; CHUNK + BLOCK];
            // The file may end before the zeros that pad its last record.
            let bytes_in_file = file.metadata()?.len().clamp(chunk_offset, offset) - chunk_offset;
            file.read_exact_at(
                &mut aligned(&mut self.buffer)[..bytes_in_file as usize],
                chunk_offset,
            )?;
            bypass_cache(file, true)?;
        }
        let buffer = aligned(&mut self.buffer);
        let mut last_block = [0; BLOCK];
        let padded_end = until.max(end).next_multiple_of(BLOCK as u64);
        while chunk_offset < padded_end {
            // A chunk holds the cached prefix (only the first chunk does), then new bytes, then
            // zeros.
            let chunk = &mut buffer[..(padded_end - chunk_offset).min(CHUNK as u64) as usize];
            let (new_bytes, remaining) = bytes.split_at(bytes.len().min(chunk.len() - prefix_len));
            let filled = prefix_len + new_bytes.len();
            chunk[prefix_len..filled].copy_from_slice(new_bytes);
            chunk[filled..].fill(0);
            file.write_all_at(chunk, chunk_offset)?;
            // Keep the trailing partial block, which the next write has to include.
            let partial_block = &chunk[filled - filled % BLOCK..filled];
            last_block[..partial_block.len()].copy_from_slice(partial_block);
            chunk_offset += chunk.len() as u64;
            prefix_len = 0;
            bytes = remaining;
        }
        // The trailing partial block becomes the cached prefix of the next write.
        buffer[..BLOCK].copy_from_slice(&last_block);
        self.end = Some(end);
        Ok(())
    }
}

/// The [`CHUNK`] bytes of `buffer` that start at a block-aligned address, as direct I/O requires.
fn aligned(buffer: &mut [u8]) -> &mut [u8] {
    let address = buffer.as_ptr().addr();
    &mut buffer[address.next_multiple_of(BLOCK) - address..][..CHUNK]
}

/// Whether the file system lacks direct I/O, or requires larger blocks.
fn is_unsupported(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidInput, Unsupported};
    matches!(error.kind(), InvalidInput | Unsupported)
}

fn bypass_cache(file: &File, enabled: bool) -> io::Result<()> {
    cfg_select! {
        target_os = "linux" => {
            use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
            let mut flags = fcntl_getfl(file)?;
            flags.set(OFlags::DIRECT, enabled);
            Ok(fcntl_setfl(file, flags)?)
        }
        _ => {
            let _ = file;
            if enabled {
                return Err(io::ErrorKind::Unsupported.into());
            }
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn write_may_start_beyond_end_of_file() {
        let temp_file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(temp_file.path(), b"abc").unwrap();
        let mut direct = Direct::default();
        let offset = 8;
        let zeros_until = 0;
        direct
            .write(temp_file.as_file(), offset, b"d", zeros_until)
            .unwrap();
        let found = std::fs::read(temp_file.path()).unwrap();
        assert!(found.starts_with(b"abc\0\0\0\0\0d"));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn file_holds_written_bytes_then_zeros(
            unsupported: bool,
            // Each write has a length, the zeros to preallocate, and whether a buffered read
            // follows.
            writes in prop::collection::vec(
                (
                    prop_oneof![1..100_usize, Just(BLOCK), 1..3 * BLOCK, CHUNK - BLOCK..CHUNK + BLOCK],
                    prop_oneof![Just(0), 0..2 * CHUNK as u64],
                    prop::bool::weighted(0.2),
                ),
                1..12,
            ),
        ) {
            let temp_file = tempfile::NamedTempFile::new().unwrap();
            let file = temp_file.as_file();
            let mut content = Vec::new();
            let mut direct = Direct { unsupported, ..Direct::default() };
            for (length, preallocated_zeros, is_followed_by_read) in writes {
                let offset = content.len();
                // Non-zero bytes, with a period that is not a multiple of the block size.
                content.extend((offset..offset + length).map(|position| (position % 251 + 1) as u8));
                let until = content.len() as u64 + preallocated_zeros;
                direct.write(file, offset as u64, &content[offset..], until).unwrap();
                let found = std::fs::read(temp_file.path()).unwrap();
                prop_assert!(found.len() as u64 >= until);
                prop_assert!(found.starts_with(&content));
                prop_assert!(found[content.len()..].iter().all(|byte| *byte == 0));
                if is_followed_by_read {
                    direct.disable(file).unwrap();
                    file.read_exact_at(&mut [0], 0).unwrap();
                }
            }
        }
    }
}
