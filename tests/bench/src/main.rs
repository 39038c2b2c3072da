//! Compares the core with other Raft crates, running three replicas on one thread: `cargo xtask
//! bench core`.
//!
//! To reduce noise, the libraries' rounds are interleaved, time is measured as thread CPU time, and
//! the best round counts. All replicas of all libraries must end with the same digest. The last
//! output line is a JSON object. There are no thresholds; docs/internals/benchmarks.md has the
//! results.
//!
//! `--quick` shortens the rounds, `--rounds N` sets their number, `--only NAME` runs one library,
//! and `--cell 16x256` runs one case (command bytes and batch size).

mod harness;
#[cfg(feature = "peers")]
mod openraft;
mod ours;
#[cfg(feature = "peers")]
mod tikv;

use harness::{Case, Round, best, round};
use serde_json::{Value, json};
use std::process::ExitCode;

/// A library under test.
struct Candidate {
    name: &'static str,
    round: fn(Case, usize) -> Round,
}

const CANDIDATES: &[Candidate] = &[
    Candidate {
        name: "raftwerk",
        round: round::<ours::Ours>,
    },
    #[cfg(feature = "peers")]
    Candidate {
        name: "raft",
        round: round::<tikv::Tikv>,
    },
    #[cfg(feature = "peers")]
    Candidate {
        name: "openraft",
        round: round::<openraft::Openraft>,
    },
];

/// The library's version, from the lock file.
fn version(candidate: &str) -> &'static str {
    let name = match candidate {
        "raftwerk" => "raftwerk-core",
        other => other,
    };
    let mut lines = include_str!("../Cargo.lock").lines();
    let head = format!("name = \"{name}\"");
    // Skip past the package's name. Its version is on the next line.
    lines.find(|line| *line == head);
    let version = lines
        .next()
        .and_then(|line| line.strip_prefix("version = "));
    version.map_or("unknown", |version| version.trim_matches('"'))
}

struct Options {
    quick: bool,
    rounds: usize,
    /// The only library to run.
    only: Option<String>,
    /// The only case to run, as command bytes and batch size, such as `16x256`.
    cell: Option<String>,
}

fn main() -> ExitCode {
    let options = match options(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(err) => {
            eprintln!("bench: {err}");
            return ExitCode::FAILURE;
        }
    };
    let chosen = |candidate: &&Candidate| {
        options
            .only
            .as_deref()
            .is_none_or(|only_name| only_name == candidate.name)
    };
    let candidates: Vec<&Candidate> = CANDIDATES.iter().filter(chosen).collect();
    warm_up_allocator();
    let rounds = options.rounds;
    println!("entries committed and applied on three replicas, per second (best of {rounds})");
    let wanted = |case: &Case| {
        let name = format!("{}x{}", case.payload, case.batch_size);
        options.cell.as_ref().is_none_or(|cell| *cell == name)
    };
    let cells: Vec<Value> = Case::all()
        .filter(wanted)
        .map(|case| cell(&options, &candidates, case))
        .collect();
    let versions = |candidate: &&Candidate| json!({"name": candidate.name, "version": version(candidate.name)});
    let result = json!({
        "benchmark": "core",
        "rounds": rounds,
        "quick": options.quick,
        "contestants": candidates.iter().map(versions).collect::<Vec<_>>(),
        "cells": cells,
    });
    println!("{result}");
    ExitCode::SUCCESS
}

/// Frees one large allocation, which raises glibc's mmap and trim thresholds. Otherwise the
/// allocator keeps returning memory to the OS during the first rounds.
fn warm_up_allocator() {
    drop(std::hint::black_box(vec![1u8; 24 << 20]));
}

fn options(args: impl Iterator<Item = String>) -> Result<Options, String> {
    let mut options = Options {
        quick: false,
        rounds: 15,
        only: None,
        cell: None,
    };
    let mut args = args;
    while let Some(arg) = args.next() {
        let mut value = || args.next().ok_or(format!("{arg} requires a value"));
        match arg.as_str() {
            "--quick" => {
                options.quick = true;
                options.rounds = 1;
            }
            "--rounds" => {
                let count = value()?.parse().ok().filter(|count| *count > 0);
                options.rounds = count.ok_or("--rounds requires a positive number")?;
            }
            "--only" => options.only = Some(value()?),
            "--cell" => options.cell = Some(value()?),
            _ => return Err(format!("unknown argument {arg:?}")),
        }
    }
    Ok(options)
}

/// Runs one case (one cell of the result table) for all libraries, prints the results and returns
/// them as JSON. The output calls the batch size "per drain".
fn cell(options: &Options, candidates: &[&Candidate], case: Case) -> Value {
    let Case {
        payload,
        batch_size,
    } = case;
    let entries = case.entries(options.quick);
    let mut rounds: Vec<Vec<Round>> = vec![Vec::new(); candidates.len()];
    // Interleave the libraries, so that a change in the machine's load affects them all.
    for _ in 0..options.rounds {
        for (candidate, rounds) in candidates.iter().zip(&mut rounds) {
            rounds.push((candidate.round)(case, entries));
        }
    }
    // The first library is the baseline for the digest and the speed ratio.
    let first = best(&rounds[0]);
    let mut results = Vec::new();
    for (candidate, rounds) in candidates.iter().zip(&rounds) {
        let best = best(rounds);
        let digest = best.digest;
        let expected = first.digest;
        assert_eq!(digest, expected, "the same commands, the same state");
        let ratio = first.per_second / best.per_second;
        let nanoseconds = 1e9 / best.per_second;
        println!(
            "{payload:>5} B {batch_size:>4} per drain  {:<9} {:>10.0}/s {nanoseconds:>7.0} ns \
             {:>7.2} allocations {:>7.3} messages  x{ratio:.2}",
            candidate.name, best.per_second, best.allocations, best.messages,
        );
        let speeds: Vec<u64> = rounds.iter().map(|round| round.per_second as u64).collect();
        results.push(json!({
            "name": candidate.name,
            "per_second": best.per_second as u64,
            "rounds": speeds,
            "nanoseconds": nanoseconds as u64,
            "allocations": (best.allocations * 1e3).round() / 1e3,
            "messages": (best.messages * 1e4).round() / 1e4,
        }));
    }
    let digest = format!("{:016x}", first.digest.value);
    println!("      digest {digest} on all replicas of all");
    json!({
        "payload": payload,
        "per_drain": batch_size,
        "entries": entries,
        "digest": digest,
        "contestants": results,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every replica of every library applies the proposed commands in order.
    #[test]
    fn all_libraries_reach_the_expected_digest() {
        for case in Case::all() {
            let entries = case.batch_size * 3;
            let expected = case.digest(entries);
            for candidate in CANDIDATES {
                let digest = (candidate.round)(case, entries).digest;
                assert_eq!(digest, expected, "{} at {case:?}", candidate.name);
            }
        }
    }
}
