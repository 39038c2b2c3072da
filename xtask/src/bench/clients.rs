//! The program of `bench/clients`, which loads a cluster with clients that are not ours.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};
use serde_json::Value;

use super::Run;
use crate::setup;
use crate::workspace::{command_line, must};

pub struct Clients(PathBuf);

impl Clients {
    /// Installs what a comparison with etcd needs, and builds the program.
    pub fn build(run: &Run) -> Result<Clients> {
        let workspace = run.workspace;
        setup::require(workspace, &[setup::ETCD, setup::PROTOC])?;
        let target = workspace.target.join("bench");
        let mut build = workspace.cargo();
        build.args(["build", "--locked", "--manifest-path"]);
        build.args(["bench/clients/Cargo.toml", "--target-dir"]);
        must(build.arg(&target).args((!run.debug).then_some("--release")))?;
        let directory = target.join(if run.debug { "debug" } else { "release" });
        Ok(Clients(directory.join("raftwerk-bench-clients")))
    }

    pub fn command(&self, endpoints: &str, load: &str) -> Command {
        let mut command = Command::new(&self.0);
        command.arg(endpoints).args(load.split(' '));
        command
    }
}

/// Runs these clients or `raftwerk bench`, and returns their report.
pub fn drive(mut driver: Command) -> Result<Value> {
    let output = driver.output()?;
    ensure!(
        output.status.success(),
        "`{}` has failed: {}{}",
        command_line(&driver),
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(serde_json::from_slice(&output.stdout)?)
}
