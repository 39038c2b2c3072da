//! The checks of `cargo xtask test`, in order; the quick ones come first.
//!
//! A step passes, fails with an error, or is skipped with a reason. It never passes without having
//! checked anything.

mod axe;
mod etcd;
pub mod judges;
mod mutants;
mod python;
mod schemathesis;
mod upgrade;

use anyhow::{Result, ensure};

use crate::image;
use crate::installed;
use crate::sabotage;
use crate::server;
use crate::size;
use crate::tidy;
use crate::tools;
use crate::workspace::{Workspace, must};

/// When a step runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// Always.
    Always,
    /// Not with `--fast`.
    Full,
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
    /// A description for the headline.
    pub about: &'static str,
    /// When it runs.
    pub when: When,
    /// Runs it.
    pub run: fn(&Workspace) -> Result<Outcome>,
}

const fn step(
    name: &'static str,
    when: When,
    about: &'static str,
    run: fn(&Workspace) -> Result<Outcome>,
) -> Step {
    Step {
        name,
        about,
        when,
        run,
    }
}

/// All checks.
pub const STEPS: &[Step] = &[
    step(
        "tools",
        When::Full,
        "a browser and its driver",
        |workspace| passed(tools::browser(workspace)),
    ),
    step("format", When::Always, "formatting", |workspace| {
        cargo(workspace, "fmt --all --check")
    }),
    step(
        "tidy",
        When::Always,
        "every source file starts with a description",
        |workspace| passed(tidy::run(workspace)),
    ),
    step("lint", When::Always, "lints", |workspace| {
        cargo(
            workspace,
            &format!("clippy {AS_SHIPPED} --all-targets {STRICT}"),
        )
    }),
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
    ),
    step(
        "unit-fast",
        When::Fast,
        "the tests inside the crates",
        |workspace| {
            cargo(
                workspace,
                &format!("test --no-fail-fast {AS_SHIPPED} --lib"),
            )
        },
    ),
    step(
        "unit",
        When::Full,
        "the tests of every crate",
        |workspace| cargo(workspace, &format!("test --no-fail-fast {AS_SHIPPED}")),
    ),
    step(
        "upgrade",
        When::Full,
        "upgrade a cluster from the released program to this build, node by node",
        upgrade::run,
    ),
    step(
        "schemathesis",
        When::Full,
        "requests generated from the description of the HTTP API",
        schemathesis::run,
    ),
    step(
        "etcd",
        When::Full,
        "the corner cases of the etcd API, and random programs beside etcd",
        |workspace| etcd::run(workspace, &[]),
    ),
    step(
        "etcd-random",
        When::Soak,
        "30 random programs beside etcd",
        |workspace| etcd::run(workspace, &["-k=random", "--seeds=30", "--dist=load"]),
    ),
    step(
        "judges",
        When::Full,
        "a part of etcd's own suite, and Patroni's driver",
        |workspace| judges::step(workspace, &["--quick", "--only=raftwerk"]),
    ),
    step(
        "judges-all",
        When::Soak,
        "etcd's own suite, those of its clients, Patroni, JuiceFS and Traefik",
        |workspace| judges::step(workspace, &["--only=raftwerk"]),
    ),
    step(
        "sabotage",
        When::Full,
        "a test of the core and the simulator notice every missing rule",
        |workspace| {
            // These are the tests of what only this build has.
            let tests = "-- sabotage broken_rules hosts";
            cargo(workspace, &format!("{} {tests}", sabotage::TESTS))?;
            passed(sabotage::run(workspace))?;
            passed(must(sabotage::table(workspace).args(["--check", "--json"])))
        },
    ),
    step(
        "mutants",
        When::Soak,
        "the tests of the core notice small changes to it",
        mutants::run,
    ),
    step(
        "explore",
        When::Soak,
        "every schedule of small clusters",
        |workspace| {
            let run = "run --release -p raftwerk-lab --bin explore -- --json";
            cargo(workspace, run)
        },
    ),
    step(
        "differential",
        When::Soak,
        "TiKV's raft in the same simulator, and both in lock step",
        |workspace| {
            let alone =
                "--manifest-path tests/differential/Cargo.toml --target-dir target/differential";
            let ours = "-p raftwerk-differential -p raftwerk-tikv-core";
            cargo(
                workspace,
                &format!("clippy {alone} {ours} --all-targets {STRICT}"),
            )?;
            cargo(workspace, &format!("test {alone}"))?;
            cargo(
                workspace,
                &format!("test {alone} --features sabotage --test rules"),
            )
        },
    ),
    step(
        "storm-small",
        When::Fast,
        "20 seeds in the simulator",
        |workspace| {
            cargo(
                workspace,
                &format!("{STORM} --seeds 20 --steps 20000 --json"),
            )
        },
    ),
    step(
        "storm",
        When::Full,
        "3,000 seeds in the simulator, each also with ranges",
        |workspace| {
            cargo(
                workspace,
                &format!("{STORM} --seeds 3000 --steps 20000 --order 10 --json"),
            )
        },
    ),
    step(
        "storm-store",
        When::Full,
        "300 seeds with transactions, leases and compaction",
        |workspace| {
            cargo(
                workspace,
                &format!("{STORM} --course store --seeds 300 --order 10 --json"),
            )
        },
    ),
    // The search for an order notices no broken rule that cheaper judges miss.
    step(
        "storm-order",
        When::Soak,
        "3,000 other seeds, each with a search for an order of the answers",
        |workspace| {
            cargo(
                workspace,
                &format!("{STORM} --first 3000 --seeds 3000 --steps 20000 --json"),
            )
        },
    ),
    step(
        "bench",
        When::Soak,
        "the core and other crates end with the same digests",
        |workspace| {
            let bench = "--manifest-path bench/Cargo.toml --target-dir target/bench";
            let all = "--features peers";
            cargo(workspace, "fmt --check --manifest-path bench/Cargo.toml")?;
            cargo(
                workspace,
                &format!("clippy {bench} {all} --all-targets {STRICT}"),
            )?;
            cargo(workspace, &format!("test {bench} {all}"))
        },
    ),
    step("ui", When::Full, "the page and the server", |workspace| {
        passed(server::build(workspace).map(drop))
    }),
    step("size", When::Full, "the size of the page", |workspace| {
        passed(size::run(workspace, false, true))
    }),
    step(
        "browser",
        When::Full,
        "real browser, real processes",
        |workspace| cargo(workspace, "test --no-fail-fast -p raftwerk-tests"),
    ),
    step(
        "axe",
        When::Full,
        "nothing on the page shuts people out",
        axe::run,
    ),
    step("trunk", When::Soak, "the page as Trunk builds it", trunk),
    step(
        "image",
        When::Soak,
        "the program of the Docker image needs no other file",
        image::check,
    ),
    step(
        "installed",
        When::Soak,
        "the page of the server that is installed without a checkout",
        |workspace| passed(installed::check(workspace)),
    ),
];

/// The crates without the feature that can break rules, which only `raftwerk-tests` needs. Commands
/// with the same set of crates share their build.
const AS_SHIPPED: &str = "--workspace --exclude raftwerk-tests";

/// The crates with that feature, and the tests that use it.
const SABOTAGE: &str = "-p raftwerk-sim -p raftwerk-lab -p raftwerk-tests \
                        --features raftwerk-sim/sabotage,raftwerk-lab/sabotage";

/// Turns warnings into errors.
const STRICT: &str = "-- --deny warnings";

const STORM: &str = "run --release -p raftwerk-lab --bin storm --";

/// The output folder set in `Trunk.toml`.
const TRUNK_DIST: &str = "dist-trunk";

/// Runs cargo with the arguments in `line`.
fn cargo(workspace: &Workspace, line: &str) -> Result<Outcome> {
    passed(must(workspace.cargo().args(line.split_whitespace())))
}

fn passed(result: Result<()>) -> Result<Outcome> {
    result.map(|()| Outcome::Passed)
}

/// Builds with Trunk, then tests the result in a browser.
fn trunk(workspace: &Workspace) -> Result<Outcome> {
    let in_ci = std::env::var_os("CI").is_some();
    for tool in ["trunk", "wasm-bindgen"] {
        if tools::find(tool).is_none() {
            ensure!(!in_ci, "{tool} is not on the PATH");
            let why = format!("{tool} is not on the PATH; `.ci/run` installs it");
            return Ok(Outcome::Skipped(why));
        }
    }
    must(workspace.command("trunk").args(["build", "--offline"]))?;
    let mut tests = workspace.cargo();
    tests.args([
        "test",
        "-p",
        "raftwerk-tests",
        "--test",
        "browser",
        "page::",
    ]);
    passed(must(tests.env("RAFTWERK_DIST", TRUNK_DIST)))
}
