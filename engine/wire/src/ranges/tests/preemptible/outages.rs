//! Seeded sequences of outages on five machines, of which the first three are permanent.

use super::*;
use crate::ids::NodeId;
use proptest::test_runner::{RngAlgorithm, TestRng};

const PERMANENT_MACHINES: usize = 3;

struct Machines {
    view: RangesView,
    min_nodes: usize,
    /// The machine of each node that ever joined, at the node's ID minus 1.
    machine_of: Vec<usize>,
    /// The nodes that have joined, but cannot set their labels yet.
    catching_up: Vec<u64>,
}

impl Machines {
    fn new(min_nodes: usize) -> Machines {
        let mut view = mixed_cluster(3);
        for (from, to) in [("a", "b"), ("b", "c"), ("c", "d")] {
            add_range(&mut view, from, to);
        }
        Machines {
            view,
            min_nodes,
            machine_of: vec![0, 1, 2],
            catching_up: Vec::new(),
        }
    }

    fn is_permanent(&self, node: u64) -> bool {
        self.machine_of[node as usize - 1] < PERMANENT_MACHINES
    }

    /// The newest node that has run on a machine, unless it was removed from the cluster. A machine
    /// gets a new node ID each time that it joins.
    fn member_on(&self, machine: usize) -> Option<u64> {
        let node = self.machine_of.iter().rposition(|of| *of == machine)? as u64 + 1;
        self.view.index_of_node(NodeId(node)).map(|_| node)
    }

    /// The voters of `main`, and then the nodes of each range.
    fn groups(&self) -> Vec<Vec<NodeId>> {
        let voters = self.view.nodes.iter().filter(|node| node.voter);
        let mut groups = vec![voters.map(|node| node.id).collect()];
        for range in &self.view.map.ranges {
            let staying = range.replicas.iter().filter(|replica| !replica.leaving);
            groups.push(staying.map(|replica| replica.node).collect());
        }
        groups
    }

    /// Whether the nodes that satisfy `is_counted` are a majority of every Raft group.
    fn has_every_quorum(&self, is_counted: impl Fn(u64) -> bool) -> bool {
        let has_quorum = |group: &Vec<NodeId>| {
            2 * group.iter().filter(|node| is_counted(node.0)).count() > group.len()
        };
        self.groups().iter().all(has_quorum)
    }

    fn set_health(&mut self, machine: usize, health: Health) {
        if let Some(node) = self.member_on(machine) {
            member(&mut self.view, node).health = health;
        } else if health.is_alive() {
            self.join(machine, health);
        }
    }

    fn join(&mut self, machine: usize, health: Health) {
        // Until one preemptible node has set its label, the leader cannot know that there are any.
        // So assume that the first one sets it before another node joins.
        let mut members = self.view.nodes.iter().map(|node| node.id);
        if let Some(first) = members.find(|node| !self.is_permanent(node.0))
            && !self.view.map.uses_preemptible_nodes()
        {
            set_label(&mut self.view, first.0, true);
        }
        self.machine_of.push(machine);
        let id = self.machine_of.len() as u64;
        let voter = false;
        self.view.nodes.push(NodeState {
            id: NodeId(id),
            voter,
            health,
        });
        self.catching_up.push(id);
    }

    /// Wipes and restarts a machine, unless a group would lose the majority of its data.
    fn wipe(&mut self, machine: usize) {
        let others = (0..5).filter(|other| *other != machine);
        let intact = Vec::from_iter(others.filter_map(|other| self.member_on(other)));
        if self.has_every_quorum(|node| intact.contains(&node)) {
            self.set_health(machine, Health::Dead);
            self.join(machine, Health::Steady);
        }
    }

    /// Lets every live node that has caught up report in its label whether it is preemptible.
    fn relabel(&mut self) {
        for node in self.view.nodes.clone() {
            if node.health.is_alive() && !self.catching_up.contains(&node.id.0) {
                let preemptible = !self.is_permanent(node.id.0);
                set_label(&mut self.view, node.id.0, preemptible);
            }
        }
    }

    /// Applies decisions until there are none, and checks the quorums after each one.
    fn settle(&mut self, seed: u64) {
        for _ in 0..100 {
            // `groups` is indexed by group ID. Group 0 is `main`, whose leader makes all decisions.
            let groups = self.groups();
            let main_voters = &groups[0];
            if !self.view.has_live_majority(main_voters) {
                return;
            }
            self.relabel();
            let view = &mut self.view;
            // The leader of `main` stays while it is alive. Otherwise the last live voter leads.
            let is_alive = |node: &NodeId| view.health(*node).is_alive();
            let mut candidates = view
                .leader
                .into_iter()
                .chain(main_voters.iter().rev().copied());
            view.leader = candidates.find(is_alive);
            // A range without a live majority has no leader, and so sends no report.
            let is_available =
                |report: &LeaderReport| view.has_live_majority(&groups[report.group.index()]);
            view.reports = instant_reports(view)
                .into_iter()
                .filter(is_available)
                .collect();
            let Some(decision) = view.decide(Some(self.min_nodes)) else {
                return;
            };
            match decision.action {
                Action::Members(MemberChange::Promote { id }) => member(view, id.0).voter = true,
                Action::Members(MemberChange::Demote { id }) => member(view, id.0).voter = false,
                Action::Members(MemberChange::Remove { id }) => {
                    view.nodes.retain(|node| node.id != id);
                }
                Action::TransferLeadership(id) => view.leader = Some(id),
                _ => view.map.apply(&decision),
            }
            assert!(
                self.has_every_quorum(|node| self.is_permanent(node)),
                "seed {seed}: {decision:?} on {:?} gives {:?}",
                self.view.nodes,
                self.groups()
            );
        }
        panic!("seed {seed} does not converge: {:?}", self.view.nodes);
    }
}

#[test]
fn permanent_nodes_keep_every_quorum_and_the_cluster_heals() {
    for seed in 0..150_u64 {
        let mut rng = TestRng::from_seed(RngAlgorithm::ChaCha, &seed.to_le_bytes().repeat(4));
        let mut machines = Machines::new(if seed % 2 == 0 { 3 } else { 5 });
        for _ in 0..30 {
            let machine = rng.next_u32() as usize % 5;
            match rng.next_u32() % 10 {
                0..=2 => machines.set_health(machine, Health::Steady),
                3 => machines.set_health(machine, Health::Alive),
                4 => machines.set_health(machine, Health::Silent),
                5..=6 => machines.set_health(machine, Health::Dead),
                7 => machines.wipe(machine),
                // All nodes that have joined finish catching up, and can now set their labels.
                _ => machines.catching_up.clear(),
            }
            machines.settle(seed);
        }

        // Once all machines run, they are the only members, and all of them vote.
        for _ in 0..2 {
            (0..5).for_each(|machine| machines.set_health(machine, Health::Steady));
            machines.catching_up.clear();
            machines.settle(seed);
        }
        let nodes = &machines.view.nodes;
        let is_healed = |node: &NodeState| node.voter && node.health == Health::Steady;
        assert!(
            nodes.len() == 5 && nodes.iter().all(is_healed),
            "seed {seed}: {nodes:?}, {:?}",
            machines.groups()
        );
    }
}
