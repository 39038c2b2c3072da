//! Writes: at this node's replica if it leads, else at the leader.

use super::retry::{Attempt, Called, Kind};
use super::{Group, Origin};
use crate::forwarding::Operation;
use bytes::Bytes;
use raftwerk_core::{Payload, Refusal};
use raftwerk_kv::{Answer, Command, Request, StoreError};
use raftwerk_net::budget::Part;
use raftwerk_net::limits::BUDGET_SMALL;
use raftwerk_net::problem::ApiError;
use raftwerk_node::forward::End;
use raftwerk_node::node::Failure;
use raftwerk_node::{AppliedWrite, WriteOutcome};

impl Group {
    /// Puts an encoded request into the log, unless an alarm forbids it, and waits for its answer.
    ///
    /// # Errors
    /// What happened instead, and whether the write may still happen.
    pub async fn write(
        &self,
        origin: Origin<'_>,
        request: Payload,
    ) -> Result<AppliedWrite, ApiError> {
        self.check_alarms(&request).await?;
        self.submit(origin, request).await
    }

    /// The same for a transaction of whose reads the client gets only a page. Another node leaves out
    /// the rest.
    pub async fn write_paged(
        &self,
        origin: Origin<'_>,
        request: Payload,
    ) -> Result<AppliedWrite, ApiError> {
        self.check_alarms(&request).await?;
        let _part = self.begin(origin, &request).await?;

        let there = |leader| self.write_at(leader, origin, request.clone(), true);
        self.attempt_write(origin, &request, there).await
    }

    /// Executes a valid command of this node, and waits until this node has applied it, too.
    ///
    /// # Errors
    /// What happened instead, and whether the write may still happen.
    pub async fn execute(&self, command: Command) -> Result<Answer, ApiError> {
        let request = Request::from(command).encode().into();
        let applied = self.submit(Origin::NODE, request).await?;
        self.catch_up().await;
        Ok(applied.answer)
    }

    /// Puts an encoded request into the log.
    pub async fn submit(
        &self,
        origin: Origin<'_>,
        request: Payload,
    ) -> Result<AppliedWrite, ApiError> {
        let request = &request;
        let _part = self.begin(origin, request).await?;

        let there = |leader| async move {
            if self.has_checked(origin) {
                self.propose_at(leader, origin, request.clone()).await
            } else {
                Box::pin(self.write_at(leader, origin, request.clone(), false)).await
            }
        };
        self.attempt_write(origin, request, there).await
    }

    /// Makes the attempts of a write. A long one has to wait until the log has room for it, and so does
    /// a short one that finds it full. Any write waits at its leader while a backup holds writes back.
    async fn attempt_write<R: Future<Output = Attempt<AppliedWrite>>>(
        &self,
        origin: Origin<'_>,
        command: &Payload,
        there: impl Fn(u64) -> R,
    ) -> Result<AppliedWrite, ApiError> {
        let here = |limits| Box::pin(self.propose(command.clone(), limits));
        let is_plain = command.len() <= BUDGET_SMALL && self.node.pins.held_until().is_none();
        let mut request = is_plain.then(|| raftwerk_node::Request::Write(command.clone()));

        let applied = loop {
            match self
                .call(origin, Kind::Write, (request.take(), None), here, &there)
                .await?
            {
                Called::Written(applied) => {
                    let written = self.written(WriteOutcome::Applied(applied));
                    break written.map_err(|failure| self.with_advice(*failure.error))?;
                }
                Called::Answered(applied) => break applied,
                Called::Ended(End::Failed(why))
                    if matches!(*why, Failure::Replied(_)) && why.is_overload() => {}
                Called::Ended(end) => return Err(self.explain(Kind::Write, end)),
                Called::Read(_) => return Err(ApiError::wrong_result()),
            }
        };
        unless_moved(origin, applied)
    }

    /// Waits for the turn of a write. One that was forwarded has had it at the other node.
    async fn begin(&self, origin: Origin<'_>, request: &Payload) -> Result<Part, ApiError> {
        let bytes = if origin.forwarded { 0 } else { request.len() };
        let part = self.begun.take(bytes).await;
        part.ok_or_else(|| super::error(Refusal::Overloaded))
    }

    /// Without the store, this node can check neither the quota nor the rights for the keys of a lease.
    fn has_checked(&self, origin: Origin) -> bool {
        let is_root = || self.node.authorize(origin.caller, |rights| rights.root());
        self.has_store() || (self.node.quota_bytes.is_none() && is_root().is_ok())
    }

    /// An attempt at another node, which checks the write itself.
    async fn write_at(
        &self,
        leader: u64,
        origin: Origin<'_>,
        request: Payload,
        paged: bool,
    ) -> Attempt<AppliedWrite> {
        let (operation, request) = (Operation::Write { paged }, Bytes::from_owner(request));
        let reply = self.perform_at(leader, origin, Kind::Write, &operation, request);
        self.applied_at(leader, reply.await?)
    }
}

fn unless_moved(origin: Origin, applied: AppliedWrite) -> Result<AppliedWrite, ApiError> {
    match applied.answer {
        Answer::Refused(why @ (StoreError::Sealed | StoreError::Moved)) => {
            Err(origin.lacks_keys(why))
        }
        // The session remembers that this write was rejected (`Command::void`).
        Answer::Refused(StoreError::NoSuchHandOver) if origin.has_session => {
            Err(crate::txn::refused(StoreError::Moved))
        }
        _ => Ok(applied),
    }
}
