//! What each checker catches alone.
//!
//! A single-group run has three checkers: the invariants, the linearizability checker and the trace
//! validator. A checker is worth its time only if it catches something that a cheaper one misses.

use crate::{Options, each};
use raftwerk_lab::mutation::Mutant;
use raftwerk_lab::runner::Script;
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
    let others = CHECKERS.iter().map(|it| it.0).filter(|it| *it != checker);
    let script = others.fold(Script::new(profile, setup), Script::without);
    script
        .generate(steps)
        .violation
        .is_some_and(|it| it.check != PANIC)
}

/// The work of a checker for one rule.
struct Work {
    /// The first seed with which it catches.
    caught: Option<u64>,
    /// How many seeds it watched, and the time that they took.
    seeds: u32,
    time: Duration,
}

fn work(checker: &str, mutant: &Mutant, options: &Options, progress: &dyn Fn(u64)) -> Work {
    let (begun, mut seeds) = (Instant::now(), 0);
    let caught = (0..options.max_seeds).find(|seed| {
        progress(*seed);
        seeds += 1;
        catches(checker, mutant, *seed, options.steps)
    });
    Work {
        caught,
        seeds,
        time: begun.elapsed(),
    }
}

/// For each rule, the first seed with which each checker catches alone.
pub fn compare(options: &Options) -> Value {
    let mut mutants = options.selected();
    mutants.retain(|it| it.setup(0).is_some());
    let rows = each(
        &mutants,
        options.threads,
        |it| it.name,
        |mutant, progress| CHECKERS.map(|(checker, _)| work(checker, mutant, options, progress)),
    );
    for (mutant, works) in mutants.iter().zip(&rows) {
        let results = CHECKERS.iter().zip(works);
        let results = results.map(|((_, name), work)| match work.caught {
            Some(seed) => format!("{name}: seed {seed}"),
            None => format!("{name}: no"),
        });
        println!(
            "{}: {}",
            mutant.name,
            results.collect::<Vec<_>>().join(", ")
        );
    }
    let checkers = CHECKERS.iter().enumerate().map(|(at, (_, name))| {
        let catches = |works: &[Work; 3]| works[at].caught.is_some();
        let is_alone = |works: &[Work; 3]| {
            catches(works) && works.iter().filter(|work| work.caught.is_some()).count() == 1
        };
        let alone = mutants
            .iter()
            .zip(&rows)
            .filter(|(_, works)| is_alone(works));
        let alone: Vec<&str> = alone.map(|(mutant, _)| mutant.name).collect();
        let seeds: u32 = rows.iter().map(|works| works[at].seeds).sum();
        let time: Duration = rows.iter().map(|works| works[at].time).sum();
        json!({
            "judge": name,
            "notices": rows.iter().filter(|works| catches(works)).count(),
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

    /// A node that votes twice breaks checks at once; a muted world reports nothing itself.
    #[test]
    fn each_checker_runs_in_isolation() {
        let mutant = &Mutant::named("e2-twice").unwrap();
        let seed = |checker| (0..10).find(|seed| catches(checker, mutant, *seed, 20_000));
        assert_eq!(seed("invariants"), Some(3));
        assert!(seed("trace").is_some());
        assert!(!catches("none", mutant, 3, 20_000));
    }
}
