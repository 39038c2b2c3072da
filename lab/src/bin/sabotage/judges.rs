//! What each judge notices alone.
//!
//! Three judges watch a run: the checks of the world, the machine that reads the trace by Figure 2
//! of the paper, and the check of linearizability. A judge is worth its time only
//! if it notices something that a cheaper one misses.

use crate::{Options, chosen, each};
use raftwerk_lab::Effort;
use raftwerk_lab::sabotage::Plan;
use raftwerk_sim::World;
use serde_json::{Value, json};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

/// The judges, the cheapest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Judge {
    Checks,
    Order,
    Paper,
}

const JUDGES: [(Judge, &str); 3] = [
    (Judge::Checks, "checks"),
    (Judge::Order, "order"),
    (Judge::Paper, "figure 2"),
];

/// Whether this judge alone notices that a rule is broken, with this seed.
fn notices(judge: Judge, plan: &Plan, seed: u64, steps: u64) -> bool {
    let effort = Effort {
        order: judge == Judge::Order,
        refine: judge == Judge::Paper,
        ..Effort::default()
    };
    let setup = plan.setup(seed);
    let mut world = if effort.refine {
        World::traced(&setup)
    } else {
        World::new(&setup)
    };
    if judge != Judge::Checks {
        world.mute_checks();
    }
    // A core that stops itself was noticed by no judge, but one may have failed before.
    let play = AssertUnwindSafe(|| _ = plan.course.judged_in(&mut world, steps, &effort));
    let _ = catch_unwind(play);
    world.violation().is_some()
}

/// The work of a judge for one rule.
struct Work {
    /// The first seed with which it notices.
    noticed: Option<u64>,
    /// How many seeds it watched, and the time that they took.
    seeds: u32,
    time: Duration,
}

fn work(judge: Judge, plan: &Plan, options: &Options, progress: &dyn Fn(u64)) -> Work {
    let (begun, mut seeds) = (Instant::now(), 0);
    let noticed = (0..options.max_seeds).find(|seed| {
        progress(*seed);
        seeds += 1;
        notices(judge, plan, *seed, options.steps)
    });
    Work {
        noticed,
        seeds,
        time: begun.elapsed(),
    }
}

/// For each rule, the first seed with which each judge notices alone.
pub fn compare(options: &Options) -> (Vec<String>, Value) {
    let plans = chosen(options);
    let rows = each(&plans, options.threads, Plan::name, |plan, progress| {
        JUDGES.map(|(judge, _)| work(judge, plan, options, progress))
    });
    for (plan, works) in plans.iter().zip(&rows) {
        let results = JUDGES.iter().zip(works);
        let results = results.map(|((_, name), work)| match work.noticed {
            Some(seed) => format!("{name}: seed {seed}"),
            None => format!("{name}: no"),
        });
        println!(
            "{}: {}",
            plan.name(),
            results.collect::<Vec<_>>().join(", ")
        );
    }
    let judges = JUDGES.iter().enumerate().map(|(at, (_, name))| {
        let notices = |works: &[Work; 3]| works[at].noticed.is_some();
        let is_alone = |works: &[Work; 3]| {
            notices(works) && works.iter().filter(|work| work.noticed.is_some()).count() == 1
        };
        let alone = plans.iter().zip(&rows).filter(|(_, works)| is_alone(works));
        let alone: Vec<&str> = alone.map(|(plan, _)| plan.name()).collect();
        let seeds: u32 = rows.iter().map(|works| works[at].seeds).sum();
        let time: Duration = rows.iter().map(|works| works[at].time).sum();
        json!({
            "judge": name,
            "notices": rows.iter().filter(|works| notices(works)).count(),
            "alone": alone,
            "milliseconds_per_seed": (time / seeds.max(1)).as_micros() as f64 / 1000.0,
        })
    });
    let object = json!({
        "rules": rows.len(),
        "max_seeds": options.max_seeds,
        "judges": judges.collect::<Vec<_>>(),
    });
    (Vec::new(), object)
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_lab::sabotage::plans;

    /// A node that votes twice breaks checks at once; a muted world reports nothing itself.
    #[test]
    fn each_judge_looks_alone() {
        let plans = plans();
        let plan = plans.iter().find(|plan| plan.name() == "e2-twice");
        let plan = plan.expect("a rule");
        let seed = |judge| (0..10).find(|seed| notices(judge, plan, *seed, 20_000));
        assert_eq!(seed(Judge::Checks), Some(3));
        assert!(seed(Judge::Paper).is_some());
        let mut world = plan.world(3);
        world.mute_checks();
        (plan.course.play)(&mut world, 20_000);
        assert_eq!(world.violation(), None);
    }
}
