//! The folders of the workspace, and how other programs are started.
//!
//! Child builds get the user's environment, not the variables that `cargo run` added for xtask.
//! Otherwise crates that watch these variables would be rebuilt whenever the caller changes.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::tools;

/// The folders of the workspace.
pub struct Workspace {
    /// The folder with the workspace's `Cargo.toml`.
    pub root: PathBuf,
    /// Cargo's target folder, wherever it is configured.
    pub target: PathBuf,
    /// The bundled page.
    pub dist: PathBuf,
    /// The workspace members, as `cargo metadata` describes them.
    pub packages: Vec<serde_json::Value>,
    /// Whether system packages may be installed: with `--install` or `CI=true`.
    pub may_install: bool,
}

impl Workspace {
    /// Finds the workspace of this program.
    pub fn find() -> Result<Self> {
        let manifest = std::env::var_os("CARGO_MANIFEST_DIR")
            .map_or_else(|| PathBuf::from(env!("CARGO_MANIFEST_DIR")), PathBuf::from);
        let root = manifest
            .parent()
            .context("xtask lies outside of a workspace")?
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

    /// Cargo, started in the root of the workspace.
    pub fn cargo(&self) -> Command {
        let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
        self.command(cargo)
    }

    /// A program, started in the root of the workspace.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        self.command_with(program, &[])
    }

    /// The same, with these folders first on its PATH.
    pub fn command_with(&self, program: impl AsRef<OsStr>, first: &[PathBuf]) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.root);
        clean_environment(&mut command);
        let path = std::env::var_os("PATH").unwrap_or_default();
        let ours = first.iter().cloned().chain([self.tools().join("bin")]);
        let folders = ours.chain(std::env::split_paths(&path));
        command.env(
            "PATH",
            std::env::join_paths(folders).unwrap_or(path.clone()),
        );
        command
    }

    /// Where the checks install programs; its `bin` comes first on the PATH of every command.
    pub fn tools(&self) -> PathBuf {
        self.target.join("tools")
    }

    /// Writes the files of a commit into a folder.
    pub fn export(&self, commit: &str, folder: &Path) -> Result<()> {
        let archive = folder.with_extension("tar");
        std::fs::create_dir_all(folder)?;
        must(
            self.command("git")
                .args(["archive", commit, "--output"])
                .arg(&archive),
        )?;
        must(
            self.command("tar")
                .arg("-xf")
                .arg(&archive)
                .arg("-C")
                .arg(folder),
        )
    }
}

/// Runs a program to its end; any failure is an error that names the command line.
pub fn must(command: &mut Command) -> Result<()> {
    let status = command
        .status()
        .with_context(|| format!("cannot start `{}`", command_line(command)))?;
    if !status.success() {
        bail!("`{}` failed ({status})", command_line(command));
    }
    Ok(())
}

/// The command line as a person would type it.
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

/// Removes the variables that `cargo run` set for this program.
fn clean_environment(command: &mut Command) {
    const ONLY_OURS: [&str; 6] = [
        "CARGO_MANIFEST_DIR",
        "CARGO_MANIFEST_PATH",
        "CARGO_PRIMARY_PACKAGE",
        "CARGO_CRATE_NAME",
        "CARGO_BIN_NAME",
        "OUT_DIR",
    ];
    for (name, _) in std::env::vars_os() {
        let ours = name
            .to_str()
            .is_some_and(|name| ONLY_OURS.contains(&name) || name.starts_with("CARGO_PKG_"));
        if ours {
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
