//! A deterministic cluster: machines, Raft groups, one network and one event queue.
//!
//! A *classic* run has one group, whose clients call replicas directly. In other runs, each machine
//! also runs the rest of its node (`process`), forwards requests (`peers`) and hosts ranges
//! (`sharding`).
//!
//! A step pops one event, feeds it to one core (a busy host feeds a batch, see `host`), drains that
//! core, schedules the resulting events and runs the checks. The same setup and actions produce the
//! same run on every platform, because nothing here uses real time, threads, floats or hash maps. A
//! world is cheap to clone, which makes rewinding possible.

mod actions;
mod admin;
mod admission;
mod calls;
mod disk_faults;
mod drain;
mod host;
mod inject;
mod instrumentation;
mod journal;
mod maps;
mod observers;
mod peers;
mod platform;
mod preconditions;
mod process;
mod queries;
mod real_files;
mod settings;
mod sharding;
mod snapshots;
mod tolerance;

use crate::action::Action;
use crate::checks::Check;
use crate::faults::{FaultCounts, Faults};
use crate::group::{Group, GroupView, Groups};
use crate::machine::Machine;
use crate::network::{ClientRequest, Content, Flight, Network, Place};
use crate::node::{Node, NodeMut, NodeRef};
use crate::queue::{NEVER, Next, Queue};
use crate::setup::{HostModel, Setup};
use observers::Observers;
use platform::Platforms;
use raftwerk_wire::view::EventView;
use sharding::Sharding;
use std::ops::{Deref, DerefMut};

pub use admission::Roster;
pub use calls::{CallEvent, LockInput};
pub use platform::{Handshake, HostAction, Platform};
pub(crate) use preconditions::{MAX_CLOCK_JUMP, MAX_CLOCK_RATE};
pub use queries::Counts;
pub use real_files::SnapshotFiles;
pub(crate) use sharding::Notice;

/// The state of a simulated cluster, advanced one event at a time. Cheap to clone.
///
/// Its methods address the *selected* [`Group`], to which it dereferences. That is `main` by
/// default. An action on a node of `main` affects the whole machine.
#[derive(Clone, Debug)]
pub struct World {
    pub(crate) now: u64,
    /// Machine `n` runs node `n` of `main`.
    pub(crate) machines: Vec<Machine>,
    pub(crate) group: Groups,
    pub(crate) sharding: Sharding,
    platforms: Platforms,
    observers: Observers,
    pub(crate) network: Network,
    /// The setup's model, until [`Action::StopFaults`].
    pub(crate) host: HostModel,
    pub(crate) queue: Queue,

    pub(crate) faults: Faults,

    /// Whether cores emit trace events.
    listening: bool,
    /// The last step's trace events, and the total count for the run.
    pub(crate) fresh: Vec<EventView>,
    pub(crate) traced: u64,
    /// Injected faults by class, excluding those that the network and the nodes count.
    injected: FaultCounts,
}

impl Deref for World {
    type Target = Group;

    #[inline]
    fn deref(&self) -> &Group {
        &self.group
    }
}

impl DerefMut for World {
    #[inline]
    fn deref_mut(&mut self) -> &mut Group {
        &mut self.group
    }
}

impl World {
    /// Creates and starts a cluster.
    ///
    /// # Panics
    /// If the setup is invalid. Call [`Setup::validate`] first on untrusted input.
    #[must_use]
    pub fn new(setup: &Setup) -> World {
        World::start(setup, false)
    }

    /// Like [`World::new`], with tracing enabled on every node.
    #[must_use]
    pub fn traced(setup: &Setup) -> World {
        World::start(setup, true)
    }

    fn start(setup: &Setup, listening: bool) -> World {
        if let Err(wrong) = setup.validate() {
            panic!("a world needs a valid setup: {}", wrong.join("; "));
        }
        let mut world = World {
            now: 0,
            machines: (1..=setup.nodes)
                .map(|id| Machine::new(setup, id))
                .collect(),
            group: Groups::default(),
            sharding: Sharding::default(),
            platforms: Platforms::default(),
            observers: Observers::default(),
            network: Network::new(setup.network, setup.nodes),
            host: setup.host,
            queue: Queue::default(),
            faults: Faults::new(setup),
            listening,
            fresh: Vec::new(),
            traced: 0,
            injected: FaultCounts::default(),
        };
        world.add_group(setup);
        (1..=setup.nodes).for_each(|id| world.add_host(Node::new(setup, id)));
        for at in 0..world.nodes.len() {
            if world.nodes[at].is_here() {
                world.boot(at);
            }
        }
        (0..world.clients.len()).for_each(|at| world.arrange_client(at));
        world.arrange_faults();
        world
    }

    /// Adds a group without replicas, and returns its index.
    fn add_group(&mut self, setup: &Setup) -> usize {
        let index = self.group.all.len();
        self.group.all.push(Group::new(index, setup, self.now));
        self.queue.add_group(setup.clients as usize + 1);
        self.network.add_group(setup.seed, setup.clients);
        index
    }

    fn add_host(&mut self, node: Node) {
        let group = &mut *self.group;
        self.queue.insert_slot(group.index, group.nodes.len());
        self.network
            .add_replica(group.index, group.setup.seed, node.machine);
        group.nodes.push(node);
    }

    /// Runs `work` with the group at this index selected.
    pub(crate) fn in_group<T>(&mut self, index: usize, work: impl FnOnce(&mut World) -> T) -> T {
        let before = std::mem::replace(&mut self.group.selected, index);
        let result = work(self);
        self.group.selected = before;
        result
    }

    pub(crate) fn group_at(&self, index: usize) -> GroupView<'_> {
        GroupView {
            world: self,
            group: &self.group.all[index],
        }
    }

    /// The selected group.
    #[must_use]
    pub fn selected(&self) -> GroupView<'_> {
        self.group_at(self.group.selected)
    }

    pub(crate) fn replicas(&self) -> impl Iterator<Item = NodeRef<'_>> {
        self.selected().replicas()
    }

    pub(crate) fn node(&self, at: usize) -> NodeRef<'_> {
        self.nodes[at].on(&self.machines)
    }

    pub(crate) fn node_mut(&mut self, at: usize) -> NodeMut<'_> {
        self.group.host(at, &mut self.machines)
    }

    pub(crate) fn transmit(&mut self, from: Place, to: Place, content: Content) {
        let route = (self.index, from, to);
        self.network.send(&mut self.queue, self.now, route, content);
    }

    // ------------------------------------------------------------------ playing

    /// Processes one event. Returns false if the queue is empty.
    pub fn step(&mut self) -> bool {
        self.step_until(NEVER)
    }

    /// Processes all events up to `time`, then advances the clock to it.
    pub(crate) fn run_to(&mut self, time: u64) {
        while self.step_until(time) {}
        self.now = time;
        self.follow_maps();
    }

    fn step_until(&mut self, limit: u64) -> bool {
        let Some((time, next)) = self.queue.peek().filter(|(time, _)| *time <= limit) else {
            return false;
        };
        self.now = self.now.max(time);
        self.fresh.clear();
        let machine = match next {
            Next::Arrival { place, seq } => {
                self.queue.pop_arrival();
                let flight = self.network.arrive(place, seq);
                self.deliver(flight)
            }
            Next::Slot(group, slot) => {
                self.event_in(group, |world| world.fire(slot));
                self.group.all[group]
                    .nodes
                    .get(slot)
                    .map(|node| node.machine)
            }
            Next::Process(machine) => {
                self.queue.pop_process(machine);
                self.in_group(0, |world| world.run_process(machine));
                Some(machine)
            }
        };
        if let Some(machine) = machine {
            self.after_event(machine);
        }
        true
    }

    /// Delivers a message and returns the receiving machine. `flight` is `None` if a clog delays
    /// it.
    fn deliver(&mut self, flight: Option<Flight>) -> Option<u64> {
        let Some(flight) = flight else {
            self.event_in(0, |_| {});
            return None;
        };
        let (_, to) = self.network.link_of(&flight);
        match flight.content {
            Content::Packet(_) => {
                self.in_group(0, |world| world.packet_arrives(flight));
                self.drop_stale();
            }
            _ => self.event_in(flight.group, |world| world.arrive(flight)),
        }
        match to {
            Place::Node(machine) => Some(machine),
            Place::Client(_) => None,
        }
    }

    fn event_in(&mut self, group: usize, event: impl FnOnce(&mut World)) {
        self.in_group(group, |world| {
            world.begin(world.now);
            event(world);
            world.settle();
        });
    }

    /// Starts a new event at `time`.
    fn begin(&mut self, time: u64) {
        self.now = self.now.max(time);
        self.events += 1;
        (self.checks.event, self.checks.now) = (self.events, self.now);
        self.fresh.clear();
    }

    /// Removes cancelled events from the front of the queue.
    fn drop_stale(&mut self) {
        let network = &self.network;
        self.queue
            .drop_stale(|place, seq| network.is_in_flight(place, seq));
    }

    /// Ends an event and notifies the observers.
    fn settle(&mut self) {
        self.notify_observers();
        self.drop_stale();
    }

    fn fire(&mut self, slot: usize) {
        let (nodes, clients) = (self.nodes.len(), self.clients.len());
        if slot < nodes {
            // Clear the slot until it is rescheduled, or it would fire forever.
            self.queue.set(self.group.selected, slot, NEVER);
            self.node_due(slot);
        } else if slot < nodes + clients {
            self.client_due(slot - nodes);
        } else {
            self.fault_due();
        }
    }

    // ------------------------------------------------------------------ clients

    fn client_hears(&mut self, at: usize, flight: Flight) {
        let Content::Reply(reply) = flight.content else {
            return;
        };
        let (client, mut env) = self.group.client_at(at, self.now);
        if let Some((node, request)) = client.hear(&mut env, reply) {
            self.send_request(at, node, request);
        }
        self.arrange_client(at);
    }

    fn client_due(&mut self, at: usize) {
        let (client, mut env) = self.group.client_at(at, self.now);
        let begins = client.current.is_none();
        let asked = client.wake(&mut env);
        if begins
            && self.journal.is_some()
            && let Some(current) = self.clients[at].current.as_ref()
        {
            let (client, node, op) = (at as u64 + 1, current.node, current.op.clone());
            self.note(Action::Ask { client, node, op });
        }
        if let Some((node, request)) = asked {
            self.send_request(at, node, request);
        }
        self.arrange_client(at);
    }

    fn send_request(&mut self, at: usize, node: u64, request: ClientRequest) {
        let (from, to) = (Place::Client(at as u64 + 1), Place::Node(node));
        self.transmit(from, to, Content::Request(request));
        self.network.caused_by(0);
    }

    pub(crate) fn arrange_client(&mut self, at: usize) {
        let slot = self.nodes.len() + at;
        let due = self.clients[at].due();
        self.queue.set(self.group.selected, slot, due);
    }

    pub(crate) fn arrange_faults(&mut self) {
        let slot = self.nodes.len() + self.clients.len();
        self.queue.set(self.group.selected, slot, self.faults.due());
    }

    // ------------------------------------------------------------------ ending

    /// Rechecks every log and disk in full. Call this at the end of a run.
    pub fn check_everything(&mut self) {
        let group = &mut *self.group;
        group.checks.everything(&group.nodes, &self.machines);
    }

    /// Reports requests that are still pending although the cluster is idle.
    pub fn report_open(&mut self) {
        self.checks.report_open();
    }

    /// Reports that the cluster makes no progress although there are no faults.
    pub fn report_stuck(&mut self, detail: String) {
        self.checks.fail(Check::Progress, detail);
    }

    /// Drops per-step data to make retained copies smaller.
    pub(crate) fn forget_step(&mut self) {
        self.fresh = Vec::new();
        self.network.fresh = Vec::new();
    }
}
