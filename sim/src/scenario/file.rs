//! The scenario file format and its validation.
//!
//! A scenario is a JSON file. Loading it performs every check that does not require running it.
//! Each error names the file, the step and the fix.

use super::broken::{Broken, break_rule};
use super::captions::live;
use super::challenge::{ALLOWED, Challenge};
use super::command::Command;
use super::error::{ScenarioError, syntax_error};
use super::expression::Expression;
use super::show::Show;
use crate::setup::Setup;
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
pub struct File {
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
    #[serde(default = "one")]
    pub seed: u64,
    /// Nodes S1 to Sn.
    pub nodes: u64,
    /// The number of nodes, counted from the last, that start outside the cluster.
    #[serde(default)]
    pub newcomers: u64,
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
    /// Texts by language and key ([`super::Quote`]). English and a `title` are required; every
    /// other language has the same keys and values.
    pub words: BTreeMap<String, Captions>,
    /// The steps, in order.
    pub steps: Vec<Step>,
    /// Set if every node runs the mutant that the ID names. The `harm` text describes the
    /// consequence.
    #[serde(default)]
    pub broken: Option<Broken>,
    /// Goals for the reader to reach after the steps.
    pub challenge: Option<Challenge>,
    /// Whether the lesson is about an implementation detail.
    #[serde(default)]
    pub advanced: bool,
    /// What the web UI draws.
    #[serde(default)]
    pub show: Show,
}

fn one() -> u64 {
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
    pub give_up: u64,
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
            give_up: 5_000,
            drift_ppm: None,
        }
    }
}

/// One step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Step {
    /// An id that `ask` can refer to.
    pub id: Option<String>,
    /// The start condition; see [`When`]. By default, the step starts immediately.
    pub when: Option<String>,
    /// The deadline for starting, in milliseconds after the previous step.
    pub within: Option<u64>,
    /// The commands to run when the step starts; see `scenario::command`.
    #[serde(rename = "do")]
    pub commands: Vec<String>,
    /// Text key of the caption shown after the commands.
    pub say: Option<String>,
    /// Text key of a prompt that asks the reader to perform the step's only command.
    #[serde(rename = "deed")]
    pub task: Option<String>,
    /// A question to the reader, shown after the text.
    pub ask: Option<Ask>,
    /// Conditions that must hold after the commands. Required with a caption, to verify its claims.
    pub expect: Vec<String>,
    /// A branch that forks here. After it ends, the scenario continues from this step.
    pub fork: Option<Fork>,
}

/// A question to the reader.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ask {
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
    pub right: String,
    /// Text key of the explanation for a wrong answer.
    #[serde(default)]
    pub why: Option<String>,
}

/// A branch.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fork {
    /// The branch name, which is also its label's text key.
    pub name: String,
    /// The branch's steps.
    pub steps: Vec<Step>,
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
        let (verb, rest) = text.split_once(' ').unwrap_or((text, ""));
        match verb {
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

impl File {
    /// Parses and validates a scenario. `name` is the file name for error messages.
    ///
    /// # Errors
    /// One message per problem, naming the file and the step.
    pub fn read(name: &str, text: &str) -> Result<File, Vec<String>> {
        let file: File = serde_json::from_str(text).map_err(|why| {
            vec![format!(
                "{name}: {why}. See docs/learn/writing-lessons.md for the format"
            )]
        })?;
        let mut wrong = Vec::new();
        if name.strip_suffix(".json").unwrap_or(name) != file.id {
            wrong.push(format!(
                "{name}: its id is {:?}; name the file after it",
                file.id
            ));
        }
        if let Err(why) = file.setup() {
            wrong.extend(why.iter().map(|why| format!("{name}: {why}")));
        }
        let Some(english) = file.words.get("en") else {
            wrong.push(format!("{name}: there are no texts in \"en\""));
            return Err(wrong);
        };
        if !english.contains_key("title") {
            wrong.push(format!("{name}: the text \"title\" is missing"));
        }
        let mut check = Check {
            name,
            words: english,
            // `question` is optional, and appears on the card that links to the scenario.
            used: vec!["title", "question"],
            wrong: &mut wrong,
        };
        check.steps("step", &file.steps);
        if let Some(broken) = &file.broken {
            check.say("broken", "harm");
            check.steps("kept step", &broken.kept);
            if file.with_its_rule().is_none() {
                let id = &broken.same_until;
                check.report("broken", format!("no step has the id {id:?}"));
            }
        }
        if let Some(challenge) = &file.challenge {
            check.challenge(challenge, &file.steps);
        }
        let used = std::mem::take(&mut check.used);
        for key in english.keys().filter(|key| !used.contains(&key.as_str())) {
            wrong.push(format!(
                "{name}: the text {key:?} is not used; use or remove it"
            ));
        }
        for (language, words) in &file.words {
            wrong.extend(differences(name, language, english, words));
        }
        if wrong.is_empty() {
            Ok(file)
        } else {
            Err(wrong)
        }
    }

    /// Parses an already validated scenario, such as one embedded in the web UI.
    ///
    /// # Errors
    /// The text is not a scenario.
    pub fn trusted(text: &str) -> Result<File, ScenarioError> {
        serde_json::from_str(text).map_err(|err| ScenarioError::InvalidFile(err.to_string()))
    }

    /// Builds the simulation setup.
    ///
    /// # Errors
    /// One message per invalid value.
    pub fn setup(&self) -> Result<Setup, Vec<String>> {
        let mut setup = Setup::playground(self.nodes, self.seed);
        let mut wrong = Vec::new();
        (setup.nodes, setup.clients) = (self.nodes, self.clients);
        setup = setup.with_autopilot(self.autopilot);
        (setup.learners, setup.newcomers) = (self.learners, self.newcomers);
        let ms = |ms: u64| ms.saturating_mul(1_000);
        let times = &self.times;
        let network = &mut setup.network;
        (network.delay_min, network.delay_max) = (ms(times.delay.0), ms(times.delay.1));
        (setup.disk.sync_min, setup.disk.sync_max) = (ms(times.sync.0), ms(times.sync.1));
        setup.timing.election_min = Span(ms(times.election.0));
        setup.timing.election_max = Span(ms(times.election.1));
        setup.timing.heartbeat = Span(ms(times.heartbeat));
        setup.timing.transfer_limit = Span(ms(times.election.1));
        setup.client_timeouts.attempt = ms(times.attempt_timeout);
        setup.client_timeouts.operation = ms(times.give_up);
        setup.timing.drift_ppm = times.drift_ppm.unwrap_or(setup.timing.drift_ppm);
        if self.broken.is_some() {
            wrong.extend(break_rule(&mut setup, &self.id).err().map(String::from));
        }
        if let Some(bug) = self.challenge.as_ref().and_then(|it| it.bug.as_ref()) {
            wrong.extend(break_rule(&mut setup, bug).err().map(String::from));
        }
        if self.paper {
            setup = setup.with_paper_rules();
        }
        for (switch, on) in &self.switches {
            let place = match switch.as_str() {
                "pre_vote" => &mut setup.switches.pre_vote,
                "check_quorum" => &mut setup.switches.check_quorum,
                "stickiness" => &mut setup.switches.stickiness,
                "snapshots" => &mut setup.switches.snapshots,
                "lease_reads" => &mut setup.switches.lease_reads,
                "quorum_reads" => &mut setup.switches.quorum_reads,
                other => {
                    wrong.push(format!("there is no switch {other:?}"));
                    continue;
                }
            };
            *place = *on;
        }
        for (limit, value) in &self.limits {
            let limits = &mut setup.limits;
            match limit.as_str() {
                "append_bytes" => limits.append_bytes = *value,
                "window_messages" => limits.window_messages = *value as usize,
                "uncommitted_bytes" => limits.uncommitted_bytes = *value,
                "snapshot_entries" => limits.snapshot_entries = *value,
                "retained_entries" => limits.retained_entries = *value,
                other => wrong.push(format!("there is no limit {other:?}")),
            }
        }
        wrong.extend(setup.validate().err().unwrap_or_default());
        if wrong.is_empty() {
            Ok(setup)
        } else {
            Err(wrong)
        }
    }
}

/// Reports a translation's missing keys, extra keys and mismatched placeholders.
fn differences(name: &str, language: &str, english: &Captions, words: &Captions) -> Vec<String> {
    let sorted = |text: &str| {
        let mut live: Vec<String> = live(text)
            .into_iter()
            .flatten()
            .map(str::to_string)
            .collect();
        live.sort();
        live
    };
    let missing = english.keys().filter(|key| !words.contains_key(*key));
    let missing = missing.map(|key| format!("{name}: the text {key:?} is missing in {language:?}"));
    let others = words.iter().filter_map(|(key, text)| match english.get(key) {
        None => Some(format!("{name}: the text {key:?} of {language:?} is not in \"en\"")),
        Some(english) if sorted(english) != sorted(text) => Some(format!(
            "{name}: the text {key:?} of {language:?} must show the same values in braces as in \"en\""
        )),
        Some(_) => None,
    });
    missing.chain(others).collect()
}

struct Check<'a, 'w> {
    name: &'a str,
    words: &'a Captions,
    used: Vec<&'a str>,
    wrong: &'w mut Vec<String>,
}

impl<'a> Check<'a, '_> {
    fn challenge(&mut self, challenge: &'a Challenge, setup: &[Step]) {
        let place = "challenge";
        let pauses = |step: &Step| step.say.is_some() || step.task.is_some() || step.ask.is_some();
        if challenge.goals.is_empty() || setup.iter().position(pauses) != setup.len().checked_sub(1)
        {
            self.report(
                place,
                "it needs a goal, and a caption on the last step only",
            );
        }
        self.say(place, "solved");
        challenge
            .hints
            .iter()
            .for_each(|hint| self.say(place, hint));
        let conditions = challenge.goals.iter().chain(&challenge.fail);
        for condition in conditions.chain(&challenge.near_misses) {
            self.say(place, &condition.text);
            self.note(place, Expression::parse(&condition.when).map(drop));
        }
        for command in &challenge.forbid {
            if !ALLOWED.contains(&command.as_str()) {
                self.report(
                    place,
                    format!("cannot forbid {command:?}; choose from {ALLOWED:?}"),
                );
            }
        }
        self.steps("solution step", &challenge.solution);
    }

    fn steps(&mut self, place: &str, steps: &'a [Step]) {
        if steps.is_empty() {
            self.wrong
                .push(format!("{}: {place}s are missing", self.name));
        }
        for (at, step) in steps.iter().enumerate() {
            let place = format!("{place} {}", at + 1);
            self.step(&place, step, steps);
            if let Some(fork) = &step.fork {
                self.say(&place, &fork.name);
                self.steps(&format!("{place}, fork {:?}, step", fork.name), &fork.steps);
            }
        }
    }

    fn step(&mut self, place: &str, step: &'a Step, among: &[Step]) {
        self.note(
            place,
            step.when
                .as_deref()
                .map_or(Ok(()), |when| When::parse(when).map(drop)),
        );
        for order in &step.commands {
            self.note(place, Command::parse(order).map(drop));
        }
        for expect in &step.expect {
            self.note(place, Expression::parse(expect).map(drop));
        }
        for say in step.say.iter().chain(&step.task) {
            self.say(place, say);
        }
        if step.say.is_some() && step.expect.is_empty() {
            let why = "a text needs an `expect`: what must be true while it is read";
            self.report(place, why);
        }
        if step.task.is_some() {
            let is_single_action = match step.commands.as_slice() {
                [order] => matches!(Command::parse(order), Ok(Command::Act(_))),
                _ => false,
            };
            if !is_single_action {
                let why =
                    "a reader's action must be one command that does not select a message type";
                self.report(place, why);
            }
        }
        let Some(ask) = &step.ask else { return };
        self.say(place, &ask.question);
        for choice in &ask.choices {
            self.say(place, &choice.text);
            choice.why.iter().for_each(|why| self.say(place, why));
            self.note(place, Expression::parse(&choice.right).map(drop));
        }
        let id = &ask.answer_at;
        let why = match among.iter().find(|step| step.id.as_ref() == Some(id)) {
            None => format!("no step here has the id {id:?}"),
            Some(answer) if answer.ask.is_some() => {
                format!("the question at {id:?} would hide the answer to this one; ask it later")
            }
            Some(_) => return,
        };
        self.report(place, why);
    }

    fn say(&mut self, place: &str, key: &'a str) {
        self.used.push(key);
        match self.words.get(key) {
            Some(text) => {
                let parsed = live(text).and_then(|live| {
                    let mut live = live.into_iter();
                    live.try_for_each(|live| Expression::parse(live).map(drop))
                });
                self.note(place, parsed);
            }
            None => self.report(place, format!("there is no text {key:?} in \"en\"")),
        }
    }

    fn note(&mut self, place: &str, result: Result<(), ScenarioError>) {
        if let Err(err) = result {
            self.report(place, err);
        }
    }

    fn report(&mut self, place: &str, problem: impl std::fmt::Display) {
        self.wrong
            .push(format!("{}, {place}: {problem}", self.name));
    }
}
