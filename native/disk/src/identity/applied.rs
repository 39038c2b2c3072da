//! Records the newest entry that each group has applied, in the file `applied`.
//!
//! A log on disk does not say which of its entries are committed: after a start only a leader can.
//! From this record a node knows it again up to where it was (`Raft::recall`), so that the last
//! node left can still serve stale reads. It is a hint, so a thread of its own writes it without
//! hurry. Except for the last moment it survives the end of the process, even SIGKILL; after a
//! power cut it may be half a minute old. An applied entry stays committed, so an old record is as
//! true as a new one.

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

/// Shortest time between two writes.
const PAUSE: Duration = Duration::from_millis(10);
/// Shortest time between two syncs.
const SYNC_PAUSE: Duration = Duration::from_secs(1);

/// The newest applied entry, by group.
pub type Applied = BTreeMap<u32, LogId>;

/// The record of a group as text of constant length. It contains the same line twice; if they differ
/// it is damaged, and ignored.
fn encode(group: u32, applied: LogId) -> String {
    let (term, index) = (applied.term.0, applied.index.0);
    let line = match group {
        MAIN => format!("term {term:>20} index {index:>20}\n"),
        _ => format!("term {term:>20} index {index:>20} group {group:>10}\n"),
    };
    line.repeat(2)
}

/// The records in the file that are not damaged.
#[must_use]
pub fn decode(bytes: &[u8]) -> Applied {
    let text = String::from_utf8_lossy(bytes);
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let record = |pair: &[&str]| {
        let mut words = pair[0].split_whitespace();
        let (term, index) = (words.nth(1)?.parse().ok()?, words.nth(1)?.parse().ok()?);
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
pub(crate) fn add<F: Files>(data: &F, more: &Applied) -> io::Result<()> {
    let mut file = open_or_create(data, APPLIED)?;
    let mut all = more.clone();
    all.extend(decode(&file.read()?));
    let records = all.iter().map(|(group, applied)| encode(*group, *applied));
    file.write_at(0, records.collect::<String>().as_bytes())?;
    file.sync()
}

/// The records of all groups, which are always written together.
#[derive(Debug)]
pub struct Records {
    lines: BTreeMap<u32, String>,
}

impl Records {
    /// Begins with those that the file holds.
    #[must_use]
    pub fn new(found: &Applied) -> Records {
        let mut records = Records {
            lines: BTreeMap::new(),
        };
        records.update(found);
        records
    }

    /// Replaces those of some groups, and returns the content of the file.
    pub fn update(&mut self, newer: &Applied) -> String {
        for (group, applied) in newer {
            self.lines.insert(*group, encode(*group, *applied));
        }
        self.lines.values().map(String::as_str).collect()
    }
}

/// What the thread has to do.
#[derive(Default)]
struct Task {
    /// Write these.
    applied: Applied,
    /// End after that.
    ended: bool,
}

/// Where the thread finds its task. A newer record of a group replaces the one before.
#[derive(Default)]
struct Mailbox {
    task: Mutex<Task>,
    changed: Condvar,
    /// Separate from `changed`, so that new records do not wake the thread during its pause.
    closed: Condvar,
    /// The file was removed or renamed.
    gone: AtomicBool,
}

impl Mailbox {
    fn close(&self) {
        self.lock().ended = true;
        self.changed.notify_one();
        self.closed.notify_one();
    }

    /// Waits until there is something to do.
    fn take(&self) -> Task {
        let idle = |task: &mut Task| task.applied.is_empty() && !task.ended;
        let task = self.changed.wait_while(self.lock(), idle);
        let mut task = task.unwrap_or_else(PoisonError::into_inner);
        Task {
            applied: std::mem::take(&mut task.applied),
            ended: task.ended,
        }
    }

    /// Sleeps, unless the thread has to end.
    fn pause(&self) {
        let goes_on = |task: &mut Task| !task.ended;
        drop(self.closed.wait_timeout_while(self.lock(), PAUSE, goes_on));
    }

    fn lock(&self) -> MutexGuard<'_, Task> {
        self.task.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The thread that keeps the file up to date. When this is dropped, the newest records are written.
pub struct Recorder {
    mailbox: Arc<Mailbox>,
    /// What the file held at the start.
    found: Applied,
    thread: Option<JoinHandle<()>>,
}

impl Recorder {
    /// Reads the file, and starts the thread.
    ///
    /// # Panics
    /// If the operating system cannot start a thread.
    #[must_use]
    pub fn start(path: &Path) -> Arc<Recorder> {
        let (mailbox, found) = (Arc::new(Mailbox::default()), read(path));
        let (path, given, known) = (path.to_path_buf(), Arc::clone(&mailbox), found.clone());
        let thread = std::thread::Builder::new()
            .name("applied note".to_string())
            .spawn(move || keep(&path, &given, &known));
        Arc::new(Recorder {
            mailbox,
            found,
            thread: Some(thread.expect("a thread for the note")),
        })
    }

    /// The handle of a group. `recall` gets the entry that the group had applied in an earlier run,
    /// and returns whether the group will reach it again without a leader.
    pub fn keeper(self: &Arc<Self>, group: u32, recall: impl FnOnce(LogId) -> bool) -> Keeper {
        Keeper {
            complete: self.found.get(&group).copied().is_some_and(recall),
            group,
            recorder: Arc::clone(self),
            replay: None,
        }
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        self.mailbox.close();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Keeps the record of one group up to date.
pub struct Keeper {
    /// Whether the state machine has caught up with where it was before this node was started.
    pub complete: bool,
    group: u32,
    recorder: Arc<Recorder>,
    /// While the log is being replayed: the index at which that ends.
    replay: Option<(u64, Progress)>,
}

impl Keeper {
    /// Reports the applied index until it is back where it was before the restart.
    #[must_use]
    pub fn with_progress(self, progress: Progress) -> Keeper {
        let before = self
            .recorder
            .found
            .get(&self.group)
            .filter(|_| self.complete);
        let replay = before.map(|before| (before.index.0, progress));
        Keeper { replay, ..self }
    }

    /// Whether the data directory was removed or renamed while this node was writing to it. Only
    /// `main` learns that, since it speaks for the node.
    #[must_use]
    pub fn is_gone(&self) -> bool {
        self.group == MAIN && self.recorder.mailbox.gone.load(Relaxed)
    }

    /// The state machine has applied everything up to this entry.
    pub fn reached(&mut self, applied: LogId) {
        if let Some((end, progress)) = &self.replay {
            progress.report(applied.index.0, *end);
            self.replay.take_if(|(end, _)| applied.index.0 >= *end);
        }
        let mailbox = &self.recorder.mailbox;
        let mut task = mailbox.lock();
        // If a record is waiting, the thread knows.
        let knows = !task.applied.is_empty();
        task.applied.insert(self.group, applied);
        drop(task);
        if !knows {
            mailbox.changed.notify_one();
        }
    }
}

fn write(file: &mut Option<File>, path: &Path, text: &str) -> io::Result<()> {
    if file.is_none() {
        let mut options = OpenOptions::new();
        options.create(true).truncate(false).write(true);
        let opened = options.open(path)?;
        // From here on the text only grows.
        opened.set_len(text.len() as u64)?;
        *file = Some(opened);
    }
    let file = file.as_ref();
    file.map_or(Ok(()), |file| file.write_all_at(text.as_bytes(), 0))
}

/// Writes what is in the mailbox until that is closed. A write that fails is not repeated, since
/// the next one replaces it; the log notices a broken disk.
fn keep(path: &Path, mailbox: &Mailbox, known: &Applied) {
    let mut records = Records::new(known);
    let (mut file, mut synced) = (None, Instant::now());
    loop {
        let Task { applied, ended } = mailbox.take();
        if !applied.is_empty() {
            let _ = write(&mut file, path, &records.update(&applied));
        }
        if ended {
            return;
        }
        if synced.elapsed() >= SYNC_PAUSE {
            let _ = file.as_ref().map(File::sync_data);
            let is_there = path.try_exists().unwrap_or(true);
            mailbox.gone.store(file.is_some() && !is_there, Relaxed);
            synced = Instant::now();
        }
        mailbox.pause();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_records_are_there_after_the_end_and_a_damaged_one_says_nothing() {
        let place = tempfile::tempdir().expect("a folder");
        let path = place.path().join(APPLIED);
        let mut expected = Applied::new();
        for (group, upto) in [(7, 5), (MAIN, 9), (MAIN, 123_456)] {
            let before = expected.insert(group, LogId::new(3, upto));
            let mut keeper = Recorder::start(&path).keeper(group, |found| Some(found) == before);
            assert_eq!(keeper.complete, before.is_some());
            (1..=upto).for_each(|index| keeper.reached(LogId::new(3, index)));
            drop(keeper);
            assert_eq!(read(&path), expected);
        }
        let whole = std::fs::read(&path).expect("there");
        for at in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            for found in [decode(&damaged), decode(&whole[..at])] {
                assert!(found.len() < 2, "byte {at}");
                assert!(found.iter().all(|(group, entry)| expected[group] == *entry));
            }
        }
    }
}
