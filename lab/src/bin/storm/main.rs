//! Runs many seeds of the simulator and reports what broke.
//!
//! `storm --seeds N --steps N [--first F] [--threads N] [--json]` runs seeds F to F+N-1; `storm
//! --seed S --steps N` runs one. `--course NAME` plays another course than the storm. After every
//! run, the answers that clients got are checked for linearizability (`--order N`: only those of one
//! seed in N), and the trace is judged (`--refine N`).
//! On a violation it prints the details and the command that reproduces it. It shrinks the run (the
//! first failing one, or each with `--shrink`), prints a command that reproduces the result, and a
//! link that opens it in the playground. Then it exits with status 1. It does the same if a
//! linearizability check was cut off, because a run that was not judged has not passed. `--run`
//! replays a run. With `--json` the last line is one object. Every seed also plays a cluster with
//! ranges (`--ranges N`: only one seed in N), and with `--hand-overs N` one seed in N plays another,
//! whose ranges are split, merged, backed up and recovered. These runs are not shrunk.

mod options;
mod ranges;
mod smaller;
mod summary;

use options::Options;
use raftwerk_lab::{Effort, Report};
use raftwerk_sim::{Recording, Run};
use ranges::RangeTotal;
use std::io::{IsTerminal, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;
use summary::Total;

/// Plays one seed.
type Play<'a> = &'a (dyn Fn(u64, &Effort) -> Report + Sync);

fn run(play: Play<'_>, seed: u64, options: &Options) -> Result<Report, String> {
    caught(|| play(seed, &options.effort(seed)))
}

/// The result of a function, or the message of its panic.
fn caught<R>(what: impl FnOnce() -> R) -> Result<R, String> {
    let message = |cause: Box<dyn std::any::Any + Send>| match cause.downcast::<String>() {
        Ok(text) => *text,
        Err(cause) => (*cause.downcast_ref::<&str>().unwrap_or(&"panic")).to_string(),
    };
    catch_unwind(AssertUnwindSafe(what)).map_err(message)
}

/// Replays a run from the command line.
fn replay_run(text: &str) -> Result<ExitCode, String> {
    let run = match std::fs::read(text) {
        Ok(file) => Recording::from_file(&file)?.run(),
        Err(_) => Run::from_word(text)?,
    };
    let effort = Effort {
        refine: true,
        ..Effort::default()
    };
    let done = smaller::replayed(&run, &effort);
    let done = done.ok_or("A core of this run stops itself as it starts.")?;
    let done = smaller::with_state(done);
    smaller::describe(&done)
        .iter()
        .for_each(|line| println!("{line}"));
    let place = |claim: &raftwerk_sim::Claim| (claim.check.clone(), claim.event, claim.hash);
    let (was, is) = (
        run.claim.as_ref().map(place),
        done.claim.as_ref().map(place),
    );
    match (was, is) {
        (None, None) => println!("no check fails"),
        (was, is) if was == is => {
            println!("reproduced: the same check, event and state")
        }
        (Some((check, ..)), None) => println!("{check} does not fail here"),
        _ => println!("not reproduced: this build behaves differently"),
    }
    let failed = done.claim.is_some();
    Ok(ExitCode::from(u8::from(failed)))
}

fn run_all(options: &Options, play: Play<'_>) -> Total {
    each_seed(
        options,
        |seed| run(play, seed, options),
        |total: &mut Total, seed, result| {
            total.add(seed, result);
            total.failures.len()
        },
    )
}

/// Plays all seeds on all threads. `add` takes a result, and returns how many seeds have failed so far.
fn each_seed<R, T: Default + Send>(
    options: &Options,
    play: impl Fn(u64) -> R + Sync,
    add: impl Fn(&mut T, u64, R) -> usize + Sync,
) -> T {
    let next = AtomicU64::new(0);
    let total = Mutex::new(T::default());
    let terminal = std::io::stderr().is_terminal();
    std::thread::scope(|scope| {
        for _ in 0..options.threads.min(options.seeds) {
            scope.spawn(|| {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= options.seeds {
                        break;
                    }
                    let seed = options.first.wrapping_add(number);
                    let result = play(seed);
                    let mut total = total.lock().unwrap_or_else(|held| held.into_inner());
                    let failed = add(&mut total, seed, result);
                    if terminal {
                        eprint!(
                            "\r{} of {} seeds, {failed} failed ",
                            number + 1,
                            options.seeds
                        );
                        let _ = std::io::stderr().flush();
                    }
                }
            });
        }
    });
    if terminal {
        eprintln!();
    }
    total.into_inner().unwrap_or_else(|held| held.into_inner())
}

fn main() -> ExitCode {
    let options = Options::read();
    // A panic is reported below, with its seed; the hook would print it a second time.
    std::panic::set_hook(Box::new(|_| {}));
    let begun = Instant::now();
    if let Some(text) = &options.run {
        return replay_run(text).unwrap_or_else(|why| {
            eprintln!("{why}");
            ExitCode::from(2)
        });
    }
    let mut total = run_all(&options, &|seed, effort| options.report(seed, effort));
    let seconds = begun.elapsed().as_secs_f64();
    let lines = total.report(&options);
    lines.iter().for_each(|line| println!("{line}"));
    for kind in &ranges::KINDS {
        let ranges = RangeTotal::play(&options, kind);
        ranges.print(kind);
        total.failures.extend(ranges.failures);
    }
    println!("{}", total.sum(&options, seconds));
    ExitCode::from(u8::from(!lines.is_empty() || !total.failures.is_empty()))
}

#[cfg(test)]
mod tests;
