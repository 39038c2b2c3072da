//! The combined results of many seeds, and how they are printed.

use crate::options::{Batch, Options};
use crate::{links, scripts};
use raftwerk_lab::Report;
use raftwerk_lab::profiles::Profile;
use raftwerk_lab::runner::Counters;
use raftwerk_sim::{Counts, FaultCounts, PANIC};
use std::collections::BTreeMap;

/// Most violations described in full; more are only counted.
pub const REPORTED: usize = 10;

/// What went wrong with one seed.
pub struct Failure {
    pub seed: u64,
    pub check: String,
    pub detail: String,
    pub event: u64,
}

/// The results of all seeds.
#[derive(Default)]
pub struct Total {
    pub seeds: u64,
    pub threads: u64,
    pub seconds: f64,
    pub counters: Counters,
    pub counts: Counts,
    /// Commits before healing. Without any, the runs prove nothing.
    pub before_healing: u64,
    pub time: u64,
    /// Injected faults by class.
    pub struck: FaultCounts,
    /// Operations checked for linearizability, and seeds whose check was cut off.
    pub operations: u64,
    pub gave_up: Vec<(u64, String)>,
    /// Seeds whose traces were validated, and the events in those traces.
    pub refined: u64,
    pub checked: u64,
    pub failures: Vec<Failure>,
}

impl Total {
    /// Adds a seed's report or panic message. Returns whether the seed failed.
    pub fn add(&mut self, seed: u64, result: Result<Report, String>) -> bool {
        self.seeds += 1;
        let failure = match result {
            Ok(report) => {
                self.count(seed, &report);
                report.violation.map(|violation| Failure {
                    seed,
                    check: violation.check.to_string(),
                    detail: violation.detail,
                    event: violation.event,
                })
            }
            Err(detail) => Some(Failure {
                seed,
                check: PANIC.into(),
                detail,
                event: 0,
            }),
        };
        let has_failed = failure.is_some();
        self.failures.extend(failure);
        has_failed
    }

    fn count(&mut self, seed: u64, report: &Report) {
        add_counts(&mut self.counts, report.counts);
        self.before_healing += report.before_healing.commits;
        self.counters.merge(&report.counters);
        self.time += report.time;
        self.struck.add(&report.struck);
        self.operations += report.checked.operations;
        self.refined += u64::from(report.checked.events > 0);
        self.checked += report.checked.events;
        let gave_up = report.checked.gave_up.clone();
        self.gave_up.extend(gave_up.map(|why| (seed, why)));
    }

    /// Describes violations and inconclusive seeds. Empty if every seed passed.
    pub fn report(&mut self, options: &Options, profile: Profile) -> Vec<String> {
        let mut lines = self.findings(options, profile);
        lines.extend(self.inconclusive());
        lines
    }

    /// The violations, each with its details and how to reproduce it.
    fn findings(&mut self, options: &Options, profile: Profile) -> Vec<String> {
        self.failures.sort_by_key(|failure| failure.seed);
        let mut lines = Vec::new();
        for (number, failure) in self.failures.iter().take(REPORTED).enumerate() {
            let Failure {
                seed,
                check,
                detail,
                event,
            } = failure;
            lines.push(format!("seed {seed}, event {event}: {check}: {detail}"));
            lines.push(format!(
                "  reproduce: {}",
                options.replay_command(profile, *seed)
            ));
            let shrinks = options.shrink || (number == 0 && !options.no_shrink);
            lines.extend(match profile {
                Profile::Group(it) => links::reproduction(options, it, *seed, check, shrinks),
                Profile::Cluster(it) => scripts::report_failure(options, it.run(*seed), shrinks),
            });
        }
        if self.failures.len() > REPORTED {
            lines.push(format!("and {} more", self.failures.len() - REPORTED));
        }
        // `--steps 1 --migrations 1` is a way to skip the classic profile.
        let is_skipped = self.seeds == 0 || (options.steps == 1 && options.migrations > 0);
        if self.failures.is_empty() && self.before_healing == 0 && !is_skipped {
            let message = "no run committed anything before healing; use more steps";
            lines.push(message.to_string());
        }
        lines
    }

    /// The undecided seeds. They are neither violations nor proof of the opposite, so they count as
    /// failures.
    fn inconclusive(&mut self) -> Vec<String> {
        self.gave_up.sort();
        let line = |(seed, why): &(u64, String)| {
            format!("seed {seed} is inconclusive: the linearizability check stopped at {why}")
        };
        let mut lines: Vec<String> = self.gave_up.iter().take(REPORTED).map(line).collect();
        if self.gave_up.len() > REPORTED {
            let more = self.gave_up.len() - REPORTED;
            lines.push(format!("and {more} more are inconclusive"));
        }
        lines
    }

    pub fn progress(&self, batch: &Batch) -> String {
        let (name, seeds, failed) = (batch.profile.name(), self.seeds, self.failures.len());
        let by_seeds = seeds as f64 * batch.one_in as f64 / batch.seeds as f64;
        let by_time = batch
            .duration
            .map_or(0.0, |it| self.seconds / it.as_secs_f64());
        let (percent, seconds) = (100.0 * by_seeds.max(by_time).min(1.0), self.seconds);
        format!("{name}: {percent:.0}%, {seeds} seeds in {seconds:.0} s, {failed} failed")
    }

    pub fn summary(&self, batch: &Batch) -> String {
        let Counts {
            events,
            elections,
            commits,
            answered,
            unknown,
            ..
        } = self.counts;
        let mut lines = vec![
            format!(
                "{}: {} seeds from {}, {} violations; {} simulated seconds in {:.1} s on {} threads",
                batch.profile.name(),
                self.seeds,
                batch.first,
                self.failures.len(),
                self.time / 1_000_000,
                self.seconds,
                self.threads,
            ),
            format!(
                "  {events} events ({} per second), {elections} elections, {commits} commits, \
                 {answered} responses, {unknown} unknown outcomes",
                self.rate()
            ),
        ];
        if let Profile::Group(_) = batch.profile {
            lines.push(format!(
                "  checked: {} operations for linearizability ({} inconclusive), {} trace events of {} seeds",
                self.operations, self.gave_up.len(), self.checked, self.refined,
            ));
            let faults = self.struck.each().map(|(name, n)| format!("{name} {n}"));
            lines.push(format!("  faults: {}", Vec::from_iter(faults).join(", ")));
        }
        lines.extend(coverage(&self.counters));
        lines.join("\n")
    }

    fn rate(&self) -> u64 {
        (self.counts.events as f64 / self.seconds.max(1e-9)) as u64
    }

    pub fn json(&self) -> serde_json::Value {
        let (seeds, threads, rate, seconds) =
            (self.seeds, self.threads.max(1), self.rate(), self.seconds);
        let failure = |failure: &Failure| {
            serde_json::json!({
                "seed": failure.seed,
                "check": failure.check,
                "detail": failure.detail,
                "event": failure.event,
            })
        };
        let failures: Vec<_> = self.failures.iter().take(REPORTED).map(failure).collect();
        let counts = self.counts;
        serde_json::json!({
            "seeds": seeds,
            "steps": counts.events,
            "violations": self.failures.len(),
            "steps_per_second": rate,
            "steps_per_second_per_thread": rate / threads,
            "threads": threads,
            "elections": counts.elections,
            "commits": counts.commits,
            "acknowledged": counts.answered,
            "unknown": counts.unknown,
            "snapshots": counts.snapshots,
            "installs": counts.installs,
            "operations_ordered": self.operations,
            "searches_cut_off": self.gave_up.len(),
            "seeds_refined": self.refined,
            "trace_events_judged": self.checked,
            "faults": self.struck.each().collect::<BTreeMap<_, _>>(),
            "counters": self.counters.iter().collect::<BTreeMap<_, _>>(),
            "simulated_seconds": self.time / 1_000_000,
            "seconds": seconds,
            "failures": failures,
        })
    }
}

pub fn add_counts(sum: &mut Counts, one: Counts) {
    sum.events += one.events;
    sum.elections += one.elections;
    sum.commits += one.commits;
    sum.answered += one.answered;
    sum.unknown += one.unknown;
    sum.snapshots += one.snapshots;
    sum.installs += one.installs;
}

/// Formats the counters, with one line per prefix.
pub fn coverage(counters: &Counters) -> impl Iterator<Item = String> {
    let mut areas: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (name, count) in counters.iter() {
        let (area, name) = name.split_once('.').unwrap_or(("other", name));
        areas
            .entry(area)
            .or_default()
            .push(format!("{name} {count}"));
    }
    areas
        .into_iter()
        .map(|(area, counts)| format!("  {area}: {}", counts.join(", ")))
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use raftwerk_lab::Checked;
    use raftwerk_sim::Violation;

    /// Options that shrink nothing.
    pub fn options() -> Options {
        clap::Parser::parse_from(["storm", "--steps", "1", "--no-shrink"])
    }

    pub fn classic() -> Profile {
        Profile::named("classic").unwrap()
    }

    fn failing() -> Report {
        Report {
            violation: Some(Violation {
                check: "Log matching",
                detail: "seen".to_string(),
                event: 77,
            }),
            ..Report::default()
        }
    }

    #[test]
    fn many_findings_are_counted() {
        let mut total = Total::default();
        for seed in 0..13 {
            total.add(seed, Ok(failing()));
        }
        let lines = total.report(&options(), classic());
        // The details, how to reproduce it, and a link.
        assert_eq!(lines.len(), 3 * REPORTED + 1);
        assert_eq!(lines.last().map(String::as_str), Some("and 3 more"));
    }

    #[test]
    fn a_search_that_was_cut_off_is_no_violation_and_not_well() {
        let mut total = Total::default();
        let checked = Checked {
            operations: 9,
            gave_up: Some("key k1, after 7 states".to_string()),
            ..Checked::default()
        };
        let mut report = Report {
            checked,
            ..Report::default()
        };
        report.before_healing.commits = 1;
        total.add(4, Ok(report.clone()));
        assert_eq!(total.findings(&options(), classic()), Vec::<String>::new());
        let message =
            "is inconclusive: the linearizability check stopped at key k1, after 7 states";
        assert_eq!(
            total.report(&options(), classic()),
            [format!("seed 4 {message}")]
        );
        let object = total.json();
        assert_eq!(
            (&object["searches_cut_off"], &object["violations"]),
            (&1.into(), &0.into())
        );
        (5..16).for_each(|seed| _ = total.add(seed, Ok(report.clone())));
        let lines = total.report(&options(), classic());
        assert_eq!(lines.last().unwrap(), "and 2 more are inconclusive");
    }
}
