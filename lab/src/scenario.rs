//! Runs a scenario as a golden test, and checks its goals, trace and linearizability.

use crate::linear::{self, Limit, Recorder, Verdict};
use crate::plugins::trace::Validator;
use raftwerk_sim::World;
use raftwerk_sim::scenario::{Directive, File, Line, Player};
use std::sync::Arc;

/// The maximum number of events in a scenario, including its forks.
const MAX_EVENTS: u64 = 200_000;

/// A fork gets its own copy of the checkers.
#[derive(Clone, Default)]
struct Checkers {
    history: Recorder,
    trace: Validator,
}

impl Checkers {
    fn observe(&mut self, world: &mut World) {
        self.history.after_event(world);
        self.trace.observe(world);
    }
}

/// Runs a scenario and its forks, depth first, and returns its trace.
///
/// # Errors
/// Returns a one-sentence description of the failed step, and the trace up to that point.
pub fn run(file: File) -> Result<String, (String, String)> {
    let file = Arc::new(file);
    let setup = file
        .setup()
        .map_err(|why| (why.join("; "), String::new()))?;
    let title = file.text("en", "title").unwrap_or_default();
    let mut trace = vec![format!("{}: {title}", file.id)];
    let mut world = World::traced(&setup);
    let mut checkers = Checkers::default();
    checkers.observe(&mut world);
    let played = play(&mut world, Player::new(file), &mut checkers, &mut trace, "");
    let trace = trace.join("\n") + "\n";
    match played {
        Ok(()) => Ok(trace),
        Err(why) => Err((why, trace)),
    }
}

fn play(
    world: &mut World,
    mut player: Player,
    checkers: &mut Checkers,
    trace: &mut Vec<String>,
    indent: &str,
) -> Result<(), String> {
    loop {
        let directive = player.next(world);
        let lines = player.take_lines();
        trace.extend(lines.iter().map(|line| format!("{indent}{line}")));
        let step = player.step();
        match directive? {
            Directive::Act(at, what) => world
                .act_at(&what, at)
                .map_err(|why| format!("step {step}: {}: {why}", Line(&what)))?,
            Directive::Step => {
                if !world.step() {
                    return Err(format!("step {step}: there are no more events"));
                }
            }
            Directive::Fork(fork) => {
                trace.push(format!("{indent}-- fork {}", fork.name));
                let branch = player.fork(&fork, world);
                let (mut copy, mut seen) = (world.clone(), checkers.clone());
                play(&mut copy, branch, &mut seen, trace, &format!("{indent}  "))
                    .map_err(|why| format!("fork {:?}, {why}", fork.name))?;
                trace.push(format!("{indent}-- end of fork {}", fork.name));
            }
            Directive::End => break,
        }
        checkers.observe(world);
        holds(world, step)?;
        if world.events() > MAX_EVENTS {
            return Err(format!("step {step}: more than {MAX_EVENTS} events"));
        }
    }
    match linear::check(&checkers.history.history(world), Limit::DEFAULT) {
        Verdict::Linearizable => {}
        Verdict::Impossible(found) => world.report_history(found.to_string()),
        Verdict::GaveUp { .. } => return Err("the linearizability check is inconclusive".into()),
    }
    holds(world, player.step())
}

fn holds(world: &World, step: usize) -> Result<(), String> {
    match world.violation() {
        None => Ok(()),
        Some(violation) => Err(format!(
            "step {step}: {}: {}",
            violation.check, violation.detail
        )),
    }
}
