//! The `mutation` command. It exits with status 1 if a mutant is not caught as `tests/lab/mutants.txt`
//! specifies.

mod checkers;
mod control;
mod search;

use crate::mutation::{Lesson, Mutant, lessons, manifest, page};
use crate::profiles::{GROUP_PROFILES, Profile};
use crate::runner::check_title;
use anyhow::anyhow;
use clap::{Args, Parser, value_parser};
use parking_lot::Mutex;
use raftwerk_sim::{URL_FRAGMENT, statements};
use search::Outcome;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{IsTerminal, Write};
use std::num::NonZeroUsize;
use std::panic::catch_unwind;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};

/// How many seeds of each profile `--check` runs without a mutant.
const CONTROL_SEEDS: u64 = 60;
const SHRINK_ATTEMPTS: u64 = 500;
const PLAYGROUND: &str = "http://127.0.0.1:7878/?mode=playground";

/// Injects the mutants one at a time, and reports the check that catches each.
#[derive(Clone, Parser)]
#[command(name = "mutation", args_override_self = true)]
struct Options {
    /// Maximum number of seeds per mutant
    #[arg(long, value_name = "N", default_value_t = 500, value_parser = value_parser!(u64).range(1..))]
    max_seeds: u64,
    /// Run only this mutant, and print its diff and a link to the failure
    #[arg(long, value_name = "NAME", value_parser = mutant_name)]
    only: Option<String>,
    /// Run only the mutants of this profile
    #[arg(long, value_name = "NAME", value_parser = profile_name, conflicts_with_all = ["only", "control"])]
    profile: Option<String>,
    /// Events in the fault phase; a cluster profile scales its length proportionally
    #[arg(long, value_name = "N", default_value_t = 20_000, value_parser = value_parser!(u64).range(1..))]
    steps: u64,
    /// Number of mutants to run in parallel
    #[arg(long, value_name = "N", default_value_t = std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN))]
    threads: NonZeroUsize,
    /// End with one line of JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    mode: Mode,
}

/// By default, the command finds the lowest failing seed of each mutant.
#[derive(Clone, Copy, Args)]
#[group(multiple = false)]
struct Mode {
    /// Search for all results again, and write tests/lab/mutants.txt and tests/lab/MUTATION.md (slow)
    #[arg(long)]
    write: bool,
    /// Replace stale seeds in tests/lab/mutants.txt, and write tests/lab/MUTATION.md
    #[arg(long)]
    update: bool,
    /// Verify tests/lab/mutants.txt and tests/lab/MUTATION.md, and run the single-group profiles without a mutant
    #[arg(long)]
    check: bool,
    /// Run --max-seeds seeds of every single-group profile without a mutant
    #[arg(long)]
    control: bool,
    /// Report what each checker catches alone
    #[arg(long)]
    checkers: bool,
    /// List the unit test of each core mutant
    #[arg(long)]
    tests: bool,
}

impl Options {
    fn selects(&self, mutant: &Mutant) -> bool {
        self.only.as_ref().is_none_or(|name| name == mutant.name)
            && self
                .profile
                .as_ref()
                .is_none_or(|name| name == mutant.profile)
    }

    fn selected(&self) -> Vec<Mutant> {
        manifest::rows()
            .iter()
            .filter(|mutant| self.selects(mutant))
            .copied()
            .collect()
    }
}

fn mutant_name(name: &str) -> Result<String, &'static str> {
    Mutant::named(name)
        .map(|mutant| mutant.name.into())
        .ok_or("no such mutant; see tests/lab/mutants.txt")
}

fn profile_name(name: &str) -> Result<String, &'static str> {
    Profile::named(name)
        .filter(|profile| {
            manifest::rows()
                .iter()
                .any(|row| row.profile == profile.name)
        })
        .map(|profile| profile.name.into())
        .ok_or("no mutant has this profile; see tests/lab/mutants.txt")
}

/// Converts a check's title, as the manifest has it, to the name that JSON output uses.
fn check_name(title: &str) -> &str {
    let found = statements().find(|(name, _)| check_title(name) == title);
    found.map_or(title, |(name, _)| name)
}

/// Runs the command with the process's arguments.
pub fn main() -> ExitCode {
    if let Err(err) = manifest::load() {
        eprintln!("{}: {err}", manifest::PATH);
        return ExitCode::from(2);
    }
    let options = Options::parse();
    if options.mode.tests {
        for mutant in options
            .selected()
            .iter()
            .filter(|mutant| mutant.is_in_core())
        {
            println!("{} {}", mutant.name, mutant.test);
        }
        return ExitCode::SUCCESS;
    }
    // A panic is reported with its seed; the hook would print it a second time.
    std::panic::set_hook(Box::new(|_| {}));
    let (errors, summary) = match options.mode {
        Mode { checkers: true, .. } => (Vec::new(), checkers::compare(&options)),
        Mode { control: true, .. } => control::control(&options, options.max_seeds, GROUP_PROFILES),
        _ => run(&options),
    };
    errors.iter().for_each(|line| println!("{line}"));
    if options.json {
        println!("{summary}");
    }
    ExitCode::from(u8::from(!errors.is_empty()))
}

/// Verifies the selected mutants and lessons. Returns the errors and a JSON summary.
fn run(options: &Options) -> (Vec<String>, Value) {
    let rows = options.selected();
    let mut errors = Vec::new();
    let verify = |row: &Mutant, progress: &dyn Fn(u64)| search::verify(row, options, progress);
    let outcomes = parallel_map(&rows, options.threads, |mutant| mutant.name, verify);
    for (row, Outcome { mutant, result }) in rows.iter().zip(&outcomes) {
        match result {
            Err(err) => errors.push(format!("{}: {err}", row.name)),
            Ok(message) if !options.mode.check => println!("{}: {message}", row.name),
            Ok(_) if mutant.seed != row.seed => println!(
                "{}: caught, but its seed is stale; --update replaces it",
                row.name
            ),
            Ok(_) => {}
        }
        if options.only.is_some() {
            print_details(mutant, options.steps);
        }
    }
    let survivors = errors.len();
    let mut lessons = lessons();
    lessons.retain(|lesson| options.selects(&lesson.mutant));
    errors.extend(lessons.iter().filter_map(Lesson::mismatch));
    if options.mode.write || options.mode.update {
        errors.extend(save(options, &outcomes).err().map(|err| err.to_string()));
    }
    if options.mode.check && rows.len() == manifest::rows().len() {
        let page = std::fs::read_to_string(page::PATH).unwrap_or_default();
        if page.lines().ne(page::render(&rows).lines()) {
            errors.push("tests/lab/MUTATION.md is out of date; --update writes it".into());
        }
        // Also run the profiles without any mutant, which must pass. Skip the first one, `classic`,
        // because the test suite runs it separately.
        let (failures, _) = control::control(options, CONTROL_SEEDS, &GROUP_PROFILES[1..]);
        errors.extend(failures);
    }
    let mut summary = json!({ "rows": rows.len(), "wrong": errors.len() });
    if !options.mode.check {
        // The JSON names must not change: `switches` counts the mutants, and `rules` lists them.
        summary = json!({
            "switches": rows.len(),
            "killed": rows.len() - survivors,
            "survivors": survivors,
            "max_seeds": options.max_seeds,
            "steps": options.steps,
            "rules": Vec::from_iter(outcomes.iter().map(outcome_json)),
            "lessons": Vec::from_iter(lessons.iter().map(lesson_json)),
        });
    }
    (errors, summary)
}

/// Rewrites the manifest and its page with the new results.
fn save(options: &Options, outcomes: &[Outcome]) -> anyhow::Result<()> {
    let mut rows = manifest::rows().to_vec();
    for (row, outcome) in rows
        .iter_mut()
        .filter(|row| options.selects(row))
        .zip(outcomes)
    {
        *row = outcome.mutant;
    }
    let write = |path, text| std::fs::write(path, text).map_err(|err| anyhow!("{path}: {err}"));
    write(manifest::PATH, manifest::render(&rows))?;
    write(page::PATH, page::render(&rows))
}

/// Prints a mutant's diff, and a playground link to its shrunk failure.
fn print_details(mutant: &Mutant, steps: u64) {
    mutant.diff().lines().for_each(|line| println!("  {line}"));
    match catch_unwind(|| mutant.shrunk_run(mutant.seed?, steps, SHRINK_ATTEMPTS)) {
        Ok(Some(run)) => println!("  see it: {PLAYGROUND}{URL_FRAGMENT}{}", run.to_token()),
        _ => println!("  no link: the playground cannot replay this run"),
    }
}

/// Converts a mutant's result to JSON. The field names must not change.
fn outcome_json(Outcome { mutant, result }: &Outcome) -> Value {
    let seed = mutant.seed.filter(|_| result.is_ok());
    let explored = mutant.explored;
    let caught_by = match explored.filter(|_| mutant.check.is_empty()) {
        Some(found) => format!("explore, {}: {}", found.scope, found.check),
        None => check_name(mutant.check).to_string(),
    };
    json!({
        "rule": mutant.name,
        "section": mutant.section(),
        "course": mutant.profile,
        "everywhere": mutant.on_all_nodes,
        "caught_by": result.is_ok().then_some(caught_by),
        "seed": seed,
        "seeds": seed.map(|seed| seed + 1),
        "harm": mutant.consequence.map(|(check, _)| check_name(check)),
        "scope": explored.map(|found| found.scope),
        "scope_check": explored.map(|found| found.check),
        "scope_steps": explored.map(|found| found.steps),
        "core_test": mutant.test,
    })
}

fn lesson_json(lesson: &Lesson) -> Value {
    let fails = lesson
        .failures
        .iter()
        .map(|(check, event)| json!({ "check": check, "event": event }));
    json!({
        "number": lesson.number,
        "rule": lesson.mutant.name,
        "about": lesson.targets,
        "fails": Vec::from_iter(fails),
    })
}

/// Maps `task` over `items` on several threads, keeping their order. `task` gets a callback to
/// report its current seed, which is shown on a terminal.
fn parallel_map<T: Sync, R: Send>(
    items: &[T],
    threads: NonZeroUsize,
    name: impl Fn(&T) -> &'static str + Sync,
    task: impl Fn(&T, &dyn Fn(u64)) -> R + Sync,
) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let results = Mutex::new(BTreeMap::new());
    let terminal = std::io::stderr().is_terminal();
    let progress = |index: usize, seed: u64| {
        if terminal {
            let total = items.len();
            let name = name(&items[index]);
            eprint!("\r{} of {total}: {name}, seed {seed}\x1b[K", index + 1);
            let _ = std::io::stderr().flush();
        }
    };
    let worker = || {
        while let index = next.fetch_add(1, Ordering::Relaxed)
            && let Some(item) = items.get(index)
        {
            let result = task(item, &|seed| progress(index, seed));
            let mut results = results.lock();
            results.insert(index, result);
        }
    };
    std::thread::scope(|scope| {
        (0..threads.get().min(items.len())).for_each(|_| {
            scope.spawn(worker);
        });
    });
    if terminal {
        eprintln!();
    }
    let results = results.into_inner();
    results.into_values().collect()
}
