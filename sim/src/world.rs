//! A deterministic cluster: nodes, network, disks, clients, faults and checks around one queue.
//!
//! One step takes one event from the queue, feeds it to one core (or everything that waits there,
//! see `host`), drains that core completely, schedules the consequences, and runs the checks. The
//! same setup and the same interventions give the same run on every platform, because nothing here
//! uses a clock, a thread, a float or a hash map. A world is cheap to clone, which makes time
//! travel possible.

mod act;
mod admin;
mod calls;
mod drain;
mod host;
mod inflict;
mod inside;
mod journal;
mod look;
mod may;
mod real_files;
mod settings;
mod snapshots;
mod survive;
mod wipe;

use crate::checks::{Check, Checks};
use crate::clients::{Client, Env};
use crate::faults::{FaultCounts, Faults};
use crate::intervention::Intervention;
use crate::network::{ClientRequest, Content, Flight, Network, Place};
use crate::node::Node;
use crate::queue::{NEVER, Next, Queue};
use crate::run::Act;
use crate::setup::{HostModel, MAX_NODES, Setup};
use crate::watch::Onlooker;
use raftwerk_wire::view::EventView;
use std::sync::Arc;

pub(crate) use calls::lock_news;
pub use calls::{CallNews, LockInput};
pub use look::Counts;
pub use real_files::SnapshotFiles;

/// A cluster at one moment, able to go one event further. Cheap to clone.
#[derive(Clone, Debug)]
pub struct World {
    /// As it is by now.
    pub(crate) setup: Arc<Setup>,
    /// As the run began.
    pub(crate) first: Arc<Setup>,
    pub(crate) now: u64,
    /// Events so far, interventions included.
    pub(crate) events: u64,
    pub(crate) nodes: Vec<Node>,
    /// No node joins beyond this number.
    pub(crate) most_nodes: u64,
    pub(crate) network: Network,
    /// The setup's model, until [`Intervention::Calm`].
    pub(crate) host: HostModel,
    pub(crate) queue: Queue,
    pub(crate) clients: Vec<Client>,
    pub(crate) faults: Faults,
    pub(crate) checks: Checks,
    /// Whether cores trace why they act.
    listening: bool,
    /// Trace events of the last step, and their number in the whole run.
    pub(crate) fresh: Vec<EventView>,
    pub(crate) traced: u64,
    /// How often each class of faults has struck, except for those counted by network and nodes.
    struck: FaultCounts,
    /// The interventions so far, if they are recorded.
    journal: Option<Vec<Act>>,
    /// Called after every event. A trait object, because `raftwerk-lab` supplies the checkers.
    pub(crate) onlooker: Option<Box<dyn Onlooker>>,
}

impl World {
    /// The cluster just started.
    ///
    /// # Panics
    /// If the setup is invalid. Call [`Setup::validate`] first if it comes from outside.
    #[must_use]
    pub fn new(setup: &Setup) -> World {
        World::start(setup, false)
    }

    /// The same, with trace events from every node.
    #[must_use]
    pub fn traced(setup: &Setup) -> World {
        World::start(setup, true)
    }

    fn start(setup: &Setup, listening: bool) -> World {
        if let Err(wrong) = setup.validate() {
            panic!("a world needs a valid setup: {}", wrong.join("; "));
        }
        let (nodes, clients) = (setup.nodes, setup.clients);
        let slots = (nodes + clients + 1) as usize;
        let first = Arc::new(setup.clone());
        let mut world = World {
            setup: first.clone(),
            first,
            now: 0,
            events: 0,
            nodes: (1..=nodes).map(|id| Node::new(setup, id)).collect(),
            most_nodes: MAX_NODES,
            network: Network::new(setup.network, setup.seed, nodes, clients),
            host: setup.host,
            queue: Queue::new(slots),
            clients: (1..=clients).map(|id| Client::new(setup, id)).collect(),
            faults: Faults::new(setup),
            checks: Checks::of(setup),
            listening,
            fresh: Vec::new(),
            traced: 0,
            struck: FaultCounts::default(),
            journal: None,
            onlooker: None,
        };
        for at in 0..world.nodes.len() {
            if world.nodes[at].is_here() {
                world.boot(at);
            }
        }
        (0..world.clients.len()).for_each(|at| world.arrange_client(at));
        world.arrange_faults();
        world
    }

    // ------------------------------------------------------------------ playing

    /// Plays exactly one event; false if there are no more.
    pub fn step(&mut self) -> bool {
        let Some((time, next)) = self.queue.peek() else {
            return false;
        };
        self.begin(time);
        match next {
            Next::Arrival { place, seq } => {
                self.queue.pop_arrival();
                if let Some(flight) = self.network.arrive(place, seq) {
                    self.arrive(flight);
                }
            }
            Next::Slot(slot) => self.fire(slot),
        }
        self.settle();
        true
    }

    /// A new event begins at this time.
    fn begin(&mut self, time: u64) {
        self.now = self.now.max(time);
        self.events += 1;
        (self.checks.event, self.checks.now) = (self.events, self.now);
        self.fresh.clear();
    }

    /// Removes cancelled events from the front of the queue; then the onlooker has its turn.
    fn settle(&mut self) {
        let network = &self.network;
        self.queue
            .drop_stale(|place, seq| network.is_on_the_way(place, seq));
        if let Some(mut onlooker) = self.onlooker.take() {
            onlooker.look(self);
            self.onlooker = Some(onlooker);
        }
    }

    fn fire(&mut self, slot: usize) {
        let (nodes, clients) = (self.nodes.len(), self.clients.len());
        if slot < nodes {
            // The slot is moved only when it is due again, or it would fire for ever.
            self.queue.set(slot, NEVER);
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
        let mut env = Env {
            now: self.now,
            setup: &self.setup,
            checks: &mut self.checks,
        };
        if let Some((node, request)) = self.clients[at].hear(&mut env, reply) {
            self.send_request(at, node, request);
        }
        self.arrange_client(at);
    }

    fn client_due(&mut self, at: usize) {
        let mut env = Env {
            now: self.now,
            setup: &self.setup,
            checks: &mut self.checks,
        };
        let begins = self.clients[at].current.is_none();
        let asked = self.clients[at].wake(&mut env);
        if begins
            && self.journal.is_some()
            && let Some(current) = self.clients[at].current.as_ref()
        {
            let (client, node, op) = (at as u64 + 1, current.node, current.op.clone());
            self.note(Intervention::Ask { client, node, op });
        }
        if let Some((node, request)) = asked {
            self.send_request(at, node, request);
        }
        self.arrange_client(at);
    }

    fn send_request(&mut self, at: usize, node: u64, request: ClientRequest) {
        let (from, to) = (Place::Client(at as u64 + 1), Place::Node(node));
        self.network.send(
            &mut self.queue,
            self.now,
            from,
            to,
            Content::Request(request),
        );
        self.network.caused_by(0);
    }

    pub(crate) fn arrange_client(&mut self, at: usize) {
        let slot = self.nodes.len() + at;
        self.queue.set(slot, self.clients[at].due());
    }

    pub(crate) fn arrange_faults(&mut self) {
        let slot = self.nodes.len() + self.clients.len();
        self.queue.set(slot, self.faults.due());
    }

    // ------------------------------------------------------------------ ending

    /// Checks every log and disk again, from the start; for the end of a run.
    pub fn check_everything(&mut self) {
        self.checks.everything(&self.nodes);
    }

    /// Reports requests that are still open although everything is quiet.
    pub fn report_open(&mut self) {
        self.checks.report_open();
    }

    /// Reports that the cluster makes no progress although there are no faults.
    pub fn report_stuck(&mut self, detail: String) {
        self.checks.fail(Check::Progress, detail);
    }

    /// Drops data that only the last step needed; for copies that are kept.
    pub(crate) fn forget_step(&mut self) {
        self.fresh = Vec::new();
        self.network.fresh = Vec::new();
    }
}
