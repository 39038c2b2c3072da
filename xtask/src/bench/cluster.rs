//! What the benchmarks measure at a cluster of etcd or of Raftwerk, whose nodes have their default settings.

use std::fs;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::path::PathBuf;

use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use raftwerk_launcher::{Cluster as Nodes, Port};

use super::Run;
use super::tls::Certificates;
use crate::setup::{self, etcd_program};
use crate::workspace::Workspace;

/// Whose servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum System {
    Etcd,
    Raftwerk,
    /// The Raftwerk binary given with `--baseline`.
    Baseline,
}

/// A running cluster; it ends when this is dropped.
pub struct Cluster {
    /// Where clients connect.
    pub addresses: Vec<SocketAddr>,
    /// Where each node serves its metrics without TLS.
    metrics: Vec<SocketAddr>,
    nodes: Nodes,
    extra_ports: Vec<Port>,
}

/// The programs from which clusters are started.
pub struct Servers<'a> {
    workspace: &'a Workspace,
    pub raftwerk: PathBuf,
    baseline: Option<PathBuf>,
    /// Where the nodes keep their data.
    folder: PathBuf,
}

impl<'a> Servers<'a> {
    pub fn new(run: &Run<'a>) -> Result<Servers<'a>> {
        let folder = run.workspace.target.join("bench-data");
        // A run that was interrupted has left its data.
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder)?;
        Ok(Servers {
            folder,
            workspace: run.workspace,
            raftwerk: run.raftwerk()?,
            baseline: run.baseline.clone(),
        })
    }

    pub fn etcd_version(&self) -> Result<String> {
        let output = Command::new(etcd_program(self.workspace))
            .arg("--version")
            .output()?;
        let text = String::from_utf8_lossy(&output.stdout);
        let version = text.split_whitespace().nth(2);
        Ok(version.context("etcd names no version")?.to_owned())
    }

    /// An empty cluster on the disk of the checkout, before any node is started.
    pub fn down(&self, system: System, nodes: usize) -> Nodes {
        let ours = |binary: &PathBuf| Nodes::down(&binary.to_string_lossy(), nodes, &[]);
        let cluster = match system {
            System::Raftwerk => ours(&self.raftwerk),
            System::Baseline => ours(self.baseline.as_ref().expect("--baseline was given")),
            System::Etcd => Nodes::of_etcd(&etcd_program(self.workspace).to_string_lossy(), nodes),
        };
        cluster.below(&self.folder)
    }

    pub fn certificates(&self) -> Result<Certificates> {
        setup::require(self.workspace, &[setup::OPENSSL])?;
        Certificates::generate(&self.folder)
    }

    /// Starts an empty cluster, and waits for its leader.
    pub fn start(&self, system: System, nodes: usize) -> Result<Cluster> {
        self.start_with(system, nodes, None)
    }

    /// Like [`start`](Self::start), optionally with TLS.
    pub fn start_with(
        &self,
        system: System,
        nodes: usize,
        tls: Option<&Certificates>,
    ) -> Result<Cluster> {
        let mut cluster = Cluster {
            addresses: Vec::new(),
            metrics: Vec::new(),
            nodes: self.down(system, nodes),
            extra_ports: Vec::new(),
        };
        for id in cluster.nodes.ids() {
            let address = address(&cluster.nodes, id);
            let metrics = tls.map_or(address, |tls| cluster.configure_tls(system, tls));
            cluster.nodes.restart(id);
            cluster.addresses.push(address);
            cluster.metrics.push(metrics);
        }
        for _ in 0..100 {
            sleep(Duration::from_millis(100));
            if cluster
                .metric("etcd_server_has_leader")
                .is_ok_and(|all| all == vec![1.0; nodes])
            {
                return Ok(cluster);
            }
        }
        bail!("{system:?} has no leader after ten seconds")
    }
}

impl Cluster {
    /// Sets the flags for the next node to start, and returns its metrics address.
    fn configure_tls(&mut self, system: System, tls: &Certificates) -> SocketAddr {
        let (mut flags, metrics) = (tls.flags(system), self.reserve_address());
        flags.push(format!("--listen-metrics-urls=http://{metrics}"));
        if system == System::Etcd {
            // On a TLS port that also serves HTTP, etcd uses a slower gRPC transport.
            let http = self.reserve_address();
            flags.push(format!("--listen-client-http-urls=https://{http}"));
        }
        (self.nodes.scheme, self.nodes.flags) = ("https", flags);
        metrics
    }

    fn reserve_address(&mut self) -> SocketAddr {
        let port = Port::of_node();
        let address = SocketAddr::from(([127, 0, 0, 1], port.number));
        self.extra_ports.push(port);
        address
    }

    /// The addresses, as a client takes them.
    pub fn endpoints(&self) -> String {
        Vec::from_iter(self.addresses.iter().map(ToString::to_string)).join(",")
    }

    /// A metric of each node. Raftwerk reports those that are needed here under etcd's names, too.
    pub fn metric(&self, name: &str) -> Result<Vec<f64>> {
        let of = |address| {
            let text = request(address, "GET /metrics", "")?;
            let line = text
                .lines()
                .find(|line| line.split([' ', '{']).next() == Some(name));
            let value = line.and_then(|line| line.rsplit(' ').next());
            Ok(value
                .with_context(|| format!("there is no metric {name}"))?
                .parse()?)
        };
        self.metrics.iter().map(of).collect()
    }

    /// Microseconds of CPU that all nodes have used.
    pub fn cpu(&self) -> Result<f64> {
        let ids = self.nodes.ids().into_iter();
        ids.map(|id| cpu(self.nodes.pid(id), 14)).sum()
    }

    /// The largest number of MiB that the system reports for a node under this name.
    pub fn memory(&self, name: &str) -> Result<f64> {
        self.nodes.ids().into_iter().try_fold(0.0_f64, |most, id| {
            let status = fs::read_to_string(format!("/proc/{}/status", self.nodes.pid(id)))?;
            let mut words = status.split_whitespace().skip_while(|word| *word != name);
            let kib: f64 = words.nth(1).context("the node has ended")?.parse()?;
            Ok(most.max(kib / 1024.0))
        })
    }

    /// Reads what a page of the first node reads, until the result is dropped.
    pub fn watch(&self) -> Result<Page> {
        let mut page = Page(Vec::new());
        for node in 1..=3 {
            let mut stream = TcpStream::connect(self.addresses[0])?;
            write!(
                stream,
                "GET /v1/observe?node={node} HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\n\
                 Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: 1\r\n\r\n"
            )?;
            let mut status = [0; 12];
            stream.read_exact(&mut status)?;
            ensure!(status.ends_with(b"101"), "node {node} cannot be watched");
            page.0.push(stream.try_clone()?);
            std::thread::spawn(move || std::io::copy(&mut stream, &mut std::io::sink()));
        }
        Ok(page)
    }

    pub fn kill_leader(&mut self) -> Result<()> {
        let leads = self.metric("etcd_server_is_leader")?;
        let leader = leads.iter().position(|leads| *leads > 0.0);
        self.kill(leader.context("there is no leader")?)
    }

    /// Kills the node at this position.
    pub fn kill(&mut self, at: usize) -> Result<()> {
        self.nodes.process(at as u64 + 1).kill()
    }
}

/// Where a node serves its clients.
pub fn address(nodes: &Nodes, id: u64) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], nodes.port(id)))
}

/// The connections of a page that watches a cluster.
pub struct Page(Vec<TcpStream>);

impl Drop for Page {
    fn drop(&mut self) {
        for stream in &self.0 {
            let _ = stream.shutdown(Shutdown::Both);
        }
    }
}

/// The body of a successful answer.
pub fn request(address: &SocketAddr, line: &str, body: &str) -> Result<String> {
    let (mut stream, mut text) = (TcpStream::connect(address)?, String::new());
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    let request = format!(
        "{line} HTTP/1.0\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes())?;
    stream.read_to_string(&mut text)?;
    let answer = text
        .split_once("\r\n\r\n")
        .filter(|(head, _)| head.contains(" 200 "));
    Ok(answer
        .with_context(|| format!("{line}: {text}"))?
        .1
        .to_string())
}

/// Microseconds of CPU that the ended children of this process have used.
pub fn children_cpu() -> Result<f64> {
    cpu(std::process::id(), 16)
}

/// The user time in this field of `/proc/ID/stat`, and the system time after it.
fn cpu(process: u32, field: usize) -> Result<f64> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat"))?;
    let (_, from_third) = stat.rsplit_once(") ").context("the name ends there")?;
    let ticks = from_third.split(' ').skip(field - 3).take(2);
    ticks.map(|ticks| Ok(ticks.parse::<f64>()? * 1e4)).sum()
}
