//! Scripts: runs as text files that can be edited and kept as regression tests.
//!
//! ```text
//! profile migrations
//! seed 7
//! timeouts adaptive
//! capacities sessions 3 lease-records 4 migrated-intervals 1
//! plugins reads backups
//! at 500ms Change {"do":"add","name":"p","from":"j","to":"n"}
//! at 750ms Crash 2
//! heal 2000ms
//! expect crashes.during_migration
//! ```
//!
//! An action is the name of an [`Event`] variant, followed by its value as JSON. A single-group script
//! is stored as a playground [`Run`] instead, which also holds its setup.

use crate::profiles::{Driver, GROUP_PROFILES, PluginEntry, Profile};
use raftwerk_kv::Capacities;
use raftwerk_sim::ranges::Event;
use raftwerk_sim::{Action, Run, Setup, TimedAction};
use serde_json::{Value, json};
use std::fmt;
use std::str::FromStr;

const MAX_MILLIS: u64 = 3_600_000;

/// Why a script cannot be parsed.
#[derive(Debug, thiserror::Error)]
pub enum ScriptError {
    /// The first line does not name a profile.
    #[error("a script must start with `profile NAME`")]
    NoProfile,
    /// No cluster profile has this name.
    #[error("`{0}` is not a cluster profile")]
    UnknownProfile(String),
    /// A later line is invalid.
    #[error("line {number}: {error}")]
    Line {
        /// The line number, from 1.
        number: usize,
        /// What is wrong with the line.
        error: LineError,
    },
}

/// Why one line of a script is invalid.
#[allow(missing_docs, reason = "the messages describe the variants")]
#[derive(Debug, thiserror::Error)]
pub enum LineError {
    #[error("expected `adaptive`, found `{0}`")]
    Timeouts(String),
    #[error(
        "expected `sessions N lease-records N migrated-intervals N`, each from 1 to the server's \
         limit, found `{0}`"
    )]
    Capacities(String),
    #[error("expected seed, timeouts, capacities, plugins, at, heal or expect, found `{0}`")]
    Keyword(String),
    #[error("invalid seed `{0}`")]
    Seed(String),
    #[error("unknown plug-in `{name}`; use {}", known.join(", "))]
    Plugin {
        name: String,
        known: Vec<&'static str>,
    },
    #[error("expected a time from {earliest}ms to {max}ms, found `{found}`", max = MAX_MILLIS)]
    Time { earliest: u64, found: String },
    #[error("invalid action `{0}`: {1}")]
    Action(String, serde_json::Error),
}

/// A run with explicit actions. Times are in microseconds.
#[derive(Clone)]
pub struct Script {
    /// Builds the cluster and the plug-ins.
    pub profile: &'static Profile,
    /// The configuration. Its seed determines the timing and the workloads' requests.
    pub setup: Setup,
    /// The optional plug-ins that are enabled.
    pub plugins: Vec<&'static str>,
    /// The actions and their times, in order.
    pub actions: Vec<(u64, Event)>,
    /// The end of the fault phase.
    pub heal_at: u64,
    /// The names of coverage counters that must be above zero when the run ends. They keep a
    /// regression test from silently losing its purpose.
    pub expected: Vec<String>,
    /// Whether the cluster is healed after the fault phase. A run of a [`Driver::Scenario`] is not,
    /// and a run from the web UI's playground may end without healing.
    pub(super) heals: bool,
    /// See [`without`](Self::without).
    pub(super) disabled_checkers: Vec<&'static str>,
}

impl Script {
    /// A script without actions.
    #[must_use]
    pub fn new(profile: &'static Profile, setup: Setup) -> Script {
        Script {
            profile,
            plugins: profile.choose_plugins(setup.seed),
            setup,
            actions: Vec::new(),
            heal_at: 0,
            expected: Vec::new(),
            heals: !matches!(profile.driver, Driver::Scenario(_)),
            disabled_checkers: Vec::new(),
        }
    }

    /// A script without actions for the `classic` profile.
    #[must_use]
    pub fn classic(setup: Setup) -> Script {
        Script::new(&GROUP_PROFILES[0], setup)
    }

    /// Disables a checker plug-in by name. The name `invariants` disables the simulator's built-in
    /// checks for the `main` group. Script files do not record this.
    #[must_use]
    pub fn without(mut self, checker: &'static str) -> Script {
        self.disabled_checkers.push(checker);
        self
    }

    pub(super) fn enables(&self, plugin: &PluginEntry) -> bool {
        (plugin.is_required || self.plugins.contains(&plugin.name))
            && !self.disabled_checkers.contains(&plugin.name)
    }

    /// The script of a playground link or saved run.
    #[must_use]
    pub fn of_run(run: &Run) -> Script {
        let mut script = Script::classic(run.setup.clone());
        script.load(run);
        script
    }

    /// Replaces the setup and actions with those of a playground run.
    pub(super) fn load(&mut self, run: &Run) {
        let (faults, healing) = run.actions.split_at(run.fault_phase_len());
        self.setup = run.setup.clone();
        self.actions = faults
            .iter()
            .map(|timed| (timed.at, Event::Machine(timed.action.clone())))
            .collect();
        self.heal_at = healing.first().map_or(run.until, |timed| timed.at);
        self.heals = !healing.is_empty();
    }

    /// Converts a single-group script to a playground run.
    pub(super) fn to_run(&self) -> Run {
        let faults = self.actions.iter().filter_map(|(at, action)| match action {
            Event::Machine(action) => Some((*at, action.clone())),
            _ => None,
        });
        let actions = faults.chain(self.heals.then_some((self.heal_at, Action::StopFaults)));
        Run {
            setup: self.setup.clone(),
            actions: actions
                .map(|(at, action)| TimedAction { at, action })
                .collect(),
            until: self.heal_at,
            claim: None,
        }
    }

    fn parse_line(&mut self, line: &str) -> Result<(), LineError> {
        match first_word(line) {
            ("seed", seed) => {
                let seed = seed.parse().map_err(|_| LineError::Seed(seed.into()))?;
                self.setup = Setup {
                    adaptive_timeouts: self.setup.adaptive_timeouts,
                    capacities: self.setup.capacities,
                    ..(self.profile.setup)(seed)
                };
            }
            ("timeouts", "adaptive") => self.setup.adaptive_timeouts = true,
            ("timeouts", rest) => return Err(LineError::Timeouts(rest.into())),
            ("capacities", rest) => {
                self.setup.capacities =
                    parse_capacities(rest).ok_or_else(|| LineError::Capacities(rest.into()))?;
            }
            ("plugins", names) => {
                let known = Vec::from_iter(self.profile.plugins.iter().map(|plugin| plugin.name));
                for name in names.split_whitespace() {
                    let Some(plugin) = known.iter().find(|known| **known == name) else {
                        return Err(LineError::Plugin {
                            name: name.into(),
                            known,
                        });
                    };
                    self.plugins.push(*plugin);
                }
            }
            ("at", rest) => {
                let (time, action) = first_word(rest);
                let at = self.extend_fault_phase(time)?;
                self.actions.push((at, parse_action(action)?));
            }
            ("heal", time) => {
                self.extend_fault_phase(time)?;
            }
            ("expect", names) => self
                .expected
                .extend(names.split_whitespace().map(String::from)),
            (other, _) => return Err(LineError::Keyword(other.into())),
        }
        Ok(())
    }

    /// Parses a time such as `750ms`, extends the fault phase to it, and returns it in microseconds.
    /// Times must not decrease.
    fn extend_fault_phase(&mut self, time: &str) -> Result<u64, LineError> {
        let earliest = (self.heal_at / 1_000).max(1);
        let millis = time
            .strip_suffix("ms")
            .and_then(|digits| digits.parse::<u64>().ok());
        let millis = millis.filter(|millis| (earliest..=MAX_MILLIS).contains(millis));
        let invalid = || LineError::Time {
            earliest,
            found: time.into(),
        };
        self.heal_at = millis.ok_or_else(invalid)? * 1_000;
        Ok(self.heal_at)
    }
}

fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    (word, rest.trim_start())
}

fn parse_capacities(text: &str) -> Option<Capacities> {
    let max = Capacities::default();
    let mut words = text.split_whitespace();
    let mut next = |name, max| {
        words.next().filter(|word| *word == name)?;
        let capacity = words.next()?.parse().ok();
        capacity.filter(|capacity| (1..=max).contains(capacity))
    };
    let capacities = Capacities {
        sessions: next("sessions", max.sessions)?,
        lease_records: next("lease-records", max.lease_records)?,
        migrated_intervals: next("migrated-intervals", max.migrated_intervals)?,
    };
    words.next().is_none().then_some(capacities)
}

fn parse_action(text: &str) -> Result<Event, LineError> {
    let value = match first_word(text) {
        (name, "") => Ok(json!(name)),
        (name, value) => Value::from_str(value).map(|value| json!({ name: value })),
    };
    let action = value.and_then(serde_json::from_value);
    action.map_err(|err| LineError::Action(text.into(), err))
}

impl FromStr for Script {
    type Err = ScriptError;

    fn from_str(text: &str) -> Result<Script, ScriptError> {
        let lines = (1..).zip(text.lines().map(str::trim));
        let mut lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
        let Some(("profile", name)) = lines.next().map(|(_, line)| first_word(line)) else {
            return Err(ScriptError::NoProfile);
        };
        // Scripts of 0.9.0 and earlier have no `timeouts` line. Those with adaptive timeouts name
        // this variant of `mixed`.
        let is_adaptive = name == "adaptive-mixed";
        let name = if is_adaptive { "mixed" } else { name };
        let Some(profile) = Profile::named(name).filter(|profile| profile.is_cluster()) else {
            return Err(ScriptError::UnknownProfile(name.into()));
        };
        let mut script = profile.script(0);
        script.plugins.clear();
        script.setup.adaptive_timeouts = is_adaptive;
        script.setup.capacities = Capacities::default();
        for (number, line) in lines {
            script
                .parse_line(line)
                .map_err(|error| ScriptError::Line { number, error })?;
        }
        Ok(script)
    }
}

impl fmt::Display for Script {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        writeln!(
            out,
            "profile {}\nseed {}",
            self.profile.name, self.setup.seed
        )?;
        if self.setup.adaptive_timeouts {
            writeln!(out, "timeouts adaptive")?;
        }
        let capacities = self.setup.capacities;
        if capacities != Capacities::default() {
            writeln!(
                out,
                "capacities sessions {} lease-records {} migrated-intervals {}",
                capacities.sessions, capacities.lease_records, capacities.migrated_intervals
            )?;
        }
        if !self.plugins.is_empty() {
            writeln!(out, "plugins {}", self.plugins.join(" "))?;
        }
        for (at, action) in &self.actions {
            // The JSON is either `"Name"` or `{"Name":value}`. Convert it to `Name` or `Name
            // value`.
            let json = serde_json::to_string(action).map_err(|_| fmt::Error)?;
            let text = json[1..json.len() - 1].trim_start_matches('"');
            writeln!(out, "at {}ms {}", at / 1_000, text.replacen("\":", " ", 1))?;
        }
        if self.heal_at > 0 {
            writeln!(out, "heal {}ms", self.heal_at / 1_000)?;
        }
        self.expected
            .iter()
            .try_for_each(|name| writeln!(out, "expect {name}"))
    }
}
