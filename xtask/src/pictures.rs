//! `cargo xtask pictures`: the README's animation, the link preview and the manual's screenshots, from
//! the real UI. `tests/src/bin/pictures.rs` drives the browser.

use anyhow::Result;

use crate::setup;
use crate::steps::suite::BROWSER;
use crate::ui::{self, Profile};
use crate::workspace::{Workspace, must};

/// Writes `docs/leader-dies.gif`, `static/social.png` and `docs/images`.
pub fn run(workspace: &Workspace) -> Result<()> {
    let mut needs = BROWSER.needs(workspace)?;
    needs.push(setup::FFMPEG);
    setup::require(workspace, &needs)?;
    ui::build(workspace, Profile::Quick)?;
    must(workspace.cargo().args(["build", "-p", "raftwerk-native"]))?;
    let mut cargo = workspace.cargo();
    must(cargo.args("run -p raftwerk-tests --bin pictures".split(' ')))
}
