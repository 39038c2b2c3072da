//! The page as Trunk builds it, and `trunk serve` with Live against a running cluster.

use super::suite::BROWSER;
use super::{Outcome, passed, server};
use crate::workspace::{Workspace, must};
use anyhow::Result;

/// The output folder set in `Trunk.toml`.
const DIST: &str = "dist-trunk";

/// Builds with Trunk, then tests the result and `trunk serve` in a browser.
pub fn run(workspace: &Workspace) -> Result<Outcome> {
    // Also spares `trunk serve` a build of minutes, for which no test waits.
    must(workspace.command("trunk").args(["build", "--offline"]))?;
    server(workspace)?;
    let test = |which: &[&str]| {
        let mut tests = BROWSER.command(workspace)?;
        must(tests.args(which).env("RAFTWERK_DIST", DIST))
    };
    test(&["page::"])?;
    passed(test(&["--ignored", "trunk::"]))
}
