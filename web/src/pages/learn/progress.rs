//! The reader's progress: completed lessons, their own work, opened hints, and the place in each chapter of the story.

use crate::base::browser::{store, stored};
use raftwerk_sim::Recording;

/// The local storage key for the completed lessons.
const DONE_KEY: &str = "raftwerk-lessons";
/// The key for the reader's answers and attempts, and how many of the latest it keeps.
const WORK_KEY: &str = "raftwerk-work";
const MAX_WORK: usize = 1_000;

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

/// Identifies the answers and attempts made in this browser, oldest first. A link with one of them is
/// the reader's own.
pub fn own_work() -> Vec<u32> {
    let stored = stored(WORK_KEY).unwrap_or_default();
    stored.split(' ').flat_map(str::parse).collect()
}

pub fn remember_work(work: u32) {
    let mut all = own_work();
    if !all.contains(&work) {
        all.push(work);
        let latest = all[all.len().saturating_sub(MAX_WORK)..].iter();
        store(
            WORK_KEY,
            Some(&Vec::from_iter(latest.map(u32::to_string)).join(" ")),
        );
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
