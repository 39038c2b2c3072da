//! Builds the server binary.

use std::path::PathBuf;
use std::process::Child;

use anyhow::{Context, Result, ensure};

use crate::ui::{self, Profile};
use crate::workspace::{Workspace, run_checked};

/// A running build of the unoptimized server, which reads the quick web UI from disk.
pub struct QuickBuild {
    cargo: Child,
    binary: PathBuf,
}

impl QuickBuild {
    /// Starts at the lowest priority, so it uses only the cores that the web UI's build leaves idle.
    pub fn start(workspace: &Workspace) -> Result<Self> {
        let mut command = workspace.command("nice");
        command
            .args(["-n", "19"])
            .arg(workspace.cargo().get_program());
        command.args(["build", "--profile=quick", "-p", "raftwerk-native"]);
        // Two progress bars would overwrite each other.
        command.env("CARGO_TERM_PROGRESS_WHEN", "never");
        let cargo = command.spawn().context("cannot start `nice cargo build`")?;
        let binary = workspace.target.join("quick/raftwerk");
        Ok(Self { cargo, binary })
    }

    /// Waits for the build, and returns the binary's path.
    pub fn finish(mut self) -> Result<PathBuf> {
        let status = self.cargo.wait()?;
        ensure!(status.success(), "the server build failed ({status})");
        Ok(self.binary.clone())
    }
}

impl Drop for QuickBuild {
    fn drop(&mut self) {
        // Has no effect if the build has finished.
        let _ = self.cargo.kill();
    }
}

/// Builds the optimized server with the web UI embedded, for the host or another target. Returns its
/// path.
pub fn release(workspace: &Workspace, target: Option<&str>) -> Result<PathBuf> {
    ui::run(workspace, Profile::Release)?;
    let mut build = workspace.cargo();
    build.args(["build", "--release", "-p", "raftwerk-native"]);
    // This variable would override which web UI the build script embeds (`native/build/page.rs`).
    build.env_remove("RAFTWERK_PAGE");
    let mut directory = workspace.target.clone();
    if let Some(target) = target {
        build.args(["--target", target]);
        directory.push(target);
    }
    run_checked(&mut build)?;
    Ok(directory.join("release/raftwerk"))
}
