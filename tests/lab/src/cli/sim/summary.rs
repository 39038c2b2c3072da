//! The combined results of many seeds, and how they are printed.

use super::options::{Batch, Options};
use super::report;
use crate::profiles::Profile;
use crate::runner::{Counters, Outcome, check_title};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The maximum number of failures to describe. The rest are only counted.
pub const MAX_REPORTED: usize = 10;

/// The results of all seeds.
#[derive(Default)]
pub struct Totals {
    pub seeds: u64,
    pub threads: u64,
    pub seconds: f64,
    pub counters: Counters,
    pub violations: usize,
    pub inconclusive: usize,
    /// The first runs that did not pass: violations by seed, then inconclusive runs.
    pub failures: Vec<Outcome>,
}

impl Totals {
    pub fn add(&mut self, outcome: Outcome) {
        self.seeds += 1;
        self.counters.merge(&outcome.counters);
        match (&outcome.violation, &outcome.inconclusive) {
            (Some(_), _) => self.violations += 1,
            (_, Some(_)) => self.inconclusive += 1,
            _ => return,
        }
        self.failures.push(outcome);
        self.failures
            .sort_by_key(|outcome| (outcome.violation.is_none(), outcome.script.setup.seed));
        self.failures.truncate(MAX_REPORTED);
    }

    /// Describes violations and inconclusive seeds. Empty if every seed passed.
    pub fn report(&self, options: &Options, profile: &Profile) -> Vec<String> {
        let mut lines = Vec::new();
        for (number, outcome) in self.failures.iter().enumerate() {
            let seed = outcome.script.setup.seed;
            if let Some(violation) = &outcome.violation {
                lines.push(format!(
                    "seed {seed}, event {}: {}: {}",
                    violation.event,
                    check_title(violation.check),
                    violation.detail
                ));
                lines.push(format!(
                    "  reproduce: {}",
                    options.replay_command(profile, seed)
                ));
                let shrinks = options.shrink || (number == 0 && !options.no_shrink);
                lines.extend(report::failure(options, outcome, shrinks));
            } else if let Some(reason) = &outcome.inconclusive {
                lines.push(format!("seed {seed} is inconclusive: {reason}"));
            }
        }
        if let more @ 1.. = self.violations + self.inconclusive - self.failures.len() {
            lines.push(format!("and {more} more"));
        }
        // A single-group profile that commits nothing has tested nothing, so report that too. The
        // exception is `--migrations N --steps 1`, which is how users run the `migrations` profile
        // and cut short the default single-group profile.
        let may_commit_nothing = self.seeds == 0 || (options.steps == 1 && options.migrations > 0);
        let is_too_short =
            !profile.is_cluster() && self.counters.get("run.commits_before_healing") == 0;
        if lines.is_empty() && is_too_short && !may_commit_nothing {
            lines.push("no run committed anything before healing; use more steps".into());
        }
        lines
    }

    /// A one-line progress report.
    pub fn progress(&self, batch: &Batch) -> String {
        let name = batch.profile.name;
        let seeds = self.seeds;
        let failed = self.violations;
        // Only one seed in `one_in` runs, so each finished seed stands for that many.
        let by_seeds = seeds as f64 * batch.one_in as f64 / batch.seeds as f64;
        let by_time = batch
            .duration
            .map_or(0.0, |limit| self.seconds / limit.as_secs_f64());
        let percent = 100.0 * by_seeds.max(by_time).min(1.0);
        let seconds = self.seconds;
        format!("{name}: {percent:.0}%, {seeds} seeds in {seconds:.0} s, {failed} failed")
    }

    pub fn summary(&self, batch: &Batch) -> String {
        let headline = format!(
            "{}: {} seeds from {}, {} violations; {:.1} s on {} threads, {} events per second",
            batch.profile.name,
            self.seeds,
            batch.first,
            self.violations,
            self.seconds,
            self.threads,
            self.rate(),
        );
        coverage(&self.counters).fold(headline, |text, line| text + "\n" + &line)
    }

    fn rate(&self) -> u64 {
        (self.counters.get("run.events") as f64 / self.seconds.max(1e-9)) as u64
    }

    /// The summary as JSON. The field names must not change.
    pub fn json(&self) -> Value {
        let failures = self.failures.iter().filter_map(|outcome| {
            let seed = outcome.script.setup.seed;
            let violation = outcome.violation.as_ref()?;
            Some(json!({ "seed": seed, "check": violation.check, "detail": violation.detail, "event": violation.event }))
        });
        // Coverage counters are named `area.name`. A name without a dot counts a kind of fault.
        let (counters, faults): (BTreeMap<_, _>, _) = self
            .counters
            .iter()
            .partition(|(name, _)| name.contains('.'));
        let count = |name| self.counters.get(name);
        let threads = self.threads.max(1);
        json!({
            "seeds": self.seeds,
            "steps": count("run.events"),
            "violations": self.violations,
            "steps_per_second": self.rate(),
            "steps_per_second_per_thread": self.rate() / threads,
            "threads": threads,
            "elections": count("raft.elections"),
            "commits": count("raft.commits"),
            "acknowledged": count("clients.responses"),
            "unknown": count("clients.unknown_outcomes"),
            "snapshots": count("snapshots.taken"),
            "installs": count("snapshots.installed"),
            "operations_ordered": count("linearizability.operations"),
            "searches_cut_off": self.inconclusive,
            "seeds_refined": count("trace.seeds"),
            "trace_events_judged": count("trace.events"),
            "faults": faults,
            "counters": counters,
            "simulated_seconds": count("run.microseconds") / 1_000_000,
            "seconds": self.seconds,
            "failures": Vec::from_iter(failures.take(MAX_REPORTED)),
        })
    }
}

/// Formats the counters, with one line per prefix.
pub fn coverage(counters: &Counters) -> impl Iterator<Item = String> {
    let mut areas: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    // A name without a dot counts a kind of fault. Omit the faults that this profile never
    // injected.
    for (name, count) in counters
        .iter()
        .filter(|(name, count)| *count > 0 || name.contains('.'))
    {
        let (area, name) = name.split_once('.').unwrap_or(("faults", name));
        areas
            .entry(area)
            .or_default()
            .push(format!("{name} {count}"));
    }
    areas
        .into_iter()
        .map(|(area, counts)| format!("  {area}: {}", counts.join(", ")))
}
