//! Runs the `raftwerk` binary as a child process.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use raftwerk_launcher::{Cluster, Process, Signal};
use tempfile::TempDir;

use crate::{root, target};

/// The server binary: `RAFTWERK_BIN` if set, or else the debug build in this test's target
/// directory.
pub fn binary() -> Result<PathBuf> {
    if let Some(configured) = std::env::var_os("RAFTWERK_BIN") {
        return Ok(root().join(configured));
    }
    let name = format!("raftwerk{}", std::env::consts::EXE_SUFFIX);
    let path = target().join("debug").join(name);
    if !path.exists() {
        bail!(
            "{} is missing; build it with `cargo build -p raftwerk-native`",
            path.display()
        );
    }
    Ok(path)
}

/// Runs a CLI command against the cluster, and returns its trimmed output. Fails if the command
/// does.
pub fn cli(url: &str, args: &[&str]) -> Result<String> {
    let run = Command::new(binary()?)
        .args(args)
        .args(["--endpoint", url])
        .output()?;
    ensure!(run.status.success(), "{args:?}: {run:?}");
    Ok(String::from_utf8_lossy(&run.stdout).trim().to_string())
}

/// A running `raftwerk` with its own temporary directory. Both are removed on drop.
pub struct Raftwerk {
    process: Process,
    args: Vec<String>,
    dir: TempDir,
}

impl Raftwerk {
    /// Starts `raftwerk` with these arguments, replacing `{dir}` with its directory.
    pub fn start(args: &[&str]) -> Result<Self> {
        let dir = tempfile::tempdir().context("cannot create the data directory")?;
        let path = dir.path().display().to_string();
        let args: Vec<String> = args.iter().map(|arg| arg.replace("{dir}", &path)).collect();
        let process = spawn(&args, dir.path())?;
        Ok(Self { process, args, dir })
    }

    /// Restarts it with the same arguments and data, killing it first if necessary.
    pub fn restart(&mut self) -> Result<()> {
        self.process.kill()?;
        self.process = spawn(&self.args, self.dir.path())?;
        Ok(())
    }

    /// The underlying process.
    pub fn process(&mut self) -> &mut Process {
        &mut self.process
    }

    /// Sends SIGINT, as Ctrl-C does.
    pub fn interrupt(&mut self) -> Result<()> {
        self.process.signal(Signal::INT)
    }

    /// Its temporary directory.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }
}

fn spawn(args: &[String], dir: &Path) -> Result<Process> {
    let mut command = Command::new(binary()?);
    command.args(args).current_dir(dir);
    Process::start(command, &dir.join("output.log"))
}

/// Starts a three-node cluster, and returns it with its ports.
pub fn cluster() -> Result<(Cluster, Vec<u16>)> {
    let nodes = Cluster::start(&binary()?.to_string_lossy(), 3, &["--enable-chaos"]);
    let ports = (1..=3).map(|id| nodes.port(id)).collect();
    Ok((nodes, ports))
}
