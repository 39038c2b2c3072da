//! The lessons that the reader has completed.

use crate::base::browser::{store, stored};

/// The local storage key for the completed lessons.
const DONE_KEY: &str = "raftwerk-lessons";

/// The IDs of the lessons completed in this browser.
pub fn completed_ids() -> Vec<String> {
    let stored = stored(DONE_KEY);
    let ids = stored.unwrap_or_default();
    ids.split_whitespace().map(str::to_string).collect()
}

/// Marks a lesson as completed.
pub fn mark_completed(id: &str) {
    let mut ids = completed_ids();
    if !ids.iter().any(|done| done == id) {
        ids.push(id.to_string());
        store(DONE_KEY, Some(&ids.join(" ")));
    }
}
