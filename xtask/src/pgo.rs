//! `cargo xtask pgo`: records the profile with which the published Linux binary is optimized.
//!
//! It runs an instrumented server under load, and prints the environment variable that makes
//! `package`, `deb`, `image` and `bench` use the result.

use std::fs;
use std::io::stderr;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use raftwerk_launcher::Cluster;

use crate::image;
use crate::setup::{self, Need};
use crate::workspace::{Workspace, run_checked};

/// The flags of `raftwerk bench`. Together, the writes are enough to trigger a snapshot.
const WORKLOADS: [&str; 4] = [
    "--requests=100000",
    "--requests=50000 --connections=64",
    "--requests=50000 --connections=64 --reads=100",
    "--requests=5000 --clients=1 --reads=50",
];

const STOP_TIMEOUT: Duration = Duration::from_mins(2);

/// The variables that replace a target's own compiler flags, in Cargo's order of precedence.
const OVERRIDES: [&str; 2] = ["CARGO_ENCODED_RUSTFLAGS", "RUSTFLAGS"];

/// The variable with a target's compiler flags. They apply neither to build scripts nor to the web UI.
fn flags_variable(target: &str) -> String {
    format!("CARGO_TARGET_{target}_RUSTFLAGS")
        .replace('-', "_")
        .to_uppercase()
}

/// Whether the environment makes the build of the packaged binary use a profile.
pub fn is_enabled() -> bool {
    let target = image::target().ok().filter(|_| cfg!(target_os = "linux"));
    uses_profile(target, |name| std::env::var(name).ok())
}

fn uses_profile(target: Option<&str>, read_variable: impl Fn(&str) -> Option<String>) -> bool {
    let variable = target.map(flags_variable);
    let mut names = OVERRIDES.into_iter().chain(variable.as_deref());
    let flags = names.find_map(read_variable);
    flags.is_some_and(|flags| flags.contains("profile-use="))
}

pub fn run(workspace: &Workspace) -> Result<()> {
    let target = image::target()?;
    let needs = [
        setup::LINUX,
        setup::MUSL,
        Need::Target(target),
        Need::LlvmTools,
    ];
    setup::require(workspace, &needs)?;
    let profdata = setup::llvm_profdata(workspace).context("cannot find llvm-profdata")?;
    let variable = flags_variable(target);
    for name in OVERRIDES {
        ensure!(
            std::env::var_os(name).is_none(),
            "unset {name}, which overrides {variable}"
        );
    }
    let dir = workspace.target.join("pgo");
    ensure!(
        !dir.to_string_lossy().contains(char::is_whitespace),
        "compiler flags cannot contain a path with spaces; set CARGO_TARGET_DIR to another directory"
    );
    let counters = dir.join("counters");
    let mut build = workspace.cargo();
    build.args([
        "build",
        "--release",
        "-p",
        "raftwerk-native",
        "--target",
        target,
    ]);
    build.env(
        &variable,
        format!("-Cprofile-generate={}", counters.display()),
    );
    build.env("RAFTWERK_NO_PAGE", "1");
    run_checked(build.arg("--target-dir").arg(&dir))?;

    if counters.exists() {
        fs::remove_dir_all(&counters)?;
    }
    train(workspace, &dir.join(target).join("release/raftwerk"))?;
    let profile = dir.join("raftwerk.profdata");
    let mut merge = workspace.command(profdata);
    run_checked(merge.args(["merge", "-o"]).arg(&profile).arg(counters))?;
    println!("{variable}=-Cprofile-use={}", profile.display());
    Ok(())
}

/// Runs the workloads through both APIs. The restart in between adds recovery to the profile.
fn train(workspace: &Workspace, binary: &Path) -> Result<()> {
    let mut cluster = Cluster::stopped(&binary.to_string_lossy(), 3, &[]);
    let ids = cluster.ids();
    let urls = Vec::from_iter(ids.iter().map(|id| cluster.url(*id)));
    let client_counters = cluster.directory().join("client.profraw");
    let run_client = |endpoints: &str, line: &str| {
        let mut client = workspace.command(binary);
        // Only the nodes belong in the profile.
        client.env("LLVM_PROFILE_FILE", &client_counters);
        client.args(line.split(' ')).stdout(stderr());
        run_checked(client.args(["--timeout=60", "--endpoint", endpoints]))
    };
    for api in ["etcd", "http"] {
        ids.iter().for_each(|id| cluster.start_node(*id));
        // A read is retried until the node serves.
        for url in &urls {
            run_client(url, "list ready")?;
        }
        for flags in WORKLOADS {
            run_client(
                &urls.join(","),
                &format!("bench --api={api} --seconds=40 {flags}"),
            )?;
        }
        stop(&mut cluster)?;
    }
    Ok(())
}

/// Stops the nodes gracefully, because a process writes its counters when it exits.
fn stop(cluster: &mut Cluster) -> Result<()> {
    let deadline = Instant::now() + STOP_TIMEOUT;
    for id in cluster.ids() {
        let node = cluster.process(id);
        node.ensure_running()?;
        #[cfg(unix)]
        node.signal(raftwerk_launcher::Signal::TERM)?;
        while node.exit_status()?.is_none() && Instant::now() < deadline {
            sleep(Duration::from_millis(20));
        }
        let is_clean = node.exit_status()?.is_some_and(|status| status.success());
        ensure!(
            is_clean,
            "node {id} did not stop cleanly: {}",
            node.output()
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profile_counts_only_in_the_flags_that_cargo_uses() {
        const OWN: &str = "CARGO_TARGET_X86_64_UNKNOWN_LINUX_MUSL_RUSTFLAGS";
        const OTHER: &str = "CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_RUSTFLAGS";
        const PROFILE: &str = "-Cprofile-use=/raftwerk.profdata";
        for (environment, expected) in [
            (&[][..], false),
            (&[(OWN, PROFILE)], true),
            (&[("RUSTFLAGS", PROFILE)], true),
            (&[(OTHER, PROFILE)], false),
            (&[(OWN, "-Cprofile-generate=/counters")], false),
            (&[(OWN, PROFILE), ("RUSTFLAGS", "")], false),
        ] {
            let read_variable = |name: &str| {
                let found = environment.iter().find(|(key, _)| *key == name);
                found.map(|(_, value)| value.to_string())
            };
            let actual = uses_profile(Some("x86_64-unknown-linux-musl"), read_variable);
            assert_eq!(actual, expected, "{environment:?}");
        }
    }
}
