//! Removes each rule of the core and verifies that the core's own test for it fails.
//!
//! The table behind `lab/SABOTAGE.md` names the test for each rule. It must pass while every rule
//! is kept.

use anyhow::{Context, Result, bail, ensure};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use crate::steps::SABOTAGE;
use crate::workspace::{Workspace, command_line};

/// The tests of every crate that has rules to break, and what they need, in one build.
pub fn tests() -> String {
    format!("test {SABOTAGE} --lib --bins --test all --test sweeps")
}

/// Printed by a test if the build does not know the rule.
const UNKNOWN: &str = "a rule of that name";

/// A test: its program, and its path there.
type Place = (String, String);

/// Runs the test of every rule without that rule.
pub fn run(workspace: &Workspace) -> Result<()> {
    let tests = tests_of_the_core(workspace)?;
    let table = output(table(workspace).arg("--tests"))?;
    let rows: Vec<_> = table
        .lines()
        .filter_map(|row| row.split_once(' '))
        .collect();
    ensure!(!rows.is_empty(), "the table of rules is empty");
    let mut wrong = Vec::new();
    let named: BTreeSet<&str> = rows.iter().map(|(_, test)| *test).collect();
    for test in named {
        if let Some(at) = tests.get(test)
            && !one(at).output()?.status.success()
        {
            wrong.push(format!("{test} fails while every rule is kept"));
        }
    }
    for (rule, test) in &rows {
        let place = tests.get(*test);
        let miss = place.map_or_else(
            || Ok(Some("is not a test of the core")),
            |at| missed(rule, at),
        );
        if let Some(why) = miss? {
            wrong.push(format!("{rule}: {test} {why}"));
        }
    }
    println!("{} rules removed, {} problems", rows.len(), wrong.len());
    if wrong.is_empty() {
        Ok(())
    } else {
        bail!("{}", wrong.join("\n"))
    }
}

/// The program behind the table, which the build of [`tests`] leaves there. An optimised build would
/// take longer than it saves.
pub fn table(workspace: &Workspace) -> Command {
    let name = format!("debug/sabotage{}", std::env::consts::EXE_SUFFIX);
    workspace.command(workspace.target.join(name))
}

/// Every test of the core by its name.
fn tests_of_the_core(workspace: &Workspace) -> Result<BTreeMap<String, Place>> {
    let list = ["--no-run", "--message-format=json"];
    let built = output(
        workspace
            .cargo()
            .args(tests().split_whitespace())
            .args(list),
    )?;
    let mut tests = BTreeMap::new();
    for line in built.lines() {
        let message: serde_json::Value = serde_json::from_str(line).context("cargo's messages")?;
        let manifest = message["manifest_path"].as_str().map(Path::new);
        let of_core = manifest.is_some_and(|path| path.ends_with("core/Cargo.toml"));
        let Some(program) = message["executable"].as_str().filter(|_| of_core) else {
            continue;
        };
        let listed = output(Command::new(program).args(["--list", "--format", "terse"]))?;
        for path in listed
            .lines()
            .filter_map(|line| line.strip_suffix(": test"))
        {
            let name = path.rsplit("::").next().unwrap_or(path);
            tests.insert(name.to_string(), (program.to_string(), path.to_string()));
        }
    }
    Ok(tests)
}

/// Runs one test.
fn one((program, path): &Place) -> Command {
    let mut command = Command::new(program);
    command.args(["--exact", path]);
    command
}

/// Why a test does not notice a missing rule; `None` if it does.
fn missed(rule: &str, place: &Place) -> Result<Option<&'static str>> {
    let mut command = one(place);
    command.env("RAFTWERK_SABOTAGE", rule);
    let ran = command.output().with_context(|| command_line(&command))?;
    let printed = String::from_utf8_lossy(&ran.stdout) + String::from_utf8_lossy(&ran.stderr);
    Ok(if ran.status.success() {
        Some("passes without it")
    } else if printed.contains(UNKNOWN) {
        Some("does not know that rule")
    } else if !printed.contains("0 passed; 1 failed") {
        Some("did not run as a test")
    } else {
        None
    })
}

/// The output of a program, if it succeeds.
fn output(command: &mut Command) -> Result<String> {
    let ran = command.stderr(std::process::Stdio::inherit()).output();
    let ran = ran.with_context(|| format!("cannot start `{}`", command_line(command)))?;
    ensure!(ran.status.success(), "`{}` failed", command_line(command));
    String::from_utf8(ran.stdout).context("its output is not text")
}
