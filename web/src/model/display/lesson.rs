//! A lesson's display options: the `show` settings in its file, and what its caption highlights.

use super::DisplayOptions;
use super::mentions::find;
use crate::model::lessons;
use raftwerk_sim::scenario::{Detail, LessonView, ScenarioFile};
use std::rc::Rc;

/// A lesson with more clients than this uses them only to fill logs.
const MAX_SHOWN_CLIENTS: u64 = 3;

impl DisplayOptions {
    /// The options at a lesson's current caption.
    #[must_use]
    pub fn of_lesson(lesson: &LessonView) -> DisplayOptions {
        let file = lessons::find(&lesson.id);
        let mut options = file.as_ref().map_or_else(
            |_| DisplayOptions::default(),
            |file| DisplayOptions::of_file(file, lesson.caption_number.0),
        );
        // A challenge's file lists the actions that it allows, so keep the file only for challenges.
        options.challenge = lesson.challenge.and(file.ok());
        // Captions describe the scripted run, so highlight what they mention only while that run
        // is shown (`is_on_branch`), and not after the user has intervened.
        if lesson.is_on_branch && lesson.challenge.is_none() {
            let unanswered = lesson
                .question
                .as_ref()
                .filter(|question| question.correct.is_none());
            let texts = [
                Some(&lesson.text),
                unanswered.map(|question| &question.text),
                lesson.task.as_ref().map(|task| &task.text),
            ];
            let mentions = texts.into_iter().flatten().flat_map(|text| find(text));
            options.highlighted = Rc::new(mentions.map(|(_, mention)| mention).collect());
        }
        options
    }

    /// The options once this many of the scenario's captions have been read.
    fn of_file(file: &ScenarioFile, captions_read: usize) -> DisplayOptions {
        let shows = |detail| !file.show.hide.contains(&detail);
        DisplayOptions {
            // Nodes show the value of the lesson's key only while the logs or the terms are hidden.
            values: file.show.key.is_some() && !(shows(Detail::Logs) && shows(Detail::Terms)),
            terms: shows(Detail::Terms) && captions_read >= file.show.terms_from,
            timers: shows(Detail::Timers),
            commits: shows(Detail::Commits),
            details: shows(Detail::Internals),
            marks: file.show.marks.clone(),
            large_terms: file.show.large_terms,
            is_lesson: true,
            logs: shows(Detail::Logs),
            no_ops: file.id != lessons::BEFORE_ELECTIONS,
            // Neither a challenge nor a lesson with a deliberate bug (a mutant) suggests a next
            // step.
            suggestions: file.challenge.is_none() && file.mutant.is_none(),
            votes: file.show.votes,
            clients: file.clients <= MAX_SHOWN_CLIENTS,
            key: file.show.key.as_deref().map(Rc::from),
            ..DisplayOptions::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(id: &str, captions_read: usize) -> DisplayOptions {
        DisplayOptions::of_file(&lessons::find(id).unwrap(), captions_read)
    }

    #[test]
    fn terms_appear_when_they_are_explained() {
        // The second argument is the number of captions that have been read.
        let first = options("agreement", usize::MAX);
        assert!(first.values && !first.terms && !first.details);
        assert_eq!(first.key.as_deref(), Some("x"));
        assert!(!options("cold-start", 1).terms && options("cold-start", usize::MAX).terms);
        assert!(options("two-leaders", 1).terms);
    }

    #[test]
    fn only_the_paper_figures_have_large_terms() {
        let mut files = lessons::all();
        files.extend_from_slice(crate::model::challenges::all());
        files.retain(|file| DisplayOptions::of_file(file, 1).large_terms);
        let ids = Vec::from_iter(files.iter().map(|file| file.id.as_str()));
        assert_eq!(ids, ["figure-7", "figure-8"]);
    }

    #[test]
    fn paper_figures_hide_values_and_clients() {
        let figure = options("figure-7", 1);
        assert!(!figure.values && !figure.clients);
    }
}
