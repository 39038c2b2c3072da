//! Reads, and which node serves them.
//!
//! The leader serves `read=leader` and `read=lease`. This node serves all other
//! reads from its own store, and forwards them only if it has no replica of the group.

use super::retry::{Attempt, Called, Kind, TimeLimits};
use super::{Group, Origin, Served};
use crate::forwarding::{Operation, Reply};
use crate::limits::LEADERLESS;
use bytes::Bytes;
use raftwerk_channels::inbox::Query;
use raftwerk_channels::inbox::answer::{LeaseState, QueryResult};
use raftwerk_core::ReadPath;
use raftwerk_kv::{Answer, Keys, Lease, OperationAnswer, Range, RangeResult, Store, StoreError};
use raftwerk_net::background;
use raftwerk_net::problem::ApiError;
use raftwerk_node::Request;
use raftwerk_wire::problem::ErrorKind;
use serde::de::DeserializeOwned;
use std::future::pending;
use std::sync::atomic::Ordering::Relaxed;

impl Group {
    /// Reads; `path` says how the result is proven fresh. Another node returns keys as
    /// [`QueryResult::Range`], and no more of them than fill a page. A watch and a copy of the store
    /// cannot come from there.
    ///
    /// # Errors
    /// What happened instead.
    pub async fn read(
        &self,
        origin: Origin<'_>,
        path: Option<ReadPath>,
        what: Query,
    ) -> Result<Served<QueryResult>, ApiError> {
        match self.read_by(origin, path, &what).await {
            // Splits and moves begin replicas on nodes that keep running, which no client should notice.
            Err(error)
                if error.kind() == ErrorKind::Starting
                    && path.is_none()
                    && self.range.is_some() =>
            {
                let fresh = Box::pin(self.read_by(origin, Some(ReadPath::Follower), &what));
                fresh.await.map_err(|_| error)
            }
            found => found,
        }
    }

    /// Makes the attempts of a read.
    async fn read_by(
        &self,
        origin: Origin<'_>,
        path: Option<ReadPath>,
        what: &Query,
    ) -> Result<Served<QueryResult>, ApiError> {
        // Even one page of an interval at a past revision may take a walk over much of the history.
        let past = match what {
            Query::Range(range) if range.revision > 0 && !matches!(range.keys, Keys::One(_)) => {
                Some(range)
            }
            _ => None,
        };
        let asked = past.map_or_else(|| what.clone(), |_| Query::All);
        let (kind, keys, subject) = (Kind::of_read(path), asked.keys(), asked.subject());
        let request = (Some(Request::Read { path, subject }), Some(asked));
        let there = |node| Box::pin(self.read_at(node, origin, path, what.clone()));
        let found = match self
            .call(origin, kind, request, |_| pending(), there)
            .await?
        {
            Called::Read(found) => self.served(origin, keys.as_ref(), found),
            Called::Answered(found) => return Ok(found),
            Called::Ended(end) => return Err(self.explain(kind, end)),
            Called::Written(_) => Err(ApiError::wrong_result()),
        };
        match (past, found.map_err(|error| self.with_advice(error))?) {
            (Some(range), found) => Box::pin(self.read_past(origin, found, range.clone())).await,
            (None, found) => Ok(found),
        }
    }

    /// Reads the store of this node. If `fresh`, it has every write that ended before this call, and
    /// otherwise those that this node has acknowledged.
    pub async fn read_here(
        &self,
        origin: Origin<'_>,
        fresh: bool,
        what: Query,
    ) -> Result<Served<QueryResult>, ApiError> {
        if !fresh {
            self.catch_up().await;
        }
        self.read(origin, fresh.then_some(ReadPath::Follower), what)
            .await
    }

    /// A copy of the store, as [`Group::read_here`] reads it.
    pub async fn store(&self, fresh: bool) -> Result<Store, ApiError> {
        let found = self.read_here(Origin::NODE, fresh, Query::All).await?;
        store_of(found.result)
    }

    /// Waits a while for this node to apply the writes that it has acknowledged on the leader's word.
    pub async fn catch_up(&self) {
        let applied = self
            .replica
            .as_ref()
            .map(|own| own.inbox.progress().applied());
        if applied.is_some_and(|applied| applied < self.acknowledged.load(Relaxed)) {
            let (path, limits) = (
                Some(ReadPath::Follower),
                TimeLimits::new(LEADERLESS, LEADERLESS),
            );
            let _ = self.read_once(Origin::NODE, path, Query::All, limits).await;
        }
    }

    /// Lets a node that has a replica execute a read whose result is JSON.
    pub async fn ask_elsewhere<T: DeserializeOwned>(
        &self,
        origin: Origin<'_>,
        operation: &Operation,
    ) -> Result<Served<T>, ApiError> {
        let there = |node| self.ask_at(node, origin, Kind::Read, operation);
        self.retry(origin, Kind::Read, |_| pending(), there).await
    }

    /// Runs a function on an up-to-date copy of the store, off the event loop. A node without a replica
    /// forwards `operation`, which must compute the same result.
    pub async fn compute<T: DeserializeOwned + Send + 'static>(
        &self,
        origin: Origin<'_>,
        operation: &Operation,
        function: impl FnOnce(&Store) -> T + Send + 'static,
    ) -> Result<Served<T>, ApiError> {
        if !self.has_store() {
            return self.ask_elsewhere(origin, operation).await;
        }
        let found = self.read(origin, Some(ReadPath::Follower), Query::All);
        let found = found.await?.try_map(store_of)?;
        let done = background::run(move || found.map(|store| function(&store)));
        done.await.map_err(|_| ApiError::stopping())
    }

    /// Reads an interval in a copy of the store, beside the event loop.
    async fn read_past(
        &self,
        origin: Origin<'_>,
        found: Served<QueryResult>,
        range: Range,
    ) -> Result<Served<QueryResult>, ApiError> {
        let (store, served) = found.try_map(store_of)?.split();
        self.check_store(origin, &store, &range.keys)?;
        let found = background::run(move || store.read(&range)).await;
        let found = found.map_err(|_| ApiError::stopping())?;
        Ok(served.with(QueryResult::Range(found)))
    }

    /// An attempt of a read at another node.
    async fn read_at(
        &self,
        node: u64,
        origin: Origin<'_>,
        path: Option<ReadPath>,
        what: Query,
    ) -> Attempt<Served<QueryResult>> {
        let kind = Kind::of_read(path);
        let range = match what {
            Query::Get(key) => Range::of(Keys::One(key)),
            Query::List {
                prefix,
                after,
                limit,
            } => Range {
                limit: limit as u64,
                ..Range::of(Keys::prefix(&prefix).after(after.as_deref()))
            },
            Query::Range(range) => range,
            Query::KeepAlive(id) | Query::LeaseToChange(id) => {
                let operation = match what {
                    Query::KeepAlive(_) => Operation::KeepAlive(id),
                    _ if path.is_none() => Operation::StaleLease(id),
                    _ => Operation::LeaseToChange(id),
                };
                let kept = self.ask_at(node, origin, kind, &operation).await?;
                return Ok(kept.map(QueryResult::Kept));
            }
            Query::Lease(id) => {
                let operation = Operation::Lease(id);
                let reply = self.perform_at(node, origin, kind, &operation, Bytes::new());
                let reply = reply.await?;
                return Ok(reply.served(node, QueryResult::Lease(lease_in(&reply, id)?)));
            }
            Query::LeasesAfter(after) => {
                let operation = Operation::LeasesAfter(after);
                let list = self.ask_at(node, origin, kind, &operation).await?;
                return Ok(list.map(QueryResult::Leases));
            }
            // The replica that was to serve it has left this node.
            _ => return Err(ApiError::stopping().into()),
        };
        let ask = async |long| {
            let range = range.clone();
            let operation = Operation::Range { path, range, long };
            self.perform_at(node, origin, kind, &operation, Bytes::new())
                .await
        };
        // Only the other node knows which connection the answer needs.
        let reply = match ask(false).await {
            Err(failure) if failure.error.kind() == ErrorKind::AnswerTooLarge => ask(true).await?,
            reply => reply?,
        };
        Ok(reply.served(node, QueryResult::Range(keys_in(&reply)?)))
    }
}

impl Kind {
    pub(super) fn of_read(path: Option<ReadPath>) -> Kind {
        match path {
            Some(ReadPath::Leader | ReadPath::Lease) => Kind::LeaderRead,
            _ => Kind::Read,
        }
    }
}

/// The result of [`Query::All`].
pub fn store_of(result: QueryResult) -> Result<Store, ApiError> {
    match result {
        QueryResult::All(store) => Ok(*store),
        _ => Err(ApiError::wrong_result()),
    }
}

/// The lease in the reply to [`Operation::Lease`], if it exists.
fn lease_in(reply: &Reply, id: i64) -> Result<Option<LeaseState>, ApiError> {
    let Some(seconds_left) = reply.seconds else {
        return Ok(None);
    };
    let seconds = reply.granted_seconds;
    Ok(Some(LeaseState {
        lease: Lease::new(id, seconds),
        seconds_left,
        items: keys_in(reply)?.map_err(|_| ApiError::wrong_result())?.items,
    }))
}

/// The keys that another node has read.
fn keys_in(reply: &Reply) -> Result<Result<RangeResult, StoreError>, ApiError> {
    match Answer::decode(&reply.answer).map_err(|_| ApiError::wrong_result())? {
        Answer::Refused(error) => Ok(Err(error)),
        Answer::Transaction { mut answers, .. } => match answers.pop() {
            Some(OperationAnswer::Range { found, .. }) => Ok(Ok(found)),
            _ => Err(ApiError::wrong_result()),
        },
        _ => Err(ApiError::wrong_result()),
    }
}
