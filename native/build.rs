//! Finds or builds the web UI that the binary serves.
//!
//! A debug build reads `dist-dev/` at run time. For a release build, this script builds the UI with a
//! nested cargo, because it is a separate WebAssembly binary. It ignores `dist/`, which may be stale.
//!
//! `RAFTWERK_NO_PAGE=1` omits the UI from a release build. `RAFTWERK_PAGE` names a prebuilt UI.

use std::path::{Path, PathBuf};
use std::process::{Command, exit};
use std::{env, fs};

/// The inputs of the web UI build, relative to the repository root. Crates are listed whole, because
/// their text and mutants are compiled in too.
const SOURCES: [&str; 10] = [
    "Cargo.lock",
    "Cargo.toml",
    "core",
    "docs/learn",
    "docs/reference",
    "docs/start",
    "engine",
    "static",
    "web",
    "xtask",
];

/// The environment variable that omits the web UI.
const NO_PAGE: &str = "RAFTWERK_NO_PAGE";

/// The environment variable that selects a prebuilt web UI directory.
const PAGE: &str = "RAFTWERK_PAGE";

/// Finds or builds the web UI, and generates `page.rs`, which embeds that directory in the server.
fn main() {
    println!("cargo::rerun-if-env-changed={NO_PAGE}");
    println!("cargo::rerun-if-env-changed={PAGE}");
    let root = PathBuf::from(variable("CARGO_MANIFEST_DIR")).join("..");
    // Remove the `..` from the path. The UI directory may be created only after this build, and
    // rust-embed could then not resolve a path that contains `..`.
    let root = root
        .canonicalize()
        .expect("the repository root should exist");
    let out = PathBuf::from(variable("OUT_DIR"));
    let non_empty_var = |name| env::var_os(name).filter(|value| !value.is_empty());
    let prebuilt = non_empty_var(PAGE).map(|dir| root.join(dir));
    let page = if variable("PROFILE") != "release" {
        // A debug build reads the directory at run time, so it need not exist yet.
        prebuilt.unwrap_or_else(|| root.join("dist-dev"))
    } else if non_empty_var(NO_PAGE).is_some() {
        // This directory does not exist, so nothing is embedded.
        out.join("no-page")
    } else if let Some(prebuilt) = prebuilt {
        println!("cargo::rerun-if-changed={}", prebuilt.display());
        prebuilt
    } else {
        for source in SOURCES {
            println!("cargo::rerun-if-changed=../{source}");
        }
        build(&root, &out)
    };
    let files = format!(
        "const DIRECTORY: &str = {page:?};\n\
         #[derive(rust_embed::RustEmbed)]\n#[folder = {page:?}]\n#[allow_missing = true]\nstruct Files;\n"
    );
    fs::write(out.join("page.rs"), files).expect("OUT_DIR should be writable");
}

/// Builds the web UI and returns its output directory.
fn build(root: &Path, out: &Path) -> PathBuf {
    let page = out.join("page");
    let message = match run(root, out, &page) {
        Ok(true) => return page,
        Ok(false) => "see above".to_string(),
        Err(error) => error.to_string(),
    };
    println!(
        "cargo::error=the web UI could not be built: {message}. It needs the target \
         wasm32-unknown-unknown (`rustup target add wasm32-unknown-unknown`). For a server without the \
         UI, set {NO_PAGE}=1"
    );
    exit(1);
}

/// Runs `cargo xtask ui` with a separate target directory. The outer build locks its own target
/// directory, and cargo can confuse the crates of several checkouts that share one.
fn run(root: &Path, out: &Path, page: &Path) -> std::io::Result<bool> {
    let mut command = Command::new(variable("CARGO"));
    for (name, _) in env::vars_os() {
        if is_host_build_variable(&name.to_string_lossy()) {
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

/// Whether an environment variable is specific to the host build and must not affect the
/// WebAssembly build.
fn is_host_build_variable(name: &str) -> bool {
    // The nested cargo still needs the registry and network settings.
    // `CARGO_REGISTR` matches both `CARGO_REGISTRY_` and `CARGO_REGISTRIES_`.
    const SHARED_PREFIXES: [&str; 4] = ["CARGO_HOME", "CARGO_HTTP_", "CARGO_NET_", "CARGO_REGISTR"];
    let is_shared = SHARED_PREFIXES
        .iter()
        .any(|prefix| name.starts_with(prefix));
    let is_cargo_setting = name.starts_with("CARGO") && !is_shared;
    is_cargo_setting || name.starts_with("RUSTC") || name == "RUSTFLAGS"
}

fn variable(name: &str) -> String {
    env::var(name).unwrap_or_else(|err| panic!("cargo sets {name}: {err}"))
}
