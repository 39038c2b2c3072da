//! Small files of JSON, each of which is replaced as a whole.

use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

/// The size limit of such a file.
pub const MAX_FILE_BYTES: u64 = 64 << 10;

/// Replaces a file, as a whole or not at all. It is on disk when this returns.
///
/// # Errors
/// The file cannot be written, or would be too long to be read again.
pub fn replace<T: Serialize>(folder: &Path, name: &str, value: &T) -> io::Result<()> {
    let mut text = serde_json::to_vec_pretty(value)?;
    text.push(b'\n');
    if text.len() as u64 > MAX_FILE_BYTES {
        return Err(io::Error::other("the file would exceed its size limit"));
    }
    let draft = folder.join(format!("{name}.new"));
    let mut file = File::create(&draft)?;
    file.write_all(&text)?;
    file.sync_all()?;
    std::fs::rename(&draft, folder.join(name))?;
    File::open(folder)?.sync_all()
}

/// Reads a file; `None` if it does not exist.
///
/// # Errors
/// It exists but cannot be read or parsed.
pub fn read_small<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, String> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(|error| error.to_string())?,
    };
    let mut text = Vec::new();
    let read = file.take(MAX_FILE_BYTES).read_to_end(&mut text);
    read.map_err(|error| error.to_string())?;
    let value = serde_json::from_slice(&text).map(Some);
    value.map_err(|error| error.to_string())
}
