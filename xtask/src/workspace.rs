//! Locates the workspace's directories, and starts child processes.
//!
//! Child builds get the user's environment, not the variables that `cargo run` added for xtask.
//! Otherwise crates that watch these variables would be rebuilt whenever the caller changes.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::tools;

/// The Cargo workspace that xtask operates on.
pub struct Workspace {
    /// The directory with the workspace's `Cargo.toml`.
    pub root: PathBuf,
    /// Cargo's target directory, wherever it is configured.
    pub target: PathBuf,
    /// The output directory of the release web UI.
    pub dist: PathBuf,
    /// The workspace members, as `cargo metadata` describes them.
    pub packages: Vec<serde_json::Value>,
    /// Whether system packages may be installed: with `--install` or `CI=true`.
    pub may_install: bool,
}

impl Workspace {
    /// Finds the workspace that xtask belongs to.
    pub fn find() -> Result<Self> {
        let manifest = std::env::var_os("CARGO_MANIFEST_DIR")
            .map_or_else(|| PathBuf::from(env!("CARGO_MANIFEST_DIR")), PathBuf::from);
        let root = manifest
            .parent()
            .context("xtask is not inside a workspace")?
            .to_path_buf();
        let metadata = metadata(&root)?;
        let target = metadata["target_directory"].as_str();
        let target = target.context("cargo reports no target directory")?.into();
        let packages = metadata["packages"].as_array();
        Ok(Self {
            dist: root.join("dist"),
            root,
            target,
            packages: packages.context("cargo reports no packages")?.clone(),
            may_install: tools::is_ci(),
        })
    }

    /// A `cargo` command that runs in the workspace root.
    pub fn cargo(&self) -> Command {
        let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
        self.command(cargo)
    }

    /// A command that runs in the workspace root.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        self.command_with(program, &[])
    }

    /// Like [`command`](Self::command), with `extra_path` prepended to the PATH.
    pub fn command_with(&self, program: impl AsRef<OsStr>, extra_path: &[PathBuf]) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.root);
        clean_environment(&mut command);
        let path = std::env::var_os("PATH").unwrap_or_default();
        let prepended = extra_path.iter().cloned().chain([self.tools().join("bin")]);
        let dirs = prepended.chain(std::env::split_paths(&path));
        command.env("PATH", std::env::join_paths(dirs).unwrap_or(path.clone()));
        command
    }

    /// The directory for installed tools. Its `bin` is prepended to the PATH of every command.
    pub fn tools(&self) -> PathBuf {
        self.target.join("tools")
    }

    /// Extracts the files of a commit into a directory.
    pub fn export(&self, commit: &str, dir: &Path) -> Result<()> {
        let archive = dir.with_extension("tar");
        std::fs::create_dir_all(dir)?;
        run_checked(
            self.command("git")
                .args(["archive", commit, "--output"])
                .arg(&archive),
        )?;
        run_checked(
            self.command("tar")
                .arg("-xf")
                .arg(&archive)
                .arg("-C")
                .arg(dir),
        )
    }
}

/// Runs a command to completion. A failure is an error that includes the command line.
pub fn run_checked(command: &mut Command) -> Result<()> {
    let status = command
        .status()
        .with_context(|| format!("cannot start `{}`", command_line(command)))?;
    if !status.success() {
        bail!("`{}` failed ({status})", command_line(command));
    }
    Ok(())
}

/// Formats a command for messages.
pub fn command_line(command: &Command) -> String {
    let program = Path::new(command.get_program());
    let name = program.file_name().unwrap_or(program.as_os_str());
    let mut line = name.to_string_lossy().into_owned();
    for arg in command.get_args() {
        line.push(' ');
        line.push_str(&arg.to_string_lossy());
    }
    line
}

/// Removes the variables that `cargo run` set for xtask itself.
fn clean_environment(command: &mut Command) {
    const SET_BY_CARGO_RUN: [&str; 6] = [
        "CARGO_MANIFEST_DIR",
        "CARGO_MANIFEST_PATH",
        "CARGO_PRIMARY_PACKAGE",
        "CARGO_CRATE_NAME",
        "CARGO_BIN_NAME",
        "OUT_DIR",
    ];
    for (name, _) in std::env::vars_os() {
        let is_set_by_cargo = name
            .to_str()
            .is_some_and(|name| SET_BY_CARGO_RUN.contains(&name) || name.starts_with("CARGO_PKG_"));
        if is_set_by_cargo {
            command.env_remove(name);
        }
    }
}

/// The output of `cargo metadata`, without dependencies.
fn metadata(root: &Path) -> Result<serde_json::Value> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .args([
            "metadata",
            "--no-deps",
            "--offline",
            "--format-version",
            "1",
        ])
        .current_dir(root)
        .output()
        .context("cannot start `cargo metadata`")?;
    if !output.status.success() {
        bail!(
            "`cargo metadata` failed: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
    Ok(serde_json::from_slice(&output.stdout)?)
}
