//! Builds each release from the git history, and runs the upgrade tests against it.

use super::Outcome;
use super::suite::PROCESSES;
use crate::workspace::{Workspace, run_checked};
use anyhow::{Result, ensure};
use std::path::PathBuf;
use std::process::Stdio;

/// The oldest release that supports a rolling upgrade to this build. Older ones upgrade through it.
const INTERMEDIATE: &str = "d4c2f89dd7bca64c62f29473169902489c6e8aa5";

/// The released commits, newest first, and the tests for each.
const RELEASED: [(&str, &[&str]); 9] = [
    // Version 0.9.0.
    (
        "1be5bb2cd8fab1cc3fc25c175fb2b601265e5ba8",
        &[
            "upgrade::with_",
            "upgrade::bootstrapped_",
            "ranges::released::",
        ],
    ),
    // Version 0.8.0.
    (
        "91614b911d89d639b9b6fdbf4d689255d3a4d856",
        &[
            "upgrade::with_",
            "upgrade::bootstrapped_",
            "ranges::released::",
        ],
    ),
    // Version 0.7.0.
    (
        "5cdc5db82e06a2b7375189d3ece8487354052d00",
        &[
            "upgrade::with_",
            "upgrade::bootstrapped_",
            "ranges::released::",
        ],
    ),
    // Version 0.6.0.
    (
        "741c04430860ba112cccc163efa5b63d4f4b8855",
        &[
            "upgrade::with_",
            "upgrade::bootstrapped_",
            "ranges::released::",
        ],
    ),
    // Version 0.5.0.
    (
        "23563b8ae0085de46fbe6ddb19e5a797d5cdc2c9",
        &["upgrade::with_", "ranges::released::"],
    ),
    // Version 0.4.0.
    (
        "d27f1209ddfda21408ae4d514499547f852a16af",
        &["upgrade::with_", "ranges::released::"],
    ),
    (INTERMEDIATE, &["upgrade::with_", "ranges::released::"]),
    (
        "e3c4c09bea57fccdaaec41e63361d4394ac9f176",
        &["upgrade::older_", "ranges::released::a_stopped_"],
    ),
    (
        "698b3daa5077c1258e4ca4f50ab603b2c02a97ef",
        &["upgrade::older_"],
    ),
];

/// Upgrades a cluster from each release, under load.
pub fn run(workspace: &Workspace) -> Result<Outcome> {
    // The binary of `INTERMEDIATE`. `RELEASED` is ordered newest first, so it is built before the
    // older releases that need it.
    let mut intermediate = PathBuf::new();
    for (commit, filters) in RELEASED {
        if !has_commit(workspace, commit)? {
            let reason = format!(
                "the commit {commit} is not in this clone, so the released binary cannot be built: \
                 `git fetch --unshallow`"
            );
            // Only a shallow clone may lack the commit. In a full clone, the commit ID is wrong.
            ensure!(is_shallow(workspace)?, "{reason}");
            if !fetch(workspace, commit)? {
                return Ok(Outcome::Skipped(reason));
            }
        }
        let released = build(workspace, commit)?;
        if commit == INTERMEDIATE {
            intermediate.clone_from(&released);
        }
        let mut tests = PROCESSES.matching(workspace, &[&["--ignored"], filters].concat())?;
        // The tests upgrade from the binary in `RAFTWERK_RELEASED`. If that is too old for a direct
        // upgrade, they first upgrade to the intermediate release in `RAFTWERK_PREVIOUS`.
        tests.env("RAFTWERK_PREVIOUS", &intermediate);
        run_checked(tests.env("RAFTWERK_RELEASED", released))?;
    }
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
    // The releases declare a newer minimum Rust version than they need.
    cargo.arg("--ignore-rust-version");
    cargo.arg("--target-dir").arg(dir.join("target"));
    run_checked(cargo.current_dir(&source))?;
    Ok(dir.join("target/debug/raftwerk"))
}
