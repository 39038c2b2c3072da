//! Builds the released program from the repository's history, for the tests that upgrade from it.

use super::{AS_SHIPPED, Outcome, passed};
use crate::workspace::{Workspace, must};
use anyhow::{Result, ensure};
use std::path::PathBuf;
use std::process::Stdio;

/// The newest released commit. Its nodes work together with those of this build, and this build
/// reads its data.
const RELEASED: &str = "698b3daa5077c1258e4ca4f50ab603b2c02a97ef";

/// Upgrades a cluster from the released program, node by node and under load.
pub fn run(workspace: &Workspace) -> Result<Outcome> {
    if !has_commit(workspace)? {
        let why = format!(
            "the commit {RELEASED} is not in this clone, so the released program cannot be built: \
             `git fetch --unshallow`"
        );
        ensure!(is_shallow(workspace)?, "{why}");
        if !fetch(workspace)? {
            return Ok(Outcome::Skipped(why));
        }
    }
    let released = build(workspace)?;
    let mut tests = workspace.cargo();
    tests.arg("test").args(AS_SHIPPED.split(' '));
    tests.args(["--test", "processes", "--", "--ignored", "upgrade::"]);
    passed(must(tests.env("RAFTWERK_RELEASED", released)))
}

fn has_commit(workspace: &Workspace) -> Result<bool> {
    let mut git = workspace.command("git");
    let found = git.args(["cat-file", "-e", &format!("{RELEASED}^{{commit}}")]);
    Ok(found.output()?.status.success())
}

/// Fetches only this commit, if the remote can be reached without asking the user.
fn fetch(workspace: &Workspace) -> Result<bool> {
    let mut git = workspace.command("git");
    let git = git.args(["fetch", "--quiet", "--depth", "1", "origin", RELEASED]);
    let fetched = git.env("GIT_TERMINAL_PROMPT", "0").stdin(Stdio::null());
    Ok(fetched.output()?.status.success())
}

fn is_shallow(workspace: &Workspace) -> Result<bool> {
    let mut git = workspace.command("git");
    let output = git
        .args(["rev-parse", "--is-shallow-repository"])
        .output()?;
    Ok(output.stdout.starts_with(b"true"))
}

/// Builds it in a folder that no other build uses, so that this takes its time only once.
fn build(workspace: &Workspace) -> Result<PathBuf> {
    let place = workspace.target.join(format!("released-{RELEASED:.7}"));
    let source = place.join("source");
    workspace.export(RELEASED, &source)?;
    let mut cargo = workspace.cargo();
    cargo.args(["build", "-p", "raftwerk-native"]);
    cargo.arg("--target-dir").arg(place.join("target"));
    must(cargo.current_dir(&source))?;
    Ok(place.join("target/debug/raftwerk"))
}
