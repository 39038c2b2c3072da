//! `cargo xtask bench watched`: what it costs a cluster that a page watches it.
//!
//! The difference is small, so it needs many short turns. A node goes on recording for a while after a page
//! has left, so the other turns are those of a second cluster.

use anyhow::Result;
use serde_json::json;

use super::{bench, measure};
use crate::bench::cluster::{Cluster, Servers, System};
use crate::bench::{Run, number};

pub fn run(run: &Run) -> Result<()> {
    let servers = Servers::new(run)?;
    let (rounds, turns) = if run.quick { (2, 1) } else { (5, 6) };
    // The turns of one round have the same leaders, so only the rounds are independent.
    let shares = (0..rounds).map(|_| round(&servers, turns));
    let shares: Vec<f64> = shares.collect::<Result<_>>()?;
    let share = mean(&shares);
    let squares = Vec::from_iter(shares.iter().map(|one| (one - share).powi(2)));
    let error = (mean(&squares) / f64::from(rounds - 1)).sqrt();
    let text = format!(
        " Throughput with the console is {share:.1} ± {error:.1} % of the baseline (mean and standard error of \
         {rounds} rounds)."
    );
    run.publish("## Console overhead", &text, json!({"percent": shares}))
}

/// The writes of a watched cluster, in percent of those of the other.
fn round(servers: &Servers, turns: usize) -> Result<f64> {
    let start = || servers.start(System::Raftwerk, 3);
    let (watched, unwatched) = (start()?, start()?);
    let rate = |cluster: &Cluster| {
        let writes = || measure(cluster, bench(servers, cluster, "--seconds 1"));
        // A node reports only samples once it has been busy for half a second.
        writes()?;
        number(&writes()?["per_second"])
    };
    let watched_rate = || watched.watch().and_then(|_page| rate(&watched));
    let shares = (0..turns).map(|turn| match turn % 2 {
        0 => Ok(100.0 * watched_rate()? / rate(&unwatched)?),
        _ => Ok(100.0 / rate(&unwatched)? * watched_rate()?),
    });
    Ok(mean(&shares.collect::<Result<Vec<_>>>()?))
}

fn mean(all: &[f64]) -> f64 {
    all.iter().sum::<f64>() / all.len() as f64
}
