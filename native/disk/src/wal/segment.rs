//! Segment files: naming, reading and atomic creation.

use super::{Files, LogFile, WalError, io_error, names, sync_error};

/// The temporary name that [`write_atomically`] uses.
const TEMP_NAME: &str = "rewritten.new";

/// A segment file and its content.
pub(super) struct Segment<F> {
    /// The number of its first record.
    pub first: u64,
    pub name: String,
    pub file: F,
    /// The file's length.
    pub length: usize,
    /// The file's content. A scan frees it once recovery can no longer need it.
    pub bytes: Vec<u8>,
}

/// The file name of the segment whose first record has this number.
#[must_use]
pub fn segment_name(first: u64) -> String {
    format!("log-{first:016x}.rwl")
}

/// Parses a segment name into the number of its first record. Returns `None` for other files.
#[must_use]
pub fn segment_number(name: &str) -> Option<u64> {
    let hex = name.strip_prefix("log-")?.strip_suffix(".rwl")?;
    let number = u64::from_str_radix(hex, 16).ok()?;
    // Accept only the canonical spelling of the number.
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

/// Reads all segments, oldest first.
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
            length: bytes.len(),
            bytes,
        });
    }
    segments.sort_by_key(|segment| segment.first);
    Ok(segments)
}

/// Saves `bytes` as `damaged-N-NAME` for manual analysis, unless an identical copy exists. The
/// caller must sync the directory.
pub(super) fn save_corrupt_copy<F: Files>(
    files: &F,
    name: &str,
    bytes: &[u8],
) -> Result<(), WalError> {
    let names = names(files)?;
    let is_identical = |copy: &str| {
        let saved = files.open(copy).and_then(|mut file| file.read());
        saved.is_ok_and(|saved| saved == bytes)
    };
    let mut copies = (1..).map(|number| format!("damaged-{number}-{name}"));
    let copy = copies
        .find(|copy| !names.contains(copy) || is_identical(copy))
        .expect("the sequence is infinite");
    if names.contains(&copy) {
        return Ok(());
    }
    write_atomically(files, &copy, bytes)
}

/// Writes a file under a temporary name, syncs it and renames it. A failure removes the partial
/// file, because the disk may be full. The caller must sync the directory.
pub(super) fn write_atomically<F: Files>(
    files: &F,
    name: &str,
    bytes: &[u8],
) -> Result<(), WalError> {
    let failed = || io_error(format!("writing {name}"));
    if names(files)?.iter().any(|name| name == TEMP_NAME) {
        files.remove(TEMP_NAME).map_err(failed())?;
    }
    let write = || {
        let mut temp = files.create(TEMP_NAME).map_err(failed())?;
        temp.write_at(0, bytes).map_err(failed())?;
        temp.sync().map_err(sync_error(format!("syncing {name}")))?;
        files.rename(TEMP_NAME, name).map_err(failed())
    };
    write().inspect_err(|_| {
        // If this fails too, the next attempt removes it.
        let _ = files.remove(TEMP_NAME);
    })
}
