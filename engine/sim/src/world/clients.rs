//! Clients: they send requests, wait, follow hints, retry elsewhere, and give up (thesis 6.3).
//!
//! A client has one operation at a time. Before its first write it opens a session; each write then
//! carries the next sequence number, and every retry carries the same one, so that it is executed
//! at most once. When the client gives up, the outcome is *unknown* if any attempt may have been
//! executed, and *failed* only if certainly none was (pitfall C3).
//!
//! With [`Setup::paper_log`] there are no sessions. A retry could then execute a write twice, so
//! the client stops as soon as an attempt may have been executed, and reports an unknown outcome.

use crate::base::action::Op;
use crate::base::queue::NEVER;
use crate::base::setup::Setup;
use crate::base::transact;
use crate::hardware::network::{ClientRequest, Reply, ReplyBody, RequestBody};
use crate::world::checks::{Checks, ReadResponse, WriteResponse, is_rejected_as_sealed};
use crate::world::obstacles::Obstacle;
use crate::world::workload::OperationSource;
use raftwerk_core::{Payload, Refusal};
use raftwerk_kv::{Capacities, Command, CommandResult, KeyValue, Request, SessionTag, StoreError};
use raftwerk_wire::client::ReadMode;
use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

/// The number of finished operations kept for display.
const MAX_FINISHED_OPERATIONS: usize = 20;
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
pub enum OperationOutcome {
    /// Executed, with this response.
    Written(CommandResult),
    /// The result of a read.
    Read {
        /// The record, if the key exists.
        item: Option<KeyValue>,
        /// For a stale read: the maximum staleness in microseconds.
        age: Option<u64>,
    },
    /// Certainly not executed. The string is the reason's key in the catalog of localized texts.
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
    pub outcome: OperationOutcome,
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
    is_opening_session: bool,
    /// The encoded write, from its first attempt on. Always `None` for a read.
    sent_write: Option<Payload>,
    /// Attempts from this number on belong to the current phase: opening the session, or the
    /// operation itself.
    first_attempt: u64,
    /// True while awaiting a response, false during backoff.
    pub is_awaiting_response: bool,
    /// When the attempt times out or the backoff ends.
    retry_at: u64,
    deadline: u64,
    /// An attempt may have been executed.
    may_have_executed: bool,
    /// The highest log index that any completed linearizable operation had seen when this operation
    /// began. To be linearizable, this operation must see that index too.
    completed_at_start: u64,
    /// The number of leader hints followed since the last backoff.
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
    pub finished: VecDeque<FinishedOperation>,
    /// Counts of operations that got a response, and that ended with an unknown outcome.
    pub response_count: u64,
    pub unknown_count: u64,
    /// The node's applied index when it served the last read. Not hashed.
    pub last_read_index: u64,
    /// The log index at which the last attempt was rejected because a key migration had sealed its
    /// key against writes; 0 if it was not. Not hashed.
    pub sealed_rejection_index: u64,
    /// The number of the last attempt that failed, and the reason as the client sees it. Not hashed.
    pub last_failure: Option<(u64, Obstacle)>,
    /// The last write of a session whose result has arrived. Not hashed.
    pub last_written: Option<SessionTag>,
    /// The client session, by which the store detects retried writes (thesis 6.3).
    session: Option<u64>,
    /// The sequence number of the newest write in the session.
    sequence: u64,
    /// The number of the newest request. It counts retries too, and is never reset.
    attempt: u64,
    /// Generates the client's random operations.
    source: OperationSource,
}

/// A request to send now and the node to send it to, or `None` if the client waits.
type NextRequest = Option<(u64, ClientRequest)>;

impl Client {
    /// Creates an idle client.
    pub fn new(setup: &Setup, id: u64) -> Client {
        Client {
            id,
            leader: None,
            current: None,
            finished: VecDeque::new(),
            response_count: 0,
            unknown_count: 0,
            last_read_index: 0,
            sealed_rejection_index: 0,
            last_failure: None,
            last_written: None,
            session: setup.initial_session(id),
            sequence: 0,
            attempt: 0,
            source: OperationSource::new(setup, id),
        }
    }

    /// The client's next deadline.
    pub fn due(&self) -> u64 {
        match &self.current {
            Some(current) => current.retry_at.min(current.deadline),
            None => self.source.next_start,
        }
    }

    /// Number of the newest attempt.
    pub fn attempt(&self) -> u64 {
        self.attempt
    }

    /// The current operation's node, and the leader hints that it has followed since its last backoff.
    pub fn route(&self) -> Option<(u64, u32)> {
        let current = self.current.as_ref()?;
        Some((current.node, current.hops))
    }

    /// Stops generating operations.
    pub fn stop_workload(&mut self) {
        self.source.next_start = NEVER;
        self.source.is_enabled = false;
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
        assert!(self.current.is_none(), "the client must be idle");
        // A write needs a session, except with the paper's plain log (`paper_log`), which has none.
        let is_opening_session =
            command.is_some() && self.session.is_none() && !env.setup.paper_log;
        self.sealed_rejection_index = 0;
        self.current = Some(Operation {
            op,
            command,
            node,
            started: env.now,
            is_opening_session,
            sent_write: None,
            first_attempt: self.attempt + 1,
            is_awaiting_response: false,
            retry_at: env.now,
            deadline: env.now + env.setup.client_timeouts.operation,
            may_have_executed: false,
            // Recorded now for the linearizability check of the response.
            completed_at_start: env.checks.completed_index(),
            hops: 0,
        });
        self.send_attempt(env)
    }

    /// Handles a deadline: an attempt times out, a backoff ends, or a new operation begins.
    pub fn on_deadline(&mut self, env: &mut Env) -> NextRequest {
        let Some(current) = &mut self.current else {
            let (node, op) = self.source.generate(env.now, env.setup, self.id);
            return self.start(env, node, op);
        };
        if current.is_awaiting_response {
            // The node may be down or its response lost, so try the next node.
            self.leader.take_if(|leader| *leader == current.node);
            self.last_failure = Some((self.attempt, Obstacle::NoResponse));
            current.is_awaiting_response = false;
            self.sealed_rejection_index = 0;
            let has_sent_write = !current.is_opening_session && current.sent_write.is_some();
            current.may_have_executed |= has_sent_write;
            // `paper_log` disables client sessions, so a retry could execute the write twice.
            if current.may_have_executed && env.setup.paper_log {
                self.finish(env, OperationOutcome::Unknown("op.no_response"));
                return None;
            }
            current.node = env.setup.node_after(current.node);
        }
        if env.now >= current.deadline {
            let outcome = failed_or_unknown(current.may_have_executed, "op.timed_out");
            self.finish(env, outcome);
            return None;
        }
        self.send_attempt(env)
    }

    /// Builds the next attempt of the current operation. A write is encoded only once, so that its
    /// retries carry the same sequence number.
    fn send_attempt(&mut self, env: &Env) -> NextRequest {
        self.attempt += 1;
        let current = self.current.as_mut()?;
        let body = match (&current.op, &current.command) {
            (Op::Get { key, mode }, _) => RequestBody::Read {
                key: key.as_bytes().into(),
                mode: *mode,
            },
            // Every operation other than a read has a command.
            (_, None) => return None,
            (_, Some(_)) if current.is_opening_session => {
                RequestBody::Write(Request::from(Command::OpenSession).encode().into())
            }
            // The paper's plain log has no sessions, so the command is sent untagged.
            (_, Some(command)) if env.setup.paper_log => {
                let encode = || Request::from(command.clone()).encode().into();
                RequestBody::Write(current.sent_write.get_or_insert_with(encode).clone())
            }
            (_, Some(command)) => {
                let session = self.session?;
                let payload = current.sent_write.get_or_insert_with(|| {
                    self.sequence += 1;
                    Request::tagged(session, self.sequence, command.clone())
                        .encode()
                        .into()
                });
                RequestBody::Write(payload.clone())
            }
        };
        current.is_awaiting_response = true;
        current.retry_at = env.now + env.setup.client_timeouts.attempt;
        Some((
            current.node,
            ClientRequest {
                client: self.id,
                attempt: self.attempt,
                body,
            },
        ))
    }

    /// Handles a response. A success from any attempt completes the operation, but only the latest
    /// attempt's failure triggers a retry.
    pub fn handle_reply(&mut self, env: &mut Env, reply: Reply) -> NextRequest {
        self.update_leader_hint(&reply);
        let tag = self.session_tag();
        let current = self.current.as_mut()?;
        // Ignore responses to an earlier operation, or to the request that opened the session.
        if reply.attempt < current.first_attempt {
            return None;
        }
        let is_latest_attempt = reply.attempt == self.attempt && current.is_awaiting_response;
        // With the paper's plain log there are no sessions, so a write must not be retried blindly.
        let is_sessionless = env.setup.paper_log && current.sent_write.is_some();
        if is_latest_attempt && let Some(obstacle) = Obstacle::of_reply(&reply.result) {
            self.last_failure = Some((self.attempt, obstacle));
        }
        match reply.result {
            ReplyBody::Done { id, result } => {
                // The command that this response is for: the client's write, or the request for a
                // session that precedes it.
                let open_session = Command::OpenSession;
                let command = match &current.command {
                    Some(command) if !current.is_opening_session => command,
                    _ => &open_session,
                };
                env.checks.on_acknowledged(WriteResponse {
                    id,
                    result: &result,
                    tag: tag.filter(|_| !current.is_opening_session),
                    command,
                    completed_at_start: current.completed_at_start,
                });
                if is_rejected_as_sealed(command, &result) {
                    // The key is migrating to another Raft group, and cannot be written meanwhile.
                    // The migration may still be aborted, so retry here with the same sequence
                    // number, unless a later attempt has replaced this one.
                    if !is_latest_attempt {
                        return None;
                    }
                    self.sealed_rejection_index = id.index.0;
                    self.last_failure = Some((self.attempt, Obstacle::KeyMoving));
                    return self.back_off(env, reply.node);
                }
                current.node = reply.node;
                self.on_write_response(env, transact::as_compare_response(result))
            }
            ReplyBody::Read {
                item,
                read_index,
                applied,
                age,
            } => {
                env.checks.on_read(ReadResponse {
                    node: reply.node,
                    key: current.op.key(),
                    item: item.as_ref(),
                    read_index,
                    applied,
                    // A stale read need not reflect the writes that completed before it began.
                    completed_at_start: (!is_stale(&current.op))
                        .then_some(current.completed_at_start),
                });
                current.node = reply.node;
                self.last_read_index = applied;
                self.source.on_read(&current.op, item.as_ref());
                self.finish(env, OperationOutcome::Read { item, age });
                None
            }
            ReplyBody::Refused(rejection) if is_latest_attempt => {
                self.on_rejected(env, reply.node, rejection)
            }
            ReplyBody::Unknown if is_sessionless => {
                self.finish(env, OperationOutcome::Unknown("op.leader_lost"));
                None
            }
            // This attempt certainly had no effect, for example because another leader overwrote
            // its entry.
            ReplyBody::Lost if is_latest_attempt => {
                self.back_off(env, env.setup.node_after(reply.node))
            }
            ReplyBody::Unknown if is_latest_attempt => {
                current.may_have_executed |= !current.is_opening_session;
                self.back_off(env, reply.node)
            }
            // The key belongs to another Raft group, so retrying in this group is useless. End the
            // write with the error that the store returns for a key that has migrated.
            ReplyBody::StaleMap if is_latest_attempt => {
                current.node = reply.node;
                self.on_write_response(env, CommandResult::Rejected(StoreError::Moved))
            }
            // Ignore the failure of an earlier attempt.
            ReplyBody::Refused(_) | ReplyBody::Lost | ReplyBody::StaleMap => None,
            // An earlier attempt may have been executed, but the latest attempt is still pending.
            ReplyBody::Unknown => {
                current.may_have_executed |= !current.is_opening_session;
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
                if self
                    .current
                    .as_ref()
                    .is_some_and(|current| read_at_leader(&current.op))
                {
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
            ReplyBody::Refused(_) | ReplyBody::StaleMap => {}
        }
    }

    /// Completes a write or, if the response only opened the session, sends the write itself.
    fn on_write_response(&mut self, env: &mut Env, result: CommandResult) -> NextRequest {
        let current = self.current.as_mut()?;
        match result {
            CommandResult::SessionOpened { session } if current.is_opening_session => {
                current.is_opening_session = false;
                current.first_attempt = self.attempt + 1;
                self.session = Some(session);
                self.sequence = 0;
                return self.send_attempt(env);
            }
            CommandResult::UnknownSession | CommandResult::StaleSequence { .. } => {
                // The session is unusable, so give up. The next write opens a new session.
                // If sessions are evicted, the response may be to a duplicate of an executed request.
                let may_be_duplicate = env.setup.capacities != Capacities::default()
                    && env.setup.network.duplicate_per_million > 0;
                let may_have_executed = current.may_have_executed || may_be_duplicate;
                let outcome = failed_or_unknown(may_have_executed, "op.session_expired");
                self.finish(env, outcome);
                self.session = None;
            }
            result => {
                self.source.on_write(&current.op, &result);
                if !matches!(result, CommandResult::Rejected(_)) {
                    self.last_written = self.session_tag();
                }
                self.finish(env, OperationOutcome::Written(result));
            }
        }
        None
    }

    /// Follows a leader hint at once. After most other rejections, backs off and tries the next
    /// node.
    fn on_rejected(&mut self, env: &mut Env, node: u64, rejection: Refusal) -> NextRequest {
        let current = self.current.as_mut()?;
        match rejection {
            Refusal::NotLeader {
                hint: Some(leader), ..
            } if leader.0 != node && current.hops < MAX_HOPS => {
                current.hops += 1;
                current.node = leader.0;
                self.send_attempt(env)
            }
            Refusal::TooLarge => {
                self.finish(env, OperationOutcome::Failed("op.too_large"));
                None
            }
            Refusal::Overloaded => self.back_off(env, node),
            _ => self.back_off(env, env.setup.node_after(node)),
        }
    }

    /// Schedules a retry at node `next` after the backoff.
    fn back_off(&mut self, env: &Env, next: u64) -> NextRequest {
        let current = self.current.as_mut()?;
        current.node = next;
        current.is_awaiting_response = false;
        current.hops = 0;
        current.retry_at = env.now + env.setup.client_timeouts.backoff;
        None
    }

    /// The session ID and sequence number of the newest write; `None` without a session.
    fn session_tag(&self) -> Option<SessionTag> {
        let sequence = self.sequence;
        self.session.map(|session| SessionTag { session, sequence })
    }

    /// Ends the current operation, and schedules the next one.
    fn finish(&mut self, env: &mut Env, outcome: OperationOutcome) {
        let tag = self.session_tag();
        let Some(current) = self.current.take() else {
            return;
        };
        // If the network duplicates messages, one copy of a request may be rejected and the other
        // executed. Only without duplication does a failure prove that the write had no effect.
        let is_failure_certain = env.setup.network.duplicate_per_million == 0;
        match outcome {
            OperationOutcome::Unknown(_) => self.unknown_count += 1,
            OperationOutcome::Written(_) | OperationOutcome::Read { .. } => {
                self.response_count += 1
            }
            OperationOutcome::Failed(_) if is_failure_certain && current.sent_write.is_some() => {
                // Let the checks verify that this write was not executed.
                if let Some(tag) = tag {
                    env.checks.on_failed(tag);
                }
            }
            OperationOutcome::Failed(_) => {}
        }
        self.source.schedule_next(env.now, current.node);
        if self.finished.len() == MAX_FINISHED_OPERATIONS {
            self.finished.pop_front();
        }
        let op = current.op;
        let node = current.node;
        let started = current.started;
        self.finished.push_back(FinishedOperation {
            op,
            node,
            started,
            ended: env.now,
            outcome,
        });
    }

    /// Approximate memory use in bytes.
    pub fn memory(&self) -> u64 {
        // Each finished operation has a key, a value and sometimes a reason.
        (size_of::<Client>() + self.finished.len() * (size_of::<FinishedOperation>() + 64)) as u64
    }

    /// Hashes all state that affects future events.
    pub fn hash(&self, hasher: &mut impl Hasher) {
        (self.id, self.session, self.sequence, self.attempt).hash(hasher);
        self.current.hash(hasher);
        self.source.hash(hasher);
    }
}

/// The outcome of an operation that the client abandons. `reason` is a catalog key.
fn failed_or_unknown(may_have_executed: bool, reason: &'static str) -> OperationOutcome {
    if may_have_executed {
        OperationOutcome::Unknown(reason)
    } else {
        OperationOutcome::Failed(reason)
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
