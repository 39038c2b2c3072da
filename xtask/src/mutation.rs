//! Verifies that each core mutant makes its unit test fail.
//!
//! `tests/lab/mutants.txt` names the test for each mutant. That test must also pass without the mutant.

use anyhow::{Context, Result, bail, ensure};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use crate::steps::WITH_MUTANTS;
use crate::workspace::{Workspace, command_line};

/// The cargo arguments that build and run the tests of all crates with mutants, in one build.
pub fn cargo_test_args() -> String {
    format!("test {WITH_MUTANTS} --lib --bins --test all --test sweeps")
}

/// Part of a test's panic message if the build has no mutant with the requested name.
const UNKNOWN_MUTANT: &str = "a rule of that name";

/// The core's tests enable the mutant that this environment variable names.
const MUTANT_VARIABLE: &str = "RAFTWERK_SABOTAGE";

struct TestLocation {
    binary: String,
    /// The test's full name within the binary, such as `module::test`.
    path: String,
}

/// Checks that the core's tests catch its mutants. A mutant is a deliberate bug that removes one
/// Raft rule, and names one test. That test must pass without the mutant, and fail with it.
pub fn run(workspace: &Workspace) -> Result<()> {
    let tests_by_name = core_tests(workspace)?;
    let table = output(mutation_command(workspace).arg("--tests"))?;
    let rows: Vec<_> = table
        .lines()
        .filter_map(|row| row.split_once(' '))
        .collect();
    ensure!(!rows.is_empty(), "the manifest lists no core mutants");
    // Each row names a mutant and its test. First, every test must pass without a mutant.
    let mut problems = Vec::new();
    let test_names: BTreeSet<&str> = rows.iter().map(|(_, test)| *test).collect();
    for test in test_names {
        if let Some(location) = tests_by_name.get(test)
            && !test_command(location).output()?.status.success()
        {
            problems.push(format!("{test} fails without a mutant"));
        }
    }
    // Then each test must fail with its mutant enabled.
    for (mutant, test) in &rows {
        let problem = match tests_by_name.get(*test) {
            Some(location) => survival_reason(mutant, location)?,
            None => Some("is not a test of the core"),
        };
        if let Some(reason) = problem {
            problems.push(format!("{mutant}: {test} {reason}"));
        }
    }
    println!("{} rules removed, {} problems", rows.len(), problems.len());
    if problems.is_empty() {
        Ok(())
    } else {
        bail!("{}", problems.join("\n"))
    }
}

/// The lab's `mutation` binary, which cargo builds along with the tests. An optimized build would
/// take longer than it saves.
pub fn mutation_command(workspace: &Workspace) -> Command {
    let name = format!("debug/mutation{}", std::env::consts::EXE_SUFFIX);
    workspace.command(workspace.target.join(name))
}

/// Builds the core's tests, and indexes them by function name.
fn core_tests(workspace: &Workspace) -> Result<BTreeMap<String, TestLocation>> {
    let build_only = ["--no-run", "--message-format=json"];
    let built = output(
        workspace
            .cargo()
            .args(cargo_test_args().split_whitespace())
            .args(build_only),
    )?;
    let mut tests_by_name = BTreeMap::new();
    // Cargo prints one JSON message per artifact. Ask each of the core's test binaries for its
    // tests.
    for line in built.lines() {
        let message: serde_json::Value =
            serde_json::from_str(line).context("invalid JSON from cargo")?;
        let manifest = message["manifest_path"].as_str().map(Path::new);
        let is_core = manifest.is_some_and(|path| path.ends_with("core/Cargo.toml"));
        let Some(binary) = message["executable"].as_str().filter(|_| is_core) else {
            continue;
        };
        let listed = output(Command::new(binary).args(["--list", "--format", "terse"]))?;
        for path in listed
            .lines()
            .filter_map(|line| line.strip_suffix(": test"))
        {
            let name = path.rsplit("::").next().unwrap_or(path);
            let location = TestLocation {
                binary: binary.to_string(),
                path: path.to_string(),
            };
            tests_by_name.insert(name.to_string(), location);
        }
    }
    Ok(tests_by_name)
}

/// The command that runs exactly one test.
fn test_command(test: &TestLocation) -> Command {
    let mut command = Command::new(&test.binary);
    command.arg("--exact").arg(&test.path);
    command
}

/// Runs a test with a mutant. Returns `None` if the test catches it, and otherwise the reason.
fn survival_reason(mutant: &str, location: &TestLocation) -> Result<Option<&'static str>> {
    let mut command = test_command(location);
    command.env(MUTANT_VARIABLE, mutant);
    let result = command.output().with_context(|| command_line(&command))?;
    let printed = String::from_utf8_lossy(&result.stdout) + String::from_utf8_lossy(&result.stderr);
    Ok(if result.status.success() {
        Some("passes with the mutant")
    } else if printed.contains(UNKNOWN_MUTANT) {
        Some("does not know the mutant")
    } else if !printed.contains("0 passed; 1 failed") {
        Some("did not run as a test")
    } else {
        None
    })
}

/// Runs a command and returns its output. A failure status is an error.
fn output(command: &mut Command) -> Result<String> {
    let result = command.stderr(std::process::Stdio::inherit()).output();
    let result = result.with_context(|| format!("cannot start `{}`", command_line(command)))?;
    ensure!(
        result.status.success(),
        "`{}` failed",
        command_line(command)
    );
    String::from_utf8(result.stdout).context("the output is not UTF-8")
}
