//! `cargo mutants` makes small changes to the core, drawn at random, which its tests must notice.

use super::Outcome;
use crate::workspace::Workspace;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;

/// One mutant in so many is tried: more than a hundred, from all files.
const SHARDS: u64 = 16;
/// Per cent of them that must be noticed.
const WANTED: usize = 95;

/// Tries a sample on a copy of the last commit.
pub fn run(workspace: &Workspace) -> Result<Outcome> {
    let source = workspace.target.join("mutants");
    if source.exists() {
        fs::remove_dir_all(&source)?;
    }
    workspace.export("HEAD", &source)?;
    show_modules(&source.join("core/src/lib.rs"))?;
    let shard = RandomState::new().hash_one(()) % SHARDS;
    // The tests about `sabotage` compare the text of the core, so they would notice any change.
    // A mutant that times out counts as noticed, so a busy machine must not be enough for that.
    let line = format!(
        "mutants --in-place -p raftwerk-core --sharding round-robin --shard {shard}/{SHARDS} \
         --timeout-multiplier 15 -- --lib --examples --test=* -- --skip sabotage -Z unstable-options --fail-fast"
    );
    let mut cargo = workspace.cargo();
    cargo.args(line.split_whitespace()).current_dir(&source);
    cargo.env("CARGO_TARGET_DIR", source.join("target"));
    // Stable Rust knows `--fail-fast` only with the first of these.
    cargo.envs([
        ("RUSTC_BOOTSTRAP", "1"),
        ("CARGO_INCREMENTAL", "1"),
        ("CARGO_PROFILE_DEV_DEBUG", "0"),
        ("PROPTEST_MAX_SHRINK_ITERS", "0"),
        ("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1"),
    ]);
    // It ends with 2 if a mutant lives, and with 3 if one makes a test hang.
    let status = cargo.status()?;
    ensure!(
        matches!(status.code(), Some(0 | 2 | 3)),
        "`cargo {line}` failed ({status})"
    );
    let count = |list: &str| {
        let text = fs::read_to_string(source.join(format!("mutants.out/{list}.txt")));
        text.map(|text| text.lines().count())
    };
    let noticed = count("caught")? + count("timeout")?;
    let all = noticed + count("missed")?;
    println!("the tests notice {noticed} of {all} mutants (shard {shard} of {SHARDS})");
    ensure!(
        all > 0 && noticed * 100 >= all * WANTED,
        "fewer than {WANTED} of 100 mutants were noticed; each that lives is a missing test or needless code"
    );
    Ok(Outcome::Passed)
}

/// Takes the modules out of `cfg_select!`: `cargo mutants` does not look into macros.
fn show_modules(lib: &Path) -> Result<()> {
    let text = fs::read_to_string(lib)?;
    let plain = text
        .split_once("core::cfg_select!")
        .and_then(|(head, rest)| {
            let (_, modules) = rest.split_once("\n    _ => {\n")?;
            Some(head.to_string() + modules.split_once("\n    }\n")?.0)
        });
    Ok(fs::write(
        lib,
        plain.context("the modules of the core have moved")?,
    )?)
}
