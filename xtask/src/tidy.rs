//! Checks that every source file starts with a description, and that the guides for developers name
//! only files and functions that exist. It also lists long files.
//!
//! Length is only a hint: split a file when it has two ideas, not when it is long.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::workspace::Workspace;

/// Files with more lines than this are listed: are they still one idea?
const LONG: usize = 440;

/// The pages that lead a developer through the source.
const GUIDES: [&str; 2] = ["ARCHITECTURE.md", "CONTRIBUTING.md"];

/// See the module.
pub fn run(workspace: &Workspace) -> Result<()> {
    check_sources(workspace)?;
    let mut count = 0;
    for guide in GUIDES {
        let text = fs::read_to_string(workspace.root.join(guide)).context(guide)?;
        for name in missing(&text, &workspace.root) {
            eprintln!("{guide} names {name}, which does not exist");
            count += 1;
        }
    }
    ensure!(
        count == 0,
        "the guides have {count} names that are out of date"
    );
    Ok(())
}

/// What a guide names in backticks, but the repository lacks. A path starts at the root and contains
/// a slash. A name that follows a path and a colon is a function in that file.
fn missing(guide: &str, root: &Path) -> Vec<String> {
    let prose: String = guide.split("```").step_by(2).collect();
    let pieces: Vec<&str> = prose.split('`').collect();
    let mut missing = Vec::new();
    for (at, path) in pieces.iter().enumerate().skip(1).step_by(2) {
        // What is below `target/` exists only after a build.
        if !path.contains('/')
            || path.contains(' ')
            || path.starts_with('/')
            || path.starts_with("target/")
        {
            continue;
        }
        if !root.join(path).exists() {
            missing.push(path.to_string());
        } else if let [between, name, ..] = pieces[at + 1..]
            && between.trim() == ":"
            && !name.contains('/')
        {
            let source = fs::read_to_string(root.join(path)).unwrap_or_default();
            if !['(', '<']
                .iter()
                .any(|next| source.contains(&format!("fn {name}{next}")))
            {
                missing.push(format!("{name} in {path}"));
            }
        }
    }
    missing
}

/// Checks every source file that git tracks.
fn check_sources(workspace: &Workspace) -> Result<()> {
    let listed = Command::new("git")
        .args(["ls-files", "-z", "--", "*.rs"])
        .current_dir(&workspace.root)
        .output()
        .context("cannot start git")?;
    ensure!(listed.status.success(), "git does not list the files");
    let listed = String::from_utf8(listed.stdout)?;
    let mut silent = 0;
    for path in listed.split_terminator('\0') {
        // The file was removed, but that is not committed yet.
        let Ok(text) = fs::read_to_string(workspace.root.join(path)) else {
            continue;
        };
        if !text.trim_start().starts_with("//!") {
            eprintln!("{path} has no description: start it with a `//!` comment");
            silent += 1;
        }
        let lines = text.lines().count();
        if lines > LONG {
            println!("hint: {path} has {lines} lines. Is it still one idea?");
        }
    }
    ensure!(silent == 0, "{silent} files have no description");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guide_must_name_what_exists() {
        let guide = "`src/tidy.rs`: `run`, `src/gone.rs` and `src/tidy.rs`:\n`ru`, but not `/v1/kv`, \
                     `target/checks` or\n```sh\nthis/example\n```\n`src/`, `gone/`";
        let found = missing(guide, env!("CARGO_MANIFEST_DIR").as_ref());
        assert_eq!(found, ["src/gone.rs", "ru in src/tidy.rs", "gone/"]);
    }
}
