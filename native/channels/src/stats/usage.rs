//! Measures the node's disk and memory usage. These calls may block. Unavailable sizes are 0.

use crate::memory::resident_memory;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The maximum directory nesting in a data directory.
const MAX_DEPTH: u8 = 4;

/// Sizes in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// The size of the data directory.
    pub disk_used: u64,
    /// Free space on the data directory's filesystem.
    pub disk_free: u64,
    /// Resident memory of this process.
    pub memory: u64,
}

impl Usage {
    /// Measures this process and its data directory.
    #[must_use]
    pub fn measure(data: &Path) -> Usage {
        let disk = rustix::fs::statvfs(data);
        Usage {
            disk_used: directory_size(data, MAX_DEPTH),
            disk_free: disk.map_or(0, |disk| disk.f_bavail.saturating_mul(disk.f_frsize)),
            memory: resident_memory().unwrap_or(0),
        }
    }
}

/// The unit of `Metadata::blocks`, whatever the block size of the file system is.
const BLOCK_BYTES: u64 = 512;

fn directory_size(dir: &Path, depth: u8) -> u64 {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() && depth > 0 => directory_size(&entry.path(), depth - 1),
        Ok(metadata) => metadata.blocks() * BLOCK_BYTES,
        Err(_) => 0,
    });
    sizes.sum()
}
