//! Runs a scenario on a world that the caller drives. After each event, the caller requests the
//! next directive.
//!
//! The player never modifies the world. Its directives are ordinary actions, so a scenario run
//! supports replay, seeking and branching like any other.
//!
//! A step's caption and expectations apply to the state right after its commands.

use super::captions::CapturedText;
use super::command::{Command, MessageAction, Pattern};
use super::error::ScenarioError;
use super::expression::{EvalContext, Expression};
use super::file::{Fork, QuestionSpec, ScenarioFile, ScenarioStep, When};
use super::trace::Trace;
use crate::base::action::Action;
use crate::world::World;
use raftwerk_wire::view::ClusterView;
use std::collections::VecDeque;
use std::sync::Arc;

/// The default timeout for a step to start, in microseconds.
const STEP_TIMEOUT: u64 = 10_000_000;

/// What the caller must do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Directive {
    /// Perform this action at this time.
    Act(u64, Action),
    /// Run the next event.
    Step,
    /// Play this branch on a copy of the world.
    Fork(Fork),
    /// The scenario is finished.
    End,
}

/// Output for the reader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// A caption.
    Caption(CapturedText),
    /// A question and its choices. Each choice is its text and the optional explanation to show if
    /// the choice is wrong.
    Question(CapturedText, Vec<(CapturedText, Option<CapturedText>)>),
    /// The right choice of the last question.
    CorrectChoice(usize),
    /// A prompt to perform the action in the next directive.
    Task(CapturedText),
}

/// A running scenario.
#[derive(Clone, Debug)]
pub struct Player {
    file: Arc<ScenarioFile>,
    steps: Arc<Vec<ScenarioStep>>,
    /// The index of the current step.
    step_index: usize,
    /// Whether the step's start condition has been met.
    has_started: bool,
    /// When the previous step ended, in microseconds.
    step_ended_at: u64,
    /// If the current step waits for a trace event, the search starts at this index of `trace`.
    /// This is where the previous step began, because its commands may have caused the event.
    event_search_start: usize,
    /// The current step's commands that have not run yet.
    commands: VecDeque<Command>,
    /// The remaining actions of a command that selects several messages, as (action, message ID).
    message_actions: VecDeque<(MessageAction, u64)>,
    /// The active `always` commands, each of which acts on every new message that matches it.
    always_commands: Vec<(MessageAction, Pattern)>,
    /// The `always` commands have seen all messages up to this ID.
    last_checked_message_id: u64,
    /// The questions that have been put to the reader.
    asked_questions: Vec<QuestionSpec>,
    trace: Trace,
    /// The number of the last simulation event whose trace events have been added to `trace`.
    traced_position: Option<u64>,
    /// The trace lines since the last `take_lines`.
    new_lines: Vec<String>,
    /// The captions, questions, answers and tasks since the last `take_notes`.
    new_notes: Vec<Note>,
}

impl Player {
    /// Starts a scenario.
    #[must_use]
    pub fn new(file: Arc<ScenarioFile>) -> Player {
        let steps = Arc::new(file.steps.clone());
        Player {
            file,
            steps,
            step_index: 0,
            has_started: false,
            step_ended_at: 0,
            event_search_start: 0,
            commands: VecDeque::new(),
            message_actions: VecDeque::new(),
            always_commands: Vec::new(),
            last_checked_message_id: 0,
            asked_questions: Vec::new(),
            trace: Trace::default(),
            traced_position: None,
            new_lines: Vec::new(),
            new_notes: Vec::new(),
        }
    }

    /// Creates a player for a fork's steps.
    #[must_use]
    pub fn fork(&self, fork: &Fork, world: &World) -> Player {
        let mut branch = self.clone();
        branch.steps = Arc::new(fork.steps.clone());
        branch.step_index = 0;
        branch.has_started = false;
        branch.step_ended_at = world.now();
        branch.event_search_start = branch.trace.len();
        // Another ending may have another answer, so each script grades only its own questions.
        branch.asked_questions.clear();
        branch.new_lines.clear();
        branch.new_notes.clear();
        branch
    }

    /// The lines of the trace since the last call.
    pub fn take_lines(&mut self) -> Vec<String> {
        std::mem::take(&mut self.new_lines)
    }

    /// The captions, questions, answers and tasks since the last call.
    pub fn take_notes(&mut self) -> Vec<Note> {
        std::mem::take(&mut self.new_notes)
    }

    /// The number of remaining captions.
    #[must_use]
    pub fn remaining_captions(&self) -> usize {
        let remaining = self.steps.iter().skip(self.step_index);
        remaining.filter(|step| step.caption.is_some()).count()
    }

    /// The one-based number of the current step.
    #[must_use]
    pub fn step(&self) -> usize {
        self.step_index + 1
    }

    /// Returns the next directive. Call this after each event and each directive.
    ///
    /// # Errors
    /// An expectation fails, a step times out, or a question does not have exactly one correct
    /// answer. The message names the step.
    pub fn next(&mut self, world: &World) -> Result<Directive, ScenarioError> {
        self.record_events(world);
        // Expressions and traces must not depend on the reader's language.
        let directive = raftwerk_wire::text::in_english(|| self.find_directive(world));
        directive.map_err(|err| ScenarioError::InStep(self.step(), Box::new(err)))
    }

    fn record_events(&mut self, world: &World) {
        if self.traced_position == Some(world.main().events()) {
            return;
        }
        self.traced_position = Some(world.main().events());
        for event in world.last_step_events() {
            let line = self.trace.record(event);
            self.new_lines.push(line.text.clone());
        }
    }

    /// Finds the next thing to do. In order of priority, that is an `always` command (such as
    /// `always drop any *->3`) that matches a new message, the rest of the current command, the
    /// step's next command, and then the next step.
    fn find_directive(&mut self, world: &World) -> Result<Directive, ScenarioError> {
        if let Some(action) = self.next_always_action(world) {
            return Ok(Directive::Act(world.now(), action));
        }
        loop {
            if let Some((action, id)) = self.message_actions.pop_front() {
                return Ok(Directive::Act(world.now(), action.on(id)));
            }
            if let Some(command) = self.commands.pop_front() {
                if let Some(action) = self.start_command(command, world)? {
                    return Ok(Directive::Act(self.command_time(world), action));
                }
                continue;
            }
            let Some(step) = self.steps.get(self.step_index).cloned() else {
                return Ok(Directive::End);
            };
            // The step's commands have all run.
            if self.has_started {
                self.finish_step(&step, world)?;
                if let Some(fork) = step.fork {
                    return Ok(Directive::Fork(fork));
                }
                continue;
            }
            if !self.is_ready(&step, world)? {
                // Let the simulation play one event, and then check the condition again.
                return Ok(Directive::Step);
            }
            self.begin_step(&step, world)?;
        }
    }

    /// The next action that the `always` commands require for new messages.
    fn next_always_action(&mut self, world: &World) -> Option<Action> {
        if self.always_commands.is_empty() {
            return None;
        }
        for message in world.main().peer_messages() {
            if message.id <= self.last_checked_message_id {
                continue;
            }
            self.last_checked_message_id = message.id;
            let is_match = |(_, pattern): &&(MessageAction, Pattern)| {
                pattern.matches(message.kind, message.from, message.to)
            };
            if let Some((action, _)) = self.always_commands.iter().find(is_match) {
                return Some(action.on(message.id));
            }
        }
        None
    }

    /// The time at which the current step's commands run: its start time if it has one (`at 500` or
    /// `after 100`), but never before now.
    fn command_time(&self, world: &World) -> u64 {
        let step = self.steps.get(self.step_index);
        let when = step.and_then(|step| step.when.as_deref());
        let when = when.and_then(|when| When::parse(when).ok());
        let due = when.and_then(|when| self.start_time(&when)).unwrap_or(0);
        due.max(world.now())
    }

    /// The start time in microseconds, if the condition is a time.
    fn start_time(&self, when: &When) -> Option<u64> {
        match when {
            When::At(ms) => Some(ms * 1_000),
            When::After(ms) => Some(self.step_ended_at + ms * 1_000),
            _ => None,
        }
    }

    /// Whether the step's start condition holds. Fails if it cannot hold before the step times out.
    fn is_ready(&self, step: &ScenarioStep, world: &World) -> Result<bool, ScenarioError> {
        let when = step.when.as_deref().map_or(Ok(When::Now), When::parse)?;
        if let Some(due) = self.start_time(&when) {
            // Time only advances with events. If no event comes before the start time, the step can
            // start now, and its commands are scheduled for that time.
            return Ok(world.now() >= due || world.next_time().is_none_or(|next| next > due));
        }
        let is_ready = match &when {
            When::Event(kind, node, substring) => {
                self.trace
                    .count_since(self.event_search_start, kind, *node, substring)
                    > 0
            }
            When::Holds(expression) => self.holds(expression, world)?,
            _ => true,
        };
        let limit = step.within.map_or(STEP_TIMEOUT, |ms| ms * 1_000);
        let is_timed_out = world
            .next_time()
            .is_none_or(|next| next > self.step_ended_at + limit);
        if !is_ready && is_timed_out {
            let when = step.when.as_deref().unwrap_or_default();
            let ms = limit / 1_000;
            return Err(ScenarioError::Diverged(format!(
                "{when:?} has not come within {ms} ms"
            )));
        }
        Ok(is_ready)
    }

    /// Starts a step: shows its task, if any, and queues its commands.
    fn begin_step(&mut self, step: &ScenarioStep, world: &World) -> Result<(), ScenarioError> {
        self.has_started = true;
        // The next step may wait for a trace event that this step's commands cause at once, so
        // its search must start here.
        self.event_search_start = self.trace.len();
        if let Some(key) = &step.task {
            let task = self.capture_text(key, world)?;
            self.new_notes.push(Note::Task(task));
        }
        for command in &step.commands {
            self.commands.push_back(Command::parse(command)?);
        }
        Ok(())
    }

    /// Starts a command, and logs it in the trace. A command such as `crash 1` is a single action,
    /// which is returned. A command such as `drop Append 1->2` queues one action per matching
    /// message in `message_actions`.
    fn start_command(
        &mut self,
        command: Command,
        world: &World,
    ) -> Result<Option<Action>, ScenarioError> {
        let matching_ids = |message_action: MessageAction, pattern: &Pattern| -> Vec<u64> {
            // `hold` skips the messages that are already held, and `release` those that are not.
            let is_eligible = |held: bool| match message_action {
                MessageAction::Hold => !held,
                MessageAction::Release => held,
                _ => true,
            };
            let messages = world
                .main()
                .peer_messages()
                .into_iter()
                .filter(|message| is_eligible(message.held));
            let matching =
                messages.filter(|message| pattern.matches(message.kind, message.from, message.to));
            matching.map(|message| message.id).collect()
        };
        match command {
            Command::Act(action) => {
                self.new_lines.push(format!("> {action}"));
                return Ok(Some(action));
            }
            Command::Each(message_action, pattern) | Command::Next(message_action, pattern)
                if matching_ids(message_action, &pattern).is_empty() =>
            {
                return Err(ScenarioError::Diverged(format!(
                    "there is no {pattern} on the way to {}",
                    message_action.name()
                )));
            }
            Command::Each(message_action, pattern) => {
                let ids = matching_ids(message_action, &pattern);
                self.new_lines.push(format!(
                    "> {} {pattern}: {}",
                    message_action.name(),
                    ids.len()
                ));
                self.message_actions
                    .extend(ids.into_iter().map(|id| (message_action, id)));
            }
            Command::Next(message_action, pattern) => {
                let first = matching_ids(message_action, &pattern).into_iter().next();
                self.new_lines
                    .push(format!("> {} the next {pattern}", message_action.name()));
                self.message_actions
                    .extend(first.map(|id| (message_action, id)));
            }
            Command::Always(message_action, pattern) => {
                // `always` applies to new messages, so skip those already in flight. If another
                // `always` command is active, it has already checked them.
                if self.always_commands.is_empty() {
                    self.last_checked_message_id = world
                        .main()
                        .peer_messages()
                        .last()
                        .map_or(0, |message| message.id);
                }
                self.new_lines.push(format!(
                    "> from now on, {} {pattern}",
                    message_action.name()
                ));
                self.always_commands.push((message_action, pattern));
            }
            // The script expects this action to be rejected. Try it on a copy of the world.
            Command::Rejected(action) => match world.clone().main_mut().act(&action) {
                Err(err) => self.new_lines.push(format!("> {action}; refused: {err}")),
                Ok(()) => {
                    return Err(ScenarioError::Diverged(format!(
                        "{action}: this should have been refused"
                    )));
                }
            },
            Command::CancelAlways => {
                self.new_lines.push("> standing orders end".to_string());
                self.always_commands.clear();
            }
        }
        Ok(None)
    }

    /// Completes a step: checks its expectations, emits its caption, resolves pending questions and
    /// asks the step's own question.
    fn finish_step(&mut self, step: &ScenarioStep, world: &World) -> Result<(), ScenarioError> {
        for expect in &step.expect {
            let expression = Expression::parse(expect)?;
            if !self.holds(&expression, world)? {
                let actual = self.describe_operands(&expression, world);
                return Err(ScenarioError::Diverged(format!(
                    "expected {expect}, but {actual}"
                )));
            }
        }
        if let Some(key) = &step.caption {
            let caption = self.capture_text(key, world)?;
            self.new_notes.push(Note::Caption(caption));
        }
        for spec in self.asked_questions.clone() {
            if step.id.as_deref() == Some(&spec.answer_at) {
                let correct = self.correct_choice(&spec, world)?;
                self.new_notes.push(Note::CorrectChoice(correct));
            }
        }
        if let Some(spec) = &step.question {
            self.ask_question(spec, world)?;
        }
        self.step_ended_at = self.command_time(world);
        self.step_index += 1;
        self.has_started = false;
        Ok(())
    }

    fn ask_question(&mut self, spec: &QuestionSpec, world: &World) -> Result<(), ScenarioError> {
        let mut choices = Vec::new();
        for choice in &spec.choices {
            let explanation = choice
                .explanation
                .as_ref()
                .map(|key| self.capture_text(key, world));
            choices.push((
                self.capture_text(&choice.text, world)?,
                explanation.transpose()?,
            ));
        }
        let question = self.capture_text(&spec.question, world)?;
        self.new_notes.push(Note::Question(question, choices));
        self.asked_questions.push(spec.clone());
        Ok(())
    }

    /// Determines the correct answer from the run. Every wrong answer must have an explanation.
    fn correct_choice(&self, spec: &QuestionSpec, world: &World) -> Result<usize, ScenarioError> {
        let mut correct = Vec::new();
        let question = &spec.question;
        for (index, choice) in spec.choices.iter().enumerate() {
            if self.holds(&Expression::parse(&choice.correct_if)?, world)? {
                correct.push(index);
            } else if choice.explanation.is_none() {
                let text = &choice.text;
                return Err(ScenarioError::Diverged(format!(
                    "the question {question:?} does not say why {text:?} is wrong"
                )));
            }
        }
        match correct.as_slice() {
            [correct] => Ok(*correct),
            _ => Err(ScenarioError::Diverged(format!(
                "the question {question:?} has {} right answers in this run; it must have one",
                correct.len()
            ))),
        }
    }

    /// The values on both sides of a comparison, to explain a failed expectation.
    fn describe_operands(&self, expression: &Expression, world: &World) -> String {
        let view = world.main().view(world.now());
        let actual = expression.describe_operands(self.eval_context(&view));
        let ms = world.now() / 1_000;
        format!("{} at {ms} ms", actual.join(", "))
    }

    fn holds(&self, expression: &Expression, world: &World) -> Result<bool, ScenarioError> {
        let view = world.main().view(world.now());
        expression.holds(self.eval_context(&view))
    }

    fn eval_context<'a>(&'a self, view: &'a ClusterView) -> EvalContext<'a> {
        EvalContext {
            view,
            trace: &self.trace,
        }
    }

    fn capture_text(&self, key: &str, world: &World) -> Result<CapturedText, ScenarioError> {
        let view = world.main().view(world.now());
        self.file.capture(key, self.eval_context(&view))
    }
}
