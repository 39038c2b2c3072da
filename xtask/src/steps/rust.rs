//! Divides the Rust tests into steps by what they need from the system. All steps share one build.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Result, ensure};

use super::{CRATES, Outcome, cargo, passed};
use crate::bench::list;
use crate::workspace::{Workspace, metadata, must};

/// The test targets that start servers, browsers or interpreters.
const SERVER_TARGETS: [&str; 4] = ["browser", "checker", "cluster", "processes"];

/// The process tests that run curl, etcdctl or ss.
const CLIENTS: &[&str] = &[
    "commands::etcd_flags::",
    "commands::manual::",
    "commands::tls::",
    "ranges::etcd::",
    "ranges::sharing::",
];

/// The process tests that create namespaces.
const NETWORK: &[&str] = &["names::"];

/// The process tests that inject random faults under load.
const CHAOS: &[&str] = &["storm::"];

/// The test that feeds mutated samples to every decoder.
const FUZZ: &str = "mutations_do_no_harm";

pub fn unit(workspace: &Workspace) -> Result<Outcome> {
    let mut line = format!("test --no-fail-fast {CRATES}");
    if !cfg!(unix) {
        return cargo(workspace, &line);
    }
    // One invocation keeps all cores busy, and the other steps then find their tests built.
    cargo(workspace, &format!("{line} --no-run"))?;
    let doctests = cargo(workspace, &format!("{line} --doc"));
    line += " --lib --bins --examples";
    for target in test_targets(workspace)? {
        if !SERVER_TARGETS.contains(&target.as_str()) {
            line += &format!(" --test {target}");
        }
    }
    cargo(workspace, &format!("{line} -- --skip {FUZZ}")).and(doctests)
}

pub fn cluster(workspace: &Workspace) -> Result<Outcome> {
    passed(must(&mut tests(workspace, "cluster")))
}

pub fn processes(workspace: &Workspace) -> Result<Outcome> {
    except(workspace, "processes", &[CLIENTS, NETWORK, CHAOS].concat())
}

pub fn clients(workspace: &Workspace) -> Result<Outcome> {
    only(workspace, "processes", CLIENTS)
}

pub fn network(workspace: &Workspace) -> Result<Outcome> {
    only(workspace, "processes", NETWORK)
}

pub fn chaos(workspace: &Workspace) -> Result<Outcome> {
    only(workspace, "processes", CHAOS)
}

pub fn fuzz(workspace: &Workspace) -> Result<Outcome> {
    only(workspace, "bounded", &[FUZZ])
}

/// Runs the tests that match a filter. A filter that matches nothing is an error, so renaming a test
/// cannot silently drop it from a step.
pub fn only(workspace: &Workspace, target: &str, filters: &[&str]) -> Result<Outcome> {
    must(tests(workspace, target).args(filters))?;
    let names = tests(workspace, target).arg("--list").output()?.stdout;
    let names = String::from_utf8(names)?;
    for filter in filters {
        ensure!(names.contains(filter), "no {target} test matches {filter}");
    }
    Ok(Outcome::Passed)
}

/// Runs the tests that match no filter.
pub fn except(workspace: &Workspace, target: &str, filters: &[&str]) -> Result<Outcome> {
    let skips = filters.iter().flat_map(|filter| ["--skip", filter]);
    passed(must(tests(workspace, target).args(skips)))
}

/// The command that runs one test target. Further arguments go to the test binary.
pub fn tests(workspace: &Workspace, target: &str) -> Command {
    let mut cargo = workspace.cargo();
    cargo.arg("test").args(CRATES.split(' '));
    cargo.args(["--test", target, "--"]);
    cargo
}

fn test_targets(workspace: &Workspace) -> Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for package in list(&metadata(&workspace.root)?["packages"])? {
        for target in list(&package["targets"])? {
            if target["kind"][0] == "test" {
                names.extend(target["name"].as_str().map(String::from));
            }
        }
    }
    Ok(names)
}
