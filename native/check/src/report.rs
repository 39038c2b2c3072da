//! Presents an outcome as text or JSON, and writes the files that reproduce a failure.

use crate::cluster::{DETAILED_STEPS, Step, Trigger};
use crate::narrate::{caption, describe, excerpt, join, summary};
use crate::protocol::{MAX_NODES, Node};
use crate::{
    Case, ErrorKind, FailedRun, Failure, Options, Outcome, Processes, Rule, Stage, Status,
    Violation, codec, recording,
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

/// An outcome ready to print. Its `Display` form follows the [result line](Report::line) of each
/// stage and scenario.
pub struct Report {
    outcome: Outcome,
    options: Options,
    /// The program's command line, quoted for a shell.
    command: String,
    step_timeout: Option<Duration>,
    /// Where the debug files are, once they have been written.
    directory: Option<PathBuf>,
    notes: Vec<String>,
}

impl Report {
    /// Builds the report with its notes. It takes `processes` by value, which kills them on return.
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
        if outcome.failed().is_some_and(|run| run.flaky) {
            notes.push(
                "The program behaved differently when this run was replayed in new processes, so this is \
                 the original failure. Look for clocks, threads, random numbers, random iteration \
                 order, or state that survives `init`."
                    .into(),
            );
        }
        let unreached = outcome
            .results
            .iter()
            .filter(|(_, status)| matches!(status, Status::NotReached(_)));
        let unreached = join(unreached.map(|(case, _)| case.name()), ", ");
        if !unreached.is_empty() {
            notes.push(format!(
                "These scenarios did not reach their situation with this program, so they neither passed \
                 nor failed: {unreached}."
            ));
        }
        Report {
            outcome,
            options: options.clone(),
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

    /// Adds a note to the end of the report.
    pub fn add_note(&mut self, note: String) {
        self.notes.push(note);
    }

    /// The line that is printed when a stage or scenario has finished.
    #[must_use]
    pub fn line(case: Case, status: &Status) -> String {
        let result = match status {
            Status::Passed { runs, reached } if reached < runs => {
                format!("passed, {reached} of {runs} runs reached the situation")
            }
            Status::Passed { runs, .. } => format!("passed, {}", count_with_noun(*runs, "run")),
            Status::NotReached(reason) => format!("not reached: {reason}"),
            Status::Failed(run) => match run.failure.rule() {
                Some(rule) => format!("FAILED with seed {}: {}", run.seed, rule.name()),
                None => format!(
                    "ERROR with seed {}: {}",
                    run.seed,
                    run.failure.detail().lines().next().unwrap_or_default()
                ),
            },
        };
        format!("{} {result}", case.label())
    }

    /// 0 if the check passed, 1 for a broken rule and 2 for a program error.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self.outcome.failed().map(|run| &run.failure) {
            None => 0,
            Some(Failure::Rule(_)) => 1,
            Some(Failure::Program(_)) => 2,
        }
    }

    /// Writes each node's input and the recording of a failed run, and returns the recording. A write
    /// error becomes a note, because the verdict is still valid.
    pub fn save(&mut self, directory: &Path) -> Option<Vec<u8>> {
        let run = self.outcome.failed().filter(|run| has_started(run))?;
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
        let result = match self.exit_code() {
            0 => "passed",
            1 => "failed",
            _ => "error",
        };
        let cases = |kind: &str| {
            let results = self
                .outcome
                .results
                .iter()
                .filter(|(case, _)| case.kind() == kind);
            Value::from_iter(results.map(|(case, status)| self.case_json(*case, status)))
        };
        // Advisories are split into warnings and safe deviations from Figure 2.
        let advisories_json = |is_warning: bool| {
            let selected = self
                .outcome
                .advisories
                .iter()
                .filter(|(advisory, _)| advisory.is_warning() == is_warning);
            Value::from_iter(selected.map(|(advisory, example)| {
                json!({
                    "name": advisory.name(),
                    "rule": advisory.rule().name(),
                    "detail": format!("{example}\n{}", advisory.explanation()),
                })
            }))
        };
        json!({
            "outcome": result,
            "stages": cases("stage"),
            "scenarios": cases("scenario"),
            "not_run": Value::from_iter(self.not_run().iter().map(|case| case.name())),
            "allowed": Value::from_iter(self.options.allowed.iter().map(|rule| rule.name())),
            "strict": self.options.strict,
            "warnings": advisories_json(true),
            "deviations": advisories_json(false),
            "failure": self.outcome.failed().map(|run| self.failure_json(run)),
            "notes": self.notes,
        })
    }

    /// The selected cases that an earlier failure has prevented.
    fn not_run(&self) -> &[Case] {
        self.options
            .cases
            .get(self.outcome.results.len()..)
            .unwrap_or_default()
    }

    /// One entry of `stages` or `scenarios`.
    fn case_json(&self, case: Case, status: &Status) -> Value {
        let mut entry = match status {
            Status::Passed { runs, reached } => {
                json!({"result": "passed", "runs": runs, "reached": reached})
            }
            Status::NotReached(reason) => json!({"result": "not_reached", "detail": reason}),
            Status::Failed(run) => json!({
                "result": if run.failure.rule().is_some() { "failed" } else { "error" },
                "seed": run.seed,
                "rule": run.failure.rule().map(Rule::name),
                "error": run.failure.error_kind(),
                "detail": run.failure.detail(),
                "watch": self.watch_command(run),
            }),
        };
        entry[case.kind()] = case.name().into();
        entry["passed"] = matches!(status, Status::Passed { .. }).into();
        entry
    }

    /// The `failure` object of `--json`.
    fn failure_json(&self, run: &FailedRun) -> Value {
        let rule = run.failure.rule();
        let last_step = blamed_step(run).map(|step| {
            let caption = caption(step);
            json!({
                "node": step.action.node.to_string(),
                "input": caption.input,
                "output": caption.output,
                "stderr": caption.stderr,
            })
        });
        json!({
            "stage": if run.case.is_scenario() { Case::ALL_SCENARIOS } else { run.case.name() },
            "scenario": run.case.is_scenario().then(|| run.case.name()),
            "seed": run.seed,
            "nodes": run.trace.setup.node_count,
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

    /// The command that replays the input of the node that is most likely at fault: the node of the
    /// step that caused the failure, or else the leader, or else S1.
    fn debug_command(&self, run: &FailedRun) -> Option<String> {
        let leader = run.trace.running().find(|(_, state)| state.is_leader());
        let suspect = blamed_step(run).map(|step| step.action.node);
        let node = suspect.or(leader.map(|(node, _)| node)).unwrap_or_default();
        let file = input_file(self.directory.as_ref()?, node);
        Some(format!(
            "{} < {}",
            self.command,
            quote(&file.to_string_lossy())
        ))
    }

    /// The command that repeats the run with the same rules and opens it in the web UI.
    fn watch_command(&self, run: &FailedRun) -> String {
        let mut flags = String::new();
        if !run.flaky {
            flags += &format!(
                " --{} {} --seed {}",
                run.case.kind(),
                run.case.name(),
                run.seed
            );
        } else if !Case::defaults().contains(&run.case) {
            // A flaky failure may depend on the runs before it, so the command repeats the whole
            // default check. An optional stage is not part of that, and must be added.
            flags += &format!(" --with {}", run.case.stage().name());
        }
        for rule in &self.options.allowed {
            flags += &format!(" --allow {}", quote(rule.name()));
        }
        if self.options.strict {
            flags += " --strict";
        }
        if let Some(timeout) = self.step_timeout {
            flags += &format!(" --step-timeout {}", timeout.as_secs_f64());
        }
        format!("raftwerk check{flags} --open -- {}", self.command)
    }

    /// With `--keep-going`, lists the cases that did not run, and then the totals.
    fn write_totals(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for case in self.not_run() {
            writeln!(f, "{} not run", case.label())?;
        }
        let optional = Stage::OPTIONAL.map(Case::Stage);
        for case in optional
            .iter()
            .filter(|case| !self.options.cases.contains(case))
        {
            writeln!(f, "{} optional; add --with {}", case.label(), case.name())?;
        }
        let mut passed = 0;
        let mut failed = 0;
        let mut unreached = 0;
        for (_, status) in &self.outcome.results {
            match status {
                Status::Passed { .. } => passed += 1,
                Status::Failed(_) => failed += 1,
                Status::NotReached(_) => unreached += 1,
            }
        }
        writeln!(
            f,
            "\n{passed} passed, {failed} failed, {unreached} not reached."
        )?;
        if failed > 0 {
            writeln!(f, "\nThe first failure:\n")?;
        }
        Ok(())
    }

    /// The broken rule, the steps that lead to it, and how to investigate.
    fn write_failure(&self, f: &mut Formatter<'_>, run: &FailedRun) -> fmt::Result {
        let rule = run.failure.rule();
        let verdict = if rule.is_some() { "FAILED" } else { "ERROR" };
        let steps = count_with_noun(run.original_steps as u64, "step");
        write!(
            f,
            "{} {verdict} with seed {}; {steps}",
            run.case.label(),
            run.seed
        )?;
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
        let Some(last) = blamed_step(run).map(caption) else {
            return section(f, "Final states", &final_states(run).join("\n"));
        };
        section(f, "Last input", &last.input)?;
        section(f, "Output", &last.output)?;
        section(f, "Standard error", &last.stderr)
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.options.keep_going {
            self.write_totals(f)?;
        }
        match self.outcome.failed() {
            Some(run) if has_started(run) => self.write_failure(f, run)?,
            Some(run) => writeln!(f, "{}", run.failure.detail())?,
            None => writeln!(
                f,
                "\nNo rule was broken. Passing is no proof of correctness; --runs tries more seeds."
            )?,
        }
        for (advisory, example) in &self.outcome.advisories {
            let heading = if advisory.is_warning() {
                "Warning"
            } else {
                "Safe, but not Figure 2"
            };
            writeln!(
                f,
                "\n{heading} ({}): {example}\n{}",
                advisory.rule().name(),
                advisory.explanation()
            )?;
        }
        self.notes
            .iter()
            .try_for_each(|note| writeln!(f, "\nNote: {note}"))
    }
}

/// Whether the program could be started. If not, there are no steps to report.
fn has_started(run: &FailedRun) -> bool {
    run.failure.error_kind() != Some(ErrorKind::Start)
}

/// The step that caused the failure, if a single step did.
fn blamed_step(run: &FailedRun) -> Option<&Step> {
    match &run.failure {
        Failure::Rule(Violation { liveness: true, .. }) => None,
        Failure::Rule(Violation {
            cause: Some(number),
            ..
        }) => run
            .trace
            .all_steps
            .iter()
            .find(|step| step.number == *number),
        _ => run.trace.all_steps.last(),
    }
}

/// The steps that the report describes.
fn listed_steps(run: &FailedRun) -> &[Step] {
    let steps = run.trace.numbered_steps();
    let is_request = |step: &Step| matches!(step.action.trigger, Trigger::Request(_));
    // The end of a stalled run is only heartbeats, so show what happened to the last request.
    if run.failure.is_liveness()
        && let Some(request) = steps.iter().rposition(is_request)
    {
        return &steps[request..steps.len().min(request + CONTEXT_STEPS)];
    }
    let is_shrunk = run.failure.is_shrinkable() && !run.flaky;
    let limit = if is_shrunk {
        DETAILED_STEPS
    } else {
        CONTEXT_STEPS
    };
    &steps[run.steps().saturating_sub(limit)..]
}

fn final_states(run: &FailedRun) -> Vec<String> {
    let state = |node: Node| match run.trace.stopped_after_step[node.0] {
        Some(_) => format!("{node}: stopped by the checker"),
        None => format!("{node}: {}", summary(&run.trace.states[node.0])),
    };
    run.trace.nodes().map(state).collect()
}

/// Writes each node's input lines, for replaying them by hand, and the recording.
fn write_files(run: &FailedRun, recording: &[u8], directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    for node in Node::all(MAX_NODES) {
        let path = input_file(directory, node);
        if node.0 < run.trace.setup.node_count {
            let mut file = BufWriter::new(fs::File::create(path)?);
            for step in run
                .trace
                .all_steps
                .iter()
                .filter(|step| step.action.node == node)
            {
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

fn count_with_noun(number: u64, noun: &str) -> String {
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
