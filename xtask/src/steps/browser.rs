//! The tests in `tests/tests/browser`, which drive the web UI and a debug server with Chromium.

use anyhow::Result;

use super::suite::BROWSER;
use super::{Outcome, WITH_MUTANTS, build_server, cargo, passed};
use crate::setup;
use crate::ui::{self, Profile};
use crate::workspace::{Workspace, must};

/// The default set: at least one test for each view.
const VIEWS: &[&str] = &[
    "first_visit::",
    "page::starts_without",
    "start::the_playground_opens_first",
    "story::the_text_is_there_before",
    "story::a_figure_obeys_the_keyboard",
    "playground::a_leader_appears",
    "playground::course::",
    "playground::overlap::",
    "playground::room::a_lessons_main_button",
    "playground::signs::a_key_that_is_too_long",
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

pub fn build(workspace: &Workspace) -> Result<()> {
    ui::run(workspace, Profile::Quick)?;
    build_server(workspace)
}

pub fn build_release(workspace: &Workspace) -> Result<()> {
    ui::run(workspace, Profile::Release)
}

pub fn views(workspace: &Workspace) -> Result<Outcome> {
    passed(BROWSER.run_matching(workspace, VIEWS))
}

pub fn details(workspace: &Workspace) -> Result<Outcome> {
    let skips = Vec::from_iter(VIEWS.iter().flat_map(|filter| ["--skip", filter]));
    BROWSER.run(workspace, &skips)?;
    cargo(
        workspace,
        &format!("test {WITH_MUTANTS} --test browser link::"),
    )
}

/// Checks that the optimized UI starts, and simulates the same runs as native code.
pub fn release(workspace: &Workspace) -> Result<Outcome> {
    let mut tests = BROWSER.command(workspace)?;
    tests.env("RAFTWERK_DIST", &workspace.dist);
    passed(must(tests.args(["page::", "playground::fifty_seeds"])))
}

/// Runs axe-core, taken from a Python package, on every view.
pub fn axe(workspace: &Workspace) -> Result<Outcome> {
    let mut tests = BROWSER.command(workspace)?;
    tests.env("RAFTWERK_AXE", setup::venv_dir(workspace, "axe"));
    passed(must(tests.args(["--ignored", "axe::"])))
}
