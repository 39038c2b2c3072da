//! Reproduces Figure 16 of the extended Raft paper. `cargo xtask figures` plots the results.
//!
//! `figures [--trials N] [--reasons] [--json]` simulates at most N crashes per series. `--reasons`
//! runs the variants that explain differences from the paper, and needs the `sabotage` feature.
//! With `--json` the last line is an object with every trial's duration in microseconds, sorted.

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser, value_parser};
use raftwerk_lab::election_experiment::{
    Assumptions, Line, RANDOMNESS, REASONS, Rules, SCALE, TRIAL_TIMEOUT, trial,
};
use serde_json::{Value, json};

/// Reproduces Figure 16 of the extended Raft paper in the simulator.
#[derive(Parser)]
#[command(name = "figures", args_override_self = true)]
struct Options {
    /// Simulate at most N crashes per series
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    trials: Option<u64>,
    /// Run the variants that explain differences from the paper (needs the `sabotage` feature)
    #[arg(long)]
    reasons: bool,
    /// End with one line of JSON
    #[arg(long)]
    json: bool,
}

fn main() {
    let options = Options::parse();
    if options.reasons && !cfg!(feature = "sabotage") {
        let why = "--reasons breaks rules: build with `--features sabotage`";
        Options::command()
            .error(ErrorKind::InvalidValue, why)
            .exit();
    }
    let most = options.trials.unwrap_or(u64::MAX);
    let all = if options.reasons {
        tried(most)
    } else {
        figure(most)
    };
    if options.json {
        println!("{all}");
    }
}

/// Runs both panels of the figure for each set of voting rules.
fn figure(most: u64) -> Value {
    let mut panels = Vec::new();
    for (rules, name) in [
        (Rules::Paper, "paper"),
        (Rules::Quick, "quick"),
        (Rules::Shipped, "shipped"),
    ] {
        for (lines, what) in [(&RANDOMNESS[..], "randomness"), (&SCALE[..], "scale")] {
            let lines = lines
                .iter()
                .map(|line| run(*line, name, rules.assumed(), most));
            let lines: Vec<Value> = lines.collect();
            panels.push(json!({"rules": name, "panel": what, "lines": lines}));
        }
    }
    json!({"figure": 16, "patience": TRIAL_TIMEOUT, "panels": panels})
}

/// Runs the variants, each of which changes one assumption.
fn tried(most: u64) -> Value {
    let lines = REASONS.iter().map(|reason| {
        let mut line = run(reason.line, reason.what, reason.assumed, most);
        line["otherwise"] = reason.what.into();
        line
    });
    json!({"figure": 16, "patience": TRIAL_TIMEOUT, "lines": lines.collect::<Vec<Value>>()})
}

/// Runs all trials of a series; prints and returns the result.
fn run(line: Line, name: &str, assumed: Assumptions, most: u64) -> Value {
    let trials = line.trials.min(most);
    let ended = (0..trials).filter_map(|number| trial(line, assumed, number));
    let mut times: Vec<u64> = ended.collect();
    times.sort_unstable();
    let found = times.len() as u64;
    let mean = times.iter().sum::<u64>().checked_div(found);
    let median = times.get(times.len() / 2).copied();
    let show = |time: Option<u64>| time.map_or("-".to_owned(), |time| (time / 1_000).to_string());
    println!(
        "{name} {}-{} ms: {found} of {trials} elected; mean {} ms, median {} ms, longest {} ms",
        line.min,
        line.max,
        show(mean),
        show(median),
        show(times.last().copied()),
    );
    json!({
        "min": line.min,
        "max": line.max,
        "trials": trials,
        "elected": found,
        "mean": mean,
        "median": median,
        "longest": times.last(),
        "times": times,
    })
}
