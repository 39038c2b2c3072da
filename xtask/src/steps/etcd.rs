//! Runs `tests/etcd`: etcd API corner cases, and random programs compared with a real etcd.

use super::{Outcome, passed, server};
use crate::setup::{self, Need};
use crate::workspace::{Workspace, run_checked};
use anyhow::Result;

pub const NEEDS: &[Need] = &[setup::LINUX, setup::ETCD, Need::Python("etcd")];

/// Runs the suite with these arguments for pytest.
pub fn run(workspace: &Workspace, args: &[&str]) -> Result<Outcome> {
    let python = setup::venv_dir(workspace, "etcd").join("bin/python");
    let mut tests = setup::command_with_etcd(workspace, python);
    tests
        .args(["-m", "pytest", "--quiet", "tests/etcd"])
        .args(args);
    tests.env("PYTHONDONTWRITEBYTECODE", "1");
    passed(run_checked(
        tests.arg(format!("--raftwerk={}", server(workspace)?.display())),
    ))
}
