//! The tests of `tests/tests/browser`, on the published page and the server with its debug assertions.

use std::process::Command;

use anyhow::Result;

use super::{Outcome, SABOTAGE, passed, server};
use crate::setup::{self, Need};
use crate::ui::{self, Profile};
use crate::workspace::{Workspace, must};

pub const NEEDS: &[Need] = &[setup::CHROMIUM, setup::CHROMEDRIVER];

/// Runs the tests that these arguments choose.
pub fn run(workspace: &Workspace, which: &[&str]) -> Result<Outcome> {
    ui::run(workspace, Profile::Small)?;
    server(workspace)?;
    passed(must(tests(workspace).args(which)))
}

/// axe-core, which a package for Python contains, looks for what shuts people out, in every state of
/// the page.
pub fn axe(workspace: &Workspace) -> Result<Outcome> {
    ui::run(workspace, Profile::Small)?;
    server(workspace)?;
    let mut tests = tests(workspace);
    tests.env("RAFTWERK_AXE", setup::python_folder(workspace, "axe"));
    passed(must(tests.args(["--ignored", "axe::"])))
}

/// The command that runs the tests; further arguments choose among them.
pub fn tests(workspace: &Workspace) -> Command {
    let mut cargo = workspace.cargo();
    cargo.arg("test").args(SABOTAGE.split_whitespace());
    cargo.args(["--test", "browser", "--"]);
    cargo
}
