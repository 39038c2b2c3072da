//! The node's memory limit, and whether it can accept more data.
//!
//! Like the kernel, the node measures resident memory. The allocator retains and reuses freed
//! memory, so the node accepts data again once the data has shrunk, even if resident memory has
//! not.

use procfs_core::FromRead;
use procfs_core::process::StatM;
use std::path::Path;

/// The percentage of the limit at which a node warns that it is nearly full.
pub const HIGH_PERCENT: u64 = 70;

/// The percentage of the limit at which a node is full. The rest is reserved for requests, the log,
/// and changes made while a snapshot is written.
pub const FULL_PERCENT: u64 = 80;

/// Above this percentage, a node is full even if its data has shrunk: the heap is too fragmented.
const CRITICAL_PERCENT: u64 = 90;

/// A full node recovers once resident memory or data falls below this percentage of the level that
/// made it full.
const RECOVERY_PERCENT: u64 = 90;

/// Even a full node reports this percentage of the limit as headroom. It then keeps enough old
/// revisions for a client to list keys, and then watch them from the revision of that list.
const RESERVE_PERCENT: u64 = 3;

/// Decides from measurements whether a node is full.
#[derive(Clone, Copy, Debug)]
pub struct MemoryGauge {
    limit: u64,
    /// The size of all stores when the node became full, or `None` once its resident memory has
    /// shrunk again. The allocator may keep freed memory, so the node also recovers when its data
    /// falls well below this size.
    data_when_full: Option<u64>,
    is_full: bool,
}

impl MemoryGauge {
    /// Creates a gauge for a limit in bytes.
    #[must_use]
    pub fn new(limit: u64) -> MemoryGauge {
        MemoryGauge {
            limit,
            data_when_full: None,
            is_full: false,
        }
    }

    /// The memory left until the node is full. The replicas derive from it how much MVCC history
    /// and log they may keep.
    #[must_use]
    pub fn headroom(&self, resident: u64) -> u64 {
        let left = percent(self.limit, FULL_PERCENT).saturating_sub(resident);
        left.max(percent(self.limit, RESERVE_PERCENT))
    }

    /// Whether this much resident memory deserves a warning.
    #[must_use]
    pub fn is_high(&self, resident: u64) -> bool {
        resident >= percent(self.limit, HIGH_PERCENT)
    }

    /// Records the resident memory and the size of the data: all stores, and what readers hold. Returns whether the node is
    /// full.
    pub fn update(&mut self, resident: u64, data: u64) -> bool {
        let threshold = percent(self.limit, FULL_PERCENT);
        // Remember the data size when resident memory first reaches the threshold, and forget it
        // once resident memory is well below the threshold again.
        if resident >= threshold {
            self.data_when_full.get_or_insert(data);
        } else if resident < percent(threshold, RECOVERY_PERCENT) {
            self.data_when_full = None;
        }
        // A snapshot that is being loaded uses memory, but does not count as data yet. So while the
        // node stays full, keep the largest data size seen.
        if self.is_full {
            self.data_when_full = self.data_when_full.map(|known| known.max(data));
        }
        self.is_full = match self.data_when_full {
            None => false,
            Some(_) if resident >= percent(self.limit, CRITICAL_PERCENT) => true,
            // A full node stays full until enough data has been deleted.
            Some(data_when_full) if self.is_full => {
                data >= percent(data_when_full, RECOVERY_PERCENT)
            }
            // The node was not full at the last update. Resident memory may be high only because
            // the allocator retains freed memory, which new data reuses. So the node becomes full
            // only if its data has also reached `data_when_full`.
            Some(data_when_full) => data >= data_when_full && resident >= threshold,
        };
        self.is_full
    }
}

fn percent(bytes: u64, share: u64) -> u64 {
    bytes / 100 * share
}

/// The current memory limit, given `--memory-bytes`. The default is the host's memory or the lowest
/// enclosing cgroup limit, which only Linux reports.
#[must_use]
pub fn memory_limit(configured: Option<u64>) -> Option<u64> {
    let limit = configured.or_else(|| system_limit(Path::new("/")));
    limit.filter(|bytes| *bytes > 0)
}

/// The lowest of the host's memory and all enclosing cgroup limits, read from files under `root`.
fn system_limit(root: &Path) -> Option<u64> {
    let read = |path: &Path| std::fs::read_to_string(root.join(path)).unwrap_or_default();
    let mut limits = Vec::from_iter(kibibytes(&read("proc/meminfo".as_ref()), "MemTotal:"));
    // Each line is `ID:CONTROLLERS:PATH`. The controller list is empty for cgroup v2.
    for line in read("proc/self/cgroup".as_ref()).lines() {
        let (mount, files, group): (_, &[&str], _) = match line.splitn(3, ':').collect::<Vec<_>>()[..]
        {
            // Above `memory.high`, the kernel throttles the process.
            [_, "", group] => ("sys/fs/cgroup", &["memory.max", "memory.high"], group),
            [_, "memory", group] => ("sys/fs/cgroup/memory", &["memory.limit_in_bytes"], group),
            _ => continue,
        };
        // Check the process's cgroup and all its ancestors. The last ancestor is the root of the
        // mount, where a container may have its own cgroup.
        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            for file in files {
                let limit = read(&Path::new(mount).join(group).join(file));
                // A missing file, or the value "max", does not parse and so adds no limit.
                limits.extend(limit.trim().parse::<u64>());
            }
        }
    }
    limits.into_iter().min()
}

/// Resident memory of this process, in bytes. Only Linux has this file.
#[must_use]
pub fn resident_memory() -> Option<u64> {
    let pages = StatM::from_file("/proc/self/statm").ok()?.resident;
    Some(pages * rustix::param::page_size() as u64)
}

/// Parses a line such as `MemTotal: 1024 kB`, and returns the size in bytes. The parser of
/// `procfs_core` would reject a sandbox's file, which lacks other lines.
fn kibibytes(text: &str, name: &str) -> Option<u64> {
    let (_, rest) = text.split_once(name)?;
    let kibibytes: u64 = rest.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_node_recovers_when_data_or_rss_shrinks() {
        let mut gauge = MemoryGauge::new(10_000);
        // With this limit, the node is full at 8,000 bytes, recovers below 7,200, and is always
        // full at 9,000.
        for (resident, data, is_full) in [
            (7_999, 5_000, false),
            (8_000, 5_000, true),
            // The node stays full until its data falls below 90% of 5,000 bytes.
            (7_500, 4_500, true),
            // It then recovers, although the allocator keeps resident memory high. New data reuses
            // that memory, so the node is full again only once its data is back at 5,000 bytes.
            (8_100, 4_499, false),
            (8_100, 4_999, false),
            (8_100, 5_000, true),
            (8_100, 1_000, false),
            // At the critical level, the size of the data does not matter.
            (9_000, 2_000, true),
            // Resident memory has shrunk, so the earlier data size is forgotten.
            (7_199, 5_000, false),
            (7_999, 6_000, false),
            // The node becomes full while it loads a snapshot, which does not count as data yet.
            // Once loaded, it has 6,000 bytes of data, and recovers below 90% of that size.
            (8_100, 0, true),
            (8_100, 6_000, true),
            (8_100, 5_000, false),
        ] {
            assert_eq!(gauge.update(resident, data), is_full, "{resident}, {data}");
        }
    }

    #[test]
    fn lowest_host_or_cgroup_limit_applies() {
        let root = tempfile::tempdir().unwrap();
        let limit_after_writing = |name: &str, text: &str| {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
            system_limit(root.path())
        };
        assert_eq!(
            // The process is in the cgroup `/c` of version 1, and in `/a/b` of version 2.
            limit_after_writing("proc/self/cgroup", "4:memory:/c\n0::/a/b\n"),
            None
        );
        assert_eq!(
            limit_after_writing("proc/meminfo", "MemTotal:   8 kB\n"),
            Some(8_192)
        );
        assert_eq!(
            limit_after_writing("sys/fs/cgroup/a/b/memory.max", "max\n"),
            Some(8_192)
        );
        assert_eq!(
            limit_after_writing("sys/fs/cgroup/a/memory.max", "900\n"),
            Some(900)
        );
        assert_eq!(
            limit_after_writing("sys/fs/cgroup/a/b/memory.high", "850\n"),
            Some(850)
        );
        let version_1 = "sys/fs/cgroup/memory/memory.limit_in_bytes";
        assert_eq!(limit_after_writing(version_1, "800\n"), Some(800));
    }
}
