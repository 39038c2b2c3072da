//! Runs the [reference machine](crate::trace_validation) along every path through a scope.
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
use super::host::Finding;
use super::index::Index;
use super::symmetry::Symmetries;
use super::table::Table;
use crate::trace_validation::Machine;
use raftwerk_core::trace::Event;

/// An interned state of the reference machine.
struct MachineRecord {
    machine: Machine,
    /// The hash of this state under each permutation of the node IDs. The search adds it to the
    /// cluster state's hash, to tell apart paths that leave the machine in different states.
    permuted_hashes: Box<[u128]>,
}

/// Interned machine states and memoized transitions.
#[derive(Default)]
pub(crate) struct TraceValidator {
    machines: Vec<MachineRecord>,
    index: Index,
    /// The memoized transitions, keyed by machine state and node step.
    transitions: Index,
    /// The resulting machine state of each transition.
    after: Vec<u32>,
}

impl TraceValidator {
    /// Interns a machine state and returns its number.
    pub fn intern(&mut self, symmetries: &Symmetries, machine: Machine) -> u32 {
        let (number, is_new) = self.index.insert(Fingerprint::of(&machine));
        if is_new {
            let hashes =
                (0..symmetries.len()).map(|perm| permuted_fingerprint(symmetries, perm, &machine));
            self.machines.push(MachineRecord {
                permuted_hashes: hashes.collect(),
                machine,
            });
        }
        number
    }

    /// The hash of a machine state with its node IDs permuted by permutation number `perm`.
    pub fn permuted_hash(&self, machine: u32, perm: usize) -> u128 {
        self.machines[machine as usize].permuted_hashes[perm]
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
        if let Some(known) = self.transitions.find(key) {
            return Ok(self.after[known as usize]);
        }
        let mut after = self.machines[machine as usize].machine.clone();
        validate(&mut after, events)?;
        let number = self.intern(&table.symmetries, after);
        self.transitions.insert(key);
        self.after.push(number);
        self.verify_symmetry(table, machine, step, number);
        Ok(number)
    }

    /// Verifies that the reference machine treats all node IDs alike, which symmetry reduction relies on.
    ///
    /// The node step `step` has taken the machine from state `machine` to state `after`. If the node IDs
    /// in `machine` and `step` are permuted, the result must be `after` with the same IDs permuted.
    fn verify_symmetry(&self, table: &Table, machine: u32, step: u32, after: u32) {
        let perms = table.symmetries.len();
        if perms == 1 {
            return;
        }
        // Each call checks only one permutation, to save time. The number of memoized transitions
        // grows with every call, so it rotates through all of them except 0, the identity.
        let perm = 1 + self.after.len() % (perms - 1);
        let mut permuted = renamed(
            &table.symmetries,
            perm,
            &self.machines[machine as usize].machine,
        );
        let events = &table.step(table.permuted(step, perm)).events;
        let result = validate(&mut permuted, events).map(|()| Fingerprint::of(&permuted));
        let expected = self.permuted_hash(after, perm);
        assert_eq!(
            result,
            Ok(expected),
            "the reference machine depends on node IDs: {events:?}"
        );
    }
}

/// Validates a node's trace events. A rejected event fails the "Refinement" check: the real node has
/// done something that the reference machine does not allow.
pub(crate) fn validate(machine: &mut Machine, events: &[Event]) -> Result<(), Finding> {
    let mut events = events.iter();
    events
        .try_for_each(|event| machine.accept(event))
        .map_err(|rejection| Finding::new("Refinement", rejection.to_string()))
}

fn renamed(symmetries: &Symmetries, perm: usize, machine: &Machine) -> Machine {
    machine.renamed(&|node| symmetries.node(perm, node))
}

fn permuted_fingerprint(symmetries: &Symmetries, perm: usize, machine: &Machine) -> u128 {
    match perm {
        0 => Fingerprint::of(machine),
        _ => Fingerprint::of(&renamed(symmetries, perm, machine)),
    }
}
