//! Compares the core with other Raft crates: `cargo bench -p raftwerk-core [-- --quick]`.
//!
//! This only builds and runs `tests/bench/`, a separate workspace, so that the core does not depend on
//! those crates. If they fail to build, it measures the core alone.

use std::path::Path;
use std::process::{Command, ExitCode};

fn main() -> ExitCode {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let run = |features: &[&str], subcommand: &str, args: &[String]| {
        let mut command = Command::new(&cargo);
        command
            .current_dir(&root)
            .args([
                subcommand,
                "--release",
                "--manifest-path",
                "tests/bench/Cargo.toml",
            ])
            .args(["--target-dir", "target/bench"])
            .args(features);
        if !args.is_empty() {
            command.arg("--").args(args);
        }
        command.status().is_ok_and(|status| status.success())
    };
    // `cargo bench` adds a flag of its own.
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<String> = args.into_iter().filter(|arg| arg != "--bench").collect();
    // The `peers` feature adds the other Raft crates to the comparison.
    let with_other_crates: &[&str] = &["--features", "peers"];
    let features = if run(with_other_crates, "build", &[]) {
        with_other_crates
    } else {
        println!("the other crates cannot be built here (see above): the core runs alone");
        &[]
    };
    if run(features, "run", &args) {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
