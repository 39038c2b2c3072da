//! The tests in `tests/tests/browser`, which drive the web UI and a debug server with Chromium.

use std::process::Command;

use anyhow::Result;

use super::{Outcome, SABOTAGE, cargo, passed, rust, server};
use crate::setup::{self, Need};
use crate::ui::{self, Profile};
use crate::workspace::{Workspace, must};

pub const NEEDS: &[Need] = &[
    setup::UNIX,
    setup::CHROMIUM,
    setup::CHROMEDRIVER,
    setup::BROWSER_SANDBOX,
    setup::WASM,
    setup::PYTHON3,
];

/// The default set: at least one test for each view.
const VIEWS: &[&str] = &[
    "first_visit::",
    "page::starts_without",
    "start::the_playground_opens_first",
    "story::the_text_is_there_before",
    "story::a_figure_obeys_the_keyboard",
    "playground::a_leader_appears",
    "playground::lessons::a_lesson_is_read",
    "playground::rules::a_confirmed_write",
    "playground::ranges::a_write_travels",
    "playground::spacetime::an_arrow",
    "playground::released::",
    "console::the_leader_is_killed_under_load",
    "data::changes::keys_are_created",
    "check::a_failure",
    "sign_in::",
    "poll::the_poll_outlives",
];

pub fn views(workspace: &Workspace) -> Result<Outcome> {
    build(workspace)?;
    rust::only(workspace, "browser", VIEWS)
}

pub fn details(workspace: &Workspace) -> Result<Outcome> {
    build(workspace)?;
    rust::except(workspace, "browser", VIEWS)?;
    cargo(workspace, &format!("test {SABOTAGE} --test browser link::"))
}

/// Checks that the optimized UI starts, and simulates the same runs as native code.
pub fn release(workspace: &Workspace) -> Result<Outcome> {
    ui::run(workspace, Profile::Release)?;
    let mut tests = tests(workspace);
    tests.env("RAFTWERK_DIST", &workspace.dist);
    passed(must(tests.args(["page::", "playground::fifty_seeds"])))
}

/// Runs axe-core, taken from a Python package, on every view.
pub fn axe(workspace: &Workspace) -> Result<Outcome> {
    build(workspace)?;
    let mut tests = tests(workspace);
    tests.env("RAFTWERK_AXE", setup::python_folder(workspace, "axe"));
    passed(must(tests.args(["--ignored", "axe::"])))
}

/// The command that runs the tests. Further arguments select among them.
pub fn tests(workspace: &Workspace) -> Command {
    rust::tests(workspace, "browser")
}

fn build(workspace: &Workspace) -> Result<()> {
    ui::run(workspace, Profile::Quick)?;
    server(workspace).map(drop)
}
