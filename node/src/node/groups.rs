//! The groups as a node knows them: its own replica of each, and the node that leads it.

use super::driving::Phase;
use super::{AttemptId, Caller, MAIN, Node, Output};
use crate::forward::Leadership;
use crate::replica::Replica;
use crate::request::{AdminRequest, Request};
use raftwerk_core::{NodeId, Term, Time};
use raftwerk_wire::ranges::{LeaderReport, Step};
use std::collections::VecDeque;
use std::ops::Index;

/// Who gets the reply of a replica.
#[derive(Clone, Debug)]
pub enum Recipient {
    /// The call that has made this attempt.
    Attempt(AttemptId),
    /// The change of the members that has this number.
    Change(u64),
    /// The next report shows the outcome.
    Nobody,
}

/// What the node has for one of its replicas.
#[derive(Clone, Copy, Debug)]
pub enum Work<'a> {
    /// It is to lead its new range, so it campaigns before the others time out.
    Campaign,
    /// The request of a call, or of the node itself.
    Request(&'a Request),
}

#[derive(Clone)]
pub(super) struct Group {
    pub replica: Option<Box<Replica<Recipient>>>,
    /// Input for the replica's next run.
    pub requests: VecDeque<(Request, Recipient)>,
    pub campaigns: bool,
    pub phase: Phase,
    /// The node that leads it, and whether calls and driver have yet to learn that.
    pub leader: Leadership,
    has_new_leader: bool,
    /// When it may next ask `main` to expire shared leases. Never, while a request is in progress.
    pub next_expiry: Time,
}

impl Default for Group {
    fn default() -> Group {
        Group {
            replica: None,
            requests: VecDeque::new(),
            campaigns: false,
            phase: Phase::Idle,
            leader: Leadership::default(),
            has_new_leader: false,
            next_expiry: Time(0),
        }
    }
}

/// The replica of a group, which must run.
impl<C> Index<u32> for Node<C> {
    type Output = Replica<Recipient>;

    fn index(&self, group: u32) -> &Self::Output {
        let replica = self.groups[group as usize].replica.as_ref();
        replica.expect("it was started")
    }
}

impl<C: Caller> Node<C> {
    pub(super) fn replica_mut(&mut self, group: u32) -> &mut Replica<Recipient> {
        let replica = self.groups[group as usize].replica.as_mut();
        replica.expect("it was started")
    }

    /// Stops the replica of a range, and returns it, since freeing a large store takes long.
    pub(super) fn stop(&mut self, group: u32) -> Option<Box<Replica<Recipient>>> {
        let own = self.group(group);
        let (replica, requests) = (own.replica.take(), std::mem::take(&mut own.requests));
        (own.campaigns, own.phase) = (false, Phase::Idle);
        for (_, recipient) in requests {
            if let Recipient::Attempt(attempt) = recipient {
                self.not_begun(attempt);
            }
        }
        self.end_attempts_at(group);
        self.wake_lock_calls(group);
        replica
    }

    /// What [`Step::Queued`](super::Step::Queued) would give to a replica, for a driver that records it.
    #[must_use]
    pub fn next_work(&self, group: u32) -> Option<Work<'_>> {
        let own = self.groups.get(group as usize)?;
        if own.campaigns && own.replica.as_ref()?.raft().view().term() == Term(0) {
            return Some(Work::Campaign);
        }
        let (request, _) = own.requests.front()?;
        Some(Work::Request(request))
    }

    /// Another node reports a range that it leads.
    pub(super) fn hear(&mut self, now: Time, node: u64, report: LeaderReport) {
        let (group, term, leader) = (report.group, report.term, Some(node));
        if self.placement.hear(now, node, report) {
            self.believe(group, Leadership { term, leader });
        }
    }

    pub(super) fn group(&mut self, group: u32) -> &mut Group {
        while self.groups.len() <= group as usize {
            self.groups.push(Group::default());
        }
        &mut self.groups[group as usize]
    }

    /// Whether the replica of a group on this node has this id.
    pub(super) fn runs(&mut self, group: u32, replica: u64) -> bool {
        let own = self.group(group).replica.as_ref();
        own.is_some_and(|own| own.raft().view().id().0 == replica)
    }

    /// Queues a request for a replica. Returns false if the replica is not running.
    pub(super) fn enqueue(&mut self, group: u32, request: Request, to: Recipient) -> bool {
        let own = self.group(group);
        if own.replica.is_none() {
            return false;
        }
        own.requests.push_back((request, to));
        if own.requests.len() == 1 {
            self.outputs.push_back(Output::Run(group));
        }
        true
    }

    /// Asks the leader of a range for the next step of a move.
    pub(super) fn steer(&mut self, group: u32, replica: u64, step: Step) {
        if self.runs(group, replica) {
            let what = match step {
                Step::Reconfigure(members) => AdminRequest::Reconfigure(Box::new(members)),
                Step::Transfer(to) => AdminRequest::Transfer(Some(to)),
            };
            self.enqueue(group, Request::Admin(what), Recipient::Nobody);
        }
    }

    /// Lets the replica of a new range campaign, unless it has seen a term.
    pub(super) fn campaign(&mut self, group: u32) {
        let own = self.group(group);
        if own.replica.is_some() {
            own.campaigns = true;
            self.outputs.push_back(Output::Run(group));
        }
    }

    /// Gives placement fresh reports of the ranges that this node leads.
    pub(super) fn report_own_ranges(&mut self, now: Time) {
        (1..self.groups.len() as u32).for_each(|group| self.report(now, group));
    }

    fn report(&mut self, now: Time, group: u32) {
        let Some(replica) = &self.groups[group as usize].replica else {
            return;
        };
        let generation = self.view().map.generation;
        match LeaderReport::of(group, generation, replica.raft(), replica.store()) {
            Some(report) => self.hear(now, self.id, report),
            None => self.placement.stop_reporting(group),
        }
    }

    /// The core of a group believes in another leader, or in none.
    pub(super) fn note_leader(&mut self, group: u32, Term(term): Term, member: Option<NodeId>) {
        let leader = match member {
            Some(NodeId(replica)) if group != MAIN => {
                let range = self.view().map.group(group);
                // If the map is too old to know that replica, its report will name its node.
                let Some(node) = range.and_then(|range| range.node_of(replica)) else {
                    return;
                };
                Some(node)
            }
            member => member.map(|node| node.0),
        };
        self.believe(group, Leadership { term, leader });
    }

    /// The report of a range may be newer than what its replica on this node has heard.
    fn believe(&mut self, group: u32, belief: Leadership) {
        let own = self.group(group);
        if (group == MAIN || belief.term >= own.leader.term) && belief != own.leader {
            (own.leader, own.has_new_leader) = (belief, true);
            (self.is_dirty, self.calls.has_new_leaders) = (true, true);
        }
    }

    /// Tells the driver, placement and the calls that wait about new leaders.
    pub(super) fn announce_leaders(&mut self, now: Time) {
        if !std::mem::take(&mut self.calls.has_new_leaders) {
            return;
        }
        for group in 0..self.groups.len() as u32 {
            if !std::mem::take(&mut self.group(group).has_new_leader) {
                continue;
            }
            let leader = self.group(group).leader;
            self.outputs.push_back(Output::Leader(group, leader));
            if group != MAIN {
                // A new leader reports at once: the other nodes wait for one to send their requests to.
                self.report(now, group);
                self.view_has_changed = true;
            }
            self.wake_calls(now, group, leader);
        }
    }
}
