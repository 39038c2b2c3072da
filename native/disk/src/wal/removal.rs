//! Deletes large files without stalling the WAL.
//!
//! A file system frees all blocks of a file in one journal transaction, which blocks every fsync on
//! that disk. So a large file is unlinked while it is still open, and a background thread truncates
//! it in steps. If the process exits first, the file system frees the rest.

use crate::limits::{REMOVAL_BYTES, REMOVAL_STEP_BYTES};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Deletes a file. A large file's space is freed asynchronously.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    let is_large = path.symlink_metadata()?.len() > REMOVAL_BYTES;
    let handle = is_large.then(|| OpenOptions::new().write(true).open(path));
    std::fs::remove_file(path)?;
    // If anything below fails, closing the file frees its space in one step.
    if let Some(Ok(file)) = handle {
        let thread = std::thread::Builder::new().name("removal".to_string());
        let _ = thread.spawn(move || truncate_gradually(&file));
    }
    Ok(())
}

/// Waits for [`open_shared`] readers to finish, then truncates the file unless it is still linked.
fn truncate_gradually(file: &File) -> io::Result<()> {
    file.lock()?;
    let metadata = file.metadata()?;
    // An operator may have made a hard link as a copy.
    if metadata.nlink() > 0 {
        return Ok(());
    }
    let mut length = metadata.len();
    while length > 0 {
        length = length.saturating_sub(REMOVAL_STEP_BYTES);
        file.set_len(length)?;
        file.sync_data()?;
    }
    Ok(())
}

/// Opens a file for reading, with a shared lock that keeps a node from truncating it after
/// deletion.
pub fn open_shared(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    // On a file system without locks, `truncate_gradually` fails as well.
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
    fn truncation_waits_for_links_and_readers() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("large");
        let length = REMOVAL_BYTES + 1;
        let file = File::create(&path).unwrap();
        file.set_len(length).unwrap();
        // A file that still has a name is not truncated.
        truncate_gradually(&file).unwrap();
        file.unlock().unwrap();
        assert_eq!(file.metadata().unwrap().len(), length);

        // A removed file is truncated only after its last reader has closed it.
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
