//! Challenges: a scenario sets up a cluster, and the reader has to reach its goals.
//!
//! The verdict is never stored. An [`Attempt`] derives it by replaying the run, so a shared link
//! shows a challenge as solved only if the actions in it solve the challenge.

use super::{CommandText, EvalContext, Expression, ScenarioFile, ScenarioStep, Trace};
use crate::base::action::Action;
use crate::history::{History, replay_event};
use crate::world::World;
use raftwerk_wire::text::in_english;
use serde::Deserialize;

/// Appended to a challenge's ID to name the lesson that shows its solution.
pub const SOLUTION_SUFFIX: &str = "-solution";
/// An attempt fails after this many events, which bounds the time to verify a link.
const MAX_EVENTS: u64 = 20_000;
/// The commands that a challenge allows by default. Disks, clocks and membership are off limits.
pub(super) const ALLOWED: &[&str] = &[
    "ask",
    "crash",
    "restart",
    "freeze",
    "thaw",
    "time-out",
    "isolate",
    "reconnect",
    "cut",
    "restore",
    "clog",
    "unclog",
    "partition",
    "heal",
    "drop",
    "deliver",
    "double",
    "hold",
    "release",
];

/// The `challenge` object of a scenario file.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Challenge {
    /// The conditions to reach, in order.
    pub goals: Vec<Condition>,
    /// A condition that ends the attempt.
    pub fail: Option<Condition>,
    /// Conditions that come close to a goal. While one is true, its text says what is missing.
    #[serde(default)]
    pub near_misses: Vec<Condition>,
    /// Commands that the reader may not use, such as `crash`.
    #[serde(default)]
    pub forbid: Vec<String>,
    /// The mutant that every node runs.
    pub bug: Option<String>,
    /// Text keys, from the vaguest hint to the most specific.
    pub hints: Vec<String>,
    /// Steps that reach the goals.
    pub solution: Vec<ScenarioStep>,
}

/// An expression with a description.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Condition {
    /// The description's text key.
    pub text: String,
    /// The expression.
    pub when: String,
}

impl Challenge {
    /// Whether the reader may take this action.
    #[must_use]
    pub fn allows(&self, action: &Action) -> bool {
        // `ALLOWED` and `forbid` list command keywords, such as `crash` in `crash 1`.
        let line = CommandText(action).to_string();
        let command = line.split(' ').next().unwrap_or_default();
        ALLOWED.contains(&command) && !self.forbid.iter().any(|other| other == command)
    }
}

impl ScenarioFile {
    /// The lesson that walks through this challenge's solution.
    #[must_use]
    pub fn solution(&self) -> Option<ScenarioFile> {
        let mut file = self.clone();
        let challenge = file.challenge.as_mut()?;
        file.steps.append(&mut challenge.solution);
        // Without goals, the file plays as an ordinary lesson.
        challenge.goals.clear();
        file.id += SOLUTION_SUFFIX;
        Some(file)
    }
}

/// How an attempt ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Every goal was reached.
    Solved,
    /// The `fail` condition came true.
    Failed,
    /// The run has a forbidden action or a different starting state.
    Invalid,
    /// The run reached the event limit.
    TooLong,
}

/// The progress of an attempt at one position in the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChallengeView {
    /// The position at which the reader takes over.
    pub start: u64,
    /// The number of goals reached.
    pub reached: usize,
    /// The near miss that holds here, as an index into [`Challenge::near_misses`].
    pub near_miss: Option<usize>,
    /// `None` while the attempt is open.
    pub verdict: Option<Verdict>,
}

/// Checks one branch of a run against a challenge, on its own copy of the world.
#[derive(Clone, Debug)]
pub(super) struct Attempt {
    /// The position at which the scripted setup steps end and the reader takes over.
    start_position: u64,
    /// The state hash at `start_position`.
    start_hash: u64,
    branch: usize,
    world: World,
    trace: Trace,
    /// The position at which each goal was reached.
    goal_positions: Vec<u64>,
    /// Each position at which the near miss changes, with its index into `Challenge::near_misses`.
    near_misses: Vec<(u64, Option<usize>)>,
    /// Once this is set, `world` stays at the position at which the attempt ended.
    verdict: Option<Verdict>,
}

impl Attempt {
    /// Starts an attempt at the history's current position.
    pub fn new(history: &History) -> Attempt {
        Attempt {
            start_position: history.position(),
            start_hash: history.hash(),
            branch: history.branch(),
            world: World::traced(history.setup()),
            trace: Trace::default(),
            goal_positions: Vec::new(),
            near_misses: Vec::new(),
            verdict: None,
        }
    }

    /// Catches up with `history`. Returns whether the attempt ends exactly at its position.
    pub fn update(&mut self, challenge: &Challenge, history: &History) -> bool {
        // On another branch, start the replay over.
        if self.branch != history.branch() {
            *self = Attempt {
                start_position: self.start_position,
                start_hash: self.start_hash,
                ..Attempt::new(history)
            };
        }
        while self.verdict.is_none() && self.world.main().events() < history.position() {
            self.verdict = self.step(challenge, history);
        }
        self.verdict.is_some() && self.world.main().events() == history.position()
    }

    /// Replays one event and evaluates the challenge after it. Returns the verdict if this ends it.
    fn step(&mut self, challenge: &Challenge, history: &History) -> Option<Verdict> {
        let action = history.action_at(self.world.main().events());
        let allowed = action
            .as_ref()
            .is_none_or(|(_, action)| challenge.allows(action));
        replay_event(&mut self.world, action);
        let position = self.world.main().events();
        // The events up to `start_position` are the challenge's own setup steps. A saved run could
        // have altered them, so verify the state that they lead to.
        if position <= self.start_position {
            let is_altered =
                position == self.start_position && self.world.main().hash() != self.start_hash;
            return is_altered.then_some(Verdict::Invalid);
        }
        if !allowed {
            return Some(Verdict::Invalid);
        }
        for event in self.world.last_step_events() {
            self.trace.record(event);
        }
        let view = in_english(|| self.world.main().view(self.world.now()));
        let context = EvalContext {
            view: &view,
            trace: &self.trace,
        };
        let holds = |condition: &Condition| {
            Expression::parse(&condition.when).and_then(|when| when.holds(context)) == Ok(true)
        };
        if challenge.fail.as_ref().is_some_and(holds) {
            return Some(Verdict::Failed);
        }
        // Goals must be reached in order, but one event may reach several.
        while challenge
            .goals
            .get(self.goal_positions.len())
            .is_some_and(holds)
        {
            self.goal_positions.push(position);
        }
        if self.goal_positions.len() == challenge.goals.len() {
            return Some(Verdict::Solved);
        }
        // A near miss is a condition that comes close to a goal, with a hint for the reader. If
        // several hold, the last in the list is the closest. Record it only when it changes.
        let miss = challenge.near_misses.iter().rposition(holds);
        if miss != self.near_misses.last().and_then(|(_, previous)| *previous) {
            self.near_misses.push((position, miss));
        }
        (position - self.start_position >= MAX_EVENTS).then_some(Verdict::TooLong)
    }

    /// The goals reached, the near miss and the verdict, as of this position in the run.
    pub fn view(&self, position: u64) -> ChallengeView {
        let near_miss = self.near_misses.iter().rfind(|(at, _)| *at <= position);
        ChallengeView {
            start: self.start_position,
            near_miss: near_miss.and_then(|(_, miss)| *miss),
            reached: self.goal_positions.partition_point(|at| *at <= position),
            verdict: self
                .verdict
                .filter(|_| self.world.main().events() <= position),
        }
    }
}
