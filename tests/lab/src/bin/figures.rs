//! Reproduces Figure 16 of the extended Raft paper. `cargo xtask figures` plots the results.
//!
//! `figures [--trials N] [--reasons] [--json]` simulates at most N crashes per series. `--reasons`
//! runs the variants that explain differences from the paper, and needs the `mutants` feature.
//! With `--json` the last line is an object with every trial's duration in microseconds, sorted.

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser, value_parser};
use raftwerk_lab::election_experiment::{
    Assumptions, RANDOMNESS, Rules, SCALE, Series, TRIAL_TIMEOUT, VARIANTS, trial,
};
use serde_json::{Value, json};

/// Reproduces Figure 16 of the extended Raft paper in the simulator.
#[derive(Parser)]
#[command(name = "figures", args_override_self = true)]
struct Options {
    /// Simulate at most N crashes per series
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    trials: Option<u64>,
    /// Run the variants that explain differences from the paper (needs the `mutants` feature)
    #[arg(long)]
    reasons: bool,
    /// End with one line of JSON
    #[arg(long)]
    json: bool,
}

fn main() {
    let options = Options::parse();
    if options.reasons && !cfg!(feature = "mutants") {
        let message = "--reasons needs a mutant: build with `--features mutants`";
        Options::command()
            .error(ErrorKind::InvalidValue, message)
            .exit();
    }
    let max_trials = options.trials.unwrap_or(u64::MAX);
    let result = if options.reasons {
        run_variants(max_trials)
    } else {
        run_panels(max_trials)
    };
    if options.json {
        println!("{result}");
    }
}

/// Runs both panels of the figure for each set of voting rules.
fn run_panels(max_trials: u64) -> Value {
    let mut panels = Vec::new();
    for (rules, name) in [
        (Rules::Paper, "paper"),
        (Rules::Quick, "quick"),
        (Rules::Shipped, "shipped"),
    ] {
        for (series_list, panel) in [(&RANDOMNESS[..], "randomness"), (&SCALE[..], "scale")] {
            let series_list = series_list
                .iter()
                .map(|series| run_series(*series, name, rules.assumptions(), max_trials));
            let series_list: Vec<Value> = series_list.collect();
            panels.push(json!({"rules": name, "panel": panel, "lines": series_list}));
        }
    }
    // The JSON names are fixed: `patience` is the trial timeout, and `lines` are the series.
    json!({"figure": 16, "patience": TRIAL_TIMEOUT, "panels": panels})
}

/// Runs the variants, each of which changes one assumption.
fn run_variants(max_trials: u64) -> Value {
    let series_list = VARIANTS.iter().map(|variant| {
        let mut series = run_series(
            variant.series,
            variant.description,
            variant.assumptions,
            max_trials,
        );
        series["otherwise"] = variant.description.into();
        series
    });
    json!({"figure": 16, "patience": TRIAL_TIMEOUT, "lines": series_list.collect::<Vec<Value>>()})
}

/// Runs the trials of one series. Prints a summary, and returns the result as JSON.
fn run_series(series: Series, name: &str, assumptions: Assumptions, max_trials: u64) -> Value {
    let trials = series.trials.min(max_trials);
    let durations = (0..trials).filter_map(|number| trial(series, assumptions, number));
    let mut times: Vec<u64> = durations.collect();
    times.sort_unstable();
    let elected = times.len() as u64;
    let mean = times.iter().sum::<u64>().checked_div(elected);
    let median = times.get(times.len() / 2).copied();
    let millis = |time: Option<u64>| time.map_or("-".to_owned(), |time| (time / 1_000).to_string());
    println!(
        "{name} {}-{} ms: {elected} of {trials} elected; mean {} ms, median {} ms, longest {} ms",
        series.min,
        series.max,
        millis(mean),
        millis(median),
        millis(times.last().copied()),
    );
    json!({
        "min": series.min,
        "max": series.max,
        "trials": trials,
        "elected": elected,
        "mean": mean,
        "median": median,
        "longest": times.last(),
        "times": times,
    })
}
