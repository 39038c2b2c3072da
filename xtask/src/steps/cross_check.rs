//! Type-checks the platforms that these tests do not run on: the server and its tests for macOS,
//! and xtask for Windows. The other crates are platform-independent.

use super::rust::{CRATES, lint_level};
use super::{Outcome, passed};
use crate::setup::{self, Need};
use crate::workspace::{Workspace, run_checked};
use anyhow::Result;

/// Each target triple, and the cargo targets to check for it.
const CHECKED: [(&str, &str); 2] = [
    (
        "aarch64-apple-darwin",
        "--profile test --lib --test cluster --test failover",
    ),
    ("x86_64-pc-windows-msvc", "--bin raftwerk-xtask"),
];

pub const NEEDS: &[Need] = &[
    setup::UNIX,
    setup::CLIPPY,
    Need::Target(CHECKED[0].0),
    Need::Target(CHECKED[1].0),
];

pub fn run(workspace: &Workspace) -> Result<Outcome> {
    passed(CHECKED.into_iter().try_for_each(|(target, selection)| {
        let mut check = workspace.cargo();
        check.args(["clippy", "--target", target]);
        // Select the same crates as the other steps. With a single crate, Cargo would resolve other
        // features for procedural macros and build scripts, and compile those again.
        check.args(CRATES.split(' '));
        check.args(["--exclude", "raftwerk-decoders"]);
        check.args(selection.split(' '));
        // Run the lints too. They find code that is dead on this target because only Linux uses it.
        check.args(["--", lint_level(workspace)?]);
        // Nothing is linked, so `true` can stand in for the compilers and the archiver.
        for tool in ["CC", "CXX", "AR"] {
            check.env(format!("{tool}_{}", target.replace('-', "_")), "true");
        }
        run_checked(&mut check)
    }))
}
