//! `cargo xtask bench server`: runs the same workloads against etcd and Raftwerk.
//!
//! The speed of a shared host drifts, so each workload runs on the systems back to back, while the
//! other system is idle. Each round uses new clusters.

mod login;
pub mod ranges;
mod tables;

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::clients::{Clients, run_load_generator};
use super::cluster::{
    Cluster, RESIDENT, RESIDENT_WITHOUT_FILES, Servers, System, children_cpu_micros,
};
use super::tls::Certificates;
use super::{Run, number};

/// A load generator and its arguments, without the duration. `writes 64 256` means 64 clients that
/// write values of 256 bytes.
#[derive(Clone, Copy)]
enum Load {
    /// `tests/bench/clients`, which uses the `etcd-client` crate with one connection per client.
    ThirdParty(&'static str),
    /// `raftwerk bench`, whose clients share one connection per node.
    Shared(&'static str),
    /// `raftwerk bench` over the HTTP API, which etcd lacks. The second field is the name of the
    /// gRPC workload whose etcd result it is compared with.
    Http(&'static str, &'static str),
}

#[rustfmt::skip]
const LOADS: [(&str, Load); 11] = [
    ("1 writer", Load::ThirdParty("writes 1 256")),
    ("64 writers", Load::ThirdParty("writes 64 256")),
    ("256 writers", Load::ThirdParty("writes 256 256")),
    ("64 readers", Load::ThirdParty("reads 64")),
    ("64 writers, shared", Load::Shared("--clients 64")),
    ("256 writers, shared", Load::Shared("--clients 256")),
    ("64 readers, shared", Load::Shared("--clients 64 --reads 100")),
    ("64 writers, HTTP", Load::Http("--clients 64 --api http", "64 writers")),
    ("64 writers of 4 kB", Load::ThirdParty("writes 64 4000")),
    ("Kubernetes: 64 updaters", Load::ThirdParty("updates 64")),
    ("Kubernetes: 3 listers", Load::ThirdParty("pages 3")),
];

/// Workloads that also run with TLS, as a non-root user. Each has a name, and the arguments for
/// `tests/bench/clients`: `writes CLIENTS VALUE_BYTES` or `reads CLIENTS`.
const SECURE_LOADS: [(&str, &str); 3] = [
    ("64 writers, TLS and authentication", "writes 64 256"),
    ("256 writers, TLS and authentication", "writes 256 256"),
    ("64 readers, TLS and authentication", "reads 64"),
];

/// The names under which more measurements are recorded, like workloads: the write pause after
/// killing the leader, a login on a busy core, and the memory of a cluster that was filled with keys.
const LEADER_KILLED: &str = "killed";
const LOGIN: &str = "login";
const FILLED: &str = "filled";

/// The result of each round, keyed by `"SYSTEM WORKLOAD"`.
type Results = BTreeMap<String, Vec<Value>>;

/// A comparison in progress, with the results so far.
struct Comparison<'a> {
    servers: Servers<'a>,
    clients: Clients,
    /// The duration of each workload.
    seconds: u32,
    results: Results,
}

pub fn run(run: &Run) -> Result<()> {
    let (rounds, seconds_per_workload, keys_to_fill) = match run.quick {
        true => (1, 1, 100_000),
        false => (3, 3, 1_000_000),
    };
    let mut comparison = Comparison {
        clients: Clients::build(run)?,
        servers: Servers::with_etcd(run)?,
        seconds: seconds_per_workload,
        results: Results::new(),
    };
    let mut systems = vec![System::Etcd, System::Raftwerk];
    if run.baseline.is_some() {
        systems.push(System::Baseline);
    }
    let certificates = comparison.servers.certificates()?;
    for _ in 0..rounds {
        comparison.round(&systems)?;
        comparison.secure_round(&systems, &certificates)?;
        for &system in &systems {
            let result = login::measure(&comparison.servers.start(system, 1)?)?;
            comparison.record(system, LOGIN, result);
        }
        // Alternate the order, so that no system always runs first.
        systems.reverse();
    }
    for system in systems {
        comparison.fill(system, keys_to_fill)?;
    }
    let etcd = &comparison.servers.etcd().version;
    let results = comparison.results;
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
    /// Runs each workload on every system, and then measures the write pause after killing the leader.
    fn round(&mut self, systems: &[System]) -> Result<()> {
        let mut clusters = Vec::new();
        for &system in systems {
            let cluster = self.servers.start(system, 3)?;
            // Store 10,000 keys for the readers, and the objects for the Kubernetes workloads.
            run_load_generator(self.clients.command(&cluster.endpoints(), "fill 10000"))?;
            run_load_generator(self.clients.command(&cluster.endpoints(), "objects"))?;
            clusters.push((system, cluster));
        }
        for (name, load) in LOADS {
            for (system, cluster) in &clusters {
                // etcd lacks Raftwerk's HTTP API.
                if matches!(load, Load::Http(..)) && *system == System::Etcd {
                    continue;
                }
                let generator = self.generator(load, &cluster.endpoints());
                self.record(*system, name, measure(cluster, generator)?);
            }
        }
        // Finally, kill each leader half a second into a write workload.
        for (system, mut cluster) in clusters {
            // Without a short timeout, a write that etcd forwarded to its dead leader blocks for 7
            // seconds.
            let flags = "--seconds 4 --clients 16 --give-up-ms 100";
            let generator = bench(&self.servers, &cluster.endpoints(), flags);
            let load_thread = std::thread::spawn(move || run_load_generator(generator));
            std::thread::sleep(Duration::from_millis(500));
            cluster.kill(cluster.leader()?)?;
            self.record(
                system,
                LEADER_KILLED,
                load_thread.join().expect("the load thread panicked")?,
            );
        }
        Ok(())
    }

    fn generator(&self, load: Load, endpoints: &str) -> Command {
        let seconds = self.seconds;
        match load {
            Load::ThirdParty(load) => self
                .clients
                .command(endpoints, &format!("{load} {seconds}")),
            Load::Shared(flags) | Load::Http(flags, _) => bench(
                &self.servers,
                endpoints,
                &format!("{flags} --seconds {seconds}"),
            ),
        }
    }

    /// Runs the workloads that use TLS and authentication.
    fn secure_round(&mut self, systems: &[System], tls: &Certificates) -> Result<()> {
        let mut clusters = Vec::new();
        let command = |clients: &Clients, cluster: &Cluster, load: &str| {
            let mut command = clients.command(&cluster.endpoints(), load);
            command.env("BENCH_CA", tls.ca());
            command
        };
        for &system in systems {
            let cluster = self.servers.start_with(system, 3, Some(tls), &[])?;
            run_load_generator(command(&self.clients, &cluster, "fill 10000"))?;
            // The `user` workload enables authentication, and returns an ordinary user's token.
            let user = run_load_generator(command(&self.clients, &cluster, "user"))?;
            let anonymous = run_load_generator(command(&self.clients, &cluster, "fill 1"));
            ensure!(anonymous.is_err(), "{system:?} accepts anonymous writes");
            clusters.push((system, cluster, user));
        }
        for (name, load) in SECURE_LOADS {
            for (system, cluster, user) in &clusters {
                let mut generator =
                    command(&self.clients, cluster, &format!("{load} {}", self.seconds));
                generator.env(
                    "BENCH_TOKEN",
                    user["token"]
                        .as_str()
                        .context("the login returned no token")?,
                );
                self.record(*system, name, measure(cluster, generator)?);
            }
        }
        Ok(())
    }

    /// Loads `keys` keys into a new cluster, and records its memory usage.
    fn fill(&mut self, system: System, keys: u32) -> Result<()> {
        let cluster = self.servers.start(system, 3)?;
        let mut result = run_load_generator(
            self.clients
                .command(&cluster.endpoints(), &format!("fill {keys}")),
        )?;
        result["resident"] = cluster.memory_mib(RESIDENT)?.into();
        result["without_files"] = cluster.memory_mib(RESIDENT_WITHOUT_FILES)?.into();
        self.record(system, FILLED, result);
        Ok(())
    }

    fn record(&mut self, system: System, load: &str, result: Value) {
        let name = format!("{system:?} {load}");
        eprintln!("{name}: {result}");
        self.results.entry(name).or_default().push(result);
    }
}

/// Builds a `raftwerk bench` command. It uses gRPC unless `flags` selects another API.
pub fn bench(servers: &Servers, endpoints: &str, flags: &str) -> Command {
    let mut generator = Command::new(&servers.raftwerk);
    generator.args(["bench", "--json", "--endpoint", endpoints]);
    if !flags.contains("--api") {
        generator.args(["--api", "etcd"]);
    }
    generator.args(flags.split_whitespace());
    generator
}

/// Runs a load generator, and adds the fsyncs and CPU time per request to its report.
fn measure(cluster: &Cluster, generator: Command) -> Result<Value> {
    let costs = || {
        let syncs = cluster.metric("etcd_disk_wal_fsync_duration_seconds_count")?;
        anyhow::Ok([
            ("syncs", syncs.iter().sum()),
            ("server_us", cluster.cpu_micros()?),
            // The CPU time of the load generator, which counts once that process has exited.
            ("driver_us", children_cpu_micros()?),
        ])
    };
    let before = costs()?;
    let mut result = run_load_generator(generator)?;
    // The third-party clients exit on their first error, so they report no error count.
    let errors = result["errors"].as_u64().unwrap_or_default();
    ensure!(errors == 0, "requests failed: {result}");
    // Divide the growth of each counter by the number of completed requests.
    for ((name, before), (_, after)) in before.into_iter().zip(costs()?) {
        result[name] = ((after - before) / number(&result["answered"])?).into();
    }
    Ok(result)
}
