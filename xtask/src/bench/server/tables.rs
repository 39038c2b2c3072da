//! The results of the server as Markdown: first as ratios to another system, then as they were measured.

use std::fmt::Write;
use std::iter::zip;

use anyhow::Result;

use super::{LOADS, Load, Results, SECURE_LOADS, System};
use crate::chart::grouped;

/// The heading of each column, and its field.
const COLUMNS: [(&str, &str); 6] = [
    ("requests/s", "per_second"),
    ("p99 ms", "p99_ms"),
    ("server CPU, µs", "server_us"),
    ("p50 ms", "p50_ms"),
    ("client CPU, µs", "driver_us"),
    ("syncs", "syncs"),
];

/// The first columns are also given as ratios.
const RATIOS: usize = 3;

pub fn write(results: &Results, other: System) -> Result<String> {
    let name = format!("{other:?}").to_lowercase();
    let loads = LOADS
        .map(|(load, _)| load)
        .into_iter()
        .chain(SECURE_LOADS.map(|(load, _)| load));
    let ratio = |load: &str, field: &str| {
        let [ours, theirs] = rounds(results, other, load, field);
        let ratios = zip(ours, theirs).map(|(ours, theirs)| ours / theirs);
        rounded(median(ratios.collect()))
    };
    let both = |load: &str, field: &str| {
        let medians = rounds(results, other, load, field).map(median);
        medians.map(rounded).join(" / ")
    };
    let mut out = format!("| ratio to {name} | rate | p99 | server CPU |\n|---|---:|---:|---:|\n");
    for load in loads.clone() {
        let cells = COLUMNS[..RATIOS]
            .iter()
            .map(|(_, field)| ratio(load, field));
        writeln!(out, "| {load} | {} |", Vec::from_iter(cells).join(" | "))?;
    }
    let headings = COLUMNS.map(|(heading, _)| heading).join(" | ");
    let rule = "|---:".repeat(COLUMNS.len());
    writeln!(out, "\n| Raftwerk / {name} | {headings} |\n|---{rule}|")?;
    for load in loads.clone() {
        let cells = COLUMNS.map(|(_, field)| both(load, field));
        writeln!(out, "| {load} | {} |", cells.join(" | "))?;
    }
    let keys = rounded(median(values(results, "Raftwerk filled", "answered")));
    let memory = format!("resident memory of a node with {keys} keys, MiB");
    writeln!(
        out,
        "\n| measurement | Raftwerk / {name} | ratio to {name} |\n|---|---:|---:|"
    )?;
    for (what, load, field) in [
        (
            "Kubernetes: p99 from an update to its event, ms",
            "Kubernetes: 64 updaters",
            "event_p99_ms",
        ),
        (
            "write pause after killing the leader, ms",
            "killed",
            "longest_gap_ms",
        ),
        (&memory, "filled", "resident"),
        (
            "resident memory excluding mapped files, MiB",
            "filled",
            "without_files",
        ),
    ] {
        writeln!(
            out,
            "| {what} | {} | {} |",
            both(load, field),
            ratio(load, field)
        )?;
    }
    Ok(out)
}

/// A field in each round, of Raftwerk and of the other system.
fn rounds(results: &Results, other: System, load: &str, field: &str) -> [Vec<f64>; 2] {
    let theirs = match LOADS.iter().find(|(name, _)| *name == load) {
        Some((_, Load::Http(_, grpc))) if other == System::Etcd => grpc,
        _ => load,
    };
    [format!("Raftwerk {load}"), format!("{other:?} {theirs}")]
        .map(|name| values(results, &name, field))
}

fn values(results: &Results, name: &str, field: &str) -> Vec<f64> {
    let rounds = results[name].iter();
    rounds.filter_map(|round| round[field].as_f64()).collect()
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn rounded(value: f64) -> String {
    if value < 10.0 {
        format!("{value:.2}")
    } else {
        grouped(value.round() as u64)
    }
}
