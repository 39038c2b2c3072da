//! Lessons: the scenarios in `static/scenarios`, which are also golden tests, played with captions.
//!
//! This module looks lessons up and tracks which are completed. Captions come from the scenario
//! file, but the simulation determines the correct answer to each question.

use crate::app::media::storage;
use crate::base::text::{UserError, t};
use crate::model::action::{Action, LessonCommand};
use raftwerk_sim::scenario::ScenarioFile;
use std::sync::Arc;
use yew::prelude::*;

/// The JSON of each scenario.
const SCENARIOS: &[&str] = include!(concat!(env!("OUT_DIR"), "/scenarios.rs"));
/// Released versions of lessons whose runs have since changed. Old links need them.
const EARLIER: &[&str] = include!(concat!(env!("OUT_DIR"), "/earlier.rs"));

/// The local storage key for the completed lessons.
const DONE_KEY: &str = "raftwerk-lessons";

thread_local! {
    static ALL: Vec<Arc<ScenarioFile>> = {
        let files = SCENARIOS.iter().filter_map(|text| ScenarioFile::parse_trusted(text).ok());
        files.map(Arc::new).collect()
    };
}

/// Every lesson.
pub fn all() -> Vec<Arc<ScenarioFile>> {
    ALL.with(Clone::clone)
}

/// Finds a lesson, rule scenario or challenge by ID.
///
/// # Errors
/// The ID is unknown.
pub fn find(id: &str) -> Result<Arc<ScenarioFile>, UserError> {
    let found = all().into_iter().find(|file| file.id == id);
    let found = found
        .or_else(|| crate::pages::learn::rules::find(id))
        .or_else(|| crate::pages::learn::challenge_strip::find(id));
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

/// The IDs of the lessons completed in this browser.
pub fn completed_ids() -> Vec<String> {
    let stored = storage().and_then(|storage| storage.get_item(DONE_KEY).ok().flatten());
    let ids = stored.unwrap_or_default();
    ids.split_whitespace().map(str::to_string).collect()
}

/// Marks a lesson as completed.
pub fn mark_completed(id: &str) {
    let mut ids = completed_ids();
    if !ids.iter().any(|done| done == id) {
        ids.push(id.to_string());
        if let Some(storage) = storage() {
            let _ = storage.set_item(DONE_KEY, &ids.join(" "));
        }
    }
}

/// A scenario's text in the current language.
#[must_use]
pub fn text<'a>(file: &'a ScenarioFile, key: &str) -> &'a str {
    file.text(crate::base::text::language(), key)
        .unwrap_or_default()
}

/// The click handler for a link to a lesson.
pub fn lesson_link_handler(dispatch: &Callback<Action>, id: &str) -> Callback<MouseEvent> {
    link_handler(
        dispatch,
        Action::Lesson(LessonCommand::Start(id.to_string())),
    )
}

/// The click handler for a link within the app. A modified click is left to the browser.
pub fn link_handler(dispatch: &Callback<Action>, action: Action) -> Callback<MouseEvent> {
    let dispatch = dispatch.clone();
    Callback::from(move |event: MouseEvent| {
        if !(event.ctrl_key() || event.meta_key() || event.shift_key()) {
            event.prevent_default();
            dispatch.emit(action.clone());
        }
    })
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
