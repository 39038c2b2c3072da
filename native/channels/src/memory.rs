//! The memory that a node may use, and whether it has room for more data.
//!
//! Like the kernel, the node goes by resident memory. The allocator retains and reuses freed memory, so
//! there is room again once the data has shrunk, even if resident memory has not.

use std::path::Path;

/// From this share of its limit on, a node warns that it will soon be full.
pub const HIGH_PERCENT: u64 = 70;

/// A node is full from this share of its limit on. The rest is for requests, for the log, and for
/// what changes while a snapshot is written.
const FULL_PERCENT: u64 = 80;

/// From this share on it is full even if its data have shrunk: new data do not fit into the gaps.
const CRITICAL_PERCENT: u64 = 90;

/// It has room again when its resident memory or its data are below this share of what made it full.
const ROOM_PERCENT: u64 = 90;

/// Even a full node reports this much headroom, so that it keeps enough history to list and then watch.
const RESERVE_PERCENT: u64 = 3;

/// Decides from measurements whether a node is full.
#[derive(Clone, Copy, Debug)]
pub struct MemoryGauge {
    limit: u64,
    /// The size of the data when the node became full, until its resident memory shrinks.
    capacity: Option<u64>,
    is_full: bool,
}

impl MemoryGauge {
    /// For a node that may use this many bytes.
    #[must_use]
    pub fn new(limit: u64) -> MemoryGauge {
        MemoryGauge {
            limit,
            capacity: None,
            is_full: false,
        }
    }

    /// The memory left until the node is full, which sizes the history and the log.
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

    /// Takes the resident memory and the size of all stores. Returns whether the node is full.
    pub fn update(&mut self, resident: u64, data: u64) -> bool {
        let threshold = percent(self.limit, FULL_PERCENT);
        if resident >= threshold {
            self.capacity.get_or_insert(data);
        } else if resident < percent(threshold, ROOM_PERCENT) {
            self.capacity = None;
        }
        // A node that became full while it loaded a snapshot learns the size of its data only later.
        if self.is_full {
            self.capacity = self.capacity.map(|known| known.max(data));
        }
        self.is_full = match self.capacity {
            None => false,
            Some(_) if resident >= percent(self.limit, CRITICAL_PERCENT) => true,
            Some(capacity) if self.is_full => data >= percent(capacity, ROOM_PERCENT),
            Some(capacity) => data >= capacity && resident >= threshold,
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
    let limit = configured.or_else(|| available_below(Path::new("/")));
    limit.filter(|bytes| *bytes > 0)
}

fn available_below(root: &Path) -> Option<u64> {
    let read = |path: &Path| std::fs::read_to_string(root.join(path)).unwrap_or_default();
    let mut limits = Vec::from_iter(kibibytes(&read("proc/meminfo".as_ref()), "MemTotal:"));
    for line in read("proc/self/cgroup".as_ref()).lines() {
        let (mount, files, group): (_, &[&str], _) = match line.splitn(3, ':').collect::<Vec<_>>()[..]
        {
            // Above `memory.high`, the kernel throttles the process.
            [_, "", group] => ("sys/fs/cgroup", &["memory.max", "memory.high"], group),
            [_, "memory", group] => ("sys/fs/cgroup/memory", &["memory.limit_in_bytes"], group),
            _ => continue,
        };
        // A container may have its own group at the root of the mount, which is the last of these.
        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            for file in files {
                let limit = read(&Path::new(mount).join(group).join(file));
                limits.extend(limit.trim().parse::<u64>());
            }
        }
    }
    limits.into_iter().min()
}

/// Resident memory of this process, in bytes. Only Linux has this file.
#[must_use]
pub fn resident_memory() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    kibibytes(&status, "VmRSS:")
}

/// The bytes of a line such as `VmRSS: 1024 kB`.
fn kibibytes(text: &str, name: &str) -> Option<u64> {
    let (_, rest) = text.split_once(name)?;
    let kibibytes: u64 = rest.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_node_has_room_again_when_its_data_or_its_resident_memory_shrink() {
        let mut gauge = MemoryGauge::new(10_000);
        for (resident, data, is_full) in [
            (7_999, 5_000, false),
            (8_000, 5_000, true),
            (7_500, 4_500, true),
            // The allocator keeps what deletions have freed, and new data fill it.
            (8_100, 4_499, false),
            (8_100, 4_999, false),
            (8_100, 5_000, true),
            (8_100, 1_000, false),
            (9_000, 2_000, true),
            (7_199, 5_000, false),
            (7_999, 6_000, false),
            // It becomes full while it loads a snapshot, which does not count as data yet.
            (8_100, 0, true),
            (8_100, 6_000, true),
            (8_100, 5_000, false),
        ] {
            assert_eq!(gauge.update(resident, data), is_full, "{resident}, {data}");
        }
    }

    #[test]
    fn the_lowest_limit_of_the_machine_and_its_cgroups_counts() {
        let root = tempfile::tempdir().unwrap();
        let with = |name: &str, text: &str| {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
            available_below(root.path())
        };
        assert_eq!(with("proc/self/cgroup", "4:memory:/c\n0::/a/b\n"), None);
        assert_eq!(with("proc/meminfo", "MemTotal:   8 kB\n"), Some(8_192));
        assert_eq!(with("sys/fs/cgroup/a/b/memory.max", "max\n"), Some(8_192));
        assert_eq!(with("sys/fs/cgroup/a/memory.max", "900\n"), Some(900));
        assert_eq!(with("sys/fs/cgroup/a/b/memory.high", "850\n"), Some(850));
        let version_1 = "sys/fs/cgroup/memory/memory.limit_in_bytes";
        assert_eq!(with(version_1, "800\n"), Some(800));
    }
}
