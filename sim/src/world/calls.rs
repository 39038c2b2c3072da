//! The requests of a laboratory. It asks one replica, or makes a call that the node takes to the leader. The
//! laboratory carries what nodes forward to each other. No journal records any of this.
//!
//! Each request has a number of the laboratory's choice. The answer of a node's own replica is a
//! [`NodeEvent::Replied`](crate::NodeEvent::Replied) with that number. All functions panic if there is no
//! such node.

use super::World;
use crate::node::Caller;
use raftwerk_core::Time;
use raftwerk_node::forward::{End, Outcome};
use raftwerk_node::node::{Attempt, AttemptId, Call, Failure, MAIN, Output};
use raftwerk_node::{Reply, Request};
use raftwerk_wire::client::Problem;
use raftwerk_wire::view::NodeCondition;

/// What a node has to say about its calls.
#[derive(Clone, Debug)]
pub enum CallNews {
    /// It forwards a request.
    Forwards(Attempt),
    /// The call with this number has ended without an answer.
    Ended(u64, End<Box<Failure>>),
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
        let at = node as usize - 1;
        let (now, caller) = (
            self.nodes[at].time(self.now),
            Caller::Laboratory(number, Time::NEVER),
        );
        if let Some((machine, mut host)) = self.nodes[at].hosted(&mut self.checks) {
            machine.request(now, MAIN, request, caller, &mut host);
        }
        self.input_given(at, 0);
        self.drain(at, 0);
        self.settle();
        true
    }

    /// Gives a node a call whose client waits until this time of the world. False if the node does not run.
    pub fn begin_call(&mut self, node: u64, number: u64, call: Call, give_up: u64) -> bool {
        let node = &mut self.nodes[node as usize - 1];
        let caller = Caller::Laboratory(number, node.time(give_up));
        let machine = node
            .machine
            .as_mut()
            .filter(|_| node.condition == NodeCondition::Up);
        machine.map(|machine| machine.call(call, caller)).is_some()
    }

    /// Lets the calls of a node go on. It is an event if its replica gets a request.
    pub fn advance_calls(&mut self, node: u64) -> Vec<CallNews> {
        let (at, mut news, mut needs_turn) = (node as usize - 1, Vec::new(), false);
        let (now, is_free) = (self.nodes[at].time(self.now), self.is_free(node));
        let machine = self.nodes[at].machine.as_mut();
        let Some(machine) = machine.filter(|machine| is_free && machine.deadline() <= now) else {
            return news;
        };
        machine.advance(now, &());
        while let Some(output) = machine.poll() {
            match output {
                Output::Turn(_) => needs_turn = true,
                Output::Attempt(attempt) => news.push(CallNews::Forwards(attempt)),
                Output::Ended(Caller::Laboratory(number, _), end) => {
                    news.push(CallNews::Ended(number, end));
                }
                // A world has no map, and all of its nodes stay in touch.
                _ => {}
            }
        }
        if needs_turn {
            self.begin(self.now);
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
        let machine = self.nodes[node as usize - 1].machine.as_mut()?;
        match machine.replied(attempt, reply)? {
            Caller::Laboratory(number, _) => Some(number),
            Caller::Client(_) | Caller::Nobody => unreachable!("only a laboratory makes calls"),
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
        if let Some(machine) = &mut self.nodes[node as usize - 1].machine {
            machine.failed(attempt, outcome, why);
        }
    }

    /// Gives the replica of a node the requests of its calls.
    pub(super) fn pass_requests_on(&mut self, at: usize, cause: u64) {
        let now = self.nodes[at].time(self.now);
        while let Some((machine, mut host)) = self.nodes[at].hosted(&mut self.checks)
            && machine.pass_on(now, MAIN, &mut host)
        {
            self.input_given(at, cause);
            while let Some(reply) = self.nodes[at].next_reply(now, &mut self.checks) {
                self.reply(reply);
            }
        }
    }
}
