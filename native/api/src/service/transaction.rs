//! Transactions whose cost depends on the data, because their reads have no page limit.

use super::cost::{self, TooExpensive};
use super::{Confirmation, Context, Operation, Scan, Write};
use crate::service::group::{GroupHandle, STALE_READ};
use raftwerk_kv::{Command, CommandResult, Keys, MAX_OPERATIONS, Range, Transaction};
use raftwerk_net::background;
use raftwerk_net::budget::response;
use raftwerk_net::problem::ApiError;
use raftwerk_node::AppliedWrite;

/// Runs a read-only transaction on a copy of the store, without a log entry.
pub struct ReadTransaction {
    /// Covers all keys of the transaction.
    pub scan: Scan,
    pub transaction: Transaction,
}

impl Operation for ReadTransaction {
    type Reply = Result<CommandResult, TooExpensive>;

    fn keys(&self) -> Vec<Keys> {
        self.scan.keys()
    }

    fn confirmation(&self) -> Confirmation {
        self.scan
            .path
            .map_or(Confirmation::Before, |_| Confirmation::ByRead)
    }

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let store = self.scan.execute(cx).await?;
        let reads = cost::reads(&self.transaction);
        match cost::response_memory(&reads, &store, /* is_remote */ false) {
            Ok(bytes) => response::reserve(bytes).await?,
            Err(err) => return Ok(Err(err)),
        }
        let keys = cost::keys_visited_by(&self.transaction, &store);
        let transaction = self.transaction.clone();
        let read = move || {
            Ok(store
                .execute_read_only(transaction)
                .unwrap_or_else(CommandResult::Rejected))
        };
        cost::run_read(keys, read).await
    }
}

/// A write transaction whose work and response size are estimated before it is proposed.
pub struct LargeWrite<'a> {
    write: &'a Write,
    transaction: &'a Transaction,
    reads: Vec<Range>,
    /// The leader is another node. The response then holds copies of the values, instead of sharing
    /// them with the local store.
    is_remote: bool,
}

impl<'a> LargeWrite<'a> {
    /// Returns `None` if the write is cheap whatever the store contains, and so needs no estimate.
    pub fn of(write: &'a Write, group: &GroupHandle) -> Option<LargeWrite<'a>> {
        let Command::Transaction(transaction) = &write.request.command else {
            return None;
        };
        let reads = cost::reads(transaction);
        let is_remote = !group.is_leader();
        // The cost depends on the data if there are many reads, if a read covers an interval or its
        // values must be copied from the leader, or if a comparison covers an interval.
        let may_be_large = reads.len() > MAX_OPERATIONS
            || reads
                .iter()
                .any(|range| is_remote || !matches!(range.keys, Keys::One(_)))
            || cost::compares_intervals(transaction);
        may_be_large.then_some(LargeWrite {
            write,
            transaction,
            reads,
            is_remote,
        })
    }

    /// Estimates the memory for the response, from a possibly stale copy of the store. The inner
    /// error rejects a transaction that would do too much work or return too much data.
    async fn measure(&self, cx: &Context<'_>) -> Result<Result<usize, TooExpensive>, ApiError> {
        let store = cx.group.copy(cx.origin, STALE_READ).await?.result;
        let estimate = cost::check_work(self.transaction, &store)
            .and_then(|()| cost::response_memory(&self.reads, &store, self.is_remote));
        let limit = cost::max_response_bytes(self.is_remote);
        match estimate {
            // There are enough keys to exceed the response limit, so measure their actual sizes.
            Ok(bytes) if cost::may_exceed(self.transaction, &store, limit) => {
                response::reserve(bytes).await?;
                let transaction = self.transaction.clone();
                let check =
                    move || cost::check_response(&transaction, &store, limit).map(|()| bytes);
                background::run(check).await
            }
            estimate => Ok(estimate),
        }
    }
}

impl Operation for LargeWrite<'_> {
    type Reply = Result<AppliedWrite, TooExpensive>;

    fn keys(&self) -> Vec<Keys> {
        self.write.keys()
    }

    fn confirmation(&self) -> Confirmation {
        self.write.confirmation()
    }

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        // Authorize first: measuring can be expensive, and its errors reveal how many keys exist.
        self.write.authorize(cx)?;
        match self.measure(cx).await? {
            Ok(response_bytes) => self.write.propose(cx, response_bytes).await.map(Ok),
            Err(too_expensive) => Ok(Err(too_expensive)),
        }
    }

    fn written_bytes(&self, reply: &Self::Reply) -> usize {
        reply
            .as_ref()
            .map_or(0, |applied| self.write.written_bytes(applied))
    }
}
