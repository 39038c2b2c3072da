//! A cluster of `raftwerk node` processes on loopback, or of etcd for comparison. Each node has its own
//! directory, and they count from 1.
//! What cannot be done is a panic, and a test that panics prints the end of each node's log.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::ports::Port;
use crate::process::Process;

/// The nodes. Its public fields apply to those that are started from now on.
pub struct Cluster {
    processes: BTreeMap<u64, Process>,
    ports: Vec<Port>,
    /// Empty unless the program is etcd, whose members have a second port for each other.
    etcd_ports: Vec<Port>,
    folder: tempfile::TempDir,
    program: String,
    /// So many are first members; the others join.
    pub first: usize,
    /// The URLs through which they join.
    pub through: String,
    /// The id of the cluster, which differs from that of every other test.
    pub cluster: String,
    /// The programs of nodes that do not run the usual one.
    pub programs: BTreeMap<u64, String>,
    /// Where the others reach nodes that are behind a proxy.
    pub behind: BTreeMap<u64, String>,
    /// How many files a node may open, as `ulimit` takes it.
    pub files: Option<String>,
    /// `http`, or `https` if the flags provide certificates.
    pub scheme: &'static str,
    /// Further flags.
    pub flags: Vec<String>,
    /// Nodes that have left for good.
    pub gone: Vec<u64>,
}

impl Cluster {
    /// Starts so many nodes of a program with these further flags.
    pub fn start(program: &str, count: usize, flags: &[&str]) -> Cluster {
        let mut cluster = Cluster::down(program, count, flags);
        cluster.ids().into_iter().for_each(|id| cluster.restart(id));
        cluster
    }

    /// The same, before any of them is started.
    pub fn down(program: &str, count: usize, flags: &[&str]) -> Cluster {
        let ports = Vec::from_iter((0..count).map(|_| Port::of_node()));
        Cluster {
            processes: BTreeMap::new(),
            folder: tempfile::tempdir().expect("a folder for the data"),
            program: program.to_string(),
            first: count,
            through: String::new(),
            cluster: format!("{:x}{:04x}", std::process::id(), ports[0].number),
            programs: BTreeMap::new(),
            behind: BTreeMap::new(),
            files: None,
            scheme: "http",
            flags: flags.iter().map(ToString::to_string).collect(),
            gone: Vec::new(),
            ports,
            etcd_ports: Vec::new(),
        }
    }

    /// So many members of etcd, before any of them is started.
    pub fn of_etcd(program: &str, count: usize) -> Cluster {
        let mut cluster = Cluster::down(program, count, &[]);
        cluster.etcd_ports = Vec::from_iter((0..count).map(|_| Port::of_node()));
        cluster
    }

    /// Keeps the data below this folder, since that of the system may not be on a disk.
    #[must_use]
    pub fn below(mut self, folder: &Path) -> Cluster {
        assert!(self.processes.is_empty(), "a node was started");
        self.folder = tempfile::tempdir_in(folder).expect("a folder for the data");
        self
    }

    /// All nodes that have not left for good.
    pub fn ids(&self) -> Vec<u64> {
        Vec::from_iter((1..=self.ports.len() as u64).filter(|id| !self.gone.contains(id)))
    }

    /// What a node runs.
    pub fn program(&self, id: u64) -> &str {
        self.programs.get(&id).unwrap_or(&self.program)
    }

    /// The port of a node.
    pub fn port(&self, id: u64) -> u16 {
        self.ports[id as usize - 1].number
    }

    /// The URL of a node.
    pub fn url(&self, id: u64) -> String {
        format!("{}://127.0.0.1:{}", self.scheme, self.port(id))
    }

    /// The temporary directory that holds the nodes' data and logs.
    pub fn directory(&self) -> &Path {
        self.folder.path()
    }

    /// The data directory of a node. Its log is the file beside it that ends in `.log`.
    pub fn data(&self, id: u64) -> PathBuf {
        self.folder.path().join(format!("node-{id}"))
    }

    /// Starts one more node, which joins through another. Returns its id.
    pub fn join(&mut self, through: u64) -> u64 {
        self.through = self.url(through);
        self.ports.push(Port::of_node());
        let id = self.ports.len() as u64;
        self.restart(id);
        id
    }

    /// Starts a node that is down, on the data it has.
    pub fn restart(&mut self, id: u64) {
        assert!(!self.runs(id), "node {id} runs");
        let mut command = match &self.files {
            None => Command::new(self.program(id)),
            Some(files) => {
                let mut shell = Command::new("sh");
                let limited = format!("ulimit {files} && exec \"$0\" \"$@\"");
                shell.args(["-c", &limited, self.program(id)]);
                shell
            }
        };
        if self.etcd_ports.is_empty() {
            self.add_flags(id, &mut command);
        } else {
            self.add_flags_of_etcd(id, &mut command);
        }
        command.args(&self.flags);
        let process = Process::start(command, &self.data(id).with_extension("log"));
        self.processes.insert(id, process.expect("the node starts"));
    }

    fn add_flags(&self, id: u64, command: &mut Command) {
        command
            .args(["node", "--exit-with-parent", "--cluster", &self.cluster])
            .args(["--id", &id.to_string()])
            .args(["--listen", self.url(id).trim_start_matches("http://")]);
        if id <= self.first as u64 {
            let seen = |id| self.behind.get(&id).cloned().unwrap_or(self.url(id));
            let members = (1..=self.first as u64).map(|id| format!("{id}={}", seen(id)));
            command.args(["--initial-cluster", &Vec::from_iter(members).join(",")]);
        } else {
            command.args(["--advertise", &self.url(id), "--join", &self.through]);
        }
        command.arg("--data").arg(self.data(id));
    }

    fn add_flags_of_etcd(&self, id: u64, command: &mut Command) {
        let peer = |id: u64| {
            format!(
                "{}://127.0.0.1:{}",
                self.scheme,
                self.etcd_ports[id as usize - 1].number
            )
        };
        let members = Vec::from_iter(
            self.ids()
                .into_iter()
                .map(|id| format!("{id}={}", peer(id))),
        );
        command
            .args([
                "--name",
                &id.to_string(),
                "--initial-cluster",
                &members.join(","),
            ])
            .args(["--listen-client-urls", &self.url(id)])
            .args(["--advertise-client-urls", &self.url(id)])
            .args(["--listen-peer-urls", &peer(id)])
            .args(["--initial-advertise-peer-urls", &peer(id)]);
        command.arg("--data-dir").arg(self.data(id));
    }

    /// Gives a node that is down another address.
    pub fn move_away(&mut self, id: u64) {
        assert!(!self.runs(id), "node {id} runs");
        self.ports[id as usize - 1] = Port::of_node();
    }

    /// The latest process of a node.
    pub fn process(&mut self, id: u64) -> &mut Process {
        self.processes.get_mut(&id).expect("the node was started")
    }

    /// Whether a node was started and has not ended.
    pub fn runs(&mut self, id: u64) -> bool {
        self.processes.contains_key(&id) && self.process(id).must_run().is_ok()
    }

    /// kill -9, and waits until the node is gone.
    pub fn kill(&mut self, id: u64) {
        self.process(id).kill().expect("the node is killed");
    }

    /// The process id of a node that runs.
    pub fn pid(&self, id: u64) -> u32 {
        self.processes[&id].id()
    }

    /// Sends a signal to a node that runs: `STOP` pauses it, and `CONT` lets it go on.
    #[cfg(unix)]
    pub fn signal(&self, id: u64, signal: crate::Signal) {
        self.processes[&id].signal(signal).expect("the node runs");
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.processes.clear();
        if std::thread::panicking() {
            for id in self.ids() {
                let log = std::fs::read_to_string(self.data(id).with_extension("log"));
                let text = log.unwrap_or_default();
                let lines = Vec::from_iter(text.lines());
                let from = lines.len().saturating_sub(30);
                eprintln!("--- node {id}\n{}", lines[from..].join("\n"));
            }
        }
    }
}
