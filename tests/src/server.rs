//! The built `raftwerk` program as a child process.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, bail};
use tempfile::TempDir;

use crate::process::{Process, Signal};
use crate::{root, target};

/// The built server: `RAFTWERK_BIN` if set, else the debug build in the target folder of this test.
pub fn binary() -> Result<PathBuf> {
    if let Some(set) = std::env::var_os("RAFTWERK_BIN") {
        return Ok(PathBuf::from(set));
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

/// The ports of these tests. The system gives none of them to other sockets, and the server's own tests
/// take higher ones. Browsers refuse 10080.
const PORTS: Range<u16> = 10_120..21_000;
/// The distance between two of them: `play` gives its nodes ports a little above its own.
const PORT_STEP: usize = 40;

/// A free port that no other test gets while this program runs, so a server can also leave it and come
/// back.
///
/// The TCP port cannot be held, since the server has to bind it. The UDP port of the same number is held
/// instead, which tests in other processes notice as well.
pub fn free_port() -> Result<u16> {
    static CLAIMS: Mutex<Vec<UdpSocket>> = Mutex::new(Vec::new());
    let claim = |port| {
        let claim = UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok()?;
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()?;
        Some((port, claim))
    };
    let found = PORTS.step_by(PORT_STEP).find_map(claim);
    let (port, claim) = found.context("no free port")?;
    let mut claims = CLAIMS.lock().unwrap_or_else(PoisonError::into_inner);
    claims.push(claim);
    Ok(port)
}

/// A running `raftwerk` with a folder of its own; both are gone when it is dropped.
pub struct Raftwerk {
    process: Process,
    args: Vec<String>,
    starts: u32,
    folder: TempDir,
}

impl Raftwerk {
    /// Starts `raftwerk` with these arguments; every `{dir}` in them is its folder.
    pub fn start(args: &[&str]) -> Result<Self> {
        let folder = tempfile::tempdir().context("no folder for the data")?;
        let dir = folder.path().display().to_string();
        let args: Vec<String> = args.iter().map(|arg| arg.replace("{dir}", &dir)).collect();
        let process = spawn(&args, folder.path(), 0)?;
        Ok(Self {
            process,
            args,
            starts: 0,
            folder,
        })
    }

    /// Starts it again with the same arguments and the same data; kills it first if it runs.
    pub fn restart(&mut self) -> Result<()> {
        if self.process.ended()?.is_none() {
            self.process.kill()?;
        }
        self.starts += 1;
        self.process = spawn(&self.args, self.folder.path(), self.starts)?;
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

fn spawn(args: &[String], folder: &Path, start: u32) -> Result<Process> {
    let mut command = Command::new(binary()?);
    command.args(args).current_dir(root());
    Process::start(command, &folder.join(format!("output-{start}.log")))
}

/// Three processes of `raftwerk node`, and their ports.
pub fn cluster() -> Result<(Vec<Raftwerk>, Vec<u16>)> {
    let ports = (0..3).map(|_| free_port()).collect::<Result<Vec<u16>>>()?;
    let url = |(at, port): (usize, &u16)| format!("{}=http://127.0.0.1:{port}", at + 1);
    let members: Vec<String> = ports.iter().enumerate().map(url).collect();
    let members = members.join(",");
    let start = |(at, port): (usize, &u16)| {
        let (id, listen) = ((at + 1).to_string(), format!("127.0.0.1:{port}"));
        Raftwerk::start(&[
            "node",
            "--id",
            &id,
            "--data",
            "{dir}/data",
            "--listen",
            &listen,
            "--cluster",
            "beef",
            "--initial-cluster",
            &members,
            "--enable-chaos",
        ])
    };
    let nodes = ports.iter().enumerate().map(start).collect::<Result<_>>()?;
    Ok((nodes, ports))
}
