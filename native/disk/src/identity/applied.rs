//! Records the newest entry that the state machine has applied, in the file `applied`.
//!
//! A log on disk does not say which of its entries are committed: after a start only a leader can.
//! From this record a node knows it again up to where it was (`Raft::recall`), so that the last
//! node left can still serve stale reads. It is a hint, so a thread of its own writes it without
//! hurry. Except for the last moment it survives the end of the process, even SIGKILL; after a
//! power cut it may be half a minute old. An applied entry stays committed, so an old record is as
//! true as a new one.
//!
//! That is how `main` does it. The replicas of ranges put the record into their shared log instead
//! (`node/replicas/disk.rs`), which spares each a thread, a file and its syncs.

use raftwerk_core::LogId;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Shortest time between two writes.
pub const PAUSE: Duration = Duration::from_millis(10);
/// Shortest time between two syncs.
const SYNC_PAUSE: Duration = Duration::from_secs(1);

/// The record as text of constant length. It contains the same line twice; if they differ it is
/// damaged, and ignored.
fn encode(applied: LogId) -> String {
    let line = format!(
        "term {:>20} index {:>20}\n",
        applied.term.0, applied.index.0
    );
    line.repeat(2)
}

/// Reads the record; `None` if it is missing or damaged.
pub fn read(path: &Path) -> Option<LogId> {
    let text = std::fs::read_to_string(path).ok()?;
    let mut words = text.split_whitespace();
    let (term, index) = (words.nth(1)?.parse().ok()?, words.nth(1)?.parse().ok()?);
    let applied = LogId::new(term, index);
    (text == encode(applied)).then_some(applied)
}

/// What the thread has to do.
#[derive(Default)]
struct Task {
    /// Write this.
    applied: Option<LogId>,
    /// End after that.
    ended: bool,
}

/// Where the thread finds its task. A newer one replaces the one before.
#[derive(Default)]
struct Mailbox {
    task: Mutex<Task>,
    changed: Condvar,
}

impl Mailbox {
    fn change(&self, change: impl FnOnce(&mut Task)) {
        change(&mut self.lock());
        self.changed.notify_one();
    }

    /// Waits until there is something to do.
    fn take(&self) -> Task {
        let idle = |task: &mut Task| task.applied.is_none() && !task.ended;
        let task = self.changed.wait_while(self.lock(), idle);
        let mut task = task.unwrap_or_else(PoisonError::into_inner);
        Task {
            applied: task.applied.take(),
            ended: task.ended,
        }
    }

    /// Sleeps, unless the thread has to end.
    fn pause(&self) {
        let goes_on = |task: &mut Task| !task.ended;
        let changed = &self.changed;
        drop(changed.wait_timeout_while(self.lock(), PAUSE, goes_on));
    }

    fn lock(&self) -> MutexGuard<'_, Task> {
        self.task.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Keeps the record up to date. When this is dropped, the newest one is written.
pub struct Keeper {
    /// Whether the state machine has caught up with where it was before this node was started.
    pub complete: bool,
    mailbox: Arc<Mailbox>,
    /// The file was removed or renamed.
    gone: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
    /// Gets the record instead of the mailbox, if there is no file.
    caller: Option<Box<dyn Fn(LogId) + Send>>,
}

impl Keeper {
    /// Starts the thread.
    ///
    /// # Panics
    /// If the operating system cannot start a thread.
    #[must_use]
    pub fn start(path: &Path, complete: bool) -> Keeper {
        let mailbox = Arc::new(Mailbox::default());
        let (path, given) = (path.to_path_buf(), Arc::clone(&mailbox));
        let gone = Arc::new(AtomicBool::new(false));
        let note_gone = Arc::clone(&gone);
        let thread = std::thread::Builder::new()
            .name("applied note".to_string())
            .spawn(move || keep(&path, &given, &note_gone));
        Keeper {
            complete,
            mailbox,
            gone,
            thread: Some(thread.expect("a thread for the note")),
            caller: None,
        }
    }

    /// Passes the record to a caller that stores it with something else.
    #[must_use]
    pub fn without_file(complete: bool, caller: impl Fn(LogId) + Send + 'static) -> Keeper {
        Keeper {
            complete,
            mailbox: Arc::default(),
            gone: Arc::default(),
            thread: None,
            caller: Some(Box::new(caller)),
        }
    }

    /// Whether the data directory was removed or renamed while this node was writing to it.
    #[must_use]
    pub fn is_gone(&self) -> bool {
        self.gone.load(Relaxed)
    }

    /// The state machine has applied everything up to this entry.
    pub fn reached(&self, applied: LogId) {
        if let Some(caller) = &self.caller {
            caller(applied);
            return;
        }
        // If a record is waiting, the thread knows.
        if self.mailbox.lock().applied.replace(applied).is_none() {
            self.mailbox.changed.notify_one();
        }
    }
}

impl Drop for Keeper {
    fn drop(&mut self) {
        self.mailbox.change(|task| task.ended = true);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn write(file: &mut Option<File>, path: &Path, applied: LogId) -> io::Result<()> {
    if file.is_none() {
        let mut options = OpenOptions::new();
        options.create(true).truncate(false).write(true);
        *file = Some(options.open(path)?);
    }
    let file = file.as_ref();
    file.map_or(Ok(()), |file| {
        file.write_all_at(encode(applied).as_bytes(), 0)
    })
}

/// Writes what is in the mailbox until that is closed. A write that fails is not repeated, since
/// the next one replaces it; the log notices a broken disk.
fn keep(path: &Path, mailbox: &Mailbox, gone: &AtomicBool) {
    let (mut file, mut synced) = (None, Instant::now());
    loop {
        let Task { applied, ended } = mailbox.take();
        if let Some(applied) = applied {
            let _ = write(&mut file, path, applied);
        }
        if ended {
            return;
        }
        if synced.elapsed() >= SYNC_PAUSE {
            let _ = file.as_ref().map(File::sync_data);
            let is_there = path.try_exists().unwrap_or(true);
            gone.store(file.is_some() && !is_there, Relaxed);
            synced = Instant::now();
        }
        mailbox.pause();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_note_is_there_after_the_end_and_a_damaged_one_says_nothing() {
        let place = tempfile::tempdir().expect("a folder");
        let path = place.path().join("applied");
        assert_eq!(read(&path), None);
        for upto in [9, 123_456] {
            let keeper = Keeper::start(&path, true);
            (1..=upto).for_each(|index| keeper.reached(LogId::new(3, index)));
            drop(keeper);
            assert_eq!(read(&path), Some(LogId::new(3, upto)));
        }
        let whole = std::fs::read(&path).expect("there");
        for at in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            std::fs::write(&path, damaged).expect("writable");
            assert_eq!(read(&path), None, "byte {at}");
            std::fs::write(&path, &whole[..at]).expect("writable");
            assert_eq!(read(&path), None, "{at} bytes");
        }
    }
}
