//! Checks source file headers, terminology and the documentation, and lists long files.
//!
//! Length is only a hint: split a file when it has two jobs, not when it is long.

mod links;
mod manual;
pub mod markdown;
mod terms;

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::workspace::Workspace;

/// Files with more lines than this get a hint.
const LONG_FILE_LINES: usize = 440;

/// File contents by path from the repository root. Binary files have empty contents.
type Files = BTreeMap<String, String>;

/// Runs all checks and prints each problem.
pub fn run(workspace: &Workspace) -> Result<()> {
    let files = read_files(workspace)?;
    let mut problems = [links::check(&files), manual::check(&files)].concat();
    problems.extend(terms::check(workspace)?);
    let is_source = |path: &str| extension(path) == "rs" && !path.contains("/generated/");
    for (path, text) in files.iter().filter(|(path, _)| is_source(path)) {
        if !text.trim_start().starts_with("//!") {
            problems.push(format!("{path}: start the file with a `//!` comment"));
        }
        let lines = text.lines().count();
        if lines > LONG_FILE_LINES {
            println!("hint: {path} has {lines} lines. Does it still have one job?");
        }
    }
    for problem in &problems {
        eprintln!("{problem}");
    }
    ensure!(problems.is_empty(), "problems found: {}", problems.len());
    Ok(())
}

/// Reads the files that git tracks, so a link to a file that was never added counts as broken.
fn read_files(workspace: &Workspace) -> Result<Files> {
    let listed = Command::new("git")
        .args(["ls-files", "-z"])
        .current_dir(&workspace.root)
        .output()
        .context("cannot start git")?;
    ensure!(listed.status.success(), "`git ls-files` failed");
    let mut files = Files::new();
    for path in String::from_utf8(listed.stdout)?.split_terminator('\0') {
        let file = workspace.root.join(path);
        // git still lists a deleted file until the deletion is staged.
        if file.is_file() {
            let bytes = fs::read(file).with_context(|| format!("cannot read {path}"))?;
            files.insert(path.into(), String::from_utf8(bytes).unwrap_or_default());
        }
    }
    Ok(files)
}

fn extension(path: &str) -> &str {
    path.rsplit_once('.').map_or("", |(_, extension)| extension)
}

#[cfg(test)]
fn files(contents: &[(&str, &str)]) -> Files {
    contents
        .iter()
        .map(|&(path, text)| (path.into(), text.into()))
        .collect()
}
