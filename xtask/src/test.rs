//! `cargo xtask test`: runs the selected steps and summarizes the results.
//!
//! Two steps run at a time, because each leaves cores idle: a build ends with one large crate, and
//! process tests wait for timers. Each step is a separate process with its own log, and a failure does
//! not stop the others. A step whose tools cannot be installed is skipped, or fails under `CI=true`.
//! The last line is `N passed, N failed, N skipped`, and the exit status is 1 if anything failed.

use std::fs::{self, File};
use std::path::Path;
use std::process::{self, Stdio};
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

use crate::steps::{Outcome, STEPS, Step, When};
use crate::workspace::Workspace;
use crate::{setup, tools};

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

/// Runs the steps that the arguments select.
pub fn run(workspace: &Workspace, args: &[String]) -> Result<()> {
    if let [flag, name] = args
        && flag == ALONE
    {
        return alone(workspace, named(name)?);
    }
    if args == ["--list"] {
        for step in STEPS {
            let set = format!("{:?}", step.when).to_lowercase();
            println!("{:<16}{set:<9}{}", step.name, step.about);
        }
        return Ok(());
    }
    let start = Instant::now();
    let results = run_all(workspace, &chosen(args)?)?;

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

/// Returns a verdict and a summary line for each step.
fn run_all(workspace: &Workspace, steps: &[&Step]) -> Result<Vec<(Verdict, String)>> {
    let program = std::env::current_exe().context("cannot find this program on disk")?;
    let logs = workspace.target.join("checks");
    fs::create_dir_all(&logs)?;
    let queue = Mutex::new(steps.iter());
    let next = || queue.lock().ok()?.next();
    let results = Mutex::new(Vec::new());
    let work = || {
        while let Some(step) = next() {
            eprintln!("  started           {}: {}", step.name, step.about);
            let start = Instant::now();
            let log = (steps.len() > 1).then(|| logs.join(format!("{}.log", step.name)));
            let (verdict, note) = match setup::require(workspace, &step.needs.concat()) {
                Err(why) => (Verdict::Skipped, format!("{why:#}")),
                Ok(()) => in_a_process(workspace, &program, step, log.as_deref())
                    .unwrap_or_else(|why| (Verdict::Failed, format!("{why:#}"))),
            };
            let verdict = match verdict {
                Verdict::Skipped if tools::is_ci() => Verdict::Failed,
                verdict => verdict,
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
    if step.low_priority {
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
        ["--fast"] => step.when == When::Fast,
        ["--all"] => step.when != When::Soak,
        ["--soak"] => step.when == When::Soak,
        _ => matches!(step.when, When::Fast | When::Default),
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
        assert!(!names("").contains(&"playground"));
        assert!(names("--fast").contains(&"unit"));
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

    /// The workflow runs them on macOS, where a missing tool would be a failure.
    #[test]
    fn the_fast_steps_need_only_rust() {
        for step in steps("--fast").unwrap() {
            for need in step.needs.concat() {
                assert!(matches!(need, setup::Need::Component(..)), "{}", step.name);
            }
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
