//! File permissions of the data directory, which contains keys and values in plain text.
//!
//! A new directory gets mode 0700. An existing one is restricted only if that cannot affect anyone
//! else: it must belong to this user and contain only node data. Otherwise the node logs a warning.

use rustix::fs::Mode;
use rustix::process::{geteuid, umask};
use std::fs::{DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::Path;

/// The permission bits for group and others.
const OTHERS: u32 = 0o077;

/// The sticky and world-writable bits, which indicate a shared directory such as `/tmp`.
const SHARED: u32 = 0o1002;

/// The subdirectories that a data directory may have.
const KNOWN_SUBDIRS: [&str; 5] = ["log", "ranges", "snapshots", "tls", "lost+found"];

/// Sets the umask so that only this user can access the files that the process creates.
pub fn restrict_umask() {
    umask(Mode::RWXG | Mode::RWXO);
}

/// Durably creates the directory and its missing parents, for this user only. An existing directory
/// is left as it is.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = path
        .ancestors()
        .take_while(|ancestor| !ancestor.exists())
        .collect();
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    // A new directory survives a power failure only if its parent is synced.
    for parent in missing.iter().filter_map(|created| created.parent()) {
        let is_cwd = parent.as_os_str().is_empty();
        File::open(if is_cwd { Path::new(".") } else { parent })?.sync_all()?;
    }
    Ok(())
}

/// Creates the directory if necessary, and restricts it to this user. Returns a message for the
/// operator if an existing directory was accessible to others.
pub fn ensure_private_dir(path: &Path) -> io::Result<Option<String>> {
    if !path.exists() {
        create_private_dir(path)?;
        return Ok(None);
    }
    let metadata = path.metadata()?;
    if metadata.mode() & OTHERS == 0 {
        return Ok(None);
    }
    let dir = path.display();
    let mode = metadata.mode() & 0o7777;
    let is_owner = metadata.uid() == geteuid().as_raw();
    if is_owner && mode & SHARED == 0 && holds_only_data(path)? {
        std::fs::set_permissions(path, Permissions::from_mode(0o700))?;
        // An empty directory, such as a new volume, has exposed nothing.
        if path.read_dir()?.next().is_none() {
            return Ok(None);
        }
        return Ok(Some(format!(
            "{dir} had mode {mode:o}, so other users could read the data. Changed its mode to \
             700"
        )));
    }
    Ok(Some(format!(
        "{dir} has mode {mode:o}, so other users of this machine may read the data. If \
         no one else needs the directory, run: chmod 700 {dir}"
    )))
}

/// Whether all subdirectories belong to Raftwerk. Otherwise the path may be a home directory or
/// similar, whose mode must not be changed.
fn holds_only_data(path: &Path) -> io::Result<bool> {
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        // `raftwerk play` creates `node-*`. A recovery or removal keeps old files in `before-*`.
        let is_known = KNOWN_SUBDIRS.contains(&&*name)
            || name.starts_with("node-")
            || name.starts_with("before-");
        if entry.file_type()?.is_dir() && !is_known {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        path.metadata().unwrap().permissions().mode() & 0o7777
    }

    #[test]
    fn directory_is_restricted_unless_shared() {
        let temp = tempfile::tempdir().unwrap();
        let new = temp.path().join("a/b");
        assert_eq!(ensure_private_dir(&new).unwrap(), None);
        assert_eq!(mode(&new), 0o700);

        let chmod = |path: &Path, mode| {
            std::fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
        };
        std::fs::create_dir(new.join("log")).unwrap();
        chmod(&new, 0o755);
        let message = ensure_private_dir(&new).unwrap().unwrap();
        assert!(message.contains("755") && mode(&new) == 0o700, "{message}");

        // A home directory, or /tmp, given by mistake. Its mode stays, and the user gets a warning.
        // `tmp` contains only a known subdirectory, so its mode alone marks it as shared.
        for (name, subdir, original_mode) in [("home", "photos", 0o755), ("tmp", "log", 0o1777)] {
            let shared = temp.path().join(name);
            std::fs::create_dir_all(shared.join(subdir)).unwrap();
            chmod(&shared, original_mode);
            let message = ensure_private_dir(&shared).unwrap().unwrap();
            assert!(
                message.contains("chmod 700") && mode(&shared) == original_mode,
                "{message}"
            );
        }
    }
}
