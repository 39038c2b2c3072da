//! Requests that need the leader: executed here or forwarded, and when to try again (traps C3, C6).
//!
//! **The rule.** A request is tried at the leader that this node knows: at its own core, or by
//! forwarding it. What follows depends on how the attempt ended, and on whether the request may be
//! executed twice. Reads may, and so may renewals of leases, and writes with session and sequence:
//!
//! | the request                    | may be executed twice | any other write               |
//! |--------------------------------|-----------------------|-------------------------------|
//! | was answered                   | return the answer     | return the answer             |
//! | was certainly not executed     | try again             | try again                     |
//! | may have been executed         | try again             | 504, outcome unknown, at once |
//!
//! - *Certainly not executed*: the core refused it or gave it up for good, or not a byte of it was
//!   sent.
//! - *May have been executed*: every other attempt without an answer. This node stops waiting for a
//!   leader as soon as its own core knows a leader of a later term: a frozen or disconnected leader
//!   would keep the client waiting for nothing. [`GRACE`] is for an answer that is on its way.
//! - Once an attempt may have been executed, no later refusal turns that into "nothing was done".
//! - *Try again*: at once when a leader of a later term is known, and after [`RETRY_DELAY`] in any case,
//!   since the same leader may accept the request now: a transfer of leadership was abandoned, or a
//!   connection works again. The last attempt starts [`FORWARD`] after the request arrived, or
//!   [`LEADERLESS`] after it if no leader was known until then: 503.
//! - A forwarded request carries `Raftwerk-Forwarded` and is tried once, at this node, so that two
//!   nodes that take each other for the leader cannot send it in circles. The answer is 421, or how
//!   that one attempt ended.
//!
//! Reads that any node can serve follow another rule: see [`reads`](super::reads).

mod refusal;

pub(super) use refusal::error;

use super::ranges::{HEADER_ROUTED, address};
use super::{ApiCall, Server, older_versions};
use crate::client::{ClientError, Limits, Response as Reply};
use crate::inbox::answer::{AdminEnd, AdminOutcome, AppliedWrite, WriteOutcome};
use crate::inbox::{AdminRequest, Request};
use crate::leadership::{self, Leadership, Leaderships};
use crate::limits::{FORWARD, GRACE, LEADERLESS, LIST_BYTES, REQUEST, RETRY_DELAY};
use crate::problem::{ApiError, ErrorKind};
use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode, header};
use raftwerk_core::{Payload, Refusal};
use raftwerk_kv::Answer;
use raftwerk_wire::client::{HEADER_FORWARDED, HEADER_SEQUENCE, HEADER_SESSION, Problem};
use raftwerk_wire::ranges::HEADER_RANGE;
use raftwerk_wire::watch::HEADER_LAST_EVENT;
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

/// Which node has answered a request.
pub enum ServedBy<T> {
    /// This one, with this result.
    ThisNode(T),
    /// The leader, with this response.
    Leader(Response<Body>),
}

impl<T> ServedBy<T> {
    /// The result as a value, for a caller that does not just pass the leader's response on. `own` turns
    /// the result of this node into that value.
    pub async fn value<V: DeserializeOwned>(
        self,
        own: impl FnOnce(T) -> V,
        unreadable: fn() -> ApiError,
    ) -> Result<V, ApiError> {
        let (head, body) = match self {
            ServedBy::ThisNode(result) => return Ok(own(result)),
            ServedBy::Leader(response) => response.into_parts(),
        };
        // It is in memory already, within the limit of a forwarded request.
        let body = axum::body::to_bytes(body, usize::MAX)
            .await
            .unwrap_or_default();
        if head.status.is_success() {
            return serde_json::from_slice(&body).map_err(|_| unreadable());
        }
        Err(serde_json::from_slice(&body).map_or_else(|_| unreadable(), ApiError::from_problem))
    }
}

/// How one attempt ended.
pub(super) enum Attempt<T> {
    /// With an answer, good or bad.
    Answered(Result<T, ApiError>),
    /// This node does not lead. With the leader that it knows, and the term of that belief.
    NotLeader { leader: Option<u64>, term: u64 },
    /// Certainly not executed.
    NotExecuted(ApiError),
    /// It may have been executed.
    Unknown(ApiError),
}

impl<T> Attempt<T> {
    pub fn map<U>(self, change: impl FnOnce(T) -> U) -> Attempt<U> {
        self.and_then(|answer| Ok(change(answer)))
    }

    pub fn and_then<U>(self, change: impl FnOnce(T) -> Result<U, ApiError>) -> Attempt<U> {
        match self {
            Attempt::Answered(answer) => Attempt::Answered(answer.and_then(change)),
            Attempt::NotLeader { leader, term } => Attempt::NotLeader { leader, term },
            Attempt::NotExecuted(error) => Attempt::NotExecuted(error),
            Attempt::Unknown(error) => Attempt::Unknown(error),
        }
    }
}

/// What the rule has to know about a request.
#[derive(Clone, Copy)]
pub(super) struct Rule {
    /// It may be executed twice.
    repeatable: bool,
    /// Another node has forwarded it.
    forwarded: bool,
}

impl Rule {
    pub const ONCE: Rule = Rule {
        repeatable: false,
        forwarded: false,
    };
    pub const REPEATABLE: Rule = Rule {
        repeatable: true,
        forwarded: false,
    };

    fn of(call: &ApiCall) -> Rule {
        Rule {
            repeatable: call.is_idempotent(),
            forwarded: call.forwarded(),
        }
    }
}

/// Longest wait for a connection to the leader.
pub(super) const CONNECT: Duration = Duration::from_secs(1);

/// Headers of the leader's answer that the client gets.
const BACK: [HeaderName; 5] = [
    header::CONTENT_TYPE,
    header::RETRY_AFTER,
    HeaderName::from_static(raftwerk_wire::client::HEADER_REVISION),
    HeaderName::from_static(raftwerk_wire::client::HEADER_NODE),
    HeaderName::from_static(raftwerk_wire::client::HEADER_TERM),
];

impl Server {
    /// Puts a command into the log and waits for its answer.
    ///
    /// # Errors
    /// What happened instead, and whether the write may still happen.
    pub(super) async fn write(
        &self,
        call: &ApiCall,
        command: Payload,
    ) -> Result<ServedBy<(Answer, u64)>, ApiError> {
        self.check_alarms(&command).await?;
        let until = Instant::now() + REQUEST;
        let here = || async {
            let attempt = self.propose(command.clone(), until).await;
            attempt.map(|applied| (applied.answer, applied.term))
        };
        self.at_leader(call, here).await
    }

    /// The same for one key. Its answer is short, so it can go to the leader as a forwarded request.
    pub(super) async fn write_key(
        &self,
        call: &ApiCall,
        command: Payload,
    ) -> Result<ServedBy<AppliedWrite>, ApiError> {
        self.check_alarms(&command).await?;
        let (command, until) = (&command, Instant::now() + REQUEST);
        let here = || async {
            self.propose(command.clone(), until)
                .await
                .map(ServedBy::ThisNode)
        };
        let there = |leader, term, until| async move {
            // Without the store, this node could not check the rights for the keys of a lease.
            let unchecked = !self.has_store()
                && self
                    .authorize(&call.caller, |rights| rights.root())
                    .is_err();
            if unchecked || !older_versions::takes_typed_writes(self.peers.level(leader)) {
                return Box::pin(self.forward(call, leader, term, until)).await;
            }
            self.propose_at(
                leader,
                term,
                until,
                command.clone(),
                call.caller.is_anonymous(),
            )
            .await
            .map(ServedBy::ThisNode)
        };
        self.by_rule(Rule::of(call), here, there).await
    }

    /// Asks the leader to change the cluster itself.
    ///
    /// # Errors
    /// What happened instead, and whether it may still happen.
    pub(super) async fn order(
        &self,
        call: &ApiCall,
        what: AdminRequest,
    ) -> Result<ServedBy<AdminEnd>, ApiError> {
        let until = Instant::now() + REQUEST;
        let here = || async {
            let outcome = self.administer(what.clone(), until).await;
            outcome.map_or_else(|ended| ended, ordered)
        };
        self.at_leader(call, here).await
    }

    /// Checks whether this node takes part in the cluster.
    ///
    /// # Errors
    /// Why it does not. A node that took this one for the leader gets 421, and looks for another.
    pub(super) fn takes_part(&self, forwarded: bool) -> Result<(), ApiError> {
        match self.peers.outside() {
            None => Ok(()),
            Some(_) if forwarded => Err(ApiError::not_leader()),
            Some(why) => Err(why.error()),
        }
    }

    /// The rule for a request that is forwarded as it is.
    pub(super) async fn at_leader<T, F: Future<Output = Attempt<T>>>(
        &self,
        call: &ApiCall,
        here: impl Fn() -> F,
    ) -> Result<ServedBy<T>, ApiError> {
        let here = || async { here().await.map(ServedBy::ThisNode) };
        let there = |leader, term, until| Box::pin(self.forward(call, leader, term, until));
        self.by_rule(Rule::of(call), here, there).await
    }

    /// The rule. `here` makes an attempt at this node's own core; `there` makes one at the leader of a
    /// term, until a time.
    pub(super) async fn by_rule<T, H, L>(
        &self,
        rule: Rule,
        here: impl Fn() -> H,
        there: impl Fn(u64, u64, Instant) -> L,
    ) -> Result<T, ApiError>
    where
        H: Future<Output = Attempt<T>>,
        L: Future<Output = Attempt<T>>,
    {
        self.takes_part(rule.forwarded)?;
        let now = Instant::now();
        let (until, soon) = (now + FORWARD, now + LEADERLESS);
        let is_elsewhere = |id: &u64| *id != self.id || !self.has_store();
        // Term of the last leader tried, and the error of the first attempt that may have been
        // executed.
        let (mut tried, mut unknown) = (0, None);
        loop {
            let Leadership { leader, term } = *self.leader.borrow();
            let ended = match leader {
                // The core would say the same, a turn of the loop later.
                Some(other) if other != self.id && !rule.forwarded => {
                    Attempt::NotLeader { leader, term }
                }
                _ if !self.has_store() => Attempt::NotLeader { leader, term },
                _ => match here().await {
                    // The hint of a range's core names a replica, not a node.
                    Attempt::NotLeader { .. } if self.range.is_some() => {
                        Attempt::NotLeader { leader, term }
                    }
                    ended => ended,
                },
            };
            let ended = match ended {
                Attempt::NotLeader { leader, term } => match leader.filter(is_elsewhere) {
                    other if rule.forwarded => {
                        let url = other.and_then(|id| self.url(id));
                        Attempt::NotExecuted(ApiError::not_leader().leader(url))
                    }
                    Some(other) => {
                        tried = tried.max(term);
                        there(other, tried, until).await
                    }
                    None => Attempt::NotExecuted(ApiError::no_leader()),
                },
                ended => {
                    tried = tried.max(term);
                    ended
                }
            };
            let error = match ended {
                Attempt::Answered(Ok(answer)) => return Ok(answer),
                // A refusal proves nothing about an earlier attempt.
                Attempt::Answered(Err(error)) => return Err(unknown.unwrap_or(error)),
                Attempt::Unknown(error) if !rule.repeatable => return Err(error),
                Attempt::Unknown(error) => unknown.get_or_insert(error).clone(),
                Attempt::NotExecuted(error) => unknown.clone().unwrap_or(error),
                Attempt::NotLeader { .. } => ApiError::no_leader(),
            };
            let end = if tried == 0 { soon } else { until };
            if rule.forwarded || Instant::now() >= end {
                return Err(error);
            }
            let pause = end.min(Instant::now() + RETRY_DELAY);
            let _ = timeout_at(pause, leadership::after(&mut self.leader.clone(), tried)).await;
        }
    }

    /// An attempt of a write at this node's core.
    pub(super) async fn propose(&self, command: Payload, until: Instant) -> Attempt<AppliedWrite> {
        let (reply, answer) = oneshot::channel();
        if let Err(error) = self.enqueue(Request::Write { command, reply }) {
            return Attempt::Answered(Err(error));
        }
        match timeout_at(until, answer).await {
            Ok(Ok(WriteOutcome::Applied(applied))) => Attempt::Answered(Ok(applied)),
            Ok(Ok(WriteOutcome::Refused(why))) => refused(why),
            // These bytes stay damaged: the client has to send them again.
            Ok(Ok(WriteOutcome::Damaged)) => Attempt::Answered(Err(ApiError::new(
                ErrorKind::Damaged,
                "the write was damaged in the memory of this node. Nothing was done; try again",
            ))),
            Ok(Ok(WriteOutcome::NoSpace)) => Attempt::Answered(Err(ApiError::new(
                ErrorKind::NoSpace,
                format!(
                    "the disk of the leader, node {}, is full, so it refuses writes. Nothing was \
                     done. Free some space on that disk, or transfer leadership to another node",
                    self.id
                ),
            ))),
            Ok(Ok(WriteOutcome::TooOld(member))) => Attempt::Answered(Err(ApiError::new(
                ErrorKind::TooOld,
                format!(
                    "node {member} runs a version that does not understand this. Nothing was done: \
                     upgrade it first"
                ),
            ))),
            Ok(Ok(WriteOutcome::OldMap)) => Attempt::Answered(Err(super::ranges::old_map())),
            Ok(Ok(WriteOutcome::Lost)) => Attempt::NotExecuted(ApiError::new(
                ErrorKind::Lost,
                "the leader changed before the write was committed. The write did not happen; try \
                 again",
            )),
            Ok(Ok(WriteOutcome::Unknown)) => Attempt::Unknown(ApiError::outcome_unknown(
                "the leader changed before the write was known to be committed",
            )),
            // The node is stopping, so it does not wait for the next leader.
            Ok(Err(_)) => Attempt::Answered(Err(ApiError::outcome_unknown("this node stopped"))),
            Err(_) => Attempt::Unknown(ApiError::outcome_unknown(
                "the write was not committed within the time limit",
            )),
        }
    }

    /// Passes an admin request to this node's core, and waits for its end.
    ///
    /// # Errors
    /// How the attempt ended without an outcome.
    pub(super) async fn administer(
        &self,
        what: AdminRequest,
        until: Instant,
    ) -> Result<AdminOutcome, Attempt<AdminEnd>> {
        let (reply, answer) = oneshot::channel();
        self.enqueue(Request::Admin { what, reply })
            .map_err(|error| Attempt::Answered(Err(error)))?;
        match timeout_at(until, answer).await {
            Ok(Ok(outcome)) => Ok(outcome),
            Ok(Err(_)) => {
                let stopped = ApiError::change_unknown("this node stopped");
                Err(Attempt::Answered(Err(stopped)))
            }
            Err(_) => Err(Attempt::Unknown(ApiError::change_unknown(
                "the change was not complete within the time limit",
            ))),
        }
    }

    pub(super) fn enqueue(&self, request: Request) -> Result<(), ApiError> {
        self.inbox.request(request).map_err(|_| {
            // etcd's clients try another node after the first, but give up after the second.
            if self.inbox.is_closed() {
                ApiError::stopping()
            } else {
                error(Refusal::Overloaded)
            }
        })
    }

    /// The headers with which a request goes to another node.
    pub(super) fn forwarded_headers(&self, call: &ApiCall) -> HeaderMap {
        let mut headers = super::checks::proxy_headers(&call.headers);
        headers.insert(HEADER_FORWARDED, HeaderValue::from(self.id));
        for name in [
            HEADER_SESSION,
            HEADER_SEQUENCE,
            HEADER_LAST_EVENT,
            HEADER_RANGE,
            HEADER_ROUTED,
        ] {
            if let Some(value) = call.headers.get(name) {
                headers.insert(name, value.clone());
            }
        }
        if let Some(range) = &self.range
            && !call.names_range()
        {
            address(&mut headers, &range.name);
        }
        headers
    }

    /// An attempt at another node, given up when a leader of a later term than `term` is known.
    async fn forward<T>(
        &self,
        call: &ApiCall,
        leader: u64,
        term: u64,
        until: Instant,
    ) -> Attempt<ServedBy<T>> {
        let Some(url) = self.url(leader) else {
            return Attempt::NotExecuted(ApiError::no_leader());
        };
        self.metrics.forwarded.inc();
        let uplink = self.uplink(leader);
        // Values may be longer than the page limit; room for JSON around both.
        let limits = Limits {
            connect: CONNECT,
            total: until.saturating_duration_since(Instant::now()),
            // One long value alone may need that much: escaped, and in base64 beside it.
            body: 3 * LIST_BYTES,
        };
        let url = format!("{url}{}", call.target);
        let answer = async {
            let (method, headers, body) = (
                call.method.clone(),
                self.forwarded_headers(call),
                call.body.clone(),
            );
            let sent = uplink
                .line
                .request(method, &url, headers, body, limits, call.room.clone());
            if let Some(answer) = sent.await? {
                return Ok(answer);
            }
            let headers = self.forwarded_headers(call);
            uplink
                .single
                .request(call, &url, headers, limits.until(until))
                .await
        };
        tokio::select! {
            answer = answer => judge(call, answer).map(ServedBy::Leader),
            () = overtaken(self.leader.clone(), term) => {
                Attempt::Unknown(silent(call, "a newer leader was elected meanwhile"))
            }
        }
    }
}

/// Returns when the leader of `term` was replaced, and an answer on its way would have arrived.
pub(super) async fn overtaken(mut news: Leaderships, term: u64) {
    leadership::after(&mut news, term).await;
    sleep(GRACE).await;
}

/// What the answer of another node, or its absence, means.
fn judge(call: &ApiCall, answer: Result<Reply, ClientError>) -> Attempt<Response<Body>> {
    let reply = match answer {
        Ok(reply) => reply,
        Err(ClientError::NotSent(why) | ClientError::Invalid(why)) => {
            return unreachable(&why);
        }
        Err(ClientError::Unknown(why)) => {
            let why =
                format!("the request was sent to the leader, and no answer came back ({why})");
            return Attempt::Unknown(silent(call, &why));
        }
        Err(error @ ClientError::TooLarge { .. }) => {
            let error = ApiError::new(ErrorKind::AnswerTooLarge, error.to_string());
            return Attempt::Answered(Err(error));
        }
    };
    if reply.status.is_server_error() || reply.status == StatusCode::MISDIRECTED_REQUEST {
        return leader_error(call, &reply);
    }
    let mut response = Response::new(Body::from(reply.body));
    *response.status_mut() = reply.status;
    for name in BACK {
        if let Some(value) = reply.headers.get(&name) {
            response.headers_mut().insert(name, value.clone());
        }
    }
    Attempt::Answered(Ok(response))
}

/// What an error of another node means.
fn leader_error<T>(call: &ApiCall, reply: &Reply) -> Attempt<T> {
    let Ok(problem) = serde_json::from_slice::<Problem>(&reply.body) else {
        let why = format!(
            "the leader answered {} without an explanation",
            reply.status
        );
        return Attempt::Unknown(silent(call, &why));
    };
    meaning(problem)
}

/// The end of an attempt of which not a byte was sent.
pub(super) fn unreachable<T>(why: &str) -> Attempt<T> {
    let why = format!("cannot reach the leader ({why}). Nothing was done; try again");
    Attempt::NotExecuted(ApiError::new(ErrorKind::NoLeader, why))
}

/// What the leader's explanation of an error means.
pub(super) fn meaning<T>(problem: Problem) -> Attempt<T> {
    let error = ApiError::from_problem(problem);
    match error.kind() {
        // The leader has changed, and this node did not know.
        ErrorKind::NotLeader => Attempt::NotExecuted(ApiError::no_leader()),
        kind if kind.is_for_next_leader() => Attempt::NotExecuted(error),
        // A bug would only show again.
        kind if kind.may_have_executed() && kind != ErrorKind::Internal => Attempt::Unknown(error),
        _ => Attempt::Answered(Err(error)),
    }
}

/// The error if the leader has not answered.
fn silent(call: &ApiCall, why: &str) -> ApiError {
    if call.reads() {
        ApiError::read_timeout()
    } else {
        unknown(call.path(), why)
    }
}

/// Whether executing a request twice has the same effect as once.
pub(crate) fn is_idempotent(method: &Method, path: &str, headers: &HeaderMap) -> bool {
    let has = |name| headers.contains_key(name);
    let renews = method == Method::POST && path.starts_with("/v1/leases/");
    matches!(*method, Method::GET | Method::HEAD)
        || renews
        || (has(HEADER_SESSION) && has(HEADER_SEQUENCE))
}

/// The error if a request for this path may or may not have been executed.
pub(crate) fn unknown(path: &str, why: &str) -> ApiError {
    if path.starts_with("/v1/cluster/") {
        ApiError::change_unknown(why)
    } else {
        ApiError::outcome_unknown(why)
    }
}

/// What the outcome of an admin request at this node's core means.
pub(super) fn ordered(outcome: AdminOutcome) -> Attempt<AdminEnd> {
    match outcome {
        AdminOutcome::Ended(ended) => Attempt::Answered(Ok(ended)),
        AdminOutcome::Refused(why) => refused(why),
        AdminOutcome::Impossible(why) => Attempt::Answered(Err(super::members::objection(why))),
    }
}

/// What a refusal of this node's core means.
pub(super) fn refused<T>(why: Refusal) -> Attempt<T> {
    match why {
        Refusal::NotLeader { hint, term } => Attempt::NotLeader {
            leader: hint.map(|node| node.0),
            term: term.0,
        },
        Refusal::LeaderLost | Refusal::Transferring => Attempt::NotExecuted(error(why)),
        _ => Attempt::Answered(Err(error(why))),
    }
}

#[cfg(test)]
mod tests;
