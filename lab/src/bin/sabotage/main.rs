//! Breaks the rules of the core one by one and reports which check noticed.
//!
//! `sabotage [--max-seeds N] [--only ID] [--json]` plays seeds for every rule until a check fails;
//! it exits with status 1 if no check notices that a rule is missing.
//!
//! - `--write` writes `lab/SABOTAGE.md`, which takes most of an hour.
//! - `--mend` writes it too, but searches only for what no longer holds.
//! - `--check` replays only what the page names, and compares (`written`).
//! - `--control` breaks nothing: then no check may fail.
//! - `--judges` reports what each judge notices alone (`judges`).
//!
//! With `--json` the last line is one object.

mod control;
mod explored;
mod judges;
mod link;
mod taught;
mod written;

use clap::{Args, Parser, value_parser};
use raftwerk_lab::sabotage::page::{self, Detection, ExplorerResult, NO_PANIC, RuleReport};
use raftwerk_lab::sabotage::{HARM, Plan, Target, Who, lessons, plans};
use raftwerk_lab::{COURSES, Course};
use raftwerk_sim::World;
use serde_json::{Value, json};
use std::any::Any;
use std::collections::BTreeMap;
use std::io::{IsTerminal, Write};
use std::num::NonZeroUsize;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/SABOTAGE.md");

/// After this many panics, no check will fail before one any more.
const MOST_PANICS: usize = 50;

/// Most seeds in which to look for the harm of a rule.
const HARM_SEEDS: u64 = 200;

/// Breaks the rules of the core one by one and reports which check noticed.
#[derive(Clone, Parser)]
#[command(name = "sabotage", args_override_self = true)]
struct Options {
    /// Most seeds for each rule
    #[arg(long, value_name = "N", default_value_t = 500, value_parser = value_parser!(u64).range(1..))]
    max_seeds: u64,
    /// Break only this rule; also prints the lines of the core that implement it, and a link that
    /// opens the failing world in the playground
    #[arg(long, value_name = "ID", value_parser = rule, conflicts_with_all = ["write", "mend"])]
    only: Option<String>,
    /// Events in the random phase of each seed
    #[arg(long, value_name = "N", default_value_t = 20_000, value_parser = value_parser!(u64).range(1..))]
    steps: u64,
    /// How many rules to break at once
    #[arg(long, value_name = "N", default_value_t = std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN))]
    threads: NonZeroUsize,
    /// End with one line of JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    mode: Mode,
}

/// What to do instead of looking for the first seed that notices each rule; one of them at most.
#[derive(Clone, Copy, Args)]
#[group(multiple = false)]
struct Mode {
    /// Also look for the harm done, and write lab/SABOTAGE.md
    #[arg(long)]
    write: bool,
    /// Write lab/SABOTAGE.md, but search only for what no longer holds
    #[arg(long)]
    mend: bool,
    /// Repeat the seeds and searches that lab/SABOTAGE.md names, and play every course except the
    /// storm 60 times with nothing broken
    #[arg(long)]
    check: bool,
    /// Break nothing: play every course with --max-seeds seeds
    #[arg(long)]
    control: bool,
    /// Let each judge look alone, with at most --max-seeds seeds of a rule
    #[arg(long)]
    judges: bool,
    /// For every rule of the core, name the core's own test that notices
    #[arg(long)]
    tests: bool,
}

impl Mode {
    fn writes_the_page(self) -> bool {
        self.write || self.mend
    }
}

fn rule(name: &str) -> Result<String, &'static str> {
    if plans().iter().any(|plan| plan.name() == name) {
        Ok(name.to_string())
    } else {
        Err("there is no such rule; lab/SABOTAGE.md lists them")
    }
}

/// Plays a world. It keeps what it recorded even if the core stops itself; then the message of the
/// panic is returned.
fn play(world: &mut Option<World>, how: impl FnOnce(&mut Option<World>)) -> Option<String> {
    catch_unwind(AssertUnwindSafe(|| how(world)))
        .err()
        .map(panic_message)
}

/// The message of a panic.
fn panic_message(cause: Box<dyn Any + Send>) -> String {
    match cause.downcast::<String>() {
        Ok(text) => *text,
        Err(cause) => (*cause.downcast_ref::<&str>().unwrap_or(&"panic")).to_string(),
    }
}

/// One seed of a course, in the given world.
fn once(course: &Course, seed: u64, steps: u64, new: impl Fn() -> World) -> Option<Detection> {
    let mut world = None;
    let panic = play(&mut world, |world| {
        (course.play)(world.insert(new()), steps);
    });
    if let Some(violation) = world.as_ref().and_then(World::violation) {
        return Some(Detection {
            by: violation.check.to_string(),
            detail: violation.detail.clone(),
            event: violation.event,
            seed,
        });
    }
    panic.map(|detail| Detection {
        by: "panic".to_string(),
        detail,
        event: world.as_ref().map_or(0, World::events),
        seed,
    })
}

/// Plays seeds until a check fails; a panic of the core counts only if no check ever fails.
fn hunt(plan: &Plan, options: &Options, progress: &dyn Fn(u64)) -> Option<Detection> {
    let mut panics = Vec::new();
    for seed in 0..options.max_seeds {
        progress(seed);
        let caught = once(plan.course, seed, options.steps, || plan.world(seed));
        match caught {
            Some(caught) if caught.by == "panic" => panics.push(caught),
            Some(caught) => return Some(caught),
            None => {}
        }
        if panics.len() >= MOST_PANICS {
            break;
        }
    }
    panics.into_iter().next()
}

/// Plays a seed on after the first check failed, until something fails that Raft guarantees.
fn harm_in(plan: &Plan, seed: u64, steps: u64) -> Option<(&'static str, u64)> {
    let mut world = None;
    play(&mut world, |world| {
        let world = world.insert(plan.world_by(Who::All, seed));
        while world.events() < steps && world.step() {}
        world.check_everything();
    });
    let broken = world.map_or(Vec::new(), |world| world.broken_checks());
    let harm = broken.into_iter().find(|check| HARM.contains(check));
    harm.map(|check| (check, seed))
}

/// The same, seed after seed.
fn harm(plan: &Plan, options: &Options, progress: &dyn Fn(u64)) -> Option<(&'static str, u64)> {
    (0..HARM_SEEDS.min(options.max_seeds)).find_map(|seed| {
        progress(seed);
        harm_in(plan, seed, options.steps)
    })
}

/// Calls a function for each item of a list, on this many threads, and shows the progress.
fn each<T: Sync, R: Send>(
    list: &[T],
    threads: NonZeroUsize,
    name: impl Fn(&T) -> &'static str + Sync,
    what: impl Fn(&T, &dyn Fn(u64)) -> R + Sync,
) -> Vec<R> {
    let (next, results) = (AtomicUsize::new(0), Mutex::new(BTreeMap::new()));
    let terminal = std::io::stderr().is_terminal();
    let progress = |number: usize, seed: u64| {
        if terminal {
            let (of, name) = (list.len(), name(&list[number]));
            eprint!("\r{} of {of}: {name}, seed {seed}\x1b[K", number + 1);
            let _ = std::io::stderr().flush();
        }
    };
    let work = || {
        while let number = next.fetch_add(1, Ordering::Relaxed)
            && let Some(item) = list.get(number)
        {
            let result = what(item, &|seed| progress(number, seed));
            let mut results = results.lock().unwrap_or_else(|held| held.into_inner());
            results.insert(number, result);
        }
    };
    std::thread::scope(|scope| {
        (0..threads.get().min(list.len())).for_each(|_| {
            scope.spawn(work);
        });
    });
    if terminal {
        eprintln!();
    }
    let results = results
        .into_inner()
        .unwrap_or_else(|held| held.into_inner());
    results.into_values().collect()
}

fn main() -> ExitCode {
    let options = Options::parse();
    if options.mode.tests {
        let of_core = plans().into_iter().filter(Plan::is_of_core);
        of_core.for_each(|plan| println!("{} {}", plan.name(), plan.test));
        return ExitCode::SUCCESS;
    }
    // A panic is reported with its seed; the hook would print it a second time.
    std::panic::set_hook(Box::new(|_| {}));
    let (wrong, object) = match options.mode {
        Mode { check: true, .. } => written::check(&options),
        Mode { judges: true, .. } => judges::compare(&options),
        Mode { control: true, .. } => control::control(&options, options.max_seeds, &COURSES),
        _ => find(&options),
    };
    wrong.iter().for_each(|line| println!("{line}"));
    if options.json {
        println!("{object}");
    }
    if wrong.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(1)
    }
}

fn chosen(options: &Options) -> Vec<Plan> {
    let wanted = |plan: &Plan| {
        let only = options.only.as_deref();
        only.is_none_or(|only| only == plan.name())
    };
    plans().into_iter().filter(wanted).collect()
}

/// Everything that the page says about a rule.
fn examine(plan: &Plan, options: &Options, progress: &dyn Fn(u64)) -> RuleReport {
    let caught = hunt(plan, options, progress);
    let writes = options.mode.writes_the_page();
    let looks = writes || caught.is_none();
    RuleReport {
        plan: *plan,
        explored: looks
            .then(|| explored::find(plan, caught.is_some()))
            .flatten(),
        harm: match (writes, plan.broken) {
            (true, Target::Rule(_) | Target::Host(_)) => harm(plan, options, progress),
            _ => None,
        },
        caught,
    }
}

/// Prints how the core's source differs without the rule.
fn difference(found: &RuleReport) {
    if let Target::Rule(rule) = found.plan.broken {
        for edit in rule.edits() {
            println!("  --- core/src/{}", edit.file);
            edit.lines.iter().for_each(|line| println!("  {line}"));
        }
    }
}

fn find(options: &Options) -> (Vec<String>, Value) {
    let plans = chosen(options);
    let page = std::fs::read_to_string(PAGE).unwrap_or_default();
    let found = each(&plans, options.threads, Plan::name, |plan, progress| {
        if options.mode.mend {
            written::mended(plan, options, &page, progress)
        } else {
            examine(plan, options, progress)
        }
    });
    for found in &found {
        println!("{}", line(found));
        if options.only.is_some() {
            difference(found);
            link::lines(found, options.steps).for_each(|line| println!("{line}"));
        }
    }
    let mut wrong: Vec<String> = found.iter().filter_map(surprise).collect();
    wrong.extend(taught::wrong(options));
    if options.mode.writes_the_page()
        && let Err(why) = std::fs::write(PAGE, page::write(&found, &lessons()))
    {
        wrong.push(format!("{PAGE}: {why}"));
    }
    let killed = found.iter().filter(|found| found.is_noticed()).count();
    let object = json!({
        "switches": found.len(),
        "killed": killed,
        "survivors": found.len() - killed,
        "max_seeds": options.max_seeds,
        "steps": options.steps,
        "rules": found.iter().map(row).collect::<Vec<_>>(),
        "lessons": taught::chosen(options).iter().map(taught::row).collect::<Vec<_>>(),
    });
    (wrong, object)
}

fn line(found: &RuleReport) -> String {
    let (name, test) = (found.plan.name(), found.plan.test);
    match &found.caught {
        Some(Detection {
            by,
            detail,
            event,
            seed,
        }) => format!("{name}: {by}, seed {seed}, event {event}: {detail}"),
        None => match found.explored {
            Some(ExplorerResult {
                scope,
                check: NO_PANIC,
                steps,
            }) => {
                format!(
                    "{name}: no check; the core stops itself: explore, scope {scope}, {steps} steps"
                )
            }
            Some(ExplorerResult {
                scope,
                check,
                steps,
            }) => format!("{name}: {check}: explore, scope {scope}, {steps} steps"),
            None => format!("{name}: no course noticed; the core's own test is {test}"),
        },
    }
}

/// Unexpected results: a rule that nothing misses, or a check that fails for another reason.
fn surprise(found: &RuleReport) -> Option<String> {
    let name = found.plan.name();
    match &found.caught {
        Some(Detection { by, seed, .. }) if !found.plan.may_show_in(by) => Some(format!(
            "{name}, seed {seed}: {by} fails, which this rule cannot cause: look for a bug"
        )),
        None if found.explored.is_none() => Some(format!(
            "{name}: no check noticed that this rule is missing"
        )),
        _ => None,
    }
}

fn row(found: &RuleReport) -> Value {
    let (caught, explored) = (found.caught.as_ref(), found.explored);
    let by = caught.map(|caught| caught.by.clone());
    let alone =
        explored.map(|ExplorerResult { scope, check, .. }| format!("explore, {scope}: {check}"));
    json!({
        "rule": found.plan.name(),
        "section": found.plan.section(),
        "course": found.plan.course.name,
        "everywhere": found.plan.who == Who::All,
        "caught_by": by.or(alone),
        "seed": caught.map(|caught| caught.seed),
        "seeds": caught.map(|caught| caught.seed + 1),
        "harm": found.harm.map(|(check, _)| check),
        "scope": explored.map(|explored| explored.scope),
        "scope_check": explored.map(|explored| explored.check),
        "scope_steps": explored.map(|explored| explored.steps),
        "core_test": found.plan.test,
    })
}
