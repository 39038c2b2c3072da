//! One Raft group of a world: the hosts of its replicas, its clients, its checks and its journal.

mod access;
mod queries;
mod view;

use crate::base::action::TimedAction;
use crate::base::setup::Setup;
use crate::world::checks::Checks;
use crate::world::clients::{Client, Env};
use crate::world::event_loop::CallEvent;
use crate::world::machine::Machine;
use crate::world::node::{Node, NodeMut};
pub use access::GroupMut;
use raftwerk_wire::ids::GroupId;
use std::sync::Arc;
pub use view::GroupView;

/// A Raft group. If a key range loses its quorum, a forced recovery gives it a new group with the
/// same number, and the old group keeps running.
#[derive(Clone, Debug)]
pub struct Group {
    /// The group's position among all groups of the world. Unlike `number`, it is unique.
    pub(crate) index: usize,
    /// The group's number in the routing table; 0 for `main`, which stores that table.
    pub(crate) number: GroupId,
    /// The number of times its range had been recovered when the group was created.
    pub(crate) recoveries: u64,
    /// The creation time. Journal times are relative to it.
    pub(crate) created_at: u64,
    /// The time at which a recovery replaced the group.
    pub(crate) replaced_at: Option<u64>,
    /// The current setup.
    pub(crate) setup: Arc<Setup>,
    /// The initial setup.
    pub(crate) initial_setup: Arc<Setup>,
    /// The number of events so far, including actions.
    pub(crate) events: u64,
    /// Each replica's simulated disk and clock, in ID order from 1.
    pub(crate) nodes: Vec<Node>,
    pub(crate) clients: Vec<Client>,
    pub(crate) checks: Checks,
    /// The actions that replay this group, if recording is enabled.
    pub(crate) journal: Option<Vec<TimedAction>>,
    /// For a range: the cut links that `journal` has recorded, as (sender, receiver).
    pub(crate) recorded_cuts: Vec<(u64, u64)>,
    /// Events that the test workloads have not taken yet: failed requests, and the reads and writes
    /// that a client must perform next while it waits for a distributed lock.
    pub(crate) call_events: Vec<CallEvent>,
}

impl Group {
    /// A group without replicas.
    pub(crate) fn new(index: usize, setup: &Setup, created_at: u64) -> Group {
        let initial_setup = Arc::new(setup.clone());
        Group {
            index,
            number: GroupId(0),
            recoveries: 0,
            created_at,
            replaced_at: None,
            setup: initial_setup.clone(),
            initial_setup,
            events: 0,
            nodes: Vec::new(),
            clients: (1..=setup.clients)
                .map(|id| Client::new(setup, id))
                .collect(),
            checks: Checks::of(setup),
            journal: None,
            recorded_cuts: Vec::new(),
            call_events: Vec::new(),
        }
    }

    /// Borrows a node together with its machine and this group's checks.
    pub(crate) fn borrow_node<'a>(
        &'a mut self,
        node_index: usize,
        machines: &'a mut [Machine],
    ) -> NodeMut<'a> {
        let node = &mut self.nodes[node_index];
        NodeMut {
            machine: &mut machines[node.machine_id.index()],
            node,
            checks: &mut self.checks,
        }
    }

    /// Borrows a client together with the context in which it acts.
    pub(crate) fn client_and_env(
        &mut self,
        client_index: usize,
        now: u64,
    ) -> (&mut Client, Env<'_>) {
        let setup = &*self.setup;
        let checks = &mut self.checks;
        (&mut self.clients[client_index], Env { now, setup, checks })
    }

    /// Runs the checks that follow each input to a node.
    pub(crate) fn check_input(&mut self, node_index: usize, machines: &[Machine]) {
        self.nodes[node_index].summary = self.checks.on_input(&self.nodes, machines, node_index);
    }

    /// Checks that the committed entries from `index` on are still on a quorum of disks.
    pub(crate) fn check_disks_from(&mut self, index: u64) {
        self.checks.on_disk_truncated(&self.nodes, index);
    }
}
