//! `cargo xtask pictures`: the README's moving picture and the preview of shared links, from the real
//! page. `tests/src/bin/pictures.rs` drives the browser.

use anyhow::Result;

use crate::setup;
use crate::steps::suite::BROWSER;
use crate::ui::{self, Profile};
use crate::workspace::{Workspace, must};

/// Writes `docs/leader-dies.gif` and `static/social.png`.
pub fn run(workspace: &Workspace) -> Result<()> {
    let mut needs = BROWSER.needs(workspace)?;
    needs.push(setup::FFMPEG);
    setup::require(workspace, &needs)?;
    ui::build(workspace, Profile::Quick)?;
    let mut cargo = workspace.cargo();
    must(cargo.args("run -p raftwerk-tests --bin pictures".split(' ')))
}
