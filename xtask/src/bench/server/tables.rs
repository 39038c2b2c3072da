//! The results of the server as Markdown: first as ratios to etcd, then load by load.

use std::fmt::Write;
use std::iter::zip;

use anyhow::Result;

use super::{LOADS, Results, WATCH_TURNS};
use crate::chart::grouped;

const WRITES: &[&str] = &["writes, 16", "writes, 64", "writes, 256"];
const HTTP: &[&str] = &["HTTP writes, 16", "HTTP writes, 64", "HTTP writes, 256"];

/// What is compared, with its loads and its field.
#[rustfmt::skip]
const RATIOS: [(&str, &[&str], &str); 10] = [
    ("writes a second; 16, 64, 256 clients", WRITES, "per_second"),
    ("their p99", WRITES, "p99_ms"),
    ("their server CPU", WRITES, "server_us"),
    ("HTTP writes a second", HTTP, "per_second"),
    ("their p99", HTTP, "p99_ms"),
    ("linearizable reads a second", &["reads, 64"], "per_second"),
    ("one client, p50", &["writes, 1"], "p50_ms"),
    ("resident memory", &["filled"], "resident"),
    ("without mapped files", &["filled"], "without_files"),
    ("gap after the leader is killed", &["killed"], "longest_gap_ms"),
];

pub fn write(results: &Results) -> Result<String> {
    let ours = |load: &str, field| values(results, &format!("Raftwerk {load}"), field);
    // etcd has no such HTTP API, so its gRPC stands in.
    let etcd = |load: &str, field| {
        values(
            results,
            &format!("Etcd {}", load.trim_start_matches("HTTP ")),
            field,
        )
    };
    let both = |load, field| {
        format!(
            "{} / {}",
            rounded(median(ours(load, field))),
            rounded(median(etcd(load, field)))
        )
    };
    let mut out = "| what | Raftwerk, with etcd = 1 |\n|---|---:|\n".to_owned();
    for (what, loads, field) in RATIOS {
        let ratios = loads
            .iter()
            .map(|load| median(ratios(ours(load, field), etcd(load, field))));
        let ratios = ratios.map(rounded).collect::<Vec<_>>().join(", ");
        writeln!(out, "| {what} | {ratios} |")?;
    }
    out += "\nRaftwerk / etcd; CPU and log syncs per request, of all nodes together:\n\n\
            | load, clients | a second | p50 ms | p99 ms | servers µs | driver µs | syncs |\n\
            |---|---:|---:|---:|---:|---:|---:|\n";
    for (load, _) in LOADS {
        let fields = [
            "per_second",
            "p50_ms",
            "p99_ms",
            "server_us",
            "driver_us",
            "syncs",
        ];
        writeln!(
            out,
            "| {load} | {} |",
            fields.map(|field| both(load, field)).join(" | ")
        )?;
    }
    let (share, error) = watched_share(results);
    write!(
        out,
        "\nMemory of a node with {} keys: {} MiB, without mapped files {}. Gap: {} ms. A watched \
         cluster does {share:.1} ± {error:.1} % of its writes (mean and standard error).",
        rounded(median(ours("filled", "answered"))),
        both("filled", "resident"),
        both("filled", "without_files"),
        both("killed", "longest_gap_ms"),
    )?;
    Ok(out)
}

/// The writes of a watched cluster in percent of those of the other: mean and standard error of the
/// rounds. The turns of one round have the same leaders, so they are not independent.
fn watched_share(results: &Results) -> (f64, f64) {
    let rates = |name| values(results, name, "per_second");
    let turns = ratios(rates("Raftwerk watched"), rates("Raftwerk unwatched"));
    let mean = |all: &[f64]| all.iter().sum::<f64>() / all.len() as f64;
    let rounds = Vec::from_iter(turns.chunks(WATCH_TURNS).map(|turns| 100.0 * mean(turns)));
    let share = mean(&rounds);
    let squares = Vec::from_iter(rounds.iter().map(|round| (round - share).powi(2)));
    (share, (mean(&squares) / (rounds.len() - 1) as f64).sqrt())
}

fn values(results: &Results, name: &str, field: &str) -> Vec<f64> {
    let rounds = results[name].iter();
    rounds.filter_map(|round| round[field].as_f64()).collect()
}

fn ratios(ours: Vec<f64>, theirs: Vec<f64>) -> Vec<f64> {
    zip(ours, theirs)
        .map(|(ours, theirs)| ours / theirs)
        .collect()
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
