//! Tests the disk while the WAL is idle. A hung or failed disk would otherwise go unnoticed until the node
//! has to vote.
//!
//! Test writes wear an SD card, so they are rare unless somebody asks for the node's health. The first
//! request after a quiet period therefore waits for a test of its own.

use super::lag::{OVERDUE_SECONDS, SLOW_FSYNC};
use crate::service::local_node::{DiskDemand, LocalNode};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::task::{JoinError, JoinHandle, spawn_blocking};
use tokio::time::timeout;

/// All versions ignore hidden files in a data directory.
const FILE_NAME: &str = ".disk-probe";

/// ENFILE and EMFILE, which have no [`ErrorKind`].
const TOO_MANY_OPEN_FILES: [i32; 2] = [23, 24];

/// The seconds between test writes while nobody asks, and for which a request keeps them frequent.
const QUIET_SECONDS: usize = 60;

const OVERDUE: Duration = Duration::from_secs(OVERDUE_SECONDS as u64);

/// A request's test repeats slow writes for this long, so that a short delay raises no warning.
const CONFIRMATION: Duration = Duration::from_secs(1);

/// Records that somebody asks for the node's health.
pub fn watch_disk(node: &LocalNode) {
    let request = |demand: &mut DiskDemand| !std::mem::replace(&mut demand.is_requested, true);
    node.disk_demand.send_if_modified(request);
}

/// Like [`watch_disk`], but also waits until the findings about the disk are recent.
pub async fn refresh_disk(node: &LocalNode) {
    watch_disk(node);
    let mut demand = node.disk_demand.subscribe();
    let tested = demand.wait_for(|demand| !demand.is_outdated);
    if timeout(CONFIRMATION + OVERDUE, tested).await.is_err() {
        // The monitor may have stopped, which must not delay every request.
        node.disk_demand
            .send_modify(|demand| demand.is_outdated = false);
    }
}

/// Writes and syncs one byte every [`OVERDUE_SECONDS`] ticks while it is watched, and otherwise every
/// [`QUIET_SECONDS`].
#[derive(Default)]
pub struct DiskProbe {
    running: Option<JoinHandle<io::Result<Duration>>>,
    /// Ticks since the last write was due.
    seconds: usize,
    /// The remaining ticks for which the disk is watched.
    watched_seconds: usize,
    /// Why the last write failed, if the disk is at fault.
    pub error: Option<String>,
    /// How long the fsync took, if one has finished since the previous tick.
    pub latency: Option<Duration>,
}

impl DiskProbe {
    /// Call this once per second.
    pub async fn tick(&mut self, data: &Path, is_wal_idle: bool) {
        self.seconds += 1;
        self.watched_seconds = self.watched_seconds.saturating_sub(1);
        self.latency = None;
        if let Some(finished) = self.running.take_if(|write| write.is_finished()) {
            self.finish(finished.await);
        }
        // After an error, keep probing, because only another probe can clear it.
        let has_failed = self.error.is_some();
        let interval = if self.watched_seconds > 0 || has_failed {
            OVERDUE_SECONDS
        } else {
            QUIET_SECONDS
        };
        if self.seconds >= interval && self.running.is_none() {
            self.seconds = 0;
            // A busy WAL tests the disk by itself.
            if is_wal_idle || has_failed {
                self.running = Some(start_write(data));
            }
        }
    }

    pub fn is_overdue(&self) -> bool {
        self.running.is_some() && self.seconds >= OVERDUE_SECONDS
    }

    /// Takes the latest request, and publishes whether the next one has to wait for a test.
    /// `is_untested` means that the WAL is idle, and the disk is not known to hang.
    pub fn update_demand(&mut self, demand: &mut DiskDemand, is_untested: bool) {
        if demand.awaits_test() {
            return;
        }
        if std::mem::take(&mut demand.is_requested) {
            self.watched_seconds = QUIET_SECONDS;
        }
        demand.is_outdated = is_untested && self.watched_seconds == 0;
    }

    /// Tests the disk for a waiting request. If [`latency`](Self::latency) is slow afterward, all
    /// writes were slow for at least [`CONFIRMATION`].
    pub async fn test_now(&mut self, data: &Path) {
        let started = Instant::now();
        loop {
            self.seconds = 0;
            let running = self.running.get_or_insert_with(|| start_write(data));
            let Ok(result) = timeout(OVERDUE, running).await else {
                self.seconds = OVERDUE_SECONDS;
                self.latency = None;
                return;
            };
            self.running = None;
            self.finish(result);
            let is_slow = self.latency.is_some_and(|latency| latency > SLOW_FSYNC);
            if !is_slow || started.elapsed() >= CONFIRMATION {
                return;
            }
        }
    }

    fn finish(&mut self, result: Result<io::Result<Duration>, JoinError>) {
        let result = result.ok();
        self.latency = result.iter().flatten().next().copied();
        let err = result.and_then(Result::err);
        self.error = err.filter(is_disk_fault).map(|err| err.to_string());
    }
}

fn start_write(data: &Path) -> JoinHandle<io::Result<Duration>> {
    let path = data.join(FILE_NAME);
    spawn_blocking(move || write(&path))
}

/// An fsync with nothing to write need not reach the device, so this dirties a page first.
fn write(path: &Path) -> io::Result<Duration> {
    let mut options = File::options();
    options.write(true).create(true).truncate(false).mode(0o600);
    let mut file = options.open(path)?;
    file.write_all(b"\n")?;
    let started = Instant::now();
    file.sync_data()?;
    Ok(started.elapsed())
}

/// Whether an error suggests a broken disk. Running out of file descriptors or space does not, and
/// neither does a missing data directory.
fn is_disk_fault(err: &io::Error) -> bool {
    use ErrorKind::{NotFound, QuotaExceeded, StorageFull};
    let code = err.raw_os_error().unwrap_or_default();
    !TOO_MANY_OPEN_FILES.contains(&code)
        && !matches!(err.kind(), NotFound | QuotaExceeded | StorageFull)
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUESTED: DiskDemand = DiskDemand {
        is_requested: true,
        is_outdated: false,
    };

    /// The ticks at which an idle node begins a write, if there is a request at these ticks.
    async fn writes(ticks: usize, requests: &[usize]) -> Vec<usize> {
        let directory = tempfile::tempdir().unwrap();
        let mut probe = DiskProbe::default();
        let mut writes = Vec::new();
        for tick in 1..=ticks {
            probe.tick(directory.path(), /* is_wal_idle */ true).await;
            if let Some(write) = probe.running.take() {
                write.await.unwrap().unwrap();
                writes.push(tick);
            }
            if requests.contains(&tick) {
                probe.update_demand(&mut { REQUESTED }, /* is_untested */ true);
            }
        }
        writes
    }

    #[tokio::test]
    async fn idle_disk_is_written_once_a_minute_unless_it_is_watched() {
        assert_eq!(writes(130, &[]).await, [60, 120]);
        let watched = (3..=60).step_by(3).chain([120]);
        assert_eq!(writes(130, &[1]).await, Vec::from_iter(watched));
    }

    #[test]
    fn only_the_first_request_to_an_idle_node_waits() {
        let mut probe = DiskProbe::default();
        let mut demand = DiskDemand::default();
        probe.update_demand(&mut demand, /* is_untested */ false);
        assert!(!demand.is_outdated);
        probe.update_demand(&mut demand, /* is_untested */ true);
        demand.is_requested = true;
        // A tick does not release the request before its test.
        probe.update_demand(&mut demand, /* is_untested */ true);
        assert!(demand.awaits_test());
        demand = REQUESTED;
        probe.update_demand(&mut demand, /* is_untested */ true);
        assert!(!demand.is_outdated);
    }

    /// Opening a FIFO blocks until it has a reader, which stands in for a hung disk.
    fn hung_disk() -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        let mut create = std::process::Command::new("mkfifo");
        let fifo = directory.path().join(FILE_NAME);
        assert!(create.arg(&fifo).status().unwrap().success());
        directory
    }

    #[tokio::test]
    async fn hung_idle_disk_is_overdue_until_it_responds() {
        let directory = hung_disk();
        let mut probe = DiskProbe::default();
        probe.update_demand(&mut { REQUESTED }, /* is_untested */ true);
        let mut overdue = Vec::new();
        // The probe starts its write at the third tick, and the write is overdue three ticks later.
        for _ in 0..2 * OVERDUE_SECONDS {
            probe.tick(directory.path(), /* is_wal_idle */ true).await;
            overdue.push(probe.is_overdue());
        }
        // Reading the FIFO unblocks the write.
        let written = std::fs::read(directory.path().join(FILE_NAME));
        assert_eq!(written.unwrap(), b"\n");
        assert_eq!(overdue, [false, false, false, false, false, true]);
        // Wait for the write to end. Ignore its error, because a FIFO cannot be synced.
        let _ = probe.running.take().unwrap().await.unwrap();
        probe.tick(directory.path(), /* is_wal_idle */ false).await;
        assert!(!probe.is_overdue());
    }

    #[tokio::test]
    async fn request_finds_a_hung_disk_and_it_stays_overdue() {
        let directory = hung_disk();
        let mut probe = DiskProbe::default();
        probe.test_now(directory.path()).await;
        let at_once = probe.is_overdue();
        probe.tick(directory.path(), /* is_wal_idle */ true).await;
        std::fs::read(directory.path().join(FILE_NAME)).unwrap();
        assert!(at_once && probe.is_overdue());
    }

    #[tokio::test]
    async fn request_repeats_a_write_that_was_briefly_slow() {
        let directory = tempfile::tempdir().unwrap();
        let mut probe = DiskProbe {
            running: Some(tokio::spawn(async { Ok(2 * SLOW_FSYNC) })),
            ..DiskProbe::default()
        };
        probe.test_now(directory.path()).await;
        assert!(directory.path().join(FILE_NAME).is_file());
    }
}
