//! `cargo xtask bench instructions`: counts instructions and system calls per request with Callgrind.
//!
//! Unlike CPU time, these counts hardly depend on the host's speed. Callgrind also works in virtual
//! machines, which often lack the hardware counters that `perf stat` needs.

use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use raftwerk_launcher::Cluster as Nodes;
use serde_json::json;

use super::clients::run_load_generator;
use super::cluster::{Servers, System, address, request};
use super::spread::spread;
use super::{Run, number};
use crate::report::Table;
use crate::setup;

/// Requests per second. One client sends them, so no two share a batch.
const RATE: u32 = 50;

/// The length of a round. Replicas are compared at this interval, so a round and the idle time
/// after it contain one comparison each.
const SECONDS: u32 = 10;

const LOADS: [(&str, &str); 2] = [("put", "--reads=0"), ("linearizable read", "--reads=100")];

/// Instructions in user space, and system calls.
type Counts = [f64; 2];

pub fn run(run: &Run) -> Result<()> {
    setup::require(run.workspace, &[setup::VALGRIND])?;
    let servers = Servers::new(run)?;
    let rounds = if run.quick { 1 } else { 3 };
    if run.baseline.is_some() {
        // The benchmarks page describes a single commit, so this table is only printed.
        let (table, _) = measure(&servers, System::Baseline, rounds)?;
        eprintln!("Baseline:\n\n{table}");
    }
    let (table, results) = measure(&servers, System::Raftwerk, rounds)?;
    let text = format!(" Medians of {rounds} rounds.\n\n{table}");
    run.publish("## Instructions", &text, json!({ "results": results }))
}

fn measure(servers: &Servers, system: System, rounds: u32) -> Result<(Table, serde_json::Value)> {
    let nodes = start(servers, system)?;
    let mut table = Table::new("request", &["instructions", "system calls"]);
    let mut results = json!({});
    let is_leader = |id: &u64| {
        let metrics = request(&address(&nodes, *id), "GET /metrics", "").unwrap_or_default();
        let mut lines = metrics.lines();
        lines.any(|line| line.starts_with("etcd_server_is_leader") && line.ends_with(" 1"))
    };
    let leader = nodes.ids().into_iter().find(is_leader);
    let leader = leader.context("there is no leader")?;
    for (role, id) in [("leader", leader), ("follower", leader % 3 + 1)] {
        for (name, flag) in LOADS {
            let send = |requests: u32| {
                let mut bench = Command::new(&servers.raftwerk);
                let args = format!(
                    "bench --json --api=etcd --clients=1 --keys=50 --seconds=600 {flag} \
                     --rate={RATE} --requests={requests} --endpoint={}",
                    address(&nodes, id)
                );
                bench.args(args.split(' '));
                let report = run_load_generator(bench)?;
                ensure!(report["errors"] == 0, "requests failed: {report}");
                number(&report["answered"])
            };
            // Callgrind translates code when it first runs.
            send(RATE)?;
            let counts = (0..rounds).map(|_| per_request(&nodes, || send(SECONDS * RATE)));
            let counts = counts.collect::<Result<Vec<_>>>()?;
            let column = |index: usize| Vec::from_iter(counts.iter().map(|round| round[index]));
            let name = format!("{name} at the {role}");
            table.row(&name, &[spread(&column(0)), spread(&column(1))]);
            results[name] = json!({"instructions": column(0), "system_calls": column(1)});
        }
    }
    ensure!(is_leader(&leader), "the leader changed during the run");
    Ok((table, results))
}

/// Starts three nodes under Callgrind, and waits until they accept writes.
fn start(servers: &Servers, system: System) -> Result<Nodes> {
    let mut nodes = servers.stopped(system, 3);
    // Nodes run many times slower, and pause while their counts are written. Requests replace
    // heartbeats, so frequent ones would make the idle counts too high.
    nodes.flags = ["--heartbeat-ms=2000", "--election-ms-min=5000"]
        .map(str::to_owned)
        .to_vec();
    for id in nodes.ids() {
        let out = format!("--callgrind-out-file={}.out", nodes.data(id).display());
        let callgrind = [
            "env",
            // Callgrind counts each byte of a `rep stosb` or `rep movsb` as an instruction. This
            // keeps a glibc build from using them. musl always does, for eight bytes at a time.
            "GLIBC_TUNABLES=glibc.cpu.x86_rep_stosb_threshold=0x7fffffff:\
             glibc.cpu.x86_rep_movsb_threshold=0x7fffffff",
            "valgrind",
            "--tool=callgrind",
            "--collect-systime=yes",
            "--compress-strings=no",
            "--compress-pos=no",
            &out,
        ];
        nodes.wrapper = callgrind.map(str::to_owned).to_vec();
        nodes.start_node(id);
    }
    let started = Instant::now();
    while let Err(error) = request(&address(&nodes, 1), "PUT /v1/kv/probe", "") {
        for id in nodes.ids() {
            nodes.process(id).ensure_running()?;
        }
        ensure!(started.elapsed() < Duration::from_mins(2), "{error}");
        sleep(Duration::from_millis(100));
    }
    Ok(nodes)
}

/// The counts for each request that `send` completes, without those of an idle cluster.
fn per_request(nodes: &Nodes, send: impl Fn() -> Result<f64>) -> Result<Counts> {
    take_counts(nodes)?;
    let started = Instant::now();
    let requests = send()?;
    let duration = started.elapsed();
    let busy = take_counts(nodes)?;
    sleep(duration);
    let idle = take_counts(nodes)?;
    Ok([0, 1].map(|index| (busy[index] - idle[index]) / requests))
}

/// The counts of all nodes since the previous call.
fn take_counts(nodes: &Nodes) -> Result<Counts> {
    let mut total = [0.0; 2];
    for id in nodes.ids() {
        let pid = format!("--pid={}", nodes.pid(id));
        let output = Command::new("vgdb")
            .args([&pid, "--max-invoke-ms=0", "dump"])
            .output()?;
        ensure!(output.status.success(), "vgdb failed: {output:?}");
        let dumps = (1..).map(|part| nodes.data(id).with_extension(format!("out.{part}")));
        let newest = dumps.take_while(|path| path.exists()).last();
        let dump = fs::read_to_string(newest.context("Callgrind wrote no counts")?)?;
        let counts = parse_counts(&dump).context("cannot parse Callgrind's output")?;
        total = [total[0] + counts[0], total[1] + counts[1]];
    }
    Ok(total)
}

/// Sums the counts in a dump. Valgrind turns clock reads into system calls, so those are left out.
fn parse_counts(dump: &str) -> Option<Counts> {
    let (_, body) = dump.split_once("events: Ir sysCount")?;
    let [mut instructions, mut system_calls] = [0.0; 2];
    let mut is_clock = false;
    let mut lines = body.lines();
    while let Some(line) = lines.next() {
        if let Some(function) = line.strip_prefix("fn=") {
            is_clock = function.contains("clock_gettime");
        } else if line.starts_with("calls=") {
            // The next line repeats the callee's counts.
            lines.next();
        } else if line.starts_with(|first: char| first.is_ascii_digit()) {
            // The counts follow a line number, and trailing zeros are omitted.
            let count = |column| {
                line.split(' ')
                    .nth(column)
                    .unwrap_or("0")
                    .parse::<f64>()
                    .ok()
            };
            instructions += count(1)?;
            system_calls += if is_clock { 0.0 } else { count(2)? };
        }
    }
    Some([instructions, system_calls])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_omit_callees_and_clock_reads() {
        let dump = "events: Ir sysCount sysTime\nfn=main\n0 7\ncfn=write\ncalls=2 0\n0 20 2\n\
                    fn=write\n0 20 2\nfn=clock_gettime\n0 300 9\ntotals: 327 11\n";
        assert_eq!(parse_counts(dump), Some([327.0, 2.0]));
        assert_eq!(parse_counts(&dump.replace("sysCount", "Dr")), None);
    }
}
