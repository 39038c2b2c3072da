//! The challenges in `static/challenges`.

use raftwerk_sim::scenario::{SOLUTION_SUFFIX, ScenarioFile};
use std::sync::{Arc, LazyLock};

const SCENARIOS: &[&str] = include!(concat!(env!("OUT_DIR"), "/challenges.rs"));

/// A build without mutants leaves out the challenges that need one.
static ALL: LazyLock<Vec<Arc<ScenarioFile>>> = LazyLock::new(|| {
    let files = SCENARIOS
        .iter()
        .filter_map(|text| ScenarioFile::parse_trusted(text).ok());
    files
        .filter(|file| file.setup().is_ok())
        .map(Arc::new)
        .collect()
});

/// The challenge or solution with this ID.
#[must_use]
pub fn find(id: &str) -> Option<Arc<ScenarioFile>> {
    let challenge = |id: &str| ALL.iter().find(|file| file.id == id);
    match solved_by(id) {
        Some(id) => challenge(id)?.solution().map(Arc::new),
        None => challenge(id).cloned(),
    }
}

/// If `lesson` is the ID of a solution, returns the ID of the challenge that it solves.
#[must_use]
pub fn solved_by(lesson: &str) -> Option<&str> {
    lesson.strip_suffix(SOLUTION_SUFFIX)
}

/// Every challenge, easiest first.
#[must_use]
pub fn all() -> &'static [Arc<ScenarioFile>] {
    &ALL
}
