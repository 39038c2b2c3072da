//! The standard `process_` metrics of Prometheus client libraries. A value that the system does not
//! report is left out.

use super::text::gauge;
use crate::memory::{kibibytes, resident_memory};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::registry::Registry;
use rustix::process::{Resource, getrlimit};
use rustix::time::{ClockId, clock_gettime};
use std::fs::{read_dir, read_to_string};

/// The unit of the times in `/proc/PID/stat`, which Linux calls `USER_HZ`.
const TICKS_PER_SECOND: u64 = 100;

/// The position of `starttime` in `/proc/PID/stat`, among the fields after the program's name.
const START_TIME_FIELD: usize = 19;

/// Registers the current values.
pub(super) fn register(registry: &mut Registry) {
    let process = registry.sub_registry_with_prefix("process");
    let cpu = clock_gettime(ClockId::ProcessCPUTime);
    let cpu_seconds = ConstCounter::new(cpu.tv_sec as f64 + cpu.tv_nsec as f64 / 1e9);
    process.register("cpu_seconds", "User and system CPU time", cpu_seconds);

    let read = |path: &str| read_to_string(path).unwrap_or_default();
    let virtual_memory = kibibytes(&read("/proc/self/status"), "VmSize:");
    let started = start_time(&read("/proc/self/stat"), &read("/proc/stat"));
    let open_files = read_dir("/proc/self/fd").map(|files| files.count() as u64);
    #[rustfmt::skip]
    let gauges = [
        ("resident_memory_bytes", "Resident memory size (Linux only)", resident_memory()),
        ("virtual_memory_bytes", "Virtual memory size (Linux only)", virtual_memory),
        ("start_time_seconds", "Start time of the process since the Unix epoch (Linux only)", started),
        ("open_fds", "Open file descriptors (Linux only)", open_files.ok()),
        ("max_fds", "Limit on open file descriptors", getrlimit(Resource::Nofile).current),
    ];
    for (name, help, value) in gauges {
        if let Some(value) = value {
            gauge(process, name, help, value);
        }
    }
}

/// A process's start in seconds since the Unix epoch, from `/proc/PID/stat` and `/proc/stat`.
fn start_time(process_stat: &str, system_stat: &str) -> Option<u64> {
    // The program's name is in parentheses, and may itself contain spaces and parentheses.
    let (_, fields) = process_stat.rsplit_once(')')?;
    let ticks_since_boot: u64 = fields
        .split_whitespace()
        .nth(START_TIME_FIELD)?
        .parse()
        .ok()?;
    let boot_time = system_stat
        .lines()
        .find_map(|line| line.strip_prefix("btime "))?;
    Some(boot_time.parse::<u64>().ok()? + ticks_since_boot / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_time_adds_ticks_to_boot_time() {
        let process = "7 (a) b) S 1 7 7 0 -1 4194304 90 0 0 0 3 4 0 0 20 0 1 0 2550 8192 300";
        let system = "cpu 1 2 3\nbtime 1700000000\nprocesses 9\n";
        assert_eq!(start_time(process, system), Some(1_700_000_025));
        assert_eq!(start_time("", system), None);
        assert_eq!(start_time(process, ""), None);
    }
}
