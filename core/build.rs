//! The build script of every crate that has mutants. With the `mutants` feature, it applies the crate's
//! diffs to a copy of its source (see `mutants/patcher/mod.rs`). Without it, the patcher is not compiled.
//!
//! The published `raftwerk-core` package does not contain this script.

#[cfg(feature = "mutants")]
#[path = "mutants/patcher/mod.rs"]
mod patcher;

#[cfg(not(feature = "mutants"))]
fn main() {
    println!("cargo::rerun-if-changed=Cargo.toml");
}

#[cfg(feature = "mutants")]
fn main() {
    use std::{env, path::PathBuf, process::exit};

    for input in ["Cargo.toml", "mutants", "src"] {
        println!("cargo::rerun-if-changed={input}");
    }
    let directory = |name| PathBuf::from(env::var_os(name).expect("set by Cargo"));
    let package = directory("CARGO_MANIFEST_DIR");
    let out = directory("OUT_DIR");
    let result = if env!("CARGO_PKG_NAME") == "raftwerk-core" {
        // The core tests this cfg instead of the feature, so that its published package still
        // compiles with `--all-features`.
        println!("cargo::rustc-cfg=mutants");
        patcher::patch_core(&package, &out)
    } else {
        patcher::patch_crate(&package, &out)
    };
    if let Err(message) = result {
        for line in message.lines() {
            println!("cargo::error={line}");
        }
        exit(1);
    }
}
