//! The watermark: a small file with the number of the last synced record.
//!
//! It is written without a sync of its own, so it may be behind but never ahead.

use super::{Files, LogFile, WalError, io_error};

/// Its name.
pub const WATERMARK: &str = "synced";

/// Content of the watermark file.
pub(super) fn bytes(synced: u64) -> [u8; 16] {
    let mut content = [0; 16];
    content[..8].copy_from_slice(&synced.to_le_bytes());
    content[8..].copy_from_slice(&(!synced.wrapping_mul(0x9e37_79b9_7f4a_7c15)).to_le_bytes());
    content
}

/// Reads the watermark; 0 (nothing is known) if it is damaged.
pub(super) fn read(content: &[u8]) -> u64 {
    let Some(number) = content.first_chunk::<8>() else {
        return 0;
    };
    let synced = u64::from_le_bytes(*number);
    if content == bytes(synced) { synced } else { 0 }
}

/// Opens the watermark file, or creates it.
pub(super) fn open<F: Files>(files: &F, names: &[String]) -> Result<(F::File, u64), WalError> {
    let there = names.iter().any(|name| name == WATERMARK);
    let opened = if there {
        files.open(WATERMARK)
    } else {
        files.create(WATERMARK)
    };
    let mut watermark = opened.map_err(io_error(format!("opening {WATERMARK}")))?;
    let content = watermark
        .read()
        .map_err(io_error(format!("reading {WATERMARK}")))?;
    Ok((watermark, read(&content)))
}
