//! The built `raftwerk` program as a child process.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use raftwerk_launcher::{Cluster, Process, Signal};
use tempfile::TempDir;

use crate::{root, target};

/// The built server: `RAFTWERK_BIN` if set, else the debug build in the target folder of this test.
pub fn binary() -> Result<PathBuf> {
    if let Some(set) = std::env::var_os("RAFTWERK_BIN") {
        return Ok(root().join(set));
    }
    let name = format!("raftwerk{}", std::env::consts::EXE_SUFFIX);
    let path = target().join("debug").join(name);
    if !path.exists() {
        bail!(
            "no {}; `cargo build -p raftwerk-native` makes it",
            path.display()
        );
    }
    Ok(path)
}

/// A running `raftwerk` with a folder of its own; both are gone when it is dropped.
pub struct Raftwerk {
    process: Process,
    args: Vec<String>,
    folder: TempDir,
}

impl Raftwerk {
    /// Starts `raftwerk` with these arguments; every `{dir}` in them is its folder.
    pub fn start(args: &[&str]) -> Result<Self> {
        let folder = tempfile::tempdir().context("no folder for the data")?;
        let dir = folder.path().display().to_string();
        let args: Vec<String> = args.iter().map(|arg| arg.replace("{dir}", &dir)).collect();
        let process = spawn(&args, folder.path())?;
        Ok(Self {
            process,
            args,
            folder,
        })
    }

    /// Starts it again with the same arguments and the same data; kills it first if it runs.
    pub fn restart(&mut self) -> Result<()> {
        self.process.kill()?;
        self.process = spawn(&self.args, self.folder.path())?;
        Ok(())
    }

    /// Its process.
    pub fn process(&mut self) -> &mut Process {
        &mut self.process
    }

    /// Asks it to end, as Ctrl-C does.
    pub fn interrupt(&mut self) -> Result<()> {
        self.process.signal(Signal::INT)
    }

    /// Its folder.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }
}

fn spawn(args: &[String], folder: &Path) -> Result<Process> {
    let mut command = Command::new(binary()?);
    command.args(args).current_dir(folder);
    Process::start(command, &folder.join("output.log"))
}

/// Three processes of `raftwerk node`, and their ports.
pub fn cluster() -> Result<(Cluster, Vec<u16>)> {
    let nodes = Cluster::start(&binary()?.to_string_lossy(), 3, &["--enable-chaos"]);
    let ports = (1..=3).map(|id| nodes.port(id)).collect();
    Ok((nodes, ports))
}
