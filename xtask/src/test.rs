//! `cargo xtask test`: installs what the chosen checks need, runs them, and counts.
//!
//! Two steps run at a time, because each leaves cores idle: a build ends with one large crate, and
//! tests of real processes wait for timers. Each step is a process of its own with its own log. A failed
//! step does not stop the others, so one run reports everything. The last line is `N passed, N failed,
//! N skipped`; the status is 1 if anything failed.

use std::fs::{self, File};
use std::path::Path;
use std::process::{self, Stdio};
use std::sync::{Mutex, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

use crate::changes::Changes;
use crate::setup::{Missing, Need};
use crate::steps::{Outcome, STEPS, Step, When};
use crate::workspace::Workspace;

const AT_A_TIME: usize = 2;
/// As much as that of the threads for long work in a node.
#[cfg(unix)]
const NICENESS: i32 = 10;
/// Makes this program run one step, and nothing else.
const ALONE: &str = "--alone";
/// The exit status of a step that was skipped, as in Automake.
const SKIPPED: i32 = 77;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Passed,
    Failed,
    Skipped,
}

/// Runs the selected steps: `--fast`, `--all`, `--soak` or the named ones; by default those of a change.
pub fn run(workspace: &Workspace, args: &[String]) -> Result<()> {
    if let [flag, name] = args
        && flag == ALONE
    {
        return alone(workspace, named(name)?);
    }
    let changes = args.is_empty().then(|| Changes::find(workspace));
    let (steps, untouched): (Vec<&Step>, Vec<&Step>) =
        (chosen(args)?.into_iter()).partition(|step| match (step.when, &changes) {
            (When::Changed(paths), Some(changes)) => changes.touch(paths),
            _ => true,
        });
    let start = Instant::now();
    let needs: Vec<Need> = steps.iter().flat_map(|step| step.needs()).collect();
    let missing = Missing::find(workspace, &needs)?;
    let mut results = run_all(workspace, &steps, &missing)?;
    for step in untouched {
        let why = "its files have not changed; --all runs it";
        let line = result_line(step, Verdict::Skipped, why, Duration::ZERO);
        results.push((Verdict::Skipped, line));
    }

    eprintln!("\n== summary after {}", shown(start.elapsed()));
    for (_, line) in &results {
        eprintln!("{line}");
    }
    let verdicts: Vec<Verdict> = results.iter().map(|(verdict, _)| *verdict).collect();
    println!("{}", counted(&verdicts));
    if verdicts.contains(&Verdict::Failed) {
        // An error would be printed, and the count must stay the last line.
        process::exit(1);
    }
    Ok(())
}

/// Installs beside the first steps, which need nothing. Returns a verdict and a line for each step.
fn run_all(
    workspace: &Workspace,
    steps: &[&Step],
    missing: &Missing,
) -> Result<Vec<(Verdict, String)>> {
    let program = std::env::current_exe().context("cannot find this program on disk")?;
    let logs = workspace.target.join("checks");
    fs::create_dir_all(&logs)?;
    let installed = OnceLock::<Result<()>>::new();
    let queue = Mutex::new(steps.iter());
    let next = || queue.lock().ok()?.next();
    let results = Mutex::new(Vec::new());
    let work = || {
        while let Some(step) = next() {
            let waits = step.needs().any(|need| missing.contains(need));
            let setup = waits.then(|| installed.wait().as_ref().err()).flatten();
            eprintln!("  started           {}: {}", step.name, step.about);
            let start = Instant::now();
            let log = (steps.len() > 1).then(|| logs.join(format!("{}.log", step.name)));
            let (verdict, note) = match setup {
                Some(why) => (Verdict::Failed, format!("the set-up failed: {why:#}")),
                None => in_a_process(workspace, &program, step, log.as_deref())
                    .unwrap_or_else(|why| (Verdict::Failed, format!("{why:#}"))),
            };
            let line = result_line(step, verdict, &note, start.elapsed());
            eprintln!("{line}");
            let mut results = results.lock().expect("nothing panics with the lock");
            results.push((verdict, line));
        }
    };
    if steps.len() > 1 {
        eprintln!("== {} steps; their logs: {}", steps.len(), logs.display());
    }
    thread::scope(|scope| {
        for _ in 0..AT_A_TIME {
            scope.spawn(work);
        }
        installed.get_or_init(|| missing.install(workspace));
    });
    Ok(results.into_inner()?)
}

/// Runs a step, which writes to its log or else to the terminal. Prints the log of a step that fails.
/// The note is the reason that the step has given, as its last line.
fn in_a_process(
    workspace: &Workspace,
    program: &Path,
    step: &Step,
    log: Option<&Path>,
) -> Result<(Verdict, String)> {
    let mut command = process::Command::new(program);
    command.args(["test", ALONE, step.name]);
    command.current_dir(&workspace.root).stdin(Stdio::null());
    if let Some(log) = log {
        let file = File::create(log)?;
        command.stdout(file.try_clone()?).stderr(file);
    }
    let verdict = match command.status()?.code() {
        Some(0) => return Ok((Verdict::Passed, String::new())),
        Some(SKIPPED) => Verdict::Skipped,
        _ => Verdict::Failed,
    };
    let printed = log.map(fs::read).transpose()?.unwrap_or_default();
    let printed = String::from_utf8_lossy(&printed);
    if verdict == Verdict::Failed && log.is_some() {
        eprintln!("\n== the log of {}\n{printed}", step.name);
    }
    let last = printed.lines().last().unwrap_or_default();
    Ok((verdict, last.trim_start_matches("xtask: ").to_string()))
}

/// What that process does.
fn alone(workspace: &Workspace, step: &Step) -> Result<()> {
    if step.is_patient {
        lower_priority();
    }
    if let Outcome::Skipped(why) = step.run(workspace)? {
        eprintln!("{why}");
        process::exit(SKIPPED);
    }
    Ok(())
}

/// A node does long work at a lower priority than its own. Beside compilers and storms of the usual
/// priority, that work would get so little time that requests of tests would run into their limits.
fn lower_priority() {
    // If this is not allowed, the step still checks the same.
    #[cfg(unix)]
    let _ = rustix::process::nice(NICENESS);
}

fn chosen(args: &[String]) -> Result<Vec<&'static Step>> {
    let (flags, names): (Vec<&str>, Vec<&str>) = args
        .iter()
        .map(String::as_str)
        .partition(|arg| ["--fast", "--all", "--soak"].contains(arg));
    ensure!(
        flags.is_empty() || args.len() == 1,
        "give one of --fast, --all and --soak, or the names of steps"
    );
    for name in &names {
        named(name)?;
    }
    let wanted = |step: &&Step| match flags[..] {
        _ if !names.is_empty() => names.contains(&step.name),
        ["--fast"] => matches!(step.when, When::Always | When::Fast),
        ["--soak"] => step.when == When::Soak,
        _ => matches!(step.when, When::Always | When::Full | When::Changed(_)),
    };
    Ok(STEPS.iter().filter(wanted).collect())
}

fn named(name: &str) -> Result<&'static Step> {
    let Some(step) = STEPS.iter().find(|step| step.name == name) else {
        let known: Vec<&str> = STEPS.iter().map(|step| step.name).collect();
        bail!("unknown step {name:?}; the steps are: {}", known.join(" "));
    };
    Ok(step)
}

fn result_line(step: &Step, verdict: Verdict, note: &str, time: Duration) -> String {
    let word = match verdict {
        Verdict::Passed => "passed",
        Verdict::Failed => "FAILED",
        Verdict::Skipped => "skipped",
    };
    let colon = if note.is_empty() { "" } else { ": " };
    format!("  {word:<7}{:>9}  {}{colon}{note}", shown(time), step.name)
}

fn counted(verdicts: &[Verdict]) -> String {
    let [passed, failed, skipped] = [Verdict::Passed, Verdict::Failed, Verdict::Skipped]
        .map(|kind| verdicts.iter().filter(|verdict| **verdict == kind).count());
    format!("{passed} passed, {failed} failed, {skipped} skipped")
}

fn shown(time: Duration) -> String {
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

    fn steps(line: &str) -> Result<Vec<&'static Step>> {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        chosen(&args)
    }

    fn names(line: &str) -> Vec<&'static str> {
        steps(line).unwrap().iter().map(|step| step.name).collect()
    }

    #[test]
    fn chooses_steps() {
        assert!(names("").contains(&"browser"));
        assert!(names("--all").contains(&"playground"));
        assert!(!names("").contains(&"storm-small"));
        assert!(names("--fast").contains(&"storm-small"));
        assert!(!names("--fast").contains(&"browser"));
        assert!(!names("").contains(&"trunk"));
        assert!(names("--soak").contains(&"trunk"));
        assert!(!names("--soak").contains(&"browser"));
        assert_eq!(names("page format"), ["format", "page"]);
    }

    #[test]
    fn no_argument_is_ignored() {
        for line in ["nonsense", "--fast --soak", "--fast browser", "--fsat"] {
            assert!(steps(line).is_err(), "{line}");
        }
    }

    /// The workflow runs them on macOS, and the error of the set-up says so.
    #[test]
    fn the_fast_steps_need_nothing() {
        for step in steps("--fast").unwrap() {
            assert_eq!(step.needs().next(), None, "{}", step.name);
        }
    }

    /// A script stands in for this program.
    #[cfg(unix)]
    #[test]
    fn the_end_of_a_process_is_the_verdict_of_its_step() {
        let workspace = Workspace::find().unwrap();
        let folder = std::env::temp_dir().join(format!("raftwerk-steps-{}", process::id()));
        fs::create_dir_all(&folder).unwrap();
        // The shell takes the first argument, `test`, for the name of its script.
        let workspace = Workspace {
            root: folder.clone(),
            ..workspace
        };
        let ends = ["exit 0", "exit 1", "kill -9 $$", "exit 77", "exit 0"].map(|end| {
            let script = format!("echo first; echo because >&2; {end}");
            fs::write(folder.join("test"), script).unwrap();
            let log = folder.join("log");
            in_a_process(&workspace, "sh".as_ref(), &STEPS[0], Some(&log)).unwrap()
        });
        fs::remove_dir_all(&folder).unwrap();
        assert_eq!(ends[3].1, "because");
        let verdicts = ends.map(|(verdict, _)| verdict);
        assert_eq!(counted(&verdicts), "2 passed, 2 failed, 1 skipped");
    }
}
