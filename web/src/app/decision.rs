//! "Be a node": the state of a round, and its commands and keys.

use super::overlays::Toast;
use super::settings::random_seed;
use super::{App, Tab};
use crate::base::browser;
use crate::base::text::{UserError, t};
use crate::model::action::{Action, DecisionCommand, Selection};
use crate::model::decisions::{Outcome, Question, QuestionId, Quiz, Round};
use crate::model::page::Page;
use crate::pages::learn::decision::{self, summary};
use crate::widgets::shortcuts::{self, Shortcut};
use std::rc::Rc;
use yew::prelude::*;

/// The value of `?be=` on the screen after a round.
const SUMMARY_LINK: &str = "done";

/// The round outlives its page, so that Back returns to it from the playground.
#[derive(Default)]
pub struct Decisions {
    pub quiz: Option<Quiz>,
    /// `None` on the screen after a round.
    pub question: Option<Question>,
    /// The index of the student's choice, and what follows from it.
    pub answer: Option<(usize, Outcome)>,
    /// Whether the next render replaces the element that has the focus.
    moves_focus: bool,
}

impl Decisions {
    /// The value of `?be=`. It never includes the answer.
    pub fn link(&self) -> String {
        match &self.question {
            Some(question) => question.id().to_string(),
            None => SUMMARY_LINK.to_string(),
        }
    }

    /// Opens a question, a round, the summary, or for an empty link the first unfinished round.
    fn open(&mut self, link: &str) -> Result<(), UserError> {
        if link == self.link() {
            return Ok(());
        }
        let round = match link {
            "" => Some(summary::first_unfinished().unwrap_or(Round::ALL[0])),
            name => Round::named(name),
        };
        self.quiz = match round {
            Some(round) => Some(Quiz::new(round, random_seed() as u32)),
            None => QuestionId::parse(link).map(Quiz::starting_with),
        };
        self.load_question()?;
        if self.quiz.is_none() && link != SUMMARY_LINK {
            return Err(UserError::new(t!("be.unknown_link")));
        }
        Ok(())
    }

    fn load_question(&mut self) -> Result<(), UserError> {
        self.answer = None;
        self.question = None;
        if let Some(quiz) = &self.quiz {
            match quiz.current() {
                Some(id) => self.question = Some(Question::new(id)?),
                None if quiz.is_passed() => summary::mark_completed(quiz.round()),
                None => {}
            }
        }
        Ok(())
    }

    fn apply(&mut self, command: &DecisionCommand) -> Result<(), UserError> {
        match (command, self.quiz.as_mut().zip(self.question.as_ref())) {
            (DecisionCommand::Start(link), _) => self.open(link)?,
            (DecisionCommand::Answer(choice), Some((quiz, question))) => {
                let outcome = question.answer(*choice)?;
                quiz.record(outcome.verdict);
                self.answer = Some((*choice, outcome));
            }
            (DecisionCommand::Again, _) => self.answer = None,
            (DecisionCommand::Similar, Some((quiz, _))) => {
                quiz.try_similar();
                self.load_question()?;
            }
            (DecisionCommand::Next, Some((quiz, _))) if self.answer.is_some() => {
                quiz.advance();
                self.load_question()?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Recomputes the outcome, whose texts are in the language of the moment of the answer.
    pub fn translate(&mut self) {
        if let (Some(question), Some((choice, outcome))) = (&self.question, &mut self.answer)
            && let Ok(translated) = question.answer(*choice)
        {
            *outcome = translated;
        }
    }

    /// Call after each render.
    pub fn rendered(&mut self) {
        if std::mem::take(&mut self.moves_focus) {
            browser::focus(".decision [data-autofocus]");
            if let Some(main) = browser::find(".decision main") {
                main.set_scroll_top(0);
            }
        }
    }
}

impl App {
    /// Whether the student must not see the simulated cluster yet.
    pub(super) fn hides_cluster(&self) -> bool {
        self.router.page == Page::Decision && self.decisions.answer.is_none()
    }

    pub(super) fn run_decision_command(&mut self, ctx: &Context<Self>, command: &DecisionCommand) {
        if matches!(command, DecisionCommand::Start(_)) {
            self.start_browser_history_entry(ctx);
            self.show_page(ctx, Page::Decision);
        }
        self.overlays.toast = self.apply_decision_command(command).map(Toast::sticky);
        self.refresh_all_views();
    }

    /// Applies a command and loads the run that results. Returns an error to show, if any.
    pub(super) fn apply_decision_command(&mut self, command: &DecisionCommand) -> Option<String> {
        let result = self.decisions.apply(command);
        // A link to a round becomes a link to its question, which a reload then keeps.
        self.router.is_url_stale |= self.decisions.question.is_some();
        self.decisions.moves_focus = true;
        self.stage.selection = Selection::Nothing;
        self.stage.layout = Rc::default();
        self.stage.names = Rc::default();
        self.panels.tab = Tab::Feed;
        let driver = &mut self.shared.borrow_mut().driver;
        match (&self.decisions.answer, &self.decisions.question) {
            (Some((_, outcome)), _) => {
                driver.open_decision(outcome.history.clone(), Some(outcome.story.clone()))
            }
            (None, Some(question)) => driver.open_decision(question.history().clone(), None),
            (None, None) => driver.play(false),
        }
        result.err().map(String::from)
    }

    /// Handles the actions that have another meaning on this page. Returns whether it did.
    pub(super) fn try_decision_action(&mut self, ctx: &Context<Self>, action: &Action) -> bool {
        match action {
            _ if self.router.page != Page::Decision => return false,
            Action::Select(_) if self.hides_cluster() => {}
            // The verdict would not be true of a changed run.
            Action::Intervene(_) | Action::PickPartitionSide(Some(_)) | Action::SpaceTime => {
                self.show_toast(ctx, t!("be.needs_playground").to_string(), None);
            }
            Action::TogglePlay if self.shared.borrow().driver.has_consequence_ended() => {
                self.shared.borrow_mut().driver.rewind_to_decision();
                self.execute(ctx, Action::Play(true));
            }
            Action::OpenPage(Page::Workspace) => {
                let recording = self.shared.borrow().driver.recording();
                self.visit(ctx, Page::Workspace);
                let warning = self.shared.borrow_mut().driver.open(&recording);
                self.overlays.toast = warning.map(Toast::sticky);
                self.refresh_all_views();
            }
            _ => return false,
        }
        true
    }

    /// The action of a key that has its own meaning on this page.
    pub(super) fn decision_key(&self, name: &str) -> Option<Action> {
        let decisions = &self.decisions;
        let command = match (&decisions.question, shortcuts::lookup(name, self.caps())) {
            _ if self.router.page != Page::Decision => return None,
            (None, Some(Shortcut::LessonContinue)) => {
                let next = summary::next_round(decisions.quiz.as_ref())?;
                DecisionCommand::Start(next.name().to_string())
            }
            (None, _) => return None,
            (Some(question), _) if decisions.answer.is_none() => {
                let keys = decision::keys(&question.prompt().choices);
                DecisionCommand::Answer(keys.iter().position(|key| key == name)?)
            }
            (_, Some(Shortcut::LessonContinue))
                if !self.shared.borrow().driver.has_consequence_ended() =>
            {
                return Some(Action::End);
            }
            (_, Some(Shortcut::LessonContinue)) => DecisionCommand::Next,
            (_, Some(Shortcut::LessonBack)) => DecisionCommand::Again,
            (_, Some(Shortcut::Write | Shortcut::Read | Shortcut::ReadMode)) => {
                return Some(Action::Toast(t!("be.needs_playground").to_string()));
            }
            _ => return None,
        };
        Some(Action::Decision(command))
    }

    /// Whether a key must do nothing, because it could reveal the cluster.
    pub(super) fn blocks_key(&self, name: &str) -> bool {
        use Shortcut::{CopyLink, Escape, Help, Present};
        let shortcut = shortcuts::lookup(name, self.caps());
        self.hides_cluster() && !matches!(shortcut, Some(CopyLink | Escape | Help | Present))
    }
}
