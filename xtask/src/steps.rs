//! The checks of `cargo xtask test`, in the order in which they start.
//!
//! A step passes, fails with an error, or is skipped with a reason. It never passes without having
//! checked anything. Two steps run at a time, so each builds what it uses, and the long ones start early.

pub mod browser;
mod etcd;
pub mod judges;
mod mutants;
mod proto;
mod python;
mod rust;
mod schemathesis;
mod systems;
mod trunk;
mod upgrade;

use std::path::PathBuf;

use anyhow::Result;

use crate::setup::{self, Need};
use crate::workspace::{Workspace, must};
use crate::{bundle, compose, image, installed, sabotage, sim, tidy, tools};

/// When a step runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// In the default set, and with `--fast`.
    Fast,
    /// In the default set.
    Default,
    /// With `--all`.
    All,
    /// With `--soak`, which CI runs weekly.
    Soak,
}

/// The result of a step that did not fail.
#[derive(Debug)]
pub enum Outcome {
    /// It looked and found nothing wrong.
    Passed,
    /// It could not run, and why.
    Skipped(String),
}

/// One check.
pub struct Step {
    /// Its name on the command line.
    pub name: &'static str,
    /// What it checks.
    pub about: &'static str,
    /// When it runs.
    pub when: When,
    /// It has no time limits, so it leaves the cores to a step beside it that has.
    pub low_priority: bool,
    /// What must be available before it runs.
    pub needs: &'static [&'static [Need]],
    check: fn(&Workspace) -> Result<Outcome>,
}

impl Step {
    const fn needing(self, needs: &'static [&'static [Need]]) -> Step {
        Step { needs, ..self }
    }

    const fn low_priority(self) -> Step {
        Step {
            low_priority: true,
            ..self
        }
    }

    /// Runs it.
    pub fn run(&self, workspace: &Workspace) -> Result<Outcome> {
        (self.check)(workspace)
    }
}

const fn step(
    name: &'static str,
    when: When,
    about: &'static str,
    check: fn(&Workspace) -> Result<Outcome>,
) -> Step {
    Step {
        name,
        about,
        when,
        low_priority: false,
        needs: &[],
        check,
    }
}

/// All checks.
pub const STEPS: &[Step] = &[
    step("format", When::Fast, "rustfmt", |workspace| {
        cargo(workspace, "fmt --all --check")?;
        // rustfmt 1.95 does not find the core's modules, which are declared inside a macro.
        let core = bundle::list(&workspace.root.join("core/src"))?.into_values();
        let mut rustfmt = workspace.command("rustfmt");
        rustfmt.args(["--edition=2024", "--check"]);
        passed(must(rustfmt.args(core)))
    })
    .needing(&[&[setup::RUSTFMT]]),
    step("tidy", When::Fast, "source file headers, and links in the documentation", |workspace| passed(tidy::run(workspace))),
    step("unit", When::Fast, "the tests that start no server", rust::unit).low_priority(),
    step("python", When::Default, "ruff and mypy", python::run).needing(&[&[setup::UNIX, Need::Python("lint")]]),
    step("processes", When::Default, "the CLI, real nodes, and compatibility with released versions", rust::processes).needing(&[&[setup::LINUX, setup::PYTHON3]]),
    step("lint", When::Fast, "Clippy", |workspace| lint(workspace, CRATES)).needing(&[&[setup::CLIPPY]]).low_priority(),
    step("cluster", When::Default, "in-process clusters", rust::cluster).needing(&[&[setup::UNIX]]),
    step("browser", When::Default, "each view of the web UI, in Chromium", browser::views).needing(&[browser::NEEDS]),
    step("clients", When::Default, "real nodes with curl and etcdctl, including the tutorials", rust::clients)
        .needing(&[&[setup::LINUX, setup::CURL, setup::ETCDCTL, setup::IPROUTE]]),
    step("network", When::Default, "DNS and discovery, in network namespaces", rust::network)
        .needing(&[&[setup::LINUX, setup::UNSHARE, setup::NAMESPACES, setup::CURL, setup::DIG, setup::ETCDCTL, setup::IPROUTE]]),
    step("etcd", When::Default, "etcd API corner cases, and random programs compared with etcd", |workspace| etcd::run(workspace, &[])).needing(&[etcd::NEEDS]),
    step("checker", When::Default, "`raftwerk check` with correct, buggy and misbehaving programs", |workspace| rust::except(workspace, "checker", &[]))
        .needing(&[&[setup::UNIX, setup::PYTHON3]]),
    step("storm-small", When::Default, "a few simulation runs of the main profiles", |workspace| {
        storm(workspace, "--seeds 20")?;
        storm(workspace, "--profile mixed --seeds 5")
    }).needing(&[&[setup::UNIX]]).low_priority(),
    step("chaos", When::All, "real nodes under random faults and load", rust::chaos).needing(&[&[setup::LINUX]]),
    step("checker-all", When::All, "`raftwerk check` with every starter, and 1,000 runs of each legal Raft variant",
        |workspace| passed(must(rust::tests(workspace, "checker").arg("--ignored")))).needing(&[&[setup::UNIX, setup::PYTHON3, setup::NODEJS]]),
    step("fuzz", When::All, "every decoder with mutated input", rust::fuzz).needing(&[&[setup::UNIX]]).low_priority(),
    step("playground", When::All, "the remaining browser tests: every panel and lesson", browser::details).needing(&[browser::NEEDS]),
    step("page", When::All, "the release web UI builds and starts", browser::release).needing(&[browser::NEEDS]),
    step("simulator", When::All, "the core, simulator and lab tests, built with mutants",
        |workspace| cargo(workspace, &format!("{} --no-fail-fast", sabotage::tests()))).needing(&[&[setup::UNIX]]).low_priority(),
    step("sabotage", When::All, "mutation tests: the core's tests and the simulator catch every mutant",
        |workspace| {
            sabotage::run(workspace)?;
            passed(must(sabotage::table(workspace).args(["--check", "--json"])))
        },
    ).needing(&[&[setup::UNIX]]).low_priority(),
    step("lint-sabotage", When::All, "Clippy on the mutants and the build tools", |workspace| {
        lint(workspace, SABOTAGE)?;
        lint(workspace, "-p raftwerk-pack -p raftwerk-proto")
    }).needing(&[&[setup::UNIX, setup::CLIPPY]]).low_priority(),
    step("storm", When::All, "simulation runs of every profile",
        |workspace| {
            storm(workspace, "--seeds 200 --linearizability 10 --migrations 10")?;
            storm(workspace, "--profile all --first 200 --seeds 30 --linearizability 10")
        },
    ).needing(&[&[setup::UNIX]]).low_priority(),
    step("axe", When::All, "accessibility of the web UI", browser::axe).needing(&[browser::NEEDS, &[Need::Python("axe")]]),
    step("schemathesis", When::All, "requests generated from the OpenAPI description", schemathesis::run).needing(&[&[setup::UNIX, Need::Python("schemathesis")]]),
    step("proto", When::All, "the generated etcd API types are current", proto::run).low_priority(),
    step("systems", When::All, "the server compiles for macOS, and xtask for Windows", systems::run).needing(&[systems::NEEDS]).low_priority(),
    step("judges", When::All, "part of etcd's end-to-end suite, and Patroni's etcd client",
        |workspace| judges::step(workspace, &["--quick", "--only=raftwerk"])).needing(&[judges::QUICK]),
    step(
        "mutants",
        When::Soak,
        "the core's tests catch random mutants from cargo-mutants",
        mutants::run,
    )
    .needing(&[&[setup::MUTANTS]]),
    step(
        "explore",
        When::Soak,
        "model checking of small clusters",
        |workspace| cargo(workspace, &format!("{OPTIMISED_LAB} explore -- --json")),
    )
    .low_priority(),
    step(
        "storm-long",
        When::Soak,
        "an hour of simulation with fresh seeds on every profile",
        |workspace| passed(sim::soak(workspace)),
    )
    .low_priority(),
    step(
        "storm-real",
        When::Soak,
        "five real nodes under faults for an hour, with and without ranges",
        |workspace| {
            let line = format!("test {CRATES} --test processes storm::five_nodes");
            let mut tests = workspace.cargo();
            tests.args(line.split(' ')).env("RAFTWERK_SECONDS", "3600");
            passed(must(&mut tests))
        },
    ).needing(&[&[setup::LINUX]]),
    step(
        "upgrade",
        When::Soak,
        "a rolling upgrade from each release",
        upgrade::run,
    ).needing(&[&[setup::LINUX, setup::GIT]]),
    step(
        "etcd-random",
        When::Soak,
        "30 random programs compared with etcd",
        |workspace| etcd::run(workspace, &["-k=random", "--seeds=30", "--dist=load"]),
    )
    .needing(&[etcd::NEEDS]),
    step(
        "judges-all",
        When::Soak,
        "etcd's own suite, those of its clients, Patroni, JuiceFS, Traefik, Vault and Kubernetes",
        |workspace| judges::step(workspace, &["--only=raftwerk"]),
    )
    .needing(&[judges::QUICK, judges::OTHERS]),
    step(
        "bench",
        When::Soak,
        "the core and other crates end with the same digests, and the benchmarks' clients build",
        |workspace| {
            let bench = "--manifest-path bench/Cargo.toml --target-dir target/bench";
            let all = "--workspace --features peers";
            cargo(
                workspace,
                "fmt --all --check --manifest-path bench/Cargo.toml",
            )?;
            lint(workspace, &format!("{bench} {all}"))?;
            cargo(workspace, &format!("test {bench} {all}"))
        },
    )
    .needing(&[&[setup::PROTOC, setup::RUSTFMT, setup::CLIPPY]]),
    step(
        "core-package",
        When::Soak,
        "the core builds from its package alone, with and without its features",
        |workspace| {
            let package = "package -p raftwerk-core --allow-dirty";
            cargo(workspace, package)?;
            cargo(workspace, &format!("{package} --all-features"))
        },
    ),
    step(
        "installed",
        When::Soak,
        "`raftwerk play` from `cargo install`, the archive and the Debian package",
        |workspace| passed(installed::check(workspace)),
    )
    .needing(&[&[setup::LINUX, setup::GIT, setup::MUSL, setup::DPKG], browser::NEEDS]),
    step("trunk", When::Soak, "`trunk serve`, with Live", trunk::run)
        .needing(&[browser::NEEDS, &[setup::TRUNK, setup::WASM_BINDGEN]]),
    step(
        "image",
        When::Soak,
        "the Docker image's binary is self-contained",
        image::check,
    )
    .needing(&[&[setup::MUSL]]),
    step(
        "compose",
        When::Soak,
        "a cluster in Docker Compose is split, backed up, recovered and merged while a client writes",
        compose::check,
    )
    .needing(&[&[setup::MUSL]]),
    step(
        "workflow",
        When::Soak,
        "actionlint accepts the GitHub workflows",
        |workspace| passed(must(&mut workspace.command("actionlint"))),
    )
    .needing(&[&[setup::ACTIONLINT]]),
];

// Cargo resolves features from the crates that a command names, so commands share build artifacts only
// if they name the same crates. Steps therefore use one of these two sets.

/// All crates that build on this system, except two tools with large dependencies.
const CRATES: &str = if cfg!(unix) {
    "--workspace --exclude raftwerk-pack --exclude raftwerk-proto"
} else {
    "-p raftwerk-core -p raftwerk-kv -p raftwerk-wire -p raftwerk-node -p raftwerk-sim -p raftwerk-web"
};

/// The crates that contain or test mutants, with the mutants compiled in.
pub const SABOTAGE: &str = "-p raftwerk-core -p raftwerk-sim -p raftwerk-lab -p raftwerk-tests \
                            --features raftwerk-tests/sabotage";

const OPTIMISED_LAB: &str = "run --release -p raftwerk-lab --bin";

/// Runs cargo with the arguments in `line`.
fn cargo(workspace: &Workspace, line: &str) -> Result<Outcome> {
    passed(must(workspace.cargo().args(line.split_whitespace())))
}

fn lint(workspace: &Workspace, crates: &str) -> Result<Outcome> {
    cargo(
        workspace,
        &format!("clippy {crates} --all-targets -- {}", lint_level()),
    )
}

/// Outside CI, lints only warn, because a newer Rust may have lints that this code has never seen.
fn lint_level() -> &'static str {
    if tools::is_ci() {
        "--deny=warnings"
    } else {
        "--cap-lints=warn"
    }
}

fn passed(result: Result<()>) -> Result<Outcome> {
    result.map(|()| Outcome::Passed)
}

/// Builds one of the workspace's binaries as the tests do, and returns its path.
fn binary(workspace: &Workspace, name: &str) -> Result<PathBuf> {
    // Naming any test target enables the features of dev-dependencies, so the test build is reused.
    cargo(
        workspace,
        &format!("build {CRATES} --bin {name} --test bounded"),
    )?;
    Ok(workspace.target.join("debug").join(name))
}

fn server(workspace: &Workspace) -> Result<PathBuf> {
    binary(workspace, "raftwerk")
}

/// Runs the simulator from the test build. A release build would take longer than it saves.
fn storm(workspace: &Workspace, flags: &str) -> Result<Outcome> {
    let mut storm = workspace.command(binary(workspace, "storm")?);
    passed(must(storm.args(flags.split(' ')).arg("--json")))
}
