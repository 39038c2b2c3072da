//! What a node takes of its machine. These calls may block; a size that cannot be found is 0.

use crate::memory::resident_memory;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// How deep the folders of a data directory are nested, at most.
const DEPTH: u8 = 4;

/// Sizes in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// What the data directory takes.
    pub disk_used: u64,
    /// What is free on its disk.
    pub disk_free: u64,
    /// Resident memory of this process.
    pub memory: u64,
}

impl Usage {
    /// Measures this process and its data directory.
    #[must_use]
    pub fn of(data: &Path) -> Usage {
        let disk = rustix::fs::statvfs(data);
        Usage {
            disk_used: used(data, DEPTH),
            disk_free: disk.map_or(0, |disk| disk.f_bavail.saturating_mul(disk.f_frsize)),
            memory: resident_memory().unwrap_or(0),
        }
    }
}

fn used(folder: &Path, depth: u8) -> u64 {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(found) if found.is_dir() && depth > 0 => used(&entry.path(), depth - 1),
        Ok(found) => found.blocks() * 512,
        Err(_) => 0,
    });
    sizes.sum()
}
