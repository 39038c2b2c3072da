//! Retires a log whose content has moved into the shared log (`shared`).
//!
//! One rename puts a mark among its files. Before that the log is in force, and after that its copy.
//! The mark is a log file of a format that no version reads, so [`Wal::open`] of every version refuses
//! the directory, instead of starting from an outdated term, vote and entries.

use super::files::NO_FILE_PAUSE;
use super::inspect::{Ending, inspect_log};
use super::{
    Files, LogFile, NOTE, RESERVE, State, WATERMARK, Wal, WalError, io_error, segment_name,
    segment_number, sync_dir, sync_error, with_a_file,
};
use raftwerk_wire::record::{self, Kind, Opening};
use std::io;

/// The mark is named after this record, which no log reaches.
const MARK: u64 = u64::MAX;

/// The mark while it is being written.
const DRAFT: &str = "retired.new";

/// Whether the log in this directory is retired.
///
/// # Errors
/// The directory cannot be read.
pub fn is_retired<F: Files>(files: &F) -> io::Result<bool> {
    Ok(files.names()?.contains(&segment_name(MARK)))
}

/// Whether a copy of the log fits on its disk, and leaves as much for everything else.
pub fn has_room_for_copy<F: Files>(files: &F) -> bool {
    let names = files.names().unwrap_or_default();
    let segments = names.iter().filter(|name| segment_number(name).is_some());
    let lengths = segments.flat_map(|name| files.open(name)?.length());
    let bytes: u64 = lengths.sum();
    files.room().is_none_or(|room| room / 2 >= bytes)
}

/// Removes the files of a retired log. Call it at every start, before the copy is changed.
///
/// # Errors
/// The disk failed.
pub fn clear<F: Files>(files: &F) -> Result<(), WalError> {
    // The process may have died after the rename, and before that was on disk.
    sync_dir(files)?;
    let read = io_error("reading the log directory");
    for name in with_a_file(|| files.names()).map_err(read)? {
        let is_segment = segment_number(&name).is_some_and(|first| first != MARK);
        if is_segment || [WATERMARK, NOTE, RESERVE].contains(&name.as_str()) {
            let what = io_error(format!("removing {name}"));
            files.remove(&name).map_err(what)?;
        }
    }
    Ok(())
}

impl<F: Files> Wal<F> {
    /// The directory of the log.
    pub fn files(&self) -> &F {
        &self.files
    }

    /// Reads everything that was written, for a copy.
    ///
    /// # Errors
    /// The files cannot be read, or are not what was written.
    pub fn read_back(&self) -> Result<State, String> {
        let found = loop {
            match inspect_log(&self.files) {
                Err(error) if error.lacks_files() => std::thread::sleep(NO_FILE_PAUSE),
                found => break found.map_err(|error| error.to_string())?,
            }
        };
        let state = found.state;
        let is_whole = (state.hard_state, state.end()) == (self.hard_state, self.end);
        if found.end == Ending::Clean && is_whole {
            Ok(state)
        } else {
            Err("the log is not what was written. Start the node again to repair it".to_string())
        }
    }

    /// Puts the copy in force, which must be complete and on disk. Returns the directory, for
    /// [`clear`].
    ///
    /// # Errors
    /// The disk failed. It is unknown which of the two is in force, so neither may be written.
    pub fn retire(mut self) -> Result<F, WalError> {
        let opening = Opening {
            format: record::RETIRED,
            ..self.opening
        };
        let mut bytes = Vec::new();
        record::push(&mut bytes, Kind::Open, MARK, 0, &opening);
        let what = || io_error(format!("writing {DRAFT}"));
        let mut draft = self.with_reserve(|Wal { files, .. }| {
            let names = with_a_file(|| files.names()).map_err(what())?;
            if names.iter().any(|name| name == DRAFT) {
                files.remove(DRAFT).map_err(what())?;
            }
            let mut draft = with_a_file(|| files.create(DRAFT)).map_err(what())?;
            draft.write_at(0, &bytes).map_err(what())?;
            Ok(draft)
        })?;
        draft
            .sync()
            .map_err(sync_error(format!("syncing {DRAFT}")))?;
        let renamed = self.files.rename(DRAFT, &segment_name(MARK));
        renamed.map_err(what())?;
        self.sync_dir()?;
        Ok(self.files)
    }
}
