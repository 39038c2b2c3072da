//! What one node knows: the map that it has applied, which nodes answer, and what leaders report.

use super::Cluster;
use crate::MAX_NODES;
use raftwerk_core::{NodeId, Span, Time};
use raftwerk_wire::ranges::{HealthTracker, LeaderReport, NodeState, RangesView};
use raftwerk_wire::view::NodeCondition::{self, Crashed, Up};

/// A sign of life or a report counts for this long, microseconds.
const LATELY: u64 = 250_000;
const STABLE_AFTER: Span = Span::millis(750);
const DEAD_AFTER: Span = Span::millis(2_000);

/// Another node, as one node sees it.
#[derive(Clone, Copy)]
struct Contact {
    /// Until when it counts as answering.
    until: u64,
    health: HealthTracker,
}

/// A node, apart from its replicas.
#[derive(Clone)]
pub(super) struct Machine {
    pub id: u64,
    pub condition: NodeCondition,
    pub is_cut_off: bool,
    pub is_stopping: bool,
    /// It has been a member of `main`.
    pub has_joined: bool,
    /// It was removed from `main`, and never runs again.
    pub is_gone: bool,
    /// At its last tick, the leader of `main` had no newer map.
    pub is_confirmed: bool,
    pub view: RangesView,
    /// When each report of the view expires.
    expiries: Vec<u64>,
    contacts: [Contact; MAX_NODES as usize],
}

impl Machine {
    pub fn new(id: u64) -> Machine {
        let health = HealthTracker::new(STABLE_AFTER, DEAD_AFTER);
        Machine {
            id,
            condition: Up,
            is_cut_off: false,
            is_stopping: false,
            has_joined: false,
            is_gone: false,
            is_confirmed: false,
            view: RangesView::default(),
            expiries: Vec::new(),
            contacts: [Contact { until: 0, health }; _],
        }
    }

    pub fn is_up(&self) -> bool {
        self.condition == Up
    }

    pub fn reaches(&self, other: &Machine) -> bool {
        self.is_up() && other.is_up() && self.is_cut_off == other.is_cut_off
    }

    /// It forgets all it knew. Its map returns from its snapshot, so it may be older than before.
    pub fn crash(&mut self) {
        // Until then, the page shows the last one.
        let map = std::mem::take(&mut self.view.map);
        *self = Machine {
            view: RangesView {
                map,
                ..RangesView::default()
            },
            condition: Crashed,
            is_cut_off: self.is_cut_off,
            has_joined: self.has_joined,
            ..Machine::new(self.id)
        };
    }

    fn hear(&mut self, report: &LeaderReport, until: u64) {
        let reports = &mut self.view.reports;
        let at = reports
            .iter()
            .take_while(|old| old.group < report.group)
            .count();
        match reports.get_mut(at).filter(|old| old.group == report.group) {
            Some(old) if old.term > report.term => {}
            Some(old) => (*old, self.expiries[at]) = (report.clone(), until),
            None => {
                reports.insert(at, report.clone());
                self.expiries.insert(at, until);
            }
        }
    }

    fn expire_reports(&mut self, now: u64) {
        while let Some(at) = self.expiries.iter().position(|until| *until <= now) {
            self.expiries.remove(at);
            self.view.reports.remove(at);
        }
    }
}

impl Cluster {
    /// Each machine takes map and members from its own replica of `main`.
    pub(super) fn learn_maps(&mut self) {
        let main = &self.groups[0].world;
        let committed = main.members();
        for machine in &mut self.machines {
            if committed.contains(NodeId(machine.id)) {
                machine.has_joined = true;
            } else if machine.has_joined && !machine.is_gone {
                machine.crash();
                machine.is_gone = true;
            }
            let Some(raft) = main.raft(machine.id).filter(|_| machine.is_up()) else {
                continue;
            };
            let (raft, view) = (raft.view(), &mut machine.view);
            let map = self.catalog.at(raft.applied().0);
            if map.generation != view.map.generation {
                view.map = map.clone();
            }
            view.leader = raft.leader().map(|leader| leader.0);
            view.nodes.clear();
            let members = raft.membership().map(|known| &known.members);
            for (id, contact) in (1..).zip(&mut machine.contacts) {
                if let Some(members) = members.filter(|members| members.contains(NodeId(id))) {
                    let answers = id == machine.id || self.now < contact.until;
                    view.nodes.push(NodeState {
                        id,
                        voter: members.voters.contains(&NodeId(id)),
                        health: contact.health.look(Time(self.now), answers),
                    });
                }
            }
        }
    }

    /// Each machine sends one frame to every other, with the reports of the ranges that it leads.
    pub(super) fn exchange_reports(&mut self) {
        let until = self.now + LATELY;
        for from in 0..self.machines.len() {
            let reports = self.reports_of(&self.machines[from]);
            for to in 0..self.machines.len() {
                let is_lost = from != to && self.luck.chance(self.setup.network.loss_per_million);
                if !is_lost && self.machines[from].reaches(&self.machines[to]) {
                    let to = &mut self.machines[to];
                    to.contacts[from].until = until;
                    reports.iter().for_each(|report| to.hear(report, until));
                }
            }
            self.machines[from].expire_reports(self.now);
        }
    }

    /// The reports of the ranges that a machine leads.
    pub(super) fn reports_of(&self, machine: &Machine) -> Vec<LeaderReport> {
        let (map, mut reports) = (&machine.view.map, Vec::new());
        for range in &map.ranges {
            if let Some(replica) = range.on(machine.id)
                && let Some(report) =
                    self.groups[range.group as usize].report(replica.id, map.generation)
            {
                reports.push(report);
            }
        }
        reports
    }
}
