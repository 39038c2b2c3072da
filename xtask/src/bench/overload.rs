//! `cargo xtask bench overload`: measures how abusive clients affect a well-behaved one, in etcd
//! and in Raftwerk.
//!
//! Each row uses a new cluster of each system. The clients are in `tests/bench/clients`.

use anyhow::Result;
use serde_json::{Value, json};

use super::clients::{Clients, run_load_generator};
use super::cluster::{PEAK_RESIDENT, Servers, System};
use super::{Run, number};
use crate::chart::grouped;
use crate::report::Table;

/// All abusive workloads at once.
pub const ALL: &str = "lists,slow,vanished,bursts,deletions,watchers,passwords";

/// The label of each row, and its abusive workloads.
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

/// The heading of each column, and its JSON pointer in a result. `alone` is the well-behaved
/// client's baseline, and `beside` is its result while the abusive workloads run.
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
    let clients = Clients::build(run)?;
    let servers = Servers::with_etcd(run)?;
    let etcd = &servers.etcd().version;
    let seconds = if run.quick { 2 } else { 8 };
    let mut table = Table::new("abusive workload", &COLUMNS.map(|(heading, _)| heading));
    let mut rows = Vec::new();
    for (name, workloads) in ROWS {
        let measure = |system| measure(&servers, &clients, system, workloads, seconds);
        let raftwerk_result = measure(System::Raftwerk)?;
        let etcd_result = measure(System::Etcd)?;
        let cells = COLUMNS.map(|(_, pointer)| {
            Ok([
                cell(&raftwerk_result, pointer)?,
                cell(&etcd_result, pointer)?,
            ]
            .join(" / "))
        });
        table.row(name, &Result::<Vec<_>>::from_iter(cells)?);
        // The field `rude` names the abusive workload. Users' scripts may rely on that name.
        let row = json!({"rude": name, "raftwerk": raftwerk_result, "etcd": etcd_result});
        eprintln!("{row}");
        rows.push(row);
    }
    let result = json!({"etcd": etcd, "rows": rows});
    let text = format!(" Each cell lists Raftwerk and etcd {etcd}.\n\n{table}");
    run.publish("## Overload", &text, result)
}

/// Runs the workloads on a new cluster. Adds the number of elections and the peak memory to the
/// clients' report.
fn measure(
    servers: &Servers,
    clients: &Clients,
    system: System,
    workloads: &str,
    seconds: u32,
) -> Result<Value> {
    let cluster = servers.start(system, 3)?;
    let apis = match system {
        System::Raftwerk | System::Baseline => "grpc,gateway,http",
        System::Etcd => "grpc,gateway",
    };
    let leader_changes = || {
        let counts = cluster.metric("etcd_server_leader_changes_seen_total")?;
        anyhow::Ok(counts.into_iter().fold(0.0, f64::max) as u64)
    };
    let before = leader_changes()?;
    let mut result = run_load_generator(clients.command(
        &cluster.endpoints(),
        &format!("overload {workloads} {apis} {seconds}"),
    ))?;
    result["elections"] = (leader_changes()? - before).into();
    result["peak_mib"] = (cluster.memory_mib(PEAK_RESIDENT)? as u64).into();
    Ok(result)
}

/// Formats the number at a JSON pointer as a table cell.
pub fn cell(result: &Value, pointer: &str) -> Result<String> {
    let value = result.pointer(pointer).unwrap_or(&Value::Null);
    Ok(match number(value)? {
        small if value.is_f64() && small < 10.0 => format!("{small:.1}"),
        other => grouped(other.round() as u64),
    })
}
