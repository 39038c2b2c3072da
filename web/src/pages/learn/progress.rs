//! The reader's progress: completed lessons, opened hints, and the place in each chapter of the story.

use crate::base::browser::{store, stored};
use raftwerk_sim::Recording;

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

/// The number of hints that the reader has opened in a challenge.
pub fn hints_shown(challenge: &str) -> usize {
    let count = stored(&format!("raftwerk-hints-{challenge}"));
    count.and_then(|count| count.parse().ok()).unwrap_or(0)
}

pub fn save_hints_shown(challenge: &str, count: usize) {
    store(
        &format!("raftwerk-hints-{challenge}"),
        Some(&count.to_string()),
    );
}

/// Where the reader left a chapter of the story.
pub fn chapter(id: &str) -> Option<Recording> {
    Recording::from_token(&stored(&format!("raftwerk-chapter-{id}"))?).ok()
}

pub fn save_chapter(id: &str, run: &Recording) {
    store(&format!("raftwerk-chapter-{id}"), Some(&run.to_token()));
}
