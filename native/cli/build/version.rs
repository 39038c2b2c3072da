//! Sets `RAFTWERK_VERSION`: the package version with build metadata, such as `0.5.0+1a2b3c4d`.
//!
//! An unoptimized build has `debug` instead of the commit. Benchmarks recognize it by that, and a new
//! commit does not rebuild it. The commit is also omitted when the source is not a Git checkout.

use std::env;
use std::path::Path;
use std::process::Command;

pub fn main() {
    let debug = matches!(env::var("OPT_LEVEL").as_deref(), Ok("0" | "1"));
    let metadata = if debug {
        Some("debug".to_owned())
    } else {
        commit()
    };
    let suffix = metadata.map_or_else(String::new, |metadata| format!("+{metadata}"));
    let version = env!("CARGO_PKG_VERSION");
    println!("cargo::rustc-env=RAFTWERK_VERSION={version}{suffix}");
}

fn commit() -> Option<String> {
    // The reflog changes whenever HEAD moves, even if the branch is stored in packed-refs.
    for name in ["HEAD", "logs/HEAD"] {
        let path = rev_parse(&["--git-path", name])?;
        // Cargo treats a missing file as always changed.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    rev_parse(&["--short=8", "HEAD"])
}

fn rev_parse(args: &[&str]) -> Option<String> {
    // An explicit directory keeps Git from finding an unrelated repository above a source archive.
    let mut git = Command::new("git");
    git.args(["--git-dir=../../.git", "rev-parse"]).args(args);
    let output = git.output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
