//! A loopback cluster of `raftwerk node` processes, or of etcd for comparison. Node IDs start at 1,
//! and each node has its own directory. Errors panic, and a panicking test prints the end of each
//! node's log.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::ports::Port;
use crate::process::Process;

/// The server that a cluster's nodes run.
enum Product {
    Raftwerk,
    Etcd,
}

/// A test cluster. Changes to its public fields apply to nodes that are started afterward.
pub struct Cluster {
    product: Product,
    processes: BTreeMap<u64, Process>,
    ports: Vec<Port>,
    /// The peer ports of etcd members. Empty for Raftwerk.
    etcd_peer_ports: Vec<Port>,
    temp_dir: tempfile::TempDir,
    program: String,
    uses_bootstrap: bool,
    /// The number of initial members. Nodes with higher IDs join.
    pub initial_members: usize,
    /// The `--join` URLs of joining nodes.
    pub join_urls: String,
    /// The cluster ID, which is unique per test.
    pub cluster: String,
    /// Per-node overrides of the binary.
    pub programs: BTreeMap<u64, String>,
    /// The advertised URLs of nodes that are behind a proxy.
    pub proxy_urls: BTreeMap<u64, String>,
    /// A command that is put before each node's command line, and runs it in the same process.
    pub wrapper: Vec<String>,
    /// `http`, or `https` if the flags provide certificates.
    pub scheme: &'static str,
    /// Additional flags for every node.
    pub flags: Vec<String>,
    /// Nodes that were permanently removed.
    pub removed: Vec<u64>,
}

impl Cluster {
    /// Starts `count` nodes of `program` with additional flags.
    pub fn start(program: &str, count: usize, flags: &[&str]) -> Cluster {
        let mut cluster = Cluster::stopped(program, count, flags);
        cluster
            .ids()
            .into_iter()
            .for_each(|id| cluster.start_node(id));
        cluster
    }

    /// Creates a cluster without starting its nodes.
    pub fn stopped(program: &str, count: usize, flags: &[&str]) -> Cluster {
        let ports = Vec::from_iter((0..count).map(|_| Port::for_node()));
        // The process ID and a reserved port make the cluster ID unique among concurrent tests.
        let cluster_id = format!("{:x}{:04x}", std::process::id(), ports[0].number);
        Cluster {
            product: Product::Raftwerk,
            processes: BTreeMap::new(),
            temp_dir: tempfile::tempdir().expect("the data directory should be created"),
            program: program.to_string(),
            uses_bootstrap: false,
            initial_members: count,
            join_urls: String::new(),
            cluster: cluster_id,
            programs: BTreeMap::new(),
            proxy_urls: BTreeMap::new(),
            wrapper: Vec::new(),
            scheme: "http",
            flags: flags.iter().map(ToString::to_string).collect(),
            removed: Vec::new(),
            ports,
            etcd_peer_ports: Vec::new(),
        }
    }

    /// Creates an etcd cluster without starting its members.
    pub fn etcd(program: &str, count: usize) -> Cluster {
        let mut cluster = Cluster::stopped(program, count, &[]);
        cluster.product = Product::Etcd;
        cluster.etcd_peer_ports = Vec::from_iter((0..count).map(|_| Port::for_node()));
        cluster
    }

    /// Stores the data under this directory, because the system's temporary directory may be in
    /// memory.
    #[must_use]
    pub fn with_data_root(mut self, temp_dir: &Path) -> Cluster {
        assert!(self.processes.is_empty(), "a node was started");
        self.temp_dir =
            tempfile::tempdir_in(temp_dir).expect("the data directory should be created");
        self
    }

    /// Gives the nodes the README's commands: `--bootstrap` for the first, and `--join` for the others.
    /// The cluster then assigns their IDs, which may differ from the numbers that this type uses.
    pub fn use_bootstrap(&mut self) {
        self.uses_bootstrap = true;
        self.initial_members = 1;
        self.join_urls = self.url(1);
    }

    /// Gives the nodes consecutive ports, for data directories that have stored them.
    pub fn use_ports_from(&mut self, first: u16) {
        assert!(self.processes.is_empty(), "a node was started");
        self.ports = Vec::from_iter((first..).take(self.ports.len()).map(Port::fixed));
    }

    /// The IDs of all nodes that were not permanently removed.
    pub fn ids(&self) -> Vec<u64> {
        Vec::from_iter((1..=self.ports.len() as u64).filter(|id| !self.removed.contains(id)))
    }

    /// The binary that a node runs.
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
        self.temp_dir.path()
    }

    /// A node's data directory. Its log output is in the sibling file with the extension `.log`.
    pub fn data(&self, id: u64) -> PathBuf {
        self.temp_dir.path().join(format!("node-{id}"))
    }

    /// Starts a new node that joins through the node `through`. Returns its ID.
    pub fn join(&mut self, through: u64) -> u64 {
        self.join_urls = self.url(through);
        self.ports.push(Port::for_node());
        let id = self.ports.len() as u64;
        self.start_node(id);
        id
    }

    /// Starts a stopped node again, on its existing data.
    pub fn restart(&mut self, id: u64) {
        self.start_node(id);
    }

    /// Sets the open-file limit of the nodes that start from now on.
    pub fn limit_files(&mut self, ulimit_args: &str) {
        // The shell sets the limit, and then replaces itself with the program (`$0`).
        let script = format!("ulimit {ulimit_args} && exec \"$0\" \"$@\"");
        self.wrapper = vec!["sh".to_string(), "-c".to_string(), script];
    }

    /// Starts a node's process. The first start creates its data directory.
    pub fn start_node(&mut self, id: u64) {
        assert!(!self.is_running(id), "node {id} is still running");
        let mut line = self
            .wrapper
            .iter()
            .map(String::as_str)
            .chain([self.program(id)]);
        let mut command = Command::new(line.next().expect("there is a program"));
        command.args(line);
        match self.product {
            Product::Raftwerk => self.add_raftwerk_flags(id, &mut command),
            Product::Etcd => self.add_etcd_flags(id, &mut command),
        }
        command.args(&self.flags);
        let process = Process::start(command, &self.data(id).with_extension("log"));
        self.processes.insert(id, process.expect("the node starts"));
    }

    fn add_raftwerk_flags(&self, id: u64, command: &mut Command) {
        command
            .args(["node", "--exit-with-parent"])
            .args(["--listen", self.url(id).trim_start_matches("http://")]);
        command.arg("--data").arg(self.data(id));
        let is_initial_member = id <= self.initial_members as u64;
        if self.uses_bootstrap {
            if is_initial_member {
                command.arg("--bootstrap");
            } else {
                command.args(["--join", &self.join_urls]);
            }
            return;
        }
        command.args(["--cluster", &self.cluster, "--id", &id.to_string()]);
        if is_initial_member {
            let advertised = |id| self.proxy_urls.get(&id).cloned().unwrap_or(self.url(id));
            let members =
                (1..=self.initial_members as u64).map(|id| format!("{id}={}", advertised(id)));
            command.args(["--initial-cluster", &Vec::from_iter(members).join(",")]);
        } else {
            command.args(["--advertise", &self.url(id), "--join", &self.join_urls]);
        }
    }

    fn add_etcd_flags(&self, id: u64, command: &mut Command) {
        let peer = |id: u64| {
            format!(
                "{}://127.0.0.1:{}",
                self.scheme,
                self.etcd_peer_ports[id as usize - 1].number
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

    /// Assigns a new port to a stopped node.
    pub fn change_port(&mut self, id: u64) {
        assert!(!self.is_running(id), "node {id} is still running");
        self.ports[id as usize - 1] = Port::for_node();
    }

    /// The latest process of a node.
    pub fn process(&mut self, id: u64) -> &mut Process {
        self.processes.get_mut(&id).expect("the node was started")
    }

    /// Whether a node's process is running.
    pub fn is_running(&mut self, id: u64) -> bool {
        self.processes.contains_key(&id) && self.process(id).ensure_running().is_ok()
    }

    /// Sends SIGKILL and waits until the node has exited.
    pub fn kill(&mut self, id: u64) {
        self.process(id).kill().expect("the node is killed");
    }

    /// The PID of a running node.
    pub fn pid(&self, id: u64) -> u32 {
        self.processes[&id].id()
    }

    /// Sends a signal to a running node. `STOP` freezes it and `CONT` resumes it.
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
