//! Other people's suites and programs judge the etcd API; see `tests/judges/run.py`.

use super::{Outcome, passed, server};
use crate::setup::{self, Need};
use crate::workspace::{Workspace, must};
use anyhow::Result;

/// What the quick subset needs.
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
    Need::Python("judges"),
];

/// What the others need besides.
pub const OTHERS: &[Need] = &[
    setup::FUSE,
    setup::KUBERNETES,
    setup::PROTOC,
    setup::TRAEFIK,
    setup::VAULT,
];

/// `cargo xtask judges`, which compares with etcd.
pub fn run(workspace: &Workspace, args: &[String]) -> Result<()> {
    let mut needs = [QUICK, OTHERS].concat();
    // These take micromamba, which nobody should have to install for another judge.
    let names_a_judge = args.first().is_some_and(|arg| !arg.starts_with('-'));
    needs.retain(|need| match need {
        Need::Conda(package, ..) if names_a_judge => args
            .iter()
            .any(|arg| arg == package.trim_end_matches("-server")),
        &setup::DEBIAN_12 if names_a_judge => args.iter().any(|arg| arg == "e2e"),
        _ => true,
    });
    setup::require(workspace, &needs)?;
    judge(workspace, args)
}

/// The same as a step of `cargo xtask test`.
pub fn step(workspace: &Workspace, args: &[&str]) -> Result<Outcome> {
    passed(judge(workspace, args))
}

/// Builds the server, unless `--program` names one.
fn judge(workspace: &Workspace, args: &[impl AsRef<str>]) -> Result<()> {
    let mut args = args.iter().map(AsRef::as_ref);
    let python = setup::python_folder(workspace, "judges").join("bin/python");
    let mut judges = setup::command_with_etcd(workspace, python);
    judges
        .args(["-B", "tests/judges/run.py"])
        .args(args.clone());
    if !args.any(|arg| arg.starts_with("--program")) {
        judges.arg("--program").arg(server(workspace)?);
    }
    must(&mut judges)
}
