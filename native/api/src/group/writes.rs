//! Writes and admin requests: at this node's replica if it leads, else at the leader, by the rule of `retry`.

use super::Group;
use super::forward::ServedBy;
use super::local::ordered;
use super::retry::Rule;
use crate::limits::REQUEST;
use crate::{ApiCall, older_versions};
use raftwerk_core::Payload;
use raftwerk_kv::{Answer, Command, Request};
use raftwerk_net::problem::ApiError;
use raftwerk_node::{AdminEnd, AdminRequest, AppliedWrite};
use tokio::time::Instant;

/// Whether the answer of the store to a write can travel between nodes as it is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum AnswerSize {
    Short,
    /// Only the leader can cut it to the limits of the API, so it gets the client's HTTP request.
    MayBeLong,
}

impl Group {
    /// Puts a command into the log and waits for its answer.
    ///
    /// # Errors
    /// What happened instead, and whether the write may still happen.
    pub async fn write(
        &self,
        call: &ApiCall,
        command: Payload,
        size: AnswerSize,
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
                    .node
                    .authorize(&call.caller, |rights| rights.root())
                    .is_err();
            if unchecked
                || size == AnswerSize::MayBeLong
                || !older_versions::takes_typed_writes(self.node.peers.level(leader))
            {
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

    /// Executes a valid command, and waits until this node has applied it, too.
    ///
    /// # Errors
    /// What happened instead, and whether the write may still happen.
    pub async fn execute(&self, command: Command) -> Result<Answer, ApiError> {
        let applied = self
            .submit(Request::from(command).encode().into(), false)
            .await?;
        self.catch_up().await;
        Ok(applied.answer)
    }

    /// Puts an encoded request into the log, at most once.
    pub async fn submit(
        &self,
        request: Payload,
        anonymous: bool,
    ) -> Result<AppliedWrite, ApiError> {
        let until = Instant::now() + REQUEST;
        let here = || self.propose(request.clone(), until);
        let there =
            |leader, term, until| self.propose_at(leader, term, until, request.clone(), anonymous);
        self.by_rule(Rule::ONCE, here, there).await
    }

    /// Asks the leader to change the cluster itself.
    ///
    /// # Errors
    /// What happened instead, and whether it may still happen.
    pub async fn admin(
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
}
