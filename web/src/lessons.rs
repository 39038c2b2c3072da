//! Lessons: the scenarios of `static/scenarios`, the same files that are golden tests, played in
//! the playground with their texts.
//!
//! The list is a page (here); a lesson under way has a strip beside the stage
//! (`strip`). Its texts come from the file, with values of the run; what is right comes from the run
//! alone.

mod strip;

pub use strip::LessonStrip;

use crate::action::{Action, Course};
use crate::media::storage;
use crate::page::Page;
use crate::ranges::LESSONS;
use crate::text::t;
use raftwerk_sim::scenario::{File, Topic};
use std::sync::Arc;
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
        files.sort_by_key(|file| (file.advanced, file.topic, file.order, file.id.clone()));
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
    let found = found
        .or_else(|| crate::rules::find(id))
        .or_else(|| crate::challenges::find(id));
    found.ok_or_else(|| t!("lesson.unknown", id))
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
    advanced: bool,
    minutes: usize,
}

/// The scenarios, then the lessons about ranges.
fn entries() -> Vec<Entry> {
    let mut entries = Vec::new();
    for file in all() {
        let texts = file
            .words
            .get("en")
            .into_iter()
            .flat_map(|words| words.values());
        let stops = file.steps.iter().filter(|step| step.say.is_some()).count();
        entries.push(Entry {
            id: file.id.clone(),
            title: text(&file, "title").to_string(),
            advanced: file.advanced,
            topic: Some(file.topic),
            minutes: minutes(texts.map(String::as_str), stops),
        });
    }
    for lesson in &LESSONS {
        entries.push(Entry {
            id: lesson.id.to_string(),
            title: t!(lesson.title).to_string(),
            advanced: true,
            topic: None,
            minutes: minutes(
                lesson.scenes.iter().map(|scene| t!(scene.text)),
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
pub fn done() -> Vec<String> {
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
    let (lessons, done) = (entries(), done());
    let items = |group: &[Entry]| -> Html {
        group
            .iter()
            .map(|lesson| entry(act, lesson, done.contains(&lesson.id)))
            .collect()
    };
    let (basic, advanced) = lessons.split_at(lessons.partition_point(|lesson| !lesson.advanced));
    let topics = |lessons: &[Entry], heading: &'static str| {
        let groups = lessons.chunk_by(|one, other| one.topic == other.topic);
        html! {
            <div class="topics">{ for groups.map(|group| html! {
                <section><@{heading}>{ topic_name(group[0].topic) }</@><ol>{ items(group) }</ol></section>
            }) }</div>
        }
    };
    let story = act.reform(|_: MouseEvent| Action::Visit(Page::Story));
    html! {
        <div id="lessons">
            <h1>{ t!("lesson.list") }</h1>
            <p class="lead">{ t!("lesson.about") }</p>
            <button id="to-story" onclick={story}>{ t!("lesson.story") }{ " \u{2192}" }</button>
            { topics(basic, "h2") }
            <h2>{ t!("challenge.list") }</h2>
            <p class="lead">{ t!("challenge.about") }</p>
            { crate::challenges::cards(act) }
            <h2>{ t!("lesson.advanced") }</h2>
            <p class="lead">{ t!("lesson.advanced_about") }</p>
            { topics(advanced, "h3") }
            { crate::figure2::credit() }
        </div>
    }
}

fn topic_name(topic: Option<Topic>) -> &'static str {
    match topic {
        Some(Topic::Start) => t!("lesson.topic_start"),
        Some(Topic::Elections) => t!("lesson.topic_elections"),
        Some(Topic::Partitions) => t!("lesson.topic_partitions"),
        Some(Topic::Log) => t!("lesson.topic_log"),
        Some(Topic::Disks) => t!("lesson.topic_disks"),
        Some(Topic::Reads) => t!("lesson.topic_reads"),
        Some(Topic::Members) => t!("lesson.topic_members"),
        Some(Topic::Snapshots) => t!("lesson.topic_snapshots"),
        None => t!("lesson.topic_ranges"),
    }
}

/// A scenario's text in the current language.
#[must_use]
pub fn text<'a>(file: &'a File, key: &str) -> &'a str {
    file.text(crate::text::language(), key).unwrap_or_default()
}

/// The click handler for a link to a lesson. A modified click is left to the browser.
pub fn open(act: &Callback<Action>, id: &str) -> Callback<MouseEvent> {
    let (act, id) = (act.clone(), id.to_string());
    Callback::from(move |event: MouseEvent| {
        if !(event.ctrl_key() || event.meta_key() || event.shift_key()) {
            event.prevent_default();
            act.emit(Action::Lesson(Course::Begin(id.clone())));
        }
    })
}

fn entry(act: &Callback<Action>, lesson: &Entry, done: bool) -> Html {
    let (href, onclick) = (format!("?lesson={}", lesson.id), open(act, &lesson.id));
    html! {
        <li><a {href} data-lesson={lesson.id.clone()} data-done={done.to_string()} {onclick}>
            <span>{ &lesson.title }</span>
            if done { <span role="img" aria-label={t!("lesson.done")}>{ "\u{2713}" }</span> }
            <span class="soft">{ format!("{} min", lesson.minutes) }</span>
        </a></li>
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_lesson_has_all_languages() {
        assert_eq!(all().len(), SCENARIOS.len());
        for file in all() {
            for (code, _) in crate::text::LANGUAGES {
                assert!(file.words.contains_key(code), "{} in {code}", file.id);
            }
        }
    }
}
