//! The *Break a rule* lessons, each of which disables one Raft rule with a mutant. Each is short,
//! ends in a safety violation, passes with the rule enabled, and quotes the real source.

#![cfg(feature = "mutants")]

use crate::lessons::{file_in, ids_in, play_to_next_stop};
use raftwerk_core::Rule;
use raftwerk_sim::scenario::{Lesson, LessonStatus, ScenarioFile, Source};
use raftwerk_sim::{History, SAFETY_CHECKS};
use std::path::Path;
use std::sync::Arc;

fn rules() -> Vec<Arc<ScenarioFile>> {
    let ids = ids_in("rules");
    assert_eq!(ids.len(), 14);
    ids.iter().map(|id| file_in("rules", id)).collect()
}

/// Plays a run to its end, which verifies its captions' claims. Also returns the number of
/// captions.
fn play(file: Arc<ScenarioFile>) -> (History, usize) {
    let (mut lesson, mut history) = Lesson::begin(file).expect("the lesson starts");
    let first = lesson.view(&history, "en");
    assert_eq!(first.caption_number.0, 1, "{}", first.id);
    assert_eq!(history.world().main().violation(), None, "{}", first.id);
    while play_to_next_stop(&mut lesson, &mut history) {}
    let last = lesson.view(&history, "en");
    assert_eq!(last.status, LessonStatus::Finished, "{}", last.id);
    (history, last.caption_number.1)
}

#[test]
fn each_mutant_violates_safety_in_a_short_run() {
    for file in rules() {
        let id = &file.id;
        let (mut history, captions) = play(file.clone());
        let violation = history.world().main().violation().expect(id);
        assert!(SAFETY_CHECKS.contains(&violation.check), "{id}");
        let events = history.recent_events(usize::MAX);
        let highest_term = events.iter().map(|event| event.event.term.0).max();
        let terms = highest_term.unwrap_or(0);
        let events = history.position();
        assert!(
            captions <= 5 && terms <= 4 && events <= 150,
            "{id}: {captions} texts, {terms} terms, {events} events"
        );
        // Continuing the run must not panic, which would crash the web UI.
        history.run_until(history.now() + 200_000_000, 2_000);
    }
}

#[test]
fn the_same_run_is_safe_without_the_mutant() {
    for file in rules() {
        let without_mutant = file.without_mutant().expect("the file was validated");
        let (history, _) = play(Arc::new(without_mutant));
        assert_eq!(history.setup().describe_mutant(), None);
        assert_eq!(history.world().main().violation(), None, "{}", file.id);
    }
}

/// The diff lines that start with one of these signs, without the sign and indentation.
fn diff_lines<'a>(lines: impl IntoIterator<Item = &'a str>, signs: &[char]) -> Vec<&'a str> {
    let lines = lines.into_iter().filter(|line| line.starts_with(signs));
    lines.map(|line| line[1..].trim()).collect()
}

fn lines(source: &Source) -> impl Iterator<Item = &str> {
    source.lines.iter().map(String::as_str)
}

/// Each lesson shows its deliberate bug (its mutant) as a diff, which must not go out of date.
#[test]
fn the_displayed_diff_matches_the_source_and_the_mutant() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    for file in rules() {
        let id = &file.id;
        let sources = &file.mutant.as_ref().unwrap().source;
        // This is `None` if the mutant is in another crate than the core.
        let core_mutant = Rule::named(id);
        // The context and removed lines must appear in the source file.
        for source in sources {
            let text = std::fs::read_to_string(root.join(&source.file)).unwrap();
            let real: Vec<&str> = text.lines().map(str::trim).collect();
            let shown = diff_lines(lines(source), &[' ', '-']);
            let is_in_source = real.windows(shown.len()).any(|lines| lines == shown);
            assert!(
                is_in_source,
                "{id}: {} has changed: {shown:#?}",
                source.file
            );
        }
        // The added and removed lines must equal those of the real mutant, in the core or another
        // crate.
        let core_lines = core_mutant
            .iter()
            .flat_map(|rule| rule.edits())
            .flat_map(|edit| edit.lines);
        let patches = raftwerk_kv::MUTANTS.iter().chain(raftwerk_node::MUTANTS);
        let other_lines = patches
            .filter(|mutant| mutant.name == id.as_str())
            .flat_map(|mutant| mutant.diff.lines());
        let edits = core_lines
            .copied()
            .chain(other_lines.filter(|line| !line.starts_with("---")));
        let mut applied = diff_lines(edits, &['-', '+']);
        let mut shown = diff_lines(sources.iter().flat_map(lines), &['-', '+']);
        applied.sort_unstable();
        shown.sort_unstable();
        assert_eq!(shown, applied, "{id}");
    }
}
