//! Gives each range in the committed map a group, and each of its replicas a host on a machine.
//!
//! A replica that has not started, or was destroyed, is modeled as a node that is down. Faults on
//! its machine are recorded in its group's journal, so that the web UI can replay one range as a
//! classic run.

use super::World;
use super::maps::Maps;
use crate::Action;
use crate::network::Place;
use crate::node::{Caller, Node, Presence, Stage};
use raftwerk_core::{Durable, HardState};
use raftwerk_node::node::{ChangeError, Copying, Input};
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
    Copying(Copying),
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
        let hosts = self.group.all.iter().flat_map(|group| &group.nodes);
        hosts
            .filter(|it| it.machine == machine && it.condition != Crashed)
            .map(|it| (it.group, it.id))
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
        let index = self
            .group
            .all
            .iter()
            .position(|it| it.number == group && replica <= it.nodes.len() as u64);
        self.in_group(index.expect("a map has named this replica"), work)
    }

    pub(super) fn notify(&mut self, notice: Notice) {
        if self.setup.zones.is_some() {
            self.sharding.notices.push(notice);
        }
    }

    /// Repeats an action on a node of `main` for each range replica on the same machine.
    pub(super) fn spread(&mut self, machine: u64, what: impl Fn(u64) -> Action) {
        if self.index != 0 {
            return;
        }
        for index in 1..self.group.all.len() {
            for at in 0..self.group.all[index].nodes.len() {
                let host = &self.group.all[index].nodes[at];
                if host.machine == machine && host.stage != Stage::Destroyed {
                    // Most actions are rejected for a replica that is not running.
                    let _ = self.in_group(index, |world| world.act(&what(at as u64 + 1)));
                }
            }
        }
    }

    /// Creates the groups and hosts of all newly applied maps, before any process acts on them.
    pub(super) fn follow_maps(&mut self) {
        while self.setup.zones.is_some() {
            let Sharding {
                maps,
                notices,
                violation,
            } = &mut self.sharding;
            match maps.follow(&self.group.all[0], notices) {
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

    fn plan_range(&mut self, range: &KeyRange) {
        let index = match self.group.current(range.group) {
            Some(index) if self.group.all[index].recoveries >= range.recoveries => index,
            Some(lost) => {
                self.group.all[lost].lost_at = Some(self.now);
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

    fn add_range(&mut self, range: &KeyRange) -> usize {
        let mut setup = (*self.group.all[0].first).clone();
        setup.seed ^= u64::from(range.group) << 32 ^ range.recoveries << 48;
        setup.nodes = range.founders;
        if range.recoveries > 0 {
            (setup.nodes, setup.gone) = (1, (2 << range.lost) - 1);
        }
        if setup.as_server || setup.has_migrations {
            (setup.group, setup.born) = (range.group, self.now);
        }
        let index = self.add_group(&setup);
        let group = &mut self.group.all[index];
        (group.number, group.recoveries) = (range.group, range.recoveries);
        group.journal = Some(Vec::new());
        index
    }

    fn plan_replica(&mut self, range: &KeyRange, id: u64) {
        if id > self.setup.nodes {
            let setup = Arc::make_mut(&mut self.setup);
            (setup.nodes, setup.newcomers) = (id, setup.newcomers + 1);
            self.note(Action::Join(id));
            // In a replay, the new node would inherit the leader's cuts.
            if !std::mem::take(&mut self.recorded_cuts).is_empty() {
                self.note(Action::Heal);
            }
        }
        self.note(Action::Crash(id));
        let mut host = Node::new(&self.setup, id);
        host.skip_first_start(&self.setup.disk);
        (host.group, host.presence) = (range.group, Presence::Here);
        // After a recovery, the IDs of the lost replicas are nodes that stay down.
        (host.machine, host.stage) = range
            .node_of(id)
            .map_or((1, Stage::Destroyed), |machine| (machine, Stage::Planned));
        let main = self.main_host(host.machine);
        (host.clock, host.stalled) = (main.clock, main.stalled);
        if range.recoveries > 0 {
            host.wipe(first_log(range, id));
        }
        self.add_host(host);
    }

    /// A process creates, starts or destroys a replica.
    pub(super) fn step_replica(&mut self, machine: u64, range: &KeyRange, step: ReplicaStep) {
        if !self.survives_hook(machine, |it, world| {
            it.replica_step(world, machine, range, step)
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
                .log
                .push((range.group, Replica { id, destroyed }));
        }
        self.in_replica(range.group, id, |world| {
            let host = &mut world.nodes[id as usize - 1];
            // Only a bug creates a replica twice, and the checks must see the resulting data loss.
            if std::mem::replace(&mut host.stage, stage) != Stage::Planned
                && stage == Stage::Created
            {
                host.wipe(first_log(range, id));
            }
            if destroyed {
                world.mark_destroyed(id);
            }
            let _ = world.act(&match stage {
                Stage::Started => Action::Restart(id),
                _ => Action::Crash(id),
            });
        });
        self.tell(machine, Input::ReplicaStepDone);
    }

    pub(super) fn mark_destroyed(&mut self, replica: u64) {
        self.nodes[replica as usize - 1].stage = Stage::Destroyed;
        if self.setup.has_migrations {
            Arc::make_mut(&mut self.setup).gone |= 1 << replica;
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
                    .is_cut(Place::Node(a.machine), Place::Node(b.machine))
            })
            .map(|(a, b)| (a.id, b.id))
            .collect()
    }

    /// Records the current cuts in the journal of each range for which they have changed.
    pub(super) fn record_cuts(&mut self) {
        for index in 1..self.group.all.len() {
            self.in_group(index, |world| {
                let cuts = world.cuts();
                if cuts != world.recorded_cuts {
                    for what in as_actions(&cuts, world.setup.nodes) {
                        world.note(what);
                    }
                    world.recorded_cuts = cuts;
                }
            });
        }
    }
}

fn as_actions(cuts: &[(u64, u64)], nodes: u64) -> Vec<Action> {
    let (far, near): (Vec<u64>, Vec<u64>) = (1..=nodes).partition(|id| cuts.contains(&(1, *id)));
    let crosses = |(from, to): &(u64, u64)| far.contains(from) != far.contains(to);
    if !far.is_empty() && cuts.len() == 2 * far.len() * near.len() && cuts.iter().all(crosses) {
        return vec![Action::Partition(vec![std::cmp::min_by_key(
            far,
            near,
            Vec::len,
        )])];
    }
    let each = cuts.iter().map(|&(from, to)| Action::Cut { from, to });
    [Action::Heal].into_iter().chain(each).collect()
}

fn first_log(range: &KeyRange, id: u64) -> Durable {
    if id <= range.lost {
        return Durable::default();
    }
    let entries = range.first_entries(id);
    // As in the server, a log must not be ahead of its term.
    let term = entries.last().map(|it| it.id.term).unwrap_or_default();
    Durable {
        hard_state: HardState { term, vote: None },
        entries,
        ..Durable::default()
    }
}
