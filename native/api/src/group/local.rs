//! Single attempts at the replica on this node, and what their outcomes mean.

use super::Group;
use super::refusal::error;
use super::retry::Attempt;
use crate::groups::old_map;
use crate::limits::HEALTH;
use raftwerk_channels::inbox::answer::{ReadOutcome, ReadResult};
use raftwerk_channels::inbox::{Query, Request, Urgent};
use raftwerk_core::{Payload, ReadPath, Refusal};
use raftwerk_kv::{Answer, StoreError};
use raftwerk_net::problem::ApiError;
use raftwerk_node::{AdminEnd, AdminOutcome, AdminRequest, AppliedWrite, WriteOutcome};
use raftwerk_wire::problem::ErrorKind;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};

impl Group {
    /// An attempt of a write at this node's core.
    pub async fn propose(&self, command: Payload, until: Instant) -> Attempt<AppliedWrite> {
        let (reply, answer) = oneshot::channel();
        if let Err(error) = self.enqueue(Request::Write { command, reply }) {
            return Attempt::Answered(Err(error));
        }
        match timeout_at(until, answer).await {
            Ok(Ok(WriteOutcome::Applied(applied))) => Attempt::Answered(match applied.answer {
                Answer::Refused(why @ StoreError::Importing) => Err(crate::txn::refused(why)),
                _ => Ok(applied),
            }),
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
                    self.node.id
                ),
            ))),
            Ok(Ok(WriteOutcome::TooOld(member))) => Attempt::Answered(Err(too_old(member))),
            Ok(Ok(WriteOutcome::OldMap)) => Attempt::Answered(Err(old_map())),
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
    pub async fn administer(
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

    /// An attempt of a read that only the leader serves.
    pub async fn read_as_leader(
        &self,
        path: Option<ReadPath>,
        what: Query,
        until: Instant,
    ) -> Attempt<ReadResult> {
        match timeout_at(until, self.look(path, what)).await {
            Ok(Ok(ReadOutcome::Served(found))) => Attempt::Answered(Ok(found)),
            Ok(Ok(ReadOutcome::Refused(why))) => refused(why),
            Ok(Ok(ReadOutcome::Starting)) => Attempt::Answered(Err(ApiError::starting())),
            // The replica has left this node, and another one leads its range.
            Ok(Err(error)) if self.range.is_some() && self.local().inbox.is_closed() => {
                Attempt::NotExecuted(error)
            }
            Ok(Err(error)) => Attempt::Answered(Err(error)),
            Err(_) => Attempt::Unknown(ApiError::read_timeout()),
        }
    }

    /// One attempt of a read at this node's core.
    pub async fn look(&self, path: Option<ReadPath>, what: Query) -> Result<ReadOutcome, ApiError> {
        let (reply, answer) = oneshot::channel();
        self.enqueue(Request::Read { path, what, reply })?;
        answer.await.map_err(|_| ApiError::stopping())
    }

    pub fn enqueue(&self, request: Request) -> Result<(), ApiError> {
        let inbox = &self.replica.as_ref().ok_or_else(ApiError::stopping)?.inbox;
        inbox.request(request).map_err(|_| {
            // etcd's clients try another node after the first, but give up after the second.
            if inbox.is_closed() {
                ApiError::stopping()
            } else {
                error(Refusal::Overloaded)
            }
        })
    }

    /// Asks the event loop a question that does not wait behind the requests of clients. `None`: it does not
    /// answer in time.
    pub async fn ask<T>(&self, question: impl FnOnce(oneshot::Sender<T>) -> Urgent) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        self.replica.as_ref()?.inbox.urgent(question(reply));
        timeout(HEALTH, answer).await.ok()?.ok()
    }
}

/// The error for a write that this member does not understand.
pub fn too_old(member: u64) -> ApiError {
    let why = format!(
        "node {member} runs a version that does not understand this. Nothing was done: upgrade it first"
    );
    ApiError::new(ErrorKind::TooOld, why)
}

/// What the outcome of an admin request at this node's core means.
pub fn ordered(outcome: AdminOutcome) -> Attempt<AdminEnd> {
    match outcome {
        AdminOutcome::Ended(ended) => Attempt::Answered(Ok(ended)),
        AdminOutcome::Refused(why) => refused(why),
        AdminOutcome::Impossible(why) => Attempt::Answered(Err(crate::members::objection(why))),
    }
}

/// What a refusal of this node's core means.
pub fn refused<T>(why: Refusal) -> Attempt<T> {
    match why {
        Refusal::NotLeader { hint, term } => Attempt::NotLeader {
            leader: hint.map(|node| node.0),
            term: term.0,
        },
        Refusal::LeaderLost | Refusal::Transferring => Attempt::NotExecuted(error(why)),
        _ => Attempt::Answered(Err(error(why))),
    }
}
