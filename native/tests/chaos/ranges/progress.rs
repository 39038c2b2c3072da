//! The keys and the progress of each writer.

use super::PREFIXES;
use crate::common::wait_for;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

/// The keys of one writer, which writes 0, 1, 2 and so on to them round-robin, one write at a time.
pub struct WriterProgress {
    pub keys: Vec<String>,
    /// Whether it makes retries safe with sessions rather than conditional writes.
    pub has_sessions: bool,
    /// The last acknowledged value.
    pub last_acknowledged: AtomicU64,
}

impl WriterProgress {
    fn new(prefixes: &[&str], number: usize, has_sessions: bool) -> WriterProgress {
        WriterProgress {
            keys: Vec::from_iter(
                prefixes
                    .iter()
                    .map(|prefix| format!("{prefix}/writer/{number}")),
            ),
            has_sessions,
            // The test starts by writing the values 0, 1 and so on, one to each key.
            last_acknowledged: AtomicU64::new(prefixes.len() as u64 - 1),
        }
    }

    /// The index of the key that `value` is written to.
    pub fn index_of(&self, value: u64) -> usize {
        value as usize % self.keys.len()
    }
}

/// The progress of all writers.
pub struct Progress {
    pub writers: Vec<WriterProgress>,
}

impl Progress {
    /// Four writers span the ranges. Three stay in `main`, so that writes continue while a range is
    /// unavailable.
    pub fn new() -> Progress {
        let across_ranges = (0..4).map(|number| {
            let has_sessions = number % 2 == 0;
            WriterProgress::new(&PREFIXES, number, has_sessions)
        });
        let in_main = (4..7).map(|number| WriterProgress::new(&["main"], number, false));
        let writers = across_ranges.chain(in_main).collect();
        Progress { writers }
    }

    /// The last acknowledged value of each writer.
    pub fn last_acknowledged(&self) -> Vec<u64> {
        Vec::from_iter(
            self.writers
                .iter()
                .map(|writer| writer.last_acknowledged.load(SeqCst)),
        )
    }

    /// Waits until every writer has checked and written each of its keys again.
    pub async fn all_keys_are_written(&self) {
        for (writer, before) in self.writers.iter().zip(self.last_acknowledged()) {
            let has_advanced =
                async || writer.last_acknowledged.load(SeqCst) > before + writer.keys.len() as u64;
            wait_for(&format!("{:?} are written", writer.keys), has_advanced).await;
        }
    }
}
