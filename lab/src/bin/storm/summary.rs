//! The combined results of many seeds, and how they are printed.

use crate::options::Options;
use crate::smaller::{command, reproduction};
use raftwerk_lab::Report;
use raftwerk_sim::{Counts, FaultCounts, PANIC};

/// Most violations described in full; more are only counted.
pub const REPORTED: usize = 10;

/// What went wrong with one seed.
pub struct Failure {
    pub seed: u64,
    pub check: String,
    pub detail: String,
    pub event: u64,
}

impl Failure {
    pub fn without_event(seed: u64, check: &str, detail: String) -> Failure {
        Failure {
            seed,
            check: check.to_string(),
            detail,
            event: 0,
        }
    }
}

/// The results of all seeds.
#[derive(Default)]
pub struct Total {
    pub counts: Counts,
    /// Commits before healing: without any, a storm proves nothing.
    pub stormy: u64,
    pub time: u64,
    /// How often each class of faults struck.
    pub struck: FaultCounts,
    /// Operations checked for linearizability, and seeds whose check was cut off.
    pub operations: u64,
    pub gave_up: Vec<(u64, String)>,
    /// Seeds whose traces were judged, and the events in these traces.
    pub refined: u64,
    pub judged: u64,
    pub failures: Vec<Failure>,
}

impl Total {
    /// Adds the result of a seed: a report, or the message of a panic.
    pub fn add(&mut self, seed: u64, result: Result<Report, String>) {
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
            Err(detail) => Some(Failure::without_event(seed, PANIC, detail)),
        };
        self.failures.extend(failure);
    }

    fn count(&mut self, seed: u64, report: &Report) {
        let (sum, one) = (&mut self.counts, report.counts);
        sum.events += one.events;
        sum.elections += one.elections;
        sum.commits += one.commits;
        sum.answered += one.answered;
        sum.unknown += one.unknown;
        sum.snapshots += one.snapshots;
        sum.installs += one.installs;
        self.stormy += report.stormy.commits;
        self.time += report.time;
        self.struck.add(&report.struck);
        self.operations += report.judged.operations;
        self.refined += u64::from(report.judged.events > 0);
        self.judged += report.judged.events;
        let gave_up = report.judged.gave_up.clone();
        self.gave_up.extend(gave_up.map(|why| (seed, why)));
    }

    /// One line for each problem and each undecided seed; none if all is well.
    pub fn report(&mut self, options: &Options) -> Vec<String> {
        let mut lines = self.findings(options);
        lines.extend(self.open());
        lines
    }

    /// The violations, each with its details and how to reproduce it.
    fn findings(&mut self, options: &Options) -> Vec<String> {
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
            lines.push(format!("  reproduce: {}", command(&options.words(*seed))));
            let shrinks = options.shrink || (number == 0 && !options.no_shrink);
            lines.extend(reproduction(options, *seed, check, shrinks));
        }
        if self.failures.len() > REPORTED {
            lines.push(format!("and {} more", self.failures.len() - REPORTED));
        }
        // One step is the way to play little but the storms of hand-overs.
        let is_left_out = options.steps == 1 && options.hand_overs > 0;
        if self.failures.is_empty() && self.stormy == 0 && !is_left_out {
            let message = "no run committed anything before healing; use more steps";
            lines.push(message.to_string());
        }
        lines
    }

    /// The undecided seeds. They are neither violations nor proof of the opposite, so they count as
    /// failures.
    fn open(&mut self) -> Vec<String> {
        self.gave_up.sort();
        let line = |(seed, why): &(u64, String)| {
            format!("seed {seed} was not judged: the search for an order was cut off at {why}")
        };
        let mut lines: Vec<String> = self.gave_up.iter().take(REPORTED).map(line).collect();
        if self.gave_up.len() > REPORTED {
            let more = self.gave_up.len() - REPORTED;
            lines.push(format!("and {more} more were not judged"));
        }
        lines
    }

    /// The numbers, as one line of JSON or of text.
    pub fn sum(&self, options: &Options, seconds: f64) -> String {
        let rate = (self.counts.events as f64 / seconds.max(1e-9)) as u64;
        let threads = options.threads.min(options.seeds);
        if options.json {
            return self.json(options.seeds, threads, rate, seconds).to_string();
        }
        let counts = self.counts;
        format!(
            "{} seeds, {} events, {} violations; {} elections, {} commits, {} answers, {} unknown; \
             an order of {} operations ({} searches cut off), {} trace events of {} seeds judged; \
             {} simulated seconds in {seconds:.1} s: {rate} events per second on {threads} threads\n\
             faults: {}",
            options.seeds,
            counts.events,
            self.failures.len(),
            counts.elections,
            counts.commits,
            counts.answered,
            counts.unknown,
            self.operations,
            self.gave_up.len(),
            self.judged,
            self.refined,
            self.time / 1_000_000,
            self.faults(),
        )
    }

    /// How often each class of faults struck.
    fn faults(&self) -> String {
        let line = |(name, count): (&str, u64)| format!("{name} {count}");
        let each: Vec<String> = self.struck.each().map(line).collect();
        each.join(", ")
    }

    fn json(&self, seeds: u64, threads: u64, rate: u64, seconds: f64) -> serde_json::Value {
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
            "trace_events_judged": self.judged,
            "faults": self.struck.each().collect::<std::collections::BTreeMap<_, _>>(),
            "simulated_seconds": self.time / 1_000_000,
            "seconds": seconds,
            "failures": failures,
        })
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use raftwerk_lab::Judgement;
    use raftwerk_sim::Violation;

    /// Options that shrink nothing.
    pub fn options() -> Options {
        clap::Parser::parse_from(["storm", "--steps", "1", "--no-shrink"])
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
        let lines = total.report(&options());
        // The details, how to reproduce it, and a link.
        assert_eq!(lines.len(), 3 * REPORTED + 1);
        assert_eq!(lines.last().map(String::as_str), Some("and 3 more"));
    }

    #[test]
    fn a_search_that_was_cut_off_is_no_violation_and_not_well() {
        let mut total = Total::default();
        let judged = Judgement {
            operations: 9,
            gave_up: Some("key k1, after 7 states".to_string()),
            ..Judgement::default()
        };
        let mut report = Report {
            judged,
            ..Report::default()
        };
        report.stormy.commits = 1;
        total.add(4, Ok(report.clone()));
        assert_eq!(total.findings(&options()), Vec::<String>::new());
        let message =
            "was not judged: the search for an order was cut off at key k1, after 7 states";
        assert_eq!(total.report(&options()), [format!("seed 4 {message}")]);
        let object = total.json(1, 1, 1, 1.0);
        assert_eq!(
            (&object["searches_cut_off"], &object["violations"]),
            (&1.into(), &0.into())
        );
        (5..16).for_each(|seed| total.add(seed, Ok(report.clone())));
        let lines = total.report(&options());
        assert_eq!(lines.last().unwrap(), "and 2 more were not judged");
    }
}
