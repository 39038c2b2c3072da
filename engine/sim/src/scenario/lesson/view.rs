//! The localized view of a lesson at a position in its history.

use super::{Directive, ForkPoint, Lesson, LessonStatus, Note, ShownNote};
use crate::base::action::Action;
use crate::history::History;
use crate::scenario::{CapturedText, ChallengeView};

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
    pub correct: Option<usize>,
    /// Why the reader's choice is wrong.
    pub explanation: Option<String>,
}

/// An action that the reader is asked to perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Task {
    /// The prompt.
    pub text: String,
    /// The action.
    pub action: Action,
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
    /// The current caption's number and the total number of captions, as in "3 of 12".
    pub caption_number: (usize, usize),
    /// The current caption.
    pub text: String,
    /// Whether the caption appeared at exactly this position. If not, the run has moved on, and the
    /// caption may describe an earlier state.
    pub is_current: bool,
    /// The latest question. It stays visible until the run has revealed the answer and the next
    /// caption appears.
    pub question: Option<Question>,
    /// The action that the lesson is waiting for.
    pub task: Option<Task>,
    /// The status at this position.
    pub status: LessonStatus,
    /// Whether the history is on the lesson's branch.
    pub is_on_branch: bool,
    /// The forks at or before this position, as (name, label).
    pub forks: Vec<(String, String)>,
    /// The reader's progress, if this is a challenge.
    pub challenge: Option<ChallengeView>,
}

impl Lesson {
    /// The position of the previous caption, or of the first if there is none.
    #[must_use]
    pub fn previous_caption(&self, history: &History) -> u64 {
        let current = self.shown_until(history);
        let mut captions = self.all_captions().map(|(position, _)| position);
        let first = captions.next().unwrap_or(0);
        captions
            .take_while(|position| *position < current)
            .last()
            .unwrap_or(first)
    }

    /// The position up to which the lesson's captions and questions count as shown. On the lesson's
    /// own branch, that is the current position. In a challenge or on another branch, the reader
    /// has left the script, so everything shown so far counts.
    fn shown_until(&self, history: &History) -> u64 {
        if history.branch() == self.branch && !self.is_challenge() {
            history.position()
        } else {
            u64::MAX
        }
    }

    fn notes_until(&self, position: u64) -> impl DoubleEndedIterator<Item = &ShownNote> {
        let notes_shown = self.notes_shown.iter();
        notes_shown.filter(move |shown| shown.position <= position)
    }

    /// Every caption that the script has reached so far, with its position.
    pub(super) fn all_captions(&self) -> impl DoubleEndedIterator<Item = (u64, &CapturedText)> {
        self.captions_until(u64::MAX)
    }

    /// The captions up to a position, with their positions.
    fn captions_until(
        &self,
        position: u64,
    ) -> impl DoubleEndedIterator<Item = (u64, &CapturedText)> {
        self.notes_until(position)
            .filter_map(|shown| match &shown.note {
                Note::Caption(text) => Some((shown.position, text)),
                _ => None,
            })
    }

    /// The caption at the current position.
    #[must_use]
    pub fn caption(&self, history: &History) -> Option<&CapturedText> {
        let text = self.captions_until(self.shown_until(history)).next_back();
        text.map(|(_, text)| text)
    }

    /// The localized view at the current position.
    #[must_use]
    pub fn view(&self, history: &History, language: &str) -> LessonView {
        let position = self.shown_until(history);
        let text = self.caption(history);
        // The captions shown so far, plus those that the script has not reached yet.
        let total_captions = self.all_captions().count() + self.player.remaining_captions();
        let title = self.file.text(language, "title");
        let forks = self.forks.iter().filter(|fork| fork.position <= position);
        let name_and_label = |fork: &ForkPoint| {
            let label = self.file.text(language, &fork.name).unwrap_or_default();
            (fork.name.clone(), label.to_string())
        };
        // If the reader seeks back in a finished lesson, show it as running again.
        let status = match &self.status {
            LessonStatus::Finished if position < history.end() => LessonStatus::Running,
            status => status.clone(),
        };
        LessonView {
            id: self.file.id.clone(),
            title: title.unwrap_or_default().to_string(),
            sections: self.file.sections.clone(),
            caption_number: (self.captions_until(position).count(), total_captions),
            text: text.map_or_else(String::new, |text| self.file.render(language, text)),
            is_current: self
                .notes_shown
                .iter()
                .any(|shown| shown.position == position),
            question: self.question(position, language),
            task: self.task(history, language),
            status,
            is_on_branch: self.is_challenge() || history.branch() == self.branch,
            challenge: self
                .attempt
                .as_ref()
                .map(|attempt| attempt.view(history.position())),
            forks: forks.map(name_and_label).collect(),
        }
    }

    /// The action that the lesson is waiting for the reader to perform, if any.
    fn task(&self, history: &History, language: &str) -> Option<Task> {
        let last_note = self.notes_shown.last().map(|shown| &shown.note);
        match (last_note, &self.directive) {
            (Some(Note::Task(text)), Some(Directive::Act(_, action)))
                if self.awaits_reader && self.is_at_its_end(history) =>
            {
                Some(Task {
                    text: self.file.render(language, text),
                    action: action.clone(),
                })
            }
            _ => None,
        }
    }

    /// The last question up to a position, with its answer if the run has shown it.
    fn question(&self, position: u64, language: &str) -> Option<Question> {
        let render = |text| self.file.render(language, text);
        let mut latest: Option<Question> = None;
        let first = self.first_applicable_note(position);
        for shown in self.notes_until(position).skip(first) {
            match &shown.note {
                Note::Question(text, choices) => {
                    let choice = shown.chosen.and_then(|chosen| choices.get(chosen));
                    latest = Some(Question {
                        text: render(text),
                        choices: choices.iter().map(|(text, _)| render(text)).collect(),
                        chosen: shown.chosen,
                        correct: None,
                        explanation: choice
                            .and_then(|(_, explanation)| explanation.as_ref())
                            .map(render),
                    });
                }
                Note::CorrectChoice(choice) => {
                    if let Some(question) = &mut latest {
                        question.correct = Some(*choice);
                    }
                }
                // The first caption after the answer dismisses the question.
                Note::Caption(_) => {
                    latest.take_if(|question| question.correct.is_some());
                }
                Note::Task(_) => {}
            }
        }
        let mut latest = latest?;
        // The explanation says why the reader's choice is wrong. Hide it until the run has revealed
        // the correct choice.
        let is_answer_wrong = latest.correct.is_some() && latest.correct != latest.chosen;
        latest.explanation = latest.explanation.filter(|_| is_answer_wrong);
        Some(latest)
    }
}
