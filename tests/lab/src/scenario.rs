//! Runs a scenario as a golden test, and checks its goals, trace and linearizability.

use crate::linear::{self, Limit, Recorder, Verdict};
use crate::plugins::trace::Validator;
use crate::runner::CheckError;
use raftwerk_sim::World;
use raftwerk_sim::scenario::{CommandText, Directive, Player, ScenarioFile};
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
        self.history.after_event(world.main());
        self.trace.observe(&mut world.main_mut());
    }
}

/// A scenario that did not run to its end.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct ScenarioFailure {
    /// A one-sentence description of the failed step.
    pub message: String,
    /// The trace up to that step.
    pub trace: String,
}

/// Runs a scenario and its forks, depth first, and returns its trace.
///
/// # Errors
/// If the setup is invalid, or a step or check fails.
pub fn run(file: ScenarioFile) -> Result<String, ScenarioFailure> {
    let file = Arc::new(file);
    let setup = file.setup().map_err(|errors| ScenarioFailure {
        message: errors.join("; "),
        trace: String::new(),
    })?;
    let title = file.text("en", "title").unwrap_or_default();
    let mut trace = vec![format!("{}: {title}", file.id)];
    let mut world = World::traced(&setup);
    let mut checkers = Checkers::default();
    checkers.observe(&mut world);
    let result = play(&mut world, Player::new(file), &mut checkers, &mut trace, "");
    let trace = trace.join("\n") + "\n";
    match result {
        Ok(()) => Ok(trace),
        Err(err) => Err(ScenarioFailure {
            message: err.to_string(),
            trace,
        }),
    }
}

/// Plays one branch to its end and appends to `trace`. A fork runs on copies of the world and the
/// checkers.
fn play(
    world: &mut World,
    mut player: Player,
    checkers: &mut Checkers,
    trace: &mut Vec<String>,
    indent: &str,
) -> Result<(), CheckError> {
    loop {
        let directive = player.next(world);
        let lines = player.take_lines();
        trace.extend(lines.iter().map(|line| format!("{indent}{line}")));
        let step = player.step();
        match directive? {
            Directive::Act(at, action) => world
                .main_mut()
                .act_at(&action, at)
                .map_err(|err| format!("step {step}: {}: {err}", CommandText(&action)))?,
            Directive::Step => {
                if !world.step() {
                    return Err(format!("step {step}: there are no more events").into());
                }
            }
            Directive::Fork(fork) => {
                trace.push(format!("{indent}-- fork {}", fork.name));
                let branch = player.fork(&fork, world);
                let mut branch_world = world.clone();
                let mut branch_checkers = checkers.clone();
                play(
                    &mut branch_world,
                    branch,
                    &mut branch_checkers,
                    trace,
                    &format!("{indent}  "),
                )
                .map_err(|err| format!("fork {:?}, {err}", fork.name))?;
                trace.push(format!("{indent}-- end of fork {}", fork.name));
            }
            Directive::End => break,
        }
        checkers.observe(world);
        check_step(world, step)?;
        if world.main().events() > MAX_EVENTS {
            return Err(format!("step {step}: more than {MAX_EVENTS} events").into());
        }
    }
    match linear::check(&checkers.history.history(world.main()), Limit::DEFAULT) {
        Verdict::Linearizable => {}
        Verdict::NotLinearizable(found) => world.main_mut().report_history(found.to_string()),
        Verdict::GaveUp { .. } => return Err("the linearizability check is inconclusive".into()),
    }
    check_step(world, player.step())
}

/// Returns the world's violation, if any, as an error for this step.
fn check_step(world: &World, step: usize) -> Result<(), CheckError> {
    match world.main().violation() {
        None => Ok(()),
        Some(violation) => {
            Err(format!("step {step}: {}: {}", violation.check, violation.detail).into())
        }
    }
}
