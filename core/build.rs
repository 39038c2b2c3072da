//! The build script of every crate that has mutants. With the `sabotage` feature, it applies the crate's
//! diffs to a copy of its source (see `sabotage/weave/mod.rs`). Otherwise it does nothing.

#[path = "sabotage/weave/mod.rs"]
mod weave;

use std::{env, path::PathBuf, process::exit};

fn main() {
    println!("cargo::rerun-if-changed=Cargo.toml");
    if env::var_os("CARGO_FEATURE_SABOTAGE").is_none() {
        return;
    }
    println!("cargo::rerun-if-changed=sabotage");
    println!("cargo::rerun-if-changed=src");
    let directory = |name| PathBuf::from(env::var_os(name).expect("cargo sets it"));
    let (package, out) = (directory("CARGO_MANIFEST_DIR"), directory("OUT_DIR"));
    let result = match env!("CARGO_PKG_NAME") {
        "raftwerk-core" => weave::weave_core(&package, &out),
        _ => weave::weave_crate(&package, &out),
    };
    if let Err(why) = result {
        why.lines().for_each(|line| println!("cargo::error={line}"));
        exit(1);
    }
}
