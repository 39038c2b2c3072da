//! What the checks need beyond Rust and a C compiler, and how it is installed.
//!
//! This is the only list of it: `.ci/run` relies on `cargo xtask test`, which installs what the chosen
//! steps lack. Only the packages of the machine's own Debian go into the system; etcd and programs from
//! crates.io, conda-forge and PyPI stay below `target/`, so they replace nothing of the user's.

mod debian;
mod etcd;
mod python;

use std::path::Path;

use anyhow::{Result, bail, ensure};

use crate::tools;
use crate::workspace::{Workspace, must};

pub use etcd::{command as command_with_etcd, program as etcd_program};
pub use python::folder as python_folder;

/// Something that a check needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// How to see that it is there, and the Debian packages that bring it.
    Debian(Sign, &'static [&'static str]),
    /// A program from crates.io: the crate, its version, and the command that prints the version.
    Crate(&'static str, &'static str, &'static str),
    /// A package of conda-forge, its version, and its programs, the last of which prints that version.
    Conda(&'static str, &'static str, &'static [&'static str]),
    /// etcd, etcdctl and etcdutl, 3.5 or newer.
    Etcd,
    /// The Python packages that `tests/NAME/requirements.txt` pins.
    Python(&'static str),
}

/// What shows that something is installed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sign {
    /// A program on the PATH.
    Program(&'static str),
    /// The variable that names a program, or one of these on the PATH.
    Named(&'static str, &'static [&'static str]),
    /// A file or folder.
    Path(&'static str),
    /// A module that Python can import.
    Module(&'static str),
}

const fn program(name: &'static str, packages: &'static [&'static str]) -> Need {
    Need::Debian(Sign::Program(name), packages)
}

/// A machine may have no font at all, so one comes with the browser.
pub const CHROMIUM: Need = Need::Debian(
    Sign::Named(
        "CHROMIUM",
        &[
            "chromium",
            "chromium-browser",
            "google-chrome",
            "google-chrome-stable",
        ],
    ),
    &["chromium", "fonts-dejavu-core"],
);
pub const CHROMEDRIVER: Need = Need::Debian(
    Sign::Named("CHROMEDRIVER", &["chromedriver"]),
    &["chromium-driver"],
);
pub const CURL: Need = program("curl", &["curl"]);
pub const DIG: Need = program("dig", &["bind9-dnsutils"]);
pub const ETCD: Need = Need::Etcd;
/// Of any version; Debian 12 has 3.4.
pub const ETCDCTL: Need = program("etcdctl", &["etcd-client"]);
/// etcd's own end-to-end suite.
pub const ETCD_SOURCE: Need = Need::Debian(
    Sign::Path("/usr/share/gocode/src/go.etcd.io/etcd"),
    &["golang-etcd-server-dev"],
);
/// The etcdctl of the version of that suite.
pub const ETCD_SOURCE_CLIENT: Need = Need::Debian(Sign::Path("/usr/bin/etcdctl"), &["etcd-client"]);
pub const FFMPEG: Need = program("ffmpeg", &["ffmpeg"]);
pub const FUSE: Need = program("fusermount3", &["fuse3"]);
pub const GO: Need = program("go", &["golang-go"]);
/// `ip` and `ss`.
pub const IPROUTE: Need = program("ip", &["iproute2"]);
pub const MUSL: Need = program("musl-gcc", &["musl-tools"]);
pub const PROTOC: Need = program("protoc", &["protobuf-compiler"]);
/// `unshare` and `nsenter`.
pub const UNSHARE: Need = program("unshare", &["util-linux"]);
const PYTHON: Need = Need::Debian(Sign::Module("ensurepip"), &["python3", "python3-venv"]);

pub const MUTANTS: Need = Need::Crate("cargo-mutants", "27.1.0", "cargo-mutants mutants --version");
pub const TRUNK: Need = Need::Crate("trunk", "0.22.1", "trunk --version");
/// Trunk needs the program in the very version of the library.
pub const WASM_BINDGEN: Need = Need::Crate("wasm-bindgen-cli", "0.2.129", "wasm-bindgen --version");

pub const ACTIONLINT: Need = Need::Conda("actionlint", "1.7.12", &["actionlint"]);
pub const KUBERNETES: Need = Need::Conda(
    "kubernetes-server",
    "1.34.3",
    &[
        "kubeadm",
        "kube-apiserver",
        "kube-controller-manager",
        "kube-scheduler",
    ],
);
pub const TRAEFIK: Need = Need::Conda("traefik", "3.7.1", &["traefik"]);
pub const VAULT: Need = Need::Conda("vault", "2.0.1", &["vault"]);

/// What is needed and not there, and can be installed.
pub struct Missing {
    needs: Vec<Need>,
    installer: Option<debian::Installer>,
}

impl Missing {
    /// Looks, and changes nothing. If something cannot be installed, the error has the command for it.
    pub fn find(workspace: &Workspace, wanted: &[Need]) -> Result<Self> {
        let mut needs = Vec::new();
        let python = wanted.iter().any(|need| matches!(need, Need::Python(_)));
        for need in python.then_some(&PYTHON).into_iter().chain(wanted) {
            if !needs.contains(need) {
                needs.push(*need);
            }
        }
        needs.retain(|need| !need.is_there(workspace));
        if needs.contains(&Need::Etcd) {
            etcd::mirrors(workspace)?;
        }
        let wants_apt = !packages(&needs).is_empty();
        let installer = wants_apt.then(debian::Installer::find).flatten();
        let micromamba = tools::find("micromamba").is_some();
        let commands = left_to_the_user(&needs, installer.is_some(), micromamba);
        if !commands.is_empty() {
            let names: Vec<&str> = needs.iter().filter_map(Need::name_in_system).collect();
            bail!(
                "the checks need {}, which cannot be installed from here. Nothing was built or \
                 checked; `cargo xtask test --fast` needs none of it. Run this, or what does the same \
                 on your system, and try again:\n\n  {}",
                names.join(", "),
                commands.join(" && ")
            );
        }
        Ok(Self { needs, installer })
    }

    pub fn contains(&self, need: Need) -> bool {
        self.needs.contains(&need)
    }

    pub fn install(&self, workspace: &Workspace) -> Result<()> {
        if let Some(installer) = &self.installer {
            installer.install(workspace, &packages(&self.needs))?;
        }
        for need in &self.needs {
            match *need {
                Need::Debian(..) => {}
                Need::Crate(name, version, _) => from_crates_io(workspace, name, version)?,
                Need::Conda(name, version, programs) => {
                    from_conda_forge(workspace, name, version, programs)?;
                }
                Need::Etcd => etcd::install(workspace)?,
                Need::Python(name) => python::install(workspace, name)?,
            }
            ensure!(
                need.is_there(workspace),
                "{need:?} was installed, but is still missing"
            );
        }
        Ok(())
    }
}

impl Need {
    fn is_there(&self, workspace: &Workspace) -> bool {
        match *self {
            Need::Debian(Sign::Program(name), _) => tools::find(name).is_some(),
            Need::Debian(Sign::Named(variable, names), _) => {
                std::env::var_os(variable).is_some()
                    || names.iter().any(|name| tools::find(name).is_some())
            }
            Need::Debian(Sign::Path(path), _) => Path::new(path).exists(),
            Need::Debian(Sign::Module(module), _) => {
                printed(workspace, &["python3", "-c", &format!("import {module}")]).is_some()
            }
            Need::Crate(_, version, command) => {
                let words: Vec<&str> = command.split(' ').collect();
                printed(workspace, &words).is_some_and(|text| has_word(&text, version))
            }
            Need::Conda(_, version, programs) => ["version", "--version"].iter().any(|flag| {
                let last = programs[programs.len() - 1];
                printed(workspace, &[last, flag]).is_some_and(|text| has_word(&text, version))
            }),
            Need::Etcd => etcd::is_installed(workspace),
            Need::Python(name) => python::is_installed(workspace, name),
        }
    }

    /// Its name, if it takes more than cargo and pip to install it.
    fn name_in_system(&self) -> Option<&'static str> {
        match *self {
            Need::Debian(_, packages) => Some(packages[0]),
            Need::Conda(name, ..) => Some(name),
            Need::Crate(..) | Need::Etcd | Need::Python(_) => None,
        }
    }
}

/// The commands that the user must run, given what this program can do.
fn left_to_the_user(missing: &[Need], apt: bool, micromamba: bool) -> Vec<String> {
    let mut commands = Vec::new();
    let packages = packages(missing);
    if !apt && !packages.is_empty() {
        commands.push(debian::command(&packages));
    }
    if !micromamba && missing.iter().any(|need| matches!(need, Need::Conda(..))) {
        commands.push("conda install --channel conda-forge micromamba".to_string());
    }
    commands
}

fn packages(needs: &[Need]) -> Vec<&'static str> {
    let lists = needs.iter().map(|need| match need {
        Need::Debian(_, packages) => *packages,
        _ => &[],
    });
    lists.flatten().copied().collect()
}

/// Without optimisation, which would take longer than it saves.
fn from_crates_io(workspace: &Workspace, name: &str, version: &str) -> Result<()> {
    eprintln!("installing {name} {version} from crates.io");
    let mut cargo = workspace.cargo();
    cargo.args(["install", "--quiet", "--locked", "--force", "--debug"]);
    cargo.args([name, "--version", version]);
    cargo.arg("--root").arg(workspace.tools());
    cargo.arg("--target-dir");
    must(cargo.arg(workspace.tools().join("build")))
}

fn from_conda_forge(
    workspace: &Workspace,
    name: &str,
    version: &str,
    programs: &[&str],
) -> Result<()> {
    eprintln!("installing {name} {version} from conda-forge");
    let prefix = workspace.tools().join(name);
    let mut micromamba = workspace.command("micromamba");
    micromamba.args(["create", "--yes", "--quiet", "--override-channels"]);
    micromamba.args(["--channel", "conda-forge", &format!("{name}={version}")]);
    must(micromamba.arg("--prefix").arg(&prefix))?;
    // All are Go programs, which need nothing else of their folder.
    let bin = workspace.tools().join("bin");
    std::fs::create_dir_all(&bin)?;
    for program in programs {
        std::fs::copy(prefix.join("bin").join(program), bin.join(program))?;
    }
    Ok(())
}

/// What a command prints, if it succeeds.
fn printed(workspace: &Workspace, words: &[&str]) -> Option<String> {
    let output = workspace.command(words[0]).args(&words[1..]).output();
    let output = output.ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn has_word(text: &str, wanted: &str) -> bool {
    let mut words = text.split_whitespace();
    words.any(|word| word.trim_start_matches('v').trim_end_matches(',') == wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_found_before_a_comma_but_not_inside_another() {
        assert!(has_word("Vault v2.0.1, built 2025-12-26", "2.0.1"));
        assert!(!has_word("Vault v2.0.10, built 2025-12-26", "2.0.1"));
    }

    #[test]
    fn one_command_brings_all_packages() {
        let missing = [CHROMIUM, GO, TRUNK, Need::Python("etcd")];
        assert_eq!(
            left_to_the_user(&missing, false, false),
            [
                "sudo apt-get update && sudo apt-get install --no-install-recommends \
              chromium fonts-dejavu-core golang-go"
            ]
        );
        assert!(left_to_the_user(&missing, true, false).is_empty());
        assert!(left_to_the_user(&[TRUNK], false, false).is_empty());
        assert!(left_to_the_user(&[TRAEFIK], true, false)[0].contains("micromamba"));
    }

    #[test]
    fn wasm_bindgen_is_that_of_the_lock_file() {
        let Need::Crate(_, version, _) = WASM_BINDGEN else {
            panic!("it comes from crates.io");
        };
        let locked = include_str!("../../Cargo.lock").replace('\r', "");
        assert!(locked.contains(&format!("name = \"wasm-bindgen\"\nversion = \"{version}\"")));
    }
}
