//! Requests from workloads, and from a node to its own replicas.
//!
//! A workload numbers its requests. The reply is a
//! [`NodeEvent::Replied`](crate::NodeEvent::Replied) with that number, from the replica that served
//! it. All functions panic if there is no such node.

use super::{GroupMut, GroupView};
use crate::base::action::{self, Action};
use crate::base::cause::NO_CAUSE;
use crate::world::node::Caller;
use raftwerk_core::{Members, Time};
use raftwerk_kv::KeyValue;
use raftwerk_node::forward::RequestError;
use raftwerk_node::locks::Waiter;
use raftwerk_node::members::apply_change;
use raftwerk_node::node::{
    AttemptError, Call, Input, LocalReplicaPolicy, LockStep, MAIN, ReplicaWork, Work,
};
use raftwerk_node::{AdminRequest, ReplicaRequest};
use raftwerk_wire::ids::ReplicaId;

use raftwerk_wire::view::NodeCondition;

/// A node's output for a *call*: a request from a test workload, which identifies it by a number.
#[derive(Clone, Debug)]
pub enum CallEvent {
    /// The call with this number has failed.
    Ended(u64, RequestError<Box<AttemptError>>),
    /// The lock waiter with this number needs the workload to perform a step, such as a read or
    /// write.
    Lock(u64, LockStep),
}

/// A workload's input to a lock waiter, the server task that waits until a client holds a lock.
#[derive(Clone, Debug)]
pub enum LockInput {
    /// Starts the waiter.
    Begin(Waiter),
    /// The revision and the keys that the waiter's read returned.
    Read(u64, Vec<KeyValue>),
    /// The revision of the waiter's write, if it succeeded.
    Wrote(Option<u64>),
    /// Ends the call.
    Leave,
}

/// A process runs the lock waiters of all its Raft groups, and identifies each by one number. This
/// many low bits hold the workload's own number for the waiter. The bits above them hold the
/// group's index, so that the waiter's outputs can be returned to the right group.
const LOCK_NUMBER_BITS: u32 = 48;

/// Splits a waiter's number. Returns the group's index, and the event for that group's workload.
pub(crate) fn lock_event(number: u64, step: LockStep) -> (usize, CallEvent) {
    let group = (number >> LOCK_NUMBER_BITS) as usize;
    (
        group,
        CallEvent::Lock(number % (1 << LOCK_NUMBER_BITS), step),
    )
}

impl GroupView<'_> {
    /// Whether a node accepts input now.
    pub(super) fn accepts_input(self, node: u64) -> bool {
        let node = &self.nodes[node as usize - 1];
        node.condition == NodeCondition::Up && node.busy_until.is_none()
    }
}

impl GroupMut<'_> {
    /// Sends a test workload's request to a node's replica, as one event. The reply carries
    /// `number`. Returns false if the node accepts no input now.
    pub fn call(&mut self, node: ReplicaId, number: u64, request: ReplicaRequest) -> bool {
        if !self.as_view().accepts_input(node.0) {
            return false;
        }
        self.begin_event(self.world.now);
        let group = self.index;
        // The caller waits for the reply without a deadline.
        let until = Time::NEVER;
        self.request(
            node.0,
            request,
            Caller::Workload {
                group,
                number,
                until,
            },
        );
        self.end_event();
        true
    }

    /// Like [`call`](Self::call), but through the server's routing, forwarding and retries. The
    /// client waits until `deadline`, in simulation time. Returns false if the node is not running.
    pub fn begin_call(
        &mut self,
        node: ReplicaId,
        number: u64,
        mut call: Call,
        deadline: u64,
    ) -> bool {
        let node = &self.nodes[node.0 as usize - 1];
        if node.condition != NodeCondition::Up {
            return false;
        }
        call.group = node.group;
        // If the machine serves the call itself, it must use exactly this replica.
        call.replica = LocalReplicaPolicy::Only(ReplicaId(node.id));
        let caller = Caller::Workload {
            group: self.index,
            number,
            until: node.time(deadline),
        };
        self.world
            .send_input(node.machine_id, Input::Call(call, caller));
        true
    }

    /// Passes an input to a *lock waiter*, the server's state machine for a client that waits for a
    /// distributed lock. `number` is the workload's ID for it. Does nothing if the node is down.
    pub fn send_lock_input(&mut self, node: ReplicaId, number: u64, input: LockInput) {
        let machine = self.nodes[node.0 as usize - 1].machine_id;
        let group = self.number;
        // Put the group's index in the high bits of the waiter's ID. `lock_event` uses it to route
        // the waiter's outputs back to this group.
        let number = (self.index as u64) << LOCK_NUMBER_BITS | number;
        let input = match input {
            LockInput::Begin(waiter) => Input::WaitForLock {
                number,
                replica: (group, node),
                waiter: waiter.into(),
                caller: Caller::Discard,
            },
            LockInput::Read(revision, items) => Input::LockReadDone(number, revision, items),
            LockInput::Wrote(revision) => Input::LockWriteDone(number, revision),
            LockInput::Leave => Input::LeaveLock(number),
        };
        self.world.send_input(machine, input);
    }

    /// Takes the events of calls and lock waiters that have not been taken yet.
    pub fn take_call_events(&mut self) -> Vec<CallEvent> {
        std::mem::take(&mut self.call_events)
    }

    /// Sends a request to a node's replica, and performs the resulting outputs.
    pub(super) fn request(&mut self, node: u64, request: ReplicaRequest, caller: Caller) {
        let node_index = node as usize - 1;
        let now = self.nodes[node_index].time(self.world.now);
        if self
            .node_mut(node_index)
            .submit(now, request, caller)
            .is_some()
        {
            self.after_input(node_index, NO_CAUSE);
            // An admin request to a range is queued behind the range's batched writes.
            let is_batched_range = self.setup.as_server && self.setup.group != MAIN;
            while is_batched_range && self.step_queued_work(node_index) {}
            self.drain(node_index, NO_CAUSE);
        }
    }

    /// Feeds a node's replica the requests and elections that its server process has queued for it.
    ///
    /// If the Raft group keeps a *journal* (a list of actions from which it can be replayed without
    /// the rest of its cluster), each item is also recorded there as the equivalent action.
    pub(crate) fn drain_inputs(&mut self, node: u64) {
        let node_index = node as usize - 1;
        while let Some(process) = self.node(node_index).process
            && let Some(work) = process.next_work(self.nodes[node_index].group)
        {
            let action = if self.journal.is_some() {
                self.action_for(node, work)
            } else {
                None
            };
            // If the core is going to reject an admin request, the request changes nothing, so
            // leave it out of the journal. The exception is `as_server` (the replicas use the real
            // server's options), where every request is recorded.
            let action = action.filter(|action| match work {
                Work::Request(ReplicaRequest::Admin(_)) => {
                    self.setup.as_server || self.validate_action(action).is_ok()
                }
                _ => true,
            });
            self.begin_event(self.world.now);
            if let Some(action) = action {
                self.record_action(action);
            }
            self.step_queued_work(node_index);
            // With `as_server`, feed all queued items before polling for outputs, as the real
            // server does. Otherwise poll after each item, as a replay does after each action.
            while self.setup.as_server && self.step_queued_work(node_index) {}
            self.drain(node_index, NO_CAUSE);
            self.end_event();
        }
    }

    /// The action that has the same effect as a work item, so that a replay can repeat the item.
    /// `None` if there is no such action.
    fn action_for(&self, node: u64, work: Work) -> Option<Action> {
        // Work is either a request or an order to start an election.
        let Work::Request(request) = work else {
            return Some(Action::TimeOut(node));
        };
        Some(match request {
            ReplicaRequest::Write(entry) => Action::Propose {
                node,
                entry: action::entry::encode_delta(entry, self.as_view().store(node)?),
            },
            // A process reads only to confirm that its routing table is current.
            ReplicaRequest::Read { .. } => Action::ConfirmMap(node),
            // No action can express a request that is valid only while a lease is held. Only the
            // test workloads of `raftwerk-lab` send such requests.
            ReplicaRequest::Guarded(..) => return None,
            ReplicaRequest::Admin(AdminRequest::Transfer(to)) => Action::Transfer {
                node,
                to: to.map(|id| id.0),
            },
            ReplicaRequest::Admin(AdminRequest::Reconfigure(members)) => reconfigure(node, members),
            ReplicaRequest::Admin(AdminRequest::Change(change)) => {
                let active = &self.as_view().raft(node)?.view().membership()?.members;
                // The action names the whole new membership, so compute it from the single change.
                let is_id_used = |_| false;
                let target = apply_change(active, change, is_id_used).ok()?;
                reconfigure(node, &target)
            }
        })
    }

    /// Feeds a node's replica the next work item from its process. Returns false if there is none.
    fn step_queued_work(&mut self, node_index: usize) -> bool {
        let now = self.nodes[node_index].time(self.world.now);
        let had_work =
            self.node_mut(node_index)
                .process_and_host()
                .is_some_and(|(process, mut host)| {
                    process.step(now, host.group, ReplicaWork::Queued, &mut host)
                });
        if !had_work {
            return false;
        }
        self.after_input(node_index, NO_CAUSE);
        while let Some(reply) = self.node_mut(node_index).next_reply(now) {
            self.reply(reply);
        }
        true
    }
}

/// The action that asks a leader to change to these members.
pub(super) fn reconfigure(node: u64, members: &Members) -> Action {
    let ids = |nodes: &[ReplicaId]| nodes.iter().map(|id| id.0).collect();
    Action::Reconfigure {
        node,
        voters: ids(&members.voters),
        learners: ids(&members.learners),
    }
}
