//! The steps that need only a Rust toolchain: Clippy, and the unit and integration tests.

use anyhow::{Context, Result, ensure};

use super::{Outcome, cargo, run_all};
use crate::tools;
use crate::workspace::Workspace;

/// The crates that `cargo test` selects by default, or those of them that build without Unix.
const DEFAULT: &str = if cfg!(unix) {
    ""
} else {
    "-p raftwerk-core -p raftwerk-kv -p raftwerk-wire -p raftwerk-node -p raftwerk-sim"
};

/// All crates that build on this system, except two tools with large dependencies.
pub const CRATES: &str = if cfg!(unix) {
    "--workspace --exclude raftwerk-pack --exclude raftwerk-proto"
} else {
    "-p raftwerk-core -p raftwerk-kv -p raftwerk-wire -p raftwerk-node -p raftwerk-sim -p raftwerk-web"
};

/// The crates that support development. Each is tested alone, because selecting them together would
/// change the features of dependencies that are already built.
const TOOLS: [&str; 4] = ["xtask", "launcher", "decoders", "tests"];

pub fn build_unit(workspace: &Workspace) -> Result<()> {
    cargo(workspace, &format!("test --no-run {DEFAULT}")).map(drop)
}

pub fn unit(workspace: &Workspace) -> Result<Outcome> {
    cargo(workspace, &format!("test --no-fail-fast {DEFAULT}"))
}

pub fn tools(workspace: &Workspace) -> Result<Outcome> {
    if !cfg!(unix) {
        return cargo(workspace, "test -p raftwerk-xtask");
    }
    run_all(TOOLS.map(|name| cargo(workspace, &format!("test -p raftwerk-{name}")).map(drop)))
}

pub fn lint(workspace: &Workspace, crates: &str) -> Result<Outcome> {
    lint_targets(workspace, crates, "--all-targets")
}

/// Also lints the test targets with `test = false`, which `--all-targets` omits.
pub fn lint_with_suites(workspace: &Workspace, crates: &str) -> Result<Outcome> {
    lint(workspace, crates)?;
    lint_targets(workspace, crates, "--test=*")
}

fn lint_targets(workspace: &Workspace, crates: &str, targets: &str) -> Result<Outcome> {
    let level = lint_level(workspace)?;
    cargo(workspace, &format!("clippy {crates} {targets} -- {level}"))
}

/// Lints fail only in CI on the workspace's `rust-version`, because a newer Rust may have lints that
/// this code has never seen.
pub fn lint_level(workspace: &Workspace) -> Result<&'static str> {
    let rustc = workspace.command("rustc").arg("--version").output();
    let rustc = rustc.context("cannot start `rustc`")?;
    ensure!(rustc.status.success(), "`rustc --version` failed");
    if tools::is_ci() && is_pinned(&String::from_utf8_lossy(&rustc.stdout)) {
        Ok("--deny=warnings")
    } else {
        Ok("--cap-lints=warn")
    }
}

fn is_pinned(rustc_version: &str) -> bool {
    rustc_version.starts_with(concat!("rustc ", env!("CARGO_PKG_RUST_VERSION"), "."))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::list;
    use std::fs;
    use std::path::Path;

    #[test]
    fn cargo_test_omits_no_unit_tests() {
        let has_tests = |file| fs::read_to_string(file).is_ok_and(|text| text.contains("#[test]"));
        let mut omitted = Vec::new();
        let workspace = Workspace::find().unwrap();
        for package in &workspace.packages {
            for target in list(&package["targets"]).unwrap() {
                if target["kind"][0] == "lib" && target["test"] == false {
                    let root = Path::new(target["src_path"].as_str().unwrap());
                    let files = crate::bundle::list(root.parent().unwrap()).unwrap();
                    if files.into_values().any(has_tests) {
                        omitted.push(package["name"].as_str().unwrap());
                    }
                }
            }
        }
        assert!(omitted.is_empty(), "{omitted:?} set `test = false`");
    }

    #[test]
    fn only_patch_releases_of_the_minimum_version_are_pinned() {
        let minimum = env!("CARGO_PKG_RUST_VERSION");
        assert!(is_pinned(&format!(
            "rustc {minimum}.1 (0000000 2026-04-14)"
        )));
        assert!(!is_pinned(&format!("rustc {minimum}0.0")));
        assert!(!is_pinned("rustc 2.0.0"));
    }
}
