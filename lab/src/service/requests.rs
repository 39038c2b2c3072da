//! Submits the requests of clients, and matches them with their responses.

use raftwerk_kv::Store;
use raftwerk_node::forward::{Effect, End, Executor, RetryWindow};
use raftwerk_node::node::{Call, Failure, LockStep, MAIN};
use raftwerk_node::{Reply, Request, WriteOutcome};
use raftwerk_sim::{CallNews, World};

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
    /// Requests that have ended with "nothing was done", and with an open outcome.
    pub refused: u64,
    pub unknown: u64,
    pub stale_settings: u64,
}

/// The requests in progress at all nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct Requests {
    pub counts: ForwardCounts,
    /// Those that their clients have not taken yet.
    pub responses: Vec<(Client, Response)>,
    /// The same for the steps of calls for a lock, behind their numbers.
    pub lock_steps: Vec<(u64, LockStep)>,
    /// Behind their numbers.
    open: Vec<(u64, Asked)>,

    last_number: u64,
}

impl Requests {
    /// A node gets a request. False if it does not run.
    pub fn ask(&mut self, world: &mut World, asked: Asked) -> bool {
        let mut call = Call::new(MAIN, asked.request.clone(), asked.patience);
        call.policy.effect = asked.effect;
        if asked.settings.is_some() {
            (call.settings, call.policy.executor) = (asked.settings, Executor::LeaderHere);
        }
        self.last_number += 1;
        let has_begun = world.begin_call(asked.node, self.last_number, call, asked.give_up);
        self.open
            .extend(has_begun.then_some((self.last_number, asked)));
        has_begun
    }

    /// A node has started, so it has forgotten its requests.
    pub fn started(&mut self, node: u64) {
        self.open.retain(|(_, asked)| asked.node != node);
    }

    pub fn is_idle(&self) -> bool {
        self.open.is_empty()
    }

    /// Collects failures and lock steps.
    pub fn look(&mut self, world: &mut World) {
        self.open.retain(|(_, asked)| world.now() < asked.give_up);
        for news in world.take_call_news() {
            match news {
                CallNews::Ended(number, end) => self.end(number, &end),
                CallNews::Lock(number, step) => self.lock_steps.push((number, step)),
            }
        }
    }

    /// A call has the answer of this node.
    pub fn answer(
        &mut self,
        world: &mut World,
        number: u64,
        node: u64,
        reply: Reply,
        store: Store,
    ) {
        let Some(asked) = self.take(number) else {
            return;
        };
        self.counts.forwarded += u64::from(node != asked.node);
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
