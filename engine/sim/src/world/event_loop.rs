//! The simulator's event loop: machines, Raft groups, one network and one event queue.
//!
//! Nothing in a simulation waits. Whatever takes time in a real cluster (a message, an fsync, a
//! timeout) is an event in a queue. [`World::step`] takes the earliest event, sets the clock to its
//! time and runs it to completion, which schedules further events.
//!
//! ```text
//!              +-------------------------------------------------+
//!     +------->| Queue, ordered by (time, sequence number)       |
//!     |        +-------------------------------------------------+
//!     |            |            |            |            |
//!     |         message     node slot:     client       fault
//!     |         arrival    timer, fsync,    slot         slot
//!     |            |        apply batch      |            |
//!     |            v            v            v            v
//!     |        +---------------------+    send or      start or
//!     |        | `host`: feed inputs |    retry a      end a fault
//!     |        | to one Raft core    |    request      (`inject`)
//!     |        +---------------------+       |            |
//!     |                   v                  |            |
//!     |        +---------------------+       |            |
//!     |        | `drain`: handle its |--> checks          |
//!     |        | outputs             |       |            |
//!     |        +---------------------+       |            |
//!     |          | Write | Send | Apply      |            |
//!     |          v       v      v            v            v
//!     +------- disk   network  state      network     new slot times
//!                              machine
//! ```
//!
//! A *slot* is a permanent queue entry that holds its owner's next deadline. An
//! [`Action`] from outside also counts as an event, and runs between two queued events.
//!
//! # Example
//!
//! S1 leads three nodes, and a client with an open session writes a key. Suppose that each message
//! takes 10 ms and each fsync 2 ms. The table shows only the path to the commit via S2.
//!
//! | time  | event                     | outputs                 | newly scheduled                   |
//! |-------|---------------------------|-------------------------|-----------------------------------|
//! | 0 ms  | action: the client writes |                         | arrival at S1, 10 ms              |
//! | 10 ms | the request reaches S1    | Write, AppendEntries    | S1's slot, 12 ms; arrival, 20 ms  |
//! | 12 ms | S1's fsync completes      |                         | S1's slot, at its next heartbeat  |
//! | 20 ms | AppendEntries reaches S2  | Write                   | S2's slot, 22 ms                  |
//! | 22 ms | S2's fsync completes      | acknowledgement         | arrival at S1, 32 ms              |
//! | 32 ms | the ack reaches S1        | Apply, client response  | arrival at the client, 42 ms      |
//!
//! If S2 crashes at 21 ms, its pending write is lost and its slot is cleared, so the event at 22 ms
//! never happens. Had it reported the entry as durable at 20 ms, the durability check would have
//! failed in that very event, with or without a crash.
//!
//! # Invariants
//!
//! | invariant | tests |
//! |---|---|
//! | Events run in order of time, and ties in the order of scheduling. | `queue::tests` |
//! | The setup and the actions determine the run on every platform: nothing uses real time, threads, floats or hash maps. | `world::same_seed_gives_same_run` |
//! | A release never changes a run's events, because links place actions by event number. Even the order of random draws and of `schedule_*` calls is fixed. | `world::random_runs_keep_their_fingerprints`, `released_links` |
//! | Each kind of randomness has its own stream, so enabling a fault class shifts no other draws. | `hosts::host::fault_class_does_not_shift_other_streams` |
//! | Tracing does not change the run. | `world::tracing_does_not_change_a_run` |
//! | A rejected action changes nothing. | `world::invalid_actions_change_nothing` |
//! | A clone continues exactly like the original, which makes rewinding possible. | `history::seeking_is_the_same_as_playing` |
//!
//! The first test is a unit test. The others are in `engine/sim/tests`.
//!
//! # Classic runs and full nodes
//!
//! A *classic* run has one group, whose clients call replicas directly. In other runs, each machine
//! also runs the rest of its node (`process`), forwards requests (`peers`) and hosts ranges
//! (`sharding`). One iteration of a process's loop is then a further kind of queued event.
//!
//! In these modules, `node` is a one-based node ID and `node_index` is its position in
//! `Group::nodes`. A `cause` is the ID of the trace event that led to an input, or `NO_CAUSE`.

mod actions;
mod admin;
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

use crate::base::action::Action;
use crate::base::cause::NO_CAUSE;
use crate::base::fault_counts::FaultCounts;
use crate::base::queue::{NEVER, Next, Queue};
use crate::base::setup::{HostModel, Setup};
use crate::hardware::network::{ClientRequest, Content, Endpoint, Envelope, Network};
use crate::world::checks::Check;
use crate::world::faults::Faults;
use crate::world::group::{Group, GroupMut, GroupView};
use crate::world::machine::Machine;
use crate::world::node::{Node, NodeMut, NodeRef};
use observers::Observers;
use platform::Platforms;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::view::EventView;
use sharding::Sharding;

pub use calls::{CallEvent, LockInput};
pub use platform::{HostAction, Platform};
pub use queries::Counts;
pub use real_files::SnapshotFiles;
pub(crate) use sharding::Notice;

/// The position of `main` among the groups. It stores the routing table, and has a replica on every
/// machine.
pub(crate) const MAIN_INDEX: usize = 0;

/// The state of a simulated cluster, advanced one event at a time. Cheap to clone.
///
/// To read or change a Raft group, name it: see [`World::main`] and [`World::main_mut`].
#[derive(Clone, Debug)]
pub struct World {
    pub(crate) now: u64,
    /// The computers. Machine `n` runs node `n` of `main`, the first Raft group, and any replicas
    /// of further groups.
    pub(crate) machines: Vec<Machine>,
    /// All Raft groups, in order of creation.
    pub(crate) groups: Vec<Group>,
    pub(crate) sharding: Sharding,
    platforms: Platforms,
    observers: Observers,
    pub(crate) network: Network,
    /// The setup's host model, except that [`Action::StopFaults`] shortens the busy periods.
    pub(crate) host_model: HostModel,
    pub(crate) queue: Queue,

    pub(crate) faults: Faults,

    /// Whether cores emit trace events.
    is_tracing: bool,
    /// The last step's trace events, and the total count for the run.
    pub(crate) step_events: Vec<EventView>,
    pub(crate) trace_count: u64,
    /// Injected faults by class, excluding those that the network and the nodes count.
    injected: FaultCounts,
}

impl World {
    /// Creates and starts a cluster.
    ///
    /// # Panics
    /// If the setup is invalid. Call [`Setup::validate`] first on untrusted input.
    #[must_use]
    pub fn new(setup: &Setup) -> World {
        let is_tracing = false;
        World::start(setup, is_tracing)
    }

    /// Like [`World::new`], with tracing enabled on every node.
    #[must_use]
    pub fn traced(setup: &Setup) -> World {
        let is_tracing = true;
        World::start(setup, is_tracing)
    }

    fn start(setup: &Setup, is_tracing: bool) -> World {
        if let Err(errors) = setup.validate() {
            panic!("a world needs a valid setup: {}", errors.join("; "));
        }
        let mut world = World {
            now: 0,
            machines: (1..=setup.nodes)
                .map(|id| Machine::new(setup, NodeId(id)))
                .collect(),
            groups: Vec::new(),
            sharding: Sharding::default(),
            platforms: Platforms::default(),
            observers: Observers::default(),
            network: Network::new(setup.network, setup.nodes),
            host_model: setup.host,
            queue: Queue::default(),
            faults: Faults::new(setup),
            is_tracing,
            step_events: Vec::new(),
            trace_count: 0,
            injected: FaultCounts::default(),
        };
        world.add_group(setup);
        let mut main = world.main_mut();
        (1..=setup.nodes).for_each(|id| main.add_node(Node::new(setup, id)));
        for node_index in 0..main.nodes.len() {
            if main.nodes[node_index].is_present() {
                main.boot(node_index);
            }
        }
        (0..main.clients.len()).for_each(|client_index| main.schedule_client(client_index));
        main.schedule_faults();
        world
    }

    /// Adds a group without replicas, and returns its index.
    fn add_group(&mut self, setup: &Setup) -> usize {
        let index = self.groups.len();
        self.groups.push(Group::new(index, setup, self.now));
        // The event queue holds one deadline (a *slot*) for each client, and one for the fault
        // plan.
        self.queue.add_group(setup.clients as usize + 1);
        self.network.add_group(setup.seed, setup.clients);
        index
    }

    /// Processes one event. Returns false if the queue is empty.
    pub fn step(&mut self) -> bool {
        self.step_until(NEVER)
    }

    /// Processes all events up to `time`, then advances the clock to it.
    pub fn run_to(&mut self, time: u64) {
        while self.step_until(time) {}
        self.now = time;
        self.create_groups_for_new_maps();
    }

    /// Runs the next event, unless it is later than `limit`. Returns whether one ran.
    fn step_until(&mut self, limit: u64) -> bool {
        let Some((time, next)) = self.queue.peek().filter(|(time, _)| *time <= limit) else {
            return false;
        };
        self.now = self.now.max(time);
        self.step_events.clear();
        // Run the event, and note the machine on which it happened, if any.
        let machine = match next {
            Next::Arrival { message_slot, seq } => {
                self.queue.pop_arrival();
                let envelope = self.network.arrive(message_slot, seq);
                self.deliver(envelope)
            }
            // A deadline of one of the group's nodes or clients, or of its fault plan.
            Next::Slot(group, slot) => {
                self.group_at_mut(group)
                    .run_event(|group| group.fire_slot(slot));
                self.groups[group]
                    .nodes
                    .get(slot)
                    .map(|node| node.machine_id)
            }
            // One iteration of a server process's event loop.
            Next::Process(machine) => {
                self.queue.pop_process(machine);
                self.run_process(NodeId(machine));
                Some(NodeId(machine))
            }
        };
        if let Some(machine) = machine {
            self.after_event(machine);
        }
        true
    }

    /// Delivers a message, and returns the receiving machine unless a client receives it.
    /// `envelope` is `None` if the message's link is *clogged*: it queues its messages until the
    /// fault ends.
    fn deliver(&mut self, envelope: Option<Envelope>) -> Option<NodeId> {
        let Some(envelope) = envelope else {
            // The delayed arrival still counts as an event.
            self.main_mut().run_event(|_| {});
            return None;
        };
        let (_, receiver) = self.network.link_of(&envelope);
        match envelope.content {
            // Each Raft group counts its events. A packet between server processes belongs to no
            // group, so it is not counted.
            Content::Packet(_) => {
                self.on_packet(envelope);
                self.drop_cancelled_arrivals();
            }
            _ => self
                .group_at_mut(envelope.group)
                .run_event(|group| group.arrive(envelope)),
        }
        match receiver {
            Endpoint::Node(machine) => Some(NodeId(machine)),
            Endpoint::Client(_) => None,
        }
    }

    /// Removes cancelled events from the front of the queue.
    fn drop_cancelled_arrivals(&mut self) {
        let network = &self.network;
        self.queue
            .drop_cancelled_arrivals(|message_slot, seq| network.is_in_flight(message_slot, seq));
    }

    /// Drops per-step data to make retained copies smaller.
    pub(crate) fn drop_step_data(&mut self) {
        self.step_events = Vec::new();
        self.network.slots_without_cause = Vec::new();
    }
}

impl GroupMut<'_> {
    /// Adds a replica to the group, with its queue slot and network endpoint.
    fn add_node(&mut self, node: Node) {
        let group = &mut self.world.groups[self.index];
        self.world.queue.insert_slot(group.index, group.nodes.len());
        self.world
            .network
            .add_replica(group.index, group.setup.seed, node.machine_id.0);
        group.nodes.push(node);
    }

    pub(crate) fn node(&self, node_index: usize) -> NodeRef<'_> {
        self.nodes[node_index].with_process(&self.world.machines)
    }

    pub(crate) fn node_mut(&mut self, node_index: usize) -> NodeMut<'_> {
        self.world.groups[self.index].borrow_node(node_index, &mut self.world.machines)
    }

    /// Sends a message within the group.
    pub(crate) fn transmit(&mut self, from: Endpoint, to: Endpoint, content: Content) {
        let route = (self.index, from, to);
        self.world
            .network
            .send(&mut self.world.queue, self.world.now, route, content);
    }

    /// Runs `event`, and counts it as one event of the group.
    fn run_event(&mut self, event: impl FnOnce(&mut Self)) {
        self.begin_event(self.world.now);
        event(self);
        self.end_event();
    }

    /// Starts a new event at `time`.
    fn begin_event(&mut self, time: u64) {
        self.world.now = self.world.now.max(time);
        self.events += 1;
        self.checks.event = self.events;
        self.checks.now = self.world.now;
        self.world.step_events.clear();
    }

    /// Ends an event and notifies the observers.
    fn end_event(&mut self) {
        self.notify_observers();
        self.world.drop_cancelled_arrivals();
    }

    /// Handles a due *slot*, the queue entry that holds one owner's next deadline. A group's slots
    /// are its nodes, then its clients, then the fault plan.
    fn fire_slot(&mut self, slot: usize) {
        let nodes = self.nodes.len();
        let clients = self.clients.len();
        if slot < nodes {
            // Clear the slot until it is rescheduled, or it would fire forever.
            self.world.queue.set(self.index, slot, NEVER);
            self.on_node_due(slot);
        } else if slot < nodes + clients {
            self.on_client_due(slot - nodes);
        } else {
            self.on_fault_due();
        }
    }

    fn deliver_to_client(&mut self, client_index: usize, envelope: Envelope) {
        let Content::Reply(reply) = envelope.content else {
            return;
        };
        let (client, mut env) =
            self.world.groups[self.index].client_and_env(client_index, self.world.now);
        if let Some((node, request)) = client.handle_reply(&mut env, reply) {
            self.send_request(client_index, node, request);
        }
        self.schedule_client(client_index);
    }

    /// Handles a client's deadline. A new random operation is recorded as an action, so that a
    /// replay needs no workload.
    fn on_client_due(&mut self, client_index: usize) {
        let (client, mut env) =
            self.world.groups[self.index].client_and_env(client_index, self.world.now);
        let starts_operation = client.current.is_none();
        let next_request = client.on_deadline(&mut env);
        if starts_operation
            && self.journal.is_some()
            && let Some(current) = self.clients[client_index].current.as_ref()
        {
            let client = client_index as u64 + 1;
            let node = current.node;
            let op = current.op.clone();
            self.record_action(Action::Request { client, node, op });
        }
        if let Some((node, request)) = next_request {
            self.send_request(client_index, node, request);
        }
        self.schedule_client(client_index);
    }

    fn send_request(&mut self, client_index: usize, node: u64, request: ClientRequest) {
        let from = Endpoint::Client(client_index as u64 + 1);
        let to = Endpoint::Node(node);
        self.transmit(from, to, Content::Request(request));
        // No trace event causes a client's request. Without this label, the request would get the
        // cause of the next message that a node sends.
        self.world.network.set_cause_of_new_messages(NO_CAUSE);
    }

    pub(crate) fn schedule_client(&mut self, client_index: usize) {
        // A group's deadlines in the event queue are ordered: nodes, clients, then the fault plan.
        let slot = self.nodes.len() + client_index;
        let due = self.clients[client_index].due();
        self.world.queue.set(self.index, slot, due);
    }

    pub(crate) fn schedule_faults(&mut self) {
        let slot = self.nodes.len() + self.clients.len();
        self.world
            .queue
            .set(self.index, slot, self.world.faults.due());
    }

    /// Rechecks every log and disk in full. Call this at the end of a run.
    pub fn check_everything(&mut self) {
        let group = &mut self.world.groups[self.index];
        group.checks.recheck_all(&group.nodes, &self.world.machines);
    }

    /// Reports requests that are still pending although the cluster is idle.
    pub fn report_open_requests(&mut self) {
        self.checks.report_open();
    }

    /// Reports that the cluster makes no progress although there are no faults.
    pub fn report_stuck(&mut self, detail: String) {
        self.checks.fail(Check::Progress, detail);
    }
}
