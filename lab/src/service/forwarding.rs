//! Brings the requests of clients to the nodes, and what those forward over a [`Connection`] to each other.
//! Where a request goes, and when it is tried again, is up to the nodes.

use super::connections::Connection;
use raftwerk_kv::Store;
use raftwerk_node::forward::{Effect, End, Executor, Outcome, RetryWindow};
use raftwerk_node::node::{Attempt, Call, Failure, LockStep, MAIN};
use raftwerk_node::{Reply, Request, WriteOutcome};
use raftwerk_sim::{CallNews, Purpose, Stream, World};
use raftwerk_wire::client::Problem;
use raftwerk_wire::problem::ErrorKind;

/// A client, with the number of its request.
#[derive(Clone, Copy, Debug)]
pub(super) enum Client {
    Owner(u64),
    Writer(u64),
    User(usize),
    /// It does not look at the response.
    NoReply,
}

/// A request as it arrives at a node.
#[derive(Clone, Debug)]
pub(super) struct Asked {
    pub client: Client,
    pub node: u64,
    pub request: Request,
    pub effect: Effect,
    pub patience: RetryWindow,
    /// How many times faster its time runs out. Few faults of a storm last as long as a server waits.
    pub pace: u64,
    /// When the client stops waiting.
    pub give_up: u64,
    /// The settings revision by which another node has authorized and forwarded it.
    pub settings: Option<u64>,
}

/// What the client is told.
#[derive(Clone, Debug)]
pub(super) enum Response {
    /// The reply of this node, with its store.
    Served(u64, Reply, Box<Store>),
    NothingDone,
    Unknown,
}

/// What the requests of a run went through.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ForwardCounts {
    pub forwarded: u64,
    /// Times that several requests arrived together.
    pub batches: u64,
    /// Requests that have ended with "nothing was done", and with an open outcome.
    pub refused: u64,
    pub unknown: u64,
    pub stale_settings: u64,
}

/// The requests in progress at all nodes, and their connections.
#[derive(Clone, Debug)]
pub(super) struct Forwarding {
    pub counts: ForwardCounts,
    /// Nothing is lost any more.
    pub is_calm: bool,
    /// Those that their clients have not taken yet.
    pub responses: Vec<(Client, Response)>,
    /// The same for the steps of calls for a lock, behind their numbers.
    pub lock_steps: Vec<(u64, LockStep)>,
    /// Behind their numbers.
    open: Vec<(u64, Asked)>,
    connections: Vec<Connection>,
    last_number: u64,
    draw: Stream,
}

impl Forwarding {
    pub fn new(seed: u64) -> Forwarding {
        Forwarding {
            counts: ForwardCounts::default(),
            is_calm: false,
            responses: Vec::new(),
            lock_steps: Vec::new(),
            open: Vec::new(),
            connections: Vec::new(),
            last_number: 0,
            draw: Stream::new(seed, Purpose::Course, 22),
        }
    }

    /// A node gets a request. False if it does not run.
    pub fn ask(&mut self, world: &mut World, asked: Asked) -> bool {
        let mut call = Call::new(MAIN, asked.request.clone(), asked.patience);
        (call.policy.effect, call.pace) = (asked.effect, asked.pace);
        if asked.settings.is_some() {
            (call.settings, call.policy.executor) = (asked.settings, Executor::LeaderHere);
        }
        self.last_number += 1;
        let has_begun = world.begin_call(asked.node, self.last_number, call, asked.give_up);
        self.open
            .extend(has_begun.then_some((self.last_number, asked)));
        has_begun
    }

    /// A node has started, so it has forgotten its requests and its connections.
    pub fn started(&mut self, node: u64) {
        self.open.retain(|(_, asked)| asked.node != node);
        for connection in &mut self.connections {
            connection.crashed(node);
        }
    }

    /// The replica of a node replies: to another node, or with the answer to a call of its own.
    pub fn replied(
        &mut self,
        world: &mut World,
        node: u64,
        number: u64,
        reply: Reply,
        store: Store,
    ) {
        let mut all = self.connections.iter_mut().enumerate();
        match all.find_map(|(at, one)| Some((at, one.take_served(number)?))) {
            Some((at, id)) => {
                let due = self.arrival(world);
                self.connections[at].reply(due, id, reply, store);
            }
            None => self.answer(world, number, node, reply, store),
        }
    }

    /// Does what is due. Returns whether a replica got a request.
    pub fn look(&mut self, world: &mut World) -> bool {
        let (events, now) = (world.events(), world.now());
        self.open.retain(|(_, asked)| now < asked.give_up);
        for node in 1..=world.setup().nodes {
            for news in world.advance_calls(node) {
                match news {
                    CallNews::Forwards(attempt) => self.forward(world, node, attempt),
                    CallNews::Ended(number, end) => self.end(number, &end),
                    CallNews::Lock(number, step) => self.lock_steps.push((number, step)),
                }
            }
        }
        for at in 0..self.connections.len() {
            self.carry(world, at);
        }
        self.connections.retain(|connection| !connection.is_over());
        world.events() > events
    }

    fn forward(&mut self, world: &mut World, from: u64, attempt: Attempt) {
        let (to, request) = (attempt.node, attempt.request);
        let fits = |one: &Connection| (one.from, one.to, one.is_broken) == (from, to, false);
        if !self.connections.iter().any(fits) {
            self.connections.extend(Connection::open(world, from, to));
        }
        let due = self.arrival(world);
        let Some(connection) = self.connections.iter_mut().find(|one| fits(one)) else {
            let why = Problem::new(ErrorKind::NoLeader, "the leader cannot be reached");
            return world.forwarding_failed(from, attempt.id, Outcome::NotExecuted, why);
        };
        self.counts.forwarded += 1;
        self.last_number += 1;
        connection.send(due, attempt.id, self.last_number, request);
    }

    /// Delivers what has arrived at either end of a connection.
    fn carry(&mut self, world: &mut World, at: usize) {
        let connection = &mut self.connections[at];
        let (from, to) = (connection.from, connection.to);
        for node in [from, to]
            .into_iter()
            .filter(|node| world.raft(*node).is_none())
        {
            connection.crashed(node);
        }
        self.counts.batches += u64::from(connection.deliver(world) > 1);
        while let Some((attempt, reply, store)) = self.connections[at].receive(world) {
            if let Some(number) = world.forwarding_replied(from, attempt, &reply) {
                self.answer(world, number, to, reply, store);
            }
        }
        if self.connections[at].is_broken {
            for attempt in self.connections[at].pending.ended() {
                let why = Problem::new(ErrorKind::OutcomeUnknown, "the connection broke");
                world.forwarding_failed(from, attempt, Outcome::Unknown, why);
            }
        }
    }

    /// A call has the answer of this node.
    fn answer(&mut self, world: &mut World, number: u64, node: u64, reply: Reply, store: Store) {
        let Some(asked) = self.take(number) else {
            return;
        };
        match (&asked.request, &reply) {
            (Request::Write(_), Reply::Write(_)) | (Request::Read { .. }, Reply::Read(_)) => {
                let response = Response::Served(node, reply, Box::new(store));
                self.responses.push((asked.client, response));
            }
            (request, _) => world.report_history(format!("{request:?} is answered with {reply:?}")),
        }
    }

    fn end(&mut self, number: u64, end: &End<Box<Failure>>) {
        let (count, response) = match end {
            End::Failed(why) if leaves_outcome_open(why) => {
                (&mut self.counts.unknown, Response::Unknown)
            }
            End::Failed(why) if matches!(**why, Failure::StaleSettings) => {
                (&mut self.counts.stale_settings, Response::NothingDone)
            }
            _ => (&mut self.counts.refused, Response::NothingDone),
        };
        *count += 1;
        let asked = self.take(number);
        self.responses
            .extend(asked.map(|asked| (asked.client, response)));
    }

    /// The request of a call that has ended, unless its client has left.
    fn take(&mut self, number: u64) -> Option<Asked> {
        let at = self.open.iter().position(|(own, _)| *own == number)?;
        Some(self.open.remove(at).1)
    }

    /// When a message between nodes arrives; `None` if it is lost.
    fn arrival(&mut self, world: &World) -> Option<u64> {
        let network = world.setup().network;
        let due = world.now() + self.draw.within(network.delay_min, network.delay_max);
        (self.is_calm || !self.draw.chance(network.loss_per_million)).then_some(due)
    }
}

/// Whether the server would word a failure as "outcome unknown".
fn leaves_outcome_open(failure: &Failure) -> bool {
    match failure {
        Failure::Replied(reply) => *reply == Reply::Write(WriteOutcome::Unknown),
        Failure::Reported(problem) => problem.error_kind().may_have_executed(),
        Failure::TimedOut | Failure::Silent | Failure::Replaced => true,
        Failure::Stopped(has_begun) => *has_begun,
        Failure::Retired | Failure::Outside | Failure::StaleSettings => false,
    }
}
