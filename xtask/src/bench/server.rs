//! `cargo xtask bench server`: the same loads on etcd and on Raftwerk, in turns.
//!
//! `raftwerk bench` drives both. Each turn has a new cluster, and only one cluster runs at a time.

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
use crate::{page, play};

/// Name and flags of each load. The last word of a name is the number of clients.
const LOADS: [(&str, &str); 11] = [
    ("writes, 256", ""),
    ("writes, 64", ""),
    ("writes, 16", ""),
    ("writes, 1", ""),
    ("reads, 64", "--reads 100"),
    ("empty, 64", "--empty"),
    ("unshared, 64", "--connections 64"),
    ("HTTP writes, 256", "--api http"),
    ("HTTP writes, 64", "--api http"),
    ("HTTP writes, 16", "--api http"),
    ("HTTP empty, 64", "--api http --empty"),
];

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
        raftwerk: play::build(workspace)?,
        folder: workspace.target.join("bench-server"),
        results: Results::new(),
    };
    let (rounds, keys) = if quick { (1, 100_000) } else { (3, 1_000_000) };
    for _ in 0..rounds {
        bench.turn(System::Etcd)?;
        bench.turn(System::Raftwerk)?;
        // The difference is small, so it needs more turns.
        for watched in [false, true, true, false, false, true] {
            bench.watch(watched)?;
        }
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
            "## The server",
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
    /// All loads, and then the leader is killed.
    fn turn(&mut self, system: System) -> Result<()> {
        let mut cluster = self.start(system)?;
        // Until its history is full, a store has nothing to compact, and is faster.
        self.measure(&cluster, "--seconds 3 --clients 256")?;
        for (name, flags) in LOADS {
            if system == System::Raftwerk || !name.starts_with("HTTP") {
                let clients = name.rsplit(' ').next().unwrap_or_default();
                let result = self.measure(
                    &cluster,
                    &format!("--seconds 4 --clients {clients} {flags}"),
                )?;
                self.note(system, name, result);
            }
        }
        // Without a short limit, a write that etcd has passed to its dead leader waits 7 seconds.
        let driver = self.driver(&cluster, "--seconds 5 --clients 16 --give-up-ms 100");
        let driving = std::thread::spawn(move || drive(driver));
        std::thread::sleep(Duration::from_secs(1));
        cluster.kill_leader()?;
        self.note(system, "killed", driving.join().expect("no panic")?);
        Ok(())
    }

    fn watch(&mut self, watched: bool) -> Result<()> {
        let cluster = self.start(System::Raftwerk)?;
        if watched {
            cluster.watch()?;
        }
        let result = self.measure(&cluster, "--seconds 4")?;
        self.note(
            System::Raftwerk,
            if watched { "watched" } else { "unwatched" },
            result,
        );
        Ok(())
    }

    fn fill(&mut self, system: System, keys: u32) -> Result<()> {
        let cluster = self.start(system)?;
        let flags = format!("--clients 256 --keys {keys} --requests {keys} --seconds 3600");
        let mut result = self.measure(&cluster, &flags)?;
        result["resident"] = cluster.memory("VmRSS:")?.into();
        result["without_files"] = cluster.memory("RssAnon:")?.into();
        self.note(system, "filled", result);
        Ok(())
    }

    fn start(&self, system: System) -> Result<Cluster> {
        Cluster::start(system, 3, &self.raftwerk, self.folder.clone())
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
