//! Builds the server binary.

use std::path::PathBuf;
use std::process::Child;

use anyhow::{Context, Result, ensure};

use crate::ui::{self, Profile};
use crate::workspace::{Workspace, run_checked};

/// A build at the lowest priority, which uses only the cores that the web UI's build leaves idle.
struct BackgroundBuild(Child);

impl BackgroundBuild {
    fn start(workspace: &Workspace, args: &[&str]) -> Result<Self> {
        let mut command = workspace.command("nice");
        command
            .args(["-n", "19"])
            .arg(workspace.cargo().get_program());
        command.arg("build").args(args);
        // Two progress bars would overwrite each other.
        command.env("CARGO_TERM_PROGRESS_WHEN", "never");
        let cargo = command.spawn().context("cannot start `nice cargo build`")?;
        Ok(Self(cargo))
    }

    fn finish(mut self) -> Result<()> {
        let status = self.0.wait()?;
        ensure!(status.success(), "the server build failed ({status})");
        Ok(())
    }
}

impl Drop for BackgroundBuild {
    fn drop(&mut self) {
        // Has no effect if the build has finished.
        let _ = self.0.kill();
    }
}

/// A running build of the unoptimized server, which reads the quick web UI from disk.
pub struct QuickBuild {
    build: BackgroundBuild,
    binary: PathBuf,
}

impl QuickBuild {
    pub fn start(workspace: &Workspace) -> Result<Self> {
        let args = ["--profile=quick", "-p", "raftwerk-native"];
        let build = BackgroundBuild::start(workspace, &args)?;
        let binary = workspace.target.join("quick/raftwerk");
        Ok(Self { build, binary })
    }

    /// Waits for the build, and returns the binary's path.
    pub fn finish(self) -> Result<PathBuf> {
        self.build.finish()?;
        Ok(self.binary)
    }
}

/// Builds the optimized server with the web UI embedded, for the host or another target. Returns its
/// path.
pub fn release(workspace: &Workspace, target: Option<&str>) -> Result<PathBuf> {
    let mut args = vec!["--release", "-p", "raftwerk-native"];
    let mut directory = workspace.target.clone();
    if let Some(target) = target {
        args.extend(["--target", target]);
        directory.push(target);
    }
    // Only the binary needs the web UI. Its package stays selected, so that the libraries get the same
    // features in both builds.
    let library_args = [&args[..], &["-p", "raftwerk-cli", "--lib"]].concat();
    let libraries = BackgroundBuild::start(workspace, &library_args)?;
    ui::run(workspace, Profile::Release)?;
    libraries.finish()?;
    let mut build = workspace.cargo();
    build.arg("build").args(args);
    // Otherwise `native/build.rs` would build the web UI again.
    build.env("RAFTWERK_PAGE", &workspace.dist);
    run_checked(&mut build)?;
    Ok(directory.join("release/raftwerk"))
}
