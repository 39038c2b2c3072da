//! `raftwerk check`: flags, terminal output and signal handling around the `raftwerk-check` crate.

use crate::base::{output, runtime};
use crate::ui::viewer;
use anyhow::{Result, anyhow};
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use raftwerk_check::{
    Case, Event, Options, Processes, Report, Rule, STARTERS, Scenario, Stage, Status,
};
use raftwerk_server::signals::Signals;
use std::ffi::OsString;
use std::io::{IsTerminal, Write, stderr};
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::runtime::Builder;

pub const HELP: &str = "\
Examples:
  raftwerk check --starter > my_raft.py
  raftwerk check -- python3 my_raft.py
  raftwerk check --stage faults --seed 3 --open -- ./my_raft
  raftwerk check --keep-going --with snapshots,retries --json -- ./my_raft

The command runs once per node, without a sandbox, and exchanges JSON lines on standard input and
output. The starter describes the messages. After a failure, ./raftwerk-check/ holds each node's
input. The tutorial is docs/learn/write-your-own-raft.md.

Exit status:
  0  All runs passed.
  1  The program broke a rule.
  2  The program crashed, hung or sent invalid output, or the command line is wrong.";

const DIRECTORY: &str = "raftwerk-check";
const ERROR: u8 = 2;
/// The shell's convention for Ctrl-C.
const INTERRUPTED: u8 = 130;

/// The rules that one `--allow` selects. The alias keeps clap from treating them as separate values.
type RuleGroup = Vec<Rule>;
/// The cases that `--stage` selects, with an alias for the same reason.
type CaseGroup = Vec<Case>;

#[derive(Debug, Args)]
pub struct CheckFlags {
    /// Print a skeleton program with empty handlers [default: python]
    #[arg(long, value_name = "LANGUAGE", exclusive = true, num_args = 0..=1)]
    #[arg(default_missing_value = "python", ignore_case = true, value_parser = one_of(STARTERS))]
    starter: Option<&'static str>,
    /// Run only this stage.
    #[arg(long, value_parser = one_of(stage_choices()))]
    stage: Option<CaseGroup>,
    /// Run only this scenario.
    #[arg(
        long,
        value_name = "NAME",
        conflicts_with = "stage",
        hide_possible_values = true
    )]
    #[arg(value_parser = one_of(Scenario::ALL.iter().map(|scenario| (scenario.name, *scenario))))]
    scenario: Option<Scenario>,
    /// Also run these optional stages, separated by commas.
    #[arg(long, value_name = "STAGES", value_delimiter = ',')]
    #[arg(value_parser = one_of(Stage::OPTIONAL.map(|stage| (stage.name(), stage))))]
    with: Vec<Stage>,
    /// Continue after a failure, and list the result of every stage and scenario.
    #[arg(long)]
    keep_going: bool,
    /// Also fail on warnings, and on designs that are safe but differ from Figure 2.
    #[arg(long)]
    strict: bool,
    /// Run only this seed. With --runs, start at this seed.
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Runs per stage [default: 20, 10, 100 and 100]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    runs: Option<u64>,
    /// Time limit for one step, including process startup. Use 0 to wait forever, for a debugger
    /// [default: 10]
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    step_timeout: Option<Duration>,
    /// Skip a rule, such as "Leaders 4". May be repeated.
    #[arg(long, value_name = "RULE", value_parser = Rule::matching)]
    allow: Vec<RuleGroup>,
    /// Play a failure in the web UI, served on loopback until Ctrl-C.
    #[arg(long, conflicts_with = "json")]
    open: bool,
    /// The loopback port for --open [default: any free port]
    #[arg(long, requires = "open")]
    port: Option<u16>,
    /// Print the result as one JSON object.
    #[arg(long)]
    json: bool,
    /// The command that runs one node.
    #[arg(last = true, required_unless_present = "starter")]
    command: Vec<OsString>,
}

impl CheckFlags {
    fn options(&self) -> Options {
        let scenario = self.scenario.map(|scenario| vec![Case::Scenario(scenario)]);
        let mut cases = self
            .stage
            .clone()
            .or(scenario)
            .unwrap_or_else(Case::defaults);
        // A report's `--stage NAME --seed N` must replay that run, not fail in a scenario before it.
        let is_replay = self.seed.is_some() && self.runs.is_none();
        if is_replay && let [.., stage @ Case::Stage(_)] = cases[..] {
            cases = vec![stage];
        }
        for case in self.with.iter().copied().flat_map(Stage::cases) {
            if !cases.contains(&case) {
                cases.push(case);
            }
        }
        Options {
            cases,
            seed: self.seed,
            runs: self.runs,
            allowed: self.allow.concat(),
            strict: self.strict,
            keep_going: self.keep_going,
        }
    }

    /// A note about the first of our own flags that follows `--`, where it has no effect on the check.
    fn misplaced_flag_note(&self) -> Option<String> {
        let parser = CheckFlags::augment_args(clap::Command::new("check"));
        let name = self.command.iter().find_map(|word| {
            let name = word.to_str()?.strip_prefix("--")?.split('=').next()?;
            parser
                .get_arguments()
                .any(|flag| flag.get_long() == Some(name))
                .then_some(name)
        })?;
        Some(format!(
            "`--{name}` follows `--`, so it was passed to your program. If it is meant for `raftwerk check`, \
             put it before the `--`."
        ))
    }
}

/// The values of `--stage`: each stage with its scenarios, and the default scenarios as a group.
fn stage_choices() -> impl Iterator<Item = (&'static str, CaseGroup)> {
    let choice = |stage: Stage| (stage.name(), stage.cases().collect());
    Stage::DEFAULT
        .map(choice)
        .into_iter()
        .chain([(Case::ALL_SCENARIOS, Case::scenarios().collect())])
        .chain(Stage::OPTIONAL.map(choice))
}

/// A parser that maps each name to its value, and lists the names in `--help` and in errors.
fn one_of<T: Clone + Send + Sync + 'static>(
    choices: impl IntoIterator<Item = (&'static str, T)>,
) -> impl TypedValueParser<Value = T> {
    let choices = Vec::from_iter(choices);
    PossibleValuesParser::new(choices.iter().map(|(name, _)| *name)).map(move |given| {
        let choice = choices
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(&given));
        choice.expect("clap has checked the name").1.clone()
    })
}

fn seconds(text: &str) -> Result<Duration, &'static str> {
    let number = text.trim_suffix('s').parse().ok();
    let duration = number.and_then(|number| Duration::try_from_secs_f64(number).ok());
    duration.ok_or("expected a number of seconds, such as 10 or 0.5")
}

pub fn run(flags: CheckFlags) -> ExitCode {
    let result = match flags.starter {
        Some(source) => print(source).map(|()| 0),
        None => runtime(Builder::new_current_thread())
            .and_then(|runtime| runtime.block_on(supervise(flags))),
    };
    ExitCode::from(result.unwrap_or_else(|err| {
        output::print_stderr(&format!("raftwerk check: {err}"));
        ERROR
    }))
}

/// Catches signals while the check runs, so that it can kill its process groups before exiting.
async fn supervise(flags: CheckFlags) -> Result<u8> {
    let mut signals = Signals::catch().and_then(Signals::catch_hangup)?;
    // Bind first, so that a port in use is reported before the check and not after it.
    let listener = match flags.open {
        true => Some(viewer::bind(flags.port.unwrap_or(0)).await?),
        false => None,
    };
    let interrupted = Arc::new(AtomicBool::new(false));
    let mut worker = tokio::task::spawn_blocking({
        let interrupted = interrupted.clone();
        move || check(&flags, &interrupted)
    });
    let (code, recording) = tokio::select! {
        result = &mut worker => result??,
        _ = signals.next() => {
            interrupted.store(true, Ordering::Relaxed);
            let _ = worker.await;
            return Ok(INTERRUPTED);
        }
    };
    if let Some((listener, recording)) = listener.zip(recording) {
        tokio::select! {
            result = viewer::serve(listener, recording) => result?,
            _ = signals.next() => {}
        }
    }
    Ok(code)
}

/// Prints the report. Returns the exit status and, after a failure, its recording.
fn check(flags: &CheckFlags, interrupted: &AtomicBool) -> Result<(u8, Option<Vec<u8>>)> {
    let options = flags.options();
    let mut processes = Processes::new(&flags.command, flags.step_timeout, interrupted);
    let outcome = raftwerk_check::check(&mut processes, &options, &mut |case, event| match event {
        Event::Running(run, total) => {
            show_status(&format!("{} run {run} of {total}", case.label()))
        }
        Event::Shrinking => show_status(&format!("{} reducing a failure", case.label())),
        Event::Finished(_) if flags.json || interrupted.load(Ordering::Relaxed) => {}
        // The report of the only failure starts with its own line.
        Event::Finished(Status::Failed(_)) if !flags.keep_going => {}
        Event::Finished(status) => {
            show_status("");
            // A write error recurs, and is reported, when the report is printed.
            let _ = print(&(Report::line(case, status) + "\n"));
        }
    });
    let mut report = Report::new(outcome, &options, processes);
    if let Some(note) = flags.misplaced_flag_note() {
        report.add_note(note);
    }
    show_status("");
    if interrupted.load(Ordering::Relaxed) {
        return Ok((INTERRUPTED, None));
    }
    let recording = report.save(Path::new(DIRECTORY));
    if flags.json {
        print(&format!("{}\n", report.json()))?;
    } else {
        print(&report.to_string())?;
    }
    Ok((report.exit_code(), recording))
}

/// Replaces the progress line on a terminal.
fn show_status(text: &str) {
    if stderr().is_terminal() {
        let _ = write!(stderr(), "\r\x1b[K{text}");
    }
}

/// Writes to standard output. A closed pipe, as after `| head`, is not an error.
fn print(text: &str) -> Result<()> {
    output::write(text.as_bytes())
        .map_err(|error| anyhow!("cannot write to standard output: {error}"))
}
