//! The checks of `cargo xtask test`, in the order in which they start.
//!
//! A step passes, fails with an error, or is skipped with a reason. It never passes without having
//! checked anything. Two steps run at a time, so each builds what it uses, and the long ones start early.

pub mod browser;
mod etcd;
pub mod judges;
mod mutants;
mod schemathesis;
mod systems;
mod trunk;
mod upgrade;

use std::path::PathBuf;

use anyhow::Result;

use crate::setup::{self, Need};
use crate::workspace::{Workspace, must};
use crate::{compose, image, installed, sabotage, size, tidy};

/// When a step runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// With and without `--fast`.
    Always,
    /// Not with `--fast`.
    Full,
    /// Like `Full` if files below these paths have changed, and with `--all`.
    Changed(&'static [&'static str]),
    /// Only with `--fast`.
    Fast,
    /// Only with `--soak`, or by name: they take long, and what they look at changes seldom.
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
    pub is_patient: bool,
    needs: &'static [&'static [Need]],
    check: fn(&Workspace) -> Result<Outcome>,
}

impl Step {
    const fn needing(self, needs: &'static [&'static [Need]]) -> Step {
        Step { needs, ..self }
    }

    const fn patient(self) -> Step {
        Step {
            is_patient: true,
            ..self
        }
    }

    /// What must be installed before it runs.
    pub fn needs(&self) -> impl Iterator<Item = Need> {
        self.needs.iter().copied().flatten().copied()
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
        is_patient: false,
        needs: &[],
        check,
    }
}

/// All checks.
pub const STEPS: &[Step] = &[
    step("format", When::Always, "formatting", |workspace| {
        cargo(workspace, "fmt --all --check")
    }),
    step(
        "tidy",
        When::Always,
        "source files start with a description, and the guides name what exists",
        |workspace| passed(tidy::run(workspace)),
    ),
    step("lint", When::Always, "lints", |workspace| {
        cargo(
            workspace,
            &format!("clippy {AS_SHIPPED} --all-targets {STRICT}"),
        )
    })
    .patient(),
    step(
        "unit-fast",
        When::Fast,
        "the tests inside the crates",
        |workspace| {
            cargo(
                workspace,
                &format!("test --no-fail-fast {AS_SHIPPED} --lib --bins"),
            )
        },
    ),
    step(
        "storm-small",
        When::Fast,
        "20 seeds in the simulator",
        |workspace| {
            // With a test among the targets, the build of `unit-fast` is reused.
            let targets = "--bin storm --test bounded";
            cargo(workspace, &format!("build {AS_SHIPPED} {targets}"))?;
            storm(workspace, "--seeds 20")
        },
    ),
    step(
        "page",
        When::Full,
        "the published page builds, and is small enough",
        |workspace| passed(size::run(workspace, false, true)),
    )
    .patient(),
    step(
        "simulator",
        When::Full,
        "the tests of simulator and lab, and of the core with its switches",
        |workspace| cargo(workspace, &format!("{} --no-fail-fast", sabotage::tests())),
    )
    .patient(),
    step(
        "unit",
        When::Full,
        "the tests of the other crates, and of real processes",
        |workspace| cargo(workspace, &format!("test --no-fail-fast {SERVER}")),
    )
    .needing(&[&[
        setup::CURL,
        setup::DIG,
        setup::ETCDCTL,
        setup::IPROUTE,
        setup::UNSHARE,
    ]]),
    step(
        "browser",
        When::Full,
        "a real browser: the start of the page, the story, and Live on real processes",
        |workspace| browser::run(workspace, &PANELS.map(|tests| ["--skip", tests]).concat()),
    )
    .needing(&[browser::NEEDS]),
    step(
        "playground",
        When::Changed(&[
            "web/",
            "static/",
            "node/",
            "sim/",
            "tests/src/",
            "tests/tests/",
        ]),
        "a real browser: every panel of the page, every lesson, and a Live that falls behind",
        |workspace| browser::run(workspace, &PANELS),
    )
    .needing(&[browser::NEEDS]),
    step(
        "lint-sabotage",
        When::Full,
        "lints with the feature that can break rules",
        |workspace| {
            cargo(
                workspace,
                &format!("clippy {SABOTAGE} --all-targets {STRICT}"),
            )
        },
    )
    .patient(),
    step(
        "sabotage",
        When::Full,
        "a test of the core and the simulator notice every missing rule",
        |workspace| {
            sabotage::run(workspace)?;
            passed(must(sabotage::table(workspace).args(["--check", "--json"])))
        },
    )
    .patient(),
    step(
        "storm",
        When::Full,
        "200 seeds with ranges, 50 with hand-overs, 30 with leases, locks and watches, and 20 over the real log",
        |workspace| {
            cargo(workspace, &format!("{} --no-run", sabotage::tests()))?;
            storm(workspace, "--seeds 200 --order 10 --hand-overs 4")?;
            storm(workspace, "--course service --seeds 30 --order 10")?;
            storm(workspace, "--course real-log --seeds 20 --order 10")
        },
    )
    .patient(),
    step(
        "etcd",
        When::Full,
        "the corner cases of the etcd API, and random programs beside etcd",
        |workspace| etcd::run(workspace, &[]),
    )
    .needing(&[etcd::NEEDS]),
    step(
        "axe",
        When::Changed(&["web/", "static/", "tests/axe/", "tests/tests/"]),
        "nothing on the page shuts people out",
        browser::axe,
    )
    .needing(&[browser::NEEDS, &[Need::Python("axe")]]),
    step(
        "schemathesis",
        When::Changed(&[
            "native/api/",
            "wire/",
            "schemathesis",
            "tests/schemathesis/",
        ]),
        "requests generated from the description of the HTTP API",
        schemathesis::run,
    )
    .needing(&[&[Need::Python("schemathesis")]]),
    step(
        "systems",
        When::Changed(&["native/", "xtask/"]),
        "the server compiles for macOS, and xtask for Windows",
        systems::run,
    )
    .patient(),
    step(
        "judges",
        When::Changed(&["native/", "kv/", "node/", "tests/judges/", "tests/launcher/"]),
        "a part of etcd's own suite, and Patroni's driver",
        |workspace| judges::step(workspace, &["--quick", "--only=raftwerk"]),
    )
    .needing(&[judges::QUICK]),
    step(
        "mutants",
        When::Soak,
        "the tests of the core notice small changes to it",
        mutants::run,
    )
    .needing(&[&[setup::MUTANTS]]),
    step(
        "explore",
        When::Soak,
        "every schedule of small clusters",
        |workspace| cargo(workspace, &format!("{OPTIMISED_LAB} explore -- --json")),
    )
    .patient(),
    step(
        "storm-long",
        When::Soak,
        "3,000 other seeds, 300 with leases, locks and watches, and 1,000 over the real log",
        |workspace| {
            let storm = format!("{OPTIMISED_LAB} storm -- --json --first 3000");
            cargo(workspace, &format!("{storm} --seeds 3000"))?;
            cargo(workspace, &format!("{storm} --seeds 300 --course service"))?;
            cargo(
                workspace,
                &format!("{storm} --seeds 1000 --course real-log"),
            )
        },
    )
    .patient(),
    step(
        "storm-real",
        When::Soak,
        "five real nodes under faults for an hour, as one group and then with ranges that come and go",
        |workspace| {
            let line = format!("test {SERVER} --test processes storm::five_nodes");
            let mut tests = workspace.cargo();
            tests.args(line.split(' ')).env("RAFTWERK_SECONDS", "3600");
            passed(must(&mut tests))
        },
    ),
    step(
        "upgrade",
        When::Soak,
        "upgrade a cluster from each released program to this build, node by node",
        upgrade::run,
    ),
    step(
        "etcd-random",
        When::Soak,
        "30 random programs beside etcd",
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
            cargo(
                workspace,
                &format!("clippy {bench} {all} --all-targets {STRICT}"),
            )?;
            cargo(workspace, &format!("test {bench} {all}"))
        },
    )
    .needing(&[&[setup::PROTOC]]),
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
        "the page of the server that is installed without a checkout",
        |workspace| passed(installed::check(workspace)),
    )
    .needing(&[browser::NEEDS, &[setup::MUSL]]),
    step("trunk", When::Soak, "`trunk serve`, with Live", trunk::run)
        .needing(&[browser::NEEDS, &[setup::TRUNK, setup::WASM_BINDGEN]]),
    step(
        "image",
        When::Soak,
        "the program of the Docker image needs no other file",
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
        "actionlint accepts the GitHub workflow",
        |workspace| passed(must(&mut workspace.command("actionlint"))),
    )
    .needing(&[&[setup::ACTIONLINT]]),
];

/// The browser tests that look at single parts of the page.
const PANELS: [&str; 3] = ["playground::", "data::", "pace::"];

// Cargo chooses the features of dependencies by the crates that a command names. So commands share a
// build only if they name the same crates, and all steps use one of these three sets.

/// The crates without the feature that can break rules, which `raftwerk-tests` would switch on.
const AS_SHIPPED: &str = "--workspace --exclude raftwerk-tests";

/// The same without simulator and lab, whose tests are compiled only once: with that feature.
const SERVER: &str =
    "--workspace --exclude raftwerk-tests --exclude raftwerk-sim --exclude raftwerk-lab";

/// The crates with that feature, and the tests that use it.
pub const SABOTAGE: &str = "-p raftwerk-core -p raftwerk-sim -p raftwerk-lab -p raftwerk-tests \
                            --features raftwerk-sim/sabotage,raftwerk-lab/sabotage";

/// Turns warnings into errors.
const STRICT: &str = "-- --deny warnings";

const OPTIMISED_LAB: &str = "run --release -p raftwerk-lab --bin";

/// Runs cargo with the arguments in `line`.
fn cargo(workspace: &Workspace, line: &str) -> Result<Outcome> {
    passed(must(workspace.cargo().args(line.split_whitespace())))
}

fn passed(result: Result<()>) -> Result<Outcome> {
    result.map(|()| Outcome::Passed)
}

/// Builds the server with its debug assertions; returns its path. It reads the page from `dist/`.
fn server(workspace: &Workspace) -> Result<PathBuf> {
    // A test among the targets selects the features of the step `unit`, whose build is then reused.
    let targets = "--bin raftwerk --test processes";
    cargo(workspace, &format!("build {SERVER} {targets}"))?;
    Ok(workspace.target.join("debug/raftwerk"))
}

/// Runs the storms of the build for tests; an optimised build would take longer than it saves.
fn storm(workspace: &Workspace, flags: &str) -> Result<Outcome> {
    let mut storm = workspace.command(workspace.target.join("debug/storm"));
    passed(must(storm.args(flags.split(' ')).arg("--json")))
}
