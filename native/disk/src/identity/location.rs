//! Where a new data directory may be.
//!
//! A node that is given the wrong directory finds no data, begins an empty cluster, and is healthy.
//! So a directory without an identity must be empty, except for what an operator puts there before
//! the first start. A directory with an identity always opens, wherever an earlier version made it.

use super::{FORGOT, Identity, JOINING_FILE, RANGES, read_small};
use crate::older_versions;
use crate::recover::switch;
use std::fs::{self, DirEntry};
use std::path::{Path, PathBuf};

/// Who wants to use a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// `raftwerk node`.
    Node,
    /// `raftwerk play`.
    Play,
}

/// What a node writes only after its identity.
#[rustfmt::skip]
const AFTER_IDENTITY: [&str; 11] = [
    "addresses.json", "applied", FORGOT, "levels.json", "members.json", "peers.json", RANGES,
    older_versions::ranges::PROOF, "removed.json", "snapshots", "used.json",
];

/// How the names begin that a node writes before its identity. `begin` examines the log.
const BEFORE_IDENTITY: [&str; 3] = ["before-re", "identity.json", JOINING_FILE];

/// How the names of other harmless files begin: hidden ones, notes, this program, and the output
/// that `play` keeps of a node.
const STARTS: [&str; 4] = [".", "README", "raftwerk", "log."];

/// The extensions of configuration, certificates, scripts, output and backups.
#[rustfmt::skip]
const EXTENSIONS: [&str; 21] = [
    "toml", "conf", "env", "service", "yaml", "yml", "pem", "crt", "cer", "der", "key", "crl", "csr",
    "srl", "cnf", "sh", "log", "out", "err", "pid", "backup",
];

/// Folders are searched this deep for anything that is not harmless.
const DEPTH: u8 = 4;

/// Checks that a directory belongs to its owner already, or is a place for new data. `named`: files
/// that flags name, which may lie in it.
///
/// # Errors
/// What is there instead.
pub fn check(path: &Path, owner: Owner, named: &[&PathBuf]) -> Result<(), String> {
    let is_used = match owner {
        Owner::Node => path.join("identity.json").exists() || switch::is_due(path),
        Owner::Play => path.join("cluster.json").exists(),
    };
    if is_used {
        return Ok(());
    }
    check_expanded(path)?;
    let named: Vec<PathBuf> = named.iter().flat_map(|file| file.canonicalize()).collect();
    let objection = user_of(path)
        .map(|user| format!("is {user}"))
        .or_else(|| outer(path))
        .or_else(|| content(path, owner, &named));
    match objection {
        None => Ok(()),
        Some(why) => Err(format!(
            "{} {why}. Nothing was changed, and no new cluster was created. Correct --data; a new \
             node needs its own empty directory",
            path.display()
        )),
    }
}

/// Refuses a path with `~` or a variable in it, which quotes, a config file or a service manager has
/// left as it was. It is not expanded here: an earlier version may keep data under that very name.
///
/// # Errors
/// Names that part.
pub fn check_expanded(path: &Path) -> Result<(), String> {
    let is_unexpanded = |at: &&Path| {
        let name = at.file_name().unwrap_or_default().to_string_lossy();
        let begins_variable = |letter: char| letter.is_ascii_alphabetic() || "_{(".contains(letter);
        let variable = name
            .match_indices('$')
            .find(|(at, _)| name[at + 1..].starts_with(begins_variable));
        // Some systems have homes such as DOMAIN$user.
        variable.is_some_and(|(start, _)| start == 0 || !at.exists())
            || name.starts_with('~')
            || name.contains("{{")
            || (name.len() > 2 && name.starts_with('%') && name.ends_with('%'))
            || (!name.is_empty() && name.trim().is_empty())
    };
    match path
        .ancestors()
        .find(is_unexpanded)
        .and_then(Path::file_name)
    {
        None => Ok(()),
        Some(name) => Err(format!(
            "the path {} contains {name:?}, which looks like an unexpanded shell expression. \
             Nothing was changed; use the full path",
            path.display()
        )),
    }
}

/// Whose directory this is.
fn user_of(path: &Path) -> Option<String> {
    let is_etcd = |member: &Path| member.join("snap/db").exists();
    if let Ok(Some(identity)) = read_small::<Identity>(&path.join("identity.json")) {
        Some(format!("the data directory of node {}", identity.node))
    } else if path.join("cluster.json").exists() && path.join("lock").exists() {
        Some("a `raftwerk play` directory, with one subdirectory per node".to_string())
    } else if is_etcd(path) || is_etcd(&path.join("member")) {
        let how = "which Raftwerk cannot open (migrate with `etcdctl snapshot save` and `raftwerk \
                   restore`)";
        Some(format!("an etcd data directory, {how}"))
    } else {
        None
    }
}

/// The directory of a node, or the `member` of etcd, that this one lies in. It would go with that
/// one when it is deleted, copied back or recovered.
fn outer(path: &Path) -> Option<String> {
    let whole = std::path::absolute(path).ok()?;
    // Links lead to where the directory really lies.
    let real = whole.ancestors().find_map(|at| at.canonicalize().ok())?;
    let owns_all = |at: &&Path| at.join("identity.json").exists() || at.join("snap/db").exists();
    real.ancestors().filter(owns_all).find_map(|at| {
        let user = user_of(at)?;
        Some(format!("is inside {}, which is {user}", at.display()))
    })
}

/// What the directory holds that a new one must not. If it cannot be read, opening it says why.
fn content(path: &Path, owner: Owner, named: &[PathBuf]) -> Option<String> {
    let mut entries: Vec<DirEntry> = fs::read_dir(path).ok()?.flatten().collect();
    entries.sort_by_key(DirEntry::file_name);
    entries.retain(|entry| !is_own(&entry.file_name().to_string_lossy(), owner));
    let inner = entries.iter().find_map(|entry| {
        let (name, user) = (entry.file_name(), user_of(&entry.path())?);
        Some(format!("contains {}, which is {user}", name.display()))
    });
    inner.or_else(|| {
        entries.retain(|entry| !is_harmless(entry, named, DEPTH));
        let names = entries.iter().map(DirEntry::file_name);
        let mut lost = names.filter(|name| AFTER_IDENTITY.iter().any(|own| name == own));
        Some(match lost.next() {
            Some(name) => format!(
                "contains a node's {}, but identity.json is missing",
                name.display()
            ),
            None => {
                let name = entries.first()?.file_name();
                format!(
                    "contains {}, which does not belong to Raftwerk",
                    name.display()
                )
            }
        })
    })
}

/// Whether a start that was interrupted, or the removal of a node, may have left this behind.
fn is_own(name: &str, owner: Owner) -> bool {
    matches!(name, "lock" | "lost+found" | "tls")
        || match owner {
            Owner::Node => name == "log" || BEFORE_IDENTITY.iter().any(|own| name.starts_with(own)),
            Owner::Play => name == "cluster.json.new",
        }
}

/// Whether this is no data of any program. A folder is harmless if all that it holds is.
fn is_harmless(entry: &DirEntry, named: &[PathBuf], depth: u8) -> bool {
    let (path, name) = (entry.path(), entry.file_name());
    let name = name.to_string_lossy();
    let real = path.canonicalize();
    if real.is_ok_and(|real| named.iter().any(|file| file.starts_with(&real))) {
        return true;
    }
    if path.is_dir() && !name.starts_with('.') {
        let is_fine = |inner: DirEntry| depth > 0 && is_harmless(&inner, named, depth - 1);
        return fs::read_dir(path).is_ok_and(|all| all.flatten().all(is_fine));
    }
    let extension = path.extension().unwrap_or_default();
    STARTS.iter().any(|start| name.starts_with(start))
        || EXTENSIONS.iter().any(|known| extension == *known)
}

#[cfg(test)]
mod tests;
