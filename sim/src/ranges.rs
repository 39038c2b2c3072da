//! A partitioned store: machines that come and go, and one [`World`] for each Raft group on them.
//!
//! The worlds run in lock step, with all their checks. Between two ticks each machine drives the `Placement`
//! that a server drives, which acts by what it knows itself: its map may be old, and reports get lost. A
//! fault of a machine strikes all its replicas at once. Unlike in the server, each replica has a disk of
//! its own, and a group has only so many ids in its life ([`Cluster::with_more_ids`]).
//!
//! | file      | content                                                  |
//! |-----------|----------------------------------------------------------|
//! | `event`   | what a person can do to the cluster                      |
//! | `machine` | one computer, with its `Placement`                            |
//! | `driver`  | the inputs and outputs of that `Placement`                    |
//! | `tasks`   | what it asks of `main` and of the ranges                 |
//! | `steps`   | how the steps of hand-overs reach a store                |
//! | `group`   | one world, whose replicas share the fate of machines     |
//! | `recovery`| the groups that recoveries replace, and the pause        |
//! | `maps`    | the maps and the keys that `main` has accepted           |
//! | `callers` | operators and new machines, which ask `main`'s leader    |
//! | `writers` | clients, which route by the map of any node              |
//! | `checks`  | what must hold across groups                             |
//! | `start`   | clusters to begin with                                   |

mod callers;
mod checks;
mod driver;
mod event;
mod group;
mod machine;
mod maps;
mod recovery;
mod start;
mod steps;
mod tasks;
mod writers;

pub use event::Event;
pub use start::RANGES;
pub(crate) use steps::{STEP_KEY, step_in};
pub use writers::Receipt;

use crate::node_events::{LABORATORY, LabOnly};
use crate::{Ending, Intervention, MAX_NODES, Op, Purpose, Run, Setup, Stream, World};
use group::Group;
use machine::Machine;
use maps::Maps;
use raftwerk_kv::{Answer, Payload, Piece, Store};
use raftwerk_node::placement::Route;
use raftwerk_wire::ranges::{RangeChange, RangeMap, RangesView};
use raftwerk_wire::view::NodeCondition;
use recovery::LostGroup;
use steps::LateStep;
use writers::Writers;

/// Machines exchange reports and act on them this often, microseconds.
pub const TICK: u64 = 25_000;
/// The cluster does not shrink below this many nodes.
pub const FLOOR: usize = 3;
/// The cluster uses the first clients of every group: for its writers, and for the tasks of nodes.
pub const OWN_CLIENTS: u64 = writers::WRITERS as u64 + 1;

/// Totals of a cluster so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Writes that were acknowledged.
    pub written: u64,
    /// Writes that an old map sent to a group, which refused them.
    pub misrouted: u64,
    /// Moves that began.
    pub moves: u64,
    /// Changes of the members of `main` that began.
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
    zones: u64,
    /// How many replicas a range can have in its life.
    ids: u64,
    now: u64,
    /// Node 1 first.
    machines: Vec<Machine>,
    /// By their numbers: `main` first.
    groups: Vec<Group>,
    /// Those that recoveries have replaced, oldest first.
    lost: LabOnly<Vec<LostGroup>>,
    maps: Maps,
    /// What operators wait for.
    requests: Vec<RangeChange>,
    writers: Writers,
    /// The keys of a storm of hand-overs; otherwise none.
    keys: &'static [&'static str],
    late_steps: LabOnly<Vec<LateStep>>,
    /// The last piece that was read: its hand-over, and how many keys come before it.
    piece: (u64, u64, Piece),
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
        let mut cluster = Cluster {
            zones,
            ids: MAX_NODES,
            now: 0,
            machines: Vec::new(),
            groups: vec![Group::new(&setup, 0, setup.nodes, 0)],
            lost: LabOnly::default(),
            maps: Maps::new(),
            requests: Vec::new(),
            writers: Writers::default(),
            keys: &[],
            late_steps: LabOnly::default(),
            piece: Default::default(),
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
        (self.keys, self.setup.pauses) = (keys, true);
        self.machines.clear();
        (0..self.setup.nodes).for_each(|_| self.add_machine());
        self
    }

    /// The keys that [`with_hand_overs`](Self::with_hand_overs) was given.
    #[must_use]
    pub fn storm_keys(&self) -> &'static [&'static str] {
        self.keys
    }

    fn storms_hand_overs(&self) -> bool {
        LABORATORY && !self.keys.is_empty()
    }

    fn add_machine(&mut self) {
        let (id, adds_over_keys) = (self.machines.len() as u64 + 1, self.storms_hand_overs());
        let machine = Machine::new(id, self.zones, &self.setup, adds_over_keys);
        self.machines.push(machine);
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
        self.groups
            .iter_mut()
            .for_each(|group| group.run_until(self.now));
        self.maps.follow(&self.groups[0].world, &mut self.writers);
        if self.storms_hand_overs() {
            self.run_lost_groups();
            self.replace_lost_groups();
        }
        self.plan_replicas();
        self.drive_machines();
        self.arrange_replicas();
        if self.storms_hand_overs() {
            self.confirm_maps();
        }
        self.write();
        self.violation = self.violation.take().or_else(|| self.check().err());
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
        self.machine(node).view()
    }

    /// Where a node sends a request for a key.
    ///
    /// # Panics
    /// If there is no such node.
    #[must_use]
    pub fn route(&self, node: u64, key: &str) -> Route {
        self.machine(node).node.route(key.as_bytes())
    }

    /// A client asks a replica; false if it is busy. Callers use those after the [`OWN_CLIENTS`].
    ///
    /// # Panics
    /// If there is no such group.
    pub fn ask(&mut self, group: u32, client: u64, node: u64, op: Op) -> bool {
        self.groups[group as usize].act(&Intervention::Ask { client, node, op })
    }

    /// What the store has answered to the last write of a client.
    fn answer(&self, group: u32, client: u64) -> Option<&Answer> {
        match &self.world(group).last_operation(client)?.ending {
            Ending::Written(Answer::Put { revision, .. }) if group == 0 => {
                self.maps.answer(*revision)
            }
            Ending::Written(answer) => Some(answer),
            _ => None,
        }
    }

    /// The store of a group after an index: of `main` exactly, and of a range as far as
    /// [`Store::check_keys`] goes. `None` if there is nothing to check yet.
    #[must_use]
    pub fn store_at(&self, group: u32, index: u64) -> Option<&Store> {
        match group {
            0 => self.main_stores().iter().rfind(|it| it.applied() <= index),
            _ => self.world(group).checks.store_after_step(index),
        }
    }

    /// The store of `main` after each entry that it has accepted. The stores in the world of `main` also
    /// hold what it has refused.
    #[must_use]
    pub fn main_stores(&self) -> &[Store] {
        self.maps.stores.peek().map_or(&[], Vec::as_slice)
    }

    /// The entry that follows each of these stores, with its answer.
    #[must_use]
    pub fn main_entries(&self) -> &[(Payload, Answer)] {
        self.maps.entries.peek().map_or(&[], Vec::as_slice)
    }

    /// The piece that the hand-over in progress has read last, and how many keys come before it.
    #[must_use]
    pub fn piece(&self) -> Option<(u64, &Piece)> {
        let (id, from, piece) = &self.piece;
        (self.map().hand_over.as_ref()?.id == *id).then_some((*from, piece))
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
            (
                one.is_up(),
                Some(one.id) == leader,
                one.view().map.generation,
            )
        };
        self.machines
            .iter()
            .max_by_key(rank)
            .unwrap_or(&self.machines[0])
            .view()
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

    /// The same, for a laboratory that has clients of its own there.
    ///
    /// # Panics
    /// If there is no such group.
    pub fn world_mut(&mut self, group: u32) -> &mut World {
        &mut self.groups[group as usize].world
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
