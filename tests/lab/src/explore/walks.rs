//! Random walks through a scope, validated by the [reference machine](crate::trace_validation).
//!
//! Each walk starts in the initial state and takes random steps, seeded by its number, until none
//! is enabled or it reaches the length limit. Walks go far deeper than an incomplete search.
//!
//! They are useful after a complete search too. The search treats states with equal fingerprints as one,
//! and reuses cached steps. A walk replays its actions on fresh nodes and a fresh reference machine,
//! so it can reveal a bug that such a merge has hidden.
//!
//! The search's per-step checks apply to walks too.

use super::action::Action;
use super::cluster_checks;
use super::host::Finding;
use super::replay::Replay;
use super::transition::{Effect, Model};
use super::validator;
use super::world::World;
use crate::trace_validation::Machine;
use raftwerk_sim::{Purpose, Stream};

/// The maximum length of a walk.
const MAX_STEPS: usize = 200;

/// Trace validation totals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// Paths searched: distinct pairs of a world and a machine state.
    pub paths_visited: u64,
    /// Distinct machine states.
    pub machines: usize,
    /// Walks validated. A counterexample's path counts as one.
    pub walks: u64,
    /// Node steps validated, on paths and walks.
    pub steps: u64,
    /// Events accepted.
    pub events: u64,
}

/// A path and the violation at its end.
pub(crate) type FailingPath = (Vec<Action>, Finding);

/// Replays actions on fresh nodes, and checks their trace events against the reference machine, a
/// separate implementation of the Raft paper's rules.
struct WalkValidator {
    replay: Replay,
    machine: Machine,
}

impl WalkValidator {
    /// Boots the nodes and runs the prelude.
    fn new(model: &Model, prelude: &[Action]) -> Result<WalkValidator, Finding> {
        let (replay, boot_events) = Replay::new(&model.table, model.scope.nodes);
        let config = &model.table.env.config;
        let members = &model.table.env.members;
        let leases = config.switches.lease_reads;
        let quiet_period = leases.then_some(config.timing.election_min);
        let machine = Machine::new(members).with_quiet_period(quiet_period);
        let mut walker = WalkValidator { replay, machine };
        validator::validate(&mut walker.machine, &boot_events)?;
        for action in prelude {
            walker.replay_and_validate(model, *action)?;
        }
        Ok(walker)
    }

    fn replay_and_validate(&mut self, model: &Model, action: Action) -> Result<(), Finding> {
        let events = self.replay.act(&model.table, action);
        validator::validate(&mut self.machine, &events)
    }
}

/// The reference machine after the prelude.
pub(crate) fn machine_after_prelude(model: &Model, prelude: &[Action]) -> Result<Machine, Finding> {
    WalkValidator::new(model, prelude).map(|walker| walker.machine)
}

/// Runs a scope's random walks from its initial state, stopping at the first violation.
pub(crate) fn walk(
    model: &mut Model,
    start: &World,
    prelude: &[Action],
    totals: &mut Coverage,
) -> Option<FailingPath> {
    (0..model.scope.walks).find_map(|seed| walk_once(model, start, prelude, seed, totals).err())
}

/// Takes random actions from `start`, and checks each step.
fn walk_once(
    model: &mut Model,
    start: &World,
    prelude: &[Action],
    seed: u64,
    totals: &mut Coverage,
) -> Result<(), FailingPath> {
    let stream_owner = 0;
    let mut rng = Stream::new(seed, Purpose::Walk, stream_owner);
    let mut path = Vec::new();
    let mut walker = WalkValidator::new(model, prelude).map_err(|finding| (Vec::new(), finding))?;
    let mut world = start.clone();
    let mut after = World::default();
    let mut actions = Vec::new();
    model.enabled_actions(&world, &mut actions);
    while !actions.is_empty() && path.len() < MAX_STEPS {
        // Draw without replacement, so that an action without effect is not tried again.
        let action = actions.swap_remove(rng.below(actions.len() as u64) as usize);
        let stepped_node = match model.act(&world, action, &mut after) {
            Effect::Nothing => continue,
            Effect::Changed { stepped_node } => stepped_node,
            Effect::Finding(finding) => {
                path.push(action);
                return Err((path, finding));
            }
        };
        path.push(action);
        // The invariants across nodes can only have changed if a node took a step.
        let invariants = match stepped_node {
            Some(node) => cluster_checks::check(&after, &model.table, &model.committed_logs, node),
            None => Ok(()),
        };
        if let Err(finding) = invariants.and_then(|()| walker.replay_and_validate(model, action)) {
            return Err((path, finding));
        }
        std::mem::swap(&mut world, &mut after);
        model.enabled_actions(&world, &mut actions);
    }
    totals.walks += 1;
    totals.steps += path.len() as u64;
    totals.events += walker.machine.accepted() as u64;
    Ok(())
}

/// Validates a counterexample's path, and returns the reference machine's rejection, if any.
pub(crate) fn rejection_reason(
    model: &Model,
    prelude: &[Action],
    path: &[Action],
    totals: &mut Coverage,
) -> Option<String> {
    // Counts the trace events of all steps before the first rejected one, for `totals`.
    let mut accepted_events = 0;
    let mut replay_path = || {
        let mut walker = WalkValidator::new(model, prelude)?;
        for action in path {
            accepted_events = walker.machine.accepted();
            walker.replay_and_validate(model, *action)?;
        }
        accepted_events = walker.machine.accepted();
        Ok(())
    };
    let result: Result<(), Finding> = replay_path();
    totals.walks += 1;
    totals.steps += path.len() as u64;
    totals.events += accepted_events as u64;
    result.err().map(|finding| finding.detail)
}
