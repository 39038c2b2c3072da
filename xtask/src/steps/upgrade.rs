//! Builds the last release from the git history, and runs the upgrade tests against it.

use super::Outcome;
use super::suite::PROCESSES;
use crate::workspace::{Workspace, run_checked};
use anyhow::{Result, ensure};
use std::path::PathBuf;
use std::process::Stdio;

/// The commit of version 0.11.0.
pub const LAST_RELEASE: &str = "6c198e019f25eab0d9f4079405f9111899ab11c4";

/// Upgrades a cluster from the last release, under load.
pub fn run(workspace: &Workspace) -> Result<Outcome> {
    if !has_commit(workspace, LAST_RELEASE)? {
        let reason = format!(
            "the commit {LAST_RELEASE} is not in this clone, so the released binary cannot be built: \
             `git fetch --unshallow`"
        );
        // Only a shallow clone may lack the commit. In a full clone, the commit ID is wrong.
        ensure!(is_shallow(workspace)?, "{reason}");
        if !fetch(workspace, LAST_RELEASE)? {
            return Ok(Outcome::Skipped(reason));
        }
    }
    let released = build(workspace, LAST_RELEASE)?;
    let mut tests =
        PROCESSES.matching(workspace, &["--ignored", "upgrade::", "ranges::released::"])?;
    run_checked(tests.env("RAFTWERK_RELEASED", released))?;
    Ok(Outcome::Passed)
}

fn has_commit(workspace: &Workspace, commit: &str) -> Result<bool> {
    let mut git = workspace.command("git");
    let found = git.args(["cat-file", "-e", &format!("{commit}^{{commit}}")]);
    Ok(found.output()?.status.success())
}

/// Fetches only this commit, if the remote can be reached without asking the user.
fn fetch(workspace: &Workspace, commit: &str) -> Result<bool> {
    let mut git = workspace.command("git");
    let git = git.args(["fetch", "--quiet", "--depth", "1", "origin", commit]);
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

/// Builds a commit in its own target directory, so that later runs reuse the result.
fn build(workspace: &Workspace, commit: &str) -> Result<PathBuf> {
    let dir = workspace.target.join(format!("released-{commit:.7}"));
    let source = dir.join("source");
    workspace.export(commit, &source)?;
    let mut cargo = workspace.cargo();
    cargo.args(["build", "-p", "raftwerk-native"]);
    cargo.arg("--target-dir").arg(dir.join("target"));
    run_checked(cargo.current_dir(&source))?;
    Ok(dir.join("target/debug/raftwerk"))
}
