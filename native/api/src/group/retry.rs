//! A call of the machine `Node`, as the task of a request sees it.
//!
//! The node says where each attempt is made, and when the time is over. It makes plain attempts at its own
//! replica itself. All others come back to this task, which has what they need: the caller's rights, its
//! memory, and the connections to other nodes.

use super::{Group, Origin};
use crate::groups::old_map;
use crate::limits::FORWARDED_QUEUE_WAIT;
use raftwerk_channels::clock;
use raftwerk_channels::inbox::answer::ReadResult;
use raftwerk_channels::inbox::{self, Query};
use raftwerk_channels::node::{CallStep, NodeHandle, NodeInput};
use raftwerk_core::{Refusal, Span};
use raftwerk_net::grpc::deadline;
use raftwerk_net::problem::ApiError;
use raftwerk_node::forward::{Effect, End, Executor, Outcome, Policy};
use raftwerk_node::node::{self, AttemptId, Call, OwnReplica};
use raftwerk_node::{AppliedWrite, Reply, Request};
use raftwerk_wire::problem::ErrorKind;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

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

    /// The same for the node.
    pub fn of(self, attempt: AttemptId) -> NodeInput {
        NodeInput::Failed(
            attempt,
            self.outcome,
            Box::new(self.error.problem().clone()),
        )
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

    /// The end of an attempt at this node that has taken too long.
    pub fn timed_out(self) -> Failure {
        self.unanswered(match self {
            Kind::Change => "the change timed out",
            _ => "the write was not committed in time",
        })
    }
}

/// How a call has ended.
pub enum Called<T> {
    /// The node has the answer of its replica.
    Written(AppliedWrite),
    Read(ReadResult),
    /// An attempt of this task has one.
    Answered(T),
    Ended(End<Box<node::Failure>>),
}

/// Ends a call when its task needs no further attempt, be it because its client has left.
struct Attempting<'a> {
    node: &'a NodeHandle,
    attempt: AttemptId,
}

impl Drop for Attempting<'_> {
    fn drop(&mut self) {
        self.node.send(NodeInput::Finished(self.attempt));
    }
}

impl Group {
    /// Makes attempts until one has an answer, or the node gives up. `here` makes one at the replica on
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
        match self.call(origin, kind, (None, None), here, there).await? {
            Called::Answered(answer) => Ok(answer),
            Called::Ended(end) => Err(self.explain(kind, end)),
            Called::Written(_) | Called::Read(_) => Err(ApiError::wrong_result()),
        }
    }

    /// The same, but with a request the node makes the attempts at its own replica itself.
    pub(super) async fn call<T, H, R>(
        &self,
        origin: Origin<'_>,
        kind: Kind,
        (request, what): (Option<Request>, Option<Query>),
        here: impl Fn(TimeLimits) -> H,
        there: impl Fn(u64) -> R,
    ) -> Result<Called<T>, ApiError>
    where
        H: Future<Output = Attempt<T>>,
        R: Future<Output = Attempt<T>>,
    {
        self.node.takes_part(origin.forwarded)?;
        let turn = match origin.forwarded {
            true => Instant::now() + FORWARDED_QUEUE_WAIT,
            false => deadline::of_turn(Instant::now()),
        };
        let call = Call {
            group: self.number(),
            request,
            policy: self.policy(origin, kind),
            replica: self
                .replica
                .as_ref()
                .map_or(OwnReplica::None, |own| OwnReplica::Only(own.id)),
            pace: 1,
        };
        let (node, (reply, next)) = (&*self.node.machine, oneshot::channel());
        let queued = node
            .inbox
            .request_in_turn(inbox::Request::Call { call, what, reply });
        let queued = timeout_at(turn, queued).await;
        queued
            .map_err(|_| super::error(Refusal::Overloaded))?
            .map_err(|_| ApiError::stopping())?;
        let mut step = next.await;
        loop {
            let (attempt, mut next) = match step {
                Ok(CallStep::Attempt(attempt, next)) => (attempt, next),
                Ok(CallStep::Written(applied)) => return Ok(Called::Written(applied)),
                Ok(CallStep::Read(found)) => return Ok(Called::Read(found)),
                Ok(CallStep::Ended(end)) => return Ok(Called::Ended(end)),
                Err(_) => return Err(stopped(kind, true)),
            };
            let _attempting = Attempting {
                node,
                attempt: attempt.id,
            };
            let began = Instant::now();
            let result = match attempt.node {
                None => {
                    let answer = Duration::from_micros(attempt.until.since(clock::now()).0);
                    here(TimeLimits { turn, answer }).await
                }
                Some(leader) => tokio::select! {
                    biased;
                    result = there(leader) => result,
                    given_up = &mut next => {
                        step = given_up;
                        continue;
                    }
                },
            };
            let failure = match result {
                Ok(answer) => return Ok(Called::Answered(answer)),
                Err(failure) => failure,
            };
            let took = began.elapsed();
            let has_waited =
                failure.error.kind() == ErrorKind::Overloaded && took >= FORWARDED_QUEUE_WAIT;
            node.send(if has_waited && Instant::now() < turn {
                NodeInput::Waited(attempt.id, Span(took.as_micros() as u64))
            } else {
                failure.of(attempt.id)
            });
            step = next.await;
        }
    }

    fn policy(&self, origin: Origin, kind: Kind) -> Policy {
        Policy {
            executor: match kind {
                Kind::Read if self.has_store() => Executor::Here,
                _ if origin.forwarded => Executor::LeaderHere,
                Kind::Read => Executor::Any,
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

    /// The error of a call that has no answer.
    pub fn explain(&self, kind: Kind, end: End<Box<node::Failure>>) -> ApiError {
        let error = match end {
            End::Failed(failure) => self.error_of(kind, *failure),
            End::NoLeader => ApiError::no_leader(),
            End::NotLeader(leader) => {
                ApiError::not_leader().leader(leader.and_then(|id| self.node.url(id)))
            }
        };
        let is_retired = || self.node.settings().ranges.is_retired(self.number());
        if error.kind().status() == 503 && !error.kind().may_have_executed() && is_retired() {
            return old_map();
        }
        self.with_advice(error)
    }

    fn error_of(&self, kind: Kind, failure: node::Failure) -> ApiError {
        let unanswered = |why| *kind.unanswered(why).error;
        match failure {
            node::Failure::Replied(Reply::Write(outcome)) => match self.written(outcome) {
                Ok(_) => ApiError::wrong_result(),
                Err(failure) => *failure.error,
            },
            node::Failure::Replied(Reply::Read(Err(why))) => super::local::read_error(why),
            node::Failure::Replied(_) => ApiError::wrong_result(),
            node::Failure::Reported(problem) => ApiError::from_problem(problem),
            node::Failure::TimedOut => *kind.timed_out().error,
            node::Failure::Silent => unanswered("the leader did not respond in time"),
            node::Failure::Replaced => unanswered("a newer leader was elected meanwhile"),
            node::Failure::Stopped(has_begun) => stopped(kind, has_begun),
            node::Failure::Retired => old_map(),
            node::Failure::Outside => self
                .node
                .takes_part(false)
                .err()
                .unwrap_or_else(ApiError::no_leader),
        }
    }
}

/// The error if the replica has stopped, or the whole node.
fn stopped(kind: Kind, has_begun: bool) -> ApiError {
    match kind {
        Kind::Write | Kind::Change if has_begun => *kind.unanswered("this node stopped").error,
        _ => ApiError::stopping(),
    }
}
