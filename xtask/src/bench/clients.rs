//! Builds and runs `tests/bench/clients`, a load generator that uses third-party etcd clients.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};
use serde_json::Value;

use super::Run;
use crate::setup;
use crate::workspace::{command_line, run_checked};

/// The path of the load generator's binary.
pub struct Clients(PathBuf);

impl Clients {
    /// Installs the tools needed to compare with etcd, and builds the load generator.
    pub fn build(run: &Run) -> Result<Clients> {
        let workspace = run.workspace;
        setup::require(workspace, &[setup::ETCD, setup::PROTOC])?;
        let target = workspace.target.join("bench");
        let mut build = workspace.cargo();
        build.args(["build", "--locked", "--manifest-path"]);
        build.args(["tests/bench/clients/Cargo.toml", "--target-dir"]);
        run_checked(build.arg(&target).args((!run.debug).then_some("--release")))?;
        let directory = target.join(if run.debug { "debug" } else { "release" });
        Ok(Clients(directory.join("raftwerk-bench-clients")))
    }

    /// The command for a workload, such as `writes 64 256`.
    pub fn command(&self, endpoints: &str, load: &str) -> Command {
        let mut command = Command::new(&self.0);
        command.arg(endpoints).args(load.split(' '));
        command
    }
}

/// Runs a load generator (these clients or `raftwerk bench`), and returns its JSON report.
pub fn run_load_generator(mut generator: Command) -> Result<Value> {
    let output = generator.output()?;
    ensure!(
        output.status.success(),
        "`{}` failed: {}{}",
        command_line(&generator),
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(serde_json::from_slice(&output.stdout)?)
}
