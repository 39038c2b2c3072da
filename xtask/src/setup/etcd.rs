//! Installs the reference etcd for comparisons: version 3.5 or newer, with etcdctl and etcdutl.
//!
//! Debian 12 has only 3.4, but Debian 13's packages run on it. They are downloaded with a private
//! apt source list and unpacked under `target/`, so the system's apt state is unchanged.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use super::try_output;
use crate::tools;
use crate::workspace::{Workspace, run_checked};

const MIN_VERSION: (u32, u32) = (3, 5);
const SUITE: &str = "trixie";
const PACKAGES: [&str; 2] = ["etcd-server", "etcd-client"];
const KEYRING: &str = "/usr/share/keyrings/debian-archive-keyring.gpg";

/// A command with this etcd first on its PATH.
pub fn command(workspace: &Workspace, program: impl AsRef<OsStr>) -> Command {
    workspace.command_with(program, &[unpacked(workspace).join("usr/bin")])
}

/// `etcd` or `etcdctl`, as the benchmarks run it.
pub struct Program {
    /// An absolute path, because some benchmarks start it without a PATH.
    pub path: PathBuf,
    pub version: String,
}

impl Program {
    pub fn etcd(workspace: &Workspace) -> Result<Program> {
        Program::find(workspace, "etcd", "--version")
    }

    pub fn etcdctl(workspace: &Workspace) -> Result<Program> {
        Program::find(workspace, "etcdctl", "version")
    }

    /// Takes the program on the PATH, or the unpacked one if that is missing or too old.
    fn find(workspace: &Workspace, name: &str, version_arg: &str) -> Result<Program> {
        let unpacked = unpacked(workspace).join("usr/bin").join(name);
        Program::first_supported(tools::find(name).into_iter().chain([unpacked]), version_arg)
            .with_context(|| format!("put {name} 3.5 or newer on the PATH"))
    }

    fn first_supported(
        paths: impl IntoIterator<Item = PathBuf>,
        version_arg: &str,
    ) -> Option<Program> {
        paths.into_iter().find_map(|path| {
            let path = std::path::absolute(path).ok()?;
            let output = Command::new(&path).arg(version_arg).output().ok()?;
            let text = String::from_utf8_lossy(&output.stdout);
            if version(&text)? < MIN_VERSION {
                return None;
            }
            let version = version_word(&text)?.to_owned();
            Some(Program { path, version })
        })
    }
}

pub fn is_installed(workspace: &Workspace) -> bool {
    let commands = [
        ["etcd", "--version"],
        ["etcdctl", "version"],
        ["etcdutl", "version"],
    ];
    commands.iter().all(|[program, flag]| {
        let output = command(workspace, program).arg(flag).output();
        output.is_ok_and(|output| {
            version(&String::from_utf8_lossy(&output.stdout)) >= Some(MIN_VERSION)
        })
    })
}

/// The URLs of the Debian mirrors that the host is configured to use.
fn mirrors(workspace: &Workspace) -> Result<Vec<String>> {
    let system = fs::read_to_string("/etc/os-release").unwrap_or_default();
    let field = |name| system.lines().find_map(|line| line.strip_prefix(name));
    let codename = field("VERSION_CODENAME=").filter(|_| field("ID=") == Some("debian"));
    let found = codename.and_then(|codename| {
        // List the URLs of the `main` package indexes for this Debian release. This works before
        // the first `apt-get update`, too.
        let list = ["apt-get", "indextargets", "--no-release-info"];
        let format = "--format=$(REPO_URI)";
        let release = format!("Release: {codename}");
        let filters = [format, &release, "Component: main", "Created-By: Packages"];
        try_output(workspace, &[&list[..], &filters].concat())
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
    let dir = workspace.tools().join("apt");
    let mut downloaded = Ok(());
    // Try the mirrors until one works. Some may be third-party repositories that reuse Debian's
    // suite names, and those fail the check against Debian's keyring.
    for mirror in mirrors {
        downloaded = download(workspace, &dir, &mirror);
        if downloaded.is_ok() {
            break;
        }
    }
    downloaded?;
    for file in fs::read_dir(&dir)? {
        let file = file?.path();
        if file.extension() == Some(OsStr::new("deb")) {
            let mut dpkg = workspace.command("dpkg-deb");
            run_checked(dpkg.arg("--extract").arg(file).arg(unpacked(workspace)))?;
        }
    }
    Ok(fs::remove_dir_all(dir)?)
}

fn unpacked(workspace: &Workspace) -> PathBuf {
    workspace.tools().join("etcd")
}

/// Downloads the packages from one mirror into `dir`, which also holds all apt state.
fn download(workspace: &Workspace, dir: &Path, mirror: &str) -> Result<()> {
    fs::create_dir_all(dir.join("lists/partial"))?;
    let source = format!("deb [signed-by={KEYRING} target=Packages] {mirror} {SUITE} main\n");
    fs::write(dir.join("sources.list"), source)?;
    let apt = || {
        let mut apt = workspace.command("apt-get");
        apt.current_dir(dir).stdin(Stdio::null()).arg("-qq");
        for (setting, path) in [
            ("Dir::Etc::SourceList", dir.join("sources.list")),
            ("Dir::Etc::SourceParts", "/dev/null".into()),
            ("Dir::State::status", "/dev/null".into()),
            ("Dir::State::Lists", dir.join("lists")),
            ("Dir::Cache", dir.into()),
        ] {
            apt.arg("-o").arg(format!("{setting}={}", path.display()));
        }
        apt
    };
    run_checked(apt().arg("update"))?;
    run_checked(apt().arg("download").args(PACKAGES))
}

/// The version in a text such as `etcd Version: 3.5.16`.
fn version_word(text: &str) -> Option<&str> {
    text.split_whitespace().nth(2)
}

/// The major and minor version in such a text.
fn version(text: &str) -> Option<(u32, u32)> {
    let mut numbers = version_word(text)?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_numbers() {
        let is_supported = |text| version(text) >= Some(MIN_VERSION);
        assert!(is_supported("etcd Version: 3.5.16\nGit SHA: Not provided"));
        assert!(is_supported("etcdctl version: 3.10.0\nAPI version: 3.10"));
        assert!(!is_supported("etcdctl version: 3.4.23") && !is_supported(""));
    }

    #[cfg(unix)]
    #[test]
    fn missing_and_old_programs_are_skipped() {
        // `echo` prints its argument as the version, and `true` prints none.
        let find = |printed| {
            let paths = ["true", "echo"].into_iter().filter_map(tools::find);
            Program::first_supported(["/missing/etcd".into()].into_iter().chain(paths), printed)
        };
        let found = find("etcd Version: 3.7.5").unwrap();
        assert_eq!(Some(found.path), tools::find("echo"));
        assert_eq!(found.version, "3.7.5");
        assert!(find("etcd Version: 3.4.23").is_none());
    }
}
