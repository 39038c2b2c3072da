//! Controls the Compose project. The tutorial's commands are printed with their output, but status
//! queries are not.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::image;
use crate::workspace::{Workspace, command_line, run_checked};

/// The name of the project and its image. It differs from the default, to leave the user's data
/// alone.
const NAME: &str = "raftwerk-story";
const TIMEOUT: Duration = Duration::from_secs(120);

/// Fails unless the Docker daemon is running and Compose is installed.
pub fn find_docker(workspace: &Workspace) -> Result<()> {
    for line in ["info", "compose version"] {
        output(workspace.command("docker").args(line.split(' ')))
            .context("this needs a running Docker with `docker compose`")?;
    }
    Ok(())
}

/// A Compose project. Dropping it removes its containers, volumes and image.
pub struct Project<'a>(&'a Workspace);

impl<'a> Project<'a> {
    /// Builds the image, and cleans up after any interrupted run.
    pub fn build(workspace: &'a Workspace, binary: &Path) -> Result<Self> {
        image::build(workspace, binary, NAME)?;
        let project = Project(workspace);
        output(&mut project.compose("down --volumes --timeout 0"))?;
        Ok(project)
    }

    fn docker(&self, line: &str) -> Command {
        let mut docker = self.0.command("docker");
        docker.args(line.split(' ')).stdin(Stdio::null());
        // NODES stands in for the tutorial's `.env`, which belongs to the user.
        docker.env("RAFTWERK_IMAGE", NAME).env("NODES", "5");
        docker
    }

    fn compose(&self, line: &str) -> Command {
        self.docker(&format!("compose --project-name {NAME} {line}"))
    }

    /// A `raftwerk` command in any running container.
    fn exec(&self, line: &str) -> Result<Command> {
        let running = output(&mut self.compose("ps --quiet"))?;
        let container = running.lines().next().context("no container is running")?;
        Ok(self.docker(&format!("exec --interactive {container} /raftwerk {line}")))
    }

    /// Runs `docker compose`, printing the command and its output.
    pub fn run_verbose(&self, line: &str) -> Result<()> {
        run_verbose(&mut self.compose(line))
    }

    /// Runs `raftwerk` in a container.
    pub fn raftwerk(&self, line: &str) -> Result<()> {
        run_verbose(&mut self.exec(line)?)
    }

    /// Runs `raftwerk` with `--json` in a container, and parses the output.
    pub fn json(&self, line: &str) -> Result<Value> {
        let text = output(&mut self.exec(&format!("{line} --json"))?)?;
        Ok(serde_json::from_str(&text)?)
    }

    /// Runs `raftwerk` in a specific container, and returns the output.
    pub fn exec_in(&self, container: &str, line: &str) -> Result<String> {
        output(&mut self.docker(&format!("exec {container} /raftwerk {line}")))
    }

    /// The output of `raftwerk status`, regardless of its exit status.
    pub fn status(&self) -> Result<String> {
        let output = self.exec("status")?.output()?;
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Starts three or five nodes, and waits until the cluster has `nodes` voters.
    pub fn grow_to(&self, nodes: usize) -> Result<()> {
        run_verbose(self.compose("up --detach").env("NODES", nodes.to_string()))?;
        wait_until(&format!("{nodes} nodes vote"), || {
            let list = self.json("member list")?;
            let members = list["members"].as_array().into_iter().flatten();
            Ok(members.filter(|member| member["kind"] == "voter").count() == nodes)
        })
    }

    /// Saves a backup to a file on the host.
    pub fn backup(&self, file: &Path) -> Result<()> {
        let mut backup = self.exec("backup -")?;
        run_verbose(backup.stdout(File::create(file)?))
    }

    /// Restores a backup from a file on the host.
    pub fn restore(&self, file: &Path) -> Result<()> {
        let mut restore = self.exec("restore -")?;
        run_verbose(restore.stdin(File::open(file)?))
    }

    /// Kills and removes containers.
    pub fn destroy<'b>(&self, containers: impl Iterator<Item = &'b String>) -> Result<()> {
        run_verbose(self.docker("rm --force").args(containers))
    }

    /// Maps each node ID to its container's name.
    pub fn containers(&self) -> Result<BTreeMap<u64, String>> {
        let mut containers = BTreeMap::new();
        for service in output(&mut self.compose("ps --services"))?.lines() {
            let container = format!("{NAME}-{service}-1");
            // Other nodes may know this one by its IP address, but it lists itself by name.
            let number = service.trim_start_matches("node");
            let url = format!("http://{service}.localhost:790{number}");
            let list = self.exec_in(&container, "member list --json")?;
            let list: Value = serde_json::from_str(&list)?;
            let mut members = list["members"].as_array().into_iter().flatten();
            let id = members.find(|member| member["url"] == url);
            let id = id.and_then(|member| member["id"].as_u64());
            let id = id.with_context(|| format!("no member is at {url}"))?;
            containers.insert(id, container);
        }
        Ok(containers)
    }
}

/// The published ports of the first `nodes` nodes, in the format of `--endpoint`.
pub fn endpoints(nodes: usize) -> String {
    let addresses = (1..=nodes).map(|node| format!("127.0.0.1:790{node}"));
    Vec::from_iter(addresses).join(",")
}

impl Drop for Project<'_> {
    fn drop(&mut self) {
        if let Err(err) = output(&mut self.compose("down --volumes --timeout 0 --rmi all")) {
            eprintln!("cannot remove the project {NAME}: {err:#}");
        }
    }
}

fn run_verbose(command: &mut Command) -> Result<()> {
    println!("\n$ {}", command_line(command));
    run_checked(command)
}

fn output(command: &mut Command) -> Result<String> {
    let line = command_line(command);
    let output = command.output();
    let output = output.with_context(|| format!("cannot start `{line}`"))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "`{line}` failed: {stderr}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Polls until `condition` returns true. Errors are retried too, because they are expected during
/// elections.
pub fn wait_until(description: &str, mut condition: impl FnMut() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let result = condition();
        if matches!(result, Ok(true)) {
            return Ok(());
        }
        ensure!(
            Instant::now() < deadline,
            "timed out waiting until {description}: {result:?}"
        );
        std::thread::sleep(Duration::from_millis(200));
    }
}
