//! Subdirectories that are volumes of their own, such as a faster disk for the WAL.

use crate::wal::{DirFiles, Files};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

/// The only entry of a new file system.
const LOST_AND_FOUND: &str = "lost+found";

/// Whether `data` has a WAL directory that is more than an empty volume, or cannot be listed.
#[must_use]
pub fn has_log(data: &Path) -> bool {
    let log = data.join("log");
    match log.read_dir() {
        Ok(mut entries) => {
            !entries.all(|entry| entry.is_ok_and(|entry| entry.file_name() == LOST_AND_FOUND))
        }
        Err(_) => log.exists(),
    }
}

/// Whether `path` is a mount point, and so cannot be renamed.
pub(crate) fn is_mount_point(path: &Path) -> bool {
    // Device numbers do not reveal a bind mount. Renaming `.` always fails, but Linux first checks
    // that both paths are on one mount.
    !path.is_symlink()
        && fs::rename(path.join("."), path.join("../."))
            .is_err_and(|err| err.kind() == ErrorKind::CrossesDevices)
}

/// Renames `from`. If it is a mounted volume, its files move instead. An interrupted call can be
/// repeated.
pub fn move_entry(from: &Path, to: &Path) -> io::Result<()> {
    if is_mount_point(from) {
        move_files(from, to)
    } else {
        fs::rename(from, to)
    }
}

fn move_files(from: &Path, to: &Path) -> io::Result<()> {
    let target = DirFiles::new(to)?;
    for entry in from.read_dir()?.collect::<io::Result<Vec<_>>>()? {
        let copy = to.join(entry.file_name());
        if !entry.file_type()?.is_dir() {
            fs::copy(entry.path(), &copy)?;
            File::open(copy)?.sync_all()?;
            target.sync_dir()?;
            fs::remove_file(entry.path())?;
        } else if entry.file_name() != LOST_AND_FOUND {
            move_files(&entry.path(), &copy)?;
            fs::remove_dir(entry.path())?;
        }
    }
    File::open(from)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volume_has_no_log_once_its_files_have_moved() {
        let temp = tempfile::tempdir().unwrap();
        let data = temp.path();
        let log = data.join("log");
        fs::create_dir_all(log.join(LOST_AND_FOUND)).unwrap();
        fs::write(log.join("synced"), "7").unwrap();
        assert!(has_log(data) && !is_mount_point(&log));
        move_files(&log, &data.join("old")).unwrap();
        assert!(!has_log(data) && log.join(LOST_AND_FOUND).exists());
        assert_eq!(fs::read(data.join("old/synced")).unwrap(), b"7");
    }
}
