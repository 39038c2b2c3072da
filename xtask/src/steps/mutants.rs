//! Runs `cargo mutants` on a random sample of changes to the core, which its tests must catch.

use super::Outcome;
use crate::workspace::Workspace;
use anyhow::{Result, ensure};
use std::fs;
use std::hash::{BuildHasher, RandomState};

/// One shard is tested per run. It has more than a hundred mutants, drawn from all files.
const SHARDS: u64 = 16;
/// The percentage of mutants that must be caught.
const MIN_CAUGHT_PERCENT: usize = 95;

/// Tests a random shard on a copy of the last commit.
pub fn run(workspace: &Workspace) -> Result<Outcome> {
    let source = workspace.target.join("mutants");
    if source.exists() {
        fs::remove_dir_all(&source)?;
    }
    workspace.export("HEAD", &source)?;
    // Testing all mutants takes too long, so each run tests a random share of them.
    let shard = RandomState::new().hash_one(()) % SHARDS;
    // Skip the core's `mutants::` tests. They compare source text, so they would fail for any
    // change and make every mutant look caught. A timeout also counts as caught, so the time limit
    // must be high enough for a busy host.
    let line = format!(
        "mutants --in-place -p raftwerk-core --sharding round-robin --shard {shard}/{SHARDS} \
         --timeout-multiplier 15 -- --lib --examples --test=* -- --skip mutants:: -Z unstable-options --fail-fast"
    );
    let mut cargo = workspace.cargo();
    cargo.args(line.split_whitespace()).current_dir(&source);
    cargo.env("CARGO_TARGET_DIR", source.join("target"));
    // `RUSTC_BOOTSTRAP` enables the unstable `--fail-fast` flag on stable Rust.
    cargo.envs([
        ("RUSTC_BOOTSTRAP", "1"),
        ("CARGO_INCREMENTAL", "1"),
        ("CARGO_PROFILE_DEV_DEBUG", "0"),
        ("PROPTEST_MAX_SHRINK_ITERS", "0"),
        ("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1"),
    ]);
    // Status 2 means that a mutant survived, and 3 that a test timed out.
    let status = cargo.status()?;
    ensure!(
        matches!(status.code(), Some(0 | 2 | 3)),
        "`cargo {line}` failed ({status})"
    );
    let count = |list: &str| {
        let text = fs::read_to_string(source.join(format!("mutants.out/{list}.txt")));
        text.map(|text| text.lines().count())
    };
    let caught = count("caught")? + count("timeout")?;
    let total = caught + count("missed")?;
    println!("the tests caught {caught} of {total} mutants (shard {shard} of {SHARDS})");
    ensure!(
        total > 0 && caught * 100 >= total * MIN_CAUGHT_PERCENT,
        "fewer than {MIN_CAUGHT_PERCENT}% of mutants were caught; each survivor is a missing test or dead code"
    );
    Ok(Outcome::Passed)
}
