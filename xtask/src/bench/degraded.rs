//! `cargo xtask bench degraded`: measures the availability of etcd and Raftwerk while disks, links
//! or processes are slow. `tests/bench/degraded.py` runs each scenario.

use std::fs;
use std::thread;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::cluster::Servers;
use super::overload::cell;
use super::{Run, run_for_json};
use crate::report::Table;
use crate::setup;

/// The name of each scenario in `degraded.py`, and its label.
const SCENARIOS: [(&str, &str); 13] = [
    ("kill", "leader killed"),
    ("disk-0.6", "fsyncs of 0.6 s"),
    ("disk-1.2", "fsyncs of 1.2 s"),
    ("disk-3", "fsyncs of 3 s"),
    ("disk-0.7-kill", "fsyncs of 0.7 s, leader killed"),
    ("disk-3-leader", "fsyncs of 3 s on the leader"),
    ("disk-3-two", "fsyncs of 3 s on the leader and a follower"),
    ("rtt-0.7-kill", "round trips of 0.7 s, leader killed"),
    (
        "rtt-0.55-outage",
        "round trips of 0.55 s after a 2 s outage",
    ),
    ("loss-20", "20% packet loss"),
    ("narrow", "1 Mbit/s, with 10 writes of 100 kB"),
    ("leader-mute", "the leader's packets are dropped"),
    ("throttled", "each node runs for 0.2 s per second"),
];

/// The heading of each column, and its JSON pointer in a result.
const COLUMNS: [(&str, &str); 4] = [
    ("writes", "/writes"),
    ("reads", "/reads"),
    ("longest gap, s", "/gap_seconds"),
    ("new terms", "/new_terms"),
];

pub fn run(run: &Run) -> Result<()> {
    let workspace = run.workspace;
    let needs = [
        setup::LINUX,
        setup::PYTHON3,
        setup::IPROUTE,
        setup::STRACE,
        setup::ETCD,
    ];
    setup::require(workspace, &needs)?;
    let servers = Servers::with_etcd(run)?;
    let etcd = &servers.etcd().version;
    let systems = [
        ("raftwerk", servers.raftwerk.clone()),
        ("etcd", servers.etcd().path.clone()),
    ];
    let headings = COLUMNS.map(|(heading, _)| heading);
    let mut table = Table::new("scenario", &[&headings[..], &["lease"]].concat());
    let mut rows = Vec::new();
    let count = if run.quick { 2 } else { SCENARIOS.len() };
    for (scenario, label) in &SCENARIOS[..count] {
        // Both clusters mostly wait, so they can share the host.
        let results = thread::scope(|scope| {
            let measuring = systems.each_ref().map(|(system, binary)| {
                let directory = servers.data_dir.join(format!("{system}-{scenario}"));
                let mut command = workspace.command("python3");
                command.args(["-B", "tests/bench/degraded.py", system]);
                command.arg(binary).arg(&directory).arg(scenario);
                scope.spawn(move || {
                    let result = run_for_json(&mut command)?;
                    fs::remove_dir_all(directory)?;
                    anyhow::Ok(result)
                })
            });
            measuring.map(|thread| thread.join().ok().context("a measurement panicked")?)
        });
        let [raftwerk_result, etcd_result] = results;
        let results = [raftwerk_result?, etcd_result?];
        table.row(label, &cells(&results)?);
        let [raftwerk_result, etcd_result] = results;
        let row = json!({"scenario": scenario, "raftwerk": raftwerk_result, "etcd": etcd_result});
        eprintln!("{row}");
        rows.push(row);
    }
    let text = format!(" Each cell lists Raftwerk and etcd {etcd}.\n\n{table}");
    let result = json!({"etcd": etcd, "rows": rows});
    run.publish("## Slow disks, links and nodes", &text, result)
}

fn cells([raftwerk, etcd]: &[Value; 2]) -> Result<Vec<String>> {
    let mut cells = Vec::new();
    for (_, pointer) in COLUMNS {
        cells.push([cell(raftwerk, pointer)?, cell(etcd, pointer)?].join(" / "));
    }
    let lease = |result: &Value| {
        if result["lease_lost"] == true {
            "lost"
        } else {
            "kept"
        }
    };
    cells.push([lease(raftwerk), lease(etcd)].join(" / "));
    Ok(cells)
}
