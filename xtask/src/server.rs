//! Builds the release program of the server, with a page inside.

use std::path::PathBuf;

use anyhow::Result;

use crate::ui::{self, Profile};
use crate::workspace::{Workspace, must};

/// Builds the small page and the server that embeds it; returns the path of the server.
pub fn build(workspace: &Workspace) -> Result<PathBuf> {
    ui::run(workspace, Profile::Small)?;
    embed(workspace, Profile::Small, None)
}

/// Builds the server with a page that is built already, for this machine or a given target; returns
/// its path.
pub fn embed(workspace: &Workspace, page: Profile, target: Option<&str>) -> Result<PathBuf> {
    let mut build = workspace.cargo();
    build.args(["build", "--release", "-p", "raftwerk-native"]);
    // See `native/build/page.rs`.
    match page {
        Profile::Small => build.env_remove("RAFTWERK_PAGE"),
        Profile::Quick => build.env("RAFTWERK_PAGE", page.folder(workspace)),
    };
    let mut folder = workspace.target.clone();
    if let Some(target) = target {
        build.args(["--target", target]);
        folder.push(target);
    }
    must(&mut build)?;
    Ok(folder.join("release/raftwerk"))
}
