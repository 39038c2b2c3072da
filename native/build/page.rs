//! Finds or builds the web UI that the binary serves.
//!
//! A debug build reads `dist-dev/` at run time. A release build embeds `dist/`, where `cargo xtask ui`
//! writes `index.html` last. If that is missing, as with `cargo install --git`, this script builds the
//! UI with a nested cargo, because it is a separate WebAssembly binary.
//!
//! `RAFTWERK_NO_PAGE=1` omits the UI from a release build. `RAFTWERK_PAGE` names another directory.

use std::path::{Path, PathBuf};
use std::process::{Command, exit};
use std::{env, fs};

/// What the page is made of, from the root of the repository.
const SOURCES: [&str; 12] = [
    "Cargo.lock",
    "Cargo.toml",
    "core/src",
    "docs/learn",
    "docs/reference",
    "kv/src",
    "node/src",
    "sim/src",
    "static",
    "web",
    "wire/src",
    "xtask",
];

/// The variable that leaves the page out.
const NO_PAGE: &str = "RAFTWERK_NO_PAGE";

/// The variable that names the folder of another page.
const PAGE: &str = "RAFTWERK_PAGE";

/// A test runs this file as a program of its own.
pub fn main() {
    println!("cargo::rerun-if-env-changed={NO_PAGE}");
    println!("cargo::rerun-if-env-changed={PAGE}");
    let root = PathBuf::from(variable("CARGO_MANIFEST_DIR")).join("..");
    // If the folder comes only after the build, rust-embed finds no file below a path with `..` in it.
    let root = root.canonicalize().expect("the repository is there");
    let (dist, out) = (root.join("dist"), PathBuf::from(variable("OUT_DIR")));
    let given = |name| env::var_os(name).filter(|value| !value.is_empty());
    let other = given(PAGE).map(|folder| root.join(folder));
    let page = if variable("PROFILE") != "release" {
        // It is read when the program runs.
        other.unwrap_or_else(|| root.join("dist-dev"))
    } else if given(NO_PAGE).is_some() {
        out.join("no-page")
    } else if let Some(other) = other {
        println!("cargo::rerun-if-changed={}", other.display());
        other
    } else if dist.join("index.html").is_file() {
        println!("cargo::rerun-if-changed=../dist");
        dist
    } else {
        for source in SOURCES {
            println!("cargo::rerun-if-changed=../{source}");
        }
        build(&root, &out)
    };
    let files = format!(
        "#[derive(rust_embed::RustEmbed)]\n#[folder = {page:?}]\n#[allow_missing = true]\nstruct Files;\n"
    );
    fs::write(out.join("page.rs"), files).expect("cargo's folder can be written to");
}

/// Builds the page; returns its folder.
fn build(root: &Path, out: &Path) -> PathBuf {
    let page = out.join("page");
    let why = match run(root, out, &page) {
        Ok(true) => return page,
        Ok(false) => "see above".to_string(),
        Err(error) => error.to_string(),
    };
    println!(
        "cargo::error=the web UI could not be built: {why}. It needs the target \
         wasm32-unknown-unknown (`rustup target add wasm32-unknown-unknown`). For a server without the \
         UI, set {NO_PAGE}=1"
    );
    exit(1);
}

/// Runs `cargo xtask ui` in a target folder of its own: this build holds the lock of the other one, and
/// in a folder that several checkouts share, cargo can take the crates of one for those of another.
fn run(root: &Path, out: &Path, page: &Path) -> std::io::Result<bool> {
    let mut command = Command::new(variable("CARGO"));
    for (name, _) in env::vars_os() {
        if is_of_this_build(&name.to_string_lossy()) {
            command.env_remove(name);
        }
    }
    command
        .args(["run", "--package", "raftwerk-xtask", "--", "ui", "--into"])
        .arg(page)
        .env("CARGO_TARGET_DIR", out.join("target"))
        .current_dir(root);
    Ok(command.status()?.success())
}

/// What cargo sets for the build of the server, and flags that are meant for this machine.
fn is_of_this_build(name: &str) -> bool {
    const KEPT: [&str; 4] = ["CARGO_HOME", "CARGO_HTTP_", "CARGO_NET_", "CARGO_REGISTR"];
    let cargo = name.starts_with("CARGO") && !KEPT.iter().any(|kept| name.starts_with(kept));
    cargo || name.starts_with("RUSTC") || name == "RUSTFLAGS"
}

fn variable(name: &str) -> String {
    env::var(name).unwrap_or_else(|why| panic!("cargo sets {name}: {why}"))
}
