//! `cargo xtask screenshots`: the README's animation, the link preview and the manual's screenshots, from
//! the real UI. `tests/ui/src/bin/screenshots.rs` drives the browser.

use anyhow::Result;

use crate::setup;
use crate::steps::browser;
use crate::steps::suite::BROWSER;
use crate::workspace::{Workspace, run_checked};

/// Writes `docs/leader-dies.gif`, `static/social.png` and `docs/images`.
pub fn run(workspace: &Workspace) -> Result<()> {
    let mut needs = BROWSER.needs(workspace)?;
    needs.push(setup::FFMPEG);
    setup::require(workspace, &needs)?;
    browser::build(workspace)?;
    // The browser tests' build includes the binary. `cargo run` would resolve other features.
    BROWSER.build(workspace)?;
    run_checked(&mut workspace.command(workspace.target.join("debug/screenshots")))
}
