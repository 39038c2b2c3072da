//! `cargo xtask bench server`: the same loads on etcd and on Raftwerk, in turns.
//!
//! The speed of a shared machine drifts, so each load runs on one system right after the other, while that
//! one is idle. Each round has new clusters.

pub mod ranges;
mod tables;
pub mod watched;

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::clients::{Clients, drive};
use super::cluster::{Cluster, Servers, System, children_cpu};
use super::tls::Certificates;
use super::{Run, number};

/// Which program makes a load, with its arguments except for the time.
#[derive(Clone, Copy)]
enum Load {
    /// `bench/clients`: the crate `etcd-client`, with a connection for each caller.
    Outside(&'static str),
    /// `raftwerk bench`, whose callers share a connection to each node.
    Shared(&'static str),
    /// The same over Raftwerk's HTTP API. It is compared with this other load of etcd.
    Http(&'static str, &'static str),
}

#[rustfmt::skip]
const LOADS: [(&str, Load); 11] = [
    ("1 writer", Load::Outside("writes 1 256")),
    ("64 writers", Load::Outside("writes 64 256")),
    ("256 writers", Load::Outside("writes 256 256")),
    ("64 readers", Load::Outside("reads 64")),
    ("64 writers, shared", Load::Shared("--clients 64")),
    ("256 writers, shared", Load::Shared("--clients 256")),
    ("64 readers, shared", Load::Shared("--clients 64 --reads 100")),
    ("64 writers, HTTP", Load::Http("--clients 64 --api http", "64 writers")),
    ("64 writers of 4 kB", Load::Outside("writes 64 4000")),
    ("Kubernetes: 64 updaters", Load::Outside("updates 64")),
    ("Kubernetes: 3 listers", Load::Outside("pages 3")),
];

/// Loads of `bench/clients` that also run with TLS, as an ordinary user.
const SECURE_LOADS: [(&str, &str); 3] = [
    ("64 writers, TLS and authentication", "writes 64 256"),
    ("256 writers, TLS and authentication", "writes 256 256"),
    ("64 readers, TLS and authentication", "reads 64"),
];

/// What each round has measured, by the names of system and load.
type Results = BTreeMap<String, Vec<Value>>;

struct Comparison<'a> {
    servers: Servers<'a>,
    clients: Clients,
    /// The time of each load.
    seconds: u32,
    results: Results,
}

pub fn run(run: &Run) -> Result<()> {
    let (rounds, seconds, keys) = match run.quick {
        true => (1, 1, 100_000),
        false => (3, 3, 1_000_000),
    };
    let mut comparison = Comparison {
        clients: Clients::build(run)?,
        servers: Servers::new(run)?,
        seconds,
        results: Results::new(),
    };
    let mut systems = vec![System::Etcd, System::Raftwerk];
    systems.extend(run.baseline.as_ref().map(|_| System::Baseline));
    let certificates = comparison.servers.certificates()?;
    for _ in 0..rounds {
        comparison.round(&systems)?;
        comparison.secure_round(&systems, &certificates)?;
        systems.reverse();
    }
    for system in systems {
        comparison.fill(system, keys)?;
    }
    let (etcd, results) = (comparison.servers.etcd_version()?, comparison.results);
    if run.baseline.is_some() {
        // The benchmarks page describes a single commit, so this comparison is only printed.
        eprintln!("\n{}", tables::write(&results, System::Baseline));
    }
    let tables = tables::write(&results, System::Etcd);
    let text = format!(" etcd {etcd}. Medians of {rounds} rounds.\n\n{tables}");
    let result = json!({"etcd": etcd, "results": results});
    run.publish("## Throughput and latency", &text, result)
}

impl Comparison<'_> {
    /// Each load on one system and then on the other; at last, their leaders are killed.
    fn round(&mut self, systems: &[System]) -> Result<()> {
        let mut clusters = Vec::new();
        for &system in systems {
            let cluster = self.servers.start(system, 3)?;
            drive(self.clients.command(&cluster.endpoints(), "fill 10000"))?;
            drive(self.clients.command(&cluster.endpoints(), "objects"))?;
            clusters.push((system, cluster));
        }
        for (name, load) in LOADS {
            for (system, cluster) in &clusters {
                let seconds = self.seconds;
                let driver = match load {
                    Load::Outside(load) => self
                        .clients
                        .command(&cluster.endpoints(), &format!("{load} {seconds}")),
                    Load::Http(..) if *system == System::Etcd => continue,
                    Load::Shared(flags) | Load::Http(flags, _) => bench(
                        &self.servers,
                        cluster,
                        &format!("{flags} --seconds {seconds}"),
                    ),
                };
                self.note(*system, name, measure(cluster, driver)?);
            }
        }
        for (system, mut cluster) in clusters {
            // Without a short limit, a write that etcd has passed to its dead leader waits 7 seconds.
            let flags = "--seconds 4 --clients 16 --give-up-ms 100";
            let driver = bench(&self.servers, &cluster, flags);
            let driving = std::thread::spawn(move || drive(driver));
            std::thread::sleep(Duration::from_millis(500));
            cluster.kill_leader()?;
            self.note(system, "killed", driving.join().expect("no panic")?);
        }
        Ok(())
    }

    fn secure_round(&mut self, systems: &[System], tls: &Certificates) -> Result<()> {
        let mut clusters = Vec::new();
        let command = |clients: &Clients, cluster: &Cluster, load: &str| {
            let mut command = clients.command(&cluster.endpoints(), load);
            command.env("BENCH_CA", tls.ca());
            command
        };
        for &system in systems {
            let cluster = self.servers.start_with(system, 3, Some(tls))?;
            drive(command(&self.clients, &cluster, "fill 10000"))?;
            let user = drive(command(&self.clients, &cluster, "user"))?;
            let anonymous = drive(command(&self.clients, &cluster, "fill 1"));
            ensure!(anonymous.is_err(), "{system:?} accepts anonymous writes");
            clusters.push((system, cluster, user));
        }
        for (name, load) in SECURE_LOADS {
            for (system, cluster, user) in &clusters {
                let mut driver =
                    command(&self.clients, cluster, &format!("{load} {}", self.seconds));
                driver.env(
                    "BENCH_TOKEN",
                    user["token"]
                        .as_str()
                        .context("the login returned no token")?,
                );
                self.note(*system, name, measure(cluster, driver)?);
            }
        }
        Ok(())
    }

    fn fill(&mut self, system: System, keys: u32) -> Result<()> {
        let cluster = self.servers.start(system, 3)?;
        let mut result = drive(
            self.clients
                .command(&cluster.endpoints(), &format!("fill {keys}")),
        )?;
        result["resident"] = cluster.memory("VmRSS:")?.into();
        result["without_files"] = cluster.memory("RssAnon:")?.into();
        self.note(system, "filled", result);
        Ok(())
    }

    fn note(&mut self, system: System, load: &str, result: Value) {
        let name = format!("{system:?} {load}");
        eprintln!("{name}: {result}");
        self.results.entry(name).or_default().push(result);
    }
}

/// `raftwerk bench`; over gRPC, unless the flags name another API.
fn bench(servers: &Servers, cluster: &Cluster, flags: &str) -> Command {
    let mut driver = Command::new(&servers.raftwerk);
    driver.args(["bench", "--json", "--endpoint", &cluster.endpoints()]);
    if !flags.contains("--api") {
        driver.args(["--api", "etcd"]);
    }
    driver.args(flags.split_whitespace());
    driver
}

/// What the driver reports, and what a request has cost.
fn measure(cluster: &Cluster, driver: Command) -> Result<Value> {
    let costs = || {
        let syncs = cluster.metric("etcd_disk_wal_fsync_duration_seconds_count")?;
        anyhow::Ok([
            ("syncs", syncs.iter().sum()),
            ("server_us", cluster.cpu()?),
            ("driver_us", children_cpu()?),
        ])
    };
    let before = costs()?;
    let mut result = drive(driver)?;
    // The outside clients stop at their first error, and so count none.
    let errors = result["errors"].as_u64().unwrap_or_default();
    ensure!(errors == 0, "requests have failed: {result}");
    for ((name, before), (_, after)) in before.into_iter().zip(costs()?) {
        result[name] = ((after - before) / number(&result["answered"])?).into();
    }
    Ok(result)
}
