//! `cargo xtask bench page`: how old the picture of Live is under load, and how idle the page's thread.

use anyhow::Result;
use serde_json::json;

use super::{Run, last_line, list, number};
use crate::chart::grouped;
use crate::page::Table;

pub fn run(run: &Run) -> Result<()> {
    let mut pace = run.workspace.cargo();
    pace.env("RAFTWERK_BIN", run.raftwerk()?);
    // It only drives the browser, so it need not be optimised.
    pace.args("run --quiet -p raftwerk-tests --bin pace --".split(' '));
    let rows = last_line(pace.arg(if run.quick { "5" } else { "30" }))?;
    let columns = [
        ("writes/s", "writes_per_second"),
        ("median lag, ms", "median_age_ms"),
        ("max lag, ms", "highest_age_ms"),
        ("thread idle, %", "idle_percent"),
    ];
    let mut table = Table::new("load", &columns.map(|(heading, _)| heading));
    for row in list(&rows)? {
        let cells = columns.map(|(_, field)| Ok(grouped(number(&row[field])?.round() as u64)));
        let cells = Result::<Vec<_>>::from_iter(cells)?;
        table.row(row["load"].as_str().unwrap_or_default(), &cells);
    }
    let text = format!("\n\n{table}");
    run.publish("## Console responsiveness", &text, json!({"rows": rows}))
}
