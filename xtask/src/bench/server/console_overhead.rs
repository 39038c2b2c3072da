//! `cargo xtask bench console-overhead`: measures the write throughput lost to an open console.
//!
//! The difference is small, so it takes many short samples. A node keeps recording for a while
//! after the console disconnects, so the baseline samples come from a second cluster.

use anyhow::Result;
use serde_json::json;

use super::{bench, measure};
use crate::bench::cluster::{Cluster, Servers, System};
use crate::bench::{Run, number};

pub fn run(run: &Run) -> Result<()> {
    let servers = Servers::new(run)?;
    let (rounds, samples) = if run.quick { (2, 1) } else { (5, 6) };
    // Each round starts new clusters. Its samples all have the same leaders, so they are not
    // independent, and the standard error is computed over the rounds.
    let percentages = (0..rounds).map(|_| round(&servers, samples));
    let percentages: Vec<f64> = percentages.collect::<Result<_>>()?;
    let average = mean(&percentages);
    let squares = Vec::from_iter(
        percentages
            .iter()
            .map(|percentage| (percentage - average).powi(2)),
    );
    let standard_error = (mean(&squares) / f64::from(rounds - 1)).sqrt();
    let text = format!(
        " Throughput with the console is {average:.1} ± {standard_error:.1} % of the baseline (mean and standard error of \
         {rounds} rounds)."
    );
    run.publish(
        "## Console overhead",
        &text,
        json!({"percent": percentages}),
    )
}

/// Returns the throughput with a console, as a percentage of the throughput without one.
fn round(servers: &Servers, samples: usize) -> Result<f64> {
    let start = || servers.start(System::Raftwerk, 3);
    let with_console = start()?;
    let baseline = start()?;
    let rate = |cluster: &Cluster| {
        let writes = || measure(cluster, bench(servers, cluster, "--seconds 1"));
        // Discard the first run. A node sends fewer events to the console once it has been under
        // load for half a second, and that steady state is what counts.
        writes()?;
        number(&writes()?["per_second"])
    };
    let console_rate = || {
        with_console
            .open_console()
            .and_then(|_feeds| rate(&with_console))
    };
    // Alternate the order of the two measurements, to cancel out drift in the host's speed.
    let percentages = (0..samples).map(|sample: usize| {
        if sample.is_multiple_of(2) {
            let observed = console_rate()?;
            Ok(100.0 * observed / rate(&baseline)?)
        } else {
            let unobserved = rate(&baseline)?;
            Ok(100.0 * console_rate()? / unobserved)
        }
    });
    Ok(mean(&percentages.collect::<Result<Vec<_>>>()?))
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}
