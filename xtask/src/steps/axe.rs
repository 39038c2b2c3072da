//! axe-core looks for what shuts people out, in every state of the page.

use super::{Outcome, passed, python};
use crate::workspace::{Workspace, must};
use anyhow::Result;

/// Installs axe-core, which a package for Python contains, and runs the test that uses it.
pub fn run(workspace: &Workspace) -> Result<Outcome> {
    if let Some(why) = python::missing(workspace)? {
        return Ok(Outcome::Skipped(why));
    }
    let place = python::install(workspace, "axe")?;
    let mut tests = workspace.cargo();
    tests.args([
        "test",
        "-p",
        "raftwerk-tests",
        "--test",
        "browser",
        "--",
        "--ignored",
        "axe::",
    ]);
    passed(must(tests.env("RAFTWERK_AXE", place)))
}
