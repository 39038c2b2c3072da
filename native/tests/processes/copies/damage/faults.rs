//! The kinds of files in a data directory, and the ways to damage them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The data directory itself.
pub const WHOLE: &str = "";

/// Paths in the data directory. `DIR/*.EXT` is the newest such file.
#[rustfmt::skip]
pub const TARGETS: [&str; 16] = [
    "log/*.rwl", "log/synced", "log", "snapshots/*.snap", "snapshots", "ranges/snapshots-1/*.snap",
    "ranges", "applied", "identity.json", "members.json", "peers.json", "addresses.json",
    "levels.json", "used.json", "lock", WHOLE,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Deleted,
    Truncated,
    Corrupted,
    OlderCopy,
}

impl Fault {
    pub const ALL: [Fault; 4] = [
        Fault::Deleted,
        Fault::Truncated,
        Fault::Corrupted,
        Fault::OlderCopy,
    ];

    /// Whether this fault would change `target`. `older` is an earlier copy of `data`.
    pub fn affects(self, target: &str, data: &Path, older: &Path) -> bool {
        let path = resolve(data, target);
        let bytes = fs::read(&path).unwrap_or_default();
        match self {
            Fault::Deleted => path.exists(),
            Fault::Truncated | Fault::Corrupted => !bytes.is_empty(),
            Fault::OlderCopy => {
                path.is_dir() || fs::read(resolve(older, target)).is_ok_and(|old| old != bytes)
            }
        }
    }

    pub fn apply(self, target: &str, data: &Path, older: &Path) {
        let path = resolve(data, target);
        if matches!(self, Fault::Deleted | Fault::OlderCopy) {
            remove(&path);
            if self == Fault::OlderCopy {
                let old = resolve(older, target);
                copy(&old, &data.join(old.strip_prefix(older).unwrap()));
            }
            return;
        }
        let mut bytes = fs::read(&path).unwrap();
        // A segment is mostly padding, so aim at the middle of the other bytes.
        let used = Vec::from_iter((0..bytes.len()).filter(|offset| bytes[*offset] != 0));
        let middle = used[used.len() / 2];
        match self {
            Fault::Truncated => bytes.truncate(middle),
            _ => bytes[middle] ^= 0x80,
        }
        fs::write(path, bytes).unwrap();
    }
}

fn resolve(data: &Path, target: &str) -> PathBuf {
    let Some((dir, extension)) = target.split_once("/*") else {
        return data.join(target);
    };
    let entries = fs::read_dir(data.join(dir)).unwrap().flatten();
    // A node may have been paused before its first write to a new segment.
    let entries = entries.filter(|entry| entry.metadata().unwrap().len() > 0);
    let names = entries.map(|entry| entry.file_name().into_string().unwrap());
    let newest = names
        .filter(|name| name.ends_with(extension))
        .max_by_key(|name| (name.len(), name.clone()));
    data.join(dir).join(newest.unwrap())
}

pub fn remove(path: &Path) {
    assert!(
        Command::new("rm")
            .arg("-rf")
            .arg(path)
            .status()
            .unwrap()
            .success()
    );
}

/// Replaces `to` with a copy of a file or directory.
pub fn copy(from: &Path, to: &Path) {
    remove(to);
    assert!(
        Command::new("cp")
            .arg("-a")
            .args([from, to])
            .status()
            .unwrap()
            .success()
    );
}

/// Whether two directories have the same content.
pub fn is_same(first: &Path, second: &Path) -> bool {
    Command::new("diff")
        .arg("-rq")
        .args([first, second])
        .status()
        .unwrap()
        .success()
}

/// Creates a FIFO, which blocks its reader as a stalled disk would.
pub fn make_fifo(path: &Path) {
    assert!(Command::new("mkfifo").arg(path).status().unwrap().success());
}
