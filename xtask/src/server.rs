//! Builds the server binary.

use std::path::PathBuf;

use anyhow::Result;

use crate::ui::{self, Profile};
use crate::workspace::{Workspace, must};

/// Builds the unoptimized server, which reads the quick web UI from disk. Returns its path.
pub fn quick(workspace: &Workspace) -> Result<PathBuf> {
    must(workspace.cargo().args(["build", "-p", "raftwerk-native"]))?;
    Ok(workspace.target.join("debug/raftwerk"))
}

/// Builds the optimized server with the web UI embedded, for the host or another target. Returns its
/// path.
pub fn release(workspace: &Workspace, target: Option<&str>) -> Result<PathBuf> {
    ui::run(workspace, Profile::Release)?;
    let mut build = workspace.cargo();
    build.args(["build", "--release", "-p", "raftwerk-native"]);
    // See `native/build/page.rs`.
    build.env_remove("RAFTWERK_PAGE");
    let mut directory = workspace.target.clone();
    if let Some(target) = target {
        build.args(["--target", target]);
        directory.push(target);
    }
    must(&mut build)?;
    Ok(directory.join("release/raftwerk"))
}
