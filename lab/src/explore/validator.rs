//! Runs the reference machine ([`refine`](crate::refine)) along every path through a scope.
//!
//! The machine's state depends on the path to a world, not only on the world. So the search tracks
//! *paths*: pairs of a world and a machine state. Two paths are merged only if both parts are
//! equal, because all continuations then get the same verdict. A complete search therefore
//! validates every schedule, and the first rejected event is a violation.
//!
//! The machine does not see in-flight messages, so many worlds share a machine state. Machine
//! states are interned, and their transitions are memoized.
//!
//! Symmetry reduction applies to paths too, and is verified: each new transition is repeated under
//! one of the permutations, in rotation, and must end in the permuted state.

use super::fingerprint::{Fingerprint, mix};
use super::group::Group;
use super::host::Finding;
use super::index::Index;
use super::table::Table;
use crate::refine::Machine;
use raftwerk_core::trace::Event;

/// A state of the machine.
struct MachineRecord {
    machine: Machine,
    /// This state's contribution to a path's fingerprint, by permutation.
    parts: Box<[u128]>,
}

/// Interned machine states and memoized transitions.
#[derive(Default)]
pub(crate) struct TraceValidator {
    machines: Vec<MachineRecord>,
    index: Index,
    /// Pairs of a machine and a step.
    read: Index,
    /// The resulting machine state for each pair.
    after: Vec<u32>,
}

impl TraceValidator {
    /// Interns a machine state and returns its number.
    pub fn learn(&mut self, group: &Group, machine: Machine) -> u32 {
        let (number, new) = self.index.insert(Fingerprint::of(&machine));
        if new {
            let parts = (0..group.len()).map(|perm| renamed_sum(group, perm, &machine));
            self.machines.push(MachineRecord {
                parts: parts.collect(),
                machine,
            });
        }
        number
    }

    /// A machine state's contribution to a path's fingerprint under a permutation.
    pub fn part(&self, machine: u32, perm: usize) -> u128 {
        self.machines[machine as usize].parts[perm]
    }

    /// The number of distinct machine states.
    pub fn len(&self) -> usize {
        self.machines.len()
    }

    /// The machine state after a node step, or the violation if the machine rejects the step.
    pub fn follow(&mut self, table: &Table, machine: u32, step: u32) -> Result<u32, Finding> {
        let events = &table.step(step).events;
        if events.is_empty() {
            return Ok(machine);
        }
        let key = mix(u128::from(machine) << 32 | u128::from(step));
        if let Some(known) = self.read.find(key) {
            return Ok(self.after[known as usize]);
        }
        let mut after = self.machines[machine as usize].machine.clone();
        read(&mut after, events)?;
        let number = self.learn(&table.group, after);
        self.read.insert(key);
        self.after.push(number);
        self.compare_twins(table, machine, step, number);
        Ok(number)
    }

    /// Verifies that the machine treats all node IDs alike, under one permutation at a time.
    fn compare_twins(&self, table: &Table, machine: u32, step: u32, after: u32) {
        let perms = table.group.len();
        if perms == 1 {
            return;
        }
        let perm = 1 + self.after.len() % (perms - 1);
        let mut twin = renamed(&table.group, perm, &self.machines[machine as usize].machine);
        let events = &table.step(table.twin(step, perm)).events;
        let result = read(&mut twin, events).map(|()| Fingerprint::of(&twin));
        let expected = self.part(after, perm);
        assert_eq!(
            result,
            Ok(expected),
            "the machine favours a node: {events:?}"
        );
    }
}

/// Validates a node's trace events.
pub(crate) fn read(machine: &mut Machine, events: &[Event]) -> Result<(), Finding> {
    let mut events = events.iter();
    events
        .try_for_each(|event| machine.accept(event))
        .map_err(|rejection| Finding::new("Refinement", rejection.to_string()))
}

fn renamed(group: &Group, perm: usize, machine: &Machine) -> Machine {
    machine.renamed(&|node| group.node(perm, node))
}

fn renamed_sum(group: &Group, perm: usize, machine: &Machine) -> u128 {
    match perm {
        0 => Fingerprint::of(machine),
        _ => Fingerprint::of(&renamed(group, perm, machine)),
    }
}
