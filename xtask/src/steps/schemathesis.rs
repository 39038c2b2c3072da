//! Schemathesis generates requests from the description of the API, and checks the answers.

use super::{Outcome, passed};
use crate::setup;
use crate::workspace::{Workspace, must};
use anyhow::Result;

/// Tests the HTTP API of a node that a test starts.
pub fn run(workspace: &Workspace) -> Result<Outcome> {
    let program = setup::python_folder(workspace, "schemathesis").join("bin/st");
    let mut tests = workspace.cargo();
    tests.args(["test", "-p", "raftwerk-native"]);
    tests.args(["--test", "cluster", "--", "--ignored", "schemathesis"]);
    passed(must(tests.env("RAFTWERK_SCHEMATHESIS", program)))
}
