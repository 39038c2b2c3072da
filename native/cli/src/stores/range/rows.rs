//! One row per range: an aligned table on a terminal, and labeled, tab-separated fields in a pipe.

use crate::base::output::table;
use raftwerk_wire::metrics::{RangeMetrics, format_size};
use raftwerk_wire::ranges::{KeyRange, MAIN, RangesView};
use std::io::{IsTerminal, stdout};

#[rustfmt::skip]
const HEADER: [&str; 9] = ["range", "interval", "nodes", "leader", "revision", "keys", "size", "writes/s", "reads/s"];

/// The columns that do not depend on statistics.
const BASIC_COLUMNS: usize = 6;

/// A cell is `None` if its value is unknown.
type Row = [Option<String>; HEADER.len()];

/// The rows of all ranges, and of `main` if it has statistics.
pub fn render(view: &RangesView, all_metrics: &[RangeMetrics]) -> String {
    let metrics_of = |name: &str| all_metrics.iter().find(|range| range.name == name);
    let ranges = view
        .map
        .ranges
        .iter()
        .map(|range| range_row(view, range, metrics_of(&range.name)));
    let rows = Vec::from_iter(ranges.chain(metrics_of(MAIN).map(main_row)));
    if rows.is_empty() || !stdout().is_terminal() {
        return rows.into_iter().map(labeled).collect();
    }
    let header = if all_metrics.is_empty() {
        &HEADER[..BASIC_COLUMNS]
    } else {
        &HEADER[..]
    };
    let filled = |row: Row| row.map(|cell| cell.unwrap_or("-".into())).to_vec();
    table(header, rows.into_iter().map(filled))
}

/// Formats a row for a pipe, as tab-separated fields such as `leader 2`. Scripts depend on this
/// format.
fn labeled(row: Row) -> String {
    let fields = HEADER.into_iter().zip(row).filter_map(|field| match field {
        ("range" | "interval", cell) => cell,
        ("nodes", Some(nodes)) if nodes == "all" => Some("all nodes".into()),
        ("leader", None) => Some("no leader".into()),
        (label, cell) => Some(format!("{label} {}", cell?)),
    });
    Vec::from_iter(fields).join("\t") + "\n"
}

fn range_row(view: &RangesView, range: &KeyRange, metrics: Option<&RangeMetrics>) -> Row {
    let nodes = range.replicas.iter().map(|replica| match replica.node {
        node if replica.arriving => format!("+{node}"),
        node if replica.leaving => format!("-{node}"),
        node => node.to_string(),
    });
    // The leader, revision and key count come from the leader's report, and are unknown without it.
    let state = view.report(range.group).and_then(|report| {
        let leader = range.node_of(report.replica)?;
        Some(
            [
                leader.to_string(),
                report.revision.to_string(),
                report.keys.to_string(),
            ]
            .map(Some),
        )
    });
    let [leader, revision, keys] = state.unwrap_or_default();
    let [size, writes, reads] = metrics.map_or_default(load_cells);
    let interval = format!("{}..{}", range.from.escape_debug(), range.to.escape_debug());
    let [name, interval, nodes] = [
        range.name.clone(),
        interval,
        Vec::from_iter(nodes).join(","),
    ]
    .map(Some);
    [
        name, interval, nodes, leader, revision, keys, size, writes, reads,
    ]
}

fn main_row(main: &RangeMetrics) -> Row {
    let [name, interval, nodes] = [MAIN, "all other keys", "all"].map(|text| Some(text.into()));
    // Node ID 0 means that no leader has reported recently.
    let leader = (main.leader != 0).then(|| main.leader.to_string());
    let keys = Some(main.keys.to_string());
    // The metrics do not include a revision.
    let revision = None;
    let [size, writes, reads] = load_cells(main);
    [
        name, interval, nodes, leader, revision, keys, size, writes, reads,
    ]
}

fn load_cells(metrics: &RangeMetrics) -> [Option<String>; 3] {
    [
        format_size(metrics.bytes),
        metrics.writes.to_string(),
        metrics.reads.to_string(),
    ]
    .map(Some)
}
