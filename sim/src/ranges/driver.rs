//! Drives the process of each machine, as the event loop of a server does: lets it do what is due, and
//! carries out its outputs.

use super::group::Stage;
use super::links::Content;
use super::{Cluster, Machine};
use crate::node::Caller;
use crate::world::lock_news;
use crate::{CallNews, MAX_NODES};
use raftwerk_core::{NodeId, Time};
use raftwerk_node::Request;
use raftwerk_node::forward::Outcome;
use raftwerk_node::node::{Attempt, ChangeError, Environment, Input, MAIN, Output, Work};
use raftwerk_node::placement::ReplicaStep;
use raftwerk_wire::ranges::{LeaderReport, RangeMap, Reason};
use raftwerk_wire::record::Replica;
use std::cell::RefCell;

/// The cluster, as one process sees it.
struct Around {
    now: u64,
    contacts: [u64; MAX_NODES as usize],
    ids: u64,
    reasons: RefCell<Vec<Reason>>,
}

impl Environment for Around {
    fn is_reachable(&self, node: u64) -> bool {
        self.now < self.contacts[node as usize - 1]
    }

    fn take_reasons(&self, map: &mut RangeMap) {
        self.reasons.borrow_mut().append(&mut map.reasons);
    }

    fn has_ids_for(&self, map: &RangeMap) -> bool {
        has_ids_for(map, self.ids)
    }
}

/// Whether no range of a map has more ids than these.
pub(super) fn has_ids_for(map: &RangeMap, ids: u64) -> bool {
    map.ranges.iter().all(|range| range.last_replica <= ids)
}

impl Cluster {
    /// One tick of all machines that run.
    pub(super) fn drive_machines(&mut self) {
        self.follow_members();
        self.deliver_letters();
        self.ask_leaders();
        for at in 0..self.machines.len() {
            if self.machines[at].is_up() {
                self.drive(at);
            }
        }
    }

    /// A machine is switched off when its removal is committed.
    fn follow_members(&mut self) {
        let members = self.world(MAIN).members();
        for at in 0..self.machines.len() {
            let machine = &mut self.machines[at];
            if members.contains(NodeId(machine.id)) {
                machine.has_joined = true;
            } else if machine.has_joined && !std::mem::replace(&mut machine.is_gone, true) {
                self.crash(at);
            }
        }
        self.totals.scalings += u64::from(members != self.members);
        self.members = members;
    }

    /// Only its disk is left. Its map returns from its snapshot, so it may be older than before.
    pub(super) fn crash(&mut self, at: usize) {
        let map = self.view_of(at as u64 + 1).map.clone();
        self.machines[at].crash(map);
        self.arrange_replicas();
    }

    fn drive(&mut self, at: usize) {
        let (now, machine) = (self.now, &mut self.machines[at]);
        let around = Around {
            now,
            contacts: machine.contacts,
            ids: self.ids,
            reasons: RefCell::default(),
        };
        if std::mem::take(&mut machine.has_forgotten_log) {
            for (group, replica) in machine.log.clone() {
                self.tell(at, Input::Restore(group, replica));
            }
        }
        let mut reports = Vec::new();
        // An output may stop the machine, and a turn of a replica may give the process more to do.
        while let Some(process) = self.process(at) {
            process.advance(Time(now), &around);
            while let Some(output) = self.process(at).and_then(|it| it.poll()) {
                self.carry_out(at, output, &mut reports);
            }
            if self.process(at).is_some_and(|it| it.deadline() > Time(now)) {
                break;
            }
        }
        self.groups[0].world.nodes[at].has_read = false;
        self.maps.add_reasons(around.reasons.take());
        self.send_frames(at, &reports);
    }

    fn carry_out(&mut self, at: usize, output: Output<Caller>, reports: &mut Vec<LeaderReport>) {
        match output {
            Output::Run(group) => self.give_turn(at, group),
            Output::Replica(range, step) => self.step_replica(at, range.group, step),
            Output::Forward(Attempt {
                id,
                group,
                node: to,
                request,
                is_own: true,
            }) => {
                self.forward(at, to, id, Content::Request(group, request));
            }
            Output::Forward(attempt) => self.forward_for_laboratory(at, attempt),
            Output::Ended(Caller::Laboratory { group, number, .. }, end) => {
                self.tell_laboratory(at, group, CallNews::Ended(number, end));
            }
            Output::Lock(number, step) => {
                let (group, news) = lock_news(number, *step);
                self.tell_laboratory(at, group, news);
            }
            Output::Ended(caller, end) => self.send_back(at, &caller, Content::of(end)),
            Output::RangesChanged(Caller::Operator(number), outcome) => {
                self.answer_operator(at, number, outcome);
            }
            Output::RangesChanged(Caller::Leaver, Err(ChangeError::Impossible(why))) => {
                self.refusal = Some(format!("node {} stops, but stays a member: {why}", at + 1));
                self.crash(at);
            }
            Output::MembersChanged(..) => self.machines[at].is_adding = false,
            Output::Reports(own) => *reports = own,
            Output::Copying(copying) => self.copying = Some(copying),
            // The rest is for logs, handlers and sockets.
            _ => {}
        }
    }

    /// The place of the world in which a machine runs its replica of a group, and the id of that replica.
    fn replica_on(&mut self, node: u64, group: u32) -> Option<(usize, u64)> {
        (0..self.places()).find_map(|place| {
            let found = Some(self.group_at(place)).filter(|it| it.number == group)?;
            let mut seats = found.seats.iter();
            let at = seats.position(|it| it.node == node && it.stage == Stage::Started)?;
            Some((place, at as u64 + 1))
        })
    }

    fn give_turn(&mut self, at: usize, group: u32) {
        let Machine { id: node, .. } = self.machines[at];
        let Some((place, replica)) = self.replica_on(node, group) else {
            return;
        };
        // By an old map, a step could undo a move. Only a read of `main` can rule that out.
        let host = &self.groups[0].world.nodes[at];
        let work = host.process.as_ref().and_then(|it| it.next_work(group));
        let steers = group != MAIN && matches!(work, Some(Work::Request(Request::Admin(_))));
        if steers && !host.has_read && self.view_of(node).map.generation < self.map().generation {
            self.violation = Some(format!("node {node} steers group {group} by an old map"));
        }
        self.lend(place).take_turn(replica);
        self.take_back(place);
        // In any turn, a replica may apply what is committed.
        if group == MAIN {
            self.follow_maps();
        }
    }

    fn step_replica(&mut self, at: usize, group: u32, step: ReplicaStep) {
        let (ReplicaStep::Create(id) | ReplicaStep::Start(id) | ReplicaStep::Destroy(id)) = step;
        let place = self.place_of(group, id);
        self.group_at(place).carry_out(step);
        self.arrange(place);
        if step != ReplicaStep::Start(id) {
            let destroyed = step == ReplicaStep::Destroy(id);
            self.machines[at]
                .log
                .push((group, Replica { id, destroyed }));
        }
        self.tell(at, Input::ReplicaStepDone);
    }

    /// A laboratory carries its calls itself, within one world, whose nodes are replicas.
    fn forward_for_laboratory(&mut self, at: usize, mut attempt: Attempt) {
        let (group, leader) = (attempt.group, attempt.node);
        match self.replica_on(leader, group) {
            Some((_, replica)) => {
                attempt.node = replica;
                self.tell_laboratory(at, group, CallNews::Forwards(attempt));
            }
            None => self.fail(at, attempt.id, Outcome::NotExecuted),
        }
    }

    fn tell_laboratory(&mut self, at: usize, group: u32, news: CallNews) {
        if let Some((place, replica)) = self.replica_on(at as u64 + 1, group) {
            let host = &mut self.group_at(place).world.nodes[replica as usize - 1];
            host.call_news.push(news);
        }
    }
}
