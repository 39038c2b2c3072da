//! `cargo xtask bench ranges`: measures the cost of additional ranges on three nodes.
//!
//! Only one cluster runs at a time. An idle cluster with many ranges would take CPU time from the
//! baseline, and so improve its own ratio.

use std::iter::zip;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};

use super::{bench, measure};
use crate::bench::cluster::{Cluster, RESIDENT, Servers, System, request, request_with_timeout};
use crate::bench::spread::{median, ratio_spread, rounded, spread};
use crate::bench::{Run, numbers};
use crate::report::Table;

const NODES: usize = 3;

/// By default, leaders are rebalanced only once the cluster has been stable for ten seconds.
const FLAGS: [&str; 1] = ["--autopilot-stable-ms=500"];

/// How long the idle CPU time is measured.
const IDLE_TIME: Duration = Duration::from_secs(2);

/// During a failover, a client repeats a write after this long, as in `bench server`.
const WRITE_TIMEOUT: Duration = Duration::from_millis(100);

/// The columns of `rows` in the JSON output. Users' scripts may rely on their names and order.
const JSON_COLUMNS: [&str; 7] = [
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
    // The first configuration is the baseline.
    let (range_counts, rounds, seconds): (&[u64], _, _) = match run.quick {
        true => (&[0, 64], 1, 1),
        false => (&[0, 4, 16, 64], 5, 3),
    };
    let mut results = vec![Vec::new(); range_counts.len()];
    let mut order = Vec::from_iter(0..range_counts.len());
    for _ in 0..rounds {
        for &index in &order {
            let result = measure_cluster(&servers, range_counts[index], seconds)?;
            eprintln!("{result}");
            results[index].push(result);
        }
        order.reverse();
    }
    let headings = [
        "writes/s",
        "ratio to no ranges",
        "server CPU, µs",
        "syncs/1,000",
        "idle CPU ms/s",
        "idle MiB",
        "failover, ms",
    ];
    let mut table = Table::new("ranges", &headings);
    let mut rows = Vec::new();
    let baseline_rates = numbers(&results[0], "per_second")?;
    for (ranges, reports) in zip(range_counts, &results) {
        let median_of = |field| numbers(reports, field).map(|values| median(&values));
        let cells = [
            rounded(median_of("per_second")?),
            match ranges {
                0 => "1".to_owned(),
                _ => ratio_spread(&numbers(reports, "per_second")?, &baseline_rates),
            },
            rounded(median_of("server_us")?),
            rounded(1e3 * median_of("syncs")?),
            format!("{:.0}", median_of("idle_cpu_ms")?),
            rounded(median_of("idle_mib")?),
            spread(&numbers(reports, "failover_ms")?),
        ];
        table.row(ranges, &cells);
        rows.push([
            NODES as f64,
            *ranges as f64,
            median_of("per_second")?,
            1e3 * median_of("syncs")?,
            median_of("idle_cpu_ms")?,
            median_of("idle_mib")?,
            median_of("failover_ms")?,
        ]);
    }
    let text = format!(" Medians of {rounds} rounds.\n\n{table}");
    let result = json!({"columns": JSON_COLUMNS, "rows": rows, "results": results});
    run.publish("## Sharding", &text, result)
}

/// Measures idle cost, throughput and failover time on a new cluster.
fn measure_cluster(servers: &Servers, ranges: u64, seconds: u32) -> Result<Value> {
    let mut cluster = servers.start_with(System::Raftwerk, NODES, None, &FLAGS)?;
    // The load generator's keys are `bench/` and a 32-bit number. Split them into equal ranges.
    let bound = |index: u64| format!("bench/{:010}", (index << 32) / ranges);
    for index in 0..ranges {
        let add = json!({"do": "add", "name": format!("r{index}"), "from": bound(index), "to": bound(index + 1)});
        request(&cluster.addresses[0], "POST /v1/ranges", &add.to_string())?;
    }
    let idle_cpu = idle_cpu_once_balanced(&cluster)?;
    let idle_memory = cluster.memory_mib(RESIDENT)?;
    let flags = format!("--seconds {seconds} --clients 256 --api http");
    let mut result = measure(&cluster, bench(servers, &cluster.endpoints(), &flags))?;
    // One key in each range, and one in `main`.
    let keys = (0..ranges).map(bound).chain(["probe".to_owned()]);
    let failover = failover_time(&mut cluster, &Vec::from_iter(keys))?;
    result["ranges"] = ranges.into();
    result["idle_cpu_ms"] = idle_cpu.into();
    result["idle_mib"] = idle_memory.into();
    result["failover_ms"] = (failover.as_secs_f64() * 1e3).into();
    Ok(result)
}

/// Waits for a period of [`IDLE_TIME`] in which every group has a leader and none moves. Returns
/// the CPU time in that period, in milliseconds per second and node.
fn idle_cpu_once_balanced(cluster: &Cluster) -> Result<f64> {
    let started = Instant::now();
    while started.elapsed() < Duration::from_secs(60) {
        let leaders_before = leaders(cluster)?;
        if leaders_before.contains(&0) {
            sleep(Duration::from_millis(100));
            continue;
        }
        let cpu_before = cluster.cpu_micros()?;
        sleep(IDLE_TIME);
        let cpu_millis = (cluster.cpu_micros()? - cpu_before) / 1e3;
        if leaders(cluster)? == leaders_before {
            return Ok(cpu_millis / IDLE_TIME.as_secs_f64() / NODES as f64);
        }
    }
    bail!("the ranges have no stable leaders after 60 s")
}

/// Kills the leader of `main`, and returns the time until all `keys` have been written again.
///
/// Polling [`leaders`] would measure something else, because `main` learns of a range's new leader
/// only from a later report.
fn failover_time(cluster: &mut Cluster, keys: &[String]) -> Result<Duration> {
    let victim = cluster.leader()?;
    let survivor = cluster.addresses[(victim + 1) % NODES];
    let killed_at = Instant::now();
    cluster.kill(victim)?;
    let write = |key: &String| {
        let line = format!("PUT /v1/kv/{key}");
        while let Err(error) = request_with_timeout(&survivor, &line, "", WRITE_TIMEOUT) {
            ensure!(
                killed_at.elapsed().as_secs() < 30,
                "{key} cannot be written after 30 s: {error}"
            );
            sleep(Duration::from_millis(5));
        }
        Ok(())
    };
    thread::scope(|scope| {
        let writers = Vec::from_iter(keys.iter().map(|key| scope.spawn(move || write(key))));
        writers
            .into_iter()
            .try_for_each(|writer| writer.join().expect("a writer panicked"))
    })?;
    Ok(killed_at.elapsed())
}

/// The leader's node ID for `main` and for each range, or 0 if there is none, as reported by the
/// first node.
fn leaders(cluster: &Cluster) -> Result<Vec<u64>> {
    let view: Value = serde_json::from_str(&request(&cluster.addresses[0], "GET /v1/ranges", "")?)?;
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
