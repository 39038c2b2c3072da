//! Starts etcd and Raftwerk clusters with default settings, and measures their resource usage.

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use procfs_core::FromRead;
use procfs_core::process::{Io, Stat, Status};
use raftwerk_launcher::{Cluster as Nodes, Port};

use super::Run;
use super::tls::Certificates;
use crate::setup::{self, EtcdProgram};
use crate::workspace::{Workspace, run_checked};

/// The unit of the times in `/proc/PID/stat`.
const TICK_MICROS: f64 = 10_000.0;

/// Selects a size in KiB.
pub type MemoryField = fn(&Status) -> Option<u64>;
pub const RESIDENT: MemoryField = |status| status.vmrss;
pub const PEAK_RESIDENT: MemoryField = |status| status.vmhwm;
pub const RESIDENT_WITHOUT_FILES: MemoryField = |status| status.rssanon;

/// The system under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum System {
    Etcd,
    Raftwerk,
    /// The Raftwerk binary given with `--baseline`.
    Baseline,
}

/// A running cluster. Dropping it stops the nodes.
pub struct Cluster {
    /// The client address of each node.
    pub addresses: Vec<SocketAddr>,
    /// Where each node serves its metrics without TLS.
    metrics_addresses: Vec<SocketAddr>,
    nodes: Nodes,
    extra_ports: Vec<Port>,
}

/// The server binaries, from which clusters are started.
pub struct Servers<'a> {
    workspace: &'a Workspace,
    pub raftwerk: PathBuf,
    baseline: Option<PathBuf>,
    etcd: Option<EtcdProgram>,
    /// The parent of the nodes' data directories.
    pub data_dir: PathBuf,
}

impl<'a> Servers<'a> {
    pub fn new(run: &Run<'a>) -> Result<Servers<'a>> {
        let data_dir = run.workspace.target.join("bench-data");
        // Remove data left by an interrupted run.
        let _ = fs::remove_dir_all(&data_dir);
        fs::create_dir_all(&data_dir)?;
        Ok(Servers {
            data_dir,
            workspace: run.workspace,
            raftwerk: run.raftwerk()?,
            baseline: run.baseline.clone(),
            etcd: None,
        })
    }

    /// Like [`new`](Self::new), for a comparison with etcd. Prints which etcd that is.
    pub fn with_etcd(run: &Run<'a>) -> Result<Servers<'a>> {
        let etcd = EtcdProgram::etcd(run.workspace)?;
        eprintln!(
            "comparing with etcd {} at {}",
            etcd.version,
            etcd.path.display()
        );
        Ok(Servers {
            etcd: Some(etcd),
            ..Servers::new(run)?
        })
    }

    pub fn etcd(&self) -> &EtcdProgram {
        self.etcd
            .as_ref()
            .expect("the benchmark compares with etcd")
    }

    /// Configures an empty cluster without starting its nodes. Its data is on the same disk as the
    /// checkout.
    pub fn stopped(&self, system: System, nodes: usize) -> Nodes {
        let raftwerk_nodes =
            |binary: &PathBuf| Nodes::stopped(&binary.to_string_lossy(), nodes, &[]);
        let cluster = match system {
            System::Raftwerk => raftwerk_nodes(&self.raftwerk),
            System::Baseline => {
                raftwerk_nodes(self.baseline.as_ref().expect("--baseline was given"))
            }
            System::Etcd => Nodes::etcd(&self.etcd().path.to_string_lossy(), nodes),
        };
        cluster.with_data_root(&self.data_dir)
    }

    pub fn certificates(&self) -> Result<Certificates> {
        setup::require(self.workspace, &[setup::OPENSSL])?;
        Certificates::generate(&self.data_dir)
    }

    /// Starts an empty cluster, and waits for its leader.
    pub fn start(&self, system: System, nodes: usize) -> Result<Cluster> {
        self.start_with(system, nodes, None, &[])
    }

    /// Like [`start`](Self::start), optionally with TLS or additional flags.
    pub fn start_with(
        &self,
        system: System,
        nodes: usize,
        tls: Option<&Certificates>,
        flags: &[&str],
    ) -> Result<Cluster> {
        let mut cluster = Cluster {
            addresses: Vec::new(),
            metrics_addresses: Vec::new(),
            nodes: self.stopped(system, nodes),
            extra_ports: Vec::new(),
        };
        for id in cluster.nodes.ids() {
            let address = address(&cluster.nodes, id);
            cluster.nodes.flags = Vec::from_iter(flags.iter().map(ToString::to_string));
            // With TLS, the metrics are served on a separate plaintext port.
            let metrics = match tls {
                Some(tls) => cluster.configure_tls(system, tls),
                None => address,
            };
            cluster.nodes.start_node(id);
            cluster.addresses.push(address);
            cluster.metrics_addresses.push(metrics);
        }
        // Poll for up to ten seconds, until every node reports a leader.
        for _ in 0..100 {
            sleep(Duration::from_millis(100));
            if cluster
                .metric("etcd_server_has_leader")
                .is_ok_and(|values| values == vec![1.0; nodes])
            {
                flush_page_cache()?;
                return Ok(cluster);
            }
        }
        bail!("{system:?} has no leader after ten seconds")
    }
}

impl Cluster {
    /// Adds the TLS flags for the next node to start, and returns its metrics address.
    fn configure_tls(&mut self, system: System, tls: &Certificates) -> SocketAddr {
        let mut flags = tls.flags(system);
        let metrics = self.reserve_address();
        flags.push(format!("--listen-metrics-urls=http://{metrics}"));
        if system == System::Etcd {
            // On a TLS port that also serves HTTP, etcd uses a slower gRPC transport.
            let http = self.reserve_address();
            flags.push(format!("--listen-client-http-urls=https://{http}"));
        }
        self.nodes.scheme = "https";
        self.nodes.flags.extend(flags);
        metrics
    }

    fn reserve_address(&mut self) -> SocketAddr {
        let port = Port::for_node();
        let address = SocketAddr::from(([127, 0, 0, 1], port.number));
        self.extra_ports.push(port);
        address
    }

    /// The client addresses, separated by commas.
    pub fn endpoints(&self) -> String {
        Vec::from_iter(self.addresses.iter().map(ToString::to_string)).join(",")
    }

    /// Reads a metric from every node. Raftwerk also exports these metrics under etcd's names.
    pub fn metric(&self, name: &str) -> Result<Vec<f64>> {
        let read_metric = |address| {
            let text = request(address, "GET /metrics", "")?;
            let line = text
                .lines()
                .find(|line| line.split([' ', '{']).next() == Some(name));
            let value = line.and_then(|line| line.rsplit(' ').next());
            Ok(value
                .with_context(|| format!("there is no metric {name}"))?
                .parse()?)
        };
        self.metrics_addresses.iter().map(read_metric).collect()
    }

    /// The total CPU time of all nodes, in microseconds.
    pub fn cpu_micros(&self) -> Result<f64> {
        let ids = self.nodes.ids().into_iter();
        ids.map(|id| process_cpu_micros(self.nodes.pid(id))).sum()
    }

    /// The bytes that all nodes have written to disk.
    pub fn disk_bytes(&self) -> Result<f64> {
        let ids = self.nodes.ids().into_iter();
        ids.map(|id| disk_bytes(self.nodes.pid(id))).sum()
    }

    /// The process ID of the node with this zero-based index.
    pub fn pid(&self, index: usize) -> u32 {
        self.nodes.pid(index as u64 + 1)
    }

    /// The largest value of a memory field among the nodes, in MiB.
    pub fn memory_mib(&self, field: MemoryField) -> Result<f64> {
        self.nodes.ids().into_iter().try_fold(0.0_f64, |max, id| {
            Ok(max.max(memory_bytes(self.nodes.pid(id), field)? / 1_048_576.0))
        })
    }

    /// The zero-based index of the node that leads the cluster.
    pub fn leader(&self) -> Result<usize> {
        let is_leader = self.metric("etcd_server_is_leader")?;
        let leader = is_leader.iter().position(|is_leader| *is_leader > 0.0);
        leader.context("there is no leader")
    }

    /// Stops the node with this zero-based index gracefully, starts it again, and waits until it
    /// serves reads.
    pub fn restart(&mut self, index: usize) -> Result<()> {
        let id = index as u64 + 1;
        #[cfg(unix)]
        self.nodes.signal(id, raftwerk_launcher::Signal::TERM);
        let deadline = Instant::now() + Duration::from_mins(2);
        let pause = || {
            sleep(Duration::from_millis(20));
            ensure!(Instant::now() < deadline, "node {id} has not restarted");
            Ok(())
        };
        while self.nodes.is_running(id) {
            pause()?;
        }
        self.nodes.start_node(id);
        while request(
            &self.addresses[index],
            "POST /v3/kv/range",
            r#"{"key":"YQ=="}"#,
        )
        .is_err()
        {
            pause()?;
        }
        Ok(())
    }

    /// Kills the node with this zero-based index.
    pub fn kill(&mut self, index: usize) -> Result<()> {
        self.nodes.process(index as u64 + 1).kill()
    }
}

/// Writes all dirty pages to disk. A new Raftwerk node leaves its 24 MiB disk reserve in the page
/// cache, and a build leaves much more. Their write-back would stall every fsync on the disk, at
/// some point during a measurement.
pub fn flush_page_cache() -> Result<()> {
    run_checked(&mut Command::new("sync"))
}

/// The client address of a node.
pub fn address(nodes: &Nodes, id: u64) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], nodes.port(id)))
}

/// Sends an HTTP request, such as `GET /metrics`, and returns the response body. Any status other
/// than 200 is an error.
pub fn request(address: &SocketAddr, line: &str, body: &str) -> Result<String> {
    request_with_timeout(address, line, body, Duration::from_secs(10))
}

/// Like [`request`], but fails once the server has sent nothing for `timeout`.
pub fn request_with_timeout(
    address: &SocketAddr,
    line: &str,
    body: &str,
    timeout: Duration,
) -> Result<String> {
    request_with_headers(address, line, "", body, timeout)
}

/// Like [`request_with_timeout`], with further header lines, each of which ends in CRLF.
pub fn request_with_headers(
    address: &SocketAddr,
    line: &str,
    headers: &str,
    body: &str,
    timeout: Duration,
) -> Result<String> {
    let mut stream = TcpStream::connect(address)?;
    let mut text = String::new();
    stream.set_read_timeout(Some(timeout))?;
    let request = format!(
        "{line} HTTP/1.0\r\nHost: localhost\r\n{headers}Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes())?;
    stream.read_to_string(&mut text)?;
    let response = text
        .split_once("\r\n\r\n")
        .filter(|(head, _)| head.contains(" 200 "));
    Ok(response
        .with_context(|| format!("{line}: {text}"))?
        .1
        .to_string())
}

/// The CPU time of a process, in microseconds.
fn process_cpu_micros(pid: u32) -> Result<f64> {
    let stat = Stat::from_file(format!("/proc/{pid}/stat"))?;
    Ok((stat.utime + stat.stime) as f64 * TICK_MICROS)
}

/// The CPU time of this process's terminated children, in microseconds.
pub fn children_cpu_micros() -> Result<f64> {
    let stat = Stat::from_file("/proc/self/stat")?;
    Ok((stat.cutime + stat.cstime) as f64 * TICK_MICROS)
}

/// The bytes that a process has written to disk.
pub fn disk_bytes(pid: u32) -> Result<f64> {
    Ok(Io::from_file(format!("/proc/{pid}/io"))?.write_bytes as f64)
}

/// A memory field of a process, in bytes.
pub fn memory_bytes(pid: u32, field: MemoryField) -> Result<f64> {
    let status = Status::from_file(format!("/proc/{pid}/status"))?;
    Ok(1024.0 * field(&status).context("the node has exited")? as f64)
}
