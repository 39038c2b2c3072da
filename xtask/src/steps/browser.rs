//! The tests in `tests/ui/tests`, which drive the web UI and a debug server with Chromium.

use anyhow::Result;

use super::suite::{AXE, BROWSER};
use super::{Outcome, WITH_MUTANTS, build_server, cargo, passed};
use crate::setup;
use crate::ui::{self, Profile};
use crate::workspace::{Workspace, run_checked};

/// The default set: at least one test for each view.
const VIEW_TESTS: &[&str] = &[
    "first_visit::",
    "frames::",
    "page::starts_without",
    "start::live_becomes_available",
    "story::story_is_readable_before",
    "story::figure_accepts_keys",
    "playground::crashing_the_leader",
    "playground::course::",
    "playground::decision::unsafe_vote",
    "playground::drag::finger",
    "playground::overlap::",
    "playground::room::lesson_button_is_visible",
    "playground::signs::oversized_key",
    "playground::lessons::lesson_grades_an_answer",
    "playground::rules::acknowledged_write",
    "playground::ranges::write_drops_onto_the_axis",
    "playground::spacetime::diagram_selects_messages",
    "playground::released::",
    "console::failover_test_loses_no_write",
    "replay::the_static_site",
    "data::changes::edits_detect_concurrent_writes",
    "data::bulk::edited_export_is_imported",
    "check::failure_viewer",
    "sign_in::",
    "poll::poll_survives",
];

/// The tests of the replay URLs that failing simulations print.
const LINK_TESTS: &str = "link::";

pub fn build(workspace: &Workspace) -> Result<()> {
    ui::run(workspace, Profile::Quick)?;
    build_server(workspace)
}

pub fn build_release(workspace: &Workspace) -> Result<()> {
    ui::run(workspace, Profile::Release)
}

/// Runs the tests in [`VIEW_TESTS`], a quick check of each view.
pub fn test_each_view(workspace: &Workspace) -> Result<Outcome> {
    passed(run_checked(&mut BROWSER.matching(workspace, VIEW_TESTS)?))
}

/// Runs all other browser tests. Then repeats [`LINK_TESTS`] with the mutants compiled in, because a
/// replay URL may name a mutant.
pub fn test_remaining(workspace: &Workspace) -> Result<Outcome> {
    let skips = Vec::from_iter(VIEW_TESTS.iter().flat_map(|filter| ["--skip", filter]));
    BROWSER.run(workspace, &skips)?;
    BROWSER.check_filters(workspace, &[LINK_TESTS])?;
    cargo(
        workspace,
        &format!("test {WITH_MUTANTS} --test browser {LINK_TESTS}"),
    )
}

/// Checks that the optimized UI starts, and simulates the same runs as native code.
pub fn test_release_build(workspace: &Workspace) -> Result<Outcome> {
    let mut tests = BROWSER.matching(workspace, &["page::", "playground::native_and_wasm"])?;
    // This directory holds the release build of the web UI.
    passed(run_checked(tests.env("RAFTWERK_DIST", &workspace.dist)))
}

/// Runs axe-core, taken from a Python package, on every view.
pub fn test_accessibility(workspace: &Workspace) -> Result<Outcome> {
    let mut tests = AXE.command(workspace)?;
    tests.env("RAFTWERK_AXE", setup::venv_dir(workspace, "axe"));
    passed(run_checked(&mut tests))
}
