//! Tools and data that come from PyPI, each in a virtual environment of its own below `target/`.

use crate::workspace::{Workspace, must};
use anyhow::Result;
use std::fs;
use std::path::PathBuf;

/// The copy of the requirements that marks a finished installation.
const DONE: &str = "installed.txt";

/// The virtual environment for `tests/NAME`.
pub fn folder(workspace: &Workspace, name: &str) -> PathBuf {
    workspace.target.join(name)
}

pub fn is_installed(workspace: &Workspace, name: &str) -> bool {
    let installed = fs::read(folder(workspace, name).join(DONE));
    let wanted = fs::read(requirements(workspace, name));
    matches!((installed, wanted), (Ok(installed), Ok(wanted)) if installed == wanted)
}

/// Installs exactly the pinned packages.
pub fn install(workspace: &Workspace, name: &str) -> Result<()> {
    eprintln!("installing the Python packages of tests/{name}");
    let (place, packages) = (folder(workspace, name), requirements(workspace, name));
    let mut python = workspace.command("python3");
    must(python.args(["-m", "venv", "--clear"]).arg(&place))?;
    let mut pip = workspace.command(place.join("bin/pip"));
    pip.args(["install", "--quiet", "--disable-pip-version-check"]);
    must(pip.args(["--no-deps", "--requirement"]).arg(&packages))?;
    fs::copy(packages, place.join(DONE))?;
    Ok(())
}

fn requirements(workspace: &Workspace, name: &str) -> PathBuf {
    workspace
        .root
        .join(format!("tests/{name}/requirements.txt"))
}
