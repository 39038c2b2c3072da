//! Lessons: the scenarios of `static/scenarios`, the same files that are golden tests, played in
//! the playground with their texts.
//!
//! The list is a page (here); a lesson under way has a strip beside the stage
//! (`strip`). Its texts come from the file, with values of the run; what is right comes from the run
//! alone. All other words around lessons are in `words`.

mod strip;
pub mod words;

pub use strip::LessonStrip;

use crate::action::{Action, Course};
use crate::media::storage;
use crate::page::Page;
use crate::ranges::LESSONS;
use raftwerk_sim::scenario::{File, Topic};
use std::sync::Arc;
use words::{Words, words};
use yew::prelude::*;

/// The text of each scenario.
const SCENARIOS: &[&str] = include!(concat!(env!("OUT_DIR"), "/scenarios.rs"));
/// Lessons as they were released, where their run is another one now.
const EARLIER: &[&str] = include!(concat!(env!("OUT_DIR"), "/earlier.rs"));

/// Where the browser remembers which lessons were played to their end.
const DONE_KEY: &str = "raftwerk-lessons";
/// Words that a student reads in a minute, with a look at the stage.
const PACE: usize = 120;
/// Seconds that run between two texts, about.
const BETWEEN: usize = 5;

thread_local! {
    static ALL: Vec<Arc<File>> = {
        let files = SCENARIOS.iter().filter_map(|text| File::trusted(text).ok());
        let mut files = Vec::from_iter(files.map(Arc::new));
        files.sort_by_key(|file| (file.topic, file.order, file.id.clone()));
        files
    };
}

/// Every lesson, in the order in which they build on each other.
pub fn all() -> Vec<Arc<File>> {
    ALL.with(Clone::clone)
}

/// The lesson of this name, or the run of a rule.
///
/// # Errors
/// There is none.
pub fn find(id: &str) -> Result<Arc<File>, String> {
    let found = all().into_iter().find(|file| file.id == id);
    let found = found.or_else(|| crate::rules::find(id));
    found.ok_or_else(|| format!("There is no lesson {id:?}."))
}

/// Every edition of a lesson that a link may have been made in, today's first.
pub fn editions(id: &str) -> impl Iterator<Item = Arc<File>> {
    let earlier = EARLIER.iter().filter_map(|text| File::trusted(text).ok());
    let earlier = earlier.filter(move |file| file.id == id).map(Arc::new);
    find(id).into_iter().chain(earlier)
}

/// A lesson as the list shows it.
pub struct Entry {
    /// Its name.
    pub id: String,
    /// Its title in the chosen language.
    pub title: String,
    /// `None`: it is played on the screen of ranges.
    topic: Option<Topic>,
    minutes: usize,
}

/// The scenarios, then the lessons about ranges.
fn entries() -> Vec<Entry> {
    let (words, mut entries) = (words(), Vec::new());
    for file in all() {
        let texts = file
            .words
            .get("en")
            .into_iter()
            .flat_map(|words| words.values());
        let stops = file.steps.iter().filter(|step| step.say.is_some()).count();
        entries.push(Entry {
            id: file.id.clone(),
            title: file
                .text(words.code, "title")
                .unwrap_or(&file.id)
                .to_string(),
            topic: Some(file.topic),
            minutes: minutes(texts.map(String::as_str), stops),
        });
    }
    for lesson in &LESSONS {
        entries.push(Entry {
            id: lesson.id.to_string(),
            title: words.pick(lesson.title).to_string(),
            topic: None,
            minutes: minutes(
                lesson.scenes.iter().map(|scene| scene.text[0]),
                lesson.scenes.len(),
            ),
        });
    }
    entries
}

/// The lesson after this one.
pub fn after(id: &str) -> Option<Entry> {
    entries()
        .into_iter()
        .skip_while(|entry| entry.id != id)
        .nth(1)
}

/// How long a lesson with these texts takes, in minutes.
fn minutes<'a>(texts: impl Iterator<Item = &'a str>, stops: usize) -> usize {
    let words: usize = texts.map(|text| text.split_whitespace().count()).sum();
    (words * 60 / PACE + stops * BETWEEN).div_ceil(60).max(1)
}

/// The lessons that were played to their end in this browser.
fn done() -> Vec<String> {
    let stored = storage().and_then(|storage| storage.get_item(DONE_KEY).ok().flatten());
    let ids = stored.unwrap_or_default();
    ids.split_whitespace().map(str::to_string).collect()
}

/// Remembers that a lesson was played to its end.
pub fn finish(id: &str) {
    let mut ids = done();
    if !ids.iter().any(|done| done == id) {
        ids.push(id.to_string());
        if let Some(storage) = storage() {
            let _ = storage.set_item(DONE_KEY, &ids.join(" "));
        }
    }
}

/// The page that lists all lessons.
pub fn list(act: &Callback<Action>) -> Html {
    let (words, lessons, done) = (words(), entries(), done());
    let topic = |(topic, name): (Option<Topic>, &'static str)| {
        let mine = lessons.iter().filter(|lesson| lesson.topic == topic);
        let entries = mine.map(|lesson| entry(act, words, lesson, done.contains(&lesson.id)));
        html! { <section><h2>{ name }</h2><ol>{ for entries }</ol></section> }
    };
    let story = act.reform(|_: MouseEvent| Action::Visit(Page::Story));
    html! {
        <div id="lessons">
            <h1>{ words.list }</h1>
            <p class="lead">{ words.about }</p>
            <button id="to-story" onclick={story}>{ words.bar.story }{ " \u{2192}" }</button>
            <div class="topics">
                { for Topic::ALL.map(Some).into_iter().zip(words.topics).map(topic) }
                { topic((None, words.ranges)) }
            </div>
        </div>
    }
}

fn entry(act: &Callback<Action>, words: &Words, lesson: &Entry, done: bool) -> Html {
    let id = lesson.id.clone();
    let href = format!("?lesson={id}");
    // A modified click is left to the browser, which opens a new tab or window.
    let act = act.clone();
    let onclick = move |event: MouseEvent| {
        if !(event.ctrl_key() || event.meta_key() || event.shift_key()) {
            event.prevent_default();
            act.emit(Action::Lesson(Course::Begin(id.clone())));
        }
    };
    html! {
        <li><a {href} data-lesson={lesson.id.clone()} data-done={done.to_string()} {onclick}>
            <span>{ &lesson.title }</span>
            if done { <span role="img" aria-label={words.done}>{ "\u{2713}" }</span> }
            <span class="soft">{ format!("{} min", lesson.minutes) }</span>
        </a></li>
    }
}
