//! Runs ruff on the Python files that `ruff.toml` does not exempt, and mypy on those outside tests.

use std::path::Path;

use anyhow::{Result, ensure};

use super::Outcome;
use crate::setup;
use crate::workspace::{Workspace, run_checked};

pub fn run(workspace: &Workspace) -> Result<Outcome> {
    let tools = setup::venv_dir(workspace, "lint").join("bin");
    let ruff = || workspace.command(tools.join("ruff"));
    run_checked(ruff().arg("check"))?;
    run_checked(ruff().args(["format", "--check"]))?;
    let listed = ruff().args(["check", "--show-files"]).output()?;
    ensure!(listed.status.success(), "ruff cannot list the files");
    let listed = String::from_utf8(listed.stdout)?;
    for file in listed.lines().map(Path::new) {
        let file = file.strip_prefix(&workspace.root).unwrap_or(file);
        if !file.iter().any(|part| part == "tests") {
            let mut mypy = workspace.command(tools.join("mypy"));
            mypy.arg("--cache-dir").arg(workspace.target.join("mypy"));
            run_checked(mypy.arg("--strict").arg(file))?;
        }
    }
    Ok(Outcome::Passed)
}
