//! Access rights of the data directory, which contains keys and values in plain text.
//!
//! A new directory gets mode 0700. An existing one, such as one of an earlier version, is closed to
//! other users only if that can harm no one: it belongs to this user and contains nothing but the
//! data. Otherwise it stays as it is, and the node warns.

use rustix::fs::Mode;
use rustix::process::{geteuid, umask};
use std::fs::{DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::Path;

/// Group and others.
const OTHERS: u32 = 0o077;

/// The sticky bit, and write access for others: a place that many use, such as `/tmp`.
const SHARED: u32 = 0o1002;

/// Folders that a data directory may hold.
const OURS: [&str; 5] = ["log", "ranges", "snapshots", "tls", "lost+found"];

/// From now on, only the user of this process can read the files that it creates.
pub fn files() {
    umask(Mode::RWXG | Mode::RWXO);
}

/// Makes the directory if it is missing, and closes it to other users. Returns a message if there
/// is something that the user should know.
///
/// # Errors
/// It cannot be made.
pub fn directory(path: &Path) -> io::Result<Option<String>> {
    if !path.exists() {
        let missing: Vec<&Path> = path.ancestors().take_while(|at| !at.exists()).collect();
        DirBuilder::new().recursive(true).mode(0o700).create(path)?;
        // After a power failure a directory is there only if the one that holds it was synced.
        for parent in missing.iter().filter_map(|made| made.parent()) {
            let here = parent.as_os_str().is_empty();
            File::open(if here { Path::new(".") } else { parent })?.sync_all()?;
        }
        return Ok(None);
    }
    let found = path.metadata()?;
    if found.mode() & OTHERS == 0 {
        return Ok(None);
    }
    let place = path.display();
    let (mode, own) = (found.mode() & 0o7777, found.uid() == geteuid().as_raw());
    if own && mode & SHARED == 0 && holds_only_data(path)? {
        std::fs::set_permissions(path, Permissions::from_mode(0o700))?;
        return Ok(Some(format!(
            "{place} had mode {mode:o}, so other users could read the data. Changed its mode to \
             700"
        )));
    }
    Ok(Some(format!(
        "{place} has mode {mode:o}, so other users of this machine may read the data. If \
         no one else needs the directory, run: chmod 700 {place}"
    )))
}

fn holds_only_data(path: &Path) -> io::Result<bool> {
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        let ours =
            OURS.contains(&&*name) || name.starts_with("node-") || name.starts_with("before-");
        if entry.file_type()?.is_dir() && !ours {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        path.metadata().expect("there").permissions().mode() & 0o7777
    }

    #[test]
    fn a_data_directory_is_closed_to_others_unless_it_is_shared() {
        let place = tempfile::tempdir().expect("a folder");
        let new = place.path().join("a/b");
        assert_eq!(directory(&new).expect("made"), None);
        assert_eq!(mode(&new), 0o700);

        let open = |path: &Path, mode| {
            std::fs::set_permissions(path, Permissions::from_mode(mode)).expect("its owner");
        };
        std::fs::create_dir(new.join("log")).expect("made");
        open(&new, 0o755);
        let said = directory(&new).expect("closed").expect("said");
        assert!(said.contains("755") && mode(&new) == 0o700, "{said}");

        // A home directory, or /tmp, given by mistake.
        for (folder, was) in [("other", 0o755), ("log", 0o1777)] {
            let shared = place.path().join(folder);
            std::fs::create_dir_all(shared.join("photos")).expect("made");
            open(&shared, was);
            let said = directory(&shared).expect("readable").expect("said");
            assert!(said.contains("chmod 700") && mode(&shared) == was, "{said}");
        }
    }
}
