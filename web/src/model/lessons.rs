//! Lessons: the scenarios in `static/scenarios`, which are also golden tests, played with captions.
//!
//! Captions come from the scenario file, but the simulation determines the correct answer to each
//! question.

use crate::base::text::{UserError, t};
use raftwerk_core::rng::Rng;
use raftwerk_sim::scenario::ScenarioFile;
use std::sync::{Arc, LazyLock};

/// The lesson that comes before leaders and their no-op are explained.
pub const BEFORE_ELECTIONS: &str = "agreement";
/// The lesson that explains the write that the playground's guided path loses.
pub const LOST_WRITE: &str = "two-leaders";

/// The JSON of each scenario.
const SCENARIOS: &[&str] = include!(concat!(env!("OUT_DIR"), "/scenarios.rs"));
/// Released versions of lessons whose runs have since changed. Old links need them.
const EARLIER: &[&str] = include!(concat!(env!("OUT_DIR"), "/earlier.rs"));
/// Short runs that illustrate an answer, and that the course does not list.
const EXAMPLES: &[&str] = include!(concat!(env!("OUT_DIR"), "/examples.rs"));

static ALL: LazyLock<Vec<Arc<ScenarioFile>>> = LazyLock::new(|| parse(SCENARIOS));

fn parse(texts: &[&str]) -> Vec<Arc<ScenarioFile>> {
    let files = texts
        .iter()
        .filter_map(|text| ScenarioFile::parse_trusted(text).ok());
    files.map(Arc::new).collect()
}

/// The scenarios in `static/examples`.
pub fn examples() -> &'static [Arc<ScenarioFile>] {
    static PARSED: LazyLock<Vec<Arc<ScenarioFile>>> = LazyLock::new(|| parse(EXAMPLES));
    &PARSED
}

/// Every lesson.
pub fn all() -> Vec<Arc<ScenarioFile>> {
    ALL.clone()
}

/// Finds a lesson, example, rule scenario or challenge by ID.
///
/// # Errors
/// The ID is unknown.
pub fn find(id: &str) -> Result<Arc<ScenarioFile>, UserError> {
    let found = all().into_iter().find(|file| file.id == id);
    let found = found
        .or_else(|| examples().iter().find(|file| file.id == id).cloned())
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

/// The order in which a lesson shows a question's choices, as indexes. Authors tend to put the right
/// choice second. The order depends only on the lesson's ID, so a class sees the same buttons.
#[must_use]
pub fn choice_order(id: &str, count: usize) -> Vec<usize> {
    let seed = id.bytes().fold(0, |seed: u64, byte| {
        seed.wrapping_mul(31).wrapping_add(u64::from(byte))
    });
    let mut random = Rng::new(seed);
    let mut order = Vec::from_iter(0..count);
    order.sort_by_cached_key(|_| random.bits());
    order
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_sim::scenario::{Advance, Lesson};

    #[test]
    fn no_fixed_position_answers_most_questions() {
        // The position of each right choice, and the number of choices.
        let mut answers = Vec::new();
        for file in all() {
            let (mut lesson, mut history) = Lesson::begin(file.clone()).unwrap();
            let mut revealed = std::collections::BTreeMap::new();
            loop {
                lesson.perform_task();
                match lesson.advance(&mut history, u64::MAX) {
                    Advance::Played => continue,
                    Advance::Stop => {}
                    _ => break,
                }
                if let Some(question) = lesson.view(&history, "en").question
                    && let Some(correct) = question.correct
                {
                    let order = choice_order(&file.id, question.choices.len());
                    let position = order.iter().position(|index| *index == correct).unwrap();
                    revealed.insert(question.text, (position, order.len()));
                }
            }
            answers.extend(revealed.into_values());
        }
        assert!(answers.len() >= 30, "{answers:?}");
        let right_at = |wanted| answers.iter().filter(|(at, _)| *at == wanted).count();
        let right_last = answers.iter().filter(|(at, count)| at + 1 == *count);
        for right in [right_at(0), right_at(1), right_at(2), right_last.count()] {
            assert!(2 * right <= answers.len(), "{right} of {answers:?}");
        }
    }

    #[test]
    fn examples_are_valid() {
        for text in EXAMPLES {
            let id = ScenarioFile::parse_trusted(text).unwrap().id;
            ScenarioFile::read(&format!("{id}.json"), text).unwrap();
        }
    }

    #[test]
    fn every_lesson_has_all_languages() {
        assert_eq!(all().len(), SCENARIOS.len());
        for file in all().iter().chain(examples()) {
            for (code, _) in crate::base::text::LANGUAGES {
                assert!(file.texts.contains_key(code), "{} in {code}", file.id);
            }
        }
    }
}
