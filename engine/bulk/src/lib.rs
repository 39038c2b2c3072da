//! Operations on many keys, shared by the command line and the web UI.
//!
//! ```text
//! cluster --export--> file --parse--> Operation --plan--> Plan --apply--> Outcome
//!                                         ^                                  |
//!                                         +-------------- undo --------------+
//! ```
//!
//! A [`Plan`] records the revision of every key that it changes, and its transactions compare those
//! revisions. It omits keys that already have the wanted value, so planning the same [`Operation`]
//! again resumes it after a failure. [`verify`] then reports what other clients did in the meantime.
//!
//! The caller's [`Transport`] performs all I/O. Only root may read the range map, so this crate
//! finds range boundaries from the responses to ordinary requests.

mod apply;
mod batches;
mod browse;
mod concurrent;
mod destination;
mod diff;
mod error;
mod escape;
mod file;
mod neighbor;
mod plan;
mod preflight;
mod prune;
mod read;
mod requests;
mod space;
pub mod text;
mod transport;
mod undo;
mod verify;

pub use apply::{Outcome, apply};
pub use destination::{Ambiguity, Destination, ends_within_name, partial_prefix};
pub use diff::{Diff, Hunk, unchanged};
pub use error::{Access, Error};
pub use escape::{escape_key, escape_line, is_binary, unescape_key};
pub use file::{
    Document, Export, Format, export, export_at, export_found, export_old_values, parse,
    parse_with_leased,
};
pub use neighbor::find_neighbor;
pub use plan::{Change, Kind, Operation, Plan, Selection, plan};
pub use read::{Found, Stored};
pub use requests::conditional_write;
pub use transport::{Phase, Progress, Request, Response, Transport};
pub use verify::{Drift, verify};

/// A key or value.
pub type Bytes = std::sync::Arc<[u8]>;

/// The size limit for a file, and for the source or destination keys and values of an operation.
pub const MAX_FILE_BYTES: usize = 64 << 20;

/// The maximum number of keys in a file or selection.
pub const MAX_KEYS: usize = 500_000;

fn check_size(keys: usize, bytes: usize) -> Result<(), Error> {
    if keys > MAX_KEYS || bytes > MAX_FILE_BYTES {
        return Err(Error::TooLarge);
    }
    Ok(())
}

fn common_prefix<'a>(keys: impl IntoIterator<Item = &'a Bytes>) -> &'a [u8] {
    let common = keys.into_iter().map(|key| &key[..]).reduce(|prefix, key| {
        if key.starts_with(prefix) {
            return prefix;
        }
        &prefix[..prefix.iter().zip(key).take_while(|(a, b)| a == b).count()]
    });
    common.unwrap_or_default()
}

/// A path up to and including its last slash.
#[must_use]
pub fn parent_folder(path: &[u8]) -> &[u8] {
    let slash = path.iter().rposition(|byte| *byte == b'/');
    &path[..slash.map_or(0, |at| at + 1)]
}
