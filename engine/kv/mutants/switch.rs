//! Selects the active mutant of this crate and the crates above it. Only compiled with the `mutants` feature.
//!
//! A simulation runs on one thread, so the selection is thread-local and applies to every node.

use std::cell::Cell;

/// The part of a mutant that lies in one crate.
#[derive(Debug)]
pub struct Patch {
    /// The mutant's name.
    pub name: &'static str,
    /// Its source in the Raft paper or thesis, or empty.
    pub section: &'static str,
    /// The bug, in one sentence.
    pub behavior: &'static str,
    /// The change to the source.
    pub diff: &'static str,
}

thread_local!(static ACTIVE: Cell<Option<&'static str>> = const { Cell::new(None) });

/// Restores the previous selection when it is dropped.
#[derive(Debug)]
#[must_use]
pub struct Guard(Option<&'static str>);

impl Drop for Guard {
    fn drop(&mut self) {
        ACTIVE.set(self.0);
    }
}

/// Activates a mutant on this thread.
pub fn activate(name: &'static str) -> Guard {
    Guard(ACTIVE.replace(Some(name)))
}

/// The condition of every generated branch.
#[inline]
pub fn is_active(name: &str) -> bool {
    ACTIVE.get() == Some(name)
}
