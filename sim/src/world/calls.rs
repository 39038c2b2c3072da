//! Requests from workloads, and from a node to its own replicas.
//!
//! A workload numbers its requests. The reply is a [`NodeEvent::Replied`](crate::NodeEvent::Replied) with
//! that number, from the replica that served it. All functions panic if there is no such node.

use super::World;
use crate::action::{self, Action};
use crate::node::Caller;
use raftwerk_core::{Members, NodeId, Time};
use raftwerk_kv::KeyValue;
use raftwerk_node::forward::End;
use raftwerk_node::locks::Waiter;
use raftwerk_node::members::target;
use raftwerk_node::node::{Call, Failure, Input, LockStep, OwnReplica, Step, Work};
use raftwerk_node::{AdminRequest, Request};

use raftwerk_wire::view::NodeCondition;

/// A node's output for a workload's call.
#[derive(Clone, Debug)]
pub enum CallEvent {
    /// The call with this number has failed.
    Ended(u64, End<Box<Failure>>),
    /// The lock waiter with this number requests a step.
    Lock(u64, LockStep),
}

/// A workload's input to a lock waiter.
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

/// The low bits of a waiter's number. The higher bits hold the group index, which routes the waiter's steps.
const LOCK_NUMBER_BITS: u32 = 48;

/// Converts an `Output::Lock` to its group index and event.
pub(crate) fn lock_event(number: u64, step: LockStep) -> (usize, CallEvent) {
    let group = (number >> LOCK_NUMBER_BITS) as usize;
    (
        group,
        CallEvent::Lock(number % (1 << LOCK_NUMBER_BITS), step),
    )
}

impl World {
    /// Whether a node accepts input now.
    pub(super) fn is_free(&self, node: u64) -> bool {
        let node = &self.nodes[node as usize - 1];
        node.condition == NodeCondition::Up && node.busy_until.is_none()
    }

    /// Sends a request to a node's replica, as one event. Returns false if the node accepts no input now.
    pub fn call(&mut self, node: u64, number: u64, request: Request) -> bool {
        if !self.is_free(node) {
            return false;
        }
        self.begin(self.now);
        let (group, until) = (self.index, Time::NEVER);
        self.request(
            node,
            request,
            Caller::Workload {
                group,
                number,
                until,
            },
        );
        self.settle();
        true
    }

    /// Starts a call at a node. Its client waits until `give_up`, in simulation time. Returns false
    /// if the node is not running.
    pub fn begin_call(&mut self, node: u64, number: u64, mut call: Call, give_up: u64) -> bool {
        let node = &self.nodes[node as usize - 1];
        if node.condition != NodeCondition::Up {
            return false;
        }
        (call.group, call.replica) = (node.group, OwnReplica::Only(node.id));
        let caller = Caller::Workload {
            group: self.index,
            number,
            until: node.time(give_up),
        };
        self.tell(node.machine, Input::Call(call, caller));
        true
    }

    /// Passes an input to a lock waiter, if its node is running.
    pub fn tell_lock(&mut self, node: u64, number: u64, input: LockInput) {
        let (machine, group) = (self.nodes[node as usize - 1].machine, self.number);
        let number = (self.index as u64) << LOCK_NUMBER_BITS | number;
        let input = match input {
            LockInput::Begin(waiter) => Input::WaitForLock {
                number,
                replica: (group, node),
                waiter: waiter.into(),
                caller: Caller::Nobody,
            },
            LockInput::Read(revision, found) => Input::LockRead(number, revision, found),
            LockInput::Wrote(revision) => Input::LockWrote(number, revision),
            LockInput::Leave => Input::LeaveLock(number),
        };
        self.tell(machine, input);
    }

    /// Takes the call and lock waiter events since the last call.
    pub fn take_call_events(&mut self) -> Vec<CallEvent> {
        std::mem::take(&mut self.call_events)
    }

    /// Sends a request to a node's replica, and drains the replica.
    pub(super) fn request(&mut self, node: u64, request: Request, caller: Caller) {
        let at = node as usize - 1;
        let now = self.nodes[at].time(self.now);
        if self.node_mut(at).submit(now, request, caller).is_some() {
            self.input_given(at, 0);
            self.drain(at, 0);
        }
    }

    /// Feeds a node's replica all the work that its process has queued for it. The journal records
    /// equivalent actions, so that the group can be replayed without the rest of its cluster.
    pub(crate) fn drain_inputs(&mut self, node: u64) {
        let at = node as usize - 1;
        while let Some(process) = self.node(at).process
            && let Some(work) = process.next_work(self.nodes[at].group)
        {
            // A request that the core rejects changes nothing, and a replay would skip it.
            let what = self
                .journal
                .as_ref()
                .and_then(|_| self.action_for(node, work));
            let what = what.filter(|what| match work {
                Work::Request(Request::Admin(_)) => self.setup.as_server || self.may(what).is_ok(),
                _ => true,
            });
            self.begin(self.now);
            if let Some(what) = what {
                self.note(what);
            }
            self.pass_on(at);
            // A server drains once per batch, which a journal cannot express.
            while self.setup.as_server && self.pass_on(at) {}
            self.drain(at, 0);
            self.settle();
        }
    }

    fn action_for(&self, node: u64, work: Work) -> Option<Action> {
        let Work::Request(request) = work else {
            return Some(Action::TimeOut(node));
        };
        Some(match request {
            Request::Write(entry) => Action::Propose {
                node,
                entry: action::entry::token(entry, self.store(node)?),
            },
            Request::Read { .. } => Action::Confirm(node),
            // No action can express a guard. Only the workloads of `raftwerk-lab` use one.
            Request::Guarded(..) => return None,
            Request::Admin(AdminRequest::Transfer(to)) => Action::Transfer { node, to: *to },
            Request::Admin(AdminRequest::Reconfigure(members)) => reconfigure(node, members),
            Request::Admin(AdminRequest::Change(change)) => {
                let in_force = &self.raft(node)?.view().membership()?.members;
                reconfigure(node, &target(in_force, change, |_| false).ok()?)
            }
        })
    }

    /// Feeds a node's replica the next work item from its process. Returns false if there is none.
    fn pass_on(&mut self, at: usize) -> bool {
        let now = self.nodes[at].time(self.now);
        if !self
            .node_mut(at)
            .hosted()
            .is_some_and(|(process, mut host)| {
                process.step(now, host.group, Step::Queued, &mut host)
            })
        {
            return false;
        }
        self.input_given(at, 0);
        while let Some(reply) = self.node_mut(at).next_reply(now) {
            self.reply(reply);
        }
        true
    }
}

/// The action that asks a leader to change to these members.
pub(super) fn reconfigure(node: u64, members: &Members) -> Action {
    let ids = |nodes: &[NodeId]| nodes.iter().map(|id| id.0).collect();
    Action::Reconfigure {
        node,
        voters: ids(&members.voters),
        learners: ids(&members.learners),
    }
}
