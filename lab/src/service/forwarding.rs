//! What nodes do with the requests of clients: as in the server, each request has a [`Retry`], which
//! sends it to the node's own replica or over a [`Connection`] to the leader.

use super::connections::Connection;
use raftwerk_core::{ReadPath, Time};
use raftwerk_kv::Store;
use raftwerk_node::forward::{
    Effect, End, Executor, GRACE, Leadership, Outcome, Patience, Policy, Retry, Step,
};
use raftwerk_node::{Reply, Request};
use raftwerk_sim::{Purpose, Stream, World};
use raftwerk_wire::view::NodeCondition;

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
    pub patience: Patience,
    /// How many times faster its time runs out. Few faults of a storm last as long as a server waits.
    pub pace: u64,
    /// When the client stops waiting.
    pub give_up: u64,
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
    /// Waits before another attempt.
    pub waits: u64,
    /// Attempts that may have been executed.
    pub unknown: u64,
}

/// A request in progress.
#[derive(Clone, Debug)]
struct Open {
    asked: Asked,
    retry: Retry<Outcome>,
    step: Step<Outcome>,
    /// The attempt of this step, once it has begun.
    attempt: Option<u64>,
}

/// The requests in progress at all nodes, and their connections.
#[derive(Clone, Debug)]
pub(super) struct Forwarding {
    pub counts: ForwardCounts,
    /// Nothing is lost any more.
    pub is_calm: bool,
    /// Those that their clients have not taken yet.
    pub responses: Vec<(Client, Response)>,
    open: Vec<Open>,
    connections: Vec<Connection>,
    last_attempt: u64,
    draw: Stream,
}

impl Forwarding {
    pub fn new(seed: u64) -> Forwarding {
        Forwarding {
            counts: ForwardCounts::default(),
            is_calm: false,
            responses: Vec::new(),
            open: Vec::new(),
            connections: Vec::new(),
            last_attempt: 0,
            draw: Stream::new(seed, Purpose::Course, 22),
        }
    }

    /// A node gets a request. False if it does not run.
    pub fn ask(&mut self, world: &World, asked: Asked) -> bool {
        let Some(known) = known(world, asked.node) else {
            return false;
        };
        let executor = if needs_leader(&asked.request) {
            Executor::Leader
        } else {
            Executor::Here
        };
        let policy = Policy {
            executor,
            effect: asked.effect,
            patience: asked.patience,
        };
        let now = asked.now(world);
        let mut retry = Retry::new(now, Some(asked.node), policy);
        #[cfg(feature = "sabotage")]
        {
            retry = retry.with_fault(world.setup().planted);
        }
        let step = retry.next(now, known);
        self.open.push(Open {
            asked,
            retry,
            step,
            attempt: None,
        });
        true
    }

    /// A node has started, so it has forgotten its requests and its connections.
    pub fn started(&mut self, node: u64) {
        self.open.retain(|open| open.asked.node != node);
        for connection in &mut self.connections {
            connection.crashed(node);
        }
    }

    /// A replica replies to an attempt.
    pub fn replied(&mut self, world: &mut World, attempt: u64, reply: Reply, store: Store) {
        let mut all = self.connections.iter_mut().enumerate();
        match all.find_map(|(at, one)| Some((at, one.take_served(attempt)?))) {
            Some((at, id)) => {
                let due = self.arrival(world);
                self.connections[at].reply(due, id, reply, store);
            }
            None => self.receive(world, attempt, reply, store),
        }
    }

    /// Does what is due. Returns whether a replica got a request.
    pub fn look(&mut self, world: &mut World) -> bool {
        let events = world.events();
        let now = world.now();
        self.open.retain(|open| now < open.asked.give_up);
        for at in (0..self.open.len()).rev() {
            self.advance(world, at);
        }
        for at in 0..self.connections.len() {
            self.carry(world, at);
        }
        self.connections.retain(|connection| !connection.is_over());
        world.events() > events
    }

    /// Does what the step of a request says.
    fn advance(&mut self, world: &mut World, at: usize) {
        let open = &mut self.open[at];
        let Some(known) = known(world, open.asked.node) else {
            return;
        };
        let now = open.asked.now(world);
        match &mut open.step {
            Step::Wait { until, term } if now >= *until || known.is_after(*term) => {
                self.counts.waits += 1;
                open.step = open.retry.next(now, known);
            }
            Step::Wait { .. } => {}
            Step::Here { until } | Step::At { until, .. } if now >= *until => {
                self.fail(world, at, Outcome::Unknown);
            }
            Step::Here { .. } if open.attempt.is_some() => {}
            Step::Here { .. } => {
                let attempt = self.last_attempt + 1;
                if world.call(open.asked.node, attempt, open.asked.request.clone()) {
                    (self.last_attempt, open.attempt) = (attempt, Some(attempt));
                }
            }
            Step::At { term, until, .. } if open.attempt.is_some() => {
                if known.is_after(*term) {
                    *until = (now + GRACE).min(*until);
                }
            }
            Step::At { node, .. } => {
                let to = *node;
                self.forward(world, at, to);
            }
            Step::End(end) => {
                let response = match end {
                    End::Failed(Outcome::Unknown) => Response::Unknown,
                    _ => Response::NothingDone,
                };
                self.respond(at, response);
            }
        }
    }

    fn forward(&mut self, world: &World, at: usize, to: u64) {
        let from = self.open[at].asked.node;
        let fits = |one: &Connection| (one.from, one.to, one.is_broken) == (from, to, false);
        if !self.connections.iter().any(fits) {
            self.connections.extend(Connection::open(world, from, to));
        }
        let due = self.arrival(world);
        let Some(connection) = self.connections.iter_mut().find(|one| fits(one)) else {
            return self.fail(world, at, Outcome::NotExecuted);
        };
        self.counts.forwarded += 1;
        self.last_attempt += 1;
        self.open[at].attempt = Some(self.last_attempt);
        connection.send(due, self.last_attempt, self.open[at].asked.request.clone());
    }

    /// Delivers what has arrived at either end of a connection.
    fn carry(&mut self, world: &mut World, at: usize) {
        let connection = &mut self.connections[at];
        if world.raft(connection.to).is_none() {
            connection.crashed(connection.to);
        }
        self.counts.batches += u64::from(connection.deliver(world) > 1);
        while let Some((attempt, reply, store)) = self.connections[at].receive(world) {
            self.receive(world, attempt, reply, store);
        }
        if self.connections[at].is_broken {
            for attempt in self.connections[at].pending.ended() {
                if let Some(open) = self.find(attempt) {
                    self.fail(world, open, Outcome::Unknown);
                }
            }
        }
    }

    /// The reply to an attempt reaches the node that was asked, which may not wait for it any more.
    fn receive(&mut self, world: &mut World, attempt: u64, reply: Reply, store: Store) {
        let Some(at) = self.find(attempt) else {
            return;
        };
        let Open { asked, step, .. } = &self.open[at];
        let failure = match (&asked.request, &reply) {
            (Request::Write(_), Reply::Write(outcome)) => Outcome::of_write(outcome),
            (Request::Read { .. }, Reply::Read(permit)) => permit
                .err()
                .map(|why| Outcome::of_read(why, needs_leader(&asked.request))),
            (request, _) => {
                return world.report_history(format!("{request:?} is answered with {reply:?}"));
            }
        };
        let node = match step {
            Step::At { node, .. } => *node,
            _ => asked.node,
        };
        match failure {
            Some(outcome) => self.fail(world, at, outcome),
            None => self.respond(at, Response::Served(node, reply, Box::new(store))),
        }
    }

    fn fail(&mut self, world: &World, at: usize, outcome: Outcome) {
        self.counts.unknown += u64::from(outcome == Outcome::Unknown);
        let open = &mut self.open[at];
        let known = known(world, open.asked.node).unwrap_or_default();
        let now = open.asked.now(world);
        (open.step, open.attempt) = (open.retry.failed(now, known, outcome, outcome), None);
    }

    fn respond(&mut self, at: usize, response: Response) {
        let client = self.open.remove(at).asked.client;
        self.responses.push((client, response));
    }

    fn find(&self, attempt: u64) -> Option<usize> {
        let mut all = self.open.iter();
        all.position(|open| open.attempt == Some(attempt))
    }

    /// When a message between nodes arrives; `None` if it is lost.
    fn arrival(&mut self, world: &World) -> Option<u64> {
        let network = world.setup().network;
        let due = world.now() + self.draw.within(network.delay_min, network.delay_max);
        (self.is_calm || !self.draw.chance(network.loss_per_million)).then_some(due)
    }
}

impl Asked {
    fn now(&self, world: &World) -> Time {
        Time(world.now() * self.pace)
    }
}

fn needs_leader(request: &Request) -> bool {
    match request {
        Request::Read { path, .. } => matches!(path, Some(ReadPath::Leader | ReadPath::Lease)),
        Request::Write(_) | Request::Admin(_) => true,
    }
}

/// The leader as a node knows it; `None` while that node does not run.
fn known(world: &World, node: u64) -> Option<Leadership> {
    let (.., condition) = world.glance(node)?;
    let view = world.raft(node)?.view();
    (condition == NodeCondition::Up).then(|| Leadership {
        term: view.term().0,
        leader: view.leader().map(|leader| leader.0),
    })
}
