//! `cargo xtask bench server`: the same loads on etcd and on Raftwerk, in turns.
//!
//! `raftwerk bench` drives both. The speed of a shared machine drifts, so each load runs on one system
//! right after the other, while that one is idle. Each round has new clusters.

pub mod ranges;
mod tables;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::cluster::{Cluster, System, children_cpu};
use super::{describe, machine, number, said_by};
use crate::workspace::Workspace;
use crate::{page, server};

/// Name and flags of each load. The last word of a name is the number of clients.
const LOADS: [(&str, &str); 12] = [
    ("writes, 256", ""),
    ("writes, 64", ""),
    ("writes, 16", ""),
    ("writes, 1", ""),
    ("open loop, 64", "--rate 3000"),
    ("reads, 64", "--reads 100"),
    ("empty, 64", "--empty"),
    ("unshared, 64", "--connections 64"),
    ("HTTP writes, 256", "--api http"),
    ("HTTP writes, 64", "--api http"),
    ("HTTP writes, 16", "--api http"),
    ("HTTP empty, 64", "--api http --empty"),
];

/// Turns of a watched cluster in each round.
const WATCH_TURNS: usize = 6;

/// What each round has measured, by the names of system and load.
type Results = BTreeMap<String, Vec<Value>>;

struct Bench {
    raftwerk: PathBuf,
    folder: PathBuf,
    results: Results,
}

pub fn run(workspace: &Workspace, quick: bool, as_json: bool) -> Result<()> {
    let (machine, etcd) = (machine(), said_by("etcd", &["--version"]));
    let etcd = etcd.split_whitespace().nth(2).unwrap_or_default();
    ensure!(
        !etcd.is_empty(),
        "there is no etcd on the PATH; on Debian: apt-get install etcd-server"
    );
    let mut bench = Bench {
        raftwerk: server::build(workspace)?,
        folder: workspace.target.join("bench-server"),
        results: Results::new(),
    };
    let (rounds, keys) = if quick { (2, 100_000) } else { (5, 1_000_000) };
    let mut systems = [System::Etcd, System::Raftwerk];
    for _ in 0..rounds {
        bench.round(systems)?;
        bench.watch()?;
        systems.reverse();
    }
    bench.fill(System::Etcd, keys)?;
    bench.fill(System::Raftwerk, keys)?;
    let tables = tables::write(&bench.results)?;
    let text = format!(
        "{} etcd {etcd}. Medians of {rounds} rounds.\n\n{tables}",
        describe(&machine)
    );
    if !quick {
        page::fill_section(
            &workspace.root.join("docs/measurements.md"),
            "## The server beside etcd 3.4",
            &text,
        )?;
    }
    if as_json {
        println!(
            "{}",
            json!({"machine": machine, "etcd": etcd, "results": bench.results})
        );
    } else {
        println!("{text}");
    }
    Ok(())
}

impl Bench {
    /// Each load on one system and then on the other; at last, their leaders are killed.
    fn round(&mut self, systems: [System; 2]) -> Result<()> {
        let mut clusters = Vec::new();
        for system in systems {
            clusters.push((system, self.start_warm(system, &format!("{system:?}"))?));
        }
        for (name, flags) in LOADS {
            let clients = name.rsplit(' ').next().unwrap_or_default();
            let flags = format!("--seconds 3 --clients {clients} {flags}");
            for (system, cluster) in &clusters {
                if *system == System::Raftwerk || !name.starts_with("HTTP") {
                    let result = self.measure(cluster, &flags)?;
                    self.note(*system, name, result);
                }
            }
        }
        for (system, mut cluster) in clusters {
            // Without a short limit, a write that etcd has passed to its dead leader waits 7 seconds.
            let driver = self.driver(&cluster, "--seconds 5 --clients 16 --give-up-ms 100");
            let driving = std::thread::spawn(move || drive(driver));
            std::thread::sleep(Duration::from_secs(1));
            cluster.kill_leader()?;
            self.note(system, "killed", driving.join().expect("no panic")?);
        }
        Ok(())
    }

    /// The difference is small, so it needs many short turns. A node goes on recording for a while after
    /// a page has left, so the other turns are those of a second cluster.
    fn watch(&mut self) -> Result<()> {
        let start = |name| anyhow::Ok((name, self.start_warm(System::Raftwerk, name)?));
        let mut clusters = [start("watched")?, start("unwatched")?];
        for _ in 0..WATCH_TURNS {
            for (name, cluster) in &clusters {
                let page = (*name == "watched").then(|| cluster.watch()).transpose()?;
                // A node reports only samples once it has been busy for half a second.
                drive(self.driver(cluster, "--seconds 1"))?;
                let result = self.measure(cluster, "--seconds 1")?;
                drop(page);
                self.note(System::Raftwerk, name, result);
            }
            clusters.reverse();
        }
        Ok(())
    }

    fn fill(&mut self, system: System, keys: u32) -> Result<()> {
        let cluster = self.start(system, "filled")?;
        let flags = format!("--clients 256 --keys {keys} --requests {keys} --seconds 3600");
        // On a slow machine, etcd refuses a few of these writes.
        let mut result = drive(self.driver(&cluster, &flags))?;
        let is_full = number(&result["answered"])? >= 0.99 * f64::from(keys);
        ensure!(is_full, "requests have failed: {result}");
        result["resident"] = cluster.memory("VmRSS:")?.into();
        result["without_files"] = cluster.memory("RssAnon:")?.into();
        self.note(system, "filled", result);
        Ok(())
    }

    fn start(&self, system: System, name: &str) -> Result<Cluster> {
        Cluster::start(system, 3, &self.raftwerk, self.folder.join(name))
    }

    /// Until its history is full, a store has nothing to compact, and is faster.
    fn start_warm(&self, system: System, name: &str) -> Result<Cluster> {
        let cluster = self.start(system, name)?;
        self.measure(&cluster, "--seconds 3 --clients 256")?;
        Ok(cluster)
    }

    fn driver(&self, cluster: &Cluster, flags: &str) -> Command {
        let endpoints: Vec<_> = cluster.addresses.iter().map(ToString::to_string).collect();
        let mut driver = Command::new(&self.raftwerk);
        driver.args(["bench", "--json", "--endpoint", &endpoints.join(",")]);
        if !flags.contains("--api") {
            driver.args(["--api", "etcd"]);
        }
        driver.args(flags.split_whitespace());
        driver
    }

    /// What the driver reports, and what a request has cost.
    fn measure(&self, cluster: &Cluster, flags: &str) -> Result<Value> {
        let costs = || {
            let syncs = cluster.metric("etcd_disk_wal_fsync_duration_seconds_count")?;
            anyhow::Ok([
                ("syncs", syncs.iter().sum()),
                ("server_us", cluster.cpu()?),
                ("driver_us", children_cpu()?),
            ])
        };
        let before = costs()?;
        let mut result = drive(self.driver(cluster, flags))?;
        ensure!(result["errors"] == 0, "requests have failed: {result}");
        for ((name, before), (_, after)) in before.into_iter().zip(costs()?) {
            result[name] = ((after - before) / number(&result["answered"])?).into();
        }
        Ok(result)
    }

    fn note(&mut self, system: System, load: &str, result: Value) {
        eprintln!("{system:?} {load}: {result}");
        self.results
            .entry(format!("{system:?} {load}"))
            .or_default()
            .push(result);
    }
}

fn drive(mut driver: Command) -> Result<Value> {
    let output = driver.output()?;
    ensure!(output.status.success(), "the driver has failed: {output:?}");
    Ok(serde_json::from_slice(&output.stdout)?)
}
