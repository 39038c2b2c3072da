//! Random walks through a scope, validated by the reference machine ([`refine`](crate::refine)).
//!
//! Each walk starts in the initial state and takes random steps, seeded by its number, until none
//! is enabled or it reaches the length limit. Walks go far deeper than an incomplete search. A
//! complete search already covers them, but with interned nodes and machines (`table`, `validator`).
//! Each walk uses fresh instances, so it also checks that merging states was sound.
//!
//! The search's per-step checks apply to walks too.

use super::action::Action;
use super::cluster_checks;
use super::host::Finding;
use super::moves::{Effect, Moves};
use super::replay::Replay;
use super::validator;
use super::world::World;
use crate::refine::Machine;
use raftwerk_sim::{Purpose, Stream};

/// The maximum length of a walk.
const STEPS: usize = 200;

/// Trace validation totals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// Paths searched: distinct pairs of a world and a machine state.
    pub ways: u64,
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

/// Validates one walk.
struct Reader {
    replay: Replay,
    machine: Machine,
}

impl Reader {
    /// Starts where the search begins.
    fn new(moves: &Moves, prelude: &[Action]) -> Result<Reader, Finding> {
        let (replay, first) = Replay::new(&moves.table, moves.scope.nodes);
        let (config, members) = (&moves.table.setting.config, &moves.table.setting.members);
        let leases = config.switches.lease_reads;
        let quiet_period = leases.then_some(config.timing.election_min);
        let machine = Machine::new(members).with_quiet_period(quiet_period);
        let mut reader = Reader { replay, machine };
        validator::read(&mut reader.machine, &first)?;
        for action in prelude {
            reader.follow(moves, *action)?;
        }
        Ok(reader)
    }

    fn follow(&mut self, moves: &Moves, action: Action) -> Result<(), Finding> {
        let events = self.replay.act(&moves.table, action);
        validator::read(&mut self.machine, &events)
    }
}

/// The reference machine after the prelude.
pub(crate) fn first(moves: &Moves, prelude: &[Action]) -> Result<Machine, Finding> {
    Reader::new(moves, prelude).map(|reader| reader.machine)
}

/// Runs a scope's random walks from its initial state, stopping at the first violation.
pub(crate) fn walk(
    moves: &mut Moves,
    start: &World,
    prelude: &[Action],
    validated: &mut Coverage,
) -> Option<FailingPath> {
    (0..moves.scope.walks).find_map(|number| one(moves, start, prelude, number, validated).err())
}

/// One walk.
fn one(
    moves: &mut Moves,
    start: &World,
    prelude: &[Action],
    number: u64,
    validated: &mut Coverage,
) -> Result<(), FailingPath> {
    let mut rng = Stream::new(number, Purpose::Walk, 0);
    let mut path = Vec::new();
    let mut reader = Reader::new(moves, prelude).map_err(|found| (Vec::new(), found))?;
    let (mut world, mut after, mut options) = (start.clone(), World::default(), Vec::new());
    moves.options(&world, &mut options);
    while !options.is_empty() && path.len() < STEPS {
        let action = options.swap_remove(rng.below(options.len() as u64) as usize);
        let moved = match moves.act(&world, action, &mut after) {
            Effect::Nothing => continue,
            Effect::World(moved) => moved,
            Effect::Finding(finding) => {
                path.push(action);
                return Err((path, finding));
            }
        };
        path.push(action);
        let sound = moved.map_or(Ok(()), |node| {
            cluster_checks::check(&after, &moves.table, &moves.chains, node)
        });
        let read = sound.and_then(|()| reader.follow(moves, action));
        read.map_err(|found| (path.clone(), found))?;
        std::mem::swap(&mut world, &mut after);
        moves.options(&world, &mut options);
    }
    validated.walks += 1;
    validated.steps += path.len() as u64;
    validated.events += reader.machine.accepted() as u64;
    Ok(())
}

/// Why the reference machine rejects a counterexample's path, if it does.
pub(crate) fn read(
    moves: &Moves,
    prelude: &[Action],
    path: &[Action],
    validated: &mut Coverage,
) -> Option<String> {
    let mut accepted = 0;
    let mut follow = || {
        let mut reader = Reader::new(moves, prelude)?;
        for action in path {
            accepted = reader.machine.accepted();
            reader.follow(moves, *action)?;
        }
        accepted = reader.machine.accepted();
        Ok(())
    };
    let result: Result<(), Finding> = follow();
    validated.walks += 1;
    validated.steps += path.len() as u64;
    validated.events += accepted as u64;
    result.err().map(|found| found.detail)
}
