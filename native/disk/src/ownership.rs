//! Tells files that this user may not access from damaged ones, whose remedy would discard data.

use crate::identity::{
    DATA_LOSS_FILE, JOINING_FILE, LOCATIONS_FILE, NODE_KEY_FILE, RANGES, RIVALS_FILE,
};
use crate::snapshots::directory::parse;
use crate::wal::{WATERMARK, segment_number};
use rustix::fs::{Access, AtFlags, CWD, accessat};
use rustix::io::Errno;
use rustix::process::geteuid;
use std::path::{Path, PathBuf};

/// The small files that a start depends on. They are replaced by renaming, so they need not be
/// writable.
#[rustfmt::skip]
const SMALL_FILES: [&str; 9] = [
    "identity.json", "addresses.json", "peers.json", "removed.json", DATA_LOSS_FILE, JOINING_FILE,
    LOCATIONS_FILE, RIVALS_FILE, NODE_KEY_FILE,
];

/// This user may not access the file at this path.
#[derive(Debug, thiserror::Error)]
#[error("{}: Permission denied. {}", .0.display(), advice())]
pub struct AccessDenied(pub(crate) PathBuf);

/// What to do after a permission error in a data directory.
#[must_use]
pub fn advice() -> String {
    let user = geteuid().as_raw();
    format!(
        "Keep the files. If the node is meant to run as user {user}, run `chown -R {user}` and \
         `chmod -R u+rwX` on its data directory. Otherwise use the account that owns it"
    )
}

/// Checks that this user may read the node's files in `data`.
pub fn check_readable(data: &Path) -> Result<(), AccessDenied> {
    check(data, Access::READ_OK)
}

/// Checks that this user may run a node in `data`.
pub fn check_writable(data: &Path) -> Result<(), AccessDenied> {
    check(data, Access::READ_OK | Access::WRITE_OK)
}

fn check(data: &Path, access: Access) -> Result<(), AccessDenied> {
    if data.is_file() {
        return Ok(());
    }
    require(data, access | Access::EXEC_OK)?;
    require(&data.join("lock"), access)?;
    for name in SMALL_FILES {
        require(&data.join(name), Access::READ_OK)?;
    }
    let ranges = entries(&data.join(RANGES)).filter(|path| !path.ends_with("lost+found"));
    let dirs = ["log", "snapshots", RANGES].map(|name| data.join(name));
    for dir in dirs.into_iter().chain(ranges).filter(|dir| dir.is_dir()) {
        require(&dir, access | Access::EXEC_OK)?;
        for file in entries(&dir).filter(|file| is_in_use(file)) {
            require(&file, access)?;
        }
    }
    Ok(())
}

/// Whether a node opens this file of its WAL or snapshot directories.
fn is_in_use(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    name == WATERMARK || segment_number(&name).is_some() || parse(&name, ".snap").is_some()
}

fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = dir.read_dir().into_iter().flatten().flatten();
    entries.map(|entry| entry.path())
}

/// Other errors, such as a missing file, are left to the code that opens it.
fn require(path: &Path, access: Access) -> Result<(), AccessDenied> {
    match accessat(CWD, path, access, AtFlags::EACCESS) {
        Err(Errno::ACCESS) => Err(AccessDenied(path.into())),
        _ => Ok(()),
    }
}
