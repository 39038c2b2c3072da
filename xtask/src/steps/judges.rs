//! Other people's suites and programs judge the etcd API; see `tests/judges/run.py`.

use super::{Outcome, etcd, passed, python};
use crate::workspace::{Workspace, must};
use anyhow::Result;

/// `cargo xtask judges`. It builds the server, unless `--program` names one.
pub fn run(workspace: &Workspace, args: &[impl AsRef<str>]) -> Result<()> {
    let mut args = args.iter().map(AsRef::as_ref);
    let mut judges = workspace.command(python::install(workspace, "judges")?.join("bin/python"));
    judges
        .args(["-B", "tests/judges/run.py"])
        .args(args.clone());
    if !args.any(|arg| arg.starts_with("--program")) {
        judges.arg("--program").arg(etcd::server(workspace)?);
    }
    must(&mut judges)
}

/// The same as a step of `cargo xtask test`.
pub fn step(workspace: &Workspace, args: &[&str]) -> Result<Outcome> {
    match etcd::missing(workspace, &["unshare", "etcdctl", "go"])? {
        Some(why) => Ok(Outcome::Skipped(why)),
        None => passed(run(workspace, args)),
    }
}
