//! Clients that grant, renew, revoke and abandon leases, attach keys to them, and list keys.
//!
//! They act like etcd's clients. They have no session, and repeat a request at another node until it
//! has an answer. They ask any node, which finds the leader. Their requests and replies are delayed and
//! lost as the world's are, but never doubled.

use super::OWNERS;
use super::leases::LeaseJudge;
use super::model::Model;
use super::requests::{Asked, Client, Requests, Response};
use crate::linear::UNRECORDED;
use raftwerk_core::ReadPath;
use raftwerk_kv::{
    Answer, Command, Compare, Keys, Lease, Operation, Put, Range, Relation, Store, StoreError,
    Target, Transaction,
};
use raftwerk_node::forward::{Effect, RetryWindow};
use raftwerk_node::{Reply, Request, Subject, WriteOutcome};
use raftwerk_sim::{Purpose, Stream, World};

/// The ids of these leases begin above those of the world's own clients.
const FIRST_CALL: u64 = 100 * OWNERS;

/// The longest time of a lease.
pub(super) const LONGEST_SECONDS: u64 = 2;

/// What a client asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ask {
    /// A lease of so many seconds.
    Grant(u64),
    Renew,
    Revoke,
    Attach,
    List,
}

/// One attempt.
#[derive(Clone, Debug)]
struct Call {
    ask: Ask,
    /// When it was sent, by the judge's time; and the newest revision that any answer had shown.
    sent: u64,
    floor: u64,
    /// What is on its way, and when it arrives.
    message: Option<(u64, Message)>,
    give_up: u64,
}

#[derive(Clone, Debug)]
enum Message {
    Request(Request),
    Response(Response),
}

/// A client.
#[derive(Clone, Debug)]
pub(super) struct Owner {
    draw: Stream,
    /// The node that it asks.
    node: u64,
    /// The number of its last call. No other client has it, so it also names new leases and keys.
    number: u64,
    call: Option<Call>,
    /// What it asks for next, last first, and when. After that it chooses, unless it rests.
    plan: Vec<Ask>,
    wake: u64,
    rests: bool,
    lease: Option<Lease>,
    /// The leader that renewed its lease last, until that leader is replaced.
    renewer: Option<u64>,
    /// The revision of its newest answer.
    revision: u64,
}

impl Owner {
    pub fn new(seed: u64, number: u64) -> Owner {
        Owner {
            draw: Stream::new(seed, Purpose::Course, 30 + number),
            node: 1,
            number: FIRST_CALL + number,
            call: None,
            plan: Vec::new(),
            wake: 0,
            rests: false,
            lease: None,
            renewer: None,
            revision: 0,
        }
    }

    /// It abandons what it has, and asks for nothing more.
    pub fn rest(&mut self) {
        (self.call, self.rests) = (None, true);
        self.abandon();
    }

    /// It gets one more lease, perhaps renews it, and rests again.
    pub fn last_lease(&mut self, renews: bool) {
        self.plan.extend(renews.then_some(Ask::Renew));
        self.plan.push(Ask::Grant(LONGEST_SECONDS));
        self.wake = 0;
    }

    pub fn is_done(&self) -> bool {
        self.call.is_none() && self.plan.is_empty()
    }

    fn abandon(&mut self) {
        self.lease = None;
        self.plan.clear();
    }

    /// A node sends a response.
    pub fn responded(&mut self, world: &World, number: u64, response: Response) {
        let message = self.travel(world, Message::Response(response));
        if let Some(call) = self.call.as_mut().filter(|_| number == self.number) {
            call.message = message;
        }
    }

    /// When a message arrives; `None` if it is lost.
    fn travel(&mut self, world: &World, message: Message) -> Option<(u64, Message)> {
        let network = world.setup().network;
        let due = world.now() + self.draw.within(network.delay_min, network.delay_max);
        let is_lost = self.draw.chance(network.loss_per_million) && !self.rests;
        (!is_lost).then_some((due, message))
    }

    /// Does what is due.
    pub fn look(
        &mut self,
        world: &mut World,
        nodes: &mut Requests,
        judge: &mut LeaseJudge,
        model: &Model,
    ) {
        let now = world.now();
        let Some(call) = &mut self.call else {
            if now >= self.wake {
                self.send(world, judge);
            }
            return;
        };
        let (ask, sent, floor) = (call.ask, call.sent, call.floor);
        match call.message.take_if(|(due, _)| *due <= now) {
            _ if now >= call.give_up => self.retry(world, ask),
            Some((due, Message::Request(request))) => {
                let asked = Asked {
                    client: Client::Owner(self.number),
                    node: self.node,
                    request: request.clone(),
                    effect: match request {
                        Request::Read { .. } => Effect::None,
                        _ => Effect::Once,
                    },
                    patience: RetryWindow::Election,
                    give_up: call.give_up,
                    settings: None,
                };
                if !nodes.ask(world, asked) {
                    call.message = Some((due, Message::Request(request)));
                }
            }
            Some((_, Message::Response(Response::Served(node, reply, store)))) => {
                self.call = None;
                self.wake = now + self.draw.within(1_000, 120_000);
                match reply {
                    Reply::Write(WriteOutcome::Applied(write)) => {
                        self.revision = self.revision.max(store.revision());
                        self.written(world, judge, ask, sent, &write.answer);
                    }
                    _ if ask == Ask::List => self.listed(world, model, floor, &store),
                    _ => self.renewed(world, judge, node, sent, &store),
                }
            }
            Some((_, Message::Response(_))) => self.retry(world, ask),
            None => {}
        }
    }

    fn retry(&mut self, world: &World, ask: Ask) {
        self.call = None;
        self.plan.push(ask);
        self.node = self.draw.within(1, world.setup().nodes);
        self.wake = world.now() + world.setup().patience.backoff;
    }

    fn choose(&mut self, world: &World, judge: &LeaseJudge) -> Option<Ask> {
        // A renewal is most likely to be lost with its leader.
        let is_replaced = |node: &mut u64| world.leaders().all(|leader| leader.0 != *node);
        if self.renewer.take_if(is_replaced).is_some() && !self.rests && self.draw.below(2) == 0 {
            self.abandon();
        }
        if !self.plan.is_empty() || self.rests {
            return self.plan.pop();
        }
        let Some(lease) = &self.lease else {
            return Some(Ask::Grant(self.draw.within(1, LONGEST_SECONDS)));
        };
        Some(match self.draw.below(18) {
            0 | 1 => Ask::Revoke,
            2 => {
                // It renews at the moment at which the leader ends the lease.
                let left = judge.time_left(lease.id) + self.draw.below(40_000);
                self.wake = world.now() + left;
                self.plan.push(Ask::Renew);
                return None;
            }
            3..=10 => Ask::Renew,
            11 | 12 => Ask::Attach,
            _ => Ask::List,
        })
    }

    fn send(&mut self, world: &World, judge: &mut LeaseJudge) {
        let Some(ask) = self.choose(world, judge) else {
            return;
        };
        self.number += OWNERS;
        let request = self.request(world, judge, ask);
        // The last leases must be granted, even if a slow store needs several batches for that.
        let setup = world.setup();
        let patience = setup.patience.attempt + u64::from(self.rests) * 4 * setup.host.apply_max;
        self.call = Some(Call {
            ask,
            sent: judge.now(),
            floor: self.revision,
            message: self.travel(world, Message::Request(request)),
            give_up: world.now() + patience,
        });
    }

    fn request(&mut self, world: &World, judge: &mut LeaseJudge, ask: Ask) -> Request {
        let lease = self.lease.as_ref().map_or(0, |lease| lease.id);
        let read = |path, subject| Request::Read {
            path: Some(path),
            subject,
        };
        let command = match ask {
            Ask::Renew if world.setup().switches.lease_reads => {
                return read(ReadPath::Lease, Subject::Renewal(lease));
            }
            Ask::Renew => return read(ReadPath::Leader, Subject::Renewal(lease)),
            Ask::List => {
                self.node = self.draw.within(1, world.setup().nodes);
                return read(ReadPath::Follower, Subject::Store);
            }
            // Each attempt has a new id, since an earlier one may have been granted.
            Ask::Grant(seconds) => Command::GrantLease {
                lease: self.number.cast_signed(),
                seconds,
            },
            Ask::Revoke => {
                judge.revokes(lease);
                let leases = vec![lease];
                Command::RevokeLeases { leases }
            }
            Ask::Attach => create(&format!("{UNRECORDED}own/{}", self.number), lease),
        };
        Request::Write(raftwerk_kv::Request::from(command).encode().into())
    }

    fn written(
        &mut self,
        world: &mut World,
        judge: &mut LeaseJudge,
        ask: Ask,
        sent: u64,
        answer: &Answer,
    ) {
        match (ask, answer) {
            (Ask::Grant(seconds), Answer::LeaseGranted { lease: id, .. }) => {
                let lease = Lease::new(*id, seconds);
                judge.acknowledged(world, &lease, sent);
                self.lease = Some(lease);
            }
            (Ask::Revoke, Answer::LeasesRevoked { .. }) => self.abandon(),
            (Ask::Attach, Answer::Transaction { .. }) => {}
            (Ask::Attach, Answer::Refused(StoreError::NoSuchLease)) => {
                self.gone(world, judge);
            }
            _ => world.report_history(format!("{ask:?} is answered with {answer:?}")),
        }
    }

    fn renewed(
        &mut self,
        world: &mut World,
        judge: &mut LeaseJudge,
        node: u64,
        sent: u64,
        store: &Store,
    ) {
        let Some(lease) = self.lease.as_ref().and_then(|own| store.lease(own.id)) else {
            return self.gone(world, judge);
        };
        judge.acknowledged(world, &lease, sent);
        self.renewer = Some(node);
        // Only the last renewal of a lease shows whether it was kept.
        if self.draw.below(5) == 0 {
            self.abandon();
        }
    }

    fn gone(&mut self, world: &mut World, judge: &mut LeaseJudge) {
        let lease = self.lease.as_ref().expect("it has asked about its lease");
        judge.told_gone(world, self.node, lease.id);
        self.abandon();
    }

    fn listed(&mut self, world: &mut World, model: &Model, floor: u64, store: &Store) {
        let (keys, revision) = (Keys::prefix(UNRECORDED.as_bytes()), store.revision());
        let listed = store.read(&Range::of(keys.clone()));
        let listed = listed.expect("the newest revision can be read").items;
        let right = model.list(&keys, revision);
        if revision < floor || listed != right {
            return world.report_history(format!(
                "after revision {floor}, S{} lists {listed:?} at {revision}; it was {right:?}",
                self.node
            ));
        }
        self.revision = revision;
    }
}

/// The number of the client that has asked for a lease; `None` if it is one of the world's.
pub(super) fn owner_of(lease: i64) -> Option<u64> {
    let call = lease.cast_unsigned();
    (call >= FIRST_CALL).then_some(call % OWNERS)
}

/// Puts a key under a lease, unless it exists.
fn create(key: &str, lease: i64) -> Command {
    let lease = Some(lease);
    Command::Transaction(Transaction {
        compares: vec![Compare {
            keys: Keys::One(key.as_bytes().into()),
            relation: Relation::Equal,
            target: Target::Version(0),
        }],
        success: vec![Operation::Put(Put {
            lease,
            ..Put::new(key, "")
        })],
        failure: Vec::new(),
    })
}
