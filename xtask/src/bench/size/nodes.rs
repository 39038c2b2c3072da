//! Nodes that are filled, loaded, restarted and joined, each with its default settings.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle, sleep};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};

use raftwerk_launcher::{Cluster, Process};

use crate::bench::Run;
use crate::bench::cluster::{Servers, System, address, request};

/// Longest wait for a node.
pub const PATIENCE: Duration = Duration::from_secs(600);

/// Clients that fill a store, and the keys in each of their transactions.
const FILLERS: u64 = 8;
const BATCH: u64 = 128;

/// The order in which keys are inserted.
#[derive(Clone, Copy)]
pub enum Order {
    Ascending,
    Scattered,
}

/// A node that runs.
pub struct Node {
    id: u64,
    pub address: SocketAddr,
    pid: u32,
}

impl Node {
    pub fn metric(&self, name: &str) -> Result<f64> {
        let text = request(&self.address, "GET /metrics", "")?;
        number_after(&text, &format!("raftwerk_{name}{{node=\"{}\"}}", self.id))
    }

    /// The bytes that the system reports under this name.
    pub fn memory(&self, name: &str) -> Result<f64> {
        Ok(1024.0 * self.reported("status", name)?)
    }

    /// The bytes that it has written to disk.
    pub fn disk_bytes(&self) -> Result<f64> {
        self.reported("io", "write_bytes:")
    }

    pub fn signal(&self, name: &str) -> Result<()> {
        let process = self.pid.to_string();
        let sent = Command::new("kill").args(["-s", name, &process]).status()?;
        ensure!(sent.success(), "cannot send {name} to node {}", self.id);
        Ok(())
    }

    fn reported(&self, file: &str, name: &str) -> Result<f64> {
        let path = format!("/proc/{}/{file}", self.pid);
        number_after(&fs::read_to_string(path)?, name)
    }
}

fn number_after(text: &str, name: &str) -> Result<f64> {
    let mut words = text.split_whitespace().skip_while(|word| *word != name);
    Ok(words
        .nth(1)
        .with_context(|| format!("the node does not report {name}"))?
        .parse()?)
}

/// A cluster, whose first node leads. Its data is removed when this is dropped.
pub struct Nodes {
    pub all: Vec<Node>,
    cluster: Cluster,
}

impl Nodes {
    /// Starts a cluster of one.
    pub fn start(run: &Run) -> Result<Nodes> {
        let (all, cluster) = (Vec::new(), Servers::new(run)?.down(System::Raftwerk, 1));
        let mut nodes = Nodes { all, cluster };
        nodes.cluster.restart(1);
        until_answered(&nodes.note(1), "PUT /v1/kv/probe", "")?;
        Ok(nodes)
    }

    /// Lists a node that was started.
    fn note(&mut self, id: u64) -> SocketAddr {
        let (address, pid) = (address(&self.cluster, id), self.cluster.pid(id));
        self.all.push(Node { id, address, pid });
        address
    }

    /// Starts one more node, which joins as a learner.
    pub fn join(&mut self) {
        let id = self.cluster.join(1);
        self.note(id);
    }

    /// Kills the node that was started last.
    pub fn kill_last(&mut self) {
        let last = self.all.pop().expect("a node runs");
        self.cluster.kill(last.id);
    }

    /// Kills the only node and starts it again. Returns the time until it answers a linearizable read.
    pub fn restart(&mut self) -> Result<Duration> {
        self.kill_last();
        let began = Instant::now();
        self.cluster.restart(1);
        let address = self.note(1);
        until_answered(&address, "GET /v1/kv/key/00000000000", "")?;
        Ok(began.elapsed())
    }

    /// Whether the first node is writing a snapshot that has reached 80% of the previous one's size.
    pub fn is_finishing_snapshot(&self) -> Result<bool> {
        let (mut previous, mut written) = (0, 0);
        for file in fs::read_dir(self.cluster.data(1).join("snapshots"))? {
            let path = file?.path();
            // The node may have renamed or removed it since it was listed.
            let bytes = path.metadata().map_or(0, |file| file.len());
            match path.extension().and_then(|extension| extension.to_str()) {
                Some("snap") => previous = bytes.max(previous),
                Some("new") => written = bytes,
                _ => {}
            }
        }
        Ok(written > previous / 5 * 4)
    }

    /// Writes this many keys of 15 bytes, with values of 256.
    pub fn fill(&self, keys: u64, order: Order) -> Result<()> {
        let (address, value, began) = (self.all[0].address, "v".repeat(256), Instant::now());
        let put = |number: u64| {
            let key = match order {
                Order::Ascending => number as u32,
                Order::Scattered => (number as u32).wrapping_mul(2_654_435_761),
            };
            format!(r#"{{"do":"put","key":"key/{key:011}","value":"{value}"}}"#)
        };
        let fill = |filler| {
            for first in (filler * BATCH..keys).step_by((FILLERS * BATCH) as usize) {
                let puts = Vec::from_iter((first..keys.min(first + BATCH)).map(put));
                let body = format!(r#"{{"then":[{}]}}"#, puts.join(","));
                until_answered(&address, "POST /v1/txn", &body)?;
            }
            anyhow::Ok(())
        };
        thread::scope(|scope| {
            let fillers =
                Vec::from_iter((0..FILLERS).map(|filler| scope.spawn(move || fill(filler))));
            fillers
                .into_iter()
                .try_for_each(|one| one.join().map_err(|_| anyhow!("a client has panicked"))?)
        })?;
        eprintln!("{keys} keys are written after {:.0?}", began.elapsed());
        Ok(())
    }

    /// Begins to overwrite 10,000 other keys, as fast as possible or at this rate.
    pub fn load(&self, rate: Option<u32>) -> Result<Load> {
        let address = self.all[0].address;
        let mut bench = Command::new(self.cluster.program(1));
        bench.args(
            format!("bench --api etcd --seconds 3600 --endpoint http://{address}").split(' '),
        );
        bench.args(rate.map(|rate| format!("--rate={rate}")));
        let (going, ended) = mpsc::channel();
        let probe = thread::spawn(move || {
            let mut longest = Duration::ZERO;
            while ended.recv_timeout(Duration::from_millis(5)) == Err(RecvTimeoutError::Timeout) {
                let began = Instant::now();
                request(&address, "PUT /v1/kv/probe", "")?;
                longest = longest.max(began.elapsed());
            }
            Ok(longest)
        });
        let _bench = Process::start(bench, &self.cluster.data(1).with_file_name("bench.log"))?;
        Ok(Load {
            _bench,
            going,
            probe,
        })
    }
}

/// `raftwerk bench`, and one more client that writes every few milliseconds.
pub struct Load {
    _bench: Process,
    going: Sender<()>,
    probe: JoinHandle<Result<Duration>>,
}

impl Load {
    /// Ends it. Returns the longest time that a write of that client has taken.
    pub fn longest_pause(self) -> Result<Duration> {
        drop(self.going);
        self.probe
            .join()
            .map_err(|_| anyhow!("the probe has panicked"))?
    }
}

/// Repeats a request until it succeeds.
fn until_answered(address: &SocketAddr, line: &str, body: &str) -> Result<()> {
    let began = Instant::now();
    while let Err(error) = request(address, line, body) {
        ensure!(began.elapsed() < PATIENCE, "{error}");
        sleep(Duration::from_millis(20));
    }
    Ok(())
}
