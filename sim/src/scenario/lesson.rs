//! A scenario as a lesson: played on a history that its reader can step through.
//!
//! The lesson drives only the end of its own branch. What the reader does in between happens on a
//! branch of its own, and the lesson can be taken up again where it was left. The exception is what
//! the lesson asks for: if the reader does exactly that, in any way, it goes on. Each text belongs
//! to its place in the history.
//!
//! Guarantee: [`Lesson::advance`] changes the history exactly as a run without a screen changes its
//! world, event by event.

mod view;

pub use view::{Deed, LessonView, Question};

mod progress;

use super::challenge::Attempt;
use super::file::File;
use super::player::{Directive, Note, Player};
use super::tempo::Tempo;
use crate::history::History;
use crate::intervention::Intervention;
use crate::world::World;
use std::sync::Arc;

/// The result of one step of a lesson.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// An event happened.
    Played,
    /// There is something to read here, or the lesson waits for a deed.
    Stop,
    /// The next event lies beyond the allowed time.
    Later,
    /// The lesson has nothing to do here: the history may continue by itself.
    Free,
}

/// The status of a lesson.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    /// Under way.
    Going,
    /// At its end.
    Over,
    /// It could not continue, and why.
    Stuck(String),
}

/// Something to read, and where it was shown.
#[derive(Clone, Debug)]
struct Remark {
    position: u64,
    note: Note,
    /// For a question: the reader's choice.
    chosen: Option<usize>,
}

/// An alternative branch of the story.
#[derive(Clone, Debug)]
struct Way {
    name: String,
    branch: usize,
    position: u64,
    time: u64,
    player: Player,
}

/// A lesson under way.
#[derive(Clone, Debug)]
pub struct Lesson {
    file: Arc<File>,
    player: Player,
    branch: usize,
    /// The player's next directive, if it is known and not carried out yet.
    directive: Option<Directive>,
    /// The directive is a deed that the reader is asked for.
    asks: bool,
    tempo: Tempo,
    /// Whether the tempo up to the next text is known.
    ahead: bool,
    remarks: Vec<Remark>,
    ways: Vec<Way>,
    /// The alternative branches that were taken: branch and name.
    taken: Vec<(usize, String)>,
    standing: Standing,
    /// Set once the reader has taken over a challenge.
    attempt: Option<Attempt>,
}

impl Lesson {
    /// A lesson at its first text, with the history that it is played on.
    ///
    /// # Errors
    /// Every invalid value of the setup; never for a file that was checked.
    pub fn begin(file: Arc<File>) -> Result<(Lesson, History), String> {
        let setup = file.setup().map_err(|why| why.join("; "))?;
        let mut history = History::new(setup);
        let mut lesson = Lesson {
            player: Player::new(file.clone()),
            file,
            branch: history.branch(),
            directive: None,
            asks: false,
            tempo: Tempo::default(),
            ahead: true,
            remarks: Vec::new(),
            ways: Vec::new(),
            taken: Vec::new(),
            standing: Standing::Going,
            attempt: None,
        };
        while lesson.advance(&mut history, u64::MAX) == Pace::Played {}
        if lesson
            .file
            .challenge
            .as_ref()
            .is_some_and(|it| !it.goals.is_empty())
        {
            if let Standing::Stuck(why) = lesson.standing {
                return Err(why);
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
    pub fn allows(&self, action: &Intervention) -> bool {
        let challenge = self.file.challenge.as_ref().filter(|_| self.is_challenge());
        challenge.is_none_or(|challenge| challenge.allows(action))
    }

    /// Updates a challenge's progress after an action or a seek. Returns whether the attempt ends here.
    pub fn check_goals(&mut self, history: &History) -> bool {
        let both = self.attempt.as_mut().zip(self.file.challenge.as_ref());
        both.is_some_and(|(attempt, challenge)| attempt.update(challenge, history))
    }

    // ------------------------------------------------------------------ playing

    /// Plays one event, if it is due at or before `until` (microseconds).
    pub fn advance(&mut self, history: &mut History, until: u64) -> Pace {
        if self.is_challenge() {
            return match history.run_until(until, 1) {
                0 => Pace::Later,
                _ if self.check_goals(history) => Pace::Stop,
                _ => Pace::Played,
            };
        }
        if history.branch() != self.branch {
            return Pace::Free;
        }
        if history.position() < history.end() {
            if history.next_time().is_none_or(|next| next > until) || !history.forward() {
                return Pace::Later;
            }
            let here = history.position();
            let mut texts = self.texts(u64::MAX);
            return if texts.any(|(position, _)| position == here) {
                Pace::Stop
            } else {
                Pace::Played
            };
        }
        match self.standing {
            Standing::Going => self.at_the_end(history, until),
            _ => Pace::Free,
        }
    }

    /// At the end of the branch the next directive of the scenario is carried out.
    fn at_the_end(&mut self, history: &mut History, until: u64) -> Pace {
        if self.asks {
            return Pace::Stop;
        }
        loop {
            if let Some(pace) = self.prepare(history) {
                return pace;
            }
            let Some(directive) = self.directive.take() else {
                return Pace::Free;
            };
            if !self.ahead {
                self.look_ahead(history.world(), &directive);
            }
            match directive {
                Directive::Act(at, _) if at > until => {
                    self.directive = Some(directive);
                    return Pace::Later;
                }
                Directive::Act(at, what) => match history.act(what, at) {
                    Ok(()) => return Pace::Played,
                    Err(why) => self.standing = Standing::Stuck(why),
                },
                Directive::Step if history.next_time().is_none_or(|next| next > until) => {
                    self.directive = Some(Directive::Step);
                    return Pace::Later;
                }
                Directive::Step if history.forward() => return Pace::Played,
                Directive::Step => {
                    self.standing = Standing::Stuck("there are no more events".to_string());
                }
                // It is offered already.
                Directive::Fork(_) => {}
                Directive::End => self.standing = Standing::Over,
            }
            if self.standing != Standing::Going {
                return Pace::Free;
            }
        }
    }

    /// Finds the next directive without carrying it out. Returns how playing ends here, if there is
    /// something to read first or the lesson is stuck.
    fn prepare(&mut self, history: &History) -> Option<Pace> {
        while self.directive.is_none() {
            match self.player.next(history.world()) {
                // It is offered beside the text at which it leaves.
                Ok(Directive::Fork(fork)) => self.ways.push(Way {
                    player: self.player.fork(&fork, history.world()),
                    name: fork.name,
                    branch: self.branch,
                    position: history.position(),
                    time: history.now(),
                }),
                Ok(directive) => self.directive = Some(directive),
                Err(why) => {
                    self.standing = Standing::Stuck(why);
                    return Some(Pace::Free);
                }
            }
        }
        if !self.listen(history) {
            return None;
        }
        if self.directive == Some(Directive::End) {
            self.standing = Standing::Over;
        }
        self.ahead = false;
        Some(Pace::Stop)
    }

    /// Takes new notes from the player; returns whether there were any.
    fn listen(&mut self, history: &History) -> bool {
        self.player.take_lines();
        let notes = self.player.take_notes();
        let anything = !notes.is_empty();
        self.asks = matches!(notes.last(), Some(Note::Deed(_)));
        let position = history.position();
        self.remarks.extend(notes.into_iter().map(|note| Remark {
            position,
            note,
            chosen: None,
        }));
        anything
    }

    /// Plays up to the next text on a copy, and sets the tempo.
    fn look_ahead(&mut self, world: &World, directive: &Directive) {
        let (mut player, mut world) = (self.player.clone(), world.clone());
        let (from, mut moments) = (world.now(), Vec::new());
        let mut next = Ok(directive.clone());
        loop {
            let matters = match next {
                Ok(Directive::Act(at, what)) => world.act_at(&what, at).is_ok(),
                Ok(Directive::Step) if world.step() => {
                    let mut events = world.fresh_events().iter();
                    events.any(|event| event.event.kind.is_landmark())
                }
                Ok(Directive::Fork(_)) => false,
                Ok(Directive::Step | Directive::End) | Err(_) => break,
            };
            if matters {
                moments.push(world.now());
            }
            next = player.next(&world);
            if !player.take_notes().is_empty() {
                break;
            }
        }
        moments.push(world.now());
        self.tempo.add(from, &moments);
        self.ahead = true;
    }

    /// Where time is, `by` microseconds at normal speed after `from`; `None` where the lesson does
    /// not set the tempo.
    #[must_use]
    pub fn reach(&self, history: &History, from: u64, by: u64) -> Option<u64> {
        let here = history.branch() == self.branch;
        self.tempo.reach(from, by).filter(|_| here)
    }

    // ------------------------------------------------------------------ the reader

    /// The reader intervenes. If that is what the lesson asks for, it goes on, and this returns
    /// true.
    pub fn accepts(&mut self, history: &History, what: &Intervention) -> bool {
        let Some(Directive::Act(at, wanted)) = &self.directive else {
            return false;
        };
        if !self.asks || !self.is_at_its_end(history) {
            return false;
        }
        // There is more than one way to cut the same links.
        let after = |what| {
            let mut world = history.world().clone();
            world.act_at(what, *at).ok().map(|()| world.hash())
        };
        let accepted =
            what == wanted || after(what).is_some_and(|hash| after(wanted) == Some(hash));
        self.asks = !accepted;
        accepted
    }

    /// Does what the reader is asked for, if anything.
    pub fn do_deed(&mut self) {
        self.asks = false;
    }

    /// Whether an intervention here would become a part of the story.
    #[must_use]
    pub fn is_at_its_end(&self, history: &History) -> bool {
        history.branch() == self.branch && history.position() == history.end()
    }

    /// What a figure of the paper calls its nodes.
    #[must_use]
    pub fn names(&self) -> &[String] {
        &self.file.names
    }

    /// The branch on which the lesson is played.
    #[must_use]
    pub fn branch(&self) -> usize {
        self.branch
    }

    /// The reader answers the last question at this place.
    pub fn choose(&mut self, history: &History, choice: usize) {
        let position = history.position();
        let question = self
            .remarks
            .iter_mut()
            .rev()
            .find(|remark| remark.position <= position && matches!(remark.note, Note::Ask(..)));
        if let Some(remark) = question {
            remark.chosen = Some(choice);
        }
    }

    /// Goes back to where an alternative branch leaves, and continues on it.
    ///
    /// # Errors
    /// There is no such branch, or no room for one.
    pub fn take(&mut self, history: &mut History, name: &str) -> Result<(), String> {
        let way = self.ways.iter().find(|way| way.name == name);
        let way = way.ok_or("the story has no branch of that name")?.clone();
        history.switch(way.branch);
        history.seek(way.position);
        history.branch_here()?;
        self.branch = history.branch();
        self.taken.push((self.branch, way.name));
        self.player = way.player;
        (self.directive, self.asks, self.ahead) = (None, false, false);
        self.tempo.cut(way.time);
        self.remarks
            .retain(|remark| remark.position <= way.position);
        self.ways
            .retain(|other| other.position <= way.position && other.name != name);
        self.standing = Standing::Going;
        Ok(())
    }
}
