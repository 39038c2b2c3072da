//! Reads of one group. They check no permissions, but leave the settings current enough for a check.
//!
//! The leader serves reads with [`ReadPath::Leader`] or [`ReadPath::Lease`]. All other reads use
//! the local replica, and are forwarded only if there is none.

use super::{GroupHandle, RequestContext, Served, results};
use crate::encoding::decoding;
use crate::forwarding::errors::RequestKind;
use crate::limits::{HEALTH_TIMEOUT, LEADERLESS_TIMEOUT};
use crate::service::errors::rejected;
use crate::service::groups::old_map;
use crate::service::messages::ForwardedOperation;
use raftwerk_channels::call::Completion;
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_channels::inbox::reply::{QueryResult, ReadResult, TimeToLive};
use raftwerk_core::ReadPath;
use raftwerk_kv::{Keys, Store, StoreError};
use raftwerk_net::background;
use raftwerk_net::budget::Reservation;
use raftwerk_net::problem::ApiError;
use raftwerk_node::forward::Executor;
use raftwerk_node::{ReadSubject, ReplicaRequest};
use raftwerk_wire::problem::ErrorKind;
use serde::de::DeserializeOwned;
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::timeout;

/// Where an operation on the whole store runs.
pub enum Located<T> {
    /// On this node, on this copy of the store.
    Local(Served<Box<Store>>),
    /// Another node has run it, with this result.
    Remote(Served<T>),
}

/// The read path of a stale read, which needs no leader and may miss recent writes.
pub const STALE_READ: Option<ReadPath> = None;

impl GroupHandle {
    /// Runs a query. `path` says how the read is made linearizable, and `None` allows a stale
    /// result. If another node serves the read, it returns at most one page of keys.
    pub async fn read(
        &self,
        origin: RequestContext<'_>,
        path: Option<ReadPath>,
        query: &ReadQuery,
    ) -> Result<Served<QueryResult>, ApiError> {
        let settings_before = self.settings_before_read();
        let found = self.read_unconfirmed(origin, path, query).await?;
        self.confirm_read(origin, path, found.node, settings_before)
            .await?;
        Ok(found)
    }

    /// Like [`GroupHandle::read`], but does not check afterwards that this node's users and roles
    /// are up to date.
    pub(super) async fn read_unconfirmed(
        &self,
        origin: RequestContext<'_>,
        path: Option<ReadPath>,
        query: &ReadQuery,
    ) -> Result<Served<QueryResult>, ApiError> {
        let result = {
            let subject = query.subject();
            let mut call = self.prepare(origin, ReplicaRequest::Read { path, subject });
            // After a split or a move, the local replica of a range may still be starting. A stale
            // read then falls back to ReadIndex instead of failing.
            let is_stale_read = path.is_none();
            call.falls_back = is_stale_read && self.range.is_some();
            // Only a read that may be forwarded to another node needs a message for that.
            let envelope = match call.policy.executor {
                Executor::Local | Executor::LocalLeader | Executor::Direct => None,
                Executor::Leader | Executor::Any => Some(self.query_envelope(origin, path, query)?),
            };
            self.call(
                origin,
                call,
                query.clone(),
                envelope,
                Reservation::default(),
            )
        };
        match result.await? {
            Completion::Read(found) => self.local_result(origin, query.keys().as_ref(), found),
            Completion::Forwarded(node, reply) => results::decode(query, node, &reply),
            _ => unreachable!("a reply matches its request"),
        }
    }

    /// Chooses how to read the local replica: as a follower read if `linearizable` is set, and otherwise
    /// as a stale read (`None`). Before a stale read, this waits briefly until the replica has
    /// applied the writes that this node has acknowledged.
    pub async fn local_path(&self, linearizable: bool) -> Option<ReadPath> {
        if !linearizable {
            self.catch_up().await;
        }
        linearizable.then_some(ReadPath::Follower)
    }

    /// A copy of the local store. See [`GroupHandle::local_path`] for `linearizable`.
    pub async fn store(&self, linearizable: bool) -> Result<Store, ApiError> {
        Ok(self
            .copy(RequestContext::NODE, self.local_path(linearizable).await)
            .await?
            .result)
    }

    /// A copy of the local store that includes every write that completed before this call.
    pub fn linearizable_store(&self) -> impl Future<Output = Result<Store, ApiError>> {
        self.store(/* linearizable */ true)
    }

    /// A copy of the local store that may lack writes made through other nodes.
    pub fn stale_store(&self) -> impl Future<Output = Result<Store, ApiError>> {
        self.store(/* linearizable */ false)
    }

    /// A copy of the local store. It shares the store's data, so it is cheap. `path` is how the
    /// read is made linearizable, or [`STALE_READ`].
    pub async fn copy(
        &self,
        origin: RequestContext<'_>,
        path: Option<ReadPath>,
    ) -> Result<Served<Store>, ApiError> {
        let found = Box::pin(self.read(origin, path, &ReadQuery::All)).await?;
        Ok(found.typed::<Box<Store>>().map(|store| *store))
    }

    /// A possibly stale copy of the local store, which needs no leader.
    pub async fn try_stale_store(&self) -> Option<Store> {
        Some(
            timeout(HEALTH_TIMEOUT, self.copy(RequestContext::NODE, STALE_READ))
                .await
                .ok()?
                .ok()?
                .result,
        )
    }

    /// Waits until the local replica has applied every write that completed before this call.
    pub async fn barrier(&self, origin: RequestContext<'_>) -> Result<(), ApiError> {
        Box::pin(self.read(origin, Some(ReadPath::Follower), &ReadQuery::Barrier))
            .await
            .map(drop)
    }

    /// Checks that this node can serve a read of the group, locally or through another node.
    pub async fn probe(&self, linearizable: bool) -> Result<(), ApiError> {
        let origin = RequestContext::NODE;
        if self.has_local_replica() {
            let path = self.local_path(linearizable).await;
            return Box::pin(self.read(origin, path, &ReadQuery::Barrier))
                .await
                .map(drop);
        }
        self.replica_host(/* forwarded */ false)?;
        if linearizable {
            // No lease has the ID 0, but the leader needs its quorum to report that.
            self.lease_time(origin, 0).await?;
        }
        Ok(())
    }

    /// Waits briefly for the local replica to apply the writes that this node has forwarded and
    /// acknowledged, so that a client's next stale read includes its own writes. Gives up silently.
    pub async fn catch_up(&self) {
        let applied = self
            .replica
            .as_ref()
            .map(|replica| replica.inbox.progress().applied());
        if applied.is_some_and(|applied| applied < self.last_acknowledged_index.load(Relaxed)) {
            let _ = Box::pin(timeout(
                LEADERLESS_TIMEOUT,
                self.barrier(RequestContext::NODE),
            ))
            .await;
        }
    }

    /// Asks the leader for the remaining TTL of a lease.
    pub async fn lease_time(
        &self,
        origin: RequestContext<'_>,
        lease: i64,
    ) -> Result<TimeToLive, ApiError> {
        Ok(
            Box::pin(self.read(origin, Some(ReadPath::Leader), &ReadQuery::LeaseTime(lease)))
                .await?
                .typed()
                .result,
        )
    }

    /// Starts an operation on the whole store. If the local replica serves the read, this returns a
    /// copy of its store, for the caller to work on. Otherwise it forwards `operation`, and returns
    /// the other node's result.
    pub async fn locate<T: DeserializeOwned + Send + 'static>(
        &self,
        origin: RequestContext<'_>,
        path: Option<ReadPath>,
        operation: &ForwardedOperation,
    ) -> Result<Located<T>, ApiError> {
        let call = self.prepare(
            origin,
            ReplicaRequest::Read {
                path,
                subject: ReadSubject::Store,
            },
        );
        let settings_before = self.settings_before_read();
        let envelope = Some(self.envelope(origin, operation.clone()));
        let result = self.call(
            origin,
            call,
            ReadQuery::All,
            envelope,
            Reservation::default(),
        );
        let (serving_node, found) = match result.await? {
            Completion::Read(found) => {
                let found = self.local_result(origin, /* keys */ None, found)?.typed();
                (self.node.id, Located::Local(found))
            }
            Completion::Forwarded(node, reply) => {
                let length = reply.result.len();
                let decode = move || Served::from_json(RequestKind::Read, node, &reply);
                let found = decoding::decode(length, decode).await??;
                (node, Located::Remote(found))
            }
            _ => unreachable!("a reply matches its request"),
        };
        // In a range, make sure that this node's users and roles are as new as the result.
        self.confirm_read(origin, path, serving_node, settings_before)
            .await?;
        Ok(found)
    }

    /// Runs `operation` on another node, for a group without a local replica. `path` is the
    /// consistency of that node's read.
    pub async fn run_remotely<T: DeserializeOwned + Send + 'static>(
        &self,
        origin: RequestContext<'_>,
        path: Option<ReadPath>,
        operation: &ForwardedOperation,
    ) -> Result<Served<T>, ApiError> {
        match self.locate(origin, path, operation).await? {
            Located::Remote(found) => Ok(found),
            Located::Local(_) => unreachable!("there is no local replica"),
        }
    }

    /// Runs a function on an up-to-date copy of the store, off the event loop. A node without a replica
    /// forwards `operation`, which must compute the same result.
    pub async fn compute<T: DeserializeOwned + Send + 'static>(
        &self,
        origin: RequestContext<'_>,
        operation: &ForwardedOperation,
        function: impl FnOnce(&Store) -> T + Send + 'static,
    ) -> Result<Served<T>, ApiError> {
        match self
            .locate(origin, Some(ReadPath::Follower), operation)
            .await?
        {
            Located::Remote(found) => Ok(found),
            Located::Local(found) => {
                background::run(move || found.map(|store| function(&store))).await
            }
        }
    }

    /// Converts the result of a local read. Fails if a divergence, a key migration, a restore or a
    /// snapshot that is being installed makes the result unreliable.
    fn local_result(
        &self,
        origin: RequestContext<'_>,
        keys: Option<&Keys>,
        found: ReadResult,
    ) -> Result<Served<QueryResult>, ApiError> {
        if !origin.returns_no_data && !matches!(found.result, QueryResult::Nothing) {
            self.check_not_diverged()?;
        }
        keys.map_or(Ok(()), |keys| {
            origin.check_read_is_complete(found.missing, keys)
        })?;
        match found.result {
            // A copy of the store with its log is unavailable while a snapshot replaces them.
            QueryResult::AllWithLog(None) => {
                let message = "this node is installing a snapshot; try again shortly";
                Err(ApiError::new(ErrorKind::Starting, message))
            }
            // A range that was recreated after losing its quorum is empty, at revision 1, until its
            // keys are restored.
            _ if found.revision == 1 && self.was_recovered() => Err(self.awaiting_keys()),
            // The requested lease is not in the store, but a migration (`Sealed`) or restore that
            // is in progress may still bring it. `old_map` makes the service retry the read.
            QueryResult::Undecided(StoreError::Sealed) => Err(old_map()),
            QueryResult::Undecided(err) => Err(rejected(err)),
            result => Ok(Served {
                result,
                node: self.node.id,
                term: found.term,
                revision: found.revision,
                age_ms: found.age_ms,
            }),
        }
    }
}
