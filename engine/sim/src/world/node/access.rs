//! Pairs a replica's host with the machine whose process contains the replica.

use super::{Caller, Node, Process, SimReplica};
use crate::world::checks::Checks;
use crate::world::machine::Machine;
use raftwerk_core::Raft;
use raftwerk_kv::Store;
use raftwerk_node::node::Input;
use raftwerk_wire::view::NodeCondition::Crashed;
use std::ops::{Deref, DerefMut};

/// Read access to a replica and its host.
#[derive(Clone, Copy)]
pub(crate) struct NodeRef<'a> {
    node: &'a Node,
    /// `None` unless the replica runs.
    pub process: Option<&'a Process>,
}

/// Write access to a replica, its host and its group's checks.
pub(crate) struct NodeMut<'a> {
    pub node: &'a mut Node,
    pub machine: &'a mut Machine,
    pub checks: &'a mut Checks,
}

impl Node {
    /// Pairs this simulated disk and clock with the server process that contains the replica.
    pub fn with_process<'a>(&'a self, machines: &'a [Machine]) -> NodeRef<'a> {
        NodeRef::new(self, &machines[self.machine_id.index()])
    }
}

impl<'a> NodeRef<'a> {
    fn new(node: &'a Node, machine: &'a Machine) -> NodeRef<'a> {
        let process = machine
            .process
            .as_deref()
            .filter(|_| node.condition != Crashed);
        NodeRef { node, process }
    }

    pub fn replica(self) -> Option<&'a SimReplica> {
        Some(&self.process?[self.group])
    }

    pub fn raft(self) -> Option<&'a Raft> {
        Some(self.replica()?.raft())
    }

    pub fn store(self) -> Option<&'a Store> {
        Some(self.replica()?.store())
    }
}

impl NodeMut<'_> {
    /// Reborrows this for reading.
    pub fn reborrow(&self) -> NodeRef<'_> {
        NodeRef::new(self.node, self.machine)
    }

    /// The process, while the replica runs.
    pub fn process_mut(&mut self) -> Option<&mut Process> {
        self.machine
            .process_mut()
            .filter(|_| self.node.condition != Crashed)
    }

    /// Passes an input to the machine's server process, if the replica runs. `now` is simulation
    /// time, which is converted to the node's local time.
    pub fn send_input(&mut self, now: u64, input: Input<Caller>) {
        let now = self.time(now);
        if let Some(process) = self.process_mut() {
            process.handle(now, input);
        }
    }

    /// Passes an input to the replica, if it runs.
    pub fn input(&mut self, now: u64, input: raftwerk_node::ReplicaInput) {
        self.send_input(now, Input::Replica(self.node.group, input));
    }
}

impl Deref for NodeRef<'_> {
    type Target = Node;

    fn deref(&self) -> &Node {
        self.node
    }
}

impl Deref for NodeMut<'_> {
    type Target = Node;

    fn deref(&self) -> &Node {
        self.node
    }
}

impl DerefMut for NodeMut<'_> {
    fn deref_mut(&mut self) -> &mut Node {
        self.node
    }
}
