//! The etcd that the checks compare with: 3.5 or newer, with its etcdctl and etcdutl.
//!
//! Debian 12 has only 3.4, but the packages of Debian 13 run on it. They are unpacked below `target/`,
//! through a list of sources of their own, so the system's apt learns nothing of them.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};

use super::printed;
use crate::workspace::{Workspace, must};

const OLDEST: (u32, u32) = (3, 5);
const SUITE: &str = "trixie";
const PACKAGES: [&str; 2] = ["etcd-server", "etcd-client"];
const KEYRING: &str = "/usr/share/keyrings/debian-archive-keyring.gpg";

/// A program that finds this etcd first on its PATH.
pub fn command(workspace: &Workspace, program: impl AsRef<OsStr>) -> Command {
    workspace.command_with(program, &[unpacked(workspace).join("usr/bin")])
}

/// The etcd that such a program finds.
pub fn program(workspace: &Workspace) -> PathBuf {
    let own = unpacked(workspace).join("usr/bin/etcd");
    if own.exists() { own } else { "etcd".into() }
}

pub fn is_installed(workspace: &Workspace) -> bool {
    let commands = [
        ["etcd", "--version"],
        ["etcdctl", "version"],
        ["etcdutl", "version"],
    ];
    commands.iter().all(|[program, flag]| {
        let output = command(workspace, program).arg(flag).output();
        output.is_ok_and(|output| version(&String::from_utf8_lossy(&output.stdout)) >= Some(OLDEST))
    })
}

/// The addresses from which this machine gets the packages of its own Debian.
fn mirrors(workspace: &Workspace) -> Result<Vec<String>> {
    let system = fs::read_to_string("/etc/os-release").unwrap_or_default();
    let field = |name| system.lines().find_map(|line| line.strip_prefix(name));
    let own = field("VERSION_CODENAME=").filter(|_| field("ID=") == Some("debian"));
    let found = own.and_then(|own| {
        // This works before the first `apt-get update`, too.
        let list = ["apt-get", "indextargets", "--no-release-info"];
        let (format, release) = ("--format=$(REPO_URI)", format!("Release: {own}"));
        let wanted = [format, &release, "Component: main", "Created-By: Packages"];
        printed(workspace, &[&list[..], &wanted].concat())
    });
    let found = found.unwrap_or_default();
    ensure!(
        !found.trim().is_empty(),
        "put etcd, etcdctl and etcdutl on the PATH (https://etcd.io/docs/latest/install/)"
    );
    Ok(found.lines().map(String::from).collect())
}

pub fn install(workspace: &Workspace) -> Result<()> {
    let mirrors = mirrors(workspace)?;
    eprintln!("unpacking etcd from Debian {SUITE}");
    let folder = workspace.tools().join("apt");
    let mut downloaded = Ok(());
    // Other publishers may use the names of Debian's suites; the keyring tells them apart.
    for mirror in mirrors {
        downloaded = download(workspace, &folder, &mirror);
        if downloaded.is_ok() {
            break;
        }
    }
    downloaded?;
    for file in fs::read_dir(&folder)? {
        let file = file?.path();
        if file.extension() == Some(OsStr::new("deb")) {
            let mut dpkg = workspace.command("dpkg-deb");
            must(dpkg.arg("--extract").arg(file).arg(unpacked(workspace)))?;
        }
    }
    Ok(fs::remove_dir_all(folder)?)
}

fn unpacked(workspace: &Workspace) -> PathBuf {
    workspace.tools().join("etcd")
}

fn download(workspace: &Workspace, folder: &Path, mirror: &str) -> Result<()> {
    fs::create_dir_all(folder.join("lists/partial"))?;
    let source = format!("deb [signed-by={KEYRING} target=Packages] {mirror} {SUITE} main\n");
    fs::write(folder.join("sources.list"), source)?;
    let apt = || {
        let mut apt = workspace.command("apt-get");
        apt.current_dir(folder).stdin(Stdio::null()).arg("-qq");
        for (setting, path) in [
            ("Dir::Etc::SourceList", folder.join("sources.list")),
            ("Dir::Etc::SourceParts", "/dev/null".into()),
            ("Dir::State::status", "/dev/null".into()),
            ("Dir::State::Lists", folder.join("lists")),
            ("Dir::Cache", folder.into()),
        ] {
            apt.arg("-o").arg(format!("{setting}={}", path.display()));
        }
        apt
    };
    must(apt().arg("update"))?;
    must(apt().arg("download").args(PACKAGES))
}

/// The major and minor version in a text such as `etcd Version: 3.5.16`.
fn version(text: &str) -> Option<(u32, u32)> {
    let mut numbers = text.split_whitespace().nth(2)?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_numbers() {
        let is_new = |text| version(text) >= Some(OLDEST);
        assert!(is_new("etcd Version: 3.5.16\nGit SHA: Not provided"));
        assert!(is_new("etcdctl version: 3.10.0\nAPI version: 3.10"));
        assert!(!is_new("etcdctl version: 3.4.23") && !is_new(""));
    }
}
