//! The tests of `tests/tests/browser`, on the published page and the server with its debug assertions.

use std::fs::{self, File};
use std::process::Command;

use anyhow::Result;

use super::{Outcome, SABOTAGE, passed, server};
use crate::setup::{self, Need};
use crate::ui::{self, Profile};
use crate::workspace::{Workspace, must};

pub const NEEDS: &[Need] = &[setup::CHROMIUM, setup::CHROMEDRIVER];

/// Runs all that need no more than a browser.
pub fn run(workspace: &Workspace) -> Result<Outcome> {
    page(workspace)?;
    server(workspace)?;
    passed(must(&mut tests(workspace)))
}

/// axe-core, which a package for Python contains, looks for what shuts people out, in every state of
/// the page.
pub fn axe(workspace: &Workspace) -> Result<Outcome> {
    page(workspace)?;
    server(workspace)?;
    let mut tests = tests(workspace);
    tests.env("RAFTWERK_AXE", setup::python_folder(workspace, "axe"));
    passed(must(tests.args(["--ignored", "axe::"])))
}

/// Builds the published page into `dist/`, or waits for another step that does.
pub fn page(workspace: &Workspace) -> Result<()> {
    fs::create_dir_all(workspace.target.join("xtask"))?;
    let lock = File::create(workspace.target.join("xtask/page.lock"))?;
    lock.lock()?;
    ui::run(workspace, Profile::Small)
}

/// The command that runs the tests; further arguments choose among them.
pub fn tests(workspace: &Workspace) -> Command {
    let mut cargo = workspace.cargo();
    cargo.arg("test").args(SABOTAGE.split_whitespace());
    cargo.args(["--test", "browser", "--"]);
    cargo
}
