//! A storm of the service that the server offers: nodes run with its options, and clients use
//! leases, locks, lists, watches, transactions and compaction. In some seeds the leaders compact, too,
//! and in some the rights of a user change.
//!
//! | file        | content                                                                 |
//! |-------------|-------------------------------------------------------------------------|
//! | `commands`  | the world's own clients send transactions and compactions               |
//! | `owners`    | clients that keep leases, attach keys and list them                     |
//! | `leases`    | what was promised to those clients, and whether it is kept              |
//! | `lockers`   | clients that take a lock; `lock_calls`: their calls at the nodes        |
//! | `watchers`  | clients that watch keys; `model`: what they and lists must get          |
//! | `writers`   | clients that check what becomes of a write that is forwarded            |
//! | `users`     | a user who writes and watches while its rights come and go              |
//! | `requests`  | the requests in progress of owners, writers and users                   |
//! | `hints`     | true and false failover hints                                           |
//! | `abandoned` | after healing: leases that nobody renews, while the leader changes      |
//! | `cut_off`   | at last: no watch may stay open and silent at a node that is cut off    |
//! | `on_ranges` | the same clients in the storm of ranges                                 |
//! | `witness`   | the watchers in the storm of hand-overs                                 |
//!
//! These clients are not interventions, so a failing seed replays but has no link.

mod abandoned;
mod commands;

mod cut_off;
mod hints;
mod leases;
mod lock_calls;
mod lockers;
mod model;
pub(crate) mod on_ranges;
mod owners;
mod requests;
#[cfg(test)]
mod tests;
mod users;
mod watchers;
pub(crate) mod witness;
mod writers;

use commands::Commands;
use hints::Hints;
use leases::LeaseJudge;
use lock_calls::FIRST_REQUEST;
use lockers::Lockers;
use model::Model;
use owners::Owner;
use raftwerk_sim::heal_watched;
use raftwerk_sim::{Churn, NodeEvent, Purpose, Setup, Stream, Watch, World};
use requests::{Client, Requests};
use users::Users;
use watchers::Watchers;
use writers::Writers;

const OWNERS: u64 = 3;

/// The world of a storm. In at least half of them, leaders are asked to hand over.
pub(crate) fn setup(seed: u64) -> Setup {
    let mut setup = Setup::storm(seed);
    (setup.as_server, setup.workload.transactions) = (true, true);
    let mut draw = Stream::new(seed, Purpose::Course, 21);
    if !setup.faults.churn.is_on() && draw.below(2) == 0 {
        setup.faults.churn = Churn {
            pause_min: 20_000,
            pause_max: draw.between(200_000, 3_000_000),
            transfer: 1,
            ..Churn::default()
        };
    }
    setup
}

/// Runs this many events, or until a check fails.
fn run_fault_phase(world: &mut World, steps: u64, watch: &mut impl Watch) {
    while world.events() < steps && world.violation().is_none() && world.step() {
        watch.look(world);
    }
}

/// Heals the group and runs the final checks.
fn heal_and_check(world: &mut World, watch: &mut impl Watch) {
    if world.violation().is_none() {
        heal_watched(world, watch);
    }
    world.check_everything();
}

pub(crate) fn play(world: &mut World, steps: u64) {
    Clients::new(world).play(world, steps);
}

/// All clients, and what judges them.
#[derive(Clone, Debug)]
struct Clients {
    /// `None` on a range, and once the random phase is over.
    commands: Option<Commands>,
    owners: Vec<Owner>,
    lockers: Lockers,
    watchers: Watchers,
    writers: Writers,
    users: Users,
    hints: Hints,
    requests: Requests,
    leases: LeaseJudge,
    model: Model,
}

impl Clients {
    fn new(world: &World) -> Clients {
        let seed = world.setup().seed;
        Clients {
            commands: Some(Commands::new(seed)),
            owners: (0..OWNERS).map(|number| Owner::new(seed, number)).collect(),
            lockers: Lockers::new(seed),
            watchers: Watchers::new(seed),
            writers: Writers::new(seed),
            users: Users::new(seed),
            hints: Hints::new(seed),
            requests: Requests::default(),
            leases: LeaseJudge::default(),
            model: Model::default(),
        }
    }

    fn play(&mut self, world: &mut World, steps: u64) {
        world.run_processes();
        run_fault_phase(world, steps, self);
        self.rest(world);
        heal_and_check(world, self);
        if world.violation().is_none() {
            abandoned::play(world, self);
        }
        if world.violation().is_none() {
            cut_off::play(world, self);
            world.check_everything();
        }
    }

    /// Ends the random phase.
    fn rest(&mut self, world: &World) {
        self.commands = None;
        self.hints.stop();

        self.owners.iter_mut().for_each(Owner::rest);
        self.lockers.rest(world);
    }

    /// Passes on what the nodes have done.
    fn observe(&mut self, world: &mut World) {
        self.leases.tick(world);
        let events = world.take_node_events();
        if events.is_empty() {
            return;
        }
        self.model.follow(world);
        for (node, event, store) in events {
            match &event {
                NodeEvent::Replied(call @ FIRST_REQUEST.., reply) => {
                    self.lockers.calls.replied(world, *call, reply, &store);
                    continue;
                }
                NodeEvent::Replied(call, reply) => {
                    self.requests
                        .answer(world, *call, node, reply.clone(), store);
                    continue;
                }
                NodeEvent::Applied(entry, answer) => {
                    self.leases.applied(world, &store);
                    self.writers.applied(world, store.applied(), entry, answer);
                    self.users.applied(world, entry, &store);
                    self.lockers.calls.applied(entry, answer);
                }
                NodeEvent::Started => {
                    self.lockers.calls.lose(node);
                    self.requests.started(node);
                }
                NodeEvent::Installed | NodeEvent::KnowsLeader(_) => {}
            }
            self.watchers.observe(node, &event);
        }
        self.lockers.check(world, self.leases.newest());
    }
}

impl Watch for Clients {
    fn look(&mut self, world: &mut World) {
        if world.violation().is_some() {
            return;
        }
        self.observe(world);
        self.hints.look(world);
        self.observe(world);
        self.watchers.look(world, &self.model, &mut self.users);
        for owner in &mut self.owners {
            owner.look(world, &mut self.requests, &mut self.leases, &self.model);
        }
        self.requests.look(world);
        for (client, response) in std::mem::take(&mut self.requests.responses) {
            match client {
                Client::Owner(call) => {
                    self.owners[(call % OWNERS) as usize].responded(world, call, response);
                }
                Client::Writer(number) => self.writers.responded(world, number, &response),
                Client::User(number) => {
                    self.users
                        .responded(world, &mut self.requests, number, &response);
                }
                Client::NoReply => {}
            }
        }
        self.lockers.calls.take_steps(&mut self.requests.lock_steps);
        self.lockers.look(world, self.leases.newest(), &self.model);
        while self.lockers.calls.deliver(world) {
            self.observe(world);
        }
        if let Some(commands) = &mut self.commands {
            commands.look(world);
            self.writers.look(world, &mut self.requests);
            self.users.look(world, &mut self.requests);
        }
    }
}
