//! Presents an outcome as text or JSON, and writes the files that reproduce a failure.

use crate::cluster::{DETAILED_STEPS, Step, Trigger};
use crate::narrate::{caption, describe, excerpt, join, summary};
use crate::protocol::{MAX_NODES, Node};
use crate::{
    ErrorKind, FailedRun, Failure, Options, Outcome, Processes, Rule, Stage, codec, recording,
};
use serde_json::{Value, json};
use std::fmt::{self, Display, Formatter};
use std::fs;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Where `raftwerk play` serves the lessons.
const PLAYGROUND: &str = "http://127.0.0.1:7878/";
/// The number of steps listed for a failure that is not shrunk.
const CONTEXT_STEPS: usize = 10;

/// An outcome ready to print. Its `Display` form continues after the lines of the passed stages.
pub struct Report {
    outcome: Outcome,
    allowed: Vec<Rule>,
    /// The program's command line, quoted for a shell.
    command: String,
    step_timeout: Option<Duration>,
    /// Where the files are, once they have been written.
    directory: Option<PathBuf>,
    notes: Vec<String>,
}

impl Report {
    /// Also kills the processes.
    #[must_use]
    pub fn new(outcome: Outcome, options: &Options, processes: Processes) -> Report {
        let mut notes = Vec::new();
        if let Some(line) = &processes.stray_line {
            let example = codec::syntax_error(line).map_or("The first was".into(), |error| {
                format!("This one may be a damaged message ({error})")
            });
            notes.push(format!(
                "Lines on standard output that are not JSON objects were treated as \
                 standard error. {example}:\n  {}",
                excerpt(line)
            ));
        }
        if !options.allowed.is_empty() {
            let names = options.allowed.iter().map(|rule| rule.name());
            notes.push(format!("Skipped rules: {}.", join(names, ", ")));
        }
        let sent_reads = outcome.passed.iter().any(|(stage, _)| stage.has_requests());
        match &outcome.failed {
            None if sent_reads && !outcome.served_reads => {
                notes.push("The program never sent `read_ok`, so reads were not checked.".into());
            }
            Some(run) if run.flaky => notes.push(
                "The program behaved differently when this run was replayed in new processes, so this is \
                 the original failure. Look for clocks, threads, random numbers, random iteration \
                 order, or state that survives `init`.".into()),
            _ => {}
        }
        Report {
            outcome,
            allowed: options.allowed.clone(),
            step_timeout: processes.step_timeout,
            command: join(
                processes
                    .command
                    .iter()
                    .map(|word| quote(&word.to_string_lossy())),
                " ",
            ),
            directory: None,
            notes,
        }
    }

    /// The line for a stage that has passed.
    #[must_use]
    pub fn passed_line(stage: Stage, runs: u64) -> String {
        format!("{:<13} passed, {}", stage.name(), count(runs, "run"))
    }

    /// 0 if the check passed, 1 for a broken rule and 2 for a program error.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self.outcome.failed.as_ref().map(|run| &run.failure) {
            None => 0,
            Some(Failure::Rule(_)) => 1,
            Some(Failure::Program(_)) => 2,
        }
    }

    /// Writes each node's input and the recording of a failed run, and returns the recording. A write
    /// error becomes a note, because the verdict is still valid.
    pub fn save(&mut self, directory: &Path) -> Option<Vec<u8>> {
        let run = self
            .outcome
            .failed
            .as_ref()
            .filter(|run| has_started(run))?;
        let recording = serde_json::to_vec(&recording::record(run)).expect("all keys are strings");
        match write_files(run, &recording, directory) {
            Ok(()) => self.directory = Some(directory.into()),
            Err(error) => self.notes.push(format!(
                "Cannot write the debug files to {}: {error}.",
                directory.display()
            )),
        }
        Some(recording)
    }

    /// The report for `--json`.
    #[must_use]
    pub fn json(&self) -> Value {
        let result = ["passed", "failed", "error"][usize::from(self.exit_code())];
        let failed = self.outcome.failed.as_ref();
        let passed = self.outcome.passed.iter();
        let stages = passed
            .map(|(stage, runs)| json!({"stage": stage.name(), "passed": true, "runs": runs}))
            .chain(failed.map(|run| json!({"stage": run.stage.name(), "passed": false})));
        json!({
            "outcome": result,
            "stages": Value::from_iter(stages),
            "allowed": Value::from_iter(self.allowed.iter().map(|rule| rule.name())),
            "failure": failed.map(|run| self.failure_json(run)),
            "notes": self.notes,
        })
    }

    fn failure_json(&self, run: &FailedRun) -> Value {
        let rule = run.failure.rule();
        let last_step = culprit(run).map(|step| {
            let caption = caption(step);
            json!({
                "node": step.action.node.to_string(),
                "input": caption.input,
                "output": caption.output,
                "stderr": caption.stderr,
            })
        });
        json!({
            "stage": run.stage.name(),
            "seed": run.seed,
            "nodes": run.trace.size,
            "rule": rule.map(Rule::name),
            "source": rule.map(Rule::source),
            "error": run.failure.error_kind(),
            "detail": run.failure.detail(),
            "original_steps": run.original_steps,
            "reduced_steps": run.steps(),
            "steps": Value::from_iter(listed_steps(run).iter().map(describe)),
            "last_step": last_step,
            "states": final_states(run),
            "flaky": run.flaky,
            "debug": self.debug_command(run),
            "watch": self.watch_command(run),
            "lesson": lesson_url(run),
        })
    }

    fn debug_command(&self, run: &FailedRun) -> Option<String> {
        let leader = run.trace.running().find(|(_, state)| state.is_leader());
        let suspect = culprit(run).map(|step| step.action.node);
        let node = suspect.or(leader.map(|(node, _)| node)).unwrap_or_default();
        let file = input_file(self.directory.as_ref()?, node);
        Some(format!(
            "{} < {}",
            self.command,
            quote(&file.to_string_lossy())
        ))
    }

    fn watch_command(&self, run: &FailedRun) -> String {
        let allowed = self
            .allowed
            .iter()
            .map(|rule| format!(" --allow {}", quote(rule.name())));
        let timeout = self
            .step_timeout
            .map(|timeout| format!(" --step-timeout {}", timeout.as_secs_f64()));
        // A flaky failure may depend on the runs before it.
        let selection = match run.flaky {
            true => String::new(),
            false => format!(" --stage {} --seed {}", run.stage.name(), run.seed),
        };
        format!(
            "raftwerk check{selection}{} --open -- {}",
            join(allowed.chain(timeout), ""),
            self.command
        )
    }

    fn write_failure(&self, f: &mut Formatter<'_>, run: &FailedRun) -> fmt::Result {
        let (stage, rule) = (run.stage.name(), run.failure.rule());
        let verdict = if rule.is_some() { "FAILED" } else { "ERROR" };
        let steps = count(run.original_steps as u64, "step");
        write!(f, "{stage:<13} {verdict} with seed {}; {steps}", run.seed)?;
        if run.steps() < run.original_steps {
            write!(f, ", reduced to {}", run.steps())?;
        }
        writeln!(f, "\n")?;
        if let Some(rule) = rule {
            writeln!(f, "{}\n", rule.headline())?;
        }
        let listed = listed_steps(run);
        if listed.len() < run.steps() {
            writeln!(f, "  ...")?;
        }
        for step in listed {
            writeln!(f, "{:>3}  {}", step.number, describe(step))?;
        }
        if !listed.is_empty() {
            writeln!(f)?;
        }
        writeln!(f, "{}\n", run.failure.detail())?;
        if let Some(command) = self.debug_command(run) {
            writeln!(f, "Debug: {command}")?;
        }
        writeln!(f, "Watch: {}", self.watch_command(run))?;
        if let Some(url) = lesson_url(run) {
            writeln!(f, "Lesson: {url} (start `raftwerk play` first)")?;
        }
        let Some(last) = culprit(run).map(caption) else {
            return section(f, "Final states", &final_states(run).join("\n"));
        };
        section(f, "Last input", &last.input)?;
        section(f, "Output", &last.output)?;
        section(f, "Standard error", &last.stderr)
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.outcome.failed {
            Some(run) if has_started(run) => self.write_failure(f, run)?,
            Some(run) => writeln!(f, "{}", run.failure.detail())?,
            None => writeln!(
                f,
                "\nNo rule was broken. Passing is no proof of correctness; --runs tries more seeds."
            )?,
        }
        self.notes
            .iter()
            .try_for_each(|note| writeln!(f, "\nNote: {note}"))
    }
}

fn has_started(run: &FailedRun) -> bool {
    run.failure.error_kind() != Some(ErrorKind::Start)
}

/// The step that caused the failure, if a single step did.
fn culprit(run: &FailedRun) -> Option<&Step> {
    run.trace.all.last().filter(|_| !run.failure.is_liveness())
}

fn listed_steps(run: &FailedRun) -> &[Step] {
    let steps = run.trace.steps();
    let is_request = |step: &Step| matches!(step.action.trigger, Trigger::Request(_));
    // The end of a stalled run is only heartbeats, so show what happened to the last write.
    if run.failure.is_liveness()
        && let Some(write) = steps.iter().rposition(is_request)
    {
        return &steps[write..steps.len().min(write + CONTEXT_STEPS)];
    }
    let is_shrunk = run.failure.rule().is_some() && !run.failure.is_liveness() && !run.flaky;
    let limit = if is_shrunk {
        DETAILED_STEPS
    } else {
        CONTEXT_STEPS
    };
    &steps[run.steps().saturating_sub(limit)..]
}

fn final_states(run: &FailedRun) -> Vec<String> {
    let state = |node: Node| match run.trace.stopped[node.0] {
        Some(_) => format!("{node}: stopped by the checker"),
        None => format!("{node}: {}", summary(&run.trace.states[node.0])),
    };
    Node::all(run.trace.size).map(state).collect()
}

fn write_files(run: &FailedRun, recording: &[u8], directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    for node in Node::all(MAX_NODES) {
        let path = input_file(directory, node);
        if node.0 < run.trace.size {
            let mut file = BufWriter::new(fs::File::create(path)?);
            for step in run.trace.all.iter().filter(|step| step.action.node == node) {
                writeln!(file, "{}", codec::encode(node, &step.input))?;
            }
            file.flush()?;
        } else if path.exists() {
            // Left over from a failure in a larger cluster.
            fs::remove_file(path)?;
        }
    }
    fs::write(directory.join("recording.json"), recording)
}

fn input_file(directory: &Path, node: Node) -> PathBuf {
    directory.join(format!("{node}.jsonl"))
}

fn lesson_url(run: &FailedRun) -> Option<String> {
    Some(format!("{PLAYGROUND}?{}", run.lesson()?))
}

fn section(f: &mut Formatter<'_>, title: &str, text: &str) -> fmt::Result {
    if text.is_empty() {
        return Ok(());
    }
    writeln!(f, "\n{title}:\n  {}", text.replace('\n', "\n  "))
}

fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Quotes a word for a POSIX shell.
fn quote(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "_-+=.,/:@".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.into();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}
