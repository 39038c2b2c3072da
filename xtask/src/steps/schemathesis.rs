//! Runs Schemathesis, which generates requests from the OpenAPI description and checks the responses.

use super::suite::SCHEMATHESIS;
use super::{Outcome, passed};
use crate::setup;
use crate::workspace::{Workspace, run_checked};
use anyhow::Result;

/// Tests the HTTP API of a node that a test starts.
pub fn run(workspace: &Workspace) -> Result<Outcome> {
    let program = setup::venv_dir(workspace, "schemathesis").join("bin/st");
    let mut tests = SCHEMATHESIS.command(workspace)?;
    passed(run_checked(tests.env("RAFTWERK_SCHEMATHESIS", program)))
}
