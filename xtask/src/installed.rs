//! Tests the program as installed without a checkout: by cargo from the repository, and from the
//! archive of `cargo xtask package` and the Debian package. Each must show its page in a browser.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use crate::steps::suite::BROWSER;
use crate::workspace::{Workspace, must};
use crate::{deb, package};

/// Installs each way into folders below `target/`, and opens the page of each.
pub fn check(workspace: &Workspace) -> Result<()> {
    let place = workspace.target.join("installed");
    fs::create_dir_all(&place)?;
    from_git(workspace, &place.join("git"))?;
    shows_its_page(workspace, &place.join("git/bin/raftwerk"))?;

    let archive = package::run(workspace)?;
    let mut tar = workspace.command("tar");
    tar.args(["--strip-components=1", "--extract", "--file"])
        .arg(archive);
    let unpacked = place.join("package");
    fs::create_dir_all(&unpacked)?;
    must(tar.arg("--directory").arg(&unpacked))?;
    shows_its_page(workspace, &unpacked.join("raftwerk"))?;

    let package = deb::run(workspace, &unpacked.join("raftwerk"))?;
    let mut dpkg = workspace.command("dpkg-deb");
    must(dpkg.arg("--extract").arg(package).arg(place.join("deb")))?;
    shows_its_page(workspace, &place.join("deb/usr/bin/raftwerk"))
}

/// `cargo install --git` of the last commit, called from outside the checkout.
fn from_git(workspace: &Workspace, to: &Path) -> Result<()> {
    let mut head = workspace.command("git");
    let head = head.args(["rev-parse", "HEAD"]).output()?;
    let commit = String::from_utf8(head.stdout)?;
    let target = workspace.target.join("installed/build");
    let mut install = workspace.cargo();
    install
        .args(["install", "--locked", "--force", "--git"])
        .arg(format!("file://{}", workspace.root.display()))
        .args(["--rev", commit.trim(), "raftwerk-native", "--root"])
        .arg(to)
        .env("CARGO_TARGET_DIR", target)
        // `.git` may be a file, which only git itself understands.
        .env("CARGO_NET_GIT_FETCH_WITH_CLI", "true")
        .current_dir(std::env::temp_dir());
    must(&mut install).context("`cargo install --git`")
}

/// A browser opens the page of a cluster that this program runs.
fn shows_its_page(workspace: &Workspace, program: &Path) -> Result<()> {
    let mut test = BROWSER.command(workspace)?;
    // The tests start `raftwerk play` and a cluster of `raftwerk node`, outside the checkout.
    test.arg("story::play_opens_the_story_and_a_node_its_cluster");
    test.arg("nodes::the_page_of_one_node_shows_and_breaks_all_of_them");
    must(test.env("RAFTWERK_BIN", program))
        .with_context(|| format!("the page of {}", program.display()))
}
