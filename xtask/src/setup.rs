//! Detects and installs the tools that builds and tests need, beyond Rust and a C compiler.
//!
//! Debian packages are installed only with `--install` or `CI=true`, and rustup components always. etcd
//! and tools from crates.io, conda-forge and PyPI go below `target/`, so they never replace the user's own.

mod debian;
mod etcd;
mod python;
mod rust;
mod system;

use parking_lot::Mutex;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};

use crate::workspace::{Workspace, run_checked};
use crate::{tools, ui};
use system::System;

pub use etcd::{Program as EtcdProgram, command as command_with_etcd};
pub use python::dir as venv_dir;
pub use rust::llvm_profdata;

/// A prerequisite of a build or test step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// How to detect the tool, and the Debian packages that provide it.
    Debian(Probe, &'static [&'static str]),
    /// A program from crates.io.
    Crate {
        name: &'static str,
        version: &'static str,
        /// The command line that prints the installed version.
        version_command: &'static str,
    },
    /// A package from conda-forge.
    Conda {
        name: &'static str,
        version: &'static str,
        /// The programs to install. The last one must be able to print the version.
        programs: &'static [&'static str],
    },
    /// etcd, etcdctl and etcdutl, 3.5 or newer.
    Etcd,
    /// The Python packages that `tests/NAME/requirements.txt` pins.
    Python(&'static str),
    /// Rust's standard library for a target.
    Target(&'static str),
    /// A rustup component.
    Component {
        name: &'static str,
        cargo_subcommand: &'static str,
    },
    /// The LLVM tools that match the compiler.
    LlvmTools,
    /// An operating system feature.
    System(System),
}

/// How to detect that a Debian package is installed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Probe {
    /// A program on the PATH.
    Program(&'static str),
    /// An environment variable that holds the program's path, or else one of these programs on the
    /// PATH.
    VariableOrProgram(&'static str, &'static [&'static str]),
    /// A file or directory.
    Path(&'static str),
    /// A module that Python can import.
    Module(&'static str),
}

/// A program on the PATH, which these Debian packages provide.
const fn program(name: &'static str, packages: &'static [&'static str]) -> Need {
    Need::Debian(Probe::Program(name), packages)
}

pub const UNIX: Need = Need::System(System::Unix);
pub const LINUX: Need = Need::System(System::Linux);
pub const NAMESPACES: Need = Need::System(System::Namespaces);
pub const BROWSER_SANDBOX: Need = Need::System(System::BrowserSandbox);
pub const DEBIAN_12: Need = Need::System(System::Debian12);
pub const NODEJS: Need = Need::System(System::NodeJs);

pub const CLIPPY: Need = Need::Component {
    name: "clippy",
    cargo_subcommand: "clippy",
};
pub const RUSTFMT: Need = Need::Component {
    name: "rustfmt",
    cargo_subcommand: "fmt",
};
pub const WASM: Need = Need::Target(ui::TARGET);

/// Includes a font, because a minimal system may have none.
pub const CHROMIUM: Need = Need::Debian(
    Probe::VariableOrProgram(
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
    Probe::VariableOrProgram("CHROMEDRIVER", &["chromedriver"]),
    &["chromium-driver"],
);
pub const FIREFOX: Need = program("firefox-esr", &["firefox-esr"]);
const WEBKIT: Need = program("WebKitWebDriver", &["webkit2gtk-driver"]);
const XVFB: Need = program("Xvfb", &["xvfb"]);
const NGINX: Need = Need::Debian(Probe::Path("/usr/sbin/nginx"), &["nginx-light"]);
const PDFTOTEXT: Need = program("pdftotext", &["poppler-utils"]);
pub const CURL: Need = program("curl", &["curl"]);
pub const DIG: Need = program("dig", &["bind9-dnsutils"]);
pub const DPKG: Need = program("dpkg-deb", &["dpkg"]);
pub const ETCD: Need = Need::Etcd;
/// Any version will do. Debian 12 has 3.4.
pub const ETCDCTL: Need = program("etcdctl", &["etcd-client"]);
/// etcd's own end-to-end suite.
pub const ETCD_SOURCE: Need = Need::Debian(
    Probe::Path("/usr/share/gocode/src/go.etcd.io/etcd"),
    &["golang-etcd-server-dev"],
);
/// The etcdctl version that matches that suite.
pub const ETCD_SOURCE_CLIENT: Need =
    Need::Debian(Probe::Path("/usr/bin/etcdctl"), &["etcd-client"]);
pub const FFMPEG: Need = program("ffmpeg", &["ffmpeg"]);
pub const FUSE: Need = program("fusermount3", &["fuse3"]);
pub const GIT: Need = program("git", &["git"]);
pub const GO: Need = program("go", &["golang-go"]);
/// `ip` and `ss`.
pub const IPROUTE: Need = program("ip", &["iproute2"]);
pub const JQ: Need = program("jq", &["jq"]);
pub const MUSL: Need = program("musl-gcc", &["musl-tools"]);
/// Debian ships the standard imports, such as `descriptor.proto`, separately from the compiler.
pub const PROTOC: Need = program("protoc", &["protobuf-compiler", "libprotobuf-dev"]);
pub const OPENSSL: Need = program("openssl", &["openssl"]);
pub const VALGRIND: Need = program("valgrind", &["valgrind"]);
pub const PYTHON3: Need = program("python3", &["python3"]);
const SCRIPT: Need = program("script", &["bsdutils"]);
pub const STRACE: Need = program("strace", &["strace"]);
/// `unshare` and `nsenter`.
pub const UNSHARE: Need = program("unshare", &["util-linux"]);
const PYTHON: Need = Need::Debian(Probe::Module("ensurepip"), &["python3", "python3-venv"]);

pub const MUTANTS: Need = Need::Crate {
    name: "cargo-mutants",
    version: "27.1.0",
    version_command: "cargo-mutants mutants --version",
};
pub const TRUNK: Need = Need::Crate {
    name: "trunk",
    version: "0.22.1",
    version_command: "trunk --version",
};
/// Trunk needs the CLI to have exactly the same version as the library.
pub const WASM_BINDGEN: Need = Need::Crate {
    name: "wasm-bindgen-cli",
    version: "0.2.132",
    version_command: "wasm-bindgen --version",
};

pub const ACTIONLINT: Need = Need::Conda {
    name: "actionlint",
    version: "1.7.12",
    programs: &["actionlint"],
};
pub const KUBERNETES: Need = Need::Conda {
    name: "kubernetes-server",
    version: "1.34.3",
    programs: &[
        "kubeadm",
        "kube-apiserver",
        "kube-controller-manager",
        "kube-scheduler",
    ],
};
pub const TRAEFIK: Need = Need::Conda {
    name: "traefik",
    version: "3.7.1",
    programs: &["traefik"],
};
pub const VAULT: Need = Need::Conda {
    name: "vault",
    version: "2.0.1",
    programs: &["vault"],
};

/// Installs whatever is missing. The error names everything that is still unavailable, and how to get it.
pub fn require(workspace: &Workspace, needs: &[Need]) -> Result<()> {
    // Steps run in parallel, but package managers do not.
    static INSTALLING: Mutex<()> = Mutex::new(());
    let mut unavailable = Vec::new();
    for need in needs.iter().filter(|need| !need.is_installed(workspace)) {
        let _guard = INSTALLING.lock();
        if let Err(error) = need.provide(workspace) {
            unavailable.push(format!("needs {}: {error:#}", need.name()));
            // Installing the remaining tools would not help on this system.
            if matches!(need, Need::System(_)) {
                break;
            }
        }
    }
    ensure!(unavailable.is_empty(), "{}", unavailable.join("; "));
    Ok(())
}

impl Need {
    /// Looks up a requirement that a test target declares in its manifest.
    pub fn named(name: &str) -> Option<Need> {
        Some(match name {
            "unix" => UNIX,
            "linux" => LINUX,
            "namespaces" => NAMESPACES,
            "browser-sandbox" => BROWSER_SANDBOX,
            "wasm" => WASM,
            "axe" => Need::Python("axe"),
            "chromium" => CHROMIUM,
            "chromedriver" => CHROMEDRIVER,
            "firefox" => FIREFOX,
            "webkit" => WEBKIT,
            "xvfb" => XVFB,
            "curl" => CURL,
            "dig" => DIG,
            "etcdctl" => ETCDCTL,
            "go" => GO,
            "iproute2" => IPROUTE,
            "nginx" => NGINX,
            "node" => NODEJS,
            "openssl" => OPENSSL,
            "pdftotext" => PDFTOTEXT,
            "python3" => PYTHON3,
            "schemathesis" => Need::Python("schemathesis"),
            "script" => SCRIPT,
            "trunk" => TRUNK,
            "unshare" => UNSHARE,
            "wasm-bindgen" => WASM_BINDGEN,
            _ => return None,
        })
    }

    /// Installs this prerequisite unless it is already available.
    fn provide(&self, workspace: &Workspace) -> Result<()> {
        if self.is_installed(workspace) {
            return Ok(());
        }
        match *self {
            Need::Debian(_, packages) => debian::install(workspace, packages)?,
            Need::Crate { name, version, .. } => install_crate(workspace, name, version)?,
            Need::Conda {
                name,
                version,
                programs,
            } => {
                install_conda_package(workspace, name, version, programs)?;
            }
            Need::Etcd => etcd::install(workspace)?,
            Need::Python(name) => {
                PYTHON.provide(workspace)?;
                python::install(workspace, name)?;
            }
            Need::Target(name) => rust::add(workspace, "target", name)?,
            Need::Component { name, .. } => rust::add(workspace, "component", name)?,
            Need::LlvmTools => rust::add(workspace, "component", "llvm-tools")?,
            Need::System(system) => bail!(system.remedy()),
        }
        ensure!(
            self.is_installed(workspace),
            "the automatic installation did not provide a working copy; install it manually"
        );
        Ok(())
    }

    fn is_installed(&self, workspace: &Workspace) -> bool {
        match *self {
            Need::Debian(Probe::Program(name), _) => tools::find(name).is_some(),
            Need::Debian(Probe::VariableOrProgram(variable, names), _) => {
                // On Ubuntu, Chromium and its driver are stubs that fail without snapd. So run the
                // program, because finding it is not enough.
                let found = names.iter().find(|name| tools::find(name).is_some());
                std::env::var_os(variable).is_some()
                    || found
                        .is_some_and(|name| try_output(workspace, &[name, "--version"]).is_some())
            }
            Need::Debian(Probe::Path(path), _) => Path::new(path).exists(),
            Need::Debian(Probe::Module(module), _) => {
                try_output(workspace, &["python3", "-c", &format!("import {module}")]).is_some()
            }
            Need::Crate {
                version,
                version_command,
                ..
            } => {
                let words: Vec<&str> = version_command.split(' ').collect();
                try_output(workspace, &words).is_some_and(|text| has_word(&text, version))
            }
            // Programs differ in whether they take `version` or `--version`.
            Need::Conda {
                version, programs, ..
            } => ["version", "--version"].iter().any(|flag| {
                let last = programs[programs.len() - 1];
                try_output(workspace, &[last, flag]).is_some_and(|text| has_word(&text, version))
            }),
            Need::Etcd => etcd::is_installed(workspace),
            Need::Python(name) => python::is_installed(workspace, name),
            Need::Target(name) => rust::has_target(workspace, name),
            Need::Component {
                cargo_subcommand, ..
            } => try_output(workspace, &["cargo", cargo_subcommand, "--version"]).is_some(),
            Need::LlvmTools => llvm_profdata(workspace).is_some(),
            Need::System(system) => system.is_available(workspace),
        }
    }

    fn name(&self) -> String {
        match *self {
            Need::Debian(Probe::VariableOrProgram(variable, names), _) => {
                format!("{} on the PATH or in ${variable}", names[0])
            }
            Need::Debian(Probe::Program(name) | Probe::Path(name) | Probe::Module(name), _)
            | Need::Target(name)
            | Need::Component { name, .. } => name.into(),
            Need::Crate { name, version, .. } | Need::Conda { name, version, .. } => {
                format!("{name} {version}")
            }
            Need::Etcd => "etcd 3.5 or newer".into(),
            Need::Python(name) => format!("Python with tests/{name}/requirements.txt"),
            Need::LlvmTools => "llvm-tools".into(),
            Need::System(system) => system.name().into(),
        }
    }
}

/// Installs a debug build, because optimizing would take longer than it saves.
fn install_crate(workspace: &Workspace, name: &str, version: &str) -> Result<()> {
    eprintln!("installing {name} {version} from crates.io");
    let mut cargo = workspace.cargo();
    cargo.args(["install", "--quiet", "--locked", "--force", "--debug"]);
    cargo.args([name, "--version", version]);
    cargo.arg("--root").arg(workspace.tools());
    cargo.arg("--target-dir");
    run_checked(cargo.arg(workspace.tools().join("build")))
}

fn install_conda_package(
    workspace: &Workspace,
    name: &str,
    version: &str,
    programs: &[&str],
) -> Result<()> {
    tools::find("micromamba")
        .context("put it on the PATH, or install micromamba (https://mamba.readthedocs.io)")?;
    eprintln!("installing {name} {version} from conda-forge");
    let prefix = workspace.tools().join(name);
    let mut micromamba = workspace.command("micromamba");
    micromamba.args(["create", "--yes", "--quiet", "--override-channels"]);
    micromamba.args(["--channel", "conda-forge", &format!("{name}={version}")]);
    run_checked(micromamba.arg("--prefix").arg(&prefix))?;
    // These are self-contained Go binaries, so they can be copied out of the environment.
    let bin = workspace.tools().join("bin");
    std::fs::create_dir_all(&bin)?;
    for program in programs {
        std::fs::copy(prefix.join("bin").join(program), bin.join(program))?;
    }
    Ok(())
}

/// Runs a command, and returns its output if it succeeds.
fn try_output(workspace: &Workspace, words: &[&str]) -> Option<String> {
    let output = workspace.command(words[0]).args(&words[1..]).output();
    let output = output.ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy_owned(output.stdout))
}

fn has_word(text: &str, wanted: &str) -> bool {
    let mut words = text.split_whitespace();
    words.any(|word| word.trim_start_matches('v').trim_end_matches(',') == wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_must_match_a_whole_word() {
        assert!(has_word("Vault v2.0.1, built 2025-12-26", "2.0.1"));
        assert!(!has_word("Vault v2.0.10, built 2025-12-26", "2.0.1"));
    }

    #[test]
    fn wasm_bindgen_matches_lock_file() {
        let Need::Crate { version, .. } = WASM_BINDGEN else {
            panic!("wasm-bindgen must be installed from crates.io");
        };
        let locked = include_str!("../../Cargo.lock").replace('\r', "");
        assert!(locked.contains(&format!("name = \"wasm-bindgen\"\nversion = \"{version}\"")));
    }
}
