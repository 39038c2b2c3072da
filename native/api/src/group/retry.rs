//! Drives the rule of `raftwerk_node::forward` in the task of a request.

use super::{Group, Origin};
use crate::groups::old_map;
use crate::limits::{FORWARDED_QUEUE_WAIT, GRACE};
use raftwerk_channels::leadership::{self, Leadership};
use raftwerk_core::Time;
use raftwerk_net::grpc::deadline;
use raftwerk_net::problem::ApiError;
use raftwerk_node::forward::{Effect, End, Executor, Outcome, Policy, Retry, Step};
use raftwerk_wire::problem::ErrorKind;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// How one attempt ended.
pub type Attempt<T> = Result<T, Failure>;

/// Why an attempt has no answer: for the rule, and for the client.
pub struct Failure {
    pub outcome: Outcome,
    pub error: Box<ApiError>,
}

impl Failure {
    pub fn new(outcome: Outcome, error: ApiError) -> Failure {
        let error = Box::new(error);
        Failure { outcome, error }
    }
}

/// An error of this node, for which no other leader is tried.
impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Failure {
        if error.kind().is_transient() {
            Failure::new(Outcome::Unready, error)
        } else {
            Failure::new(Outcome::Refused, error)
        }
    }
}

/// How long an attempt at this node's replica may take.
#[derive(Clone, Copy)]
pub struct TimeLimits {
    /// It waits until then for room in the inbox and the log.
    pub turn: Instant,
    /// Once it has that, it waits this long for its answer.
    pub answer: Duration,
}

impl TimeLimits {
    /// For an attempt that begins now.
    pub fn new(turn: Duration, answer: Duration) -> TimeLimits {
        let turn = Instant::now() + turn;
        TimeLimits { turn, answer }
    }
}

/// What a request is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Write,
    /// Of the members or the leader.
    Change,
    LeaderRead,
    /// A read that any replica can serve.
    Read,
}

impl Kind {
    /// The end of an attempt that got no answer.
    pub fn unanswered(self, why: &str) -> Failure {
        let error = match self {
            Kind::Write => ApiError::outcome_unknown(why),
            Kind::Change => ApiError::change_unknown(why),
            Kind::LeaderRead | Kind::Read => ApiError::read_timeout(),
        };
        Failure::new(Outcome::Unknown, error)
    }
}

impl Group {
    /// Makes attempts until one has an answer, or the rule gives up. `here` makes one at the replica on
    /// this node, within limits; `there` makes one at another node, and needs no time limit.
    pub async fn retry<T, H, R>(
        &self,
        origin: Origin<'_>,
        kind: Kind,
        here: impl Fn(TimeLimits) -> H,
        there: impl Fn(u64) -> R,
    ) -> Result<T, ApiError>
    where
        H: Future<Output = Attempt<T>>,
        R: Future<Output = Attempt<T>>,
    {
        self.node.takes_part(origin.forwarded)?;
        let arrived = Instant::now();
        let turn = match origin.forwarded {
            true => arrived + FORWARDED_QUEUE_WAIT,
            false => deadline::of_turn(arrived),
        };
        // The clock of the rule stands still while the request waits for its turn at another node.
        let mut zero = arrived;
        let own = self.has_store().then_some(self.node.id);
        let mut retry = Retry::new(Time(0), own, self.policy(origin, kind));
        let mut step = retry.next(Time(0), self.known(kind));
        loop {
            let now = move || Time(zero.elapsed().as_micros() as u64);
            let instant = move |time: Time| zero + Duration::from_micros(time.0);
            let began = Instant::now();
            let attempt = match step {
                Step::Here { until } => {
                    let answer = instant(until) - began;
                    here(TimeLimits { turn, answer }).await
                }
                Step::At { node, term, until } => {
                    tokio::select! {
                        biased;
                        attempt = there(node) => attempt,
                        why = self.give_up(node, term, instant(until)) => Err(kind.unanswered(why)),
                    }
                }
                // Only a write with a session waits after an attempt that may have been executed.
                Step::Wait { .. } if !origin.has_session && self.is_retired() => {
                    return Err(old_map());
                }
                Step::Wait { until, term } => {
                    let mut news = self.leader.clone();
                    let _ = timeout_at(instant(until), leadership::after(&mut news, term)).await;
                    step = retry.next(now(), self.known(kind));
                    continue;
                }
                Step::End(end) => return Err(self.with_advice(self.explain(end))),
            };
            let Failure { outcome, error } = match attempt {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure,
            };
            let (known, took) = (self.known(kind), began.elapsed());
            let has_waited = error.kind() == ErrorKind::Overloaded && took >= FORWARDED_QUEUE_WAIT;
            if has_waited && Instant::now() < turn {
                step = retry.next(Time((began - zero).as_micros() as u64), known);
                zero += took;
                continue;
            }
            let outcome = match outcome {
                // The hint of a range's core names a replica, not a node.
                Outcome::NotLeader(_) if self.range.is_some() => Outcome::NotLeader(known),
                outcome => outcome,
            };
            step = retry.failed(now(), known, outcome, error);
        }
    }

    fn policy(&self, origin: Origin, kind: Kind) -> Policy {
        Policy {
            executor: match kind {
                Kind::Read if self.has_store() => Executor::Here,
                _ if origin.forwarded => Executor::LeaderHere,
                _ => Executor::Leader,
            },
            effect: match kind {
                Kind::Write if origin.has_session => Effect::Idempotent,
                Kind::Write | Kind::Change => Effect::Once,
                Kind::LeaderRead | Kind::Read => Effect::None,
            },
            patience: origin.patience,
        }
    }

    /// The node to which a request goes. For a read that any replica can serve, it need not lead.
    fn known(&self, kind: Kind) -> Leadership {
        let mut known = *self.leader.borrow();
        if kind == Kind::Read && !self.has_store() {
            known.leader = self.holder(false).ok().or(known.leader);
        }
        known
    }

    /// Returns when this node stops waiting for the leader of a term, and why.
    async fn give_up(&self, leader: u64, term: u64, until: Instant) -> &'static str {
        let mut news = self.leader.clone();
        let replaced = async {
            leadership::after(&mut news, term).await;
            sleep(GRACE).await;
        };
        tokio::select! {
            () = replaced => "a newer leader was elected meanwhile",
            () = sleep_until(until) => {
                self.node.connections_to(leader).distrust();
                "the leader did not answer within the time limit"
            }
        }
    }

    fn explain(&self, end: End<Box<ApiError>>) -> ApiError {
        let error = match end {
            End::Failed(error) => *error,
            End::NoLeader => ApiError::no_leader(),
            End::NotLeader(leader) => {
                ApiError::not_leader().leader(leader.and_then(|id| self.node.url(id)))
            }
        };
        if error.kind().status() == 503 && !error.kind().may_have_executed() && self.is_retired() {
            return old_map();
        }
        error
    }

    fn is_retired(&self) -> bool {
        self.node.settings().ranges.is_retired(self.number())
    }
}
