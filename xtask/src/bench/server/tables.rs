//! Formats the server benchmark as Markdown: ratios to another system, then absolute values.

use super::{FILLED, LEADER_KILLED, LOADS, LOGIN, Load, Results, SECURE_LOADS, System};
use crate::bench::spread::{median, ratio_spread, rounded};
use crate::report::Table;

/// The heading of each column, and its JSON field.
const COLUMNS: [(&str, &str); 6] = [
    ("requests/s", "per_second"),
    ("p99 ms", "p99_ms"),
    ("server CPU, µs", "server_us"),
    ("p50 ms", "p50_ms"),
    ("client CPU, µs", "driver_us"),
    ("syncs", "syncs"),
];

/// Renders three tables that compare Raftwerk with `other`: ratios, medians, and the remaining
/// measurements.
pub fn write(results: &Results, other: System) -> String {
    let name = format!("{other:?}").to_lowercase();
    let loads = LOADS
        .map(|(load, _)| load)
        .into_iter()
        .chain(SECURE_LOADS.map(|(load, _)| load));
    let ratio = |load: &str, field: &str| {
        let [ours, theirs] = values_of_both(results, other, load, field);
        ratio_spread(&ours, &theirs)
    };
    let both_medians =
        |load: &str, field: &str| medians_cell(values_of_both(results, other, load, field));
    let ratio_heading = format!("ratio to {name}");
    let both_heading = format!("Raftwerk / {name}");
    let mut ratios = Table::new(&ratio_heading, &["rate", "p99", "server CPU"]);
    let mut medians = Table::new(&both_heading, &COLUMNS.map(|(heading, _)| heading));
    for load in loads {
        let fields = ["per_second", "p99_ms", "server_us"];
        ratios.row(load, &fields.map(|field| ratio(load, field)));
        medians.row(load, &COLUMNS.map(|(_, field)| both_medians(load, field)));
    }
    // Filling writes one key per completed (`answered`) request.
    let filled = format!("Raftwerk {FILLED}");
    let keys = rounded(median(&values(results, &filled, "answered")));
    let memory = format!("resident memory of a node with {keys} keys, MiB");
    let mut others = Table::new("measurement", &[both_heading, ratio_heading]);
    // Each row has a label, the workload that measured it, and the JSON field.
    for (label, load, field) in [
        (
            "Kubernetes: p99 from an update to its event, ms",
            "Kubernetes: 64 updaters",
            "event_p99_ms",
        ),
        (
            "write pause after killing the leader, ms",
            LEADER_KILLED,
            "longest_gap_ms",
        ),
        ("login on a busy core, ms", LOGIN, "login_ms"),
        (&memory, FILLED, "resident"),
        (
            "resident memory excluding mapped files, MiB",
            FILLED,
            "without_files",
        ),
    ] {
        others.row(label, &[both_medians(load, field), ratio(load, field)]);
    }
    format!("{ratios}\n{medians}\n{others}")
}

/// The value of `field` in each round, for Raftwerk and for the other system.
fn values_of_both(results: &Results, other: System, load: &str, field: &str) -> [Vec<f64>; 2] {
    // etcd does not serve our HTTP API, so that workload is compared with its gRPC counterpart.
    let other_load = match LOADS.iter().find(|(name, _)| *name == load) {
        Some((_, Load::Http(_, grpc))) if other == System::Etcd => grpc,
        _ => load,
    };
    [
        format!("Raftwerk {load}"),
        format!("{other:?} {other_load}"),
    ]
    .map(|name| values(results, &name, field))
}

/// The value of `field` in each round of the results called `name`.
fn values(results: &Results, name: &str, field: &str) -> Vec<f64> {
    let rounds = results[name].iter();
    rounds.filter_map(|round| round[field].as_f64()).collect()
}

/// Formats the medians of two systems as `OURS / THEIRS`.
fn medians_cell(both: [Vec<f64>; 2]) -> String {
    both.map(|values| rounded(median(&values))).join(" / ")
}
