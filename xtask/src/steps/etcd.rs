//! The corner cases of the etcd API, and random programs beside a real etcd: `tests/etcd`.

use super::{AS_SHIPPED, Outcome, passed, python};
use crate::tools;
use crate::workspace::{Workspace, must};
use anyhow::{Result, ensure};
use std::path::PathBuf;

/// Runs the suite with these arguments for pytest.
pub fn run(workspace: &Workspace, args: &[&str]) -> Result<Outcome> {
    if let Some(why) = missing(workspace, &["etcd"])? {
        return Ok(Outcome::Skipped(why));
    }
    let mut tests = workspace.command(python::install(workspace, "etcd")?.join("bin/python"));
    tests
        .args(["-m", "pytest", "--quiet", "tests/etcd"])
        .args(args);
    tests.env("PYTHONDONTWRITEBYTECODE", "1");
    passed(must(
        tests.arg(format!("--raftwerk={}", server(workspace)?.display())),
    ))
}

/// Why a step that needs Python and these programs cannot run. In CI that is an error.
pub fn missing(workspace: &Workspace, programs: &[&str]) -> Result<Option<String>> {
    let Some(program) = programs.iter().find(|name| tools::find(name).is_none()) else {
        return python::missing(workspace);
    };
    let why = format!("{program} is not on the PATH; `.ci/run` installs it");
    ensure!(std::env::var_os("CI").is_none(), "{why}");
    Ok(Some(why))
}

/// Builds the server with its debug assertions; returns its path.
pub fn server(workspace: &Workspace) -> Result<PathBuf> {
    let mut build = workspace.cargo();
    build.arg("build").args(AS_SHIPPED.split(' '));
    // A test among the targets selects the features of the step `unit`, whose build is then reused.
    must(build.args(["--bin", "raftwerk", "--test", "processes"]))?;
    Ok(workspace.target.join("debug/raftwerk"))
}
