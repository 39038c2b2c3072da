//! `cargo xtask bench console-overhead`: measures the cost of an open console for writes.
//!
//! The difference is small, so it takes many short samples. A node keeps recording for a while
//! after the console disconnects, so the baseline samples come from a second cluster.

use anyhow::Result;
use serde_json::{Value, json};

use super::{bench, measure};
use crate::bench::cluster::{Cluster, Servers, System};
use crate::bench::spread::{median, ratio_spread, rounded};
use crate::bench::{Run, numbers};
use crate::report::Table;

/// The label of each row, its JSON field, and the factor that converts the field to the row's unit.
const ROWS: [(&str, &str, f64); 3] = [
    ("writes/s", "per_second", 1.0),
    ("server CPU per write, µs", "server_us", 1.0),
    ("syncs per 1,000 writes", "syncs", 1e3),
];

/// The samples of one round.
#[derive(Default)]
struct Round {
    with_console: Vec<Value>,
    baseline: Vec<Value>,
}

impl Round {
    /// The throughput with a console, as a percentage of the throughput without one.
    fn percent(&self) -> Result<f64> {
        let with_console: f64 = numbers(&self.with_console, "per_second")?.iter().sum();
        let baseline: f64 = numbers(&self.baseline, "per_second")?.iter().sum();
        Ok(100.0 * with_console / baseline)
    }
}

pub fn run(run: &Run) -> Result<()> {
    let servers = Servers::new(run)?;
    let (count, seconds) = if run.quick { (2, 1) } else { (8, 2) };
    // A round's samples all have the same leaders, so only the rounds are independent.
    let rounds = (0..count).map(|number| round(&servers, number % 2 == 0, seconds));
    let rounds: Vec<Round> = rounds.collect::<Result<_>>()?;
    let mut table = Table::new("measurement", &["with console", "without", "ratio"]);
    for (label, field, factor) in ROWS {
        // Average before dividing. The mean of noisy ratios is above 1 even for equal systems.
        let means = |samples: fn(&Round) -> &[Value]| {
            let mean = |round| {
                let values = numbers(samples(round), field)?;
                Ok(factor * values.iter().sum::<f64>() / values.len() as f64)
            };
            rounds.iter().map(mean).collect::<Result<Vec<_>>>()
        };
        let with_console = means(|round| &round.with_console)?;
        let baseline = means(|round| &round.baseline)?;
        let cells = [
            rounded(median(&with_console)),
            rounded(median(&baseline)),
            ratio_spread(&with_console, &baseline),
        ];
        table.row(label, &cells);
    }
    let samples = rounds
        .iter()
        .map(|round| json!({"console": round.with_console, "baseline": round.baseline}));
    let percentages: Vec<f64> = rounds.iter().map(Round::percent).collect::<Result<_>>()?;
    let result = json!({"percent": percentages, "rounds": Vec::from_iter(samples)});
    let text = format!(" Medians of {count} rounds.\n\n{table}");
    run.publish("## Console overhead", &text, result)
}

/// Measures two new clusters, one of which has a console. `console_first` says which of them is
/// started and measured first.
fn round(servers: &Servers, console_first: bool, seconds: u32) -> Result<Round> {
    let first = servers.start(System::Raftwerk, 3)?;
    let second = servers.start(System::Raftwerk, 3)?;
    let sample = |cluster: &Cluster| {
        let writes = |seconds| {
            let flags = format!("--seconds {seconds}");
            measure(cluster, bench(servers, &cluster.endpoints(), &flags))
        };
        // Discard the first run. A node sends fewer events to the console once it has been under
        // load for half a second, and that steady state is what counts.
        writes(1)?;
        writes(seconds)
    };
    let mut round = Round::default();
    // This order cancels out a steady drift in the host's speed.
    for is_first in [true, false, false, true] {
        let cluster = if is_first { &first } else { &second };
        if is_first == console_first {
            let _feeds = cluster.open_console()?;
            round.with_console.push(sample(cluster)?);
        } else {
            round.baseline.push(sample(cluster)?);
        }
    }
    Ok(round)
}
