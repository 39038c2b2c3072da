//! `cargo xtask bench ranges`: measures the cost of additional ranges and nodes.

use super::{bench, measure};
use crate::bench::cluster::{Cluster, RESIDENT, Servers, System, request};
use crate::bench::{Run, number};
use crate::report::Table;
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::thread::sleep;
use std::time::{Duration, Instant};

const COLUMNS: [&str; 7] = [
    "nodes",
    "ranges",
    "writes/s",
    "syncs/1,000",
    "idle CPU ms/s",
    "idle MiB",
    "failover, ms",
];

pub fn run(run: &Run) -> Result<()> {
    let servers = Servers::new(run)?;
    let mut table = Table::new(COLUMNS[0], &COLUMNS[1..]);
    let mut rows = Vec::new();
    let range_counts: &[u64] = if run.quick { &[64] } else { &[0, 1, 4, 16, 64] };
    for nodes in [3, 5] {
        for ranges in range_counts {
            let row = row(&servers, nodes, *ranges)?;
            // The first value is the number of nodes, which is the row's label.
            table.row(nodes, &row.map(|cell| format!("{cell:.0}"))[1..]);
            rows.push(row);
        }
    }
    run.publish(
        "## Sharding",
        &format!("\n\n{table}"),
        json!({"columns": COLUMNS, "rows": rows}),
    )
}

/// Measures idle cost, throughput and failover time for one cluster size. Returns the values for
/// [`COLUMNS`].
fn row(servers: &Servers, nodes: usize, ranges: u64) -> Result<[f64; 7]> {
    let mut cluster = servers.start(System::Raftwerk, nodes)?;
    // The load generator's keys are `bench/` and a 32-bit number. Split them into equal ranges.
    let bound = |index: u64| format!("bench/{:010}", (index << 32) / ranges);
    for index in 0..ranges {
        let add = json!({"do": "add", "name": format!("r{index}"), "from": bound(index), "to": bound(index + 1)});
        request(&cluster.addresses[0], "POST /v1/ranges", &add.to_string())?;
    }
    // Wait until the ranges' leaders are rebalanced. That starts once the cluster has been stable
    // for ten seconds.
    sleep(Duration::from_secs(if ranges == 0 { 0 } else { 14 }));
    let cpu_before = cluster.cpu_micros()?;
    sleep(Duration::from_secs(3));
    // Convert microseconds in three seconds to milliseconds per second and node.
    let idle_cpu = (cluster.cpu_micros()? - cpu_before) / 3e3 / nodes as f64;
    let idle_memory = cluster.memory_mib(RESIDENT)?;
    let flags = "--seconds 4 --clients 256 --api http";
    let report = measure(&cluster, bench(servers, &cluster, flags))?;

    // Kill the node that leads the most groups, and wait until each group has a new leader.
    let first_node = 0;
    let leader_ids = leaders(&cluster, first_node)?;
    let groups_led = |node: &u64| leader_ids.iter().filter(|leader| *leader == node).count();
    let victim = leader_ids
        .iter()
        .copied()
        .max_by_key(groups_led)
        .unwrap_or(1);
    cluster.kill(victim as usize - 1)?;
    let killed_at = Instant::now();
    // Node IDs start at 1 and indexes at 0, so this is the index of the node after the victim.
    let survivor_index = victim as usize % nodes;
    let no_leader = 0;
    while leaders(&cluster, survivor_index)?
        .iter()
        .any(|leader| [no_leader, victim].contains(leader))
    {
        ensure!(
            killed_at.elapsed().as_secs() < 30,
            "a range has no leader after 30 s"
        );
        sleep(Duration::from_millis(10));
    }
    let writes = number(&report["per_second"])?;
    // `measure` reports fsyncs per request.
    let syncs_per_thousand_writes = 1e3 * number(&report["syncs"])?;
    Ok([
        nodes as f64,
        ranges as f64,
        writes,
        syncs_per_thousand_writes,
        idle_cpu,
        idle_memory,
        killed_at.elapsed().as_secs_f64() * 1e3,
    ])
}

/// The leader's node ID for `main` and for each range, or 0 if there is none, as reported by the
/// node at `index`.
fn leaders(cluster: &Cluster, index: usize) -> Result<Vec<u64>> {
    let view: Value =
        serde_json::from_str(&request(&cluster.addresses[index], "GET /v1/ranges", "")?)?;
    // A range's report names the replica that leads it. Look up the node of that replica.
    let leader = |range: &Value| {
        let report = view["reports"]
            .as_array()?
            .iter()
            .find(|report| report["group"] == range["group"])?;
        range["replicas"]
            .as_array()?
            .iter()
            .find(|replica| replica["id"] == report["replica"])?["node"]
            .as_u64()
    };
    let ranges = view["map"]["ranges"]
        .as_array()
        .into_iter()
        .flatten()
        .map(leader);
    let main_leader = view["leader"].as_u64();
    Ok([main_leader]
        .into_iter()
        .chain(ranges)
        .map(Option::unwrap_or_default)
        .collect())
}
