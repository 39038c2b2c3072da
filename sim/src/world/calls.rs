//! The requests that come from no client: those that a node has for its own replica, and those of a
//! laboratory. That asks one replica, or makes a call that the node takes to the leader, and carries what
//! nodes forward to each other.
//!
//! Each request of a laboratory has a number of its choice. The answer of a node's own replica is a
//! [`NodeEvent::Replied`](crate::NodeEvent::Replied) with that number. All functions panic if there is no
//! such node.

use super::World;
use crate::intervention::{self, Intervention};
use crate::node::Caller;
use raftwerk_core::{Members, NodeId, Time};
use raftwerk_kv::KeyValue;
use raftwerk_node::forward::{End, Outcome};
use raftwerk_node::locks::Waiter;
use raftwerk_node::members::target;
use raftwerk_node::node::{
    Attempt, AttemptId, AttemptResult, Call, Failure, Input, LockStep, MAIN, Output, OwnReplica,
    Step, Work,
};
use raftwerk_node::{AdminRequest, Reply, Request};
use raftwerk_wire::client::Problem;
use raftwerk_wire::view::NodeCondition;

/// What a node has to say about its calls.
#[derive(Clone, Debug)]
pub enum CallNews {
    /// It forwards a request.
    Forwards(Attempt),
    /// The call with this number has ended without an answer.
    Ended(u64, End<Box<Failure>>),
    /// The call for a lock that has this number takes a step.
    Lock(u64, LockStep),
}

/// What a laboratory tells a node about a call for a lock.
#[derive(Clone, Debug)]
pub enum LockInput {
    /// It begins.
    Begin(Waiter),
    /// It has read these keys, in a store at this revision.
    Read(u64, Vec<KeyValue>),
    /// Its write has ended.
    Wrote(Option<u64>),
    /// It has ended.
    Leave,
}

/// The laboratories of several groups may use one number at the same node, so there the group precedes it.
const LOCK_NUMBER_BITS: u32 = 48;

/// The group and the news for an [`Output::Lock`].
pub(crate) fn lock_news(number: u64, step: LockStep) -> (u32, CallNews) {
    let group = (number >> LOCK_NUMBER_BITS) as u32;
    (
        group,
        CallNews::Lock(number % (1 << LOCK_NUMBER_BITS), step),
    )
}

impl World {
    /// Whether a node takes input now.
    fn is_free(&self, node: u64) -> bool {
        let node = &self.nodes[node as usize - 1];
        node.condition == NodeCondition::Up && node.busy_until.is_none()
    }

    /// Gives a request to the replica of a node, as one event. False if the node takes no input now.
    pub fn call(&mut self, node: u64, number: u64, request: Request) -> bool {
        if !self.is_free(node) {
            return false;
        }
        self.begin(self.now);
        let (group, until) = (self.nodes[node as usize - 1].group, Time::NEVER);
        self.request(
            node,
            request,
            Caller::Laboratory {
                group,
                number,
                until,
            },
        );
        self.settle();
        true
    }

    /// Gives a node a call whose client waits until this time of the world. False if the node does not run.
    pub fn begin_call(&mut self, node: u64, number: u64, mut call: Call, give_up: u64) -> bool {
        let node = &mut self.nodes[node as usize - 1];
        let (group, until, is_up) = (
            node.group,
            node.time(give_up),
            node.condition == NodeCondition::Up,
        );
        (call.group, call.replica) = (group, OwnReplica::Only(node.id));
        let caller = Caller::Laboratory {
            group,
            number,
            until,
        };
        let runs = is_up && node.process.is_some();
        if runs {
            node.tell(self.now, Input::Call(call, caller));
        }
        runs
    }

    /// Passes an input for a call for a lock to a node, if that runs.
    pub fn tell_lock(&mut self, node: u64, number: u64, input: LockInput) {
        let host = &mut self.nodes[node as usize - 1];
        let group = host.group;
        let number = u64::from(group) << LOCK_NUMBER_BITS | number;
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
        host.tell(self.now, input);
    }

    /// Lets the calls of a node go on. It is an event if its replica gets a request.
    pub fn advance_calls(&mut self, node: u64) -> Vec<CallNews> {
        let (at, mut news, mut needs_turn) = (node as usize - 1, Vec::new(), false);
        let (now, is_free) = (self.nodes[at].time(self.now), self.is_free(node));
        // In a cluster, they have gone on with the rest of the process.
        if self.nodes[at].group != MAIN {
            return std::mem::take(&mut self.nodes[at].call_news);
        }
        let process = self.nodes[at].process_mut();
        let Some(process) = process.filter(|process| is_free && process.deadline() <= now) else {
            return news;
        };
        process.advance(now, &());
        while let Some(output) = process.poll() {
            match output {
                Output::Run(_) => needs_turn = process.next_work(MAIN).is_some(),
                Output::Forward(attempt) => news.push(CallNews::Forwards(attempt)),
                Output::Ended(Caller::Laboratory { number, .. }, end) => {
                    news.push(CallNews::Ended(number, end));
                }
                Output::Lock(number, step) => news.push(lock_news(number, *step).1),
                // A world has no map, and all of its nodes stay in touch.
                _ => {}
            }
        }
        if needs_turn {
            self.begin(self.now);
            while self.pass_on(at) {}
            self.drain(at, 0);
            self.settle();
        }
        news
    }

    /// The reply to a forwarded request reaches its node. Returns the number of the call if it is the answer.
    pub fn forwarding_replied(
        &mut self,
        node: u64,
        attempt: AttemptId,
        reply: &Reply,
    ) -> Option<u64> {
        match self.nodes[node as usize - 1]
            .process_mut()?
            .complete(attempt, AttemptResult::Replied(reply))?
        {
            Caller::Laboratory { number, .. } => Some(number),
            _ => unreachable!("a laboratory carries only its own calls"),
        }
    }

    /// A forwarded request will get no reply.
    pub fn forwarding_failed(
        &mut self,
        node: u64,
        attempt: AttemptId,
        outcome: Outcome,
        why: Problem,
    ) {
        if let Some(process) = self.nodes[node as usize - 1].process_mut() {
            process.complete(attempt, AttemptResult::Failed(outcome, why));
        }
    }

    /// Gives a request to the replica of a node, and drains it.
    pub(super) fn request(&mut self, node: u64, request: Request, caller: Caller) {
        let at = node as usize - 1;
        let now = self.nodes[at].time(self.now);
        if self.nodes[at]
            .submit(now, request, caller, &mut self.checks)
            .is_some()
        {
            self.input_given(at, 0);
            self.drain(at, 0);
        }
    }

    /// Gives the replica of a node all that its process has for it, at a time between now and the next event.
    /// The journal gets the interventions that do the same, so the world replays without its cluster.
    pub(crate) fn take_turn(&mut self, node: u64, time: u64) {
        let at = node as usize - 1;
        while let Some(process) = &self.nodes[at].process
            && let Some(work) = process.next_work(self.nodes[at].group)
        {
            // What the core refuses changes nothing, and a replay would leave it out.
            let what = self.intervention_for(node, work);
            let what = what.filter(|what| match work {
                Work::Request(Request::Admin(_)) => self.setup.as_server || self.may(what).is_ok(),
                _ => true,
            });
            let is_event = what.is_some();
            if let Some(what) = what {
                self.begin_at(time);
                self.note(what);
            }
            self.pass_on(at);
            self.drain(at, 0);
            if is_event {
                self.settle();
            }
        }
    }

    fn intervention_for(&self, node: u64, work: Work) -> Option<Intervention> {
        let Work::Request(request) = work else {
            return Some(Intervention::TimeOut(node));
        };
        Some(match request {
            Request::Write(entry) => Intervention::Propose {
                node,
                entry: intervention::entry::word(entry, self.store(node)?),
            },
            Request::Read { .. } => Intervention::Confirm(node),
            Request::Admin(AdminRequest::Transfer(to)) => Intervention::Transfer { node, to: *to },
            Request::Admin(AdminRequest::Reconfigure(members)) => reconfigure(node, members),
            Request::Admin(AdminRequest::Change(change)) => {
                let in_force = &self.raft(node)?.view().membership()?.members;
                reconfigure(node, &target(in_force, change, |_| false).ok()?)
            }
        })
    }

    /// Gives the replica of a node the next work of its process. False if there is none.
    fn pass_on(&mut self, at: usize) -> bool {
        let now = self.nodes[at].time(self.now);
        let hosted = self.nodes[at].hosted(&mut self.checks);
        if !hosted.is_some_and(|(process, mut host)| {
            process.step(now, host.group, Step::Queued, &mut host)
        }) {
            return false;
        }
        self.input_given(at, 0);
        while let Some(reply) = self.nodes[at].next_reply(now, &mut self.checks) {
            self.reply(reply);
        }
        true
    }
}

/// Asks a leader for these members.
pub(super) fn reconfigure(node: u64, members: &Members) -> Intervention {
    let ids = |nodes: &[NodeId]| nodes.iter().map(|id| id.0).collect();
    Intervention::Reconfigure {
        node,
        voters: ids(&members.voters),
        learners: ids(&members.learners),
    }
}
