//! Restarts real nodes after modeled power cuts. See `tests/power/run.py`.

use anyhow::Result;

use super::{Outcome, passed, server};
use crate::setup::{self, Need};
use crate::workspace::{Workspace, run_checked};

pub const NEEDS: &[Need] = &[setup::LINUX, setup::PYTHON3, setup::STRACE];

/// Runs the suite with these arguments.
pub fn run(workspace: &Workspace, args: &[&str]) -> Result<Outcome> {
    let mut python = workspace.command("python3");
    python.args(["-B", "tests/power/run.py"]);
    python.arg(server(workspace)?).args(args);
    python.arg("--save-to").arg(workspace.target.join("power"));
    passed(run_checked(&mut python))
}
