//! A sharded cluster: a [`World`] with an operator, writers and cross-group checks, which act once
//! per tick.
//!
//! Unlike in the server, a group has a limited number of replica IDs ([`Setup::has_more_ids`]).
//!
//! | file       | content                                                  |
//! |------------|----------------------------------------------------------|
//! | `event`    | actions on the cluster                                   |
//! | `recovery` | the groups that recoveries replace                       |
//! | `callers`  | operators and new machines, which call `main`'s leader   |
//! | `writers`  | clients, which route by the map of any node              |
//! | `checks`   | what must hold across groups                             |
//! | `majority` | progress with only a majority of each group healed       |
//! | `start`    | initial clusters                                         |

mod callers;
mod checks;
mod event;
mod majority;
mod recovery;
mod start;
mod writers;

pub use crate::base::cluster_error::ClusterError;
pub use crate::base::placement::{MIN_NODES, TICK};
pub use event::Event;
pub use start::RANGES;
pub use writers::{AckedWrite, Route};

use crate::base::action::{Action, Op};
use crate::base::rng::{Purpose, Stream};
use crate::base::setup::Setup;
use crate::history::run::Run;
use crate::world::World;
use crate::world::event_loop::Platform;
use crate::world::group::{GroupMut, GroupView};
use callers::MachineState;
use raftwerk_core::Members;
use raftwerk_kv::Store;
use raftwerk_node::node::{MAIN, MigrationProgress};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::{RangeChange, RangeMap, RangesView};
use raftwerk_wire::view::NodeCondition;
use writers::Writers;

/// The number of client IDs in each group that are reserved for the cluster's writers.
pub const WRITER_CLIENTS: u64 = writers::WRITERS as u64;

/// Totals of a cluster so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Writes that were acknowledged.
    pub written: u64,
    /// Writes that reached the wrong Raft group, because a node's routing table (its range map) was
    /// stale.
    pub misrouted: u64,
    /// Replica moves that started.
    pub moves: u64,
    /// Membership changes in `main`, the Raft group that has a replica on every machine.
    pub membership_changes: u64,
    /// Operator requests whose node crashed before it responded.
    pub interrupted_requests: u64,
    /// Nodes that stopped although their request to leave was rejected.
    pub rejected_leaves: u64,
    /// Key migrations that reached their cutover, at which the target range takes over the keys.
    pub switches: u64,
    /// Aborted key migrations.
    pub aborts: u64,
}

/// A sharded cluster under test: a world plus the operator and the writers that act on it.
#[derive(Clone)]
pub struct Cluster {
    world: World,
    /// Indexed by machine ID minus one.
    machines: Vec<MachineState>,
    /// The machines that [`Event::CutOff`] has partitioned from the rest.
    cut_off: Vec<NodeId>,
    /// The members of `main` at the last tick.
    members: Members,
    /// The operator's pending range changes, oldest first.
    queued_changes: Vec<RangeChange>,
    /// The number of requests sent so far, including retries. It serves as the request ID.
    request_count: u64,
    writers: Writers,
    /// The keys that the writers use in a run that tests key migrations; otherwise empty.
    keys: &'static [&'static str],
    /// The latest progress report of a key migration.
    migration_progress: Option<MigrationProgress>,
    rng: Stream,
    totals: Totals,
    /// The reason for the latest rejected operator request.
    rejection: Option<String>,
    violation: Option<ClusterError>,
}

impl Cluster {
    /// Creates a cluster that has no ranges yet. Its machines are spread over `zones` availability
    /// zones, or have no zone if that is 0. Every Raft group uses the setup's network, disks and
    /// limits. The setup must have no faults or workload.
    ///
    /// # Panics
    /// If the setup is invalid.
    #[must_use]
    pub fn new(mut setup: Setup, zones: u64) -> Cluster {
        setup.clients = setup.clients.max(WRITER_CLIENTS);
        setup.zones = Some(zones);
        let is_traced = false;
        let mut world = World::recorded(&setup, is_traced);
        world.run_processes();
        Cluster::of(world)
    }

    /// Wraps a new world without changing it. Before the first tick, call [`World::run_processes`].
    #[must_use]
    pub fn of(world: World) -> Cluster {
        let setup = world.main().initial_setup.clone();
        Cluster {
            world,
            machines: (1..=setup.nodes)
                .map(NodeId)
                .map(MachineState::new)
                .collect(),
            cut_off: Vec::new(),
            members: setup.initial_members(),
            queued_changes: Vec::new(),
            request_count: 0,
            writers: Writers::default(),
            keys: &[],
            migration_progress: None,
            rng: Stream::new(setup.seed, Purpose::Ranges, 0),
            totals: Totals::default(),
            rejection: None,
            violation: None,
        }
    }

    /// Makes the random writers use only these keys, whichever Raft group owns them.
    #[must_use]
    pub fn with_keys(self, keys: &'static [&'static str]) -> Cluster {
        Cluster { keys, ..self }
    }

    /// The keys that [`with_keys`](Self::with_keys) was given.
    #[must_use]
    pub fn workload_keys(&self) -> &'static [&'static str] {
        self.keys
    }

    fn tests_migrations(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Stops all machines of a new cluster and installs test hooks, such as real files, beneath
    /// their processes. Start the machines with [`Event::Start`].
    pub fn install(&mut self, platform: Box<dyn Platform>) {
        self.world.install(platform);
        self.process_notices();
    }

    /// Gives access to an installed platform.
    ///
    /// # Panics
    /// If no platform of this type is installed.
    pub fn with_platform<P: Platform, T>(
        &mut self,
        work: impl FnOnce(&mut P, &mut World) -> T,
    ) -> T {
        self.world.with_platform(work)
    }

    /// Advances by one [`TICK`], unless a check has failed.
    pub fn tick(&mut self) {
        if self.violation.is_some() {
            return;
        }
        self.world.run_to(self.now() + TICK);
        self.process_notices();
        self.write_to_replaced_groups();
        self.switch_off_removed_machines();
        self.send_admin_requests();
        self.step_writers();
        // A violation that the world found during the tick comes before those found now.
        self.violation = self
            .world
            .sharding
            .violation
            .take()
            .or_else(|| self.check().err());
    }

    /// Runs until a condition holds. Returns false after a simulated minute.
    pub fn run_until(&mut self, condition: &dyn Fn(&Cluster) -> bool) -> bool {
        const MINUTE_MICROS: u64 = 60_000_000;
        (0..MINUTE_MICROS / TICK).any(|_| {
            self.tick();
            condition(self)
        })
    }

    /// Microseconds since the start.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.world.now
    }

    /// The newest committed range map: the routing table that assigns keys to Raft groups.
    #[must_use]
    pub fn map(&self) -> &RangeMap {
        self.world.sharding.maps.newest()
    }

    /// The range map as of a log index of `main`, the Raft group that stores it.
    #[must_use]
    pub fn map_at(&self, index: u64) -> &RangeMap {
        self.world.sharding.maps.at(index)
    }

    /// The cluster as one node sees it.
    ///
    /// # Panics
    /// If there is no such node.
    #[must_use]
    pub fn view_of(&self, node: NodeId) -> &RangesView {
        self.world.machines[node.index()].view()
    }

    /// Sends a client's operation to a replica. Returns false if the client is busy. The first
    /// [`WRITER_CLIENTS`] client IDs belong to the cluster's writers, so use higher ones.
    ///
    /// # Panics
    /// If there is no such group.
    pub fn send_request(&mut self, group: GroupId, client: u64, node: ReplicaId, op: Op) -> bool {
        self.group_mut(group)
            .act(&Action::Request {
                client,
                node: node.0,
                op,
            })
            .is_ok()
    }

    /// A copy of a Raft group's store, saved after the last key migration step at or before log
    /// index `index`; `None` if there was no such step. The copy lacks later writes, but
    /// [`Store::check_keys`] on it tells whether the group owned a key at `index`.
    #[must_use]
    pub fn store_at(&self, group: GroupId, index: u64) -> Option<&Store> {
        self.group(group).group.checks.store_after_step(index)
    }

    /// The latest progress report of the key migration that is running.
    #[must_use]
    pub fn copying(&self) -> Option<&MigrationProgress> {
        let id = self.map().migration.as_ref()?.id;
        self.migration_progress
            .as_ref()
            .filter(|progress| progress.migration_id == id)
    }

    /// All group numbers, including those of retired ranges.
    pub fn groups(&self) -> impl ExactSizeIterator<Item = GroupId> + Clone + use<> {
        // A forced recovery creates a second group with the same number, so count only the newest.
        let groups = self.world.groups.iter();
        let count = groups.filter(|group| group.replaced_at.is_none()).count();
        (0..count as u32).map(GroupId)
    }

    /// All groups, including those that a recovery has replaced.
    pub fn incarnations(&self) -> impl Iterator<Item = GroupView<'_>> {
        (0..self.world.groups.len()).map(|index| self.world.group_at(index))
    }

    /// The cluster as the last leader of `main` sees it or, while it is down, the running node with
    /// the newest map.
    #[must_use]
    pub fn view(&self) -> &RangesView {
        let leader = self.world.main().newest_leader();
        // Prefer a running node, then the leader, then the newest map.
        let rank = |machine: &&MachineState| {
            let generation = self.view_of(machine.id).map.generation;
            (
                self.is_up(machine.id),
                Some(machine.id) == leader.map(NodeId),
                generation,
            )
        };
        let best_informed = self.machines.iter().max_by_key(rank);
        self.view_of(best_informed.map_or(NodeId(1), |machine| machine.id))
    }

    /// The nodes that have not left, and whether they run.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, NodeCondition)> {
        let remaining = self.machines.iter().filter(|machine| !machine.is_gone);
        remaining.map(|machine| (machine.id, self.world.main_node(machine.id).condition))
    }

    /// The current group with this number. Its nodes are the replicas.
    ///
    /// # Panics
    /// If there is no such group.
    #[must_use]
    pub fn group(&self, group: GroupId) -> GroupView<'_> {
        self.world.group_at(
            self.world
                .current_group_index(group)
                .expect("the group exists"),
        )
    }

    /// The node on which a replica runs, ran or is about to run.
    ///
    /// # Panics
    /// If there is no such replica.
    #[must_use]
    pub fn node_of(&self, group: GroupId, replica: ReplicaId) -> NodeId {
        self.group(group).nodes[replica.0 as usize - 1].machine_id
    }

    /// Like [`Cluster::group`], with mutable access.
    pub fn group_mut(&mut self, group: GroupId) -> GroupMut<'_> {
        let index = self.group(group).index;
        self.world.group_at_mut(index)
    }

    /// The world that the cluster runs in.
    pub fn world_mut(&mut self) -> &mut World {
        &mut self.world
    }

    /// A group's recorded actions, as a run that replays without the other groups.
    ///
    /// # Panics
    /// If there is no such group, or if it is a range with the server's options. Its writes would
    /// wait in the node's batch, which a replay does not run.
    #[must_use]
    pub fn run_of(&self, group: GroupId) -> Run {
        assert!(group == MAIN || !self.group(group).setup().as_server);
        Run::of_group(self.group(group))
    }

    /// Totals so far.
    #[must_use]
    pub fn totals(&self) -> Totals {
        Totals {
            moves: self.world.sharding.maps.moves,
            switches: self.world.sharding.maps.switches,
            aborts: self.world.sharding.maps.aborts,
            ..self.totals
        }
    }

    /// Takes the reason for the latest rejected operator request.
    pub fn take_rejection(&mut self) -> Option<String> {
        self.rejection.take()
    }

    /// The check that failed, with its details.
    #[must_use]
    pub fn violation(&self) -> Option<&ClusterError> {
        self.violation.as_ref()
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.world.main_node(node).condition == NodeCondition::Up
    }

    fn machine(&self, node: NodeId) -> &MachineState {
        &self.machines[node.index()]
    }
}
