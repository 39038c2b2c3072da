//! The interface between a [`History`](super::History) and the simulation that it records.

use crate::base::action::{Action, ActionError};
use crate::history::timeline::MarkSubject;
use crate::world::World;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::NodeCondition;
use std::fmt::Debug;

/// A deterministic simulation: equal states and equal actions lead to equal states.
/// All times are in microseconds.
pub trait Simulation: Clone {
    /// A change from outside, such as a fault or a request.
    type Action: Clone + Debug;

    /// The initial number of events between checkpoints. Seeking replays up to this many.
    const SNAPSHOT_INTERVAL: u64;

    /// The number of events so far, including actions.
    fn events(&self) -> u64;

    /// The time of the last event.
    fn now(&self) -> u64;

    /// The time of the next event.
    fn next_time(&self) -> Option<u64>;

    /// Runs one event. Returns false if there is none.
    fn step(&mut self) -> bool;

    /// Performs an action as one event.
    ///
    /// # Errors
    /// Why the action is impossible. The state is unchanged.
    fn act_at(&mut self, action: &Self::Action, at: u64) -> Result<(), ActionError>;

    /// A hash of the state that is equal on every platform, but not in every release.
    fn hash(&self) -> u64;

    /// A nonzero digest of the visible state that is equal in every release.
    fn fingerprint(&self) -> u32;

    /// A copy to replay from.
    #[must_use]
    fn checkpoint(&self) -> Self {
        self.clone()
    }

    /// The approximate size of a copy, in bytes.
    fn memory_estimate(&self) -> u64;

    /// Each node's ID with its role, term and condition, for the timeline's lanes.
    fn roles(&self) -> impl Iterator<Item = (u64, (Role, u64, NodeCondition))>;

    /// The timeline marks of the last event. `action` is set if that event was an action.
    fn marks(&self, action: Option<&Self::Action>) -> Vec<MarkSubject>;

    /// If this is a single Raft group, its trace, elections and commits are recorded too.
    fn as_world(&self) -> Option<&World> {
        None
    }
}

impl Simulation for World {
    type Action = Action;

    const SNAPSHOT_INTERVAL: u64 = 256;

    fn events(&self) -> u64 {
        self.main().events
    }

    fn now(&self) -> u64 {
        self.now()
    }

    fn next_time(&self) -> Option<u64> {
        self.next_time()
    }

    fn step(&mut self) -> bool {
        self.step()
    }

    fn act_at(&mut self, action: &Action, at: u64) -> Result<(), ActionError> {
        self.main_mut().act_at(action, at)
    }

    fn hash(&self) -> u64 {
        self.main().hash()
    }

    fn fingerprint(&self) -> u32 {
        self.main().fingerprint()
    }

    fn checkpoint(&self) -> World {
        let mut copy = self.clone();
        copy.drop_step_data();
        copy
    }

    fn memory_estimate(&self) -> u64 {
        self.main().memory_estimate()
    }

    fn roles(&self) -> impl Iterator<Item = (u64, (Role, u64, NodeCondition))> {
        // Node IDs are consecutive, so stop at the first ID that does not exist.
        (1..).map_while(|node| Some((node, self.main().node_status(node)?)))
    }

    fn marks(&self, action: Option<&Action>) -> Vec<MarkSubject> {
        use Action::{ConfirmMap, Propose, Request};
        // Requests from clients and from the nodes themselves get no mark. Every other action is
        // shown as a fault.
        match action {
            None | Some(Request { .. } | Propose { .. } | ConfirmMap(_)) => Vec::new(),
            Some(fault) => vec![MarkSubject::Fault(fault.clone())],
        }
    }

    fn as_world(&self) -> Option<&World> {
        Some(self)
    }
}
