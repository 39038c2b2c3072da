//! A backup file under its temporary name, `FILE.partial`. It gets its final name when it is complete
//! and on disk, so a file of that name is always a whole backup.

use super::{Preamble, Reader};
use std::fmt;
use std::fs::{File, OpenOptions, rename};
use std::io::{BufReader, Seek};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// See the module. It is removed when it is dropped unfinished.
pub struct Partial {
    /// Where the backup is to be written.
    pub file: File,
    path: PathBuf,
    target: PathBuf,
    done: bool,
}

/// Why a backup file is not in its place for good; each in a sentence that names the file.
#[derive(Debug)]
pub enum SaveError {
    /// No new backup was made.
    Failed(String),
    /// The file is complete, but its name may not be on disk.
    NotSynced(String),
}

impl fmt::Display for SaveError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (SaveError::Failed(why) | SaveError::NotSynced(why)) = self;
        f.write_str(why)
    }
}

impl Partial {
    /// Creates the temporary file.
    ///
    /// # Errors
    /// It cannot be created, or another process is writing it.
    pub fn begin(target: &Path) -> Result<Partial, String> {
        let mut name = target.as_os_str().to_owned();
        name.push(".partial");
        let path = PathBuf::from(name);
        // It holds the data of the cluster: other users must not read it.
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).mode(0o600);
        let file = options.open(&path);
        let file = file.map_err(|why| format!("cannot create {}: {why}", path.display()))?;
        if file.try_lock().is_err() {
            let place = target.display();
            return Err(format!("another backup is being written to {place}"));
        }
        let emptied = file.set_len(0);
        emptied.map_err(|why| format!("cannot write to {}: {why}", path.display()))?;
        Ok(Partial {
            file,
            path,
            target: target.to_path_buf(),
            done: false,
        })
    }

    /// Reads the file again to check that it is complete, then gives it its final name. A file of
    /// that name is replaced only with `replace`.
    ///
    /// # Errors
    /// See [`SaveError`].
    pub fn finish(mut self, replace: bool) -> Result<Preamble, SaveError> {
        let place = self.target.display();
        let failed = |why: &dyn fmt::Display| {
            SaveError::Failed(format!("{place}: {why}. No new backup was made"))
        };
        self.file.sync_all().map_err(|why| failed(&why))?;
        self.file.rewind().map_err(|why| failed(&why))?;
        let whole = Reader::open(BufReader::new(&self.file)).and_then(|first| {
            let (preamble, mut next) = (first.preamble.clone(), Some(first));
            while let Some(mut reader) = next {
                while reader.next_key()?.is_some() {}
                next = reader.next_store()?;
            }
            Ok(preamble)
        });
        let preamble = whole.map_err(|why| failed(&why))?;
        if !replace && self.target.exists() {
            return Err(failed(&"another process created this file concurrently"));
        }
        let folder = match self.target.parent() {
            Some(folder) if !folder.as_os_str().is_empty() => folder,
            _ => Path::new("."),
        };
        rename(&self.path, &self.target).map_err(|why| failed(&why))?;
        self.done = true;
        let synced = File::open(folder).and_then(|folder| folder.sync_all());
        synced.map_err(|why| {
            SaveError::NotSynced(format!(
                "{place} is complete but may not survive a power failure: {why}"
            ))
        })?;
        Ok(preamble)
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        if !self.done {
            let _ = std::fs::remove_file(&self.path);
        }
    }
}
