//! Removes a large file without holding up the log.
//!
//! A file system frees all blocks of a file in one transaction of its journal, and every sync on
//! that disk waits for it. So a large file loses its name at once, and a thread then shortens it step
//! by step. If the process ends meanwhile, the file system frees the rest.

use crate::limits::{REMOVAL_BYTES, REMOVAL_STEP_BYTES};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Removes a file. The space of a large one is free a little later.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    let is_large = path.symlink_metadata()?.len() > REMOVAL_BYTES;
    let kept = is_large.then(|| OpenOptions::new().write(true).open(path));
    std::fs::remove_file(path)?;
    // Whatever fails from here on, closing the file frees it at once.
    if let Some(Ok(file)) = kept {
        let thread = std::thread::Builder::new().name("removal".to_string());
        let _ = thread.spawn(move || shorten(&file));
    }
    Ok(())
}

/// Waits for the readers of [`open_shared`], and empties the file unless it has another name.
fn shorten(file: &File) -> io::Result<()> {
    file.lock()?;
    let found = file.metadata()?;
    // An operator may have made a hard link as a copy.
    let mut length = if found.nlink() == 0 { found.len() } else { 0 };
    while length > 0 {
        length = length.saturating_sub(REMOVAL_STEP_BYTES);
        file.set_len(length)?;
        file.sync_data()?;
    }
    Ok(())
}

/// Opens a file for reading. It stays whole while it is open, even if a node removes it.
///
/// # Errors
/// The error of the operating system.
pub fn open_shared(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    // On a file system without locks, `shorten` fails as well.
    let _ = file.lock_shared();
    if file.metadata()?.nlink() == 0 {
        return Err(io::ErrorKind::NotFound.into());
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_shortened_only_without_other_names_and_readers() {
        let folder = tempfile::tempdir().unwrap();
        let (path, length) = (folder.path().join("large"), REMOVAL_BYTES + 1);
        let file = File::create(&path).unwrap();
        file.set_len(length).unwrap();
        shorten(&file).unwrap();
        file.unlock().unwrap();
        assert_eq!(file.metadata().unwrap().len(), length);

        let reader = open_shared(&path).unwrap();
        remove(&path).unwrap();
        assert!(!path.exists() && file.try_lock().is_err());
        assert_eq!(reader.metadata().unwrap().len(), length);
        drop(reader);
        while file.metadata().unwrap().len() > 0 {
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
    }
}
