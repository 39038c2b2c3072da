//! Finds the answers and lessons that best match a question.

mod index;
#[cfg(test)]
mod tests;
mod words;

pub use index::MAX_QUERY_CHARS;

use super::card;
use crate::base::text::{in_english, language};
use crate::model::answers::{self, Answer};
use index::{Document, Index, Kind};
use std::cell::RefCell;
use std::collections::BTreeMap;

#[derive(Clone)]
pub enum Hit {
    Answer(&'static Answer),
    /// The ID of a lesson, rule or challenge.
    Lesson(String),
}

/// The best matches, best first. A question in English works in any language.
pub fn find(question: &str) -> Vec<Hit> {
    thread_local! {
        static INDEXES: RefCell<BTreeMap<&'static str, Index<Hit>>> = RefCell::default();
    }
    let search = || {
        INDEXES.with_borrow_mut(|indexes| {
            let index = indexes.entry(language()).or_insert_with(build_index);
            (index.unknown_words(question), index.find(question))
        })
    };
    let (unknown, hits) = search();
    if unknown > 0 && language() != "en" {
        let (unknown_in_english, english_hits) = in_english(search);
        if unknown_in_english < unknown {
            return english_hits;
        }
    }
    hits
}

fn build_index() -> Index<Hit> {
    let answers = answers::sections().iter().flat_map(|section| {
        let kind = match section.topic {
            Some(_) => Kind::Answer,
            None => Kind::Definition,
        };
        section.answers.iter().map(move |answer| (answer, kind))
    });
    let answers = answers.map(|(answer, kind)| {
        let words = answer.words();
        Document {
            id: Hit::Answer(answer),
            headings: [
                std::slice::from_ref(&words.title),
                &words.queries,
                &words.forms,
            ]
            .concat(),
            body: words.text.clone(),
            kind,
        }
    });
    let lessons = card::all().into_iter().map(|entry| Document {
        headings: vec![entry.full_title(), entry.summary],
        id: Hit::Lesson(entry.id),
        body: entry.body,
        kind: Kind::Lesson,
    });
    Index::new(language(), answers.chain(lessons))
}
