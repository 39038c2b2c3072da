//! Writes: at this node's replica if it leads, else at the leader.

use super::retry::{Attempt, Kind};
use super::{Group, Origin};
use crate::forwarding::Operation;
use bytes::Bytes;
use raftwerk_core::{Payload, Refusal};
use raftwerk_kv::{Answer, Command, Request, StoreError};
use raftwerk_net::budget::Part;
use raftwerk_net::problem::ApiError;
use raftwerk_node::AppliedWrite;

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
        let here = |limits| self.propose(request.clone(), limits);
        let there = |leader| self.write_at(leader, origin, request.clone(), true);
        unless_moved(origin, self.retry(origin, Kind::Write, here, there).await?)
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
        let here = |limits| self.propose(request.clone(), limits);
        let there = |leader| async move {
            if self.has_checked(origin) {
                self.propose_at(leader, origin, request.clone()).await
            } else {
                Box::pin(self.write_at(leader, origin, request.clone(), false)).await
            }
        };
        unless_moved(origin, self.retry(origin, Kind::Write, here, there).await?)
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
        _ => Ok(applied),
    }
}
