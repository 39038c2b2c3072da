//! The look of a lesson: the `show` settings in its file, and what its caption highlights.

use super::Look;
use super::names::find;
use crate::lessons::{self};

use raftwerk_sim::scenario::{Detail, File, LessonView};
use std::rc::Rc;

/// A lesson with more clients than this uses them only to fill logs.
const MOST_CLIENTS: u64 = 3;

impl Look {
    /// The look of a lesson at its present stop, in the reader's language.
    #[must_use]
    pub fn of_lesson(lesson: &LessonView) -> Look {
        let file = lessons::find(&lesson.id);
        let mut look = file.as_ref().map_or_else(
            |_| Look::default(),
            |file| Look::of_file(file, lesson.place.0),
        );
        look.challenge = lesson.challenge.and(file.ok());
        if lesson.here && lesson.challenge.is_none() {
            let open = lesson.question.as_ref().filter(|ask| ask.right.is_none());
            let texts = [
                Some(&lesson.text),
                open.map(|ask| &ask.text),
                lesson.task.as_ref().map(|task| &task.text),
            ];
            let names = texts.into_iter().flatten().flat_map(|text| find(text));
            look.lit = Rc::new(names.map(|(_, name)| name).collect());
        }
        look
    }

    /// The look after so many texts of a file.
    fn of_file(file: &File, read: usize) -> Look {
        let shows = |detail| !file.show.hide.contains(&detail);
        Look {
            values: file.show.key.is_some() && !(shows(Detail::Logs) && shows(Detail::Terms)),
            terms: shows(Detail::Terms) && read >= file.show.terms_from,
            timers: shows(Detail::Timers),
            commits: shows(Detail::Commits),
            details: shows(Detail::Internals),
            is_lesson: true,
            logs: shows(Detail::Logs),
            suggestions: file.challenge.is_none() && file.broken.is_none(),
            votes: file.show.votes,
            clients: file.clients <= MOST_CLIENTS,
            key: file.show.key.as_deref().map(Rc::from),
            ..Look::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(id: &str, read: usize) -> Look {
        Look::of_file(&lessons::find(id).unwrap(), read)
    }

    #[test]
    fn terms_appear_when_they_are_explained() {
        let first = look("agreement", usize::MAX);
        assert!(first.values && !first.terms && !first.details);
        assert_eq!(first.key.as_deref(), Some("x"));
        assert!(!look("cold-start", 1).terms && look("cold-start", usize::MAX).terms);
        assert!(look("two-leaders", 1).terms);
    }

    #[test]
    fn the_figures_of_the_paper_show_terms_and_no_clients() {
        let figure = look("figure-7", 1);
        assert!(!figure.values && !figure.clients);
    }
}
