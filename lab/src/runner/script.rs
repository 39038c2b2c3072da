//! Scripts: runs as text files that can be edited and kept as regression tests.
//!
//! ```text
//! profile migrations
//! seed 7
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
use raftwerk_sim::ranges::Event;
use raftwerk_sim::{Action, Run, Setup, TimedAction};
use serde_json::{Value, json};
use std::fmt;
use std::str::FromStr;

const MAX_MILLIS: u64 = 3_600_000;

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
    /// Counters that the run must reach, so that a regression test cannot silently lose its purpose.
    pub expected: Vec<String>,
    /// Whether healing follows the fault phase. A playground run may end without it.
    pub(super) heals: bool,
    pub(super) skipped: Vec<&'static str>,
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
            skipped: Vec::new(),
        }
    }

    /// A script without actions for the `classic` profile.
    #[must_use]
    pub fn classic(setup: Setup) -> Script {
        Script::new(&GROUP_PROFILES[0], setup)
    }

    /// Disables a checker plug-in, or the `invariants` of `main`. Script files do not record this.
    #[must_use]
    pub fn without(mut self, checker: &'static str) -> Script {
        self.skipped.push(checker);
        self
    }

    pub(super) fn enables(&self, plugin: &PluginEntry) -> bool {
        (plugin.is_required || self.plugins.contains(&plugin.name))
            && !self.skipped.contains(&plugin.name)
    }

    /// The script of a playground link or saved run.
    #[must_use]
    pub fn of_run(run: &Run) -> Script {
        let mut script = Script::classic(run.setup.clone());
        script.load(run);
        script
    }

    pub(super) fn load(&mut self, run: &Run) {
        let (faults, healing) = run.actions.split_at(run.fault_phase_len());
        self.setup = run.setup.clone();
        self.actions = faults
            .iter()
            .map(|it| (it.at, Event::Machine(it.what.clone())))
            .collect();
        self.heal_at = healing.first().map_or(run.until, |it| it.at);
        self.heals = !healing.is_empty();
    }

    pub(super) fn to_run(&self) -> Run {
        let faults = self.actions.iter().filter_map(|(at, action)| match action {
            Event::Machine(what) => Some((*at, what.clone())),
            _ => None,
        });
        let actions = faults.chain(self.heals.then_some((self.heal_at, Action::StopFaults)));
        Run {
            setup: self.setup.clone(),
            actions: actions.map(|(at, what)| TimedAction { at, what }).collect(),
            until: self.heal_at,
            claim: None,
        }
    }

    fn parse_line(&mut self, line: &str) -> Result<(), String> {
        match first_word(line) {
            ("seed", seed) => {
                let seed = seed.parse().map_err(|_| format!("invalid seed `{seed}`"))?;
                self.setup = (self.profile.setup)(seed);
            }
            ("plugins", names) => {
                let known: Vec<&str> = self.profile.plugins.iter().map(|it| it.name).collect();
                for name in names.split_whitespace() {
                    let unknown = || format!("unknown plug-in `{name}`; use {}", known.join(", "));
                    self.plugins
                        .push(known.iter().find(|it| **it == name).ok_or_else(unknown)?);
                }
            }
            ("at", rest) => {
                let (time, action) = first_word(rest);
                self.advance(time)?;
                self.actions.push((self.heal_at, parse_action(action)?));
            }
            ("heal", time) => self.advance(time)?,
            ("expect", names) => self
                .expected
                .extend(names.split_whitespace().map(String::from)),
            (other, _) => {
                return Err(format!(
                    "expected seed, plugins, at, heal or expect, found `{other}`"
                ));
            }
        }
        Ok(())
    }

    fn advance(&mut self, time: &str) -> Result<(), String> {
        let earliest = (self.heal_at / 1_000).max(1);
        let millis = time
            .strip_suffix("ms")
            .and_then(|it| it.parse::<u64>().ok());
        let millis = millis.filter(|it| (earliest..=MAX_MILLIS).contains(it));
        let invalid =
            || format!("expected a time from {earliest}ms to {MAX_MILLIS}ms, found `{time}`");
        self.heal_at = millis.ok_or_else(invalid)? * 1_000;
        Ok(())
    }
}

fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    (word, rest.trim_start())
}

fn parse_action(text: &str) -> Result<Event, String> {
    let value = match first_word(text) {
        (name, "") => Ok(json!(name)),
        (name, value) => Value::from_str(value).map(|value| json!({ name: value })),
    };
    let action = value.and_then(serde_json::from_value);
    action.map_err(|why| format!("invalid action `{text}`: {why}"))
}

impl FromStr for Script {
    type Err = String;

    fn from_str(text: &str) -> Result<Script, String> {
        let lines = (1..).zip(text.lines().map(str::trim));
        let mut lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
        let Some(("profile", name)) = lines.next().map(|(_, line)| first_word(line)) else {
            return Err("a script must start with `profile NAME`".into());
        };
        let Some(profile) = Profile::named(name).filter(|it| it.is_cluster()) else {
            return Err(format!("`{name}` is not a cluster profile"));
        };
        let mut script = profile.script(0);
        script.plugins.clear();
        for (number, line) in lines {
            script
                .parse_line(line)
                .map_err(|why| format!("line {number}: {why}"))?;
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
        if !self.plugins.is_empty() {
            writeln!(out, "plugins {}", self.plugins.join(" "))?;
        }
        for (at, action) in &self.actions {
            // Either `"Name"` or `{"Name":value}`.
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
