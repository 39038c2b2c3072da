//! Writes a backup as `FILE.partial`, and renames it once it is verified and durable. A file with
//! the final name is therefore always complete.

use super::{Preamble, Reader};
use std::fmt;
use std::fs::{File, OpenOptions, rename};
use std::io::{BufReader, Seek};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// A backup file that is being written. It is deleted if dropped before [`PartialBackup::finish`].
pub struct PartialBackup {
    /// The temporary file, to which the caller writes the backup.
    pub file: File,
    path: PathBuf,
    target: PathBuf,
    is_finished: bool,
}

/// Why a backup was not saved durably. Each message names the file.
#[derive(Debug, thiserror::Error)]
pub enum SaveError {
    /// No new backup was made.
    #[error("{0}")]
    Failed(String),
    /// The file is complete, but its directory entry may not be durable.
    #[error("{0}")]
    NotSynced(String),
}

impl PartialBackup {
    /// Creates the temporary file.
    ///
    /// # Errors
    /// It cannot be created, or another process is writing it.
    pub fn create(target: &Path) -> Result<PartialBackup, SaveError> {
        let mut name = target.as_os_str().to_owned();
        name.push(".partial");
        let path = PathBuf::from(name);
        // The file holds the cluster's data, so other users must not read it.
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).mode(0o600);
        let file = options.open(&path);
        let file = file
            .map_err(|err| SaveError::Failed(format!("cannot create {}: {err}", path.display())))?;
        if file.try_lock().is_err() {
            let target_name = target.display();
            return Err(SaveError::Failed(format!(
                "another backup is being written to {target_name}"
            )));
        }
        file.set_len(0).map_err(|err| {
            SaveError::Failed(format!("cannot write to {}: {err}", path.display()))
        })?;
        Ok(PartialBackup {
            file,
            path,
            target: target.to_path_buf(),
            is_finished: false,
        })
    }

    /// Verifies the backup by reading it back, then renames it. An existing file is overwritten
    /// only if `replace` is set.
    pub fn finish(mut self, replace: bool) -> Result<Preamble, SaveError> {
        let target_name = self.target.display();
        let failed = |err: &dyn fmt::Display| {
            SaveError::Failed(format!("{target_name}: {err}. No new backup was made"))
        };
        self.file.sync_all().map_err(|err| failed(&err))?;
        self.file.rewind().map_err(|err| failed(&err))?;
        let verified = Reader::open(BufReader::new(&self.file)).and_then(|first| {
            let preamble = first.preamble.clone();
            let mut next = Some(first);
            while let Some(mut reader) = next {
                while reader.next_key()?.is_some() {}
                next = reader.next_store()?;
            }
            Ok(preamble)
        });
        let preamble = verified.map_err(|err| failed(&err))?;
        if !replace && self.target.exists() {
            return Err(failed(&"another process created this file concurrently"));
        }
        let dir = match self.target.parent() {
            Some(dir) if !dir.as_os_str().is_empty() => dir,
            _ => Path::new("."),
        };
        rename(&self.path, &self.target).map_err(|err| failed(&err))?;
        self.is_finished = true;
        let synced = File::open(dir).and_then(|dir| dir.sync_all());
        synced.map_err(|err| {
            SaveError::NotSynced(format!(
                "{target_name} is complete but may not survive a power failure: {err}"
            ))
        })?;
        Ok(preamble)
    }
}

impl Drop for PartialBackup {
    fn drop(&mut self) {
        if !self.is_finished {
            let _ = std::fs::remove_file(&self.path);
        }
    }
}
