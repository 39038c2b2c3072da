//! `cargo xtask bench fleet`: restarts etcd and Raftwerk node by node, while clients hold watches
//! and leases. `tests/bench/fleet.go` runs the clients.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::Run;
use super::cluster::{PEAK_RESIDENT, Servers, System, children_cpu_micros};
use super::overload::cell;
use crate::report::Table;
use crate::setup;
use crate::workspace::run_checked;

/// Half of the leases' TTL, so that every lease is renewed after each restart.
const PAUSE_BETWEEN_RESTARTS: Duration = Duration::from_secs(15);

/// The label of each row, and its JSON pointer in a result.
const ROWS: [(&str, &str); 8] = [
    ("watches cancelled", "/cancelled"),
    ("events missed", "/missed"),
    ("events repeated", "/repeated"),
    ("leases lost", "/leases_lost"),
    ("new terms", "/new_terms"),
    ("longest write, ms", "/pause_ms"),
    ("server CPU, s", "/cpu_seconds"),
    ("peak MiB", "/peak_mib"),
];

pub fn run(run: &Run) -> Result<()> {
    let workspace = run.workspace;
    let needs = [setup::DEBIAN_12, setup::ETCD, setup::ETCD_SOURCE, setup::GO];
    setup::require(workspace, &needs)?;
    let servers = Servers::with_etcd(run)?;
    let program = servers.data_dir.join("fleet");
    let mut go = workspace.command("go");
    go.envs([("GO111MODULE", "off"), ("GOPATH", "/usr/share/gocode")]);
    go.args(["build", "-o"]).arg(&program);
    run_checked(go.arg("tests/bench/fleet.go"))?;

    let clients = if run.quick { 50 } else { 1_000 };
    let raftwerk = measure(&servers, System::Raftwerk, &program, clients)?;
    let etcd = measure(&servers, System::Etcd, &program, clients)?;
    let version = &servers.etcd().version;
    let mut table = Table::new("measurement", &["Raftwerk", &format!("etcd {version}")]);
    for (label, pointer) in ROWS {
        table.row(label, &[cell(&raftwerk, pointer)?, cell(&etcd, pointer)?]);
    }
    let result =
        json!({"clients": clients, "raftwerk": raftwerk, "etcd": etcd, "etcd_version": version});
    run.publish("## Rolling restart", &format!("\n\n{table}"), result)
}

fn measure(servers: &Servers, system: System, program: &Path, clients: u32) -> Result<Value> {
    let mut cluster = servers.start(system, 3)?;
    let mut fleet = Command::new(program)
        .args([cluster.endpoints(), clients.to_string()])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let output = fleet.stdout.take().context("stdout is not piped")?;
    let mut lines = BufReader::new(output).lines();
    let mut next_line = || anyhow::Ok(lines.next().context("the clients have failed")??);
    let mut restart_all = || {
        ensure!(next_line()? == "ready", "unexpected output of the clients");
        let cpu_before = children_cpu_micros()?;
        let mut peak_mib = 0.0_f64;
        for index in 0..cluster.addresses.len() {
            peak_mib = peak_mib.max(cluster.memory_mib(PEAK_RESIDENT)?);
            cluster.restart(index)?;
            sleep(PAUSE_BETWEEN_RESTARTS);
        }
        drop(fleet.stdin.take());
        let mut result: Value = serde_json::from_str(&next_line()?)?;
        let stopped_nodes_micros = children_cpu_micros()? - cpu_before;
        result["cpu_seconds"] = json!((stopped_nodes_micros + cluster.cpu_micros()?) / 1e6);
        result["peak_mib"] = json!(peak_mib.max(cluster.memory_mib(PEAK_RESIDENT)?));
        eprintln!("{system:?}: {result}");
        Ok(result)
    };
    let result = restart_all();
    fleet.kill()?;
    fleet.wait()?;
    result
}
