//! A cluster with default settings, and the operations that the size benchmark performs on it.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle, sleep};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};

use raftwerk_launcher::{Cluster, Process};

use crate::bench::Run;
use crate::bench::cluster::{
    MemoryField, Servers, System, address, disk_bytes, flush_page_cache, memory_bytes, request,
};

/// The maximum wait for a node.
pub const TIMEOUT: Duration = Duration::from_mins(10);

/// The number of clients that fill the store, and the keys per transaction.
const FILL_CLIENTS: u64 = 8;
const KEYS_PER_BATCH: u64 = 128;

/// The order in which keys are inserted.
#[derive(Clone, Copy)]
pub enum Order {
    Ascending,
    Scattered,
}

/// A running node.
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

    pub fn memory_bytes(&self, field: MemoryField) -> Result<f64> {
        memory_bytes(self.pid, field)
    }

    /// The bytes that the process has written to disk.
    pub fn disk_bytes(&self) -> Result<f64> {
        disk_bytes(self.pid)
    }

    pub fn signal(&self, name: &str) -> Result<()> {
        let process = self.pid.to_string();
        let sent = Command::new("kill").args(["-s", name, &process]).status()?;
        ensure!(sent.success(), "cannot send {name} to node {}", self.id);
        Ok(())
    }
}

/// Parses the number that follows the word `name`.
fn number_after(text: &str, name: &str) -> Result<f64> {
    let mut words = text.split_whitespace().skip_while(|word| *word != name);
    Ok(words
        .nth(1)
        .with_context(|| format!("the node does not report {name}"))?
        .parse()?)
}

/// A cluster led by its first node. Dropping it removes the data.
pub struct Nodes {
    pub all: Vec<Node>,
    cluster: Cluster,
}

impl Nodes {
    /// Starts a single-node cluster.
    pub fn start(run: &Run) -> Result<Nodes> {
        let all = Vec::new();
        let cluster = Servers::new(run)?.stopped(System::Raftwerk, 1);
        let mut nodes = Nodes { all, cluster };
        nodes.cluster.start_node(1);
        let address = nodes.register(1);
        // Wait until the node accepts writes.
        retry_request(&address, "PUT /v1/kv/probe", "")?;
        flush_page_cache()?;
        Ok(nodes)
    }

    /// Waits until the first node has finished any snapshot that is due, and the disk is idle.
    pub fn wait_until_idle(&self) -> Result<()> {
        let started = Instant::now();
        loop {
            flush_page_cache()?;
            let before = self.all[0].disk_bytes()?;
            // An idle node starts a snapshot that is due within two seconds.
            sleep(Duration::from_secs(3));
            if self.all[0].disk_bytes()? - before < 1e6 && !self.is_writing_snapshot()? {
                return Ok(());
            }
            ensure!(started.elapsed() < TIMEOUT, "the idle node keeps writing");
        }
    }

    /// Registers a started node, and returns its address.
    fn register(&mut self, id: u64) -> SocketAddr {
        let address = address(&self.cluster, id);
        let pid = self.cluster.pid(id);
        self.all.push(Node { id, address, pid });
        address
    }

    /// Starts one more node, which joins as a learner.
    pub fn join(&mut self) {
        let through_node = 1;
        let id = self.cluster.join(through_node);
        self.register(id);
    }

    /// Kills the node that was started last.
    pub fn kill_last(&mut self) {
        let last = self.all.pop().expect("no node is running");
        self.cluster.kill(last.id);
    }

    /// Kills and restarts the only node. Returns the time until it serves a linearizable read.
    pub fn restart(&mut self) -> Result<Duration> {
        self.kill_last();
        let started = Instant::now();
        self.cluster.restart(1);
        let address = self.register(1);
        retry_request(&address, "GET /v1/kv/key/00000000000", "")?;
        Ok(started.elapsed())
    }

    /// Whether the first node is writing a snapshot that has reached 80% of the previous one's size.
    pub fn is_finishing_snapshot(&self) -> Result<bool> {
        let (previous, written) = self.snapshot_bytes()?;
        Ok(written > previous / 5 * 4)
    }

    /// Whether the first node is writing a snapshot.
    pub fn is_writing_snapshot(&self) -> Result<bool> {
        let (_, written) = self.snapshot_bytes()?;
        Ok(written > 0)
    }

    /// The sizes of the first node's finished snapshot, and of the one that it is writing.
    fn snapshot_bytes(&self) -> Result<(u64, u64)> {
        let mut previous = 0;
        let mut written = 0;
        for file in fs::read_dir(self.cluster.data(1).join("snapshots"))? {
            let path = file?.path();
            // The node may have renamed or removed it since it was listed.
            let bytes = path.metadata().map_or(0, |file| file.len());
            match path.extension().and_then(|extension| extension.to_str()) {
                // A finished snapshot.
                Some("snap") => previous = bytes.max(previous),
                // The snapshot that is being written.
                Some("new") => written = bytes,
                _ => {}
            }
        }
        Ok((previous, written))
    }

    /// Writes `keys` keys of 15 bytes, with 256-byte values.
    pub fn fill(&self, keys: u64, order: Order) -> Result<()> {
        let address = self.all[0].address;
        let value = "v".repeat(256);
        let started = Instant::now();
        let put = |number: u64| {
            let key = match order {
                Order::Ascending => number as u32,
                // Knuth's multiplicative hash permutes the 32-bit numbers.
                Order::Scattered => (number as u32).wrapping_mul(2_654_435_761),
            };
            format!(r#"{{"do":"put","key":"key/{key:011}","value":"{value}"}}"#)
        };
        // The clients take turns: each writes every `FILL_CLIENTS`-th batch of keys.
        let fill = |client| {
            for first in
                (client * KEYS_PER_BATCH..keys).step_by((FILL_CLIENTS * KEYS_PER_BATCH) as usize)
            {
                let puts = Vec::from_iter((first..keys.min(first + KEYS_PER_BATCH)).map(put));
                let body = format!(r#"{{"then":[{}]}}"#, puts.join(","));
                retry_request(&address, "POST /v1/txn", &body)?;
            }
            anyhow::Ok(())
        };
        thread::scope(|scope| {
            let clients =
                Vec::from_iter((0..FILL_CLIENTS).map(|client| scope.spawn(move || fill(client))));
            clients
                .into_iter()
                .try_for_each(|handle| handle.join().map_err(|_| anyhow!("a client panicked"))?)
        })?;
        eprintln!("wrote {keys} keys in {:.0?}", started.elapsed());
        Ok(())
    }

    /// Starts overwriting 10,000 keys outside those of [`Self::fill`], at `rate` writes per second,
    /// or else as fast as possible.
    pub fn start_writes(&self, rate: Option<u32>) -> Result<Load> {
        let address = self.all[0].address;
        let mut bench = Command::new(self.cluster.program(1));
        bench.args(
            format!("bench --api etcd --seconds 3600 --endpoint http://{address}").split(' '),
        );
        bench.args(rate.map(|rate| format!("--rate={rate}")));
        let (stop_tx, stop_rx) = mpsc::channel();
        let probe = thread::spawn(move || {
            let mut longest = Duration::ZERO;
            while stop_rx.recv_timeout(Duration::from_millis(5)) == Err(RecvTimeoutError::Timeout) {
                let started = Instant::now();
                request(&address, "PUT /v1/kv/probe", "")?;
                longest = longest.max(started.elapsed());
            }
            Ok(longest)
        });
        let _bench = Process::start(bench, &self.cluster.data(1).with_file_name("bench.log"))?;
        Ok(Load {
            _bench,
            stop_tx,
            probe,
        })
    }
}

/// A background load: `raftwerk bench`, and a probe that times one write every few milliseconds.
pub struct Load {
    _bench: Process,
    /// Dropping this stops the probe.
    stop_tx: Sender<()>,
    probe: JoinHandle<Result<Duration>>,
}

impl Load {
    /// Stops the load, and returns the probe's highest write latency.
    pub fn longest_pause(self) -> Result<Duration> {
        drop(self.stop_tx);
        self.probe
            .join()
            .map_err(|_| anyhow!("the probe panicked"))?
    }
}

/// Repeats a request until it succeeds.
fn retry_request(address: &SocketAddr, line: &str, body: &str) -> Result<()> {
    let started = Instant::now();
    while let Err(error) = request(address, line, body) {
        ensure!(started.elapsed() < TIMEOUT, "{error}");
        sleep(Duration::from_millis(20));
    }
    Ok(())
}
