//! The folder of a node's snapshots: the names of the files, and how a file gets its name.
//!
//! | name               | is                                                            |
//! |--------------------|---------------------------------------------------------------|
//! | `INDEX-TERM.snap`  | in force: the newest valid one counts                         |
//! | `INDEX-TERM.staged`| received and verified; in force when the log says so          |
//! | `NAME.new`         | being written, and not read by any program                    |
//! | `damaged-NAME`     | could not be read at a start, and is not read again           |
//!
//! Guarantees: a file has one of the first two names only when all of it is on disk, and so is the
//! name (traps S3, D4).

use super::load::load;
use crate::Progress;
use crate::wal::{Files, LogFile};
use raftwerk_core::{ClusterId, LogId, SnapshotMeta};
use raftwerk_kv::Store;
use raftwerk_wire::newer::Newer;
use raftwerk_wire::snapshot::Head;
use std::fmt;
use std::io;

/// Bytes that are written and synced at a time. The log on the same disk has to wait for them, so
/// this must never be a whole snapshot.
pub const SYNC_BYTES: usize = 1 << 20;

/// The folder.
#[derive(Clone, Debug)]
pub struct Folder<F> {
    files: F,
    cluster: ClusterId,
    progress: Progress,
}

/// Why a file cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unusable {
    /// Its content differs from what was written.
    Damaged(String),
    /// It is intact, but belongs to another cluster.
    Foreign(String),
    /// It is intact, but a newer version wrote it. Treating it as damaged would discard data that
    /// the newer version can read.
    Newer(Newer),
}

impl fmt::Display for Unusable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unusable::Damaged(why) | Unusable::Foreign(why) => f.write_str(why),
            Unusable::Newer(newer) => newer.fmt(f),
        }
    }
}

/// Name of the snapshot that ends with an entry.
pub fn snap(last: LogId) -> String {
    format!("{}-{}.snap", last.index.0, last.term.0)
}

/// Its name when it was received and is not in force yet.
pub fn staged(last: LogId) -> String {
    format!("{}-{}.staged", last.index.0, last.term.0)
}

/// Its name while it is being written.
pub fn new(name: &str) -> String {
    format!("{name}.new")
}

/// The last entry of the snapshot with this name; `None` if the file is not of this kind.
#[must_use]
pub fn parse(name: &str, kind: &str) -> Option<LogId> {
    let (index, term) = name.strip_suffix(kind)?.split_once('-')?;
    let last = LogId::new(term.parse().ok()?, index.parse().ok()?);
    // A snapshot has only one name: other spellings of the same numbers do not count.
    [snap(last), staged(last)]
        .contains(&name.to_string())
        .then_some(last)
}

impl<F: Files> Folder<F> {
    /// The folder behind these files.
    pub fn new(files: F, cluster: ClusterId) -> Folder<F> {
        Folder {
            files,
            cluster,
            progress: Progress::default(),
        }
    }

    /// Makes [`load`](Self::load) report how many bytes it has read.
    #[must_use]
    pub fn with_progress(self, progress: Progress) -> Self {
        Folder { progress, ..self }
    }

    /// Snapshots in force, the newest first.
    ///
    /// # Errors
    /// The error of the operating system, here and in the functions below.
    pub fn in_force(&self) -> io::Result<Vec<LogId>> {
        let names = self.files.names()?;
        let mut found: Vec<LogId> = names.iter().filter_map(|n| parse(n, ".snap")).collect();
        found.sort_by_key(|last| std::cmp::Reverse((last.index, last.term)));
        Ok(found)
    }

    /// The files from which a node could start and their last entries, the newest first.
    /// `installed`: the last snapshot that the log says was installed.
    ///
    /// # Errors
    /// See [`Folder::in_force`].
    pub fn candidates(&self, installed: Option<LogId>) -> io::Result<Vec<(String, LogId)>> {
        let mut names = Vec::new();
        if let Some(last) = installed
            && self.has(&staged(last))?
        {
            names.push((staged(last), last));
        }
        let in_force = self.in_force()?.into_iter();
        names.extend(in_force.map(|last| (snap(last), last)));
        Ok(names)
    }

    /// Writes a snapshot, and then gives it its name.
    ///
    /// # Errors
    /// See [`Folder::in_force`].
    pub fn write(&self, meta: &SnapshotMeta, state: &[u8]) -> io::Result<()> {
        self.write_pieces(meta, |take| state.chunks(SYNC_BYTES).for_each(take))
    }

    /// The same for a state that is made piece by piece, each of at most [`SYNC_BYTES`].
    ///
    /// # Errors
    /// See [`Folder::in_force`].
    pub fn write_pieces(
        &self,
        meta: &SnapshotMeta,
        state: impl FnOnce(&mut dyn FnMut(&[u8])),
    ) -> io::Result<()> {
        let name = snap(meta.last);
        let head = self.head(meta)?;
        let mut file = self.create(&new(&name))?;
        file.write_at(0, &head)?;
        let (mut offset, mut written) = (head.len() as u64, Ok(()));
        state(&mut |piece| {
            if written.is_ok() {
                written = file.write_at(offset, piece).and_then(|()| file.sync());
                offset += piece.len() as u64;
            }
        });
        written?;
        self.rename(&new(&name), &name)
    }

    /// Creates the file for a snapshot that is being received. Returns the file and the offset of
    /// the state in it.
    ///
    /// # Errors
    /// See [`Folder::in_force`].
    pub fn begin(&self, meta: &SnapshotMeta) -> io::Result<(F::File, u64)> {
        let head = self.head(meta)?;
        let mut file = self.create(&new(&staged(meta.last)))?;
        file.write_at(0, &head)?;
        Ok((file, head.len() as u64))
    }

    /// Stages a received snapshot, which is complete, synced and verified.
    ///
    /// # Errors
    /// See [`Folder::in_force`].
    pub fn stage(&self, last: LogId) -> io::Result<()> {
        self.rename(&new(&staged(last)), &staged(last))
    }

    /// Puts a staged snapshot in force, because the log says that it was installed. After a crash
    /// it may already have that name.
    ///
    /// # Errors
    /// See [`Folder::in_force`]; or there is no file with either name.
    pub fn install(&self, last: LogId) -> io::Result<()> {
        if self.has(&staged(last))? {
            return self.rename(&staged(last), &snap(last));
        }
        if self.has(&snap(last))? {
            return Ok(());
        }
        let why = format!("the received snapshot up to {last} is missing from its directory");
        Err(io::Error::new(io::ErrorKind::NotFound, why))
    }

    /// Verifies a snapshot, and loads its store, which shares what it can with an `older` one.
    ///
    /// # Errors
    /// See [`Folder::in_force`].
    pub fn load(
        &self,
        name: &str,
        older: &Store,
    ) -> io::Result<Result<(SnapshotMeta, Store), Unusable>> {
        load(
            self.files.open(name)?,
            name,
            self.cluster,
            older,
            &self.progress,
        )
    }

    /// Sets a damaged file aside, replacing an earlier one of the same name.
    ///
    /// # Errors
    /// See [`Folder::in_force`].
    pub fn set_aside(&self, name: &str) -> io::Result<()> {
        self.rename(name, &format!("damaged-{name}"))
    }

    /// Removes snapshots in force that end before this one.
    ///
    /// # Errors
    /// See [`Folder::in_force`].
    pub fn remove_older(&self, than: LogId) -> io::Result<()> {
        for old in self.in_force()? {
            if old.index < than.index {
                self.files.remove(&snap(old))?;
            }
        }
        self.files.sync_dir()
    }

    /// Removes unfinished files and staged snapshots.
    ///
    /// # Errors
    /// See [`Folder::in_force`].
    pub fn remove_unfinished(&self) -> io::Result<()> {
        for name in self.files.names()? {
            if name.ends_with(".new") || parse(&name, ".staged").is_some() {
                self.files.remove(&name)?;
            }
        }
        self.files.sync_dir()
    }

    /// Removes a file if it exists.
    ///
    /// # Errors
    /// See [`Folder::in_force`].
    pub fn remove(&self, name: &str) -> io::Result<()> {
        if self.has(name)? {
            self.files.remove(name)?;
        }
        Ok(())
    }

    /// Free bytes on the disk; `None` if that is unknown.
    pub fn room(&self) -> Option<u64> {
        self.files.room()
    }

    /// Whether there is a file of this name.
    ///
    /// # Errors
    /// See [`Folder::in_force`].
    pub fn has(&self, name: &str) -> io::Result<bool> {
        Ok(self.files.names()?.iter().any(|found| found == name))
    }

    /// Creates a file, replacing one that is left from an earlier try.
    fn create(&self, name: &str) -> io::Result<F::File> {
        self.remove(name)?;
        self.files.create(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.files.rename(from, to)?;
        self.files.sync_dir()
    }

    fn head(&self, meta: &SnapshotMeta) -> io::Result<Vec<u8>> {
        let head = Head::new(self.cluster, meta.clone()).encode();
        head.map_err(|_| io::Error::other("a snapshot with too many members"))
    }
}
