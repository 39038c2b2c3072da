//! Drives the `Placement` of each machine, as the server does: gives it the map and the reports of its
//! replicas, and carries out its outputs.

use super::machine::LATELY;
use super::recovery::holder;
use super::tasks::CONFIRM;
use super::{Cluster, TICK};
use crate::Intervention;
use raftwerk_core::{NodeId, Time};
use raftwerk_node::placement::{MemberState, Output, ReplicaStep};
use raftwerk_wire::ranges::{LeaderReport, Step};
use raftwerk_wire::record::Replica;

impl Cluster {
    /// One tick of all machines that run.
    pub(super) fn drive_machines(&mut self) {
        self.retire_machines();
        self.for_each_running(Cluster::follow_map);
        self.for_each_running(Cluster::end_tasks);
        self.send_late_steps();
        self.ask_leaders();
        self.for_each_running(Cluster::advance);
    }

    fn for_each_running(&mut self, work: fn(&mut Cluster, usize)) {
        for at in 0..self.machines.len() {
            if self.machines[at].is_up() {
                work(self, at);
            }
        }
    }

    /// A machine is switched off when its removal is committed.
    fn retire_machines(&mut self) {
        let members = self.world(0).members();
        for machine in &mut self.machines {
            if members.contains(NodeId(machine.id)) {
                machine.has_joined = true;
            } else if machine.has_joined && !machine.is_gone {
                machine.crash();
                machine.is_gone = true;
            }
        }
    }

    /// Gives a node the map of its replica of `main`, and the reports of its other replicas.
    fn follow_map(&mut self, at: usize) {
        let (now, applied) = (Time(self.now), self.groups[0].world.nodes[at].applied());
        let (machine, map) = (&mut self.machines[at], self.maps.at(applied));
        let is_old = map.generation < self.maps.at(u64::MAX).generation;
        machine.behind_for = if is_old { machine.behind_for + TICK } else { 0 };
        machine.node.set_map(map);
        while let Some((range, step)) = machine.node.next_replica_step(now) {
            let (ReplicaStep::Create(id) | ReplicaStep::Start(id) | ReplicaStep::Destroy(id)) =
                step;
            holder(&mut self.groups, &mut self.lost, range.group, id).carry_out(step);
            if step != ReplicaStep::Start(id) {
                let destroyed = step == ReplicaStep::Destroy(id);
                machine.log.push((range.group, Replica { id, destroyed }));
            }
        }
        for range in map.groups() {
            let report = range.on(machine.id).and_then(|own| {
                let group = holder(&mut self.groups, &mut self.lost, range.group, own.id);
                group.report(own.id, map.generation)
            });
            match report {
                Some(report) => _ = machine.node.hear(now, machine.id, report),
                None => machine.node.stop_reporting(range.group),
            }
        }
    }

    /// Gives a node the members of `main`; false if its replica knows none.
    pub(super) fn look(&mut self, at: usize) -> bool {
        let machine = &mut self.machines[at];
        let raft = self.groups[0].world.raft(machine.id).map(|it| it.view());
        let Some((raft, known)) = raft.as_ref().and_then(|it| Some((it, it.membership()?))) else {
            return false;
        };
        let mut members = Vec::new();
        for NodeId(id) in known.members.all() {
            members.push(MemberState {
                id,
                voter: known.members.voters.contains(&NodeId(id)),
                answers: id == machine.id || self.now < machine.contacts[id as usize - 1],
            });
        }
        let (node, leader) = (&mut machine.node, raft.leader().map(|leader| leader.0));
        node.set_members(Time(self.now), node.view().map.generation, leader, &members);
        true
    }

    fn advance(&mut self, at: usize) {
        let (id, mut reports) = (self.machines[at].id, Vec::new());
        self.machines[at].node.advance(Time(self.now));
        while let Some(output) = self.machines[at].node.poll() {
            match output {
                Output::Task(job, task) => self.begin_task(at, job, task),
                Output::Steer {
                    group,
                    replica,
                    step,
                } => self.steer(at, group, replica, step),
                Output::Campaign(group) => self.campaign(at, group),
                Output::Reports(own) => reports = own,
                Output::Reply(job, outcome) => self.answer_operator(at, job, outcome),
                Output::CannotLeave(_, why) => {
                    self.refusal = Some(format!("node {id} stops, but stays a member: {why}"));
                    self.machines[at].crash();
                }
                Output::Info(_) | Output::RangeNotAdded(_) => {}
            }
        }
        self.send_frames(at, &reports);
    }

    fn steer(&mut self, at: usize, group: u32, node: u64, step: Step) {
        let machine = &self.machines[at];
        if machine.behind_for > CONFIRM {
            let id = machine.id;
            self.violation = Some(format!("node {id} steers group {group} by an old map"));
        }
        holder(&mut self.groups, &mut self.lost, group, node).act(&match step {
            Step::Transfer(to) => Intervention::Transfer { node, to: Some(to) },
            Step::Reconfigure(members) => super::tasks::reconfigure(node, &members),
        });
    }

    fn campaign(&mut self, at: usize, group: u32) {
        let machine = &self.machines[at];
        let range = machine.view().map.group(group);
        let group = &mut self.groups[group as usize];
        if let Some(own) = range.and_then(|range| range.on(machine.id))
            && let Some(raft) = group.world.raft(own.id)
            && raft.view().term().0 == 0
        {
            group.act(&Intervention::TimeOut(own.id));
        }
    }

    /// A machine sends one frame to every other in each tick, which is also its sign of life.
    fn send_frames(&mut self, from: usize, reports: &[LeaderReport]) {
        for to in (0..self.machines.len()).filter(|to| *to != from) {
            let is_lost = self.luck.chance(self.setup.network.loss_per_million);
            if !is_lost && self.machines[from].reaches(&self.machines[to]) {
                let to = &mut self.machines[to];
                to.contacts[from] = self.now + LATELY;
                for report in reports {
                    to.node
                        .hear(Time(self.now), from as u64 + 1, report.clone());
                }
            }
        }
    }
}
