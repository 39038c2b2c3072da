//! What the log needs of a file system, and the real one.
//!
//! The log uses only [`Files`], so that tests can run it on a file system that fails, forgets what
//! was not synced, and tears what was being written.

use super::direct::Direct;
use super::removal;
use rustix::io::Errno;
use std::fs::{File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Pause before another attempt to open a file, when the process had too many.
pub(super) const NO_FILE_PAUSE: Duration = Duration::from_millis(50);

/// One directory.
pub trait Files: Send + 'static {
    /// One open file.
    type File: LogFile;

    /// Names of all files.
    ///
    /// # Errors
    /// The error of the operating system, here and in the functions below.
    fn names(&self) -> io::Result<Vec<String>>;

    /// Creates an empty file. It must not exist.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn create(&self, name: &str) -> io::Result<Self::File>;

    /// Opens a file for reading and writing.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn open(&self, name: &str) -> io::Result<Self::File>;

    /// Removes a file.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Renames a file, replacing the one that has the new name. Not durable before
    /// [`Files::sync_dir`].
    ///
    /// # Errors
    /// See [`Files::names`].
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Makes names that were created, changed or removed durable (trap D4).
    ///
    /// # Errors
    /// See [`Files::names`].
    fn sync_dir(&self) -> io::Result<()>;

    /// Free bytes on this file system; `None` if that is unknown.
    fn room(&self) -> Option<u64>;
}

/// One open file.
pub trait LogFile: Send + 'static {
    /// Reads all of it.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn read(&mut self) -> io::Result<Vec<u8>>;

    /// Fills a buffer with the bytes at an offset.
    ///
    /// # Errors
    /// See [`Files::names`]; or the file ends before the buffer is full.
    fn read_at(&mut self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let all = self.read()?;
        let mut rest = all.get(offset as usize..).unwrap_or_default();
        rest.read_exact(buffer)
    }

    /// Writes all bytes at an offset; the file grows as needed.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Writes at the end of what the file holds: nothing but zeros lies behind `offset`. Adds zeros up
    /// to `until`, and may add some more.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn write_end(&mut self, offset: u64, bytes: &[u8], until: u64) -> io::Result<()> {
        self.write_at(offset, &padded(offset, bytes, until))
    }

    /// Returns when everything written, and the file's length, is on disk.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn sync(&mut self) -> io::Result<()>;

    /// How many bytes it has.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn length(&self) -> io::Result<u64>;

    /// Cuts the file to a length.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn set_len(&mut self, length: u64) -> io::Result<()>;
}

/// Opens a file, or creates it if it is missing.
pub(crate) fn open_or_create<F: Files>(files: &F, name: &str) -> io::Result<F::File> {
    match files.open(name) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => files.create(name),
        opened => opened,
    }
}

/// The bytes for `offset`, with zeros up to `until`.
pub(super) fn padded(offset: u64, bytes: &[u8], until: u64) -> Vec<u8> {
    let mut padded = bytes.to_vec();
    padded.resize(bytes.len().max(until.saturating_sub(offset) as usize), 0);
    padded
}

/// Whether the process or the machine has too many open files (`EMFILE`, `ENFILE`). That says
/// nothing about the disk, and the call changed nothing.
#[must_use]
pub fn lacks_files(error: &io::Error) -> bool {
    let none_left = [Errno::MFILE, Errno::NFILE].map(|errno| errno.raw_os_error());
    error
        .raw_os_error()
        .is_some_and(|code| none_left.contains(&code))
}

/// Repeats `work` until a file can be opened for it. `work` must open its files before it changes
/// anything.
///
/// # Errors
/// Any other error of `work`.
pub fn with_a_file<T>(mut work: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match work() {
            Err(error) if lacks_files(&error) => std::thread::sleep(NO_FILE_PAUSE),
            done => return done,
        }
    }
}

/// A directory of the real file system.
#[derive(Clone, Debug)]
pub struct DirFiles {
    path: PathBuf,
    /// Kept open, so that a sync of the directory cannot fail for lack of files.
    dir: Arc<File>,
}

impl DirFiles {
    /// Uses this directory, and creates it durably if it is missing.
    ///
    /// # Errors
    /// See [`Files::names`].
    pub fn new(path: &Path) -> io::Result<DirFiles> {
        if !path.is_dir() {
            let parent = path.parent().filter(|parent| *parent != Path::new(""));
            let parent = parent.map(DirFiles::new).transpose()?;
            std::fs::create_dir_all(path)?;
            parent.map_or(Ok(()), |parent| parent.sync_dir())?;
        }
        Ok(DirFiles {
            path: path.to_path_buf(),
            dir: Arc::new(File::open(path)?),
        })
    }
}

impl Files for DirFiles {
    type File = DiskFile;

    fn names(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for found in std::fs::read_dir(&self.path)? {
            names.extend(found?.file_name().into_string());
        }
        Ok(names)
    }

    fn create(&self, name: &str) -> io::Result<DiskFile> {
        DiskFile::open(&self.path.join(name), true)
    }

    fn open(&self, name: &str) -> io::Result<DiskFile> {
        DiskFile::open(&self.path.join(name), false)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        // The write that has found the disk full needs the space of the reserve at once.
        if name == super::RESERVE {
            return std::fs::remove_file(self.path.join(name));
        }
        removal::remove(&self.path.join(name))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        std::fs::rename(self.path.join(from), self.path.join(to))
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.dir.sync_all()
    }

    fn room(&self) -> Option<u64> {
        let found = rustix::fs::statvfs(&self.path).ok()?;
        // A file system that reports no size, such as ramfs, is not full.
        if found.f_blocks == 0 {
            return None;
        }
        found.f_bavail.checked_mul(found.f_frsize)
    }
}

/// A file of the real file system.
#[derive(Debug)]
pub struct DiskFile {
    file: File,
    direct: Direct,
}

impl DiskFile {
    fn open(path: &Path, is_new: bool) -> io::Result<DiskFile> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(is_new);
        Ok(DiskFile {
            file: options.open(path)?,
            direct: Direct::default(),
        })
    }

    /// The file, for calls that go through the page cache.
    fn cached(&mut self) -> io::Result<&File> {
        self.direct.leave(&self.file)?;
        Ok(&self.file)
    }
}

impl LogFile for DiskFile {
    fn read(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.cached()?.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn read_at(&mut self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.cached()?.read_exact_at(buffer, offset)
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.cached()?.write_all_at(bytes, offset)
    }

    fn write_end(&mut self, offset: u64, bytes: &[u8], until: u64) -> io::Result<()> {
        self.direct.write(&self.file, offset, bytes, until)
    }

    fn sync(&mut self) -> io::Result<()> {
        // `fdatasync` also writes the length, which is needed to read the data back.
        self.file.sync_data()
    }

    fn length(&self) -> io::Result<u64> {
        self.file.metadata().map(|meta| meta.len())
    }

    fn set_len(&mut self, length: u64) -> io::Result<()> {
        self.cached()?.set_len(length)
    }
}
