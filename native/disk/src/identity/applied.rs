//! Persists each group's last applied entry in the `applied` file.
//!
//! A Raft log does not record which entries are committed, so after a restart only a leader can
//! tell. With this file, a node can re-apply up to where it was (`Raft::recall`), and so serve
//! stale reads even if it is the last node left.
//!
//! The file is only a hint, and is written lazily by its own thread. It lags by milliseconds after
//! SIGKILL, and by up to half a minute after a power failure. Applied entries stay committed, so an
//! old record is still correct.

use crate::Progress;
use crate::wal::{Files, LogFile, MAIN, open_or_create};
use raftwerk_core::LogId;
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The name of the file.
pub const APPLIED: &str = "applied";

/// The minimum interval between writes.
const WRITE_INTERVAL: Duration = Duration::from_millis(10);
/// The minimum interval between fsyncs.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// The newest applied entry, by group.
pub type Applied = BTreeMap<u32, LogId>;

/// Encodes a group's record as fixed-width text. The line is written twice, so that corruption can
/// be detected.
fn encode(group: u32, applied: LogId) -> String {
    let term = applied.term.0;
    let index = applied.index.0;
    let line = match group {
        MAIN => format!("term {term:>20} index {index:>20}\n"),
        _ => format!("term {term:>20} index {index:>20} group {group:>10}\n"),
    };
    line.repeat(2)
}

/// Decodes the file, skipping corrupt records.
#[must_use]
pub fn decode(bytes: &[u8]) -> Applied {
    let text = String::from_utf8_lossy(bytes);
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    // A record is the same line twice. It is valid only if encoding it again gives both lines.
    let record = |pair: &[&str]| {
        // Each number follows its label: "term T index I", then "group G" except for `main`.
        let mut words = pair[0].split_whitespace();
        let term = words.nth(1)?.parse().ok()?;
        let index = words.nth(1)?.parse().ok()?;
        let group = words.nth(1).map_or(Ok(MAIN), str::parse).ok()?;
        let applied = LogId::new(term, index);
        (pair.concat() == encode(group, applied)).then_some((group, applied))
    };
    lines.windows(2).filter_map(record).collect()
}

/// Reads the file, which may be missing.
#[must_use]
pub fn read(path: &Path) -> Applied {
    decode(&std::fs::read(path).unwrap_or_default())
}

/// Adds records to the file in a data directory that no node is using.
pub(crate) fn add<F: Files>(data: &F, additional: &Applied) -> io::Result<()> {
    let mut file = open_or_create(data, APPLIED)?;
    let mut all = additional.clone();
    all.extend(decode(&file.read()?));
    let records = all.iter().map(|(group, applied)| encode(*group, *applied));
    file.write_at(0, records.collect::<String>().as_bytes())?;
    file.sync()
}

/// The encoded records of all groups, which are always written together.
#[derive(Debug)]
pub struct AppliedRecords {
    lines: BTreeMap<u32, String>,
}

impl AppliedRecords {
    /// Starts with the records that were read from the file.
    #[must_use]
    pub fn new(found: &Applied) -> AppliedRecords {
        let mut records = AppliedRecords {
            lines: BTreeMap::new(),
        };
        records.update(found);
        records
    }

    /// Updates some groups' records, and returns the new file content.
    pub fn update(&mut self, newer: &Applied) -> String {
        for (group, applied) in newer {
            self.lines.insert(*group, encode(*group, *applied));
        }
        self.lines.values().map(String::as_str).collect()
    }
}

/// Pending work for the writer thread.
#[derive(Default)]
struct Task {
    /// Records to write.
    applied: Applied,
    /// Whether to exit after writing them.
    is_closed: bool,
}

/// Passes work to the writer thread. A group's newer record replaces its pending one.
#[derive(Default)]
struct Mailbox {
    task: Mutex<Task>,
    changed: Condvar,
    /// Separate from `changed`, so that new records do not wake the thread during its pause.
    closed: Condvar,
    /// Set if the file was deleted or renamed.
    is_missing: AtomicBool,
}

impl Mailbox {
    fn close(&self) {
        self.lock().is_closed = true;
        self.changed.notify_one();
        self.closed.notify_one();
    }

    /// Waits until there is something to do.
    fn take(&self) -> Task {
        let idle = |task: &mut Task| task.applied.is_empty() && !task.is_closed;
        let task = self.changed.wait_while(self.lock(), idle);
        let mut task = task.unwrap_or_else(PoisonError::into_inner);
        Task {
            applied: std::mem::take(&mut task.applied),
            is_closed: task.is_closed,
        }
    }

    /// Sleeps for [`WRITE_INTERVAL`], or until the mailbox is closed.
    fn pause(&self) {
        let is_open = |task: &mut Task| !task.is_closed;
        drop(
            self.closed
                .wait_timeout_while(self.lock(), WRITE_INTERVAL, is_open),
        );
    }

    fn lock(&self) -> MutexGuard<'_, Task> {
        self.task.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Owns the writer thread. Dropping it writes the latest records.
pub struct AppliedRecorder {
    mailbox: Arc<Mailbox>,
    /// The file's content at startup.
    found: Applied,
    thread: Option<JoinHandle<()>>,
}

impl AppliedRecorder {
    /// Reads the file, and starts the thread.
    ///
    /// # Panics
    /// If the operating system cannot start a thread.
    #[must_use]
    pub fn start(path: &Path) -> Arc<AppliedRecorder> {
        let mailbox = Arc::new(Mailbox::default());
        let found = read(path);
        let path = path.to_path_buf();
        let thread_mailbox = Arc::clone(&mailbox);
        let initial = found.clone();
        let thread = std::thread::Builder::new()
            .name("applied index".to_string())
            .spawn(move || run_writer(&path, &thread_mailbox, &initial));
        Arc::new(AppliedRecorder {
            mailbox,
            found,
            thread: Some(thread.expect("cannot start the applied index thread")),
        })
    }

    /// Creates a group's tracker. `can_reach` receives the last entry that the group had applied
    /// before the restart, and returns whether the group can apply its log up to that entry again
    /// without a leader.
    pub fn tracker(
        self: &Arc<Self>,
        group: u32,
        can_reach: impl FnOnce(LogId) -> bool,
    ) -> AppliedTracker {
        AppliedTracker {
            can_catch_up: self.found.get(&group).copied().is_some_and(can_reach),
            group,
            recorder: Arc::clone(self),
            replay: None,
        }
    }
}

impl Drop for AppliedRecorder {
    fn drop(&mut self) {
        self.mailbox.close();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Tracks one group's applied index.
pub struct AppliedTracker {
    /// Whether the state machine can catch up to its state before the restart.
    pub can_catch_up: bool,
    group: u32,
    recorder: Arc<AppliedRecorder>,
    /// During log replay: the index at which replay ends, and the progress callback.
    replay: Option<(u64, Progress)>,
}

impl AppliedTracker {
    /// Reports the applied index until it is back where it was before the restart.
    #[must_use]
    pub fn with_progress(self, progress: Progress) -> AppliedTracker {
        let before = self
            .recorder
            .found
            .get(&self.group)
            .filter(|_| self.can_catch_up);
        let replay = before.map(|before| (before.index.0, progress));
        AppliedTracker { replay, ..self }
    }

    /// Whether the data directory was deleted or renamed while in use. Only `main` reports this, on
    /// behalf of the whole node.
    #[must_use]
    pub fn is_data_dir_missing(&self) -> bool {
        self.group == MAIN && self.recorder.mailbox.is_missing.load(Relaxed)
    }

    /// Records that the state machine has applied all entries up to this one.
    pub fn set_applied(&mut self, applied: LogId) {
        if let Some((end, progress)) = &self.replay {
            progress.report(applied.index.0, *end);
            self.replay.take_if(|(end, _)| applied.index.0 >= *end);
        }
        let mailbox = &self.recorder.mailbox;
        let mut task = mailbox.lock();
        // If a record is already pending, the thread has been notified.
        let is_notified = !task.applied.is_empty();
        task.applied.insert(self.group, applied);
        drop(task);
        if !is_notified {
            mailbox.changed.notify_one();
        }
    }
}

fn write(file: &mut Option<File>, path: &Path, text: &str) -> io::Result<()> {
    if file.is_none() {
        let mut options = OpenOptions::new();
        options.create(true).truncate(false).write(true);
        let opened = options.open(path)?;
        // Truncating once is enough, because the content never shrinks during a run.
        opened.set_len(text.len() as u64)?;
        *file = Some(opened);
    }
    let file = file.as_ref();
    file.map_or(Ok(()), |file| file.write_all_at(text.as_bytes(), 0))
}

/// The writer thread. A failed write is not retried, because the next one replaces it and the WAL
/// detects a failing disk.
fn run_writer(path: &Path, mailbox: &Mailbox, initial: &Applied) {
    let mut records = AppliedRecords::new(initial);
    let mut file = None;
    let mut last_sync = Instant::now();
    loop {
        let Task { applied, is_closed } = mailbox.take();
        if !applied.is_empty() {
            let _ = write(&mut file, path, &records.update(&applied));
        }
        if is_closed {
            return;
        }
        if last_sync.elapsed() >= SYNC_INTERVAL {
            let _ = file.as_ref().map(File::sync_data);
            // Writes to a deleted file still succeed, so check that the file still has its name.
            let exists = path.try_exists().unwrap_or(true);
            mailbox.is_missing.store(file.is_some() && !exists, Relaxed);
            last_sync = Instant::now();
        }
        mailbox.pause();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each run reads what the previous one wrote. A flipped bit or a truncation loses a record,
    /// but never yields a wrong one.
    #[test]
    fn latest_records_survive_and_corrupt_ones_are_ignored() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join(APPLIED);
        let mut expected = Applied::new();
        let range = 7;
        for (group, last_index) in [(range, 5), (MAIN, 9), (MAIN, 123_456)] {
            let before = expected.insert(group, LogId::new(3, last_index));
            let mut tracker =
                AppliedRecorder::start(&path).tracker(group, |found| Some(found) == before);
            assert_eq!(tracker.can_catch_up, before.is_some());
            (1..=last_index).for_each(|index| tracker.set_applied(LogId::new(3, index)));
            drop(tracker);
            assert_eq!(read(&path), expected);
        }
        let original = std::fs::read(&path).unwrap();
        for offset in 0..original.len() {
            let mut corrupt = original.clone();
            corrupt[offset] ^= 1;
            for found in [decode(&corrupt), decode(&original[..offset])] {
                assert!(found.len() < expected.len(), "byte {offset}");
                assert!(found.iter().all(|(group, entry)| expected[group] == *entry));
            }
        }
    }
}
