//! Which broken rules of our core the comparison with TiKV's `raft` notices by itself.
//!
//! `RAFTWERK_SEEDS=N` plays N scripts for each rule.

use raftwerk_differential::script::{beginning, draw, peace};
use raftwerk_differential::twins::Twins;
use raftwerk_lab::sabotage::{Target, plans};
use std::panic::catch_unwind;

/// Scripts for each rule, and acts of each between its beginning and its end. Few scripts make the logs
/// diverge in the way that the two rules below are about.
const SEEDS: u64 = 20;
const ACTS: usize = 60;

/// Plays a script without a rule. It fails if the two differ.
fn compare(rule: raftwerk_core::Rule, seed: u64) {
    let (nodes, drawn) = draw(seed, ACTS);
    let acts = [beginning(), drawn, peace(nodes)].concat();
    let mut twins = Twins::without(rule, nodes, seed);
    for act in acts {
        twins.play(&act);
        let _ = twins.compare(&format!("{act:?}"));
    }
    let [ours, theirs] = twins.committed();
    assert_eq!(ours, theirs);
}

#[test]
fn the_comparison_notices_broken_rules() {
    let rules = plans().into_iter().filter_map(|plan| match plan.broken {
        Target::Rule(rule) => Some(rule),
        _ => None,
    });
    std::panic::set_hook(Box::new(|_| {}));
    let seeds = std::env::var("RAFTWERK_SEEDS").ok();
    let seeds = seeds.and_then(|seeds| seeds.parse().ok()).unwrap_or(SEEDS);
    let differs = |rule| (0..seeds).any(|seed| catch_unwind(|| compare(rule, seed)).is_err());
    let (noticed, missed): (Vec<_>, Vec<_>) = rules.partition(|rule| differs(*rule));
    let _ = std::panic::take_hook();
    let names = noticed.iter().map(|rule| rule.name());
    let names: Vec<&str> = names.collect();
    println!(
        "noticed: {}, not noticed: {}",
        names.join(" "),
        missed.len()
    );
    assert!(
        names.contains(&"p5-3-no-prev-check") && names.contains(&"e5-length"),
        "{names:?}"
    );
}
