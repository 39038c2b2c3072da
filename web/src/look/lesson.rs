//! The look of a lesson follows from its own texts: the picture shows what they speak of.

use super::names::find;
use super::{Look, Name};
use crate::lessons::{self, words::words};
use crate::rules;
use raftwerk_sim::scenario::{File, LessonView, Topic};
use std::rc::Rc;

/// A lesson with more clients than this uses them only to fill logs.
const MOST_CLIENTS: u64 = 3;

impl Look {
    /// The look of a lesson at its present stop, in the reader's language.
    #[must_use]
    pub fn of_lesson(lesson: &LessonView) -> Look {
        let mut look = match (rules::about(&lesson.id), lessons::find(&lesson.id)) {
            (Some(file), _) => Look::of_rule(&file),
            (None, Ok(file)) => Look::of_file(&file, lesson.place.0),
            (None, Err(_)) => Look::default(),
        };
        look.words = words();
        if lesson.here {
            let open = lesson.question.as_ref().filter(|ask| ask.right.is_none());
            let texts = [
                Some(&lesson.text),
                open.map(|ask| &ask.text),
                lesson.deed.as_ref().map(|deed| &deed.text),
            ];
            let names = texts.into_iter().flatten().flat_map(|text| find(text));
            look.lit = Rc::new(names.map(|(_, name)| name).collect());
        }
        look
    }

    /// The look of a rule's run, broken or kept. Beginners see it, so it shows only what it speaks of.
    fn of_rule(file: &File) -> Look {
        let (look, terms) = (Look::of_file(file, 0), says(texts(file), "term"));
        Look {
            values: look.key.is_some(),
            faint: !terms,
            terms,
            commits: says(texts(file), "commit"),
            timers: false,
            details: false,
            ..look
        }
    }

    /// The look after so many texts of a file.
    fn of_file(file: &File, read: usize) -> Look {
        let first = file.topic == Topic::Start;
        let names = texts(file).flat_map(find);
        let key = names.into_iter().find_map(|(_, name)| match name {
            Name::Value(pair) => pair.split('=').next().map(Rc::from),
            _ => None,
        });
        let values = first || key.is_some() && !says(texts(file), "term");
        // A first lesson shows a thing only if it speaks of it, and not before it was explained.
        let shows = |word: &str| {
            let earlier = |other: &File| other.topic == Topic::Start && other.order < file.order;
            let explains = |other: &File| earlier(other) && says(texts(other), word);
            !first
                || says(texts(file).take(read), word)
                || says(texts(file), word) && lessons::all().iter().any(|other| explains(other))
        };
        Look {
            values,
            terms: shows("term"),
            timers: !first || says(texts(file), "timer"),
            commits: !first,
            details: !first,
            faint: values,
            logs: !first || says(texts(file), "log"),
            clients: file.clients <= MOST_CLIENTS,
            key,
            ..Look::default()
        }
    }
}

/// The English texts at which a lesson stops, in order.
fn texts(file: &File) -> impl Iterator<Item = &str> {
    let keys = file.steps.iter().filter_map(|step| step.say.as_ref());
    keys.filter_map(|key| file.text("en", key))
}

/// Whether a word of these texts begins so.
fn says<'a>(texts: impl Iterator<Item = &'a str>, word: &str) -> bool {
    let begins = |other: &str| {
        let head = other.get(..word.len());
        head.is_some_and(|head| head.eq_ignore_ascii_case(word))
    };
    texts.flat_map(str::split_whitespace).any(begins)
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
        assert!(!figure.values && !figure.faint && !figure.clients);
    }
}
