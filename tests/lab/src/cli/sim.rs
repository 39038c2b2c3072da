//! The simulator's command line, which `cargo xtask sim` builds and starts.
//!
//! Exits with status 1 after a violation or an inconclusive linearizability check, and with status 2 if
//! its input is invalid.

mod options;
mod replay;
mod report;
mod summary;

use crate::profiles::Profile;
use clap::Parser;
use options::{Batch, Options};
use std::io::IsTerminal;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use summary::{MAX_REPORTED, Totals};

/// Runs the command with the process's arguments.
pub fn main() -> ExitCode {
    let options = Options::parse();
    // A panic in a run is reported with its seed. The default hook would repeat it for every replay.
    if std::env::var_os("RUST_BACKTRACE").is_none() {
        std::panic::set_hook(Box::new(|_| {}));
    }
    let result = match (&options.run, &options.script) {
        _ if options.list => Ok(list()),
        (Some(run), _) => replay::link(run),
        (_, Some(file)) => replay::script(&options, file),
        _ => Ok(search(&options)),
    };
    result.unwrap_or_else(|err| {
        eprintln!("{err:#}");
        ExitCode::from(2)
    })
}

fn list() -> ExitCode {
    for profile in Profile::all() {
        let plugins = Vec::from_iter(profile.plugins.iter().map(|plugin| plugin.name));
        println!("{:<21}{}", profile.name, profile.about);
        println!("{:<21}Plug-ins: {}", "", plugins.join(", "));
    }
    ExitCode::SUCCESS
}

/// Runs each selected profile, and prints its summary and failures.
fn search(options: &Options) -> ExitCode {
    let mut last = Totals::default();
    let mut has_failed = false;
    for batch in options.batches() {
        let mut total = run_batch(options, &batch);
        println!("{}", total.summary(&batch));
        for line in total.report(options, batch.profile) {
            println!("{line}");
            has_failed = true;
        }
        // The JSON line has the last profile's measurements, and the failures of all profiles.
        total.failures.append(&mut last.failures);
        total.violations += last.violations;
        total.inconclusive += last.inconclusive;
        last = total;
    }
    if options.json {
        println!("{}", last.json());
    }
    ExitCode::from(u8::from(has_failed))
}

/// Runs seeds in parallel and shows the progress.
fn run_batch(options: &Options, batch: &Batch) -> Totals {
    let started = Instant::now();
    let next = AtomicU64::new(0);
    let next_seed = || {
        let number = next.fetch_add(1, Ordering::Relaxed);
        let is_out_of_time = number > 0
            && batch
                .duration
                .is_some_and(|limit| started.elapsed() >= limit);
        (number < batch.seeds && !is_out_of_time).then(|| batch.first.wrapping_add(number))
    };
    let mut total = Totals {
        threads: options.threads.min(batch.seeds),
        ..Totals::default()
    };
    // A terminal gets one line that is overwritten, and a log gets a line per minute.
    let (interval, clear, end) = match std::io::stderr().is_terminal() {
        true => (Duration::from_millis(100), "\r\x1b[K", ""),
        false => (Duration::from_secs(60), "", "\n"),
    };
    std::thread::scope(|scope| {
        let (sender, results) = mpsc::sync_channel(64);
        for sender in std::iter::repeat_n(sender, total.threads as usize) {
            scope.spawn(move || {
                let seeds = std::iter::from_fn(next_seed);
                for seed in seeds.filter(|seed| seed.is_multiple_of(batch.one_in)) {
                    let result = (seed, options.run_seed(batch.profile, seed));
                    sender
                        .send(result)
                        .expect("the receiver outlives the workers");
                }
            });
        }
        let mut last_shown = started;
        for (seed, outcome) in results {
            // Printed at once, so that interrupting a long search does not lose the seed.
            if outcome.violation.is_some() && total.violations < MAX_REPORTED {
                eprintln!(
                    "{clear}failed: {}",
                    options.replay_command(batch.profile, seed)
                );
            }
            total.add(outcome);
            total.seconds = started.elapsed().as_secs_f64();
            if last_shown.elapsed() >= interval {
                eprint!("{clear}{}{end}", total.progress(batch));
                last_shown = Instant::now();
            }
        }
    });
    eprint!("{clear}");
    total
}

#[cfg(test)]
mod tests;
