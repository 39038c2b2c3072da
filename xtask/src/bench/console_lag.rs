//! `cargo xtask bench console-lag`: measures the console's display lag and main thread idle time
//! under load.

use anyhow::Result;
use serde_json::json;

use super::{Run, list, number, run_for_json};
use crate::chart::grouped;
use crate::report::Table;

pub fn run(run: &Run) -> Result<()> {
    let mut browser_driver = run.workspace.cargo();
    browser_driver.env("RAFTWERK_BIN", run.raftwerk()?);
    // This binary only drives the browser, so a debug build is enough.
    browser_driver.args("run --quiet -p raftwerk-tests --bin pace --".split(' '));
    let seconds_per_load = if run.quick { "5" } else { "30" };
    let rows = run_for_json(browser_driver.arg(seconds_per_load))?;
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
