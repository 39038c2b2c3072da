//! Gives each range in the committed map a group, and each of its replicas a host on a machine.
//!
//! A replica that has not started, or was destroyed, is modeled as a node that is down. Faults on
//! its machine are recorded in its group's journal, so that the web UI can replay one range as a
//! classic run.

use super::maps::Maps;
use super::{GroupMut, GroupView, MAIN_INDEX, World};
use crate::base::action::Action;
use crate::base::cluster_error::ClusterError;
use crate::hardware::network::Endpoint;
use crate::world::node::{Caller, Node, Presence, Stage};
use raftwerk_core::{Durable, HardState};
use raftwerk_node::node::{ChangeError, Input, MigrationProgress};
use raftwerk_node::placement::ReplicaStep;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::KeyRange;
use raftwerk_wire::record::Replica;
use raftwerk_wire::view::NodeCondition::Crashed;
use std::sync::Arc;

/// The state of a cluster whose keys are split into ranges, each with its own Raft group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sharding {
    pub maps: Maps,
    pub notices: Vec<Notice>,
    /// A violation that belongs to no single group.
    pub violation: Option<ClusterError>,
}

/// A notification for a [`Cluster`](crate::ranges::Cluster)'s operator and writers.
#[derive(Clone, Debug)]
pub(crate) enum Notice {
    /// This machine has crashed.
    Crashed(NodeId),
    /// This machine has finished a request to add a member.
    MembersChanged(NodeId),
    /// This machine has finished a caller's request to change the ranges.
    RangesChanged(NodeId, Caller, Result<(), ChangeError>),
    MigrationProgress(MigrationProgress),
    /// The routing table at this log index hands migrated keys from one group to another.
    MigrationSwitched {
        source: GroupId,
        target: GroupId,
        index: u64,
    },
    /// A forced recovery has replaced the group with this number.
    RangeRecovered(GroupId),
}

impl World {
    /// The group numbers and IDs of the replicas that run on a machine.
    #[must_use]
    pub fn replicas_on(&self, machine: NodeId) -> Vec<(GroupId, ReplicaId)> {
        let nodes = self.groups.iter().flat_map(|group| &group.nodes);
        nodes
            .filter(|node| node.machine_id == machine && node.condition != Crashed)
            .map(|node| (node.group, ReplicaId(node.id)))
            .collect()
    }

    /// Queues a notification for the simulated operator, which only a sharded cluster has.
    pub(super) fn notify(&mut self, notice: Notice) {
        let is_sharded = self.main().setup.zones.is_some();
        if is_sharded {
            self.sharding.notices.push(notice);
        }
    }

    /// Creates the Raft groups and replicas that new versions of the routing table (the range map)
    /// list, before any process acts on them.
    pub(super) fn create_groups_for_new_maps(&mut self) {
        // `zones` is set only in a sharded cluster.
        while self.main().setup.zones.is_some() {
            let Sharding {
                maps,
                notices,
                violation,
            } = &mut self.sharding;
            match maps.add_next(&self.groups[MAIN_INDEX], notices) {
                Ok(true) => {}
                Ok(false) => return,
                Err(err) => {
                    *violation = Some(ClusterError::Violation(err.to_string()));
                    return;
                }
            }
            for range in maps.newest().clone().groups() {
                self.plan_range(range);
            }
            self.record_cuts();
        }
    }

    /// Makes sure that a range has a Raft group, with a simulated disk and clock for each replica.
    ///
    /// An operator may recover a range by force after it has lost its quorum, which increments
    /// `range.recoveries`. A new group then replaces the old one. The old group stays in the world,
    /// because its replicas may still be running.
    fn plan_range(&mut self, range: &KeyRange) {
        let index = match self.current_group_index(range.group) {
            Some(index) if self.groups[index].recoveries >= range.recoveries => index,
            Some(old_index) => {
                self.groups[old_index].replaced_at = Some(self.now);
                self.notify(Notice::RangeRecovered(range.group));
                self.add_range(range)
            }
            None => self.add_range(range),
        };
        let mut group = self.group_at_mut(index);
        let first_new_id = group.nodes.len() as u64 + 1;
        for id in first_new_id..=range.last_replica.0 {
            group.plan_replica(range, ReplicaId(id));
        }
    }

    /// Creates the group for a range, with a setup derived from that of `main`. Returns its index.
    fn add_range(&mut self, range: &KeyRange) -> usize {
        let mut setup = (*self.groups[MAIN_INDEX].initial_setup).clone();
        // Mix the group number and the recovery count into the seed, so that every group draws
        // different random numbers.
        setup.seed ^= (u64::from(range.group.0) << 32) ^ (range.recoveries << 48);
        setup.nodes = range.last_initial_replica.0;
        if range.recoveries > 0 {
            // This group replaces one that an operator has given up. Its replica IDs continue after
            // the old group's, so its members are not simply the nodes 1 to n. Start with the
            // smallest valid setup, and let `plan_replica` add each further ID as a node that
            // joins.
            setup.nodes = 1;
            // The IDs up to `last_lost_replica` belong to the old group. Set bits 0 to
            // `last_lost_replica` in the set of replicas that clients must not try.
            setup.dead_replicas = (2 << range.last_lost_replica.0) - 1;
        }
        // Only runs with the real server's options or with key migrations tell the replicas their
        // group number and creation time. In other runs, the setup keeps the values of `main`.
        if setup.as_server || setup.has_migrations {
            setup.group = range.group;
            setup.created_at = self.now;
        }
        let index = self.add_group(&setup);
        let group = &mut self.groups[index];
        group.number = range.group;
        group.recoveries = range.recoveries;
        group.journal = Some(Vec::new());
        index
    }

    /// Creates, starts or destroys a range replica at the request of its machine's process.
    pub(super) fn step_replica(&mut self, machine: NodeId, range: &KeyRange, step: ReplicaStep) {
        let have_hooks_passed = self.run_hooks_or_crash(machine, |platform, world| {
            platform.replica_step(world, machine, range, step)
        });
        if !have_hooks_passed {
            return;
        }
        let (id, stage) = match step {
            ReplicaStep::Create(id) => (id, Stage::Created),
            ReplicaStep::Start(id) => (id, Stage::Started),
            ReplicaStep::Destroy(id) => (id, Stage::Destroyed),
        };
        let destroyed = stage == Stage::Destroyed;
        // Creation and removal are durable, so that a restart finds them.
        if stage != Stage::Started {
            self.machines[machine.index()]
                .replica_records
                .push((range.group, Replica { id, destroyed }));
        }
        let mut group = self.group_of(range.group, id);
        let node = &mut group.nodes[id.0 as usize - 1];
        let previous_stage = std::mem::replace(&mut node.stage, stage);
        // A replica is normally created only once, from the `Planned` stage. If a bug creates
        // it again, reset its disk, so that the checks can detect the lost log and vote.
        if stage == Stage::Created && previous_stage != Stage::Planned {
            node.wipe(initial_log(range, id));
        }
        if destroyed {
            group.mark_destroyed(id);
        }
        // Only a started replica runs. The action fails harmlessly if the replica is already in
        // the wanted state.
        let _ = group.act(&match stage {
            Stage::Started => Action::Restart(id.0),
            _ => Action::Crash(id.0),
        });
        self.send_input(machine, Input::ReplicaStepDone);
    }

    /// Links are cut between machines, but a range that is replayed alone knows only its replicas.
    /// So for each range whose cut links have changed, records actions that reproduce those cuts.
    pub(super) fn record_cuts(&mut self) {
        for index in MAIN_INDEX + 1..self.groups.len() {
            let mut group = self.group_at_mut(index);
            let cuts = group.as_view().cuts();
            if cuts != group.recorded_cuts {
                for action in cuts_as_actions(&cuts, group.setup.nodes) {
                    group.record_action(action);
                }
                group.recorded_cuts = cuts;
            }
        }
    }
}

impl GroupMut<'_> {
    /// Repeats a fault of a whole machine on each of its range replicas. `action` builds the fault
    /// for a replica ID. Only a fault in `main`, the Raft group that has a replica on every
    /// machine, stands for the whole machine, so this does nothing in other groups.
    pub(super) fn mirror_to_ranges(&mut self, machine: u64, action: impl Fn(u64) -> Action) {
        if self.index != MAIN_INDEX {
            return;
        }
        for index in MAIN_INDEX + 1..self.world.groups.len() {
            for node_index in 0..self.world.groups[index].nodes.len() {
                let node = &self.world.groups[index].nodes[node_index];
                if node.machine_id == NodeId(machine) && node.stage != Stage::Destroyed {
                    // Ignore the error: most faults do not apply to a replica that is not running.
                    let _ = self
                        .world
                        .group_at_mut(index)
                        .act(&action(node_index as u64 + 1));
                }
            }
        }
    }

    /// Adds the simulated disk and clock of a replica that the routing table lists, but that its
    /// machine has not created yet.
    ///
    /// The group's actions are recorded, so that the group can be replayed without the rest of the
    /// cluster. Such a replay knows only running and crashed nodes. So the replica is recorded as a
    /// node that joins and crashes at once; an initial member only crashes.
    fn plan_replica(&mut self, range: &KeyRange, id: ReplicaId) {
        if id > ReplicaId(self.setup.nodes) {
            let setup = Arc::make_mut(&mut self.setup);
            setup.nodes = id.0;
            // `spares` counts the nodes that are not initial members.
            setup.spares += 1;
            self.record_action(Action::Join(id.0));
            // In a replay, `Join` gives the new node the same broken links as the leader, but the
            // links of its real machine may differ. So record that all links are restored, and
            // clear `recorded_cuts`. The next `record_cuts` then records the broken links afresh.
            if !std::mem::take(&mut self.recorded_cuts).is_empty() {
                self.record_action(Action::Heal);
            }
        }
        self.record_action(Action::Crash(id.0));
        let mut node = Node::new(&self.setup, id.0);
        node.draw_as_if_started_and_crashed(&self.setup.disk);
        node.group = range.group;
        node.presence = Presence::Present;
        // An ID that the routing table does not place on any machine, such as one from before a
        // forced recovery, becomes a placeholder on machine 1 that never starts.
        let machine = range.node_of(id);
        node.machine_id = machine.unwrap_or(NodeId(1));
        node.stage = if machine.is_some() {
            Stage::Planned
        } else {
            Stage::Destroyed
        };
        // All replicas on a machine share its clock, and stall when its disk stalls.
        let main_replica = self.world.main_node(node.machine_id);
        node.clock = main_replica.clock;
        node.stalled = main_replica.stalled;
        // `Node::new` has derived the first log entries from the setup. After a forced recovery
        // they come from the routing table instead, so replace the disk.
        if range.recoveries > 0 {
            node.wipe(initial_log(range, id));
        }
        self.add_node(node);
    }

    /// Marks a replica as destroyed. In key migration tests, clients then stop trying it.
    pub(super) fn mark_destroyed(&mut self, replica: ReplicaId) {
        self.nodes[replica.0 as usize - 1].stage = Stage::Destroyed;
        if self.setup.has_migrations {
            Arc::make_mut(&mut self.setup).dead_replicas |= 1 << replica.0;
        }
    }
}

impl GroupView<'_> {
    /// The links between the group's replicas that drop all messages, as (sender,
    /// receiver) replica IDs in ascending order.
    pub(crate) fn cuts(self) -> Vec<(u64, u64)> {
        let pairs = self
            .nodes
            .iter()
            .flat_map(|a| self.nodes.iter().map(move |b| (a, b)));
        pairs
            .filter(|(a, b)| {
                self.world.network.is_cut(
                    Endpoint::Node(a.machine_id.0),
                    Endpoint::Node(b.machine_id.0),
                )
            })
            .map(|(a, b)| (a.id, b.id))
            .collect()
    }
}

/// The actions that reproduce these cuts: one partition if they form one, or else single cuts.
fn cuts_as_actions(cuts: &[(u64, u64)], nodes: u64) -> Vec<Action> {
    // The cuts form a partition if they are exactly the links between node 1's side and the rest.
    let (unreachable, reachable): (Vec<u64>, Vec<u64>) =
        (1..=nodes).partition(|id| cuts.contains(&(1, *id)));
    let crosses = |(from, to): &(u64, u64)| unreachable.contains(from) != unreachable.contains(to);
    if !unreachable.is_empty()
        && cuts.len() == 2 * unreachable.len() * reachable.len()
        && cuts.iter().all(crosses)
    {
        let smaller_side = std::cmp::min_by_key(unreachable, reachable, Vec::len);
        return vec![Action::Partition(vec![smaller_side])];
    }
    let single_cuts = cuts.iter().map(|&(from, to)| Action::Cut { from, to });
    [Action::Heal].into_iter().chain(single_cuts).collect()
}

/// The disk that a range's replica is created with.
fn initial_log(range: &KeyRange, id: ReplicaId) -> Durable {
    // Replicas from before a forced recovery are only placeholders.
    if id <= range.last_lost_replica {
        return Durable::default();
    }
    let entries = range.initial_entries(id);
    // As in the server, currentTerm starts at the last entry's term, which it must not be below.
    let term = entries.last().map_or_default(|entry| entry.id.term);
    Durable {
        hard_state: HardState { term, vote: None },
        entries,
        ..Durable::default()
    }
}
