//! Clients: they send requests, wait, follow hints, retry elsewhere, and give up (thesis 6.3).
//!
//! A client has one operation at a time. Before its first write it opens a session; each write then
//! carries the next sequence number, and every retry carries the same one, so that it is executed
//! at most once. When the client gives up, the outcome is *unknown* if any attempt may have been
//! executed, and *failed* only if certainly none was (pitfall C3).
//!
//! With [`Setup::paper_log`] there are no sessions. A retry could then execute a write twice, so the
//! client stops as soon as an attempt may have been executed, and reports an unknown outcome.

use crate::action::Op;
use crate::checks::{Checks, ReadResponse, WriteResponse, is_rejected_as_sealed};
use crate::network::{ClientRequest, Reply, ReplyBody, RequestBody};
use crate::queue::NEVER;
use crate::setup::Setup;
use crate::transact;
use crate::workload::OperationSource;
use raftwerk_core::{Payload, Refusal};
use raftwerk_kv::{Answer, Command, KeyValue, Request, SessionTag, StoreError};
use raftwerk_wire::client::ReadMode;
use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

/// The number of finished operations kept for display.
const SHOWN_DONE: usize = 20;
/// Maximum number of consecutive leader hints to follow without backoff.
const MAX_HOPS: u32 = 3;

/// The context in which a client acts.
pub(crate) struct Env<'a> {
    pub now: u64,
    pub setup: &'a Setup,
    pub checks: &'a mut Checks,
}

/// How an operation ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// Executed, with this response.
    Written(Answer),
    /// The result of a read.
    Read {
        /// The record, if the key exists.
        item: Option<KeyValue>,
        /// For a stale read: the maximum staleness in microseconds.
        age: Option<u64>,
    },
    /// Certainly not executed, with the catalog key of the reason.
    Failed(&'static str),
    /// Possibly executed, with the catalog key of the reason.
    Unknown(&'static str),
}

/// A finished operation.
#[derive(Clone, Debug)]
pub struct FinishedOperation {
    /// The requested operation.
    pub op: Op,
    /// The last node contacted.
    pub node: u64,
    /// Start time in microseconds.
    pub started: u64,
    /// End time in microseconds.
    pub ended: u64,
    /// The outcome.
    pub ending: Ending,
}

/// The current operation.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Operation {
    pub op: Op,
    /// The node contacted last, or to be contacted next.
    pub node: u64,
    pub started: u64,
    /// The command to send; `None` for a read.
    command: Option<Command>,
    /// The session is being opened first.
    opening: bool,
    /// The encoded request for the log, once it is known.
    payload: Option<Payload>,
    /// Attempts from this number on belong to the current phase.
    first_attempt: u64,
    /// True while awaiting a response, false during backoff.
    asked: bool,
    /// When the attempt times out or the backoff ends.
    wake: u64,
    give_up: u64,
    /// An attempt may have been executed.
    maybe: bool,
    /// The index that a linearizable read must reflect.
    floor: u64,
    hops: u32,
}

/// A client.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    pub id: u64,
    /// The presumed leader, from the last leader-only response or hint. Used only for display, so
    /// it is not hashed.
    pub leader: Option<u64>,
    pub current: Option<Operation>,
    pub done: VecDeque<FinishedOperation>,
    /// Counts of operations that got a response, and that ended with an unknown outcome.
    pub answered: u64,
    pub unknown: u64,
    /// The node's applied index when it served the last read. Not hashed.
    pub read_at: u64,
    /// The index at which the store rejected the last finished attempt, or 0. Not hashed.
    pub held_at: u64,
    session: Option<u64>,
    sequence: u64,
    attempt: u64,
    work: OperationSource,
}

type NextRequest = Option<(u64, ClientRequest)>;

impl Client {
    /// Creates an idle client.
    pub fn new(setup: &Setup, id: u64) -> Client {
        Client {
            id,
            leader: None,
            current: None,
            done: VecDeque::new(),
            answered: 0,
            unknown: 0,
            read_at: 0,
            held_at: 0,
            session: None,
            sequence: 0,
            attempt: 0,
            work: OperationSource::new(setup, id),
        }
    }

    /// The client's next deadline.
    pub fn due(&self) -> u64 {
        match &self.current {
            Some(current) => current.wake.min(current.give_up),
            None => self.work.next,
        }
    }

    /// Number of the newest attempt.
    #[cfg(test)]
    pub fn attempt(&self) -> u64 {
        self.attempt
    }

    /// Stops generating operations.
    pub fn rest(&mut self) {
        self.work.next = NEVER;
        self.work.on = false;
    }

    /// Starts an operation at a node. The client must be idle.
    pub fn start(&mut self, env: &mut Env, node: u64, op: Op) -> NextRequest {
        let command = if env.setup.workload.transactions {
            transact::command(&op)
        } else {
            op.command()
        };
        self.start_with(env, node, op, command)
    }

    /// Like `start`, with an explicit command; `None` for a read.
    pub fn start_with(
        &mut self,
        env: &mut Env,
        node: u64,
        op: Op,
        command: Option<Command>,
    ) -> NextRequest {
        assert!(self.current.is_none(), "a client does one thing at a time");
        let opening = command.is_some() && self.session.is_none() && !env.setup.paper_log;
        self.held_at = 0;
        self.current = Some(Operation {
            op,
            command,
            node,
            started: env.now,
            opening,
            payload: None,
            first_attempt: self.attempt + 1,
            asked: false,
            wake: env.now,
            give_up: env.now + env.setup.client_timeouts.operation,
            maybe: false,
            floor: env.checks.floor(),
            hops: 0,
        });
        self.ask(env)
    }

    /// Handles a deadline: an attempt times out, a backoff ends, or a new operation begins.
    pub fn wake(&mut self, env: &mut Env) -> NextRequest {
        let Some(current) = &mut self.current else {
            let (node, op) = self.work.generate(env.now, env.setup, self.id);
            return self.start(env, node, op);
        };
        if current.asked {
            // The node may be down or its response lost, so try the next node.
            self.leader.take_if(|leader| *leader == current.node);
            (current.asked, self.held_at) = (false, 0);
            current.maybe |= !current.opening && current.payload.is_some();
            if current.maybe && env.setup.paper_log {
                self.finish(env, Ending::Unknown("op.no_response"));
                return None;
            }
            current.node = env.setup.node_after(current.node);
        }
        if env.now >= current.give_up {
            let why = "op.timed_out";
            let maybe = current.maybe;
            self.finish(
                env,
                if maybe {
                    Ending::Unknown(why)
                } else {
                    Ending::Failed(why)
                },
            );
            return None;
        }
        self.ask(env)
    }

    fn ask(&mut self, env: &Env) -> NextRequest {
        self.attempt += 1;
        let current = self.current.as_mut()?;
        let what = match (&current.op, &current.command) {
            (Op::Get { key, mode }, _) => RequestBody::Read {
                key: key.as_bytes().into(),
                mode: *mode,
            },
            (_, None) => return None,
            (_, Some(_)) if current.opening => {
                RequestBody::Write(Request::from(Command::OpenSession).encode().into())
            }
            (_, Some(command)) if env.setup.paper_log => {
                let encode = || Request::from(command.clone()).encode().into();
                RequestBody::Write(current.payload.get_or_insert_with(encode).clone())
            }
            (_, Some(command)) => {
                let session = self.session?;
                let payload = current.payload.get_or_insert_with(|| {
                    self.sequence += 1;
                    Request::tagged(session, self.sequence, command.clone())
                        .encode()
                        .into()
                });
                RequestBody::Write(payload.clone())
            }
        };
        current.asked = true;
        current.wake = env.now + env.setup.client_timeouts.attempt;
        Some((
            current.node,
            ClientRequest {
                client: self.id,
                attempt: self.attempt,
                what,
            },
        ))
    }

    /// Handles a response.
    pub fn hear(&mut self, env: &mut Env, reply: Reply) -> NextRequest {
        self.update_leader_hint(&reply);
        let tag = self.tag();
        let current = self.current.as_mut()?;
        if reply.attempt < current.first_attempt {
            return None;
        }
        let newest = reply.attempt == self.attempt && current.asked;
        let is_sessionless = env.setup.paper_log && current.payload.is_some();
        match reply.result {
            ReplyBody::Done { id, answer } => {
                let opening = Command::OpenSession;
                let own = current.command.as_ref().filter(|_| !current.opening);
                let command = own.unwrap_or(&opening);
                env.checks.on_acknowledged(WriteResponse {
                    id,
                    answer: &answer,
                    tag: tag.filter(|_| !current.opening),
                    command,
                    floor: current.floor,
                });
                if is_rejected_as_sealed(command, &answer) {
                    // The key migration may be aborted, so retry in the same session.
                    if newest {
                        self.held_at = id.index.0;
                    }
                    return newest.then(|| self.pause(env, reply.node))?;
                }
                current.node = reply.node;
                self.written(env, transact::plain(answer))
            }
            ReplyBody::Read {
                item,
                point,
                applied,
                age,
            } => {
                env.checks.on_read(ReadResponse {
                    node: reply.node,
                    key: current.op.key(),
                    item: item.as_ref(),
                    point,
                    applied,
                    floor: (!is_stale(&current.op)).then_some(current.floor),
                });
                current.node = reply.node;
                self.read_at = applied;
                self.work.saw(&current.op, item.as_ref());
                self.finish(env, Ending::Read { item, age });
                None
            }
            ReplyBody::Refused(rejection) if newest => self.on_rejected(env, reply.node, rejection),
            ReplyBody::Unknown if is_sessionless => {
                self.finish(env, Ending::Unknown("op.leader_lost"));
                None
            }
            ReplyBody::Lost if newest => self.pause(env, env.setup.node_after(reply.node)),
            ReplyBody::Unknown if newest => {
                current.maybe |= !current.opening;
                self.pause(env, reply.node)
            }
            // A range's store returns the same error for a key that has migrated.
            ReplyBody::OldMap if newest => {
                current.node = reply.node;
                self.written(env, Answer::Refused(StoreError::Moved))
            }
            ReplyBody::Refused(_) | ReplyBody::Lost | ReplyBody::OldMap => None,
            ReplyBody::Unknown => {
                current.maybe |= !current.opening;
                None
            }
        }
    }

    /// Updates the presumed leader from a response.
    fn update_leader_hint(&mut self, reply: &Reply) {
        let read_at_leader = |op: &Op| {
            matches!(
                op,
                Op::Get {
                    mode: ReadMode::Leader,
                    ..
                }
            )
        };
        match &reply.result {
            ReplyBody::Done { .. } => self.leader = Some(reply.node),
            ReplyBody::Read { .. } => {
                if self.current.as_ref().is_some_and(|c| read_at_leader(&c.op)) {
                    self.leader = Some(reply.node);
                }
            }
            ReplyBody::Refused(Refusal::NotLeader {
                hint: Some(leader), ..
            }) => self.leader = Some(leader.0),
            ReplyBody::Refused(Refusal::NotLeader { .. } | Refusal::LeaderLost)
            | ReplyBody::Lost
            | ReplyBody::Unknown => {
                self.leader.take_if(|leader| *leader == reply.node);
            }
            ReplyBody::Refused(_) | ReplyBody::OldMap => {}
        }
    }

    fn written(&mut self, env: &mut Env, answer: Answer) -> NextRequest {
        let current = self.current.as_mut()?;
        match answer {
            Answer::SessionOpened { session } if current.opening => {
                current.opening = false;
                current.first_attempt = self.attempt + 1;
                self.session = Some(session);
                self.sequence = 0;
                return self.ask(env);
            }
            Answer::UnknownSession | Answer::StaleSequence { .. } => {
                let maybe = current.maybe;
                let why = "op.session_expired";
                let ending = if maybe {
                    Ending::Unknown(why)
                } else {
                    Ending::Failed(why)
                };
                self.finish(env, ending);
                self.session = None;
            }
            answer => {
                self.work.wrote(&current.op, &answer);
                self.finish(env, Ending::Written(answer));
            }
        }
        None
    }

    fn on_rejected(&mut self, env: &mut Env, node: u64, rejection: Refusal) -> NextRequest {
        let current = self.current.as_mut()?;
        match rejection {
            Refusal::NotLeader {
                hint: Some(leader), ..
            } if leader.0 != node && current.hops < MAX_HOPS => {
                current.hops += 1;
                current.node = leader.0;
                self.ask(env)
            }
            Refusal::TooLarge => {
                self.finish(env, Ending::Failed("op.too_large"));
                None
            }
            Refusal::Overloaded => self.pause(env, node),
            _ => self.pause(env, env.setup.node_after(node)),
        }
    }

    fn pause(&mut self, env: &Env, next: u64) -> NextRequest {
        let current = self.current.as_mut()?;
        current.node = next;
        current.asked = false;
        current.hops = 0;
        current.wake = env.now + env.setup.client_timeouts.backoff;
        None
    }

    /// The newest request of the session.
    fn tag(&self) -> Option<SessionTag> {
        let sequence = self.sequence;
        self.session.map(|session| SessionTag { session, sequence })
    }

    fn finish(&mut self, env: &mut Env, ending: Ending) {
        let tag = self.tag();
        let Some(current) = self.current.take() else {
            return;
        };
        // If messages can arrive twice, a rejection says nothing about the second copy.
        let certain = env.setup.network.duplicate_per_million == 0;
        match ending {
            Ending::Unknown(_) => self.unknown += 1,
            Ending::Written(_) | Ending::Read { .. } => self.answered += 1,
            Ending::Failed(_) if certain && current.payload.is_some() => {
                tag.into_iter().for_each(|tag| env.checks.on_failed(tag));
            }
            Ending::Failed(_) => {}
        }
        self.work.done(env.now, current.node);
        if self.done.len() == SHOWN_DONE {
            self.done.pop_front();
        }
        let (op, node, started) = (current.op, current.node, current.started);
        self.done.push_back(FinishedOperation {
            op,
            node,
            started,
            ended: env.now,
            ending,
        });
    }

    /// Approximate memory use in bytes.
    pub fn memory(&self) -> u64 {
        // Each finished operation has a key, a value and sometimes a reason.
        (size_of::<Client>() + self.done.len() * (size_of::<FinishedOperation>() + 64)) as u64
    }

    /// Hashes all state that affects future events.
    pub fn hash(&self, to: &mut impl Hasher) {
        (self.id, self.session, self.sequence, self.attempt).hash(to);
        self.current.hash(to);
        self.work.hash(to);
    }
}

fn is_stale(op: &Op) -> bool {
    matches!(
        op,
        Op::Get {
            mode: ReadMode::Stale,
            ..
        }
    )
}
