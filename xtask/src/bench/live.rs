//! `cargo xtask bench page`: how old the picture of Live is under load, and how idle the page's thread.

use std::fmt::Write as _;

use anyhow::Result;
use serde_json::json;

use super::{Run, last_line, list, number};
use crate::chart::grouped;

pub fn run(run: &Run) -> Result<()> {
    let mut pace = run.workspace.cargo();
    pace.env("RAFTWERK_BIN", run.raftwerk()?);
    // It only drives the browser, so it need not be optimised.
    pace.args("run --quiet -p raftwerk-tests --bin pace --".split(' '));
    let rows = last_line(pace.arg(if run.quick { "5" } else { "30" }))?;
    let mut text = String::from(
        "\n\n| load | writes/s | median lag, ms | max lag, ms | thread idle, % |\n\
         |---|---:|---:|---:|---:|\n",
    );
    let columns = [
        "writes_per_second",
        "median_age_ms",
        "highest_age_ms",
        "idle_percent",
    ];
    for row in list(&rows)? {
        write!(text, "| {} |", row["load"].as_str().unwrap_or_default())?;
        for column in columns {
            write!(text, " {} |", grouped(number(&row[column])?.round() as u64))?;
        }
        text.push('\n');
    }
    run.publish("## Console responsiveness", &text, json!({"rows": rows}))
}
