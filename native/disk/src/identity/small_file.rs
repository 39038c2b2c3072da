//! Small JSON files that are replaced atomically.

use super::NODE_KEY_FILE;
use crate::replace::replace_file;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// The size limit of these files.
pub const MAX_FILE_BYTES: u64 = 64 << 10;

/// Replaces a file atomically and durably.
///
/// # Errors
/// The file cannot be written, or would be too long to be read again.
pub fn write_json<T: Serialize>(dir: &Path, name: &str, value: &T) -> io::Result<()> {
    let is_secret = name == NODE_KEY_FILE;
    // Indented, each byte of a key would take a line.
    let mut text = match is_secret {
        true => serde_json::to_vec(value)?,
        false => serde_json::to_vec_pretty(value)?,
    };
    text.push(b'\n');
    if text.len() as u64 > MAX_FILE_BYTES {
        return Err(io::Error::other("the file would exceed its size limit"));
    }
    let mode = if is_secret { 0o600 } else { 0o666 };
    replace_file(&dir.join(name), "new", mode, &text)
}

/// Reads a file; `None` if it does not exist.
///
/// # Errors
/// It exists but cannot be read or parsed.
pub fn read_json<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };
    let mut text = Vec::new();
    file.take(MAX_FILE_BYTES).read_to_end(&mut text)?;
    Ok(Some(serde_json::from_slice(&text)?))
}
