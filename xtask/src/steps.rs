//! The checks of `cargo xtask test`, in the order in which they start.
//!
//! A step passes, fails with an error, or is skipped with a reason. It never passes without having
//! checked anything. Each step builds what it uses, so any subset can run.

pub mod browser;
pub mod conformance;
mod core_crate;
mod cross_check;
mod etcd;
mod examples;
mod guides;
mod mutants;
mod power;
mod proto;
mod python;
mod rust;
mod schemathesis;
pub mod suite;
mod trunk;
mod upgrade;

use std::path::PathBuf;

use anyhow::Result;

use crate::setup::{self, Need};
use crate::ui::{self, Profile};
use crate::workspace::{Workspace, run_checked};
use crate::{compose, image, installed, mutation, sim, tidy};
use rust::{CRATES, lint, lint_with_suites};
use suite::{
    AXE, BROWSER, CHAOS, CHECKER, FIREFOX, LIMITS, NETWORK, PROCESSES, SCHEMATHESIS, STARTERS,
    SWEEPS, Suite, TRUNK, WEBKIT,
};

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
    /// The check ran and found no problem.
    Passed,
    /// The check could not run, for this reason.
    Skipped(String),
}

/// A step of `cargo xtask test`.
pub struct Step {
    /// The name on the command line.
    pub name: &'static str,
    /// The description that `--list` prints.
    pub about: &'static str,
    pub when: When,
    /// Whether it runs clusters or browsers with real timeouts, which a concurrent build could trigger.
    pub is_timing_sensitive: bool,
    /// The test targets that it runs. Their requirements are also the step's.
    suites: &'static [Suite],
    needs: &'static [&'static [Need]],
    /// Compiles what the step needs besides its suites.
    build: fn(&Workspace) -> Result<()>,
    check: fn(&Workspace) -> Result<Outcome>,
}

impl Step {
    const fn needing(self, needs: &'static [&'static [Need]]) -> Step {
        Step { needs, ..self }
    }

    const fn running(self, suites: &'static [Suite]) -> Step {
        Step { suites, ..self }
    }

    const fn building(self, build: fn(&Workspace) -> Result<()>) -> Step {
        Step { build, ..self }
    }

    /// Makes the step run alone, after all builds.
    const fn timing_sensitive(self) -> Step {
        Step {
            is_timing_sensitive: true,
            ..self
        }
    }

    /// The entry of [`JOBS`] that runs this step.
    pub fn job(&self) -> &'static str {
        match self.name {
            "format" | "docs" | "lint" | "lint-mutation" | "python" | "proto" | "cross-check"
            | "core-package" | "core-semver" => "lint",
            "browser" | "browser-full" | "ui-release" | "axe" | "firefox" | "webkit" | "web" => {
                "browser"
            }
            "unit" => "unit",
            _ if self.is_timing_sensitive => "server",
            _ => "unit",
        }
    }

    /// What must be available before the step runs.
    pub fn needs(&self, workspace: &Workspace) -> Result<Vec<Need>> {
        let mut needs = Vec::new();
        for suite in self.suites {
            needs.extend(suite.needs(workspace)?);
        }
        needs.extend(self.needs.concat());
        Ok(needs)
    }

    pub fn build(&self, workspace: &Workspace) -> Result<()> {
        (self.build)(workspace)?;
        let mut suites = self.suites.iter();
        suites.try_for_each(|suite| suite.build(workspace))
    }

    /// Runs the step, after [`Step::build`].
    pub fn check(&self, workspace: &Workspace) -> Result<Outcome> {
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
        is_timing_sensitive: false,
        suites: &[],
        needs: &[],
        build: |_| Ok(()),
        check,
    }
}

/// The CI jobs, which run side by side. The steps of a job share most of their builds.
pub const JOBS: [&str; 4] = ["lint", "unit", "server", "browser"];

/// All steps, in the order in which they start.
pub const STEPS: &[Step] = &[
    step("format", When::Fast, "rustfmt", |workspace| {
        cargo(workspace, "fmt --all --check")
    })
    .needing(&[&[setup::RUSTFMT]]),
    step("docs", When::Fast, "source file headers and terminology, and links in the documentation", |workspace| passed(tidy::run(workspace))),
    step("lint", When::Fast, "Clippy", |workspace| lint_with_suites(workspace, CRATES)).needing(&[&[setup::CLIPPY]]),
    step("unit", When::Fast, "`cargo test`", rust::unit).building(rust::build_unit).timing_sensitive(),
    // The web UI has its own build directory, so it compiles in parallel with the next steps.
    step("browser", When::Default, "each view of the web UI, in Chromium", browser::test_each_view)
        .running(&[BROWSER]).building(browser::build).timing_sensitive(),
    step("core-package", When::Default, "the core can be published, and its rustdoc has no warnings", core_crate::package),
    step("python", When::Default, "ruff and mypy", python::run).needing(&[&[setup::UNIX, Need::Python("lint")]]),
    step("processes", When::Default, "the CLI, real nodes with curl and etcdctl, released data and resource limits",
        |workspace| run_suites(workspace, &[PROCESSES, LIMITS])).running(&[PROCESSES, LIMITS]).timing_sensitive(),
    step("guides", When::Default, "the commands of the manual's guides, in order", guides::run)
        .needing(&[guides::NEEDS]).building(build_server).timing_sensitive(),
    step("network", When::Default, "DNS, discovery and mounted volumes, in namespaces",
        |workspace| passed(NETWORK.run(workspace, &[]))).running(&[NETWORK]).timing_sensitive(),
    step("etcd", When::Default, "etcd API corner cases, and random programs compared with etcd", |workspace| etcd::run(workspace, &[]))
        .needing(&[etcd::NEEDS]).building(build_server).timing_sensitive(),
    step("power", When::Default, "real nodes restart after modeled power cuts, and a missing fsync is noticed", |workspace| power::run(workspace, &[]))
        .needing(&[power::NEEDS]).building(build_server).timing_sensitive(),
    step("checker", When::Default, "`raftwerk check` with correct, buggy and misbehaving programs",
        |workspace| passed(CHECKER.run(workspace, &[]))).running(&[CHECKER]).timing_sensitive(),
    step("sweeps", When::Default, "property tests of the core and the store, the lab's tests, and the simulator tests that run many seeds",
        sweeps).running(&SWEEPS),
    step("sim-smoke", When::Default, "a few simulation runs of every profile", |workspace| {
        simulate(workspace, "--seeds 20")?;
        simulate(workspace, "--profile all --first 20 --seeds 3")?;
        simulate(workspace, "--profile joining --seeds 20")?;
        simulate(workspace, "--profile adaptive --seeds 10")?;
        simulate(workspace, "--profile slow --seeds 200")?;
        simulate(workspace, "--profile majority-returns --seeds 200")?;
        simulate(workspace, "--profile mixed --seeds 5")
    }).needing(&[&[setup::UNIX]]),
    step("web", When::Fast, "the web UI's unit tests, and its narration against the simulator",
        |workspace| cargo(workspace, "test -p raftwerk-web --features mutants")),
    step("tools", When::Fast, "the tests of xtask and the test harnesses, and the decoders' samples", rust::tools),
    step("chaos", When::All, "real nodes under random faults and load",
        |workspace| passed(CHAOS.run(workspace, &[]))).running(&[CHAOS]).timing_sensitive(),
    step("power-all", When::All, "a larger sample of power cuts", |workspace| power::run(workspace, &["--cuts=60"]))
        .needing(&[power::NEEDS]).building(build_server).timing_sensitive(),
    step("checker-all", When::All, "`raftwerk check` with every starter, and 1,000 runs of each legal Raft variant",
        |workspace| run_all([STARTERS.run(workspace, &[]), CHECKER.run(workspace, &["--ignored"])]),
    ).running(&[STARTERS, CHECKER]),
    step("fuzz", When::All, "every decoder with mutated input",
        |workspace| cargo(workspace, "test -p raftwerk-decoders --test bounded -- --ignored")).needing(&[&[setup::UNIX]]),
    step("browser-full", When::All, "the remaining browser tests: every panel and lesson", browser::test_remaining)
        .running(&[BROWSER]).building(browser::build).timing_sensitive(),
    step("ui-release", When::All, "the release web UI builds and starts", browser::test_release_build)
        .running(&[BROWSER]).building(browser::build_release).timing_sensitive(),
    step("simulator", When::All, "the core, simulator and lab tests, built with mutants, and each profile's coverage",
        |workspace| cargo(workspace, &format!("{} --no-fail-fast", mutation::cargo_test_args()))).needing(&[&[setup::UNIX]]),
    step("mutation", When::All, "mutation tests: the core's tests and the simulator catch every mutant",
        |workspace| {
            mutation::run(workspace)?;
            passed(run_checked(mutation::mutation_command(workspace).args(["--check", "--json"])))
        },
    ).needing(&[&[setup::UNIX]]),
    step("lint-mutation", When::All, "Clippy on the mutants and the build tools", |workspace| {
        lint_with_suites(workspace, WITH_MUTANTS)?;
        lint(workspace, "-p raftwerk-pack -p raftwerk-proto")
    }).needing(&[&[setup::UNIX, setup::CLIPPY]]),
    step("sim", When::All, "simulation runs of every profile",
        |workspace| {
            simulate(workspace, "--seeds 200 --linearizability 10 --migrations 10")?;
            simulate(workspace, "--profile all --first 200 --seeds 30 --linearizability 10")
        },
    ).needing(&[&[setup::UNIX]]),
    step("axe", When::All, "accessibility of the web UI", browser::test_accessibility)
        .running(&[AXE]).building(browser::build).timing_sensitive(),
    step("webkit", When::All, "the playground, sign-in and a failover in Safari's engine", |workspace| passed(WEBKIT.run(workspace, &[])))
        .running(&[WEBKIT]).building(browser::build).timing_sensitive(),
    step("firefox", When::All, "the web UI replays a link and commits a write in Firefox", |workspace| passed(FIREFOX.run(workspace, &[])))
        .running(&[FIREFOX]).building(|workspace| ui::run(workspace, Profile::Quick)).timing_sensitive(),
    step("schemathesis", When::All, "requests generated from the OpenAPI description", schemathesis::run)
        .running(&[SCHEMATHESIS]).timing_sensitive(),
    step("proto", When::All, "the generated etcd API types are current", proto::run),
    step("cross-check", When::All, "the server compiles for macOS, and xtask for Windows", cross_check::run).needing(&[cross_check::NEEDS]),
    step("conformance", When::All, "part of etcd's end-to-end suite, and Patroni's etcd client",
        |workspace| conformance::step(workspace, &["--quick", "--only=raftwerk"])).needing(&[conformance::QUICK]).timing_sensitive(),
    step("examples", When::All, "the manual's programs in four languages, its web page and its test fixture", examples::run)
        .needing(&[examples::NEEDS]).building(build_server).timing_sensitive(),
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
        |workspace| cargo(workspace, &format!("{RUN_LAB_OPTIMIZED} explore -- --json")),
    ),
    step(
        "sim-soak",
        When::Soak,
        "an hour of simulation with fresh seeds on every profile",
        |workspace| passed(sim::soak(workspace)),
    ),
    step(
        "chaos-soak",
        When::Soak,
        "five real nodes under faults for an hour, with and without ranges",
        |workspace| passed(run_checked(CHAOS.command(workspace)?.env("RAFTWERK_SECONDS", "3600"))),
    ).running(&[CHAOS]).timing_sensitive(),
    step(
        "upgrade",
        When::Soak,
        "a rolling upgrade from the last release, and its rollback",
        upgrade::run,
    ).running(&[PROCESSES]).needing(&[&[setup::GIT]]).timing_sensitive(),
    step(
        "etcd-random",
        When::Soak,
        "30 random programs compared with etcd",
        |workspace| etcd::run(workspace, &["-k=random", "--seeds=30", "--dist=load"]),
    )
    .needing(&[etcd::NEEDS])
    .timing_sensitive(),
    step(
        "conformance-all",
        When::Soak,
        "the test suites of etcd and its clients, and Patroni, JuiceFS, Traefik, Vault and Kubernetes",
        |workspace| conformance::step(workspace, &["--only=raftwerk"]),
    )
    .needing(&[conformance::QUICK, conformance::OTHERS])
    .timing_sensitive(),
    step(
        "bench",
        When::Soak,
        "the core and other crates end with the same digests, and the benchmarks' clients build",
        |workspace| {
            let bench = "--manifest-path tests/bench/Cargo.toml --target-dir target/bench";
            let all = "--workspace --features peers";
            cargo(
                workspace,
                "fmt --all --check --manifest-path tests/bench/Cargo.toml",
            )?;
            lint(workspace, &format!("{bench} {all}"))?;
            cargo(workspace, &format!("test {bench} {all}"))
        },
    )
    .needing(&[&[setup::PROTOC, setup::RUSTFMT, setup::CLIPPY]]),
    step(
        "core-semver",
        When::All,
        "the core's public API is compatible with the last release",
        core_crate::semver,
    )
    .needing(&[&[setup::GIT]]),
    step(
        "installed",
        When::Soak,
        "`raftwerk play` from `cargo install`, the archive and the Debian package",
        |workspace| passed(installed::check(workspace)),
    )
    .running(&[BROWSER])
    .needing(&[&[setup::LINUX, setup::GIT, setup::MUSL, setup::DPKG]])
    .timing_sensitive(),
    step("trunk", When::Soak, "`trunk serve`, with Live", trunk::run)
        .running(&[BROWSER, TRUNK])
        .timing_sensitive(),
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
    .needing(&[&[setup::MUSL, setup::PYTHON3]])
    .timing_sensitive(),
    step(
        "compose-sequences",
        When::Soak,
        "random Docker Compose commands lose no write, and the secure and poll variants work",
        compose::check_sequences,
    )
    .needing(&[&[setup::CURL, setup::ETCDCTL, setup::JQ, setup::OPENSSL]])
    .needing(&[&[setup::MUSL, setup::PYTHON3, setup::NODEJS]])
    .timing_sensitive(),
    step(
        "workflow",
        When::Soak,
        "actionlint accepts the GitHub workflows",
        |workspace| passed(run_checked(&mut workspace.command("actionlint"))),
    )
    .needing(&[&[setup::ACTIONLINT]]),
];

/// The crates that contain or test mutants, with the mutants compiled in.
pub const WITH_MUTANTS: &str = "-p raftwerk-core -p raftwerk-sim -p raftwerk-lab -p raftwerk-tests \
                            --features raftwerk-tests/mutants";

const RUN_LAB_OPTIMIZED: &str = "run --profile=lab -p raftwerk-lab --bin";

/// Runs cargo with the arguments in `line`.
fn cargo(workspace: &Workspace, line: &str) -> Result<Outcome> {
    passed(run_checked(workspace.cargo().args(line.split_whitespace())))
}

fn run_suites(workspace: &Workspace, suites: &[Suite]) -> Result<Outcome> {
    run_all(suites.iter().map(|suite| suite.run(workspace, &[])))
}

/// Leaves the profiles' coverage to the `simulator` step, because it needs hundreds of long runs.
fn sweeps(workspace: &Workspace) -> Result<Outcome> {
    let lab = cargo(workspace, "test --no-fail-fast -p raftwerk-lab").map(drop);
    let suites = SWEEPS.map(|suite| suite.run(workspace, &["--skip", "profiles::"]));
    run_all([lab].into_iter().chain(suites))
}

/// Runs every check even if one fails, and then returns the first error.
fn run_all(checks: impl IntoIterator<Item = Result<()>>) -> Result<Outcome> {
    let results = Vec::from_iter(checks);
    passed(results.into_iter().collect())
}

fn passed(result: Result<()>) -> Result<Outcome> {
    result.map(|()| Outcome::Passed)
}

/// Builds one of the workspace's binaries as the tests do, and returns its path.
fn binary(workspace: &Workspace, name: &str, test_target: &str) -> Result<PathBuf> {
    // Building any test target makes Cargo enable the features that dev-dependencies ask for, so it
    // can reuse the dependencies from the test build.
    cargo(workspace, &format!("build --bin {name} {test_target}"))?;
    Ok(workspace.target.join("debug").join(name))
}

fn server(workspace: &Workspace) -> Result<PathBuf> {
    binary(workspace, "raftwerk", "--test failover")
}

fn build_server(workspace: &Workspace) -> Result<()> {
    server(workspace).map(drop)
}

/// Runs the simulator from the test build. A release build would take longer than it saves.
fn simulate(workspace: &Workspace, flags: &str) -> Result<Outcome> {
    let mut sim = workspace.command(binary(workspace, "sim", "-p raftwerk-lab --test sweeps")?);
    passed(run_checked(sim.args(flags.split(' ')).arg("--json")))
}
