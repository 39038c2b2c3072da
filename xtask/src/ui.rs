//! `cargo xtask ui`: compiles and bundles the web UI.
//!
//! The packaged server embeds `dist/`, and a debug server reads `dist-dev/` at run time.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::bundle::Bundle;
use crate::workspace::{Workspace, run_checked};
use crate::{setup, size};

/// How the web UI is compiled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// Optimized for size, for publishing.
    Release,
    /// Compiles quickly, but is bigger and slower.
    Quick,
}

impl Profile {
    /// The cargo profile, which is also the name of its output directory.
    fn name(self) -> &'static str {
        match self {
            Profile::Release => "wasm",
            Profile::Quick => "wasm-dev",
        }
    }

    /// The directory of the bundled web UI.
    pub fn output_dir(self, workspace: &Workspace) -> PathBuf {
        match self {
            Profile::Release => workspace.dist.clone(),
            Profile::Quick => workspace.root.join("dist-dev"),
        }
    }
}

pub const TARGET: &str = "wasm32-unknown-unknown";

/// Compiles and bundles the web UI unless it is up to date, and prints the result.
pub fn run(workspace: &Workspace, profile: Profile) -> Result<()> {
    let dir = profile.output_dir(workspace);
    let has_changed = build(workspace, profile)?;
    if !has_changed {
        eprintln!("{} is up to date", dir.display());
    } else if profile == Profile::Release {
        eprint!("{}", size::measure(&dir)?);
    } else {
        eprintln!("the web UI is in {}", dir.display());
    }
    Ok(())
}

/// Compiles and bundles the web UI; returns whether it changed.
pub fn build(workspace: &Workspace, profile: Profile) -> Result<bool> {
    setup::require(workspace, &[setup::WASM])?;
    run_checked(&mut compile(workspace, profile))?;
    // Two checks may build the web UI at the same time.
    fs::create_dir_all(workspace.target.join("xtask"))?;
    let lock = File::create(workspace.target.join("xtask/page.lock"))?;
    lock.lock()?;
    bundle(workspace, profile)
}

/// The cargo build of the web UI.
fn compile(workspace: &Workspace, profile: Profile) -> Command {
    let mut command = workspace.cargo();
    command.args(["build", "-p", "raftwerk-web", "--target", TARGET]);
    // Mutants are deliberate bugs that each disable one Raft rule. The web UI needs them to replay
    // the simulation runs that expose such a bug.
    command.args(["--features", "mutants"]);
    command.args(["--profile", profile.name()]);
    command
}

/// Bundles the compiled Wasm module; returns whether the bundle changed.
fn bundle(workspace: &Workspace, profile: Profile) -> Result<bool> {
    let wasm: PathBuf = [TARGET, profile.name(), "raftwerk-web.wasm"]
        .iter()
        .collect();
    Bundle {
        wasm: &workspace.target.join(wasm),
        index: &workspace.root.join("web/index.html"),
        dist: &profile.output_dir(workspace),
        stamp: &workspace
            .target
            .join(format!("xtask/{}.stamp", profile.name())),
        brotli: profile == Profile::Release,
    }
    .run(workspace)
}
