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
//! Around either rule, calls of the etcd API wait for a whole election: [`Group::during_election`].

use super::Group;
use super::forward::ServedBy;
use super::refusal::error;
use crate::ApiCall;
use crate::limits::{ETCD_PATIENCE, FORWARD, GRACE, LEADERLESS, RETRY_DELAY};
use raftwerk_channels::inbox::answer::{ReadOutcome, ReadResult};
use raftwerk_channels::leadership;
use raftwerk_channels::leadership::{Leadership, Leaderships};
use raftwerk_core::Refusal;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use tokio::time::{Instant, sleep, timeout_at};

/// How one attempt ended.
pub enum Attempt<T> {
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
pub struct Rule {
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

    pub fn of(call: &ApiCall) -> Rule {
        Rule {
            repeatable: call.is_idempotent(),
            forwarded: call.forwarded(),
        }
    }
}

impl Group {
    /// The rule for a request that is forwarded as it is.
    pub async fn at_leader<T, F: Future<Output = Attempt<T>>>(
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
    pub async fn by_rule<T, H, L>(
        &self,
        rule: Rule,
        here: impl Fn() -> H,
        there: impl Fn(u64, u64, Instant) -> L,
    ) -> Result<T, ApiError>
    where
        H: Future<Output = Attempt<T>>,
        L: Future<Output = Attempt<T>>,
    {
        self.node.takes_part(rule.forwarded)?;
        let now = Instant::now();
        let (until, soon) = (now + FORWARD, now + LEADERLESS);
        let is_elsewhere = |id: &u64| *id != self.node.id || !self.has_store();
        // Term of the last leader tried, and the error of the first attempt that may have been
        // executed.
        let (mut tried, mut unknown) = (0, None);
        loop {
            let Leadership { leader, term } = *self.leader.borrow();
            let ended = match leader {
                // The core would say the same, a turn of the loop later.
                Some(other) if other != self.node.id && !rule.forwarded => {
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
                        let url = other.and_then(|id| self.node.url(id));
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

    /// Repeats what was not executed, for as long as an election may take: the clients of etcd never repeat
    /// a write, and expect the server to wait. `Ok(None)`: there is no leader, and the client has asked not
    /// to wait for one.
    pub async fn during_election<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        needs_leader: bool,
        attempt: impl Fn() -> F,
    ) -> Result<Option<T>, ApiError> {
        let began = Instant::now();
        loop {
            match attempt().await {
                Err(error) if error.kind().is_transient() && began.elapsed() < ETCD_PATIENCE => {}
                ended => return ended.map(Some),
            }
            if needs_leader && self.leader.borrow().leader.is_none() {
                return Ok(None);
            }
            sleep(RETRY_DELAY / 10).await;
        }
    }
}

/// Returns when the leader of `term` was replaced, and an answer on its way would have arrived.
pub async fn overtaken(mut news: Leaderships, term: u64) {
    leadership::after(&mut news, term).await;
    sleep(GRACE).await;
}

/// Repeats a read that only this node can serve; `look` is one attempt at its core.
pub async fn again<F: Future<Output = Result<ReadOutcome, ApiError>>>(
    mut news: Leaderships,
    look: impl Fn() -> F,
) -> Result<ReadResult, ApiError> {
    let (until, soon) = (Instant::now() + FORWARD, Instant::now() + LEADERLESS);
    // Why the last attempt ended without an answer.
    let mut ended = None;
    loop {
        let why = match timeout_at(until, look()).await {
            Ok(Ok(ReadOutcome::Served(found))) => return Ok(found),
            Ok(Ok(ReadOutcome::Refused(why))) => why,
            Ok(Ok(ReadOutcome::Starting)) => return Err(ApiError::starting()),
            Ok(Err(error)) => return Err(error),
            Err(_) => return Err(ended.unwrap_or_else(ApiError::read_timeout)),
        };
        match why {
            Refusal::LeaderLost | Refusal::TimedOut => {}
            Refusal::NotLeader { .. } => {
                let end = if ended.is_some() { until } else { soon };
                let known = timeout_at(end, leadership::any(&mut news)).await;
                known.map_err(|_| error(why))?;
                // The node may know the leader of a range before its replica does.
                if ended.is_some() {
                    tokio::time::sleep(crate::limits::RETRY_DELAY / 20).await;
                }
            }
            // The request is not at fault, so the client must be free to ask another node.
            Refusal::UnknownMember => {
                let why = "this node is not a member: it was removed, or has not finished joining. \
                           Ask another node";
                return Err(ApiError::new(ErrorKind::Removed, why));
            }
            _ => return Err(error(why)),
        }
        ended = Some(error(why));
    }
}

#[cfg(test)]
mod tests;
