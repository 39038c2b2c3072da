//! Replaces a file atomically and durably.
//!
//! `raftwerk-net` also compiles this file, so that it need not depend on the store. It may therefore
//! use only the standard library.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Writes `bytes` to a new file with the added extension `temp_extension`, and renames it to `path`.
///
/// # Errors
/// The file cannot be written. `path` then has either its old or its new content.
pub fn replace_file(path: &Path, temp_extension: &str, mode: u32, bytes: &[u8]) -> io::Result<()> {
    let temp = path.with_added_extension(temp_extension);
    // A leftover would keep its mode. If it cannot be removed, opening fails.
    let _ = fs::remove_file(&temp);
    let mut options = File::options();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(&temp)?;
    file.write_all(bytes)
        .and_then(|()| file.sync_all())
        .and_then(|()| fs::rename(&temp, path))
        .inspect_err(|_| drop(fs::remove_file(&temp)))?;
    File::open(path.with_file_name("."))?.sync_all()
}
