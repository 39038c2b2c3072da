//! `raftwerk check`: flags, terminal output and signal handling around the `raftwerk-check` crate.

use super::{output, runtime};
use crate::play::viewer;
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use raftwerk_check::{Event, Options, Processes, Report, Rule, STARTERS, Stage};
use raftwerk_server::signals::Signals;
use std::ffi::OsString;
use std::io::{IsTerminal, Write, stderr, stdout};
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

#[derive(Debug, Args)]
pub struct CheckFlags {
    /// Print a skeleton program with empty handlers [default: python]
    #[arg(long, value_name = "LANGUAGE", exclusive = true, num_args = 0..=1)]
    #[arg(default_missing_value = "python", ignore_case = true, value_parser = one_of(STARTERS))]
    starter: Option<&'static str>,
    /// Run only this stage.
    #[arg(long, value_parser = one_of(Stage::ALL.map(|stage| (stage.name(), stage))))]
    stage: Option<Stage>,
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
    /// Print the result as one JSON object.
    #[arg(long)]
    json: bool,
    /// The command that runs one node.
    #[arg(last = true, required_unless_present = "starter")]
    command: Vec<OsString>,
}

fn one_of<T: Copy + Send + Sync + 'static, const N: usize>(
    choices: [(&'static str, T); N],
) -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(choices.map(|(name, _)| name)).map(move |given| {
        let choice = choices
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(&given));
        choice.expect("clap has checked the name").1
    })
}

fn seconds(text: &str) -> Result<Duration, &'static str> {
    let number = text.strip_suffix('s').unwrap_or(text).parse().ok();
    let duration = number.and_then(|number| Duration::try_from_secs_f64(number).ok());
    duration.ok_or("expected a number of seconds, such as 10 or 0.5")
}

pub fn run(flags: CheckFlags) -> ExitCode {
    let result = match flags.starter {
        Some(source) => print(source).map(|()| 0),
        None => runtime(Builder::new_current_thread())
            .and_then(|runtime| runtime.block_on(supervise(flags))),
    };
    ExitCode::from(result.unwrap_or_else(|why| {
        output::complain(&format!("raftwerk check: {why}"));
        ERROR
    }))
}

/// Catches signals while the check runs, so that it can kill its process groups before exiting.
async fn supervise(flags: CheckFlags) -> Result<u8, String> {
    let mut signals = Signals::catch()?.catch_hangup()?;
    let interrupted = Arc::new(AtomicBool::new(false));
    let mut worker = tokio::task::spawn_blocking({
        let interrupted = interrupted.clone();
        move || check(&flags, &interrupted)
    });
    let (code, recording) = tokio::select! {
        result = &mut worker => result.map_err(|panic| panic.to_string())??,
        _ = signals.next() => {
            interrupted.store(true, Ordering::Relaxed);
            let _ = worker.await;
            return Ok(INTERRUPTED);
        }
    };
    if let Some(recording) = recording {
        tokio::select! {
            result = viewer::serve(recording) => result?,
            _ = signals.next() => {}
        }
    }
    Ok(code)
}

/// Prints the report. Returns the exit status and the recording to open.
fn check(flags: &CheckFlags, interrupted: &AtomicBool) -> Result<(u8, Option<Vec<u8>>), String> {
    let options = Options {
        stage: flags.stage,
        seed: flags.seed,
        runs: flags.runs,
        allowed: flags.allow.concat(),
    };
    let mut processes = Processes::new(&flags.command, flags.step_timeout, interrupted);
    let outcome =
        raftwerk_check::check(&mut processes, &options, &mut |stage, event| match event {
            Event::Running(run, total) => {
                show_status(&format!("{:<13} run {run} of {total}", stage.name()))
            }
            Event::Shrinking => show_status(&format!("{:<13} reducing a failure", stage.name())),
            Event::Passed(_) if flags.json => {}
            Event::Passed(runs) => {
                show_status("");
                // A write error recurs, and is reported, when the report is printed.
                let _ = print(&(Report::passed_line(stage, runs) + "\n"));
            }
        });
    let mut report = Report::new(outcome, &options, processes);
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
    Ok((report.exit_code(), recording.filter(|_| flags.open)))
}

/// Replaces the progress line on a terminal.
fn show_status(text: &str) {
    if stderr().is_terminal() {
        let _ = write!(stderr(), "\r\x1b[K{text}");
    }
}

fn print(text: &str) -> Result<(), String> {
    match stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            Err(format!("cannot write to standard output: {error}"))
        }
        _ => Ok(()),
    }
}
