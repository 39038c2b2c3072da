//! Installs PyPI packages into one virtual environment per test suite, under `target/`.

use crate::workspace::{Workspace, run_checked};
use anyhow::Result;
use std::fs;
use std::path::PathBuf;

/// A copy of `requirements.txt`, written when an installation completes.
const MARKER: &str = "installed.txt";

/// The virtual environment for `tests/NAME`.
pub fn dir(workspace: &Workspace, name: &str) -> PathBuf {
    workspace.target.join(name)
}

pub fn is_installed(workspace: &Workspace, name: &str) -> bool {
    let installed = fs::read(dir(workspace, name).join(MARKER));
    let wanted = fs::read(requirements(workspace, name));
    matches!((installed, wanted), (Ok(installed), Ok(wanted)) if installed == wanted)
}

/// Installs exactly the pinned packages.
pub fn install(workspace: &Workspace, name: &str) -> Result<()> {
    eprintln!("installing the Python packages of tests/{name}");
    let venv = dir(workspace, name);
    let packages = requirements(workspace, name);
    let mut python = workspace.command("python3");
    run_checked(python.args(["-m", "venv", "--clear"]).arg(&venv))?;
    let mut pip = workspace.command(venv.join("bin/pip"));
    pip.args(["install", "--quiet", "--disable-pip-version-check"]);
    run_checked(pip.args(["--no-deps", "--requirement"]).arg(&packages))?;
    fs::copy(packages, venv.join(MARKER))?;
    Ok(())
}

fn requirements(workspace: &Workspace, name: &str) -> PathBuf {
    workspace
        .root
        .join(format!("tests/{name}/requirements.txt"))
}
