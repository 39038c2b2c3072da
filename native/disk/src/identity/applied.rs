//! Persists each group's last applied entry in the `applied` file.
//!
//! A Raft log does not record which entries are committed, so after a restart only a leader can
//! tell. With this file, a node can re-apply up to where it was (`Raft::recall`), and so serve
//! stale reads even if it is the last node left.
//!
//! The file may be missing, and is written lazily by its own thread. It lags by milliseconds after
//! SIGKILL, and by up to half a minute after a power failure. Applied entries stay committed, so an
//! old record is still correct. It also reveals a WAL that has lost its end (see `evidence`).
//!
//! Every write replaces the whole file, so a destroyed replica's records are removed from it.

use crate::progress::Progress;
use crate::wal::{Files, LogFile, MAIN, is_same_file, open_or_create};
use parking_lot::{Condvar, Mutex};
use raftwerk_core::{Index, LogId};
use raftwerk_wire::ids::{GroupId, ReplicaId};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The name of the file.
pub const APPLIED: &str = "applied";

/// The minimum interval between writes.
const WRITE_INTERVAL: Duration = Duration::from_millis(10);
/// The minimum interval between fsyncs.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// The newest applied entry, by group.
pub type Applied = BTreeMap<GroupId, LogId>;

/// Encodes a group's record as fixed-width text. The line is written twice, so that corruption can
/// be detected.
fn encode(group: GroupId, applied: LogId) -> String {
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
    let record = |pair @ [line, _]: &[&str; 2]| {
        // Each number follows its label: "term T index I", then "group G" except for `main`.
        let mut words = line.split_whitespace();
        let term = words.nth(1)?.parse().ok()?;
        let index = words.nth(1)?.parse().ok()?;
        let group = words.nth(1).map_or(Ok(MAIN), str::parse).ok()?;
        let applied = LogId::new(term, index);
        (pair.concat() == encode(group, applied)).then_some((group, applied))
    };
    lines.array_windows().filter_map(record).collect()
}

/// Reads the file, which may be missing.
#[must_use]
pub fn read(path: &Path) -> Applied {
    decode(&std::fs::read(path).unwrap_or_default())
}

/// How far one replica has applied its log. A range's [`Applied`] record does not say that, because
/// it outlives the replica that wrote it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReplicaProgress {
    /// The replica's ID, or 0 in `main`.
    pub replica: ReplicaId,
    pub index: Index,
}

/// Encodes a range's second record, which older versions skip.
fn encode_progress(group: GroupId, ReplicaProgress { replica, index }: ReplicaProgress) -> String {
    format!(
        "group {group:>10} replica {:>20} index {:>20}\n",
        replica.0, index.0
    )
    .repeat(2)
}

/// Reads each group's progress from the file, which may be missing.
pub(crate) fn read_progress(path: &Path) -> BTreeMap<GroupId, ReplicaProgress> {
    let bytes = std::fs::read(path).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let lines = Vec::from_iter(text.split_inclusive('\n'));
    let record = |pair @ [line, _]: &[&str; 2]| {
        let mut numbers = line.split_whitespace().skip(1).step_by(2);
        let group = numbers.next()?.parse().ok()?;
        let progress = ReplicaProgress {
            replica: ReplicaId(numbers.next()?.parse().ok()?),
            index: Index(numbers.next()?.parse().ok()?),
        };
        (pair.concat() == encode_progress(group, progress)).then_some((group, progress))
    };
    let main = decode(&bytes).remove(&MAIN);
    let main = main.map(|LogId { index, .. }| {
        (
            MAIN,
            ReplicaProgress {
                replica: ReplicaId(0),
                index,
            },
        )
    });
    lines
        .array_windows()
        .filter_map(record)
        .chain(main)
        .collect()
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
    lines: BTreeMap<GroupId, String>,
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
    progress: BTreeMap<GroupId, ReplicaProgress>,
    /// The groups whose earlier records to remove.
    destroyed: BTreeSet<GroupId>,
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
}

impl Mailbox {
    fn close(&self) {
        self.task.lock().is_closed = true;
        self.changed.notify_one();
        self.closed.notify_one();
    }

    /// Waits until there is something to do, and then until `not_before` unless the mailbox is closed.
    /// Pausing here, and not after a write, spares a record that comes alone a second wakeup.
    fn take(&self, not_before: Instant) -> Task {
        let idle = |task: &mut Task| {
            task.applied.is_empty() && task.destroyed.is_empty() && !task.is_closed
        };
        let mut task = self.task.lock();
        self.changed.wait_while(&mut task, idle);
        let is_open = |task: &mut Task| !task.is_closed;
        self.closed.wait_while_until(&mut task, is_open, not_before);
        Task {
            applied: std::mem::take(&mut task.applied),
            progress: std::mem::take(&mut task.progress),
            destroyed: std::mem::take(&mut task.destroyed),
            is_closed: task.is_closed,
        }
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

    /// Removes a group's records, once the WAL has its replica's tombstone. This is not durable, so
    /// startup repeats it.
    pub fn forget(&self, group: GroupId) {
        let mut task = self.mailbox.task.lock();
        task.applied.remove(&group);
        task.progress.remove(&group);
        task.destroyed.insert(group);
        drop(task);
        self.mailbox.changed.notify_one();
    }

    /// Creates a group's tracker. `can_reach` receives the last entry that the group had applied
    /// before the restart, and returns whether the group can apply its log up to that entry again
    /// without a leader.
    pub fn tracker(
        self: &Arc<Self>,
        group: GroupId,
        can_reach: impl FnOnce(LogId) -> bool,
    ) -> AppliedTracker {
        AppliedTracker {
            can_catch_up: self.found.get(&group).copied().is_some_and(can_reach),
            group,
            recorder: Arc::clone(self),
            replay: None,
            replica: ReplicaId(0),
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
    group: GroupId,
    /// The ID of a range's replica.
    replica: ReplicaId,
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

    /// Names the replica whose progress this is.
    #[must_use]
    pub fn of_replica(self, replica: ReplicaId) -> AppliedTracker {
        AppliedTracker { replica, ..self }
    }

    /// Records that the state machine has applied all entries up to this one.
    pub fn set_applied(&mut self, applied: LogId) {
        if let Some((end, progress)) = &self.replay {
            progress.report(applied.index.0, *end);
            self.replay.take_if(|(end, _)| applied.index.0 >= *end);
        }
        let mailbox = &self.recorder.mailbox;
        let mut task = mailbox.task.lock();
        // If a record is already pending, the thread has been notified.
        let is_notified = !task.applied.is_empty();
        task.applied.insert(self.group, applied);
        if self.group != MAIN {
            let progress = ReplicaProgress {
                replica: self.replica,
                index: applied.index,
            };
            task.progress.insert(self.group, progress);
        }
        drop(task);
        if !is_notified {
            mailbox.changed.notify_one();
        }
    }
}

/// Overwrites the file. It is truncated only when it is opened, so close it if the text shrinks.
fn write(file: &mut Option<File>, path: &Path, text: &str) -> io::Result<()> {
    if let Some(file) = file {
        return file.write_all_at(text.as_bytes(), 0);
    }
    let mut options = OpenOptions::new();
    options.create(true).truncate(false).write(true);
    let opened = options.open(path)?;
    // Truncate last: a crash then leaves surplus records instead of cutting off live ones.
    opened.write_all_at(text.as_bytes(), 0)?;
    opened.set_len(text.len() as u64)?;
    *file = Some(opened);
    Ok(())
}

/// The writer thread. A failed write is not retried, because the next one replaces it and the WAL
/// detects a failing disk.
fn run_writer(path: &Path, mailbox: &Mailbox, initial: &Applied) {
    let mut records = AppliedRecords::new(initial);
    let encoded = |(group, progress)| (group, encode_progress(group, progress));
    let mut ranges = BTreeMap::from_iter(read_progress(path).into_iter().map(encoded));
    ranges.remove(&MAIN);
    let mut file = None;
    let mut last_sync = Instant::now();
    let mut next_write = Instant::now();
    loop {
        let Task {
            applied,
            progress,
            destroyed,
            is_closed,
        } = mailbox.take(next_write);
        let is_sync_due = last_sync.elapsed() >= SYNC_INTERVAL;
        // Writes to a deleted file still succeed, so check that the file still has its name.
        let deleted = file.take_if(|file| (is_sync_due || is_closed) && !is_same_file(file, path));
        let mut has_shrunk = false;
        for group in &destroyed {
            has_shrunk |= records.lines.remove(group).is_some() | ranges.remove(group).is_some();
        }
        file.take_if(|_| has_shrunk);
        if !applied.is_empty() || deleted.is_some() || has_shrunk {
            ranges.extend(progress.into_iter().map(encoded));
            let mut text = records.update(&applied);
            text.extend(ranges.values().map(String::as_str));
            let _ = write(&mut file, path, &text);
        }
        if is_closed {
            return;
        }
        // A restart never depends on this fsync. It limits how old the record is after a power
        // failure, and so how much a stale read or the check for a truncated WAL can miss.
        if is_sync_due {
            let _ = file.as_ref().map(File::sync_data);
            last_sync = Instant::now();
        }
        next_write = Instant::now() + WRITE_INTERVAL;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn destroyed_replicas_leave_nothing_behind() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join(APPLIED);
        let apply = |recorder: &Arc<AppliedRecorder>, group, index| {
            let mut tracker = recorder.tracker(GroupId(group), |_| false);
            tracker.set_applied(LogId::new(1, index));
        };
        let recorder = AppliedRecorder::start(&path);
        for group in [MAIN.0, 1, 200] {
            apply(&recorder, group, 5);
        }
        drop(recorder);
        let young = std::fs::read(&path).unwrap();

        let recorder = AppliedRecorder::start(&path);
        (2..=200).for_each(|group| apply(&recorder, group, 9));
        drop(recorder);
        let recorder = AppliedRecorder::start(&path);
        // Group 2 has a pending record, and group 200 gets a new replica.
        apply(&recorder, 2, 10);
        (2..=200).for_each(|group| recorder.forget(GroupId(group)));
        apply(&recorder, 200, 5);
        drop(recorder);
        assert_eq!(std::fs::read(&path).unwrap(), young);
    }

    /// Each run reads what the previous one wrote. A flipped bit or a truncation loses a record,
    /// but never yields a wrong one.
    #[test]
    fn latest_records_survive_and_corrupt_ones_are_ignored() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join(APPLIED);
        let mut expected = Applied::new();
        let range = 7;
        for (group, last_index) in [(range, 5), (MAIN.0, 9), (MAIN.0, 123_456)] {
            let before = expected.insert(GroupId(group), LogId::new(3, last_index));
            let mut tracker = AppliedRecorder::start(&path)
                .tracker(GroupId(group), |found| Some(found) == before);
            assert_eq!(tracker.can_catch_up, before.is_some());
            (1..=last_index).for_each(|index| tracker.set_applied(LogId::new(3, index)));
            drop(tracker);
            assert_eq!(read(&path), expected);
        }
        let original = std::fs::read(&path).unwrap();
        let progress = read_progress(&path);
        assert_eq!(progress[&GroupId(range)].index, Index(5));
        for offset in 0..original.len() {
            let mut corrupt = original.clone();
            corrupt[offset] ^= 1;
            for bytes in [&corrupt, &original[..offset]] {
                std::fs::write(&path, bytes).unwrap();
                let found = read(&path);
                let left = read_progress(&path);
                assert!(found != expected || left != progress, "byte {offset}");
                assert!(left.iter().all(|(group, entry)| progress[group] == *entry));
                assert!(found.iter().all(|(group, entry)| expected[group] == *entry));
            }
        }
    }
}
