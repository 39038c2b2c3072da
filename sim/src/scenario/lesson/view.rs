//! The localized view of a lesson at a position in its history.

use super::{Directive, Lesson, LessonStatus, Note, Remark, Way};
use crate::action::Action;
use crate::history::History;
use crate::scenario::{ChallengeView, Quote};

/// A question as displayed at one position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// The question text.
    pub text: String,
    /// The choices.
    pub choices: Vec<String>,
    /// The reader's choice.
    pub chosen: Option<usize>,
    /// The right choice, once the run has shown it.
    pub right: Option<usize>,
    /// Why the reader's choice is wrong.
    pub why: Option<String>,
}

/// An action that the reader is asked to perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Task {
    /// The prompt.
    pub text: String,
    /// The action.
    pub what: Action,
}

/// A lesson as displayed at one position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LessonView {
    /// The lesson ID.
    pub id: String,
    /// The localized title.
    pub title: String,
    /// The paper and thesis sections that the lesson illustrates.
    pub sections: Vec<String>,
    /// The current caption's number and the total number of captions.
    pub place: (usize, usize),
    /// The current caption.
    pub text: String,
    /// Whether the lesson stopped at this event, so that the caption describes the current state.
    pub fresh: bool,
    /// The last question. It stays until the caption that follows its answer.
    pub question: Option<Question>,
    /// The action that the lesson is waiting for.
    pub task: Option<Task>,
    /// The status at this position.
    pub status: LessonStatus,
    /// Whether the history is on the lesson's branch.
    pub here: bool,
    /// The forks at or before this position, as (name, label).
    pub ways: Vec<(String, String)>,
    /// The reader's progress, if this is a challenge.
    pub challenge: Option<ChallengeView>,
}

impl Lesson {
    /// The position of the previous caption, or of the first if there is none.
    #[must_use]
    pub fn before(&self, history: &History) -> u64 {
        let here = self.position(history);
        let mut texts = self.texts(u64::MAX).map(|(position, _)| position);
        let first = texts.next().unwrap_or(0);
        texts
            .take_while(|position| *position < here)
            .last()
            .unwrap_or(first)
    }

    /// The position up to which the reader has followed the lesson.
    fn position(&self, history: &History) -> u64 {
        if history.branch() == self.branch && !self.is_challenge() {
            history.position()
        } else {
            u64::MAX
        }
    }

    fn so_far(&self, position: u64) -> impl DoubleEndedIterator<Item = &Remark> {
        let remarks = self.remarks.iter();
        remarks.filter(move |remark| remark.position <= position)
    }

    /// The captions up to a position, with their positions.
    pub(super) fn texts(&self, position: u64) -> impl DoubleEndedIterator<Item = (u64, &Quote)> {
        self.so_far(position)
            .filter_map(|remark| match &remark.note {
                Note::Say(text) => Some((remark.position, text)),
                _ => None,
            })
    }

    /// The caption at the current position.
    #[must_use]
    pub fn said(&self, history: &History) -> Option<&Quote> {
        let text = self.texts(self.position(history)).next_back();
        text.map(|(_, text)| text)
    }

    /// The localized view at the current position.
    #[must_use]
    pub fn view(&self, history: &History, language: &str) -> LessonView {
        let position = self.position(history);
        let text = self.said(history);
        let all = self.texts(u64::MAX).count() + self.player.texts_ahead();
        let title = self.file.text(language, "title");
        let ways = self.ways.iter().filter(|way| way.position <= position);
        let way = |way: &Way| {
            let text = self.file.text(language, &way.name).unwrap_or_default();
            (way.name.clone(), text.to_string())
        };
        let status = match &self.status {
            LessonStatus::Over if position < history.end() => LessonStatus::Running,
            status => status.clone(),
        };
        LessonView {
            id: self.file.id.clone(),
            title: title.unwrap_or_default().to_string(),
            sections: self.file.sections.clone(),
            place: (self.texts(position).count(), all),
            text: text.map_or_else(String::new, |text| self.file.quoted(language, text)),
            fresh: self
                .remarks
                .iter()
                .any(|remark| remark.position == position),
            question: self.question(position, language),
            task: self.task(history, language),
            status,
            here: self.is_challenge() || history.branch() == self.branch,
            challenge: self.attempt.as_ref().map(|it| it.view(history.position())),
            ways: ways.map(way).collect(),
        }
    }

    fn task(&self, history: &History, language: &str) -> Option<Task> {
        let last = self.remarks.last().map(|remark| &remark.note);
        match (last, &self.directive) {
            (Some(Note::Task(text)), Some(Directive::Act(_, what)))
                if self.asks && self.is_at_its_end(history) =>
            {
                Some(Task {
                    text: self.file.quoted(language, text),
                    what: what.clone(),
                })
            }
            _ => None,
        }
    }

    /// The last question up to a position, with its answer if the run has shown it.
    fn question(&self, position: u64, language: &str) -> Option<Question> {
        let words = |quote| self.file.quoted(language, quote);
        let mut last: Option<Question> = None;
        for remark in self.so_far(position) {
            match &remark.note {
                Note::Ask(text, choices) => {
                    let why = remark.chosen.and_then(|chosen| choices.get(chosen));
                    last = Some(Question {
                        text: words(text),
                        choices: choices.iter().map(|(text, _)| words(text)).collect(),
                        chosen: remark.chosen,
                        right: None,
                        why: why.and_then(|(_, why)| why.as_ref()).map(words),
                    });
                }
                Note::Right(right) => {
                    if let Some(question) = &mut last {
                        question.right = Some(*right);
                    }
                }
                Note::Say(_) => {
                    last.take_if(|question| question.right.is_some());
                }
                Note::Task(_) => {}
            }
        }
        let mut last = last?;
        // The reason would give the answer away.
        let wrong = last.right.is_some() && last.right != last.chosen;
        last.why = last.why.filter(|_| wrong);
        Some(last)
    }
}
