//! Tests the web UI as Trunk builds it, and `trunk serve` against a running cluster.

use super::suite::BROWSER;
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
    let test = |filters: &[&str]| {
        let mut tests = BROWSER.matching(workspace, filters)?;
        run_checked(tests.env("RAFTWERK_DIST", DIST))
    };
    test(&["page::"])?;
    passed(test(&["--ignored", "trunk::"]))
}
