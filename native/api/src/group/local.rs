//! Single attempts at the replica on this node, and what their outcomes mean.

use super::leases::LeaseTime;
use super::refusal::error;
use super::retry::{Attempt, Failure, Kind, TimeLimits};
use super::{Group, Origin, Served, store_of};
use crate::groups::old_map;
use crate::limits::{COMMIT_PAUSE, HEALTH};
use raftwerk_channels::inbox::answer::{QueryResult, ReadResult};
use raftwerk_channels::inbox::{Query, Request, Urgent};
use raftwerk_core::{Payload, ReadPath, Refusal};
use raftwerk_kv::{Answer, Keys, Store, StoreError};
use raftwerk_net::limits::BUDGET_SMALL;
use raftwerk_net::problem::ApiError;
use raftwerk_node::forward::Outcome;
use raftwerk_node::{
    AdminEnd, AdminOutcome, AdminRequest, AppliedWrite, ReadRefusal, WriteOutcome,
};
use raftwerk_wire::problem::ErrorKind;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout, timeout_at};

impl Group {
    /// An attempt of a write at this node's core.
    pub async fn propose(&self, command: Payload, limits: TimeLimits) -> Attempt<AppliedWrite> {
        let mut outcome = WriteOutcome::Refused(Refusal::Overloaded);
        if command.len() <= BUDGET_SMALL {
            outcome = self.append(command.clone(), limits).await?;
        }
        if matches!(outcome, WriteOutcome::Refused(Refusal::Overloaded)) {
            outcome = Box::pin(self.append_in_turn(command, limits)).await?;
        }
        self.written(outcome)
    }

    /// What the outcome of a write at this node's core means.
    pub(super) fn written(&self, outcome: WriteOutcome) -> Attempt<AppliedWrite> {
        let failure = Outcome::of_write(&outcome).unwrap_or(Outcome::Refused);
        let error = match outcome {
            WriteOutcome::Applied(applied) => match applied.answer {
                Answer::Refused(StoreError::Importing)
                | Answer::Deleted { revision: 1, .. }
                | Answer::LeasesRevoked { revision: 1, .. }
                    if self.was_recovered() =>
                {
                    self.awaiting_keys()
                }
                Answer::Refused(why @ StoreError::Importing) => crate::txn::refused(why),
                _ => return Ok(applied),
            },
            WriteOutcome::Refused(why) => error(why),
            // These bytes stay damaged: the client has to send them again.
            WriteOutcome::Damaged => ApiError::new(
                ErrorKind::Damaged,
                "the write was corrupted in this node's memory. Nothing was done; try again",
            ),
            WriteOutcome::NoSpace => ApiError::new(
                ErrorKind::NoSpace,
                format!(
                    "the leader's disk is full (node {}). Nothing was done. Free disk space, or \
                     transfer leadership to another node",
                    self.node.id
                ),
            ),
            WriteOutcome::TooOld(member) => ApiError::new(
                ErrorKind::TooOld,
                format!(
                    "node {member} runs a version that does not support this request. Nothing was \
                     done: upgrade it first"
                ),
            ),
            WriteOutcome::OldMap => old_map(),
            WriteOutcome::Lost => ApiError::new(
                ErrorKind::Lost,
                "the leader changed before the write was committed. The write did not happen; try \
                 again",
            ),
            WriteOutcome::Unknown => ApiError::outcome_unknown(
                "the leader changed before the write was known to be committed",
            ),
        };
        Err(Failure::new(failure, error))
    }

    /// Waits until the log has room for a write. Only those that have a part of the budget ask the core.
    async fn append_in_turn(&self, command: Payload, limits: TimeLimits) -> Attempt<WriteOutcome> {
        let turn = self.uncommitted.wait(command.len().max(BUDGET_SMALL + 1));
        let turn = timeout_at(limits.turn, turn).await;
        let _part = turn.map_err(|_| error(Refusal::Overloaded))?;
        loop {
            match self.append(command.clone(), limits).await? {
                // The budget knows neither small writes nor those whose clients have left.
                WriteOutcome::Refused(Refusal::Overloaded) if Instant::now() < limits.turn => {
                    sleep(COMMIT_PAUSE).await;
                }
                outcome => return Ok(outcome),
            }
        }
    }

    async fn append(&self, command: Payload, limits: TimeLimits) -> Attempt<WriteOutcome> {
        self.node.pins.admit_write().await;
        let (reply, answer) = oneshot::channel();
        self.enqueue(Request::Write { command, reply }, limits.turn)
            .await?;
        match timeout(limits.answer, answer).await {
            Ok(Ok(outcome)) => Ok(outcome),
            // The node is stopping, so it does not wait for the next leader.
            Ok(Err(_)) => Err(ApiError::outcome_unknown("this node stopped").into()),
            Err(_) => Err(Kind::Write.timed_out()),
        }
    }

    /// Passes an admin request to this node's core, and waits for its end.
    pub async fn administer(
        &self,
        what: AdminRequest,
        limits: TimeLimits,
    ) -> Attempt<AdminOutcome> {
        let (reply, answer) = oneshot::channel();
        self.enqueue(Request::Admin { what, reply }, limits.turn)
            .await?;
        match timeout(limits.answer, answer).await {
            Ok(Ok(outcome)) => Ok(outcome),
            Ok(Err(_)) => Err(ApiError::change_unknown("this node stopped").into()),
            Err(_) => Err(Kind::Change.timed_out()),
        }
    }

    /// An attempt of a read at this node's core.
    pub async fn read_once(
        &self,
        origin: Origin<'_>,
        path: Option<ReadPath>,
        what: Query,
        limits: TimeLimits,
    ) -> Attempt<Served<QueryResult>> {
        let (kind, (reply, answer)) = (Kind::of_read(path), oneshot::channel());
        let (needs_leader, keys) = (kind == Kind::LeaderRead, what.keys());
        let stopped = |error| {
            // The replica has left this node, and another one leads its range.
            if needs_leader && self.range.is_some() && self.local().inbox.is_closed() {
                Failure::new(Outcome::NotExecuted, error)
            } else {
                Failure::from(error)
            }
        };
        self.enqueue(Request::Read { path, what, reply }, limits.turn)
            .await
            .map_err(stopped)?;
        let Ok(outcome) = timeout(limits.answer, answer).await else {
            return Err(Failure::new(Outcome::Unknown, ApiError::read_timeout()));
        };
        match outcome.map_err(|_| stopped(ApiError::stopping()))? {
            Ok(found) => Ok(self.served(origin, keys.as_ref(), found)?),
            Err(why) => Err(Failure::new(
                Outcome::of_read(why, needs_leader),
                read_error(why),
            )),
        }
    }

    /// What the result of a read of these keys at this node's core means.
    pub(super) fn served(
        &self,
        origin: Origin<'_>,
        keys: Option<&Keys>,
        found: ReadResult,
    ) -> Result<Served<QueryResult>, ApiError> {
        keys.map_or(Ok(()), |keys| origin.check_read(found.missing, keys))?;
        match found.result {
            QueryResult::AllWithLog(None) => {
                let why = "this node is installing a snapshot; try again shortly";
                Err(ApiError::new(ErrorKind::Starting, why))
            }
            _ if found.revision == 1 && self.was_recovered() => Err(self.awaiting_keys()),
            QueryResult::Undecided(StoreError::Sealed) => Err(old_map()),
            QueryResult::Undecided(why) => Err(crate::txn::refused(why)),
            result => Ok(Served {
                result,
                node: self.node.id,
                term: found.term,
                revision: found.revision,
                age_ms: found.age_ms,
            }),
        }
    }

    /// An attempt of [`Group::lease_time`] at this node's core.
    pub async fn lease_time_here(
        &self,
        lease: i64,
        renew: bool,
        limits: TimeLimits,
    ) -> Attempt<LeaseTime> {
        let query = if renew {
            Query::KeepAlive
        } else {
            Query::Lease
        };
        let found = self.read_once(Origin::NODE, Some(ReadPath::Leader), query(lease), limits);
        let found = found.await?;
        let (seconds, lease) = match found.result {
            QueryResult::Kept(lease) => lease.map(|lease| (lease.seconds, lease)),
            QueryResult::Lease(state) => state.map(|state| (state.seconds_left, state.lease)),
            _ => return Err(ApiError::wrong_result().into()),
        }
        .unzip();
        Ok(LeaseTime {
            revision: found.revision,
            seconds,
            has_copies: lease.is_some_and(|lease| lease.copies.is_some()),
        })
    }

    /// A copy of this node's store as it is. Unlike [`Group::store`], this never waits for a leader.
    pub async fn store_now(&self) -> Option<Store> {
        let found = self.read_once(
            Origin::NODE,
            None,
            Query::All,
            TimeLimits::new(HEALTH, HEALTH),
        );
        store_of(found.await.ok()?.result).ok()
    }

    /// Waits for room in the inbox.
    async fn enqueue(&self, request: Request, until: Instant) -> Result<(), ApiError> {
        let inbox = &self.replica.as_ref().ok_or_else(ApiError::stopping)?.inbox;
        match timeout_at(until, inbox.request_in_turn(request)).await {
            Ok(added) => added.map_err(|_| ApiError::stopping()),
            Err(_) => Err(error(Refusal::Overloaded)),
        }
    }

    /// Asks the event loop a question that does not wait behind the requests of clients. `None`: it does not
    /// answer in time.
    pub async fn ask<T>(&self, question: impl FnOnce(oneshot::Sender<T>) -> Urgent) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        self.replica.as_ref()?.inbox.urgent(question(reply));
        timeout(HEALTH, answer).await.ok()?.ok()
    }
}

/// Why a read is not served.
pub(super) fn read_error(why: ReadRefusal) -> ApiError {
    match why {
        // The request is not at fault, so the client must be free to ask another node.
        ReadRefusal::Refused(Refusal::UnknownMember) => {
            let why = "this node is not a member: it was removed, or has not finished joining. \
                       Try another node";
            ApiError::new(ErrorKind::Removed, why)
        }
        ReadRefusal::Refused(why) => error(why),
        ReadRefusal::Starting => ApiError::starting(),
    }
}

/// What the outcome of an admin request at this node's core means.
pub fn ordered(outcome: AdminOutcome) -> Attempt<AdminEnd> {
    match outcome {
        AdminOutcome::Ended(ended) => Ok(ended),
        AdminOutcome::Refused(why) => Err(Failure::new(Outcome::of_refusal(why), error(why))),
        AdminOutcome::Impossible(why) => Err(crate::members::objection(why).into()),
    }
}
