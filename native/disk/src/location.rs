//! Validates the location of a new data directory.
//!
//! A node that is given the wrong directory would find no data, start an empty cluster and appear
//! healthy. So a directory without an identity must be empty, apart from files that an operator may
//! add before the first start. A directory with an identity is always accepted, wherever an older
//! version created it.

use crate::identity::{
    DATA_LOSS_FILE, Identity, JOINING_FILE, LOCATIONS_FILE, NODE_KEY_FILE, PORT_FILE, RANGES,
    RIVALS_FILE, read_json,
};
use crate::older_versions;
use crate::recover::switch;
use std::fs::{self, DirEntry};
use std::path::{Path, PathBuf};

/// The command that is going to use a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// `raftwerk node`.
    Node,
    /// `raftwerk play`.
    Play,
}

/// Why a path is unsuitable for a new data directory.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum LocationError {
    /// The directory contains other data, or is inside another data directory.
    #[error(
    "{} {conflict}. Nothing was changed, and no new cluster was created. Correct --data; a \
     new node needs its own empty directory",
    .path.display()
)]
    Occupied {
        /// The rejected path.
        path: PathBuf,
        /// What is there, as a predicate such as "is an etcd data directory".
        conflict: String,
    },
    /// The directory has a node's files, but no identity.
    #[error("{} {conflict}. Nothing was changed. {advice}", .path.display())]
    NoIdentity {
        /// The rejected path.
        path: PathBuf,
        /// What is there.
        conflict: String,
        /// What to do.
        advice: String,
    },
    /// The path contains `~` or a variable that no shell has expanded.
    #[error(
    "the path {} contains {component:?}, which looks like an unexpanded shell expression. \
     Nothing was changed; use the full path",
    .path.display()
)]
    Unexpanded {
        /// The rejected path.
        path: PathBuf,
        /// The suspicious path component.
        component: std::ffi::OsString,
    },
}

const NO_IDENTITY: &str = "identity.json is missing";

/// Files that a node writes only after `identity.json`.
#[rustfmt::skip]
const AFTER_IDENTITY: [&str; 14] = [
    "addresses.json", "applied", DATA_LOSS_FILE, "levels.json", "members.json", "peers.json", RANGES,
    older_versions::ranges::NESTED_LOG_FLAG, "removed.json", "snapshots", "used.json", LOCATIONS_FILE,
    RIVALS_FILE, NODE_KEY_FILE,
];

/// Name prefixes of files that can exist without `identity.json`. `before-re` matches the old files
/// in `before-recovery` and `before-removal`. The server checks the log separately.
const BEFORE_IDENTITY: [&str; 4] = ["before-re", "identity.json", JOINING_FILE, PORT_FILE];

/// Name prefixes of other harmless files: hidden files, READMEs, the binary, and node output from
/// `play`.
const HARMLESS_PREFIXES: [&str; 4] = [".", "README", "raftwerk", "log."];

/// The extensions of configuration, certificates, scripts, output and backups.
#[rustfmt::skip]
const HARMLESS_EXTENSIONS: [&str; 21] = [
    "toml", "conf", "env", "service", "yaml", "yml", "pem", "crt", "cer", "der", "key", "crl", "csr",
    "srl", "cnf", "sh", "log", "out", "err", "pid", "backup",
];

/// The maximum depth to which subdirectories are checked.
const MAX_DEPTH: u8 = 4;

/// Checks that a directory already belongs to `owner`, or is suitable for new data. `flag_files`
/// are files that flags refer to, which are allowed in it.
pub fn check(path: &Path, owner: Owner, flag_files: &[&PathBuf]) -> Result<(), LocationError> {
    let is_used = match owner {
        Owner::Node => path.join("identity.json").exists() || switch::is_pending(path),
        Owner::Play => path.join("cluster.json").exists(),
    };
    if is_used {
        return Ok(());
    }
    check_expanded(path)?;
    let flag_files: Vec<PathBuf> = flag_files
        .iter()
        .flat_map(|file| file.canonicalize())
        .collect();
    let conflict = describe_data_dir(path)
        .map(|description| format!("is {description}"))
        .or_else(|| enclosing_data_dir(path))
        .or_else(|| unexpected_content(path, owner, &flag_files));
    match conflict {
        None => Ok(()),
        Some(conflict) if owner == Owner::Node && conflict.ends_with(NO_IDENTITY) => {
            Err(LocationError::NoIdentity {
                path: path.to_path_buf(),
                conflict,
                advice: crate::evidence::advice(path),
            })
        }
        Some(conflict) => Err(LocationError::Occupied {
            path: path.to_path_buf(),
            conflict,
        }),
    }
}

/// Rejects a path that contains `~` or a variable, as quoting, a config file or a service manager
/// can cause. The path is not expanded here, because an older version may have stored data under
/// that literal name.
pub fn check_expanded(path: &Path) -> Result<(), LocationError> {
    let is_unexpanded = |ancestor: &&Path| {
        let name = ancestor.file_name().unwrap_or_default().to_string_lossy();
        let begins_variable = |letter: char| letter.is_ascii_alphabetic() || "_{(".contains(letter);
        let variable = name
            .match_indices('$')
            .find(|(position, _)| name[position + 1..].starts_with(begins_variable));
        // A `$` in the middle of an existing directory's name is not a variable, because some
        // systems have home directories such as `DOMAIN$user`. The other patterns are `~`, `{{
        // template }}`, Windows' `%NAME%`, and a name of only spaces.
        variable.is_some_and(|(start, _)| start == 0 || !ancestor.exists())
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
        Some(component) => Err(LocationError::Unexpanded {
            path: path.to_path_buf(),
            component: component.to_owned(),
        }),
    }
}

/// Describes this directory if it holds the data of a node, `raftwerk play` or etcd.
fn describe_data_dir(path: &Path) -> Option<String> {
    let is_etcd = |member: &Path| member.join("snap/db").exists();
    if let Ok(Some(identity)) = read_json::<Identity>(&path.join("identity.json")) {
        Some(format!("the data directory of node {}", identity.node))
    } else if path.join("cluster.json").exists() && path.join("lock").exists() {
        Some("a `raftwerk play` directory, with one subdirectory per node".to_string())
    } else if is_etcd(path) || is_etcd(&path.join("member")) {
        let advice = "which Raftwerk cannot open (migrate with `etcdctl snapshot save` and `raftwerk \
                   restore`)";
        Some(format!("an etcd data directory, {advice}"))
    } else {
        None
    }
}

/// Describes the node or etcd data directory that contains this path, if any. A nested directory
/// would be lost when the outer one is deleted, restored or recovered.
fn enclosing_data_dir(path: &Path) -> Option<String> {
    let absolute = std::path::absolute(path).ok()?;
    // Resolve symlinks, which could hide the enclosing directory.
    let real = absolute
        .ancestors()
        .find_map(|ancestor| ancestor.canonicalize().ok())?;
    let is_data_dir = |ancestor: &&Path| {
        ancestor.join("identity.json").exists() || ancestor.join("snap/db").exists()
    };
    real.ancestors().filter(is_data_dir).find_map(|ancestor| {
        let description = describe_data_dir(ancestor)?;
        Some(format!(
            "is inside {}, which is {description}",
            ancestor.display()
        ))
    })
}

/// Describes content that a new data directory must not have. Read errors are reported later, when
/// it is opened.
fn unexpected_content(path: &Path, owner: Owner, flag_files: &[PathBuf]) -> Option<String> {
    let mut entries: Vec<DirEntry> = fs::read_dir(path).ok()?.flatten().collect();
    entries.sort_by_key(DirEntry::file_name);
    entries.retain(|entry| !is_leftover(&entry.file_name().to_string_lossy(), owner));
    // Another data directory inside this one is the most specific thing to report.
    let nested_data_dir = entries.iter().find_map(|entry| {
        let name = entry.file_name();
        let description = describe_data_dir(&entry.path())?;
        Some(format!(
            "contains {}, which is {description}",
            name.display()
        ))
    });
    nested_data_dir.or_else(|| {
        entries.retain(|entry| !is_harmless(entry, flag_files, MAX_DEPTH));
        let names = entries.iter().map(DirEntry::file_name);
        let mut node_files = names.filter(|name| AFTER_IDENTITY.iter().any(|known| name == known));
        Some(match node_files.next() {
            Some(name) => format!("contains a node's {}, but {NO_IDENTITY}", name.display()),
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

/// Whether an interrupted start or the removal of a node may have left this file behind.
fn is_leftover(name: &str, owner: Owner) -> bool {
    matches!(name, "lock" | "lost+found" | "tls")
        || match owner {
            Owner::Node => {
                name == "log" || BEFORE_IDENTITY.iter().any(|known| name.starts_with(known))
            }
            Owner::Play => name == "cluster.json.new",
        }
}

/// Whether a new data directory may contain this file, because it is not another program's data. A
/// subdirectory is harmless if everything in it is, down to `depth` more levels.
fn is_harmless(entry: &DirEntry, flag_files: &[PathBuf], depth: u8) -> bool {
    let path = entry.path();
    let name = entry.file_name();
    let name = name.to_string_lossy();
    // A file that a flag refers to is allowed, and so is a directory that contains one.
    let real = path.canonicalize();
    if real.is_ok_and(|real| flag_files.iter().any(|file| file.starts_with(&real))) {
        return true;
    }
    if path.is_dir() && !name.starts_with('.') {
        let is_harmless_child =
            |inner: DirEntry| depth > 0 && is_harmless(&inner, flag_files, depth - 1);
        return fs::read_dir(path).is_ok_and(|all| all.flatten().all(is_harmless_child));
    }
    let extension = path.extension().unwrap_or_default();
    HARMLESS_PREFIXES
        .iter()
        .any(|start| name.starts_with(start))
        || HARMLESS_EXTENSIONS.iter().any(|known| extension == *known)
}

#[cfg(test)]
mod tests;
