//! The permission checks for reads and writes, shared by both APIs and by forwarded requests.

use super::{GroupHandle, RequestContext, Served};
use crate::forwarding::errors::stale_settings;
use crate::service::{keys_visited, run_read};
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_channels::inbox::reply::QueryResult;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Command, Keys, LeaseStep, Store};
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::{Caller, Permissions};
use raftwerk_node::freshness::leases_of;
use raftwerk_wire::access::{AccessError, PermissionType};
use std::sync::LazyLock;

/// Stands in for the store when a check involves no lease.
static NO_LEASES: LazyLock<Store> = LazyLock::new(Store::new);

impl GroupHandle {
    /// Checks the keys that a write names. [`GroupHandle::write_command`] checks those of its leases.
    pub fn check_command(&self, caller: &Caller, command: &Command) -> Result<(), ApiError> {
        Ok(self.node.authorize(caller, |permissions| match command {
            // This deletes the group's copy of a lease. Like a revocation, it names no keys.
            Command::SharedLeases {
                step: LeaseStep::Release,
                ..
            } => Ok(()),
            _ => permissions.command(command),
        })?)
    }

    /// Runs a query, and then checks the caller's permissions and that this group owns the keys.
    /// The checks come last, so that they use settings that are at least as new as the result.
    pub async fn read_checked(
        &self,
        origin: RequestContext<'_>,
        path: Option<ReadPath>,
        query: ReadQuery,
    ) -> Result<Served<QueryResult>, ApiError> {
        // Also check a multi-key read beforehand, so that a denied one never reaches the event
        // loop.
        if let ReadQuery::Range(range) = &query
            && !matches!(range.keys, Keys::One(_))
        {
            self.node.authorize(origin.caller, |permissions| {
                permissions.keys(PermissionType::Read, &range.keys)
            })?;
        }
        let found = match query {
            ReadQuery::KeepAlive(id) if self.needs_permission_checks(origin.caller) => {
                Box::pin(self.renew_checked(origin, path, id)).await?
            }
            ReadQuery::KeepAlive(id) => Box::pin(self.renew(origin, path, id)).await?,
            // A read with a ticket has a side effect at the leader: it reserves the lease for a
            // change, or cancels other users' reservations. So the leader must check permissions
            // before it runs the read.
            ReadQuery::LeaseToChange(id) if origin.ticket.is_some() => {
                let leases = &[id];
                let origin = RequestContext { leases, ..origin };
                Box::pin(self.with_lease_guard(origin, || self.read(origin, path, &query))).await?
            }
            _ => self.read(origin, path, &query).await?,
        };
        // If the query was forwarded, the node that served it has made these checks.
        if found.node == self.node.id {
            self.check_settings(origin)?;
            self.check_result(origin.caller, &query, &found.result)
                .await?;
            self.check_routing(origin, || query.keys())?;
        }
        match (query, found.split()) {
            // For an interval at a past revision, the event loop returns a copy of the store
            // instead of the keys. Read them here.
            (ReadQuery::Range(range), (QueryResult::All(store), served)) => {
                let found = run_read(keys_visited(&range, &store), move || store.read(&range));
                Ok(served.with(QueryResult::Range(found.await?)))
            }
            (_, (result, served)) => Ok(served.with(result)),
        }
    }

    /// Renews a lease if the caller may. A renewal runs as a read but restarts the TTL, so
    /// permissions are checked beforehand, as for a write.
    async fn renew_checked(
        &self,
        origin: RequestContext<'_>,
        path: Option<ReadPath>,
        lease: i64,
    ) -> Result<Served<QueryResult>, ApiError> {
        // Permissions may have changed since a keep-alive stream was opened. They are stored in
        // `main`, so a renewal in a range has to update them first.
        if self.range.is_some() && !origin.skips_settings_sync {
            self.main().sync_settings(origin).await?;
        }
        let origin = RequestContext {
            skips_settings_sync: true,
            leases: &[lease],
            ..origin
        };
        self.with_lease_guard(origin, || self.renew(origin, path, lease))
            .await
    }

    /// Renews a lease. The leader checks the caller's permission for its keys only if the lease is
    /// listed in [`RequestContext::leases`].
    pub async fn renew(
        &self,
        origin: RequestContext<'_>,
        path: Option<ReadPath>,
        lease: i64,
    ) -> Result<Served<QueryResult>, ApiError> {
        let query = &ReadQuery::KeepAlive(lease);
        let attempt = |auth_epoch: Option<u64>| {
            let origin = RequestContext {
                auth_epoch,
                ..origin
            };
            self.read(origin, path, query)
        };
        self.with_anonymous_check(origin, attempt).await
    }

    /// Fails if the users and roles have changed since the revision that identified the caller.
    /// Call this after a linearizable read of `main`, which brings the local settings up to date.
    pub fn check_settings(&self, origin: RequestContext) -> Result<(), ApiError> {
        match origin.unconfirmed_settings {
            Some(revision) if revision != self.node.local_settings.revision() => {
                Err(stale_settings())
            }
            _ => Ok(()),
        }
    }

    /// Checks that the caller may see the result of a read. The local replica must have just served
    /// the read, so that its store is recent enough to list the keys of a lease.
    async fn check_result(
        &self,
        caller: &Caller,
        query: &ReadQuery,
        result: &QueryResult,
    ) -> Result<(), ApiError> {
        // Permission for a lease means permission for its keys, which only the store knows. Other
        // queries and the root user need no store, so they use an empty one.
        let has_lease = matches!(query, ReadQuery::Lease(_) | ReadQuery::LeaseToChange(_));
        let mut store = None;
        if has_lease && !self.node.is_root(caller) {
            store = Some(Box::pin(self.stale_store()).await?);
        }
        let store = store.as_ref().unwrap_or(&NO_LEASES);
        Ok(self.node.authorize(caller, |permissions| {
            allows(&permissions, query, store)?;
            // `allows` checked the keys that the lease has now. The result may list a key that has
            // been detached since the read, so check the listed keys too.
            match result {
                QueryResult::Lease(Some(lease)) => {
                    permissions.lease_items(PermissionType::Read, &lease.items)
                }
                _ => Ok(()),
            }
        })?)
    }
}

/// The leases whose keys the caller of a command must be allowed to write.
pub(super) fn guarded_leases(command: &Command) -> Vec<i64> {
    match command {
        Command::SharedLeases { leases, .. } => leases.iter().map(|lease| lease.id).collect(),
        _ => leases_of(command),
    }
}

/// Checks that `permissions` allow `query`. `store` supplies the keys of a lease.
fn allows(permissions: &Permissions, query: &ReadQuery, store: &Store) -> Result<(), AccessError> {
    match query {
        ReadQuery::Range(range) => permissions.keys(PermissionType::Read, &range.keys),
        ReadQuery::Watch { watch, .. } => permissions.keys(PermissionType::Read, &watch.keys),
        ReadQuery::LeaseToChange(id) => permissions.change_lease(*id, store),
        ReadQuery::Lease(id) => permissions.lease(PermissionType::Read, *id, store),
        // These return no keys. A renewal was authorized before it ran.
        ReadQuery::Barrier | ReadQuery::KeepAlive(_) | ReadQuery::LeaseTime(_) => Ok(()),
        ReadQuery::LeasesAfter(_) | ReadQuery::All | ReadQuery::AllWithLog => permissions.root(),
    }
}
