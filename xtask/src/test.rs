//! `cargo xtask test`: runs the selected steps and summarizes the results.
//!
//! A run has two phases. The first compiles everything and runs the steps that only compute, two at a
//! time, because a build leaves cores idle while it finishes its last crate. The second runs the steps
//! that depend on timers, one at a time, when no compiler can delay their nodes.
//!
//! Each step is a separate process with its own log, and a failure does not stop the others. A step
//! whose tools are missing is skipped, or fails under `CI=true`.
//! The last line is `N passed, N failed, N skipped`, and the exit status is 1 if anything failed.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{self, Stdio};
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

use crate::steps::{JOBS, Outcome, STEPS, Step, When};
use crate::workspace::Workspace;
use crate::{setup, tools};

const PARALLEL_STEPS: usize = 2;
/// Internal flags that make a child process build or check a single step.
const BUILD_FLAG: &str = "--build-step";
const CHECK_FLAG: &str = "--check-step";
/// The exit status of a step that was skipped, as in Automake.
const SKIPPED_STATUS: i32 = 77;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Passed,
    Failed,
    Skipped,
}

/// Runs the steps that the arguments select.
pub fn run(workspace: &Workspace, args: &[String]) -> Result<()> {
    match args {
        [flag, name] if flag == BUILD_FLAG => return find_step(name)?.build(workspace),
        [flag, name] if flag == CHECK_FLAG => return check(workspace, find_step(name)?),
        _ => {}
    }
    if args == ["--list"] {
        for step in STEPS {
            let set = format!("{:?}", step.when).to_lowercase();
            println!("{:<19}{set:<9}{}", step.name, step.about);
        }
        return Ok(());
    }
    let start = Instant::now();
    let results = run_all(workspace, &select_steps(args)?)?;

    eprintln!("\n== summary after {}", format_duration(start.elapsed()));
    for (_, line) in &results {
        eprintln!("{line}");
    }
    let verdicts: Vec<Verdict> = results.iter().map(|(verdict, _)| *verdict).collect();
    println!("{}", format_counts(&verdicts));
    if verdicts.contains(&Verdict::Failed) {
        // Returning an error would print it, but the counts must stay the last line.
        process::exit(1);
    }
    Ok(())
}

/// Returns a verdict and a summary line for each step.
fn run_all(workspace: &Workspace, steps: &[&Step]) -> Result<Vec<(Verdict, String)>> {
    let runner = Runner {
        workspace,
        binary: std::env::current_exe().context("cannot find the xtask binary")?,
        logs: (steps.len() > 1).then(|| workspace.target.join("checks")),
    };
    if let Some(logs) = &runner.logs {
        fs::create_dir_all(logs)?;
        eprintln!("== {} steps; their logs: {}", steps.len(), logs.display());
    }
    let queue = Mutex::new(steps.iter());
    let next = || queue.lock().ok()?.next();
    // Each worker takes steps from the queue and builds them. It runs a step at once, unless the
    // step is timing-sensitive.
    let first_phase = || {
        let mut results = Vec::new();
        let mut deferred = Vec::new();
        while let Some(&step) = next() {
            eprintln!("  started           {}: {}", step.name, step.about);
            let start = Instant::now();
            match runner.build(step) {
                (Verdict::Passed, _) if step.is_timing_sensitive => {
                    eprintln!(
                        "  built  {:>9}  {}",
                        format_duration(start.elapsed()),
                        step.name
                    );
                    deferred.push(step);
                }
                (Verdict::Passed, _) => {
                    results.push(report(step, runner.run(CHECK_FLAG, step), start))
                }
                result => results.push(report(step, result, start)),
            }
        }
        (results, deferred)
    };
    let workers = thread::scope(|scope| {
        let workers = [(); PARALLEL_STEPS].map(|()| scope.spawn(first_phase));
        workers.map(|worker| worker.join().expect("a worker panicked"))
    });
    let (results, deferred): (Vec<_>, Vec<_>) = workers.into_iter().unzip();
    let mut results = results.concat();
    // The second phase: all builds are done, so the timing-sensitive steps run alone.
    for step in deferred.concat() {
        eprintln!("  running           {}", step.name);
        let start = Instant::now();
        results.push(report(step, runner.run(CHECK_FLAG, step), start));
    }
    Ok(results)
}

/// Prints a step's result, and returns its verdict and summary line.
fn report(step: &Step, (verdict, reason): (Verdict, String), start: Instant) -> (Verdict, String) {
    let verdict = match verdict {
        Verdict::Skipped if tools::is_ci() => Verdict::Failed,
        verdict => verdict,
    };
    let line = result_line(step, verdict, &reason, start.elapsed());
    eprintln!("{line}");
    (verdict, line)
}

/// Runs steps in child processes. Each method returns a verdict, and the reason unless it is a pass.
struct Runner<'a> {
    workspace: &'a Workspace,
    binary: PathBuf,
    /// The directory for the steps' output. Without it, they write to the terminal.
    logs: Option<PathBuf>,
}

impl Runner<'_> {
    /// Provides the step's requirements, and compiles what it runs.
    fn build(&self, step: &Step) -> (Verdict, String) {
        let needs = match step.needs(self.workspace) {
            Ok(needs) => needs,
            Err(error) => return (Verdict::Failed, format!("{error:#}")),
        };
        match setup::require(self.workspace, &needs) {
            Ok(()) => self.run(BUILD_FLAG, step),
            Err(error) => (Verdict::Skipped, format!("{error:#}")),
        }
    }

    /// Builds or checks a step in a child process. `flag` is [`BUILD_FLAG`] or [`CHECK_FLAG`].
    fn run(&self, flag: &str, step: &Step) -> (Verdict, String) {
        let result = self.try_run(flag, step);
        result.unwrap_or_else(|error| (Verdict::Failed, format!("{error:#}")))
    }

    /// Prints the log of a step that fails.
    fn try_run(&self, flag: &str, step: &Step) -> Result<(Verdict, String)> {
        let mut command = process::Command::new(&self.binary);
        command.args(["test", flag, step.name]);
        command.current_dir(&self.workspace.root);
        command.stdin(Stdio::null());
        let logs = self.logs.as_ref();
        let log = logs.map(|logs| logs.join(format!("{}.log", step.name)));
        if let Some(log) = &log {
            // The build starts an empty log, and the check appends to it.
            if flag == BUILD_FLAG {
                File::create(log)?;
            }
            let file = File::options().append(true).open(log)?;
            command.stdout(file.try_clone()?).stderr(file);
        }
        let verdict = match command.status()?.code() {
            Some(0) => return Ok((Verdict::Passed, String::new())),
            Some(SKIPPED_STATUS) => Verdict::Skipped,
            _ => Verdict::Failed,
        };
        let output = log.as_ref().map(fs::read).transpose()?.unwrap_or_default();
        let output = String::from_utf8_lossy(&output);
        if verdict == Verdict::Failed && log.is_some() {
            eprintln!("\n== the log of {}\n{output}", step.name);
        }
        Ok((verdict, reason(&output)))
    }
}

/// The last line of a step's log, and the panic of its first failed test. CI services may keep only
/// the end of a long output, so the summary has to be enough to start debugging.
fn reason(log: &str) -> String {
    let last = log.lines().last().unwrap_or_default();
    let failures = log.lines().skip_while(|line| *line != "failures:");
    let panic = failures.skip_while(|line| !line.contains(" panicked at "));
    let mut lines = vec![last.trim_start_matches("xtask: ")];
    lines.extend(panic.take(4).take_while(|line| !line.is_empty()));
    lines.join("\n      ")
}

/// Checks one step in this process.
fn check(workspace: &Workspace, step: &Step) -> Result<()> {
    if let Outcome::Skipped(reason) = step.check(workspace)? {
        eprintln!("{reason}");
        process::exit(SKIPPED_STATUS);
    }
    Ok(())
}

/// Returns the steps that the arguments select, in their defined order.
fn select_steps(args: &[String]) -> Result<Vec<&'static Step>> {
    let mut set_flags = Vec::new();
    let mut names = Vec::new();
    let mut skipped = Vec::new();
    let mut job = None;
    let mut args = args.iter().map(String::as_str);
    while let Some(arg) = args.next() {
        match arg {
            "--fast" | "--all" | "--soak" => set_flags.push(arg),
            "--skip" => skipped.push(find_step(args.next().context("--skip needs a step")?)?.name),
            "--job" => {
                job = args.next().filter(|name| JOBS.contains(name));
                ensure!(job.is_some(), "--job needs one of: {}", JOBS.join(" "));
            }
            name => names.push(find_step(name)?.name),
        }
    }
    ensure!(
        set_flags.is_empty() || (set_flags.len() == 1 && names.is_empty()),
        "give one of --fast, --all and --soak, or the names of steps"
    );
    let is_selected = |step: &&Step| match set_flags[..] {
        _ if skipped.contains(&step.name) => false,
        _ if job.is_some_and(|job| job != step.job()) => false,
        _ if !names.is_empty() => names.contains(&step.name),
        ["--fast"] => step.when == When::Fast,
        ["--all"] => step.when != When::Soak,
        ["--soak"] => step.when == When::Soak,
        _ => matches!(step.when, When::Fast | When::Default),
    };
    Ok(STEPS.iter().filter(is_selected).collect())
}

/// Looks up a step by its name.
fn find_step(name: &str) -> Result<&'static Step> {
    let Some(step) = STEPS.iter().find(|step| step.name == name) else {
        let known: Vec<&str> = STEPS.iter().map(|step| step.name).collect();
        bail!("unknown step {name:?}; the steps are: {}", known.join(" "));
    };
    Ok(step)
}

fn result_line(step: &Step, verdict: Verdict, reason: &str, time: Duration) -> String {
    let word = match verdict {
        Verdict::Passed => "passed",
        Verdict::Failed => "FAILED",
        Verdict::Skipped => "skipped",
    };
    let colon = if reason.is_empty() { "" } else { ": " };
    format!(
        "  {word:<7}{:>9}  {}{colon}{reason}",
        format_duration(time),
        step.name
    )
}

fn format_counts(verdicts: &[Verdict]) -> String {
    let [passed, failed, skipped] = [Verdict::Passed, Verdict::Failed, Verdict::Skipped]
        .map(|kind| verdicts.iter().filter(|verdict| **verdict == kind).count());
    format!("{passed} passed, {failed} failed, {skipped} skipped")
}

fn format_duration(time: Duration) -> String {
    let seconds = time.as_secs_f64();
    if seconds < 60.0 {
        format!("{seconds:.1} s")
    } else {
        format!("{}:{:02} min", time.as_secs() / 60, time.as_secs() % 60)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn steps(line: &str) -> Result<Vec<&'static Step>> {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        select_steps(&args)
    }

    fn names(line: &str) -> Vec<&'static str> {
        steps(line).unwrap().iter().map(|step| step.name).collect()
    }

    #[test]
    fn reason_includes_the_first_panic() {
        let log = "failures:\n\nthread 'a' panicked at a.rs:1:\nlost\n\nmore\nxtask: failed";
        let expected = "failed\n      thread 'a' panicked at a.rs:1:\n      lost";
        assert_eq!(reason(log), expected);
        assert_eq!(reason("one\nxtask: two"), "two");
    }

    #[test]
    fn selects_steps() {
        assert!(names("").contains(&"browser"));
        assert!(names("--all").contains(&"browser-full"));
        assert!(!names("").contains(&"browser-full"));
        assert!(names("--fast").contains(&"unit"));
        assert!(!names("--fast").contains(&"browser"));
        assert!(!names("").contains(&"trunk"));
        assert!(names("--soak").contains(&"trunk"));
        assert!(!names("--soak").contains(&"browser"));
        // Steps run in their defined order, not in the order of the arguments.
        assert_eq!(names("ui-release format"), ["format", "ui-release"]);
        assert_eq!(names("ui-release format --skip ui-release"), ["format"]);
        assert_eq!(names("--skip unit").len(), names("").len() - 1);
    }

    #[test]
    fn workflow_jobs_run_every_step_once() {
        let root = Workspace::find().unwrap().root;
        let workflow = fs::read_to_string(root.join(".github/workflows/checks.yml")).unwrap();
        assert!(workflow.contains(&format!("'{JOBS:?}'")));
        let mut divided = JOBS
            .map(|job| names(&format!("--all --job {job}")))
            .concat();
        let mut all = names("--all");
        divided.sort_unstable();
        all.sort_unstable();
        assert_eq!(divided, all);
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for line in [
            "nonsense",
            "--fast --soak",
            "--fast browser",
            "--fsat",
            "--skip",
            "--skip nonsense",
            "--job",
            "--job nonsense",
        ] {
            assert!(steps(line).is_err(), "{line}");
        }
    }

    /// CI runs the fast steps on macOS, where a missing tool would be a failure.
    #[test]
    fn the_fast_steps_need_only_rust() {
        let workspace = Workspace::find().unwrap();
        for step in steps("--fast").unwrap() {
            for need in step.needs(&workspace).unwrap() {
                assert_matches!(need, setup::Need::Component { .. }, "{}", step.name);
            }
        }
    }

    /// A shell script stands in for the xtask binary.
    #[cfg(unix)]
    #[test]
    fn exit_status_determines_verdict() {
        let workspace = Workspace::find().unwrap();
        let dir = std::env::temp_dir().join(format!("raftwerk-steps-{}", process::id()));
        fs::create_dir_all(&dir).unwrap();
        // `sh` treats the first argument, `test`, as the name of its script.
        let workspace = Workspace {
            root: dir.clone(),
            ..workspace
        };
        let runner = Runner {
            workspace: &workspace,
            binary: "sh".into(),
            logs: Some(dir.clone()),
        };
        let results = ["exit 0", "exit 1", "kill -9 $$", "exit 77", "exit 0"].map(|ending| {
            let script = format!("echo first; echo because >&2; {ending}");
            fs::write(dir.join("test"), script).unwrap();
            runner.run(BUILD_FLAG, &STEPS[0])
        });
        fs::remove_dir_all(&dir).unwrap();
        // Status 77 skips the step, and the last line of its output is the reason.
        assert_eq!(results[3].1, "because");
        let verdicts = results.map(|(verdict, _)| verdict);
        assert_eq!(format_counts(&verdicts), "2 passed, 2 failed, 1 skipped");
    }
}
