//! The entries of the course, their order, and the card that shows one.

use super::thumbnail::{self, Thumbnail};
use crate::base::text::{language, t};
use crate::model::action::{Action, DecisionCommand, LessonCommand};
use crate::model::decisions::Round;
use crate::model::lessons::{self, text};
use crate::pages::learn;
use raftwerk_sim::scenario::{ScenarioFile, Topic};
use std::sync::Arc;
use yew::prelude::*;

/// Reading speed in words per minute, allowing for time spent watching the stage.
const WORDS_PER_MINUTE: usize = 120;
/// The typical playback time between two captions.
const SECONDS_PER_CAPTION: usize = 5;

/// A part of the course.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Track {
    Story,
    Rounds,
    Paper,
    Challenges,
    /// Lessons about extensions and this implementation, which are not on the path.
    Extras,
}

impl Track {
    /// The tracks that count toward progress, in order.
    pub const PATH: [Track; 4] = [Track::Story, Track::Rounds, Track::Paper, Track::Challenges];

    /// Introductory lessons are the story's chapters. Any other lesson is in the paper track if it
    /// cites the Raft paper and nothing specific to Raftwerk. Citations of the paper start with
    /// `P`.
    fn of(file: &ScenarioFile) -> Track {
        let cites = |prefix| {
            file.sections
                .iter()
                .any(|section| section.starts_with(prefix))
        };
        match file.topic {
            Topic::Start => Track::Story,
            _ if cites("P") && !cites("Raftwerk") => Track::Paper,
            _ => Track::Extras,
        }
    }
}

#[derive(Clone)]
enum Kind {
    Lesson(Arc<ScenarioFile>),
    /// A lesson in the Ranges view, with the number of ranges to draw.
    Ranges(usize),
    Round(Round),
    Rule(Arc<ScenarioFile>),
    Challenge(Arc<ScenarioFile>),
}

/// A lesson, round, rule or challenge, in the current language.
#[derive(Clone)]
pub struct Entry {
    /// The ID under which its completion is stored.
    pub id: String,
    /// The title.
    pub title: String,
    /// The question that a lesson answers, what breaks without a rule, or a challenge's goal.
    pub summary: String,
    /// All of its captions.
    pub body: String,
    captions: usize,
    kind: Kind,
}

impl Entry {
    /// Builds the entry for a scenario file. The file has named texts, and `summary` names the one
    /// to show as the summary.
    fn of(file: &Arc<ScenarioFile>, summary: &str, kind: fn(Arc<ScenarioFile>) -> Kind) -> Entry {
        let texts = file.texts.get(language()).into_iter().flatten();
        Entry {
            id: file.id.clone(),
            title: text(file, "title").to_string(),
            summary: text(file, summary).to_string(),
            body: Vec::from_iter(texts.map(|(_, text)| text.as_str())).join(" "),
            captions: file
                .steps
                .iter()
                .filter(|step| step.caption.is_some())
                .count(),
            kind: kind(file.clone()),
        }
    }

    /// `None` for an entry that the Learn page shows only as a search result.
    pub(super) fn track(&self) -> Option<Track> {
        match &self.kind {
            Kind::Lesson(file) if file.unlisted => None,
            Kind::Lesson(file) => Some(Track::of(file)),
            Kind::Ranges(_) => Some(Track::Extras),
            Kind::Round(_) => Some(Track::Rounds),
            Kind::Challenge(_) => Some(Track::Challenges),
            Kind::Rule(_) => None,
        }
    }

    pub(super) fn href(&self) -> String {
        match self.kind {
            Kind::Rule(_) => format!("?break={}", self.id),
            Kind::Round(round) => format!("?be={}", round.name()),
            _ => format!("?lesson={}", self.id),
        }
    }

    /// The action that opens it.
    pub fn action(&self) -> Action {
        match self.kind {
            Kind::Round(round) => {
                Action::Decision(DecisionCommand::Start(round.name().to_string()))
            }
            _ => Action::Lesson(LessonCommand::Start(self.id.clone())),
        }
    }

    /// The title, with the kind of entry unless it is a lesson.
    pub fn full_title(&self) -> String {
        match self.kind {
            Kind::Round(_) => format!("{} \u{b7} {}", t!("course.rounds"), self.title),
            Kind::Challenge(_) => format!("{} \u{b7} {}", t!("challenge.label"), self.title),
            _ => self.title.clone(),
        }
    }

    fn minutes(&self) -> usize {
        let reading = self.body.split_whitespace().count() * 60 / WORDS_PER_MINUTE;
        (reading + self.captions * SECONDS_PER_CAPTION).div_ceil(60)
    }

    /// The card's footer: topic, duration and difficulty.
    fn details(&self) -> String {
        let minutes = format!("{} min", self.minutes());
        let details = match &self.kind {
            Kind::Lesson(file) if file.advanced => {
                vec![topic_name(file.topic), &minutes, t!("lesson.advanced")]
            }
            Kind::Lesson(file) => vec![topic_name(file.topic), &minutes],
            Kind::Ranges(_) => vec![t!("lesson.topic_ranges"), &minutes],
            Kind::Round(_) => vec![t!("course.rounds")],
            Kind::Rule(file) => vec![t!("course.rules"), topic_name(file.topic)],
            Kind::Challenge(file) => vec![t!("challenge.label"), topic_name(file.topic)],
        };
        details.join(" \u{b7} ")
    }
}

/// Every entry, in the order of the tracks.
pub fn all() -> Vec<Entry> {
    let mut entries = [lessons(), rounds(), challenges(), rules()].concat();
    entries.sort_by_key(Entry::track);
    entries
}

/// The entries of these tracks, in order.
pub fn in_tracks(tracks: &[Track]) -> Vec<Entry> {
    let mut entries = all();
    entries.retain(|entry| entry.track().is_some_and(|track| tracks.contains(&track)));
    entries
}

fn rounds() -> Vec<Entry> {
    let entry = |round: Round| {
        let summary = match round {
            Round::Voting => t!("course.round_voting"),
            Round::Entries => t!("course.round_entries"),
            Round::Leading => t!("course.round_leading"),
            Round::Restart => t!("course.round_restart"),
            Round::Reads => t!("course.round_reads"),
        };
        Entry {
            id: format!("be-{}", round.name()),
            title: round.title().to_string(),
            summary: summary.to_string(),
            body: round.intro().to_string(),
            captions: 0,
            kind: Kind::Round(round),
        }
    };
    Round::ALL.map(entry).into()
}

fn lessons() -> Vec<Entry> {
    let mut files = lessons::all();
    files.sort_by_key(|file| (file.advanced, file.topic, file.order));
    let scenarios = files
        .iter()
        .map(|file| Entry::of(file, "question", Kind::Lesson));
    // The number of ranges that each Ranges lesson's picture shows.
    let ranges_in_thumbnail = [3, 6];
    let ranges = crate::source::ranges::script::LESSONS
        .iter()
        .zip(ranges_in_thumbnail);
    let ranges = ranges.map(|(lesson, count)| Entry {
        id: lesson.id.to_string(),
        title: t!(lesson.title).to_string(),
        summary: t!(lesson.question).to_string(),
        body: Vec::from_iter(lesson.steps.iter().map(|step| t!(step.text))).join(" "),
        captions: lesson.steps.len(),
        kind: Kind::Ranges(count),
    });
    scenarios.chain(ranges).collect()
}

/// The scenarios that disable one Raft rule. The text `harm` says what then goes wrong.
fn rules() -> Vec<Entry> {
    let entry = |file| Entry::of(file, "harm", Kind::Rule);
    crate::model::broken_rules::all()
        .iter()
        .map(entry)
        .collect()
}

pub fn challenges() -> Vec<Entry> {
    let entry = |file| Entry::of(file, "question", Kind::Challenge);
    crate::model::challenges::all().iter().map(entry).collect()
}

pub fn topic_name(topic: Topic) -> &'static str {
    match topic {
        Topic::Start => t!("lesson.topic_start"),
        Topic::Elections => t!("lesson.topic_elections"),
        Topic::Partitions => t!("lesson.topic_partitions"),
        Topic::Log => t!("lesson.topic_log"),
        Topic::Disks => t!("lesson.topic_disks"),
        Topic::Reads => t!("lesson.topic_reads"),
        Topic::Members => t!("lesson.topic_members"),
        Topic::Snapshots => t!("lesson.topic_snapshots"),
    }
}

/// A list item that links to an entry. `done` holds the IDs of the finished entries.
pub fn card(dispatch: &Callback<Action>, entry: &Entry, done: &[String]) -> Html {
    let is_done = done.contains(&entry.id);
    let picture = match &entry.kind {
        Kind::Ranges(count) => thumbnail::ranges(*count),
        Kind::Round(round) => thumbnail::round(*round),
        Kind::Lesson(file) | Kind::Rule(file) | Kind::Challenge(file) => {
            html! { <Thumbnail id={file.id.clone()} /> }
        }
    };
    let is_lesson = matches!(entry.kind, Kind::Lesson(_) | Kind::Ranges(_));
    let is_challenge = matches!(entry.kind, Kind::Challenge(_));
    html! {
        <li key={entry.id.clone()}>
            <a href={entry.href()} onclick={learn::link_handler(dispatch, entry.action())} data-done={is_done.to_string()}
                data-lesson={is_lesson.then(|| entry.id.clone())}
                data-challenge={is_challenge.then(|| entry.id.clone())}>
                <div class="thumbnail">{ picture }</div>
                <h3>{ &entry.title }</h3>
                <p>{ &entry.summary }</p>
                <span class="facts">{ entry.details() }</span>
                if is_done { <span class="done" role="img" aria-label={t!("lesson.done")}>{ "\u{2713}" }</span> }
            </a>
        </li>
    }
}

/// A list item without a picture or a check mark, for a lesson that is not on the path.
pub fn row(dispatch: &Callback<Action>, entry: &Entry) -> Html {
    html! {
        <li><a href={entry.href()} onclick={learn::link_handler(dispatch, entry.action())} data-lesson={entry.id.clone()}>
            <b>{ &entry.title }</b>{ " " }{ &entry.summary }
        </a></li>
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::narration::is_narrated;
    use raftwerk_sim::scenario::{Advance, Lesson, LessonStatus};
    use raftwerk_wire::explain::explain;

    #[test]
    fn entries_have_summaries_and_tracks_have_lessons() {
        for entry in all() {
            assert!(!entry.summary.is_empty(), "{}", entry.id);
        }
        let mut tracks = Vec::from_iter(in_tracks(&Track::PATH).iter().filter_map(Entry::track));
        tracks.dedup();
        assert_eq!(tracks, Track::PATH);
    }

    #[test]
    fn an_unlisted_lesson_is_only_in_the_search() {
        use super::super::search::{Hit, find};
        let listed = in_tracks(&[Track::Story, Track::Paper, Track::Extras]);
        assert_eq!(listed.len(), 32);
        for file in lessons::all() {
            let is_listed = listed.iter().any(|entry| entry.id == file.id);
            let hits = find(text(&file, "title"));
            let is_own = |hit: &Hit| matches!(hit, Hit::Lesson(id) if *id == file.id);
            assert_eq!(is_listed, !file.unlisted, "{}", file.id);
            assert!(is_listed || hits.iter().any(is_own), "{}", file.id);
        }
    }

    #[test]
    fn paper_lessons_use_the_paper_setting_and_label_departures() {
        let mut files = lessons::all();
        files.retain(|file| Track::of(file) == Track::Paper);
        assert!(files.len() >= 16);
        let mut unlabeled = std::collections::BTreeSet::new();
        for file in files {
            let setup = file.setup().unwrap();
            assert_eq!(setup, setup.clone().with_paper_rules(), "{}", file.id);
            let (mut lesson, mut history) = Lesson::begin(file).unwrap();
            while lesson.advance(&mut history, u64::MAX) != Advance::Uncontrolled {
                lesson.perform_task();
            }
            assert_eq!(lesson.view(&history, "en").status, LessonStatus::Finished);
            for view in history.recent_events(usize::MAX) {
                let explanation = explain(&view.event);
                if is_narrated(&view.event.kind)
                    && explanation.rule.contains("Specific to Raftwerk")
                    && !explanation.what.contains("not in the paper")
                {
                    unlabeled.insert(explanation.what);
                }
            }
        }
        assert!(unlabeled.is_empty(), "{unlabeled:#?}");
    }
}
