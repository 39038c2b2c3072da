//! Reads: which node serves them, and when they are tried again.
//!
//! Reads of the leader's store (`read=leader` and `read=lease`) follow the rule in
//! [`retry`](super::retry), like every request for the leader. This node serves all others from
//! its own store, and never forwards them. Its core gives up such a read if the leader that it
//! asked is lost meanwhile, or if no majority answers in time. The read may still succeed, so it is
//! tried again until `FORWARD` after it arrived:
//!
//! - at once, since a quorum read needs no leader, and a leader of the *same* term may be known
//!   again: a node that missed a few heartbeats loses its leader without any election;
//! - when a leader is known again, if there was none. If none was known when the read arrived, this
//!   waits only for [`LEADERLESS`].

use super::Group;
use super::forward::ServedBy;
use super::retry::again;
use crate::ApiCall;
use crate::limits::{LEADERLESS, REQUEST};
use raftwerk_channels::inbox::Query;
use raftwerk_channels::inbox::answer::{QueryResult, ReadResult};
use raftwerk_core::ReadPath;
use raftwerk_kv::Store;
use raftwerk_net::problem::ApiError;
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::{Instant, timeout_at};

impl Group {
    /// Reads; `path` says how the result is proven fresh.
    ///
    /// # Errors
    /// What happened instead.
    pub async fn read(
        &self,
        call: &ApiCall,
        path: Option<ReadPath>,
        what: Query,
    ) -> Result<ServedBy<ReadResult>, ApiError> {
        self.node.takes_part(call.forwarded())?;
        if self.has_store() && !matches!(path, Some(ReadPath::Leader | ReadPath::Lease)) {
            let look = || self.look(path, what.clone());
            return again(self.leader.clone(), look)
                .await
                .map(ServedBy::ThisNode);
        }
        let until = Instant::now() + REQUEST;
        self.at_leader(call, || self.read_as_leader(path, what.clone(), until))
            .await
    }

    /// Reads the store of this node. If `fresh`, it has every write that ended before this call, and
    /// otherwise those that this node has acknowledged.
    pub async fn read_here(&self, fresh: bool, what: Query) -> Result<ReadResult, ApiError> {
        self.node.takes_part(false)?;
        if !fresh {
            self.catch_up().await;
        }
        let look = || self.look(fresh.then_some(ReadPath::Follower), what.clone());
        again(self.leader.clone(), look).await
    }

    /// A copy of the store, as [`Group::read_here`] reads it.
    pub async fn store(&self, fresh: bool) -> Result<Store, ApiError> {
        match self.read_here(fresh, Query::All).await?.result {
            QueryResult::All(store) => Ok(*store),
            _ => Err(ApiError::wrong_result()),
        }
    }

    /// Waits a while for this node to apply the writes that it has acknowledged on the leader's word.
    pub async fn catch_up(&self) {
        let applied = self
            .replica
            .as_ref()
            .map(|own| own.inbox.progress().applied());
        if applied.is_some_and(|applied| applied < self.acknowledged.load(Relaxed)) {
            let look = self.look(Some(ReadPath::Follower), Query::All);
            let _ = timeout_at(Instant::now() + LEADERLESS, look).await;
        }
    }
}
