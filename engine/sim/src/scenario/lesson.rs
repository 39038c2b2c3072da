//! Plays a scenario as a lesson, on a history that the reader can step through.
//!
//! The lesson only extends its own branch. If the reader performs the requested action, or an
//! equivalent one, the lesson continues. Any other action starts a separate branch, from which the
//! reader can return. Each caption is attached to a position in the history.
//!
//! [`Lesson::advance`] produces exactly the same events as a headless run.

mod view;

pub use view::{LessonView, Question, Task};

mod progress;

use super::challenge::Attempt;
use super::error::ScenarioError;
use super::file::ScenarioFile;
use super::player::{Directive, Note, Player};
use super::tempo::Tempo;
use crate::base::action::Action;
use crate::history::History;
use crate::world::World;
use std::sync::Arc;

/// The result of one step of a lesson.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Advance {
    /// An event happened.
    Played,
    /// There is a caption to read, or the lesson is waiting for the reader to act.
    Stop,
    /// The next event lies beyond the allowed time.
    NotDue,
    /// The lesson does not control playback at this position.
    Uncontrolled,
}

/// The status of a lesson.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LessonStatus {
    /// In progress.
    Running,
    /// Finished.
    Finished,
    /// Failed, with the reason.
    Failed(String),
}

/// A caption, question, answer or task, and the position in the run at which it was shown.
#[derive(Clone, Debug)]
struct ShownNote {
    position: u64,
    note: Note,
    /// For a question: the reader's choice.
    chosen: Option<usize>,
}

/// A point at which the reader can take an alternative branch, and the player for that branch.
#[derive(Clone, Debug)]
struct ForkPoint {
    name: String,
    branch: usize,
    position: u64,
    time: u64,
    player: Player,
}

/// A lesson in progress.
#[derive(Clone, Debug)]
pub struct Lesson {
    file: Arc<ScenarioFile>,
    player: Player,
    branch: usize,
    /// The script's next instruction, if it has been fetched but not executed.
    directive: Option<Directive>,
    /// Whether the lesson is paused until the reader performs the script's next action.
    awaits_reader: bool,
    /// The playback speed between captions.
    tempo: Tempo,
    /// Whether the playback speed has been computed up to the next caption.
    is_tempo_planned: bool,
    notes_shown: Vec<ShownNote>,
    /// The number of notes before the last fork that was taken. Their questions do not apply after it.
    notes_before_fork: usize,
    forks: Vec<ForkPoint>,
    /// The alternative branches that were taken: branch and name.
    taken_forks: Vec<(usize, String)>,
    status: LessonStatus,
    /// Set once the reader has taken over a challenge.
    attempt: Option<Attempt>,
}

impl Lesson {
    /// Starts a lesson at its first caption, and returns it with its history.
    ///
    /// # Errors
    /// The setup is invalid, which cannot happen for a validated file.
    pub fn begin(file: Arc<ScenarioFile>) -> Result<(Lesson, History), ScenarioError> {
        let setup = file
            .setup()
            .map_err(|errors| ScenarioError::InvalidFile(errors.join("; ")))?;
        let mut history = History::new(setup);
        let mut lesson = Lesson {
            player: Player::new(file.clone()),
            file,
            branch: history.branch(),
            directive: None,
            awaits_reader: false,
            tempo: Tempo::default(),
            is_tempo_planned: true,
            notes_shown: Vec::new(),
            notes_before_fork: 0,
            forks: Vec::new(),
            taken_forks: Vec::new(),
            status: LessonStatus::Running,
            attempt: None,
        };
        // Play up to the first caption.
        let no_time_limit = u64::MAX;
        while lesson.advance(&mut history, no_time_limit) == Advance::Played {}
        // In a challenge, the reader takes over here. The lesson that shows a challenge's solution
        // has no goals, and plays on as usual.
        let challenge = lesson.file.challenge.as_ref();
        if challenge.is_some_and(|challenge| !challenge.goals.is_empty()) {
            if let LessonStatus::Failed(reason) = lesson.status {
                return Err(ScenarioError::Diverged(reason));
            }
            lesson.attempt = Some(Attempt::new(&history));
        }
        Ok((lesson, history))
    }

    /// Whether this is a challenge, in which the reader acts freely.
    #[must_use]
    pub fn is_challenge(&self) -> bool {
        self.attempt.is_some()
    }

    /// Whether the reader may take this action. Only challenges forbid any.
    #[must_use]
    pub fn allows(&self, action: &Action) -> bool {
        let challenge = self.file.challenge.as_ref().filter(|_| self.is_challenge());
        challenge.is_none_or(|challenge| challenge.allows(action))
    }

    /// Updates a challenge's progress after an action or a seek. Returns whether the attempt ends
    /// here.
    pub fn check_goals(&mut self, history: &History) -> bool {
        let attempt = self.attempt.as_mut().zip(self.file.challenge.as_ref());
        attempt.is_some_and(|(attempt, challenge)| attempt.update(challenge, history))
    }

    /// Plays one event, if it is due at or before `until` (microseconds).
    pub fn advance(&mut self, history: &mut History, until: u64) -> Advance {
        if self.is_challenge() {
            let max_events = 1;
            let played_events = history.run_until(until, max_events);
            return match played_events {
                0 => Advance::NotDue,
                _ if self.check_goals(history) => Advance::Stop,
                _ => Advance::Played,
            };
        }
        if history.branch() != self.branch {
            return Advance::Uncontrolled;
        }
        // The reader has gone back in the run. Replay one recorded event, and stop at a caption.
        if history.position() < history.end() {
            if history.next_time().is_none_or(|next| next > until) || !history.forward() {
                return Advance::NotDue;
            }
            let current = history.position();
            let mut captions = self.all_captions();
            return if captions.any(|(position, _)| position == current) {
                Advance::Stop
            } else {
                Advance::Played
            };
        }
        match self.status {
            LessonStatus::Running => self.extend_run(history, until),
            _ => Advance::Uncontrolled,
        }
    }

    /// Extends the recorded run by executing the script's next instruction (*directive*). Stops
    /// instead if the reader has something to read or do first.
    fn extend_run(&mut self, history: &mut History, until: u64) -> Advance {
        if self.awaits_reader {
            return Advance::Stop;
        }
        loop {
            if let Some(advance) = self.fetch_directive(history) {
                return advance;
            }
            let Some(directive) = self.directive.take() else {
                return Advance::Uncontrolled;
            };
            // After each caption, work out the playback speed up to the next one.
            if !self.is_tempo_planned {
                self.plan_tempo(history.world(), &directive);
            }
            // A directive that is not due yet is put back for the next call.
            match directive {
                Directive::Act(at, _) if at > until => {
                    self.directive = Some(directive);
                    return Advance::NotDue;
                }
                Directive::Act(at, action) => match history.act(action, at) {
                    Ok(()) => return Advance::Played,
                    Err(err) => self.status = LessonStatus::Failed(err.to_string()),
                },
                Directive::Step if history.next_time().is_none_or(|next| next > until) => {
                    self.directive = Some(Directive::Step);
                    return Advance::NotDue;
                }
                Directive::Step if history.forward() => return Advance::Played,
                Directive::Step => {
                    self.status = LessonStatus::Failed("there are no more events".to_string());
                }
                // This does not occur: `fetch_directive` turns a fork into a choice for the reader
                // and fetches the next instruction.
                Directive::Fork(_) => {}
                Directive::End => self.status = LessonStatus::Finished,
            }
            if self.status != LessonStatus::Running {
                return Advance::Uncontrolled;
            }
        }
    }

    /// Stores the script's next instruction in `directive`, without executing it. Returns `None` if
    /// it may be executed right away. Otherwise returns the result for `advance`: `Stop` if there
    /// is a caption, question or task to read first, or `Uncontrolled` if the script has failed.
    fn fetch_directive(&mut self, history: &History) -> Option<Advance> {
        while self.directive.is_none() {
            match self.player.next(history.world()) {
                // Offer the fork alongside the current caption.
                Ok(Directive::Fork(fork)) => self.forks.push(ForkPoint {
                    player: self.player.fork(&fork, history.world()),
                    name: fork.name,
                    branch: self.branch,
                    position: history.position(),
                    time: history.now(),
                }),
                Ok(directive) => self.directive = Some(directive),
                Err(err) => {
                    self.status = LessonStatus::Failed(err.to_string());
                    return Some(Advance::Uncontrolled);
                }
            }
        }
        if !self.collect_notes(history) {
            return None;
        }
        if self.directive == Some(Directive::End) {
            self.status = LessonStatus::Finished;
        }
        self.is_tempo_planned = false;
        Some(Advance::Stop)
    }

    /// Takes the new captions, questions and tasks from the script; returns whether there were any.
    fn collect_notes(&mut self, history: &History) -> bool {
        // Discard the player's text trace, which a lesson does not show.
        self.player.take_lines();
        let notes = self.player.take_notes();
        let has_notes = !notes.is_empty();
        self.awaits_reader = matches!(notes.last(), Some(Note::Task(_)));
        let position = history.position();
        self.notes_shown
            .extend(notes.into_iter().map(|note| ShownNote {
                position,
                note,
                chosen: None,
            }));
        has_notes
    }

    /// Plans the playback speed up to the next caption. Playback slows down around notable events,
    /// such as actions, elections and commits, so this plays a copy of the world to find them.
    fn plan_tempo(&mut self, world: &World, directive: &Directive) {
        let mut player = self.player.clone();
        let mut world = world.clone();
        let from = world.now();
        let mut notable_times = Vec::new();
        let mut next = Ok(directive.clone());
        loop {
            let is_notable = match next {
                Ok(Directive::Act(at, action)) => world.main_mut().act_at(&action, at).is_ok(),
                Ok(Directive::Step) if world.step() => {
                    let mut events = world.last_step_events().iter();
                    events.any(|event| event.event.kind.is_landmark())
                }
                Ok(Directive::Fork(_)) => false,
                Ok(Directive::Step | Directive::End) | Err(_) => break,
            };
            if is_notable {
                notable_times.push(world.now());
            }
            next = player.next(&world);
            if !player.take_notes().is_empty() {
                break;
            }
        }
        // The last time in the list ends the interval.
        notable_times.push(world.now());
        self.tempo.add(from, &notable_times);
        self.is_tempo_planned = true;
    }

    /// The simulated time reached from `from` after `elapsed` microseconds of playback, or `None`
    /// if no speed is set there.
    #[must_use]
    pub fn time_after(&self, history: &History, from: u64, elapsed: u64) -> Option<u64> {
        let is_on_branch = history.branch() == self.branch;
        self.tempo
            .time_after(from, elapsed)
            .filter(|_| is_on_branch)
    }

    /// Handles a reader's action. If it is the requested one, continues the lesson and returns
    /// true.
    pub fn accepts(&mut self, history: &History, action: &Action) -> bool {
        let Some(Directive::Act(at, requested)) = &self.directive else {
            return false;
        };
        if !self.awaits_reader || !self.is_at_its_end(history) {
            return false;
        }
        // Accept any action that leads to the same state as the requested one. For example,
        // isolating S1 cuts the same links as a partition between S1 and the rest.
        let hash_after = |action| {
            let mut world = history.world().clone();
            world
                .main_mut()
                .act_at(action, *at)
                .ok()
                .map(|()| world.main().hash())
        };
        let accepted = action == requested
            || hash_after(action).is_some_and(|hash| hash_after(requested) == Some(hash));
        self.awaits_reader = !accepted;
        accepted
    }

    /// Stops waiting for the reader, so that the next call of [`Lesson::advance`] performs the
    /// requested action itself.
    pub fn perform_task(&mut self) {
        self.awaits_reader = false;
    }

    /// Whether an action at this position would extend the lesson's own branch.
    #[must_use]
    pub fn is_at_its_end(&self, history: &History) -> bool {
        history.branch() == self.branch && history.position() == history.end()
    }

    /// The node names used in the paper's figure, in order.
    #[must_use]
    pub fn names(&self) -> &[String] {
        &self.file.names
    }

    /// The branch on which the lesson is played.
    #[must_use]
    pub fn branch(&self) -> usize {
        self.branch
    }

    /// Records the reader's answer to the current question.
    pub fn choose(&mut self, history: &History, choice: usize) {
        let position = history.position();
        let first = self.first_applicable_note(position);
        let question = self.notes_shown[first..]
            .iter_mut()
            .rfind(|shown| shown.position <= position && matches!(shown.note, Note::Question(..)));
        if let Some(shown) = question {
            shown.chosen = Some(choice);
        }
    }

    /// The index of the first note whose question applies at this position.
    fn first_applicable_note(&self, position: u64) -> usize {
        match self.notes_shown[..self.notes_before_fork].last() {
            Some(last) if last.position < position => self.notes_before_fork,
            _ => 0,
        }
    }

    /// Seeks to a fork and continues on its branch.
    ///
    /// # Errors
    /// There is no such fork, or the branch limit has been reached.
    pub fn take_fork(&mut self, history: &mut History, name: &str) -> Result<(), ScenarioError> {
        let fork = self.forks.iter().find(|fork| fork.name == name);
        let fork = fork.ok_or(ScenarioError::NoSuchFork)?.clone();
        history.switch(fork.branch);
        history.seek(fork.position);
        history.branch_here()?;
        self.branch = history.branch();
        self.taken_forks.push((self.branch, fork.name));
        self.player = fork.player;
        self.directive = None;
        self.awaits_reader = false;
        self.is_tempo_planned = false;
        // Forget what the lesson did after the fork, and stop offering the fork that was taken.
        self.tempo.truncate(fork.time);
        self.notes_shown
            .retain(|shown| shown.position <= fork.position);
        self.notes_before_fork = self.notes_shown.len();
        self.forks
            .retain(|other| other.position <= fork.position && other.name != name);
        self.status = LessonStatus::Running;
        Ok(())
    }
}
