//! Replaces all old files by new ones, or none, whenever the machine stops.
//!
//! | folder in the data directory | means                                                      |
//! |------------------------------|------------------------------------------------------------|
//! | `recovery.new`               | being written; the old files are in force                  |
//! | `recovery`                   | complete and in force; its files are being moved to their places |
//! | `before-recovery`, `-2`, ... | the old files, which no program reads                      |
//!
//! One rename turns the first into the second. From then on the next step follows from what is
//! there ([`next`]), so [`finish`] can continue wherever a crash has interrupted it. A node that
//! starts calls it too.

use crate::identity::{Identity, replace};
use std::fs::{File, create_dir_all, remove_dir, remove_dir_all, rename};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

const NEW: &str = "recovery.new";
const READY: &str = "recovery";
/// Folders in `recovery` for the old files: while they are moved there, and when all of them are
/// there.
const LEAVING: &str = "before.new";
const LEFT: &str = "before";
const IDENTITY: &str = "identity.json";

/// Makes an empty folder for the new files.
///
/// # Errors
/// The error of the operating system, here and in the functions below.
pub fn begin(path: &Path) -> io::Result<PathBuf> {
    let new = path.join(NEW);
    match remove_dir_all(&new) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    create_dir_all(new.join(LEAVING))?;
    Ok(new)
}

/// Writes the identity that belongs to the new files.
pub fn write_identity(new: &Path, identity: &Identity) -> io::Result<()> {
    replace(new, IDENTITY, identity)
}

/// Puts the new files in force. They must be complete and on disk.
pub fn commit(path: &Path) -> io::Result<()> {
    sync(&path.join(NEW))?;
    rename(path.join(NEW), path.join(READY))?;
    sync(path)
}

/// Whether there are new files in force that are not in their places yet.
#[must_use]
pub fn is_due(path: &Path) -> bool {
    path.join(READY).is_dir()
}

/// Moves new files that are in force to their places. Returns whether there were any.
///
/// # Errors
/// See [`begin`]; it can be called again.
pub fn finish(path: &Path) -> io::Result<bool> {
    if !is_due(path) {
        return Ok(false);
    }
    while let Some((from, to)) = next(path)? {
        rename(&from, &to)?;
        for changed in [&from, &to] {
            sync(changed.parent().unwrap_or(path))?;
        }
    }
    remove_dir(path.join(READY))?;
    sync(path)?;
    Ok(true)
}

/// The next file or folder to be renamed, and its new name.
pub(super) fn next(path: &Path) -> io::Result<Option<(PathBuf, PathBuf)>> {
    let ready = path.join(READY);
    let (leaving, left) = (ready.join(LEAVING), ready.join(LEFT));
    let step = |from: &Path, to: &Path, name: &str| Ok(Some((from.join(name), to.join(name))));
    if leaving.exists() {
        // Everything in the directory is old, except these.
        let stays = |name: &String| {
            [READY, "lock", "lost+found", "tls"].contains(&name.as_str())
                || name.starts_with("before-")
        };
        return match names(path)?.into_iter().find(|name| !stays(name)) {
            Some(name) => step(path, &leaving, &name),
            None => Ok(Some((leaving, left))),
        };
    }
    let mut new = names(&ready)?;
    new.retain(|name| name != LEFT);
    // The identity comes last, because a node without one does not start.
    new.sort_by_key(|name| name == IDENTITY);
    match new.first() {
        Some(name) => step(&ready, path, name),
        None if left.exists() => Ok(Some((left, free_name(path)))),
        None => Ok(None),
    }
}

/// `before-recovery`, or with the first number that is free.
fn free_name(path: &Path) -> PathBuf {
    let numbered = (2..).map(|number| path.join(format!("before-recovery-{number}")));
    let mut names = std::iter::once(path.join("before-recovery")).chain(numbered);
    names
        .find(|name| !name.exists())
        .expect("numbers do not end")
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
