//! The reference implementation of a [`Write`].
//!
//! Tests, simulators and small hosts keep a [`Durable`] in memory and call [`Durable::perform`].
//! Any other storage must end up in the same state.

use crate::io::{Durable, Write};
use crate::types::LogId;

impl Durable {
    /// Performs a write, in the order that [`Write`] documents.
    ///
    /// # Panics
    /// When an entry would leave a hole in the log: the writes were not performed in order.
    pub fn perform(&mut self, write: &Write) {
        if let Some(hard_state) = write.hard_state {
            self.hard_state = hard_state;
        }
        if let Some(meta) = &write.install {
            self.snapshot = Some((**meta).clone());
            self.entries.clear();
        }
        if let Some(cut) = write.cut_from {
            self.entries.retain(|entry| entry.id.index < cut);
        }
        for entry in write.append.iter() {
            let next = entry.id.index;
            let last = self.last();
            assert_eq!(next, last.index.next(), "{next} would leave a hole");
            self.entries.push(entry.clone());
        }
        if let Some(to) = write.trim_to {
            self.entries.retain(|entry| entry.id.index > to);
        }
    }

    /// The ID of the last entry, or of the snapshot's last entry if the log is empty.
    #[must_use]
    pub fn last(&self) -> LogId {
        let covered = self.snapshot.as_ref().map(|meta| meta.last);
        let last = self.entries.last().map(|entry| entry.id);
        last.or(covered).unwrap_or(LogId::ORIGIN)
    }
}
