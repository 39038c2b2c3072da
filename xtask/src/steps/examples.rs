//! Runs the programs of `docs/use/programs.md`. See `tests/examples/run.py`.

use anyhow::Result;

use super::{Outcome, passed, server};
use crate::setup::{self, Need};
use crate::workspace::{Workspace, run_checked};

/// The Go client comes from Debian's package of etcd's source, whose import path depends on the
/// Debian release.
pub const NEEDS: &[Need] = &[
    setup::CHROMIUM,
    setup::DEBIAN_12,
    setup::ETCD_SOURCE,
    setup::GO,
    setup::NODEJS,
    setup::PROTOC,
    Need::Python("examples"),
];

/// Compiles the programs, and tests them against a three-node cluster.
pub fn run(workspace: &Workspace) -> Result<Outcome> {
    let mut python = workspace.command(setup::venv_dir(workspace, "examples").join("bin/python"));
    python.args(["-B", "tests/examples/run.py"]);
    python.arg(server(workspace)?);
    python.arg(workspace.target.join("xtask/examples"));
    passed(run_checked(&mut python))
}
