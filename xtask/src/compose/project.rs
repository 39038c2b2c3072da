//! The containers of the story. Commands that belong to it are printed, with their output; those that
//! only look at the cluster are not.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::image;
use crate::workspace::{Workspace, command_line, must};

/// The name of the project and of its image, so that a cluster of the user is left alone.
const NAME: &str = "raftwerk-story";
/// Runs the program in any container.
const EXEC: &str = "exec -T node /raftwerk";
/// The longest wait for anything.
const BOUND: Duration = Duration::from_secs(120);

/// Fails unless Docker runs, and has Compose.
pub fn find_docker(workspace: &Workspace) -> Result<()> {
    for line in ["info", "compose version"] {
        output(workspace.command("docker").args(line.split(' ')))
            .context("this needs a running Docker with `docker compose`")?;
    }
    Ok(())
}

/// Containers, volumes and image are removed when it is dropped.
pub struct Project<'a>(&'a Workspace);

impl<'a> Project<'a> {
    /// Builds the image, and removes what an interrupted run has left.
    pub fn build(workspace: &'a Workspace, program: &Path) -> Result<Self> {
        image::build(workspace, program, NAME)?;
        let project = Project(workspace);
        output(&mut project.compose("down --volumes --timeout 0"))?;
        Ok(project)
    }

    fn docker(&self, line: &str) -> Command {
        let mut docker = self.0.command("docker");
        docker.args(line.split(' ')).stdin(Stdio::null());
        docker
            .env("RAFTWERK_IMAGE", NAME)
            .env("RAFTWERK_RANGES", "");
        docker
    }

    fn compose(&self, line: &str) -> Command {
        self.docker(&format!("compose --project-name {NAME} {line}"))
    }

    /// Runs `docker compose`.
    pub fn show(&self, line: &str) -> Result<()> {
        show(&mut self.compose(line))
    }

    /// Runs `raftwerk` in a container.
    pub fn raftwerk(&self, line: &str) -> Result<()> {
        self.show(&format!("{EXEC} {line}"))
    }

    /// The answer of `raftwerk` to a question.
    pub fn json(&self, line: &str) -> Result<Value> {
        let text = output(&mut self.compose(&format!("{EXEC} {line} --json")))?;
        Ok(serde_json::from_str(&text)?)
    }

    /// Asks the node in a particular container.
    pub fn ask_in(&self, container: &str, line: &str) -> Result<String> {
        output(&mut self.docker(&format!("exec {container} /raftwerk {line}")))
    }

    /// What `status` prints, also if it reports a failure.
    pub fn status(&self) -> Result<String> {
        let output = self.compose(&format!("{EXEC} status")).output()?;
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Starts containers, and waits until there are so many voters.
    pub fn grow_to(&self, nodes: usize) -> Result<()> {
        self.show(&format!("up --detach --scale node={nodes}"))?;
        until(&format!("{nodes} nodes vote"), || {
            let list = self.json("member list")?;
            let members = list["members"].as_array().into_iter().flatten();
            Ok(members.filter(|one| one["kind"] == "voter").count() == nodes)
        })
    }

    /// Saves the cluster to a file of this machine.
    pub fn backup(&self, file: &Path) -> Result<()> {
        let mut backup = self.compose(&format!("{EXEC} backup -"));
        show(backup.stdout(File::create(file)?))
    }

    /// Restores that file.
    pub fn restore(&self, file: &Path) -> Result<()> {
        let mut restore = self.compose(&format!("{EXEC} restore -"));
        show(restore.stdin(File::open(file)?))
    }

    /// Kills containers, and removes them with their volumes.
    pub fn destroy<'b>(&self, containers: impl Iterator<Item = &'b String>) -> Result<()> {
        show(self.docker("rm --force --volumes").args(containers))
    }

    /// The container of each node.
    pub fn containers(&self) -> Result<BTreeMap<u64, String>> {
        let (list, mut found) = (self.json("member list")?, BTreeMap::new());
        for container in output(&mut self.compose("ps --quiet"))?.lines() {
            let format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
            let address = output(self.docker("inspect --format").args([format, container]))?;
            let url = format!("http://{}:7878", address.trim());
            let mut members = list["members"].as_array().into_iter().flatten();
            let id = members.find(|one| one["url"] == url);
            let id = id.and_then(|one| one["id"].as_u64());
            let id = id.with_context(|| format!("no member is at {url}"))?;
            found.insert(id, container.to_string());
        }
        Ok(found)
    }

    /// The ports of this machine that lead to the nodes, as `--endpoint` takes them.
    pub fn endpoints(&self) -> Result<String> {
        let mut ports = Vec::new();
        for container in self.containers()?.values() {
            let port = output(&mut self.docker(&format!("port {container} 7878")))?;
            ports.push(port.trim().to_string());
        }
        Ok(ports.join(","))
    }
}

impl Drop for Project<'_> {
    fn drop(&mut self) {
        if let Err(why) = output(&mut self.compose("down --volumes --timeout 0 --rmi all")) {
            eprintln!("the project {NAME} is left: {why:#}");
        }
    }
}

fn show(command: &mut Command) -> Result<()> {
    println!("\n$ {}", command_line(command));
    must(command)
}

fn output(command: &mut Command) -> Result<String> {
    let line = command_line(command);
    let output = command.output();
    let output = output.with_context(|| format!("cannot start `{line}`"))?;
    let complaint = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "`{line}` failed: {complaint}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Looks again and again until something holds. A look may fail, for example during an election.
pub fn until(what: &str, mut holds: impl FnMut() -> Result<bool>) -> Result<()> {
    let end = Instant::now() + BOUND;
    loop {
        let look = holds();
        if matches!(look, Ok(true)) {
            return Ok(());
        }
        ensure!(
            Instant::now() < end,
            "waited in vain until {what}: {look:?}"
        );
        std::thread::sleep(Duration::from_millis(200));
    }
}
