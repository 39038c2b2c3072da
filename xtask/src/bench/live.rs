//! `cargo xtask bench page`: how old the picture of Live is under load, and how idle the page's thread.

use std::fmt::Write as _;

use anyhow::Result;
use serde_json::json;

use super::{describe, last_line, list, machine, number};
use crate::chart::grouped;
use crate::workspace::Workspace;
use crate::{page, server};

pub fn run(workspace: &Workspace, quick: bool, as_json: bool) -> Result<()> {
    let machine = machine();
    let mut pace = workspace.cargo();
    pace.env("RAFTWERK_BIN", server::build(workspace)?);
    // It only drives the browser, so it need not be optimised.
    pace.args("run --quiet -p raftwerk-tests --bin pace --".split(' '));
    let rows = last_line(pace.arg(if quick { "5" } else { "30" }))?;
    let mut text = format!(
        "{}\n\n| load | writes/s | median age, ms | highest age, ms | thread idle, % |\n\
         |---|---:|---:|---:|---:|\n",
        describe(&machine)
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
    if !quick {
        let path = workspace.root.join("docs/measurements.md");
        page::fill_section(&path, "## Live under load", &text)?;
    }
    if as_json {
        println!("{}", json!({"machine": machine, "rows": rows}));
    } else {
        println!("{text}");
    }
    Ok(())
}
