//! Lessons: the scenarios in `static/scenarios`, which are also golden tests, played with captions.
//!
//! Captions come from the scenario file, but the simulation determines the correct answer to each
//! question.

use crate::base::text::{UserError, t};
use raftwerk_sim::scenario::ScenarioFile;
use std::sync::{Arc, LazyLock};

/// The JSON of each scenario.
const SCENARIOS: &[&str] = include!(concat!(env!("OUT_DIR"), "/scenarios.rs"));
/// Released versions of lessons whose runs have since changed. Old links need them.
const EARLIER: &[&str] = include!(concat!(env!("OUT_DIR"), "/earlier.rs"));

static ALL: LazyLock<Vec<Arc<ScenarioFile>>> = LazyLock::new(|| {
    let files = SCENARIOS
        .iter()
        .filter_map(|text| ScenarioFile::parse_trusted(text).ok());
    files.map(Arc::new).collect()
});

/// Every lesson.
pub fn all() -> Vec<Arc<ScenarioFile>> {
    ALL.clone()
}

/// Finds a lesson, rule scenario or challenge by ID.
///
/// # Errors
/// The ID is unknown.
pub fn find(id: &str) -> Result<Arc<ScenarioFile>, UserError> {
    let found = all().into_iter().find(|file| file.id == id);
    let found = found
        .or_else(|| crate::model::broken_rules::find(id))
        .or_else(|| crate::model::challenges::find(id));
    found.ok_or_else(|| UserError::new(t!("lesson.unknown", id)))
}

/// Every version of a lesson that a link may refer to, current version first.
pub fn versions(id: &str) -> impl Iterator<Item = Arc<ScenarioFile>> {
    let earlier_versions = EARLIER
        .iter()
        .filter_map(|text| ScenarioFile::parse_trusted(text).ok());
    // An earlier version has up to two variants with IDs of their own: the solution of a challenge,
    // and a "Break a rule" scenario with the Raft rule enabled.
    let variants = earlier_versions
        .flat_map(|file| [file.solution(), file.without_mutant(), Some(file)])
        .flatten();
    let matching = variants.filter(move |file| file.id == id).map(Arc::new);
    find(id).into_iter().chain(matching)
}

/// A scenario's text in the current language.
#[must_use]
pub fn text<'a>(file: &'a ScenarioFile, key: &str) -> &'a str {
    file.text(crate::base::text::language(), key)
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_lesson_has_all_languages() {
        assert_eq!(all().len(), SCENARIOS.len());
        for file in all() {
            for (code, _) in crate::base::text::LANGUAGES {
                assert!(file.texts.contains_key(code), "{} in {code}", file.id);
            }
        }
    }
}
