//! Writes an export to a file, which is either complete or untouched.

use super::display;
use crate::base::output::Failure;
use raftwerk_disk::replace::replace_file;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Creates or replaces a file.
pub fn replace(path: &Path, text: &str) -> Result<(), Failure> {
    write_and_rename(path, text).map_err(|err| failure(path, &err))
}

/// Whether [`replace`] would discard the contents of a file.
pub fn would_change(path: &Path, text: &str) -> bool {
    let existing = fs::metadata(path).ok().filter(fs::Metadata::is_file);
    existing.is_some_and(|file| match file.len() {
        0 => false,
        bytes if bytes != text.len() as u64 => true,
        _ => !fs::read(path).is_ok_and(|contents| contents == text.as_bytes()),
    })
}

/// Creates a file that must not exist.
pub fn create(path: &Path, text: &str) -> Result<(), Failure> {
    let result = write_new(path, text).and_then(|()| sync_directory(path));
    result.map_err(|err| failure(path, &err))
}

fn failure(path: &Path, err: &io::Error) -> Failure {
    Failure::new("output", format!("cannot write {}: {err}", display(path)))
}

fn write_and_rename(path: &Path, text: &str) -> io::Result<()> {
    let existing = fs::metadata(path).ok();
    // Renaming must not replace a device, a pipe or a symbolic link.
    let path = match &existing {
        Some(metadata) if !metadata.is_file() => return fs::write(path, text),
        Some(_) => fs::canonicalize(path)?,
        None => path.to_path_buf(),
    };
    let temp_extension = format!("{}.partial", std::process::id());
    // The values may be secrets.
    replace_file(&path, &temp_extension, 0o600, text.as_bytes())?;
    existing.map_or(Ok(()), |old| fs::set_permissions(&path, old.permissions()))
}

fn write_new(path: &Path, text: &str) -> io::Result<()> {
    // The values may be secrets.
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(text.as_bytes())
        .and_then(|()| file.sync_all())
        .inspect_err(|_| drop(fs::remove_file(path)))
}

fn sync_directory(file: &Path) -> io::Result<()> {
    File::open(file.with_file_name("."))?.sync_all()
}
