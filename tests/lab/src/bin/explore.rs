//! The model checker's command line.
//!
//! `explore [--scope NAME] [--states N] [--json]` searches all scopes, or the named ones. On a violation it
//! prints the shortest path, with each node's actions and their reasons, and exits with status 1. It also
//! exits with status 1 if a scope exceeds the default state limit, but not if it exceeds an explicit
//! `--states` limit. With `--json` the last line is a JSON object.

use anyhow::{Error, Result, bail};
use clap::error::ErrorKind;
use clap::{CommandFactory, Parser, value_parser};
use parking_lot::Mutex;
use raftwerk_lab::explore::{
    Order, Progress, Report, Scope, Validation, broken_scopes, explore, scopes,
};
use serde_json::{Value, json};
use std::io::{IsTerminal, Write};
use std::num::NonZeroUsize;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// The default state limit per scope; see `--states`.
const MAX_STATES: usize = 10_000_000;

/// Time between two progress updates on a terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// Model-checks the Raft core by exploring every schedule of a small cluster.
#[derive(Parser)]
#[command(name = "explore", args_override_self = true)]
struct Options {
    /// Search this scope; may be repeated [default: all]
    #[arg(long = "scope", value_name = "NAME")]
    names: Vec<String>,
    /// Maximum number of worlds per scope. A world takes about 70 bytes, and each path to it another 50;
    /// paths are not limited. Without this option, a scope with more than 10000000 worlds is a failure
    #[arg(long, value_name = "N")]
    states: Option<NonZeroUsize>,
    /// How often messages may arrive out of order, in scopes that deliver them in order [default:
    /// the scope's]
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..16))]
    delays: Option<u8>,
    /// How many scopes to search at once
    #[arg(long, value_name = "N", default_value_t = std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN))]
    threads: NonZeroUsize,
    /// Validate every path against the reference machine, even in the large scopes that validate
    /// each step only once by default (election, hints, lease, lease-late)
    #[arg(long)]
    ways: bool,
    /// Search the scopes with a faulty host or network; exit with status 1 unless each has a
    /// violation
    #[arg(long)]
    broken: bool,
    /// List the scopes with their purpose
    #[arg(long)]
    list: bool,
    /// End with one line of JSON
    #[arg(long)]
    json: bool,
}

/// The result of one scope's search, or the panic that ended it.
struct SearchRun {
    scope: &'static str,
    result: Result<Report>,
    seconds: f64,
}

impl Options {
    /// The scopes to search, with the command-line overrides applied.
    fn scopes(&self) -> Result<Vec<Scope>> {
        let mut selected = if self.broken {
            broken_scopes()
        } else {
            scopes()
        };
        let is_known = |name: &String| selected.iter().any(|scope| scope.name == name);
        if let Some(unknown) = self.names.iter().find(|name| !is_known(name)) {
            bail!("unknown scope {unknown}; --list names them");
        }
        if !self.names.is_empty() {
            selected.retain(|scope| self.names.iter().any(|name| name == scope.name));
        }
        for scope in &mut selected {
            if self.ways && scope.validation == Validation::Steps {
                scope.validation = Validation::Paths;
            }
            if let Some(delays) = self.delays
                && scope.order == Order::Fifo
            {
                scope.budgets.delays = delays;
            }
        }
        Ok(selected)
    }

    /// The state limit per scope.
    fn max_states(&self) -> usize {
        self.states.map_or(MAX_STATES, usize::from)
    }

    /// Returns why a finished search fails, or `None` if it passes. A correct scope must have no
    /// violation, and a faulty scope must have one. Some node must have become leader, or the
    /// search was vacuous. The search must also be complete, unless the caller limited it.
    fn failure_reason(&self, report: &Report) -> Option<String> {
        match &report.violation {
            Some(violation) => (!self.broken).then(|| violation.finding.check.to_string()),
            None if self.broken => Some("the violation was not found".to_string()),
            None if report.reached.leaders == 0 => {
                Some("no node became leader; search more states".to_string())
            }
            None if report.complete || self.states.is_some() => None,
            None => Some(format!(
                "not searched to its end: stopped at {} states; make it smaller, or ask for \
                 more with --states",
                self.max_states()
            )),
        }
    }
}

fn main() -> ExitCode {
    let options = Options::parse();
    let scopes = options.scopes().unwrap_or_else(|err| {
        Options::command()
            .error(ErrorKind::InvalidValue, err)
            .exit()
    });
    if options.list {
        for scope in &scopes {
            println!("{:22} {}", scope.name, scope.about);
        }
        return ExitCode::SUCCESS;
    }
    // A panic of the core is reported as a finding; the hook would print it a second time.
    std::panic::set_hook(Box::new(|_| {}));
    let started = Instant::now();
    let runs = search_all(&options, &scopes);
    let has_passed = |run: &&SearchRun| {
        let report = run.result.as_ref();
        report.is_ok_and(|report| options.failure_reason(report).is_none())
    };
    let passed = runs.iter().filter(has_passed).count();
    print_results(&options, &runs, started.elapsed().as_secs_f64());
    if passed == runs.len() {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(1)
    }
}

/// Searches the scopes in parallel, printing each result as it arrives. Returns them in the order
/// of `scopes`.
fn search_all(options: &Options, scopes: &[Scope]) -> Vec<SearchRun> {
    let next = AtomicUsize::new(0);
    let done = Mutex::new(Vec::new());
    std::thread::scope(|threads| {
        for _ in 0..options.threads.get().min(scopes.len()) {
            threads.spawn(|| {
                while let Some(scope) = scopes.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let run = search(scope, options.max_states());
                    println!("{}", result_line(&run));
                    let mut done = done.lock();
                    done.push(run);
                }
            });
        }
    });
    let mut done = done.into_inner();
    let position = |run: &SearchRun| {
        let is_same_scope = |scope: &Scope| scope.name == run.scope;
        scopes.iter().position(is_same_scope)
    };
    done.sort_by_key(position);
    done
}

/// Searches one scope, and shows its progress on a terminal.
fn search(scope: &Scope, states: usize) -> SearchRun {
    let started = Instant::now();
    let terminal = std::io::stderr().is_terminal();
    let mut last_shown = started;
    let mut on_progress = |progress: Progress| {
        if terminal && last_shown.elapsed() > PROGRESS_INTERVAL {
            last_shown = Instant::now();
            eprint!(
                "\r\x1b[K{}: {} states, depth {}, {} queued ",
                scope.name, progress.states, progress.depth, progress.waiting
            );
            let _ = std::io::stderr().flush();
        }
        true
    };
    let result = catch_unwind(AssertUnwindSafe(|| {
        explore(scope, states, &mut on_progress)
    }));
    if terminal {
        eprint!("\r\x1b[K");
    }
    SearchRun {
        scope: scope.name,
        result: result.map_err(|panic| match panic.downcast::<String>() {
            Ok(text) => Error::msg(*text),
            Err(panic) => Error::msg(*panic.downcast_ref::<&str>().unwrap_or(&"a panic")),
        }),
        seconds: started.elapsed().as_secs_f64(),
    }
}

/// Formats a scope's result as one line.
fn result_line(run: &SearchRun) -> String {
    let scope = run.scope;
    let seconds = run.seconds;
    let report = match &run.result {
        Ok(report) => report,
        Err(panic) => return format!("{scope}: the search failed: {panic}"),
    };
    let coverage = match (report.complete, report.delays) {
        _ if report.violation.is_some() => "VIOLATION".to_string(),
        (true, None) => "exhausted".to_string(),
        (true, Some(delays)) => {
            format!("not exhausted: every schedule with up to {delays} messages out of order")
        }
        (false, _) => "not exhausted: the search is incomplete".to_string(),
    };
    let validation = match report.validation {
        Validation::Paths => format!("{} paths", report.validated.paths_visited),
        Validation::Steps => "each step once".to_string(),
        Validation::Nothing => "no step".to_string(),
    };
    format!(
        "{scope}: {} states, {} steps, depth {}, {seconds:.1} s, {coverage}; checked: {validation}, {} \
         walks, {} events",
        report.states, report.steps, report.depth, report.validated.walks, report.validated.events
    )
}

/// Prints the violations, and then the totals.
fn print_results(options: &Options, runs: &[SearchRun], seconds: f64) {
    let mut states = 0;
    let mut validated = 0;
    let mut violations = 0;
    for run in runs {
        let Ok(report) = &run.result else {
            violations += 1;
            continue;
        };
        states += report.states;
        validated += report.validated.events;
        if let Some(violation) = &report.violation {
            violations += 1;
            println!("\n{}: {violation}", report.scope);
        } else if let Some(reason) = options.failure_reason(report) {
            println!("{}: {reason}", report.scope);
        } else if !report.complete {
            let max_states = options.max_states();
            println!(
                "{}: incomplete: stopped at the requested limit of {max_states} states",
                report.scope
            );
        }
    }
    if options.json {
        let list: Vec<Value> = runs.iter().map(run_json).collect();
        let line = json!({
            "scopes": list,
            "states": states,
            "judged": validated,
            "violations": violations,
            "seconds": seconds,
        });
        println!("{line}");
    } else {
        let scopes = runs.len();
        println!(
            "{scopes} scopes, {states} states, {validated} events checked, {violations} violations in \
             {seconds:.1} s"
        );
    }
}

/// Converts a scope's result to JSON. The field names must not change.
fn run_json(run: &SearchRun) -> Value {
    let report = match &run.result {
        Ok(report) => report,
        Err(panic) => return json!({ "name": run.scope, "panic": panic.to_string() }),
    };
    let violation = report.violation.as_ref().map(|violation| {
        let steps = violation.path.iter().map(|step| step.action.as_str());
        json!({
            "check": violation.finding.check,
            "detail": violation.finding.detail,
            "rejected": violation.rejected,
            "path": steps.collect::<Vec<_>>(),
        })
    });
    let [nodes, messages, node_steps] = report.parts;
    // `judged` holds the totals of trace validation, which checks the search's steps against a
    // model of the paper's Figure 2. A "way" is a path to a state, `machines` counts the distinct
    // states of that model, and `walks` the random walks that were validated.
    json!({
        "name": report.scope,
        "states": report.states,
        "steps": report.steps,
        "depth": report.depth,
        "seconds": run.seconds,
        "exhausted": report.exhausted(),
        "complete": report.complete,
        "delays": report.delays,
        "symmetries": report.symmetries,
        "node_states": nodes,
        "messages": messages,
        "node_steps": node_steps,
        "leaders": report.reached.leaders,
        "committed": report.reached.committed,
        "ended": report.reached.ended,
        "judged": {
            "every": match report.validation {
                Validation::Paths => Some("way"),
                Validation::Steps => Some("step"),
                Validation::Nothing => None,
            },
            "ways": report.validated.paths_visited,
            "machines": report.validated.machines,
            "walks": report.validated.walks,
            "steps": report.validated.steps,
            "events": report.validated.events,
        },
        "violation": violation,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(args: &[&str]) -> Options {
        Options::parse_from([&["explore"][..], args].concat())
    }

    fn report(name: &str, limit: usize) -> Report {
        let all_scopes = scopes().into_iter().chain(broken_scopes());
        let scope = all_scopes.into_iter().find(|scope| scope.name == name);
        explore(&scope.expect("unknown scope"), limit, &mut |_| true)
    }

    #[test]
    fn incomplete_search_fails_unless_limit_is_explicit() {
        let truncated = report("votes", 1_000);
        assert!(!truncated.complete && truncated.violation.is_none());
        let reason = options(&[])
            .failure_reason(&truncated)
            .expect("the search must fail");
        assert!(reason.starts_with("not searched to its end: stopped at 10000000 states"));
        assert_eq!(
            options(&["--states", "1000"]).failure_reason(&truncated),
            None
        );
        let exhaustive = report("lost-disk", 100_000);
        assert!(exhaustive.complete);
        assert_eq!(options(&[]).failure_reason(&exhaustive), None);
    }

    #[test]
    fn only_faulty_scopes_expect_a_violation() {
        let found = report("promises-early", 1_000);
        assert_eq!(options(&["--broken"]).failure_reason(&found), None);
        let reason = options(&[]).failure_reason(&found);
        assert_eq!(reason.as_deref(), Some("PromisesAreDurable"));
        let missed =
            options(&["--broken", "--states", "10"]).failure_reason(&report("forgets-vote", 10));
        assert_eq!(missed.as_deref(), Some("the violation was not found"));
    }

    #[test]
    fn help_names_scopes_with_step_validation() {
        let all_scopes = scopes().into_iter();
        let step_validated = all_scopes.filter(|scope| scope.validation == Validation::Steps);
        let names: Vec<&str> = step_validated.map(|scope| scope.name).collect();
        let help = Options::command().render_help().to_string();
        assert!(help.contains(&format!("({})", names.join(", "))));
        assert!(help.contains(&format!("more than {MAX_STATES} worlds")));
    }
}
