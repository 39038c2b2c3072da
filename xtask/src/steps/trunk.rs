//! Tests the web UI as Trunk builds it, and `trunk serve` against a running cluster.

use super::suite::{BROWSER, TRUNK};
use super::{Outcome, passed, server};
use crate::workspace::{Workspace, run_checked};
use anyhow::Result;

/// The output directory set in `Trunk.toml`.
const DIST: &str = "dist-trunk";

/// Builds with Trunk, then tests the result and `trunk serve` in a browser.
pub fn run(workspace: &Workspace) -> Result<Outcome> {
    // This also warms the cache for `trunk serve`, whose cold build would outlast the test's timeout.
    run_checked(workspace.command("trunk").args(["build", "--offline"]))?;
    server(workspace)?;
    let mut tests = BROWSER.matching(workspace, &["page::"])?;
    run_checked(tests.env("RAFTWERK_DIST", DIST))?;
    passed(TRUNK.run(workspace, &[]))
}
