//! Targets and components of the active Rust toolchain.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use super::try_output;
use crate::tools;
use crate::workspace::{Workspace, run_checked};

/// Queries rustc, because a distribution's toolchain has no rustup.
pub fn has_target(workspace: &Workspace, target: &str) -> bool {
    let query = ["rustc", "--print", "target-libdir", "--target", target];
    let files = try_output(workspace, &query).and_then(|dir| Path::new(dir.trim()).read_dir().ok());
    files.is_some_and(|mut files| files.next().is_some())
}

/// Finds `llvm-profdata`, which the `llvm-tools` component installs outside the PATH.
pub fn llvm_profdata(workspace: &Workspace) -> Option<PathBuf> {
    let libraries = try_output(workspace, &["rustc", "--print", "target-libdir"])?;
    let program = Path::new(libraries.trim()).with_file_name("bin/llvm-profdata");
    program.exists().then_some(program)
}

/// Adds a `target` or a `component`.
pub fn add(workspace: &Workspace, kind: &str, name: &str) -> Result<()> {
    ensure!(
        tools::find("rustup").is_some(),
        "install this Rust {kind} with your package manager, or use rustup (https://rustup.rs)"
    );
    run_checked(workspace.command("rustup").args([kind, "add", name]))
}
