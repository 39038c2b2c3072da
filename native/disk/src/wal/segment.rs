//! The files of a log: their names, and what is in them.

use super::{Files, LogFile, WalError, io_error, names, sync_error};

/// A file that [`write_whole`] has not finished.
const DRAFT: &str = "rewritten.new";

/// One file of the log, and its content.
pub(super) struct Segment<F> {
    pub first: u64,
    pub name: String,
    pub file: F,
    pub bytes: Vec<u8>,
}

/// The file name of the segment that begins with this record.
#[must_use]
pub fn segment_name(first: u64) -> String {
    format!("log-{first:016x}.rwl")
}

/// The first record of the segment with this name; `None` if it is not a segment.
#[must_use]
pub fn segment_number(name: &str) -> Option<u64> {
    let hex = name.strip_prefix("log-")?.strip_suffix(".rwl")?;
    let number = u64::from_str_radix(hex, 16).ok()?;
    // A segment has only one name: other spellings of the same number do not count.
    (segment_name(number) == name).then_some(number)
}

/// Creates an empty segment. Its directory entry is not durable yet.
pub(super) fn create_file<F: Files>(files: &F, first: u64) -> Result<(String, F::File), WalError> {
    let name = segment_name(first);
    let file = files
        .create(&name)
        .map_err(io_error(format!("creating the log file {name}")))?;
    Ok((name, file))
}

/// Reads all files of a log, in order.
pub(super) fn read_segments<F: Files>(
    files: &F,
    names: Vec<String>,
) -> Result<Vec<Segment<F::File>>, WalError> {
    let mut segments = Vec::new();
    for name in names {
        let Some(first) = segment_number(&name) else {
            continue;
        };
        let mut file = files
            .open(&name)
            .map_err(io_error(format!("opening {name}")))?;
        let bytes = file.read().map_err(io_error(format!("reading {name}")))?;
        segments.push(Segment {
            first,
            name,
            file,
            bytes,
        });
    }
    segments.sort_by_key(|segment| segment.first);
    Ok(segments)
}

/// Keeps bytes under a name that is not read again, for people who want to examine them, unless an
/// earlier attempt has done so. The name is not durable yet.
pub(super) fn keep_copy<F: Files>(files: &F, name: &str, bytes: &[u8]) -> Result<(), WalError> {
    let names = names(files)?;
    let holds_them = |copy: &str| {
        let kept = files.open(copy).and_then(|mut file| file.read());
        kept.is_ok_and(|kept| kept == bytes)
    };
    let mut copies = (1..).map(|number| format!("damaged-{number}-{name}"));
    let copy = copies
        .find(|copy| !names.contains(copy) || holds_them(copy))
        .expect("there are numbers enough");
    if names.contains(&copy) {
        return Ok(());
    }
    write_whole(files, &copy, bytes)
}

/// Writes a file that gets its name only when it is complete and on disk. A failure leaves no part of
/// it, because the disk may be full. The name is not durable yet.
pub(super) fn write_whole<F: Files>(files: &F, name: &str, bytes: &[u8]) -> Result<(), WalError> {
    let failed = || io_error(format!("writing {name}"));
    if names(files)?.iter().any(|name| name == DRAFT) {
        files.remove(DRAFT).map_err(failed())?;
    }
    let write = || {
        let mut draft = files.create(DRAFT).map_err(failed())?;
        draft.write_at(0, bytes).map_err(failed())?;
        draft
            .sync()
            .map_err(sync_error(format!("syncing {name}")))?;
        files.rename(DRAFT, name).map_err(failed())
    };
    write().inspect_err(|_| {
        // If this fails too, the next attempt removes it.
        let _ = files.remove(DRAFT);
    })
}
