//! What leaders do at each tick: that of `main` changes the map, those of the ranges follow it.

use super::{Cluster, FLOOR, OWN_CLIENTS};
use crate::Intervention;
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ranges::{Action, Decision, LeaderReport, NodeLabel, Step};

/// The client of `main` that proposes maps.
const CLIENT: u64 = OWN_CLIENTS;

/// A decision on its way through the log of `main`.
#[derive(Clone)]
pub(super) struct Proposal {
    node: u64,
    action: Action,
}

impl Cluster {
    /// A deposed leader decides too, as long as it does not know better.
    pub(super) fn lead_main(&mut self) {
        if !self.world(0).is_idle(CLIENT) {
            return;
        }
        if let Some(proposal) = self.proposal.take() {
            if self.catalog.has_accepted() {
                self.carry_out(&proposal);
            }
            return;
        }
        for node in 1..=self.machines.len() as u64 {
            if self.free_leader(node).is_some()
                && let Some(decision) = self.decide(node)
                && !self.lacks_id(&decision)
            {
                let mut map = self.machine(node).view.map.clone();
                map.apply(&decision);
                let op = self.catalog.propose(map);
                self.ask(0, CLIENT, node, op);
                self.proposal = Some(Proposal {
                    node,
                    action: decision.action,
                });
                return;
            }
        }
    }

    /// Whether placement stands still, because it needs more ids for a range than a world has.
    #[must_use]
    pub fn is_out_of_ids(&self) -> bool {
        self.view()
            .place()
            .is_some_and(|decision| self.lacks_id(&decision))
    }

    fn lacks_id(&self, decision: &Decision) -> bool {
        matches!(decision.action, Action::Move { group, to: Some(_), .. }
            if self.world(group).setup().nodes == self.ids)
    }

    /// The report of a node that leads `main` and is not busy with members or a transfer.
    pub(super) fn free_leader(&self, node: u64) -> Option<LeaderReport> {
        let raft = self.world(0).raft(node)?.view();
        let is_free =
            self.machine(node).is_up() && raft.change().is_none() && raft.transfer().is_none();
        self.groups[0]
            .report(node, 0)
            .filter(|report| is_free && report.settled)
    }

    fn decide(&mut self, leader: u64) -> Option<Decision> {
        self.answer_nodes(leader)
            .or_else(|| self.answer_operator(leader))
            .or_else(|| self.machine(leader).view.decide(Some(FLOOR)))
    }

    /// Nodes ask to join, report their zones, and ask to leave.
    fn answer_nodes(&mut self, leader: u64) -> Option<Decision> {
        for id in 1..=self.machines.len() as u64 {
            let (machine, leader) = (self.machine(id), self.machine(leader));
            if !machine.reaches(leader) {
                continue;
            }
            let view = &leader.view;
            let label = view.map.label(id);
            if view.nodes.iter().all(|node| node.id != id) {
                return Some(Decision {
                    action: Action::Members(MemberChange::Add {
                        id,
                        url: String::new(),
                    }),
                    reason: format!("Node {id} becomes a learner: it asked to join."),
                });
            }
            if self.zones > 0 && label.zone.is_empty() {
                let zone = (id % self.zones).to_string();
                return Some(Decision {
                    reason: format!("Node {id} is in zone {zone}."),
                    action: Action::Label(NodeLabel { zone, ..label }),
                });
            }
            if machine.is_stopping && !label.leaving {
                if let Some(decision) = view.leave(id, FLOOR) {
                    return Some(decision);
                }
                self.refusal = Some(format!(
                    "node {id} stops, but stays a member: fewer than {FLOOR} would be left"
                ));
                self.machines[id as usize - 1].crash();
            }
        }
        None
    }

    /// A request is repeated until it is in force or refused.
    fn answer_operator(&mut self, leader: u64) -> Option<Decision> {
        loop {
            match self.machine(leader).view.request(self.requests.first()?) {
                Ok(Some(Decision {
                    action: Action::Add(new),
                    ..
                })) if self.catalog.has_keys_in(&new) => {
                    self.refusal = Some("main has keys within these bounds".to_string());
                }
                Ok(Some(decision)) if self.lacks_id(&decision) => {
                    self.refusal = Some("the simulator has no more ids for this range".to_string());
                }
                Ok(Some(decision)) => return Some(decision),
                Ok(None) => {}
                Err(why) => self.refusal = Some(why),
            }
            self.requests.remove(0);
        }
    }

    /// Members change only after the decision is committed, which proves that its map was the newest.
    fn carry_out(&mut self, proposal: &Proposal) {
        let node = proposal.node;
        match (&proposal.action, self.free_leader(node)) {
            (Action::Move { .. }, _) => self.totals.moves += 1,
            (Action::HandOver(to), _) => {
                self.groups[0].act(&Intervention::Transfer {
                    node,
                    to: Some(*to),
                });
            }
            (Action::Members(change), Some(report)) => {
                self.totals.scalings += u64::from(self.groups[0].act(&changed(report, change)));
            }
            _ => {}
        }
    }

    pub(super) fn lead_ranges(&mut self) {
        for at in 0..self.machines.len() {
            let machine = &self.machines[at];
            if !machine.is_up() {
                continue;
            }
            for report in self
                .reports_of(machine)
                .iter()
                .filter(|_| machine.is_confirmed)
            {
                let node = report.replica;
                self.groups[report.group as usize].act(&match machine.view.next_step(report) {
                    Some(Step::Transfer(to)) => Intervention::Transfer { node, to: Some(to) },
                    Some(Step::Reconfigure(members)) => Intervention::Reconfigure {
                        node,
                        voters: members.voters.iter().map(|id| id.0).collect(),
                        learners: Vec::new(),
                    },
                    None => continue,
                });
            }
            // The confirmation takes a tick, in which the map may change or the machine may freeze.
            let view = &machine.view;
            self.machines[at].is_confirmed = view.map.generation == self.map().generation
                && view
                    .leader
                    .is_some_and(|leader| machine.reaches(self.machine(leader)));
        }
    }
}

/// Asks a leader for its members with one change.
fn changed(report: LeaderReport, change: &MemberChange) -> Intervention {
    let (mut voters, mut learners) = (report.voters, report.learners);
    let (id, votes, learns) = match *change {
        MemberChange::Add { id, .. } | MemberChange::Demote { id } => (id, false, true),
        MemberChange::Promote { id } => (id, true, false),
        MemberChange::Remove { id } => (id, false, false),
        _ => unreachable!("scaling changes one node at a time"),
    };
    for (list, belongs) in [(&mut voters, votes), (&mut learners, learns)] {
        list.retain(|other| *other != id);
        if belongs {
            list.push(id);
        }
    }
    Intervention::Reconfigure {
        node: report.replica,
        voters,
        learners,
    }
}
