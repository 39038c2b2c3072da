//! Runs the commands of the manual's guides. See `tests/guides/run.py`.

use anyhow::Result;

use super::{Outcome, passed, server};
use crate::setup::{self, Need};
use crate::workspace::{Workspace, run_checked};

pub const NEEDS: &[Need] = &[
    setup::LINUX,
    setup::UNSHARE,
    setup::NAMESPACES,
    setup::CURL,
    setup::DIG,
    setup::ETCD,
    setup::IPROUTE,
    setup::JQ,
    setup::OPENSSL,
    setup::PYTHON3,
];

pub fn run(workspace: &Workspace) -> Result<Outcome> {
    let mut python = setup::command_with_etcd(workspace, "python3");
    python.args(["-B", "tests/guides/run.py"]);
    passed(run_checked(python.arg(server(workspace)?)))
}
