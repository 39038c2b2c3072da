//! Gives each range in the committed map a group, and each of its replicas a host on a machine.
//!
//! A replica that has not started, or was destroyed, is modeled as a node that is down. Faults on
//! its machine are recorded in its group's journal, so that the web UI can replay one range as a
//! classic run.

use super::World;
use super::maps::Maps;
use crate::Action;
use crate::network::Endpoint;
use crate::node::{Caller, Node, Presence, Stage};
use raftwerk_core::{Durable, HardState};
use raftwerk_node::node::{ChangeError, Input, MigrationProgress};
use raftwerk_node::placement::ReplicaStep;
use raftwerk_wire::ranges::KeyRange;
use raftwerk_wire::record::Replica;
use raftwerk_wire::view::NodeCondition::Crashed;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub(crate) struct Sharding {
    pub maps: Maps,
    pub notices: Vec<Notice>,
    /// A violation that belongs to no single group.
    pub violation: Option<String>,
}

/// A notification for a [`Cluster`](crate::ranges::Cluster)'s operator and writers.
#[derive(Clone, Debug)]
pub(crate) enum Notice {
    Crashed(u64),
    MembersChanged(u64),
    RangesChanged(u64, Caller, Result<(), ChangeError>),
    Copying(MigrationProgress),
    /// The map at this log index moves keys to another group.
    Switched {
        source: u32,
        target: u32,
        index: u64,
    },
    Recovered(u32),
}

impl World {
    /// The group numbers and IDs of the replicas that run on a machine.
    #[must_use]
    pub fn replicas_on(&self, machine: u64) -> Vec<(u32, u64)> {
        let hosts = self.groups.all.iter().flat_map(|group| &group.nodes);
        hosts
            .filter(|host| host.machine == machine && host.condition != Crashed)
            .map(|host| (host.group, host.id))
            .collect()
    }

    /// Runs `work` with a replica's group selected, even if a recovery has replaced that group.
    ///
    /// # Panics
    /// If no map has named this replica.
    pub fn in_replica<T>(
        &mut self,
        group: u32,
        replica: u64,
        work: impl FnOnce(&mut World) -> T,
    ) -> T {
        let index = self.groups.all.iter().position(|candidate| {
            candidate.number == group && replica <= candidate.nodes.len() as u64
        });
        self.in_group(index.expect("a map has named this replica"), work)
    }

    pub(super) fn notify(&mut self, notice: Notice) {
        if self.setup.zones.is_some() {
            self.sharding.notices.push(notice);
        }
    }

    /// Repeats an action on a node of `main` for each range replica on the same machine.
    pub(super) fn mirror_to_ranges(&mut self, machine: u64, action: impl Fn(u64) -> Action) {
        if self.index != 0 {
            return;
        }
        for index in 1..self.groups.all.len() {
            for node_index in 0..self.groups.all[index].nodes.len() {
                let host = &self.groups.all[index].nodes[node_index];
                if host.machine == machine && host.stage != Stage::Destroyed {
                    // Most actions are rejected for a replica that is not running.
                    let _ = self.in_group(index, |world| world.act(&action(node_index as u64 + 1)));
                }
            }
        }
    }

    /// Creates the groups and hosts of all newly applied maps, before any process acts on them.
    pub(super) fn create_groups_for_new_maps(&mut self) {
        while self.setup.zones.is_some() {
            let Sharding {
                maps,
                notices,
                violation,
            } = &mut self.sharding;
            match maps.add_next(&self.groups.all[0], notices) {
                Ok(true) => {}
                Ok(false) => return,
                Err(err) => {
                    *violation = Some(err.to_string());
                    return;
                }
            }
            for range in maps.at(u64::MAX).clone().groups() {
                self.plan_range(range);
            }
            self.record_cuts();
        }
    }

    /// Makes sure that a range has a group, and a host for each replica. A recovery replaces the
    /// group.
    fn plan_range(&mut self, range: &KeyRange) {
        let index = match self.groups.current(range.group) {
            Some(index) if self.groups.all[index].recoveries >= range.recoveries => index,
            Some(lost) => {
                self.groups.all[lost].lost_at = Some(self.now);
                self.notify(Notice::Recovered(range.group));
                self.add_range(range)
            }
            None => self.add_range(range),
        };
        self.in_group(index, |world| {
            for id in world.nodes.len() as u64 + 1..=range.last_replica {
                world.plan_replica(range, id);
            }
        });
    }

    /// Creates the group for a range, with a setup derived from that of `main`. Returns its index.
    fn add_range(&mut self, range: &KeyRange) -> usize {
        let mut setup = (*self.groups.all[0].initial_setup).clone();
        // Give every incarnation of every range its own random streams.
        setup.seed ^= u64::from(range.group) << 32 ^ range.recoveries << 48;
        setup.nodes = range.last_initial_replica;
        if range.recoveries > 0 {
            // A recovered range starts from one replica. All earlier IDs belong to the lost
            // group.
            setup.nodes = 1;
            // Bits 0 to the last lost replica ID.
            setup.dead_replicas = (2 << range.last_lost_replica) - 1;
        }
        if setup.as_server || setup.has_migrations {
            setup.group = range.group;
            setup.created_at = self.now;
        }
        let index = self.add_group(&setup);
        let group = &mut self.groups.all[index];
        group.number = range.group;
        group.recoveries = range.recoveries;
        group.journal = Some(Vec::new());
        index
    }

    /// Adds the host of a replica that has yet to start. The journal shows it as a crashed node.
    fn plan_replica(&mut self, range: &KeyRange, id: u64) {
        if id > self.setup.nodes {
            let setup = Arc::make_mut(&mut self.setup);
            setup.nodes = id;
            setup.spares += 1;
            self.record_action(Action::Join(id));
            // In a replay, the new node would inherit the leader's cuts.
            if !std::mem::take(&mut self.recorded_cuts).is_empty() {
                self.record_action(Action::Heal);
            }
        }
        self.record_action(Action::Crash(id));
        let mut host = Node::new(&self.setup, id);
        host.skip_first_start(&self.setup.disk);
        host.group = range.group;
        host.presence = Presence::Present;
        // After a recovery, the IDs of the lost replicas are nodes that stay down.
        (host.machine, host.stage) = range
            .node_of(id)
            .map_or((1, Stage::Destroyed), |machine| (machine, Stage::Planned));
        let main = self.main_host(host.machine);
        host.clock = main.clock;
        host.stalled = main.stalled;
        if range.recoveries > 0 {
            host.wipe(initial_log(range, id));
        }
        self.add_host(host);
    }

    /// A process creates, starts or destroys a replica.
    pub(super) fn step_replica(&mut self, machine: u64, range: &KeyRange, step: ReplicaStep) {
        if !self.survives_hook(machine, |platform, world| {
            platform.replica_step(world, machine, range, step)
        }) {
            return;
        }
        let (id, stage) = match step {
            ReplicaStep::Create(id) => (id, Stage::Created),
            ReplicaStep::Start(id) => (id, Stage::Started),
            ReplicaStep::Destroy(id) => (id, Stage::Destroyed),
        };
        let destroyed = stage == Stage::Destroyed;
        if stage != Stage::Started {
            self.machines[machine as usize - 1]
                .replica_records
                .push((range.group, Replica { id, destroyed }));
        }
        self.in_replica(range.group, id, |world| {
            let host = &mut world.nodes[id as usize - 1];
            // Only a bug creates a replica twice, and the checks must see the resulting data loss.
            if std::mem::replace(&mut host.stage, stage) != Stage::Planned
                && stage == Stage::Created
            {
                host.wipe(initial_log(range, id));
            }
            if destroyed {
                world.mark_destroyed(id);
            }
            let _ = world.act(&match stage {
                Stage::Started => Action::Restart(id),
                _ => Action::Crash(id),
            });
        });
        self.send_input(machine, Input::ReplicaStepDone);
    }

    pub(super) fn mark_destroyed(&mut self, replica: u64) {
        self.nodes[replica as usize - 1].stage = Stage::Destroyed;
        if self.setup.has_migrations {
            Arc::make_mut(&mut self.setup).dead_replicas |= 1 << replica;
        }
    }

    /// The cut directions between the selected group's replicas, in order.
    pub(crate) fn cuts(&self) -> Vec<(u64, u64)> {
        let pairs = self
            .nodes
            .iter()
            .flat_map(|a| self.nodes.iter().map(move |b| (a, b)));
        pairs
            .filter(|(a, b)| {
                self.network
                    .is_cut(Endpoint::Node(a.machine), Endpoint::Node(b.machine))
            })
            .map(|(a, b)| (a.id, b.id))
            .collect()
    }

    /// Records the current cuts in the journal of each range for which they have changed.
    pub(super) fn record_cuts(&mut self) {
        for index in 1..self.groups.all.len() {
            self.in_group(index, |world| {
                let cuts = world.cuts();
                if cuts != world.recorded_cuts {
                    for action in cuts_as_actions(&cuts, world.setup.nodes) {
                        world.record_action(action);
                    }
                    world.recorded_cuts = cuts;
                }
            });
        }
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
        return vec![Action::Partition(vec![std::cmp::min_by_key(
            unreachable,
            reachable,
            Vec::len,
        )])];
    }
    let single_cuts = cuts.iter().map(|&(from, to)| Action::Cut { from, to });
    [Action::Heal].into_iter().chain(single_cuts).collect()
}

/// The disk that a range's replica is created with.
fn initial_log(range: &KeyRange, id: u64) -> Durable {
    if id <= range.last_lost_replica {
        return Durable::default();
    }
    let entries = range.initial_entries(id);
    // As in the server, a log must not be ahead of its term.
    let term = entries
        .last()
        .map(|entry| entry.id.term)
        .unwrap_or_default();
    Durable {
        hard_state: HardState { term, vote: None },
        entries,
        ..Durable::default()
    }
}
