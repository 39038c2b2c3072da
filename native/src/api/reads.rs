//! Reads: which node serves them, and when they are tried again.
//!
//! Reads of the leader's store (`read=leader` and `read=lease`) follow the rule in
//! [`forward`](super::forward), like every request for the leader. This node serves all others from
//! its own store, and never forwards them. Its core gives up such a read if the leader that it
//! asked is lost meanwhile, or if no majority answers in time. The read may still succeed, so it is
//! tried again until [`FORWARD`] after it arrived:
//!
//! - at once, since a quorum read needs no leader, and a leader of the *same* term may be known
//!   again: a node that missed a few heartbeats loses its leader without any election;
//! - when a leader is known again, if there was none. If none was known when the read arrived, this
//!   waits only for [`LEADERLESS`].

use super::forward::{Attempt, ServedBy, error, refused};
use super::{ApiCall, Server};
use crate::inbox::answer::{QueryResult, ReadOutcome, ReadResult};
use crate::inbox::{Query, Request};
use crate::leadership::{self, Leaderships};
use crate::limits::{FORWARD, LEADERLESS, REQUEST};
use crate::problem::{ApiError, ErrorKind};
use raftwerk_core::{ReadPath, Refusal};
use raftwerk_kv::Store;
use std::sync::atomic::Ordering::Relaxed;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

impl Server {
    /// Reads; `path` says how the result is proven fresh.
    ///
    /// # Errors
    /// What happened instead.
    pub(super) async fn read(
        &self,
        call: &ApiCall,
        path: Option<ReadPath>,
        what: Query,
    ) -> Result<ServedBy<ReadResult>, ApiError> {
        self.takes_part(call.forwarded())?;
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

    /// An attempt of a read that only the leader serves.
    pub(super) async fn read_as_leader(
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
            Ok(Err(error)) if self.range.is_some() && self.inbox.is_closed() => {
                Attempt::NotExecuted(error)
            }
            Ok(Err(error)) => Attempt::Answered(Err(error)),
            Err(_) => Attempt::Unknown(ApiError::read_timeout()),
        }
    }

    /// Reads the store of this node. If `fresh`, it has every write that ended before this call, and
    /// otherwise those that this node has acknowledged.
    pub(super) async fn read_here(&self, fresh: bool, what: Query) -> Result<ReadResult, ApiError> {
        self.takes_part(false)?;
        if !fresh {
            self.catch_up().await;
        }
        let look = || self.look(fresh.then_some(ReadPath::Follower), what.clone());
        again(self.leader.clone(), look).await
    }

    /// A copy of the store, as [`Server::read_here`] reads it.
    pub(super) async fn store(&self, fresh: bool) -> Result<Store, ApiError> {
        match self.read_here(fresh, Query::All).await?.result {
            QueryResult::All(store) => Ok(*store),
            _ => Err(ApiError::wrong_result()),
        }
    }

    /// Waits a while for this node to apply the writes that it has acknowledged on the leader's word.
    pub(super) async fn catch_up(&self) {
        if self.inbox.progress().applied() < self.acknowledged.load(Relaxed) {
            let look = self.look(Some(ReadPath::Follower), Query::All);
            let _ = timeout_at(Instant::now() + LEADERLESS, look).await;
        }
    }

    /// One attempt of a read at this node's core.
    async fn look(&self, path: Option<ReadPath>, what: Query) -> Result<ReadOutcome, ApiError> {
        let (reply, answer) = oneshot::channel();
        self.enqueue(Request::Read { path, what, reply })?;
        answer.await.map_err(|_| ApiError::stopping())
    }
}

/// The parameter `read` of a request that is never forwarded; `what` names the request.
pub(super) fn own_path(
    query: &super::query::Query,
    what: &str,
) -> Result<Option<ReadPath>, ApiError> {
    Ok(match query.text("read")? {
        None | Some("follower") => Some(ReadPath::Follower),
        Some("quorum") => Some(ReadPath::Quorum),
        Some("stale") => None,
        Some(other) => {
            let why = format!(
                "read must be follower, quorum or stale for {what}, not {other:?}: the node that \
                 gets the request reads its own store"
            );
            return Err(ApiError::new(ErrorKind::BadParameter, why));
        }
    })
}

/// Repeats a read that only this node can serve; `look` is one attempt at its core.
async fn again<F: Future<Output = Result<ReadOutcome, ApiError>>>(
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
            _ => return Err(error(why)),
        }
        ended = Some(error(why));
    }
}

#[cfg(test)]
mod tests;
