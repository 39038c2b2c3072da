//! Test targets that plain `cargo test` does not build, because they need other programs, privileges or
//! minutes. Each declares its requirements in its package's manifest:
//!
//! ```toml
//! [[test]]
//! name = "network"
//! test = false
//!
//! [package.metadata.test.network]
//! requires = ["linux", "dig"]   # see `Need::named`
//! threads-per-core = 2          # for tests that mostly wait, which then run under `nice`
//! ```

use std::num::NonZero;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::bench::list;
use crate::setup::Need;
use crate::workspace::{Workspace, run_checked};

pub const PROCESSES: Suite = Suite::new("raftwerk-native", "processes");
pub const LIMITS: Suite = Suite::new("raftwerk-native", "limits");
pub const NETWORK: Suite = Suite::new("raftwerk-native", "network");
pub const CHAOS: Suite = Suite::new("raftwerk-native", "chaos");
pub const SCHEMATHESIS: Suite = Suite::new("raftwerk-native", "schemathesis");
pub const CHECKER: Suite = Suite::new("raftwerk-check", "checker");
pub const STARTERS: Suite = Suite::new("raftwerk-check", "starters");
pub const SWEEPS: [Suite; 4] = [
    Suite::new("raftwerk-core", "sweeps"),
    Suite::new("raftwerk-kv", "sweeps"),
    Suite::new("raftwerk-sim", "sweeps"),
    Suite::new("raftwerk-lab", "sweeps"),
];
pub const BROWSER: Suite = Suite::new("raftwerk-tests", "browser");
pub const AXE: Suite = Suite::new("raftwerk-tests", "axe");
pub const FIREFOX: Suite = Suite::new("raftwerk-tests", "firefox");
pub const WEBKIT: Suite = Suite::new("raftwerk-tests", "webkit");
pub const TRUNK: Suite = Suite::new("raftwerk-tests", "trunk");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Suite {
    package: &'static str,
    target: &'static str,
}

impl Suite {
    const fn new(package: &'static str, target: &'static str) -> Suite {
        Suite { package, target }
    }

    /// The requirements that the manifest declares.
    pub fn needs(self, workspace: &Workspace) -> Result<Vec<Need>> {
        let names = list(&self.metadata(workspace)?["requires"])?;
        let need = |name: &Value| {
            let need = name.as_str().and_then(Need::named);
            need.with_context(|| format!("{}: unknown requirement {name}", self.target))
        };
        names.iter().map(need).collect()
    }

    pub fn build(self, workspace: &Workspace) -> Result<()> {
        run_checked(self.cargo_test(workspace).arg("--no-run"))
    }

    /// The command that runs the tests. Further arguments go to the test binary.
    pub fn command(self, workspace: &Workspace) -> Result<Command> {
        let mut cargo = self.cargo_test(workspace);
        let per_core = self.metadata(workspace)?["threads-per-core"].as_u64();
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        let threads = cores as u64 * per_core.unwrap_or(1);
        cargo.env("RUST_TEST_THREADS", threads.to_string());
        // A node does its large operations at a lower priority, so the nodes of other tests would
        // starve them. At the lowest priority, all threads are equal.
        if per_core.is_some() {
            cargo.args(["--config", r#"target."cfg(unix)".runner="nice -n 19""#]);
        }
        cargo.arg("--");
        Ok(cargo)
    }

    pub fn run(self, workspace: &Workspace, args: &[&str]) -> Result<()> {
        run_checked(self.command(workspace)?.args(args))
    }

    /// The command that runs the tests selected by `args`, after [`Suite::check_filters`].
    pub fn matching(self, workspace: &Workspace, args: &[&str]) -> Result<Command> {
        self.check_filters(workspace, args)?;
        let mut tests = self.command(workspace)?;
        tests.args(args);
        Ok(tests)
    }

    /// Fails if a name filter matches no test, so that a rename cannot silently drop tests from a step.
    /// Besides filters, `args` may contain `--ignored`.
    pub fn check_filters(self, workspace: &Workspace, args: &[&str]) -> Result<()> {
        let mut command = self.command(workspace)?;
        command.args(args).arg("--list").stderr(Stdio::inherit());
        let output = command.output()?;
        let target = self.target;
        ensure!(output.status.success(), "cannot list the {target} tests");
        let names = String::from_utf8(output.stdout)?;
        for filter in args.iter().filter(|arg| **arg != "--ignored") {
            ensure!(names.contains(filter), "no {target} test matches {filter}");
        }
        Ok(())
    }

    fn cargo_test(self, workspace: &Workspace) -> Command {
        let mut cargo = workspace.cargo();
        cargo.args(["test", "-p", self.package, "--test", self.target]);
        cargo
    }

    fn metadata(self, workspace: &Workspace) -> Result<&Value> {
        let mut packages = workspace.packages.iter();
        let package = packages.find(|package| package["name"] == self.package);
        let metadata = package.and_then(|package| package["metadata"]["test"].get(self.target));
        metadata.with_context(|| {
            let Suite { package, target } = self;
            format!("{package} has no [package.metadata.test.{target}]")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::steps::STEPS;

    #[test]
    fn every_excluded_target_has_a_step_and_valid_requirements() {
        let workspace = Workspace::find().unwrap();
        let suites = Vec::from_iter(STEPS.iter().flat_map(|step| step.suites));
        for package in &workspace.packages {
            for target in list(&package["targets"]).unwrap() {
                if target["kind"][0] == "test" && target["test"] == false {
                    let matches_target = |suite: &&&Suite| {
                        package["name"] == suite.package && target["name"] == suite.target
                    };
                    let suite = suites.iter().find(matches_target);
                    let suite = suite.unwrap_or_else(|| panic!("no step runs {target}"));
                    suite.needs(&workspace).unwrap();
                }
            }
        }
    }
}
