//! Tests each installation method: `cargo install --git`, the release archive and the Debian
//! package. Each installed binary must serve its web UI without a checkout.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use crate::steps::suite::BROWSER;
use crate::workspace::{Workspace, run_checked};
use crate::{deb, package};

/// Installs with each method into a directory under `target/`, and opens the web UI in a browser.
pub fn check(workspace: &Workspace) -> Result<()> {
    let dir = workspace.target.join("installed");
    fs::create_dir_all(&dir)?;
    from_git(workspace, &dir.join("git"))?;
    check_web_ui(workspace, &dir.join("git/bin/raftwerk"))?;

    let archive = package::run(workspace)?;
    let mut tar = workspace.command("tar");
    tar.args(["--strip-components=1", "--extract", "--file"])
        .arg(archive);
    let unpacked = dir.join("package");
    fs::create_dir_all(&unpacked)?;
    run_checked(tar.arg("--directory").arg(&unpacked))?;
    check_web_ui(workspace, &unpacked.join("raftwerk"))?;

    let package = deb::run(workspace, &unpacked.join("raftwerk"))?;
    let mut dpkg = workspace.command("dpkg-deb");
    run_checked(dpkg.arg("--extract").arg(package).arg(dir.join("deb")))?;
    check_web_ui(workspace, &dir.join("deb/usr/bin/raftwerk"))
}

/// Installs the last commit with `cargo install --git`, run from outside the checkout.
fn from_git(workspace: &Workspace, install_root: &Path) -> Result<()> {
    let mut head = workspace.command("git");
    let head = head.args(["rev-parse", "HEAD"]).output()?;
    let commit = String::from_utf8(head.stdout)?;
    let target = workspace.target.join("installed/build");
    let mut install = workspace.cargo();
    install
        .args(["install", "--locked", "--force", "--git"])
        .arg(format!("file://{}", workspace.root.display()))
        .args(["--rev", commit.trim(), "raftwerk-native", "--root"])
        .arg(install_root)
        .env("CARGO_TARGET_DIR", target)
        // `.git` may be a file, which only git itself understands.
        .env("CARGO_NET_GIT_FETCH_WITH_CLI", "true")
        .current_dir(std::env::temp_dir());
    run_checked(&mut install).context("`cargo install --git`")
}

/// Runs two browser tests against the installed binary.
fn check_web_ui(workspace: &Workspace, binary: &Path) -> Result<()> {
    // The tests start `raftwerk play` and a cluster of `raftwerk node`, outside the checkout.
    let names = [
        "story::play_opens_the_story_and_a_node_opens_live",
        "nodes::one_node_shows_and_injects_faults_into_all",
    ];
    let mut test = BROWSER.matching(workspace, &names)?;
    run_checked(test.env("RAFTWERK_BIN", binary))
        .with_context(|| format!("the web UI of {}", binary.display()))
}
