//! Removes parts of the log: files that a snapshot covers, and everything when a snapshot is
//! installed or lost (paper 7; traps S3, S4, D3).

use super::note::Note;
use super::{Files, Wal, WalError, io_error, sync_dir};
use raftwerk_core::{Index, LogId, SnapshotMeta, Suspicion, Write, WriteSeq};

/// A file with less content is not worth replacing at a trim.
const LEAST_BYTES: u64 = 64 << 10;

impl<F: Files> Wal<F> {
    /// Removes files that contain only entries up to `covered`, because a snapshot on disk covers
    /// these. The oldest files go first, so that the rest is a log at any time. The next write
    /// begins a new file, so that the present one can be removed at a later trim.
    pub(super) fn drop_files(&mut self, covered: Index) -> Result<(), WalError> {
        self.roll |= self.offset >= (self.sizes.segment / 4).min(LEAST_BYTES);
        while let Some(name) = self.chain.useless(covered) {
            let what = format!("removing the log file {name}");
            self.files.remove(name).map_err(io_error(what))?;
            self.sync_dir()?;
            self.chain.drop_oldest();
        }
        Ok(())
    }

    /// Continues the log after the snapshot in force, because the log ends before it.
    pub fn restart(&mut self, last: LogId) -> Result<(), WalError> {
        self.append(&[restart(last)])
    }

    /// Empties the log, because the snapshot before it cannot be read and no other one reaches that
    /// far: everything on this disk is lost. It notes that first. Copies of the files stay, under
    /// names that are not read again. Returns what the node can no longer know.
    ///
    /// # Errors
    /// See [`Wal::append`].
    pub fn lose_all(&mut self, noted: Option<Suspicion>) -> Result<Suspicion, WalError> {
        let to = noted.map_or(Some(self.end), |old| old.to.map(|to| to.max(self.end)));
        let suspicion = Suspicion {
            from: Index(1),
            to: to.map(|to| to.max(Index(1))),
            since: self.hard_state.term,
        };
        self.lose(suspicion, |wal| {
            wal.keep_files()?;
            wal.restart(LogId::ORIGIN)
        })
    }

    /// Cuts off an entry and everything after it. The entry can be read but is useless, because it
    /// was damaged before it was written. This is noted first. The bytes of the entry and copies of
    /// all files of the log are kept, under names that are not read again. Returns what the node
    /// can no longer know.
    ///
    /// # Errors
    /// See [`Wal::append`].
    ///
    /// # Panics
    /// If the entry is not in the log.
    pub fn lose_from(
        &mut self,
        from: Index,
        held: &[u8],
        noted: Option<Suspicion>,
    ) -> Result<Suspicion, WalError> {
        assert!(from <= self.end, "an entry of this log");
        let to = noted.map_or(Some(self.end), |old| old.to.map(|to| to.max(self.end)));
        let suspicion = Suspicion {
            from: noted.map_or(from, |old| old.from.min(from)),
            to,
            since: self.hard_state.term,
        };
        self.lose(suspicion, |wal| {
            let read = io_error("reading the log directory");
            let names = wal.files.names().map_err(read)?;
            super::rot::keep_copy(&wal.files, &names, &format!("entry-{}", from.0), held)?;
            // Later entries may have been promised as well. Someone who restores them by hand finds
            // them there.
            wal.keep_files()?;
            wal.append(&[cut(from)])
        })
    }

    /// Notes what the log is about to lose, and then that it is cut. If the machine stops in between,
    /// the next start finishes the cut.
    fn lose(
        &mut self,
        suspicion: Suspicion,
        cut: impl FnOnce(&mut Self) -> Result<(), WalError>,
    ) -> Result<Suspicion, WalError> {
        let mut note = Note {
            suspicion,
            hard_state: self.hard_state,
            cut: false,
        };
        note.write(&self.files)?;
        cut(self)?;
        note.cut = true;
        note.write(&self.files)?;
        Ok(suspicion)
    }

    /// Copies all files of the log, for people who want to examine them.
    fn keep_files(&self) -> Result<(), WalError> {
        let read = io_error("reading the log directory");
        let names = self.files.names().map_err(read)?;
        for name in names.iter().filter(|name| name.starts_with("log-")) {
            let what = || io_error(format!("keeping {name}"));
            let bytes = super::LogFile::read(&mut self.files.open(name).map_err(what())?);
            super::rot::keep_copy(&self.files, &names, name, &bytes.map_err(what())?)?;
        }
        self.sync_dir()
    }

    pub(super) fn sync_dir(&self) -> Result<(), WalError> {
        sync_dir(&self.files)
    }
}

/// A write that only replaces the log with a snapshot.
fn restart(last: LogId) -> Write {
    let meta = SnapshotMeta {
        last,
        ..SnapshotMeta::default()
    };
    Write {
        install: Some(meta.into()),
        ..nothing()
    }
}

/// A write that only removes an entry and everything after it.
fn cut(from: Index) -> Write {
    Write {
        cut_from: Some(from),
        ..nothing()
    }
}

fn nothing() -> Write {
    Write {
        seq: WriteSeq(0),
        install: None,
        hard_state: None,
        cut_from: None,
        append: [].into(),
        trim_to: None,
        must_sync: true,
    }
}
