//! The watermark: a small file with the number of the last synced record.
//!
//! It lets recovery tell a corrupt final batch from a torn one. It is never synced on its own, so
//! it may lag behind the WAL but is never ahead.

use super::files::open_or_create;
use super::{Files, LogFile, WalError, io_error};

/// The name of the watermark file.
pub const WATERMARK: &str = "synced";

/// Encodes a record number, followed by a hash of it.
pub(super) fn bytes(synced: u64) -> [u8; 16] {
    let mut content = [0; 16];
    content[..8].copy_from_slice(&synced.to_le_bytes());
    content[8..].copy_from_slice(&(!synced.wrapping_mul(0x9e37_79b9_7f4a_7c15)).to_le_bytes());
    content
}

/// Reads the watermark. Returns 0 if the file is missing or corrupt.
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
