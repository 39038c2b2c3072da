//! Compares the checkers by the mutants that each catches on its own.
//!
//! A single-group run has three checkers: the invariants, the linearizability checker and the trace
//! validator. A checker is worth its time only if it catches something that a cheaper one misses.

use super::{Options, parallel_map};
use crate::mutation::Mutant;
use crate::runner::Script;
use raftwerk_sim::PANIC;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// The checkers and their names in the output, the cheapest first.
const CHECKERS: [(&str, &str); 3] = [
    ("invariants", "checks"),
    ("linearizability", "order"),
    ("trace", "figure 2"),
];

/// Whether this checker alone catches a mutant with this seed. A panic does not count.
fn catches(checker: &str, mutant: &Mutant, seed: u64, steps: u64) -> bool {
    let (profile, setup) = mutant.setup(seed).expect("a single-group profile");
    let _active = mutant.activate();
    let others = CHECKERS
        .iter()
        .map(|(name, _)| *name)
        .filter(|name| *name != checker);
    let script = others.fold(Script::new(profile, setup), Script::without);
    script
        .generate(steps)
        .violation
        .is_some_and(|violation| violation.check != PANIC)
}

/// One checker's result for one mutant.
struct Detection {
    /// The first seed with which it caught the mutant.
    caught: Option<u64>,
    /// The number of seeds that ran, and their total time.
    seeds: u32,
    time: Duration,
}

/// Runs seeds until `checker` catches the mutant, or the seed limit is reached.
fn detect(checker: &str, mutant: &Mutant, options: &Options, progress: &dyn Fn(u64)) -> Detection {
    let started = Instant::now();
    let mut seeds = 0;
    let caught = (0..options.max_seeds).find(|seed| {
        progress(*seed);
        seeds += 1;
        catches(checker, mutant, *seed, options.steps)
    });
    Detection {
        caught,
        seeds,
        time: started.elapsed(),
    }
}

/// Runs each checker alone against each mutant. Prints the first failing seeds, and returns a JSON
/// summary.
pub fn compare(options: &Options) -> Value {
    let mut mutants = options.selected();
    mutants.retain(|mutant| mutant.setup(0).is_some());
    let rows = parallel_map(
        &mutants,
        options.threads,
        |mutant| mutant.name,
        |mutant, progress| CHECKERS.map(|(checker, _)| detect(checker, mutant, options, progress)),
    );
    for (mutant, detections) in mutants.iter().zip(&rows) {
        let results = CHECKERS.iter().zip(detections);
        let results = results.map(|((_, name), detection)| match detection.caught {
            Some(seed) => format!("{name}: seed {seed}"),
            None => format!("{name}: no"),
        });
        println!(
            "{}: {}",
            mutant.name,
            results.collect::<Vec<_>>().join(", ")
        );
    }
    // Summarize each checker. The JSON names are fixed: `judge` is the checker, `notices` the
    // number of mutants that it catches, and `alone` those that no other checker catches.
    let checkers = CHECKERS.iter().enumerate().map(|(index, (_, name))| {
        let catches = |detections: &[Detection; 3]| detections[index].caught.is_some();
        let is_only_catcher = |detections: &[Detection; 3]| {
            catches(detections)
                && detections
                    .iter()
                    .filter(|detection| detection.caught.is_some())
                    .count()
                    == 1
        };
        let alone = mutants
            .iter()
            .zip(&rows)
            .filter(|(_, detections)| is_only_catcher(detections));
        let alone: Vec<&str> = alone.map(|(mutant, _)| mutant.name).collect();
        let seeds: u32 = rows.iter().map(|detections| detections[index].seeds).sum();
        let time: Duration = rows.iter().map(|detections| detections[index].time).sum();
        json!({
            "judge": name,
            "notices": rows.iter().filter(|detections| catches(detections)).count(),
            "alone": alone,
            "milliseconds_per_seed": (time / seeds.max(1)).as_micros() as f64 / 1000.0,
        })
    });
    json!({
        "rules": rows.len(),
        "max_seeds": options.max_seeds,
        "judges": checkers.collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The invariants catch a double vote, but report nothing if they are disabled.
    #[test]
    fn each_checker_runs_in_isolation() {
        let mutant = &Mutant::named("e2-twice").unwrap();
        let seed = |checker| (0..10).find(|seed| catches(checker, mutant, *seed, 20_000));
        assert_eq!(seed("invariants"), Some(3));
        assert!(seed("trace").is_some());
        // No checker has this name, so all of them are disabled.
        assert!(!catches("none", mutant, 3, 20_000));
    }
}
