//! Runs third-party test suites and applications against the etcd API. See `tests/conformance/run.py`.

use super::{Outcome, passed, server};
use crate::setup::{self, Need};
use crate::workspace::{Workspace, run_checked};
use anyhow::Result;

/// The prerequisites of the quick subset.
pub const QUICK: &[Need] = &[
    setup::DEBIAN_12,
    setup::CURL,
    setup::ETCD,
    setup::ETCD_SOURCE,
    setup::ETCD_SOURCE_CLIENT,
    setup::GO,
    setup::IPROUTE,
    setup::UNSHARE,
    setup::NAMESPACES,
    Need::Python("conformance"),
];

/// The additional prerequisites of the remaining suites.
pub const OTHERS: &[Need] = &[
    setup::FUSE,
    setup::KUBERNETES,
    setup::PROTOC,
    setup::TRAEFIK,
    setup::VAULT,
];

/// `cargo xtask conformance`, which runs the suites against both Raftwerk and etcd.
pub fn run(workspace: &Workspace, args: &[String]) -> Result<()> {
    let mut needs = [QUICK, OTHERS].concat();
    // If suites are named, skip the prerequisites of the others, such as micromamba.
    let names_suites = args.first().is_some_and(|arg| !arg.starts_with('-'));
    needs.retain(|need| match need {
        // A Conda package is named after its suite, except for `kubernetes-server`.
        Need::Conda { name, .. } if names_suites => args
            .iter()
            .any(|arg| arg == name.trim_end_matches("-server")),
        // Only etcd's end-to-end suite needs Debian 12.
        &setup::DEBIAN_12 if names_suites => args.iter().any(|arg| arg == "e2e"),
        _ => true,
    });
    setup::require(workspace, &needs)?;
    run_suites(workspace, args)
}

/// Runs the suites as a step of `cargo xtask test`.
pub fn step(workspace: &Workspace, args: &[&str]) -> Result<Outcome> {
    passed(run_suites(workspace, args))
}

/// Runs `run.py`. Builds the server first, unless `--program` names a binary.
fn run_suites(workspace: &Workspace, args: &[impl AsRef<str>]) -> Result<()> {
    let mut args = args.iter().map(AsRef::as_ref);
    let python = setup::venv_dir(workspace, "conformance").join("bin/python");
    let mut runner = setup::command_with_etcd(workspace, python);
    runner
        .args(["-B", "tests/conformance/run.py"])
        .args(args.clone());
    if !args.any(|arg| arg.starts_with("--program")) {
        runner.arg("--program").arg(server(workspace)?);
    }
    run_checked(&mut runner)
}
