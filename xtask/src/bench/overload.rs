//! `cargo xtask bench rude`: what rude clients do to a polite one, in etcd and in Raftwerk.
//!
//! Each row has a new cluster of each system. The clients are in `bench/clients/src/rude.rs`.

use anyhow::Result;
use serde_json::{Value, json};

use super::clients::{Clients, drive};
use super::cluster::{Servers, System};
use super::{Run, number};
use crate::chart::grouped;
use crate::page::Table;

/// The habits of all rude clients.
pub const ALL: &str = "lists,slow,vanished,bursts,deletions,watchers,passwords";

/// The name of each row, and the habits of its rude clients.
const ROWS: [(&str, &str); 9] = [
    ("none (all cores busy)", "cores"),
    ("huge lists", "lists"),
    ("slow readers", "slow"),
    ("vanished readers", "vanished"),
    ("bursts of large values", "bursts"),
    ("mass deletions", "deletions"),
    ("watchers of large values", "watchers"),
    ("wrong passwords", "passwords"),
    ("all at once", ALL),
];

/// The heading of each column, and its place in a result.
const COLUMNS: [(&str, &str); 7] = [
    ("baseline p99, ms", "/alone/p99_ms"),
    ("p50, ms", "/beside/p50_ms"),
    ("p99, ms", "/beside/p99_ms"),
    ("max, ms", "/beside/max_ms"),
    ("errors", "/beside/errors"),
    ("elections", "/elections"),
    ("peak MiB", "/peak_mib"),
];

pub fn run(run: &Run) -> Result<()> {
    let (clients, servers) = (Clients::build(run)?, Servers::new(run)?);
    let (etcd, seconds) = (servers.etcd_version()?, if run.quick { 2 } else { 8 });
    let mut table = Table::new("abusive workload", &COLUMNS.map(|(heading, _)| heading));
    let mut rows = Vec::new();
    for (name, habits) in ROWS {
        let measure = |system| measure(&servers, &clients, system, habits, seconds);
        let (ours, theirs) = (measure(System::Raftwerk)?, measure(System::Etcd)?);
        let cells = COLUMNS.map(|(_, at)| Ok([cell(&ours, at)?, cell(&theirs, at)?].join(" / ")));
        table.row(name, &Result::<Vec<_>>::from_iter(cells)?);
        let row = json!({"rude": name, "raftwerk": ours, "etcd": theirs});
        eprintln!("{row}");
        rows.push(row);
    }
    let result = json!({"etcd": etcd, "rows": rows});
    let text = format!(" Each cell lists Raftwerk and etcd {etcd}.\n\n{table}");
    run.publish("## Overload", &text, result)
}

fn measure(
    servers: &Servers,
    clients: &Clients,
    system: System,
    habits: &str,
    seconds: u32,
) -> Result<Value> {
    let cluster = servers.start(system, 3)?;
    let apis = match system {
        System::Raftwerk | System::Baseline => "grpc,gateway,http",
        System::Etcd => "grpc,gateway",
    };
    let leaders = || {
        let seen = cluster.metric("etcd_server_leader_changes_seen_total")?;
        anyhow::Ok(seen.into_iter().fold(0.0, f64::max) as u64)
    };
    let before = leaders()?;
    let mut result = drive(clients.command(
        &cluster.endpoints(),
        &format!("rude {habits} {apis} {seconds}"),
    ))?;
    result["elections"] = (leaders()? - before).into();
    result["peak_mib"] = (cluster.memory("VmHWM:")? as u64).into();
    Ok(result)
}

pub fn cell(result: &Value, place: &str) -> Result<String> {
    let value = result.pointer(place).unwrap_or(&Value::Null);
    Ok(match number(value)? {
        small if value.is_f64() && small < 10.0 => format!("{small:.1}"),
        other => grouped(other.round() as u64),
    })
}
