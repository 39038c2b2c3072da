//! `cargo xtask figures`: reproduces Figure 16 of the extended Raft paper in the simulator.
//!
//! Runs the lab's `figures` binary, plots the cumulative distribution of election times next to the
//! values in the paper's text, and updates tests/lab/FIGURES.md.

use std::fmt::Write as _;
use std::fs;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::bench::{list, number, run_for_json};
use crate::chart::{Axis, Chart, Panel, Point, Series, grouped};
use crate::report;
use crate::workspace::Workspace;

/// Results from the paper's text: minimum and maximum election timeout (ms), time without a leader
/// (ms), percentage of trials, and a label.
const PUBLISHED: [(u64, u64, f64, f64, &str); 4] = [
    (
        150,
        150,
        10_000.0,
        0.0,
        "150–150 ms: consistently longer than 10 s",
    ),
    (150, 155, 287.0, 50.0, "150–155 ms: median 287 ms"),
    (
        150,
        200,
        513.0,
        100.0,
        "150–200 ms: longest of 1,000 trials 513 ms",
    ),
    (
        12,
        24,
        152.0,
        100.0,
        "12–24 ms: longest 152 ms (mean 35 ms)",
    ),
];

/// Runs the trials, draws the charts and updates tests/lab/FIGURES.md.
pub fn run(workspace: &Workspace, args: &[String]) -> Result<()> {
    crate::reject_unknown(args, &["--json"])?;
    let result = run_experiment(workspace, &[], &["--json"])?;
    // A second run explains differences from the paper, by changing one assumption at a time. Some
    // of the changes are deliberate bugs, which only the `mutants` feature compiles in.
    let variants = run_experiment(
        workspace,
        &["--features", "mutants"],
        &["--reasons", "--json"],
    )?;
    let lab = workspace.root.join("tests/lab");
    fs::create_dir_all(lab.join("figures"))?;
    // Draw one chart for each set of election rules. `paper` and `quick` are the paper's rules,
    // with a slower and a faster network. `shipped` is Raftwerk's default.
    for (rules, title) in [
        (
            "paper",
            "Time without a leader, by the rules of the paper's figure 2",
        ),
        (
            "quick",
            "Time without a leader, by the same rules, broadcasts of 10 ms",
        ),
        (
            "shipped",
            "Time without a leader, with pre-vote, and no votes while led",
        ),
    ] {
        let name = format!("figures/leaderless-{rules}.svg");
        fs::write(lab.join(name), chart(&result, rules, title)?.svg())?;
    }
    let tables = format!("{}\n{}", table(&result)?, variants_table(&variants)?);
    report::fill(&lab.join("FIGURES.md"), &tables)?;
    if crate::has_flag(args, "--json") {
        println!("{result}");
    }
    Ok(())
}

/// Runs the lab's `figures` binary, and returns its JSON output.
fn run_experiment(workspace: &Workspace, features: &[&str], args: &[&str]) -> Result<Value> {
    let mut figures = workspace.cargo();
    figures.args(["run", "--profile=lab", "--quiet", "-p", "raftwerk-lab"]);
    figures.args(features).args(["--bin", "figures", "--"]);
    run_for_json(figures.args(args))
}

/// Plots the results for one set of election rules. The paper's values are omitted for `shipped`,
/// Raftwerk's default rules, which the paper did not measure.
fn chart(result: &Value, rules: &str, title: &str) -> Result<Chart> {
    let mut panels = Vec::new();
    for panel in list(&result["panels"])? {
        if panel["rules"] == rules {
            panels.push(plot_panel(panel, rules != "shipped")?);
        }
    }
    Ok(Chart {
        title: title.to_owned(),
        panels,
    })
}

/// Converts one panel of results to a plot, optionally with the paper's values as reference points.
fn plot_panel(panel: &Value, with_published: bool) -> Result<Panel> {
    // Figure 16 of the Raft paper has two panels. The `scale` panel varies the length of the
    // election timeouts, and the other varies their randomness.
    let is_scale_panel = panel["panel"] == "scale";
    let (title, range) = if is_scale_panel {
        ("Shorter and shorter election timeouts", (10.0, 1_000.0))
    } else {
        ("More and more randomness", (50.0, 100_000.0))
    };
    let percent = [0.0, 25.0, 50.0, 75.0, 100.0].map(|value| (value, format!("{value} %")));
    let mut series = Vec::new();
    let mut points = Vec::new();
    for (index, curve) in list(&panel["lines"])?.iter().enumerate() {
        let min = number(&curve["min"])?;
        let max = number(&curve["max"])?;
        series.push(Series {
            name: format!("{min}–{max} ms"),
            points: cumulative(curve, range.0)?,
            marked: false,
        });
        // Mark the values that the paper gives for the same range of election timeouts.
        for (low, high, time, percentile, label) in PUBLISHED {
            if with_published && (low as f64, high as f64) == (min, max) {
                points.push(Point {
                    at: (time, percentile),
                    name: label.to_owned(),
                    series: index,
                });
            }
        }
    }
    Ok(Panel {
        title: title.to_owned(),
        x: Axis::decades("time without a leader (ms)", range, |value| {
            grouped(value as u64)
        }),
        y: Axis {
            label: "share of trials".to_owned(),
            range: (0.0, 100.0),
            logarithmic: false,
            ticks: percent.to_vec(),
        },
        series,
        points,
    })
}

/// Samples the cumulative distribution of election times at about 200 points, starting at
/// `axis_start_ms`. Each point is a time, and the percentage of trials with a leader by then.
fn cumulative(curve: &Value, axis_start_ms: f64) -> Result<Vec<(f64, f64)>> {
    // `times` is sorted, and omits the trials that elected no leader.
    let times = list(&curve["times"])?;
    let trials = number(&curve["trials"])?;
    let mut points = vec![(axis_start_ms, 0.0)];
    let step = (times.len() / 200).max(1);
    for (index, time) in times.iter().enumerate() {
        // Convert microseconds to milliseconds.
        let time = number(time)? / 1_000.0;
        // The curve stays at 0% until the fastest election.
        if index == 0 {
            points.push((time, 0.0));
        }
        if index % step == 0 || index + 1 == times.len() {
            points.push((time, 100.0 * (index + 1) as f64 / trials));
        }
    }
    Ok(points)
}

/// Formats all series as a Markdown table.
fn table(result: &Value) -> Result<String> {
    let mut out = String::from(
        "| rules | election timeout | trials | with a new leader within 100 s | mean | median | \
         longest |\n|---|---|---:|---:|---:|---:|---:|\n",
    );
    for panel in list(&result["panels"])? {
        let rules = panel["rules"]
            .as_str()
            .context("a panel has no `rules` field")?;
        for curve in list(&panel["lines"])? {
            writeln!(out, "| {rules} | {}", row(curve))?;
        }
    }
    Ok(out)
}

/// Formats the series with changed assumptions as a Markdown table.
fn variants_table(variants: &Value) -> Result<String> {
    let mut out = String::from(
        "| changed assumption | election timeout | trials | with a new leader within 100 s | mean | \
         median | longest |\n|---|---|---:|---:|---:|---:|---:|\n",
    );
    for curve in list(&variants["lines"])? {
        // `otherwise` describes what this series changes. It is empty for the baseline.
        let assumption = curve["otherwise"]
            .as_str()
            .context("a series has no `otherwise` field")?;
        let assumption = if assumption.is_empty() {
            "nothing"
        } else {
            assumption
        };
        writeln!(out, "| {assumption} | {}", row(curve))?;
    }
    Ok(out)
}

/// Formats the cells that follow a row's label.
fn row(curve: &Value) -> String {
    let millis = |field: &str| match curve[field].as_u64() {
        Some(time) => format!("{} ms", grouped(time / 1_000)),
        None => "-".to_owned(),
    };
    format!(
        "{}–{} ms | {} | {} | {} | {} | {} |",
        curve["min"],
        curve["max"],
        curve["trials"],
        curve["elected"],
        millis("mean"),
        millis("median"),
        millis("longest"),
    )
}
