//! A partitioned store: machines that come and go, and one [`World`] for each Raft group on them.
//!
//! Each machine runs the server's own `Node`, its *process*, which has a replica in several of these worlds.
//! The worlds run in lock step, with all their checks. Between two ticks each process does what is due, by
//! what it knows itself: its map may be old, and what it sends may be lost or late. A fault of a machine
//! strikes all its replicas at once. Unlike in the server, each replica has a disk of its own, and a group
//! has only so many ids in its life ([`Cluster::with_more_ids`]).
//!
//! | file       | content                                                  |
//! |------------|----------------------------------------------------------|
//! | `event`    | what a person can do to the cluster                      |
//! | `machine`  | one computer, and the options of its process             |
//! | `driver`   | the inputs and outputs of that process                   |
//! | `links`    | what processes send to each other                        |
//! | `group`    | one world, whose replicas share the fate of machines     |
//! | `lending`  | how the worlds share a process                           |
//! | `recovery` | the groups that recoveries replace                       |
//! | `maps`     | the maps that `main` has committed                       |
//! | `callers`  | operators and new machines, which ask `main`'s leader    |
//! | `writers`  | clients, which route by the map of any node              |
//! | `checks`   | what must hold across groups                             |
//! | `majority` | progress with only a majority of each group healed       |
//! | `start`    | clusters to begin with                                   |

mod callers;
mod checks;
mod driver;
mod event;
mod group;
mod lending;
mod links;
mod machine;
mod majority;
mod maps;
mod recovery;
mod start;
mod writers;

pub use event::Event;
pub(crate) use machine::node_options;
pub use start::RANGES;
pub use writers::{Receipt, Route};

use crate::{Intervention, MAX_NODES, Op, Purpose, Run, Setup, Stream, World};
use group::Group;
use links::Letter;
use machine::Machine;
use maps::Maps;
use raftwerk_core::Members;
use raftwerk_kv::Store;
use raftwerk_node::node::Copying;
use raftwerk_wire::ranges::{RangeChange, RangeMap, RangesView};
use raftwerk_wire::view::NodeCondition;
use writers::Writers;

/// Machines exchange reports and act on them this often, microseconds.
pub const TICK: u64 = 25_000;
/// The cluster does not shrink below this many nodes.
pub const FLOOR: usize = 3;
/// The cluster uses the first clients of every group: for its writers.
pub const OWN_CLIENTS: u64 = writers::WRITERS as u64;

/// Totals of a cluster so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Writes that were acknowledged.
    pub written: u64,
    /// Writes that an old map sent to a group, which refused them.
    pub misrouted: u64,
    /// Moves that began.
    pub moves: u64,
    /// Changes of the members of `main`.
    pub scalings: u64,
    /// Hand-overs that have changed the map.
    pub switches: u64,
    /// Hand-overs that were aborted.
    pub aborts: u64,
}

/// Machines with their groups at one moment.
#[derive(Clone)]
pub struct Cluster {
    /// The model of every group.
    setup: Setup,
    /// How many replicas a range can have in its life.
    ids: u64,
    now: u64,
    /// Node 1 first.
    machines: Vec<Machine>,
    /// By their numbers: `main` first.
    groups: Vec<Group>,
    /// Those that recoveries have replaced, oldest first.
    lost: Vec<Group>,
    maps: Maps,
    /// The members of `main` at the last tick.
    members: Members,
    /// What operators wait for, and how often one has asked.
    requests: Vec<RangeChange>,
    asked: u64,
    writers: Writers,
    /// The keys of a storm of hand-overs; otherwise none.
    keys: &'static [&'static str],
    /// What is on its way from one process to another.
    letters: Vec<Letter>,
    /// The last piece of a hand-over that a process has read.
    copying: Option<Copying>,
    luck: Stream,
    totals: Totals,
    refusal: Option<String>,
    violation: Option<String>,
}

impl Cluster {
    /// The nodes of a setup, without ranges, spread over so many zones (0: none are named). The setup
    /// gives network, disks and limits to every group; it must have no faults and no workload of its own.
    ///
    /// # Panics
    /// If the setup is invalid.
    #[must_use]
    pub fn new(mut setup: Setup, zones: u64) -> Cluster {
        setup.clients = setup.clients.max(OWN_CLIENTS);
        setup.zones = Some(zones);
        let mut cluster = Cluster {
            ids: MAX_NODES,
            now: 0,
            machines: Vec::new(),
            groups: vec![Group::new(&setup, 0, setup.nodes, 0)],
            lost: Vec::new(),
            maps: Maps::new(),
            members: setup.first_members(),
            requests: Vec::new(),
            asked: 0,
            writers: Writers::default(),
            keys: &[],
            letters: Vec::new(),
            copying: None,
            luck: Stream::new(setup.seed, Purpose::Ranges, 0),
            totals: Totals::default(),
            refusal: None,
            violation: None,
            setup,
        };
        (0..cluster.setup.nodes).for_each(|_| cluster.add_machine());
        cluster
    }

    /// Prepares a new cluster for a storm of hand-overs. Its load writes these keys, whichever group has
    /// them; a range may be added over them; some steps arrive late; and ranges may be recovered, so their
    /// replicas pause without a confirmed map.
    #[must_use]
    pub fn with_hand_overs(mut self, keys: &'static [&'static str]) -> Cluster {
        self.setup.pauses = true;
        let zones = self.setup.zones.unwrap_or(0);
        Cluster {
            keys,
            ids: self.ids,
            ..Cluster::new(self.setup, zones)
        }
    }

    /// The keys that [`with_hand_overs`](Self::with_hand_overs) was given.
    #[must_use]
    pub fn storm_keys(&self) -> &'static [&'static str] {
        self.keys
    }

    fn storms_hand_overs(&self) -> bool {
        !self.keys.is_empty()
    }

    fn add_machine(&mut self) {
        self.machines
            .push(Machine::new(self.machines.len() as u64 + 1));
        self.plan_replicas();
    }

    /// Gives each later range all ids that a world's sets of nodes have bits for. The page cannot show
    /// or replay a group that has used more than [`MAX_NODES`].
    #[must_use]
    pub fn with_more_ids(mut self) -> Cluster {
        self.ids = u64::from(u32::BITS) - 1;
        self
    }

    /// Plays one [`TICK`]; nothing after a violation.
    pub fn tick(&mut self) {
        if self.violation.is_some() {
            return;
        }
        self.now += TICK;
        self.gather();
        for place in 0..self.places() {
            let now = self.now;
            self.lend(place).run_until(now);
            self.take_back(place);
        }
        if self.storms_hand_overs() {
            self.write_to_lost_groups();
        }
        self.follow_maps();
        self.drive_machines();
        self.write();
        self.share();
        self.violation = self.violation.take().or_else(|| self.check().err());
    }

    /// Makes the worlds of all maps that a node has applied, before it acts on one.
    fn follow_maps(&mut self) {
        if let Err(violation) = self.maps.follow(&self.groups[0].world, &mut self.writers) {
            self.violation = Some(violation);
        }
        if self.storms_hand_overs() {
            self.replace_lost_groups();
        }
        self.plan_replicas();
    }

    /// Plays until a condition holds; false if it does not within a simulated minute.
    pub fn run_until(&mut self, holds: &dyn Fn(&Cluster) -> bool) -> bool {
        (0..60_000_000 / TICK).any(|_| {
            self.tick();
            holds(self)
        })
    }

    /// Microseconds since the start.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.now
    }

    /// The newest committed map.
    #[must_use]
    pub fn map(&self) -> &RangeMap {
        self.maps.at(u64::MAX)
    }

    /// A copy of a map with its [`RangeMap::reasons`], which simulated nodes do not replicate.
    #[must_use]
    pub fn with_reasons(&self, map: &RangeMap) -> RangeMap {
        let newest_first = map.decisions.iter().rev();
        let mut reasons =
            Vec::from_iter(newest_first.map_while(|it| self.maps.reasons.get(it).cloned()));
        reasons.reverse();
        RangeMap {
            reasons,
            ..map.clone()
        }
    }

    /// The map of a node that has applied the log of `main` up to an index.
    #[must_use]
    pub fn map_at(&self, index: u64) -> &RangeMap {
        self.maps.at(index)
    }

    /// The cluster as one node sees it.
    ///
    /// # Panics
    /// If there is no such node.
    #[must_use]
    pub fn view_of(&self, node: u64) -> &RangesView {
        let (machine, host) = (
            self.machine(node),
            &self.groups[0].world.nodes[node as usize - 1],
        );
        host.process
            .as_ref()
            .map_or(&machine.last_view, |it| it.view())
    }

    /// A client asks a replica; false if it is busy. Callers use those after the [`OWN_CLIENTS`].
    ///
    /// # Panics
    /// If there is no such group.
    pub fn ask(&mut self, group: u32, client: u64, node: u64, op: Op) -> bool {
        self.gather();
        let has_asked = self.act_in(group as usize, &Intervention::Ask { client, node, op });
        self.share();
        has_asked
    }

    /// The store of a group after an index, as far as [`Store::check_keys`] goes. `None` if there is nothing
    /// to check yet.
    #[must_use]
    pub fn store_at(&self, group: u32, index: u64) -> Option<&Store> {
        self.world(group).checks.store_after_step(index)
    }

    /// The piece that the hand-over in progress has read last.
    #[must_use]
    pub fn copying(&self) -> Option<&Copying> {
        let id = self.map().hand_over.as_ref()?.id;
        self.copying.as_ref().filter(|it| it.hand_over == id)
    }

    /// The numbers of all groups that there have been.
    #[must_use]
    pub fn groups(&self) -> std::ops::Range<u32> {
        0..self.groups.len() as u32
    }

    /// The cluster as the last leader of `main` sees it or, while that one is down, another node.
    #[must_use]
    pub fn view(&self) -> &RangesView {
        let leader = self.groups[0].world.newest_leader();
        let rank = |one: &&Machine| {
            let generation = self.view_of(one.id).map.generation;
            (one.is_up(), Some(one.id) == leader, generation)
        };
        self.view_of(self.machines.iter().max_by_key(rank).map_or(1, |it| it.id))
    }

    /// The nodes that have not left, and whether they run.
    pub fn nodes(&self) -> impl Iterator<Item = (u64, NodeCondition)> {
        let here = self.machines.iter().filter(|machine| !machine.is_gone);
        here.map(|machine| (machine.id, machine.condition))
    }

    /// The world of a group. Its nodes are the replicas.
    ///
    /// # Panics
    /// If there is no such group.
    #[must_use]
    pub fn world(&self, group: u32) -> &World {
        &self.groups[group as usize].world
    }

    /// Lets a laboratory that has clients of its own there change the world of a group.
    ///
    /// # Panics
    /// If there is no such group.
    pub fn in_world<T>(&mut self, group: u32, change: impl FnOnce(&mut World) -> T) -> T {
        self.gather();
        let result = change(&mut self.lend(group as usize).world);
        self.take_back(group as usize);
        self.share();
        result
    }

    /// All that has happened to a group, as a run of its own.
    ///
    /// # Panics
    /// If there is no such group.
    #[must_use]
    pub fn run_of(&self, group: u32) -> Run {
        Run::of(self.world(group))
    }

    /// Totals so far.
    #[must_use]
    pub fn totals(&self) -> Totals {
        Totals {
            moves: self.maps.moves,
            switches: self.maps.switches,
            aborts: self.maps.aborts,
            ..self.totals
        }
    }

    /// Why the leader of `main` has turned down a request since the last call, if it has.
    pub fn take_refusal(&mut self) -> Option<String> {
        self.refusal.take()
    }

    /// The check that failed, with its details.
    #[must_use]
    pub fn violation(&self) -> Option<&str> {
        self.violation.as_deref()
    }

    fn machine(&self, node: u64) -> &Machine {
        &self.machines[node as usize - 1]
    }
}
