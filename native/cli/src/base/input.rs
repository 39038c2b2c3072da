//! Reads a file argument, where `-` stands for standard input.

use crate::base::output::Failure;
use raftwerk_bulk::escape_key;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// The argument's name for a message, without terminal escapes.
pub fn name(path: &Path) -> String {
    if path == Path::new("-") {
        "standard input".into()
    } else {
        escape_key(path.as_os_str().as_bytes())
    }
}

/// Reads up to one byte more than `max_bytes`, so that the caller can detect an oversized file.
pub fn read(path: &Path, max_bytes: usize) -> Result<Vec<u8>, Failure> {
    let failure = |err| Failure::new("input", format!("cannot read {}: {err}", name(path)));
    let input: Box<dyn Read> = if path == Path::new("-") {
        Box::new(io::stdin())
    } else {
        Box::new(File::open(path).map_err(failure)?)
    };
    let mut bytes = Vec::new();
    let mut input = input.take(max_bytes as u64 + 1);
    input.read_to_end(&mut bytes).map_err(failure)?;
    Ok(bytes)
}
