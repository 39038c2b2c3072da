//! Atomically replaces the files of a data directory, even across a crash.
//!
//! | Subdirectory                 | Meaning                                                    |
//! |------------------------------|------------------------------------------------------------|
//! | `recovery.new`               | Being written. The old files are still current.            |
//! | `recovery`                   | Committed. Its files are being moved into place.           |
//! | `before-recovery`, `-2`, ... | The old files, which are never read again.                 |
//!
//! The commit is a single rename of the first to the second. After that, the directory's content
//! determines the next step, so [`finish`] can resume after a crash. Nodes call it at startup.

use crate::identity::{Identity, write_json};
use std::fs::{File, create_dir_all, remove_dir, remove_dir_all, rename};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

const NEW: &str = "recovery.new";
const COMMITTED: &str = "recovery";
/// The subdirectory of `recovery` into which the old files are moved.
const OLD_MOVING: &str = "before.new";
/// The name of that subdirectory once it has all the old files.
const OLD_MOVED: &str = "before";
const IDENTITY: &str = "identity.json";

/// Creates an empty directory for the new files.
pub fn begin(path: &Path) -> io::Result<PathBuf> {
    let new = path.join(NEW);
    match remove_dir_all(&new) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    create_dir_all(new.join(OLD_MOVING))?;
    Ok(new)
}

/// Writes the identity that belongs to the new files.
pub fn write_identity(new: &Path, identity: &Identity) -> io::Result<()> {
    write_json(new, IDENTITY, identity)
}

/// Commits the new files, which must be complete and durable.
pub fn commit(path: &Path) -> io::Result<()> {
    sync(&path.join(NEW))?;
    rename(path.join(NEW), path.join(COMMITTED))?;
    sync(path)
}

/// Whether committed files still have to be moved into place.
#[must_use]
pub fn is_pending(path: &Path) -> bool {
    path.join(COMMITTED).is_dir()
}

/// Moves committed files into place. Returns whether there were any. It is safe to call again after
/// an error.
pub fn finish(path: &Path) -> io::Result<bool> {
    if !is_pending(path) {
        return Ok(false);
    }
    while let Some((from, to)) = next(path)? {
        rename(&from, &to)?;
        for changed in [&from, &to] {
            sync(changed.parent().unwrap_or(path))?;
        }
    }
    remove_dir(path.join(COMMITTED))?;
    sync(path)?;
    Ok(true)
}

/// Returns the source and target of the next rename, or `None` if none is left. The steps are:
///
/// 1. Each old file moves from the data directory to `recovery/before.new`.
/// 2. That directory is renamed to `recovery/before`, which records that step 1 is complete.
/// 3. Each new file moves from `recovery` to the data directory.
/// 4. `recovery/before` becomes `before-recovery` in the data directory.
pub(super) fn next(path: &Path) -> io::Result<Option<(PathBuf, PathBuf)>> {
    let committed = path.join(COMMITTED);
    let old_moving = committed.join(OLD_MOVING);
    let old_moved = committed.join(OLD_MOVED);
    let step = |from: &Path, to: &Path, name: &str| Ok(Some((from.join(name), to.join(name))));
    if old_moving.exists() {
        // Steps 1 and 2. Everything in the data directory is old, except these.
        let stays = |name: &String| {
            [COMMITTED, "lock", "lost+found", "tls"].contains(&name.as_str())
                || name.starts_with("before-")
        };
        return match names(path)?.into_iter().find(|name| !stays(name)) {
            Some(name) => step(path, &old_moving, &name),
            None => Ok(Some((old_moving, old_moved))),
        };
    }
    // Steps 3 and 4.
    let mut new = names(&committed)?;
    new.retain(|name| name != OLD_MOVED);
    // The identity comes last, because a node without one does not start.
    new.sort_by_key(|name| name == IDENTITY);
    match new.first() {
        Some(name) => step(&committed, path, name),
        None if old_moved.exists() => Ok(Some((old_moved, free_name(path)))),
        None => Ok(None),
    }
}

/// Returns `before-recovery`, with a numeric suffix if that already exists.
fn free_name(path: &Path) -> PathBuf {
    let numbered = (2..).map(|number| path.join(format!("before-recovery-{number}")));
    let mut names = std::iter::once(path.join("before-recovery")).chain(numbered);
    names
        .find(|name| !name.exists())
        .expect("the sequence is infinite")
}

fn names(path: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(path)? {
        names.extend(entry?.file_name().into_string());
    }
    Ok(names)
}

fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}
