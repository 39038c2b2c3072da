//! The watermark: a small file with the number of the last synced record.
//!
//! It is written without a sync of its own, so it may be behind but never ahead.

use super::files::open_or_create;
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

/// Reads the watermark; 0 (nothing is known) if it is missing or damaged.
pub(super) fn read<F: Files>(files: &F, names: &[String]) -> Result<u64, WalError> {
    if !names.iter().any(|name| name == WATERMARK) {
        return Ok(0);
    }
    let content = files.open(WATERMARK).and_then(|mut file| file.read());
    let content = content.map_err(io_error(format!("reading {WATERMARK}")))?;
    let synced = content.first_chunk().copied().map_or(0, u64::from_le_bytes);
    Ok(if content == bytes(synced) { synced } else { 0 })
}

/// Opens the watermark file, or creates it.
pub(super) fn open<F: Files>(files: &F) -> Result<F::File, WalError> {
    open_or_create(files, WATERMARK).map_err(io_error(format!("opening {WATERMARK}")))
}
