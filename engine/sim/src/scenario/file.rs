//! The scenario file format and its validation.
//!
//! A scenario is a JSON file. Loading it performs every check that does not require running it.
//! Each error names the file, the step and the fix.

use super::broken::{MutantScenario, break_rule};
use super::captions::placeholders;
use super::challenge::{ALLOWED, Challenge};
use super::command::Command;
use super::error::{ScenarioError, syntax_error};
use super::expression::Expression;
use super::show::Show;
use crate::base::setup::Setup;
use raftwerk_core::Span;
use serde::Deserialize;
use std::collections::BTreeMap;

/// Texts by key.
type Captions = BTreeMap<String, String>;

/// A lesson category, in display order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Topic {
    /// The introduction for beginners.
    Start,
    /// Leader election.
    Elections,
    /// Network partitions and message loss.
    Partitions,
    /// Log replication and commitment.
    Log,
    /// Persistence and crash recovery.
    Disks,
    /// Reads, leases, sessions.
    Reads,
    /// Membership changes.
    Members,
    /// Log compaction.
    Snapshots,
}

impl Topic {
    /// All topics, in display order.
    pub const ALL: [Topic; 8] = [
        Topic::Start,
        Topic::Elections,
        Topic::Partitions,
        Topic::Log,
        Topic::Disks,
        Topic::Reads,
        Topic::Members,
        Topic::Snapshots,
    ];
}

/// The content of a scenario file.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScenarioFile {
    /// The scenario ID, which matches the file name.
    pub id: String,
    /// The lesson's category.
    pub topic: Topic,
    /// The sort key within the topic.
    #[serde(default)]
    pub order: u8,
    /// Sections of the paper ("P5.2") and the thesis ("T3.4") that it illustrates.
    pub sections: Vec<String>,
    /// The random seed.
    #[serde(default = "default_seed")]
    pub seed: u64,
    /// Nodes S1 to Sn.
    pub nodes: u64,
    /// The number of nodes, counted from the last, that start outside the cluster.
    #[serde(default)]
    #[serde(rename = "newcomers")]
    pub spares: u64,
    /// The number of initial members, counted from the last, that are learners.
    #[serde(default)]
    pub learners: u64,
    /// The number of voters that the autopilot maintains: 3, 5 or 7.
    #[serde(default)]
    pub autopilot: Option<u64>,
    /// Clients C1 to Cn.
    #[serde(default)]
    pub clients: u64,
    /// Latencies and timeouts.
    #[serde(default)]
    pub times: Times,
    /// Whether to start from the paper's rules; see [`Setup::with_paper_rules`].
    #[serde(default)]
    pub paper: bool,
    /// Optional rules that differ from the default: `pre_vote`, `check_quorum`, `stickiness`,
    /// `snapshots`.
    #[serde(default)]
    pub switches: BTreeMap<String, bool>,
    /// Limits of the core that differ from the default.
    #[serde(default)]
    pub limits: BTreeMap<String, u64>,
    /// The node names used in the paper's figure, in order.
    #[serde(default)]
    pub names: Vec<String>,
    /// Texts by language and key ([`super::CapturedText`]). English and a `title` are required;
    /// every other language has the same keys and values.
    #[serde(rename = "words")]
    pub texts: BTreeMap<String, Captions>,
    /// The steps, in order.
    pub steps: Vec<ScenarioStep>,
    /// Set if the scenario demonstrates a deliberate bug (a mutant). Every node then runs the
    /// mutant whose name is the scenario's `id`, and the text with the key `harm` describes the
    /// consequence.
    #[serde(default)]
    #[serde(rename = "broken")]
    pub mutant: Option<MutantScenario>,
    /// Goals for the reader to reach after the steps.
    pub challenge: Option<Challenge>,
    /// Whether the lesson is about an implementation detail.
    #[serde(default)]
    pub advanced: bool,
    /// Whether only links and the search lead to the lesson.
    #[serde(default)]
    pub unlisted: bool,
    /// What the web UI draws.
    #[serde(default)]
    pub show: Show,
}

fn default_seed() -> u64 {
    1
}

/// Latencies and timeouts in milliseconds. Pairs are (minimum, maximum).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Times {
    /// Message latency.
    pub delay: (u64, u64),
    /// Write latency, including fsync.
    pub sync: (u64, u64),
    /// Election timeout.
    pub election: (u64, u64),
    /// Heartbeat interval.
    pub heartbeat: u64,
    /// The timeout after which a client retries on another node.
    #[serde(rename = "patience")]
    pub attempt_timeout: u64,
    /// A client's overall timeout.
    #[serde(rename = "give_up")]
    pub operation_timeout: u64,
    /// Maximum clock drift in ppm. Defaults to the playground's.
    pub drift_ppm: Option<u64>,
}

impl Default for Times {
    fn default() -> Times {
        Times {
            delay: (10, 20),
            sync: (1, 3),
            election: (150, 300),
            heartbeat: 50,
            attempt_timeout: 600,
            operation_timeout: 5_000,
            drift_ppm: None,
        }
    }
}

/// One step of a scenario: wait for a condition, run commands, then check and describe the result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ScenarioStep {
    /// A name for this step, so that a question's `answer_at` or a mutant's `same_until` can refer
    /// to it.
    pub id: Option<String>,
    /// The start condition; see [`When`]. By default, the step starts immediately.
    pub when: Option<String>,
    /// The deadline for starting, in milliseconds after the previous step.
    pub within: Option<u64>,
    /// The commands to run when the step starts; see `scenario::command`.
    #[serde(rename = "do")]
    pub commands: Vec<String>,
    /// Text key of the caption shown after the commands.
    #[serde(rename = "say")]
    pub caption: Option<String>,
    /// Text key of a prompt that asks the reader to perform the step's only command.
    #[serde(rename = "deed")]
    pub task: Option<String>,
    /// A question to the reader, shown after the text.
    #[serde(rename = "ask")]
    pub question: Option<QuestionSpec>,
    /// Conditions that must hold after the commands. Required with a caption, to verify its claims.
    pub expect: Vec<String>,
    /// A branch that forks here. After it ends, the scenario continues from this step.
    pub fork: Option<Fork>,
}

/// A question to the reader.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QuestionSpec {
    /// Key of the question.
    pub question: String,
    /// Answers to choose from.
    pub choices: Vec<Choice>,
    /// The step after which the run itself shows which answer is right.
    pub answer_at: String,
}

/// A possible answer.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Choice {
    /// The text key.
    pub text: String,
    /// A condition that holds if and only if this answer is correct.
    #[serde(rename = "right")]
    pub correct_if: String,
    /// Text key of the explanation for a wrong answer.
    #[serde(default, rename = "why")]
    pub explanation: Option<String>,
}

/// An alternative continuation that the reader can explore.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fork {
    /// The branch name, which is also its label's text key.
    pub name: String,
    /// The branch's steps.
    pub steps: Vec<ScenarioStep>,
}

/// When a step begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum When {
    /// Immediately.
    Now,
    /// `at 500`: at this time, in milliseconds.
    At(u64),
    /// `after 100`: this many milliseconds after the previous step.
    After(u64),
    /// `event RefusedVote 2 LogBehind`: at the next event of this kind, node (or `*`) and text.
    Event(String, Option<u64>, String),
    /// Anything else: as soon as the condition is true.
    Holds(Expression),
}

impl When {
    /// Parses a start condition.
    ///
    /// # Errors
    /// Describes the syntax error.
    pub fn parse(text: &str) -> Result<When, ScenarioError> {
        let number = |text: &str| {
            text.trim()
                .parse()
                .map_err(|_| syntax_error(format!("{text:?} is not a number of milliseconds")))
        };
        let (keyword, rest) = text.split_once(' ').unwrap_or((text, ""));
        match keyword {
            "at" => number(rest).map(When::At),
            "after" => number(rest).map(When::After),
            "event" => {
                let mut words = rest.splitn(3, ' ');
                let kind = words.next().unwrap_or_default().to_string();
                let node = words.next().and_then(|node| node.parse().ok());
                Ok(When::Event(
                    kind,
                    node,
                    words.next().unwrap_or_default().to_string(),
                ))
            }
            _ => Expression::parse(text).map(When::Holds),
        }
    }
}

impl ScenarioFile {
    /// Parses and validates a scenario. `name` is the file name for error messages.
    ///
    /// # Errors
    /// One message per problem, naming the file and the step.
    pub fn read(name: &str, text: &str) -> Result<ScenarioFile, Vec<String>> {
        let file: ScenarioFile = serde_json::from_str(text).map_err(|err| {
            vec![format!(
                "{name}: {err}. See docs/learn/writing-lessons.md for the format"
            )]
        })?;
        let mut errors = Vec::new();
        if name.trim_suffix(".json") != file.id {
            errors.push(format!(
                "{name}: its id is {:?}; name the file after it",
                file.id
            ));
        }
        if let Err(problems) = file.setup() {
            errors.extend(problems.iter().map(|problem| format!("{name}: {problem}")));
        }
        let Some(english) = file.texts.get("en") else {
            errors.push(format!("{name}: there are no texts in \"en\""));
            return Err(errors);
        };
        if !english.contains_key("title") {
            errors.push(format!("{name}: the text \"title\" is missing"));
        }
        // Validate every step, and collect the text keys that they use.
        let mut validator = Validator {
            name,
            texts: english,
            // `question` is optional, and appears on the card that links to the scenario.
            used_keys: vec!["title", "question"],
            errors: &mut errors,
        };
        validator.steps("step", &file.steps);
        if let Some(mutant) = &file.mutant {
            // A scenario with a deliberate bug (a mutant) needs a text with the key `harm`, which
            // describes the bug's consequence. Errors name the file's own keys: `broken` for the
            // mutant, and `kept` for the steps that show the same run without it.
            validator.require_text("broken", "harm");
            validator.steps("kept step", &mutant.steps_without_mutant);
            if file.without_mutant().is_none() {
                let id = &mutant.same_until;
                validator.report("broken", format!("no step has the id {id:?}"));
            }
        }
        if let Some(challenge) = &file.challenge {
            validator.challenge(challenge, &file.steps);
        }
        let used_keys = std::mem::take(&mut validator.used_keys);
        for key in english
            .keys()
            .filter(|key| !used_keys.contains(&key.as_str()))
        {
            errors.push(format!(
                "{name}: the text {key:?} is not used; use or remove it"
            ));
        }
        for (language, texts) in &file.texts {
            errors.extend(translation_errors(name, language, english, texts));
        }
        if errors.is_empty() {
            Ok(file)
        } else {
            Err(errors)
        }
    }

    /// Parses an already validated scenario, such as one embedded in the web UI.
    ///
    /// # Errors
    /// The text is not a scenario.
    pub fn parse_trusted(text: &str) -> Result<ScenarioFile, ScenarioError> {
        serde_json::from_str(text).map_err(|err| ScenarioError::InvalidFile(err.to_string()))
    }

    /// Builds the simulation setup.
    ///
    /// # Errors
    /// One message per invalid value.
    pub fn setup(&self) -> Result<Setup, Vec<String>> {
        let mut setup = Setup::playground(self.nodes, self.seed);
        let mut errors = Vec::new();
        // `playground` clamps the node count. Restore it, so that validation reports a bad value.
        setup.nodes = self.nodes;
        setup.clients = self.clients;
        setup = setup.with_autopilot(self.autopilot);
        setup.learners = self.learners;
        setup.spares = self.spares;
        let to_micros = |ms: u64| ms.saturating_mul(1_000);
        let times = &self.times;
        let (delay_min, delay_max) = times.delay;
        let (sync_min, sync_max) = times.sync;
        let (election_min, election_max) = times.election;
        let network = &mut setup.network;
        network.delay_min = to_micros(delay_min);
        network.delay_max = to_micros(delay_max);
        setup.disk.sync_min = to_micros(sync_min);
        setup.disk.sync_max = to_micros(sync_max);
        setup.timing.election_min = Span(to_micros(election_min));
        setup.timing.election_max = Span(to_micros(election_max));
        setup.timing.heartbeat = Span(to_micros(times.heartbeat));
        setup.timing.transfer_limit = Span(to_micros(election_max));
        setup.client_timeouts.attempt = to_micros(times.attempt_timeout);
        setup.client_timeouts.operation = to_micros(times.operation_timeout);
        setup.timing.drift_ppm = times.drift_ppm.unwrap_or(setup.timing.drift_ppm);
        // A scenario or a challenge may enable a deliberate bug (a mutant) on every node.
        if self.mutant.is_some() {
            errors.extend(break_rule(&mut setup, &self.id).err().map(String::from));
        }
        if let Some(bug) = self
            .challenge
            .as_ref()
            .and_then(|challenge| challenge.bug.as_ref())
        {
            errors.extend(break_rule(&mut setup, bug).err().map(String::from));
        }
        if self.paper {
            setup = setup.with_paper_rules();
        }
        for (switch, on) in &self.switches {
            let field = match switch.as_str() {
                "pre_vote" => &mut setup.switches.pre_vote,
                "check_quorum" => &mut setup.switches.check_quorum,
                "stickiness" => &mut setup.switches.stickiness,
                "snapshots" => &mut setup.switches.snapshots,
                "lease_reads" => &mut setup.switches.lease_reads,
                "quorum_reads" => &mut setup.switches.quorum_reads,
                other => {
                    errors.push(format!("there is no switch {other:?}"));
                    continue;
                }
            };
            *field = *on;
        }
        for (limit, value) in &self.limits {
            let limits = &mut setup.limits;
            match limit.as_str() {
                "append_bytes" => limits.append_bytes = *value,
                "window_messages" => limits.window_messages = *value as usize,
                "uncommitted_bytes" => limits.uncommitted_bytes = *value,
                "snapshot_entries" => limits.snapshot_entries = *value,
                "retained_entries" => limits.retained_entries = *value,
                other => errors.push(format!("there is no limit {other:?}")),
            }
        }
        errors.extend(setup.validate().err().unwrap_or_default());
        if errors.is_empty() {
            Ok(setup)
        } else {
            Err(errors)
        }
    }
}

/// Reports a translation's missing keys, extra keys and mismatched placeholders.
fn translation_errors(
    name: &str,
    language: &str,
    english: &Captions,
    texts: &Captions,
) -> Vec<String> {
    let sorted_placeholders = |text: &str| {
        let mut names: Vec<String> = placeholders(text)
            .into_iter()
            .flatten()
            .map(str::to_string)
            .collect();
        names.sort();
        names
    };
    let missing = english.keys().filter(|key| !texts.contains_key(*key));
    let missing = missing.map(|key| format!("{name}: the text {key:?} is missing in {language:?}"));
    let mismatched = texts.iter().filter_map(|(key, text)| match english.get(key) {
        None => Some(format!("{name}: the text {key:?} of {language:?} is not in \"en\"")),
        Some(english) if sorted_placeholders(english) != sorted_placeholders(text) => Some(format!(
            "{name}: the text {key:?} of {language:?} must show the same values in braces as in \"en\""
        )),
        Some(_) => None,
    });
    missing.chain(mismatched).collect()
}

/// Collects the problems in a scenario's steps, and the text keys that they use.
struct Validator<'a, 'w> {
    name: &'a str,
    texts: &'a Captions,
    used_keys: Vec<&'a str>,
    errors: &'w mut Vec<String>,
}

impl<'a> Validator<'a, '_> {
    /// Validates a challenge's goals, texts and solution.
    fn challenge(&mut self, challenge: &'a Challenge, setup_steps: &[ScenarioStep]) {
        let location = "challenge";
        // The reader takes over at the first step that pauses the lesson, so that must be the last
        // of the steps that set up the challenge.
        let pauses = |step: &ScenarioStep| {
            step.caption.is_some() || step.task.is_some() || step.question.is_some()
        };
        let first_pause = setup_steps.iter().position(pauses);
        let last_step = setup_steps.len().checked_sub(1);
        if challenge.goals.is_empty() || first_pause != last_step {
            self.report(
                location,
                "it needs a goal, and a caption on the last step only",
            );
        }
        self.require_text(location, "solved");
        challenge
            .hints
            .iter()
            .for_each(|hint| self.require_text(location, hint));
        let conditions = challenge.goals.iter().chain(&challenge.fail);
        for condition in conditions.chain(&challenge.near_misses) {
            self.require_text(location, &condition.text);
            self.report_error(location, Expression::parse(&condition.when).map(drop));
        }
        for command in &challenge.forbid {
            if !ALLOWED.contains(&command.as_str()) {
                self.report(
                    location,
                    format!("cannot forbid {command:?}; choose from {ALLOWED:?}"),
                );
            }
        }
        self.steps("solution step", &challenge.solution);
    }

    fn steps(&mut self, location: &str, steps: &'a [ScenarioStep]) {
        if steps.is_empty() {
            self.errors
                .push(format!("{}: {location}s are missing", self.name));
        }
        for (index, step) in steps.iter().enumerate() {
            let location = format!("{location} {}", index + 1);
            self.step(&location, step, steps);
            if let Some(fork) = &step.fork {
                self.require_text(&location, &fork.name);
                self.steps(
                    &format!("{location}, fork {:?}, step", fork.name),
                    &fork.steps,
                );
            }
        }
    }

    /// Validates one step. `siblings` are the steps of the same list. If the step asks a question,
    /// `answer_at` must name the sibling that reveals the answer.
    fn step(&mut self, location: &str, step: &'a ScenarioStep, siblings: &[ScenarioStep]) {
        self.report_error(
            location,
            step.when
                .as_deref()
                .map_or(Ok(()), |when| When::parse(when).map(drop)),
        );
        for command in &step.commands {
            self.report_error(location, Command::parse(command).map(drop));
        }
        for expect in &step.expect {
            self.report_error(location, Expression::parse(expect).map(drop));
        }
        for key in step.caption.iter().chain(&step.task) {
            self.require_text(location, key);
        }
        if step.caption.is_some() && step.expect.is_empty() {
            let message = "a text needs an `expect`: what must be true while it is read";
            self.report(location, message);
        }
        if step.task.is_some() {
            let is_single_action = match step.commands.as_slice() {
                [command] => matches!(Command::parse(command), Ok(Command::Act(_))),
                _ => false,
            };
            if !is_single_action {
                let message =
                    "a reader's action must be one command that does not select a message type";
                self.report(location, message);
            }
        }
        let Some(spec) = &step.question else { return };
        self.require_text(location, &spec.question);
        for choice in &spec.choices {
            self.require_text(location, &choice.text);
            choice
                .explanation
                .iter()
                .for_each(|key| self.require_text(location, key));
            self.report_error(location, Expression::parse(&choice.correct_if).map(drop));
        }
        let id = &spec.answer_at;
        let message = match siblings.iter().find(|step| step.id.as_ref() == Some(id)) {
            None => format!("no step here has the id {id:?}"),
            Some(answer) if answer.question.is_some() => {
                format!("the question at {id:?} would hide the answer to this one; ask it later")
            }
            Some(_) => return,
        };
        self.report(location, message);
    }

    /// Checks that an English text exists and that its placeholders parse.
    fn require_text(&mut self, location: &str, key: &'a str) {
        self.used_keys.push(key);
        match self.texts.get(key) {
            Some(text) => {
                let parsed = placeholders(text).and_then(|expressions| {
                    expressions
                        .into_iter()
                        .try_for_each(|text| Expression::parse(text).map(drop))
                });
                self.report_error(location, parsed);
            }
            None => self.report(location, format!("there is no text {key:?} in \"en\"")),
        }
    }

    fn report_error(&mut self, location: &str, result: Result<(), ScenarioError>) {
        if let Err(err) = result {
            self.report(location, err);
        }
    }

    fn report(&mut self, location: &str, problem: impl std::fmt::Display) {
        self.errors
            .push(format!("{}, {location}: {problem}", self.name));
    }
}
