//! The standard `process_` metrics of Prometheus client libraries. A value that the system does not
//! report is left out.

use super::text::gauge;
use crate::memory::resident_memory;
use procfs_core::process::Stat;
use procfs_core::{ExplicitSystemInfo, FromRead, FromReadSI, KernelStats};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::registry::Registry;
use rustix::process::{Resource, getrlimit};
use rustix::time::{ClockId, clock_gettime};
use std::fs::read_dir;

/// The unit of the times in `/proc/PID/stat`, which Linux calls `USER_HZ`.
const TICKS_PER_SECOND: u64 = 100;

/// Registers the current values.
pub(super) fn register(registry: &mut Registry) {
    let process = registry.sub_registry_with_prefix("process");
    let cpu = clock_gettime(ClockId::ProcessCPUTime);
    let cpu_seconds = ConstCounter::new(cpu.tv_sec as f64 + cpu.tv_nsec as f64 / 1e9);
    process.register("cpu_seconds", "User and system CPU time", cpu_seconds);

    let stat = Stat::from_file("/proc/self/stat").ok();
    let virtual_memory = stat.as_ref().map(|stat| stat.vsize);
    let started = stat.as_ref().and_then(start_time);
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

/// A process's start in seconds since the Unix epoch.
fn start_time(process: &Stat) -> Option<u64> {
    let system = ExplicitSystemInfo {
        boot_time_secs: 0,
        ticks_per_second: TICKS_PER_SECOND,
        page_size: rustix::param::page_size() as u64,
        is_little_endian: cfg!(target_endian = "little"),
    };
    let boot_time = KernelStats::from_file("/proc/stat", &system).ok()?.btime;
    Some(boot_time + process.starttime / TICKS_PER_SECOND)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::time::UNIX_EPOCH;

    #[test]
    fn this_process_started_within_the_last_day() {
        let started = start_time(&Stat::from_file("/proc/self/stat").unwrap()).unwrap();
        let now = UNIX_EPOCH.elapsed().unwrap().as_secs();
        assert!(
            (now - 86_400..=now).contains(&started),
            "{started} at {now}"
        );
    }
}
