//! Tests the disk while the WAL is idle. A hung or failed disk would otherwise go unnoticed until the node
//! has to vote.

use super::lag::OVERDUE_SECONDS;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::task::{JoinHandle, spawn_blocking};

/// All versions ignore hidden files in a data directory.
const FILE_NAME: &str = ".disk-probe";

/// ENFILE and EMFILE, which have no [`ErrorKind`].
const TOO_MANY_OPEN_FILES: [i32; 2] = [23, 24];

/// Writes and syncs one byte every [`OVERDUE_SECONDS`] ticks.
#[derive(Default)]
pub struct DiskProbe {
    running: Option<JoinHandle<io::Result<Duration>>>,
    /// Ticks since the last write was due. It only exceeds [`OVERDUE_SECONDS`] while a write is hanging.
    seconds: usize,
    /// Why the last write failed, if the disk is at fault.
    pub error: Option<String>,
    /// How long the fsync took, if one has finished since the previous tick.
    pub latency: Option<Duration>,
}

impl DiskProbe {
    /// Call this once per second. Returns whether a write is overdue.
    pub async fn tick(&mut self, data: &Path, is_wal_idle: bool) -> bool {
        self.seconds += 1;
        self.latency = None;
        if let Some(finished) = self.running.take_if(|write| write.is_finished()) {
            let result = finished.await.ok();
            self.latency = result.iter().flatten().next().copied();
            let err = result.and_then(Result::err);
            self.error = err.filter(is_disk_fault).map(|err| err.to_string());
        }
        if self.seconds >= OVERDUE_SECONDS && self.running.is_none() {
            self.seconds = 0;
            // A busy WAL tests the disk by itself. After an error, keep probing anyway, because
            // only another probe can clear it.
            if is_wal_idle || self.error.is_some() {
                let path = data.join(FILE_NAME);
                self.running = Some(spawn_blocking(move || write(&path)));
            }
        }
        self.seconds >= OVERDUE_SECONDS
    }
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

    /// Opening a FIFO blocks until it has a reader, which stands in for a hung disk.
    #[tokio::test]
    async fn hung_idle_disk_is_overdue_until_it_responds() {
        let directory = tempfile::tempdir().unwrap();
        let fifo = directory.path().join(FILE_NAME);
        let mut create = std::process::Command::new("mkfifo");
        assert!(create.arg(&fifo).status().unwrap().success());
        let mut probe = DiskProbe::default();
        let mut overdue = Vec::new();
        // The probe starts its write at the third tick, and the write is overdue three ticks later.
        for _ in 0..2 * OVERDUE_SECONDS {
            overdue.push(probe.tick(directory.path(), /* is_wal_idle */ true).await);
        }
        // Reading the FIFO unblocks the write.
        assert_eq!(std::fs::read(&fifo).unwrap(), b"\n");
        assert_eq!(overdue, [false, false, false, false, false, true]);
        // Wait for the write to end. Ignore its error, because a FIFO cannot be synced.
        let _ = probe.running.take().unwrap().await.unwrap();
        assert!(!probe.tick(directory.path(), /* is_wal_idle */ false).await);
    }
}
