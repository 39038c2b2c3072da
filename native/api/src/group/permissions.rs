//! The permission checks for reads and writes, shared by both APIs and by forwarded requests.

use super::{Group, Origin, Served, stale_settings};
use crate::groups::leases_of;
use raftwerk_channels::inbox::Query;
use raftwerk_channels::inbox::reply::QueryResult;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Command, Keys, Store};
use raftwerk_net::background;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::{Caller, Permissions};
use raftwerk_wire::access::{AccessError, Right};
use std::sync::LazyLock;

/// Stands in for the store when a check involves no lease.
static NO_LEASES: LazyLock<Store> = LazyLock::new(Store::new);

type Check<'a> = &'a (dyn Fn(Permissions, &Store) -> Result<(), AccessError> + Sync);

impl Group {
    /// Checks the permissions for a write.
    pub async fn check_command(&self, caller: &Caller, command: &Command) -> Result<(), ApiError> {
        let has_leases = match command {
            Command::RevokeLeases { .. } => true,
            Command::Transaction(transaction) => !leases_of(transaction).is_empty(),
            _ => false,
        };
        self.check(caller, has_leases, &|permissions, store| {
            permissions.command(command, store)
        })
        .await
    }

    /// Runs a query and then checks it, when permissions and range map are at least as new as the result.
    pub async fn read_checked(
        &self,
        origin: Origin<'_>,
        path: Option<ReadPath>,
        query: Query,
    ) -> Result<Served<QueryResult>, ApiError> {
        // A renewal takes effect as it is read.
        if let Query::KeepAlive(id) = query {
            self.check(origin.caller, true, &|permissions, store| {
                permissions.lease(Right::Write, id, store)
            })
            .await?;
        }
        // A denied list should cost the event loop nothing.
        if let Query::Range(range) = &query
            && !matches!(range.keys, Keys::One(_))
        {
            self.node.authorize(origin.caller, |permissions| {
                permissions.keys(Right::Read, &range.keys)
            })?;
        }
        let found = self.read(origin, path, &query).await?;
        // Another node has made these checks itself.
        if found.node == self.node.id {
            self.check_settings(origin)?;
            let has_lease = matches!(query, Query::Lease(_) | Query::LeaseToChange(_));
            self.check(origin.caller, has_lease, &|permissions, store| {
                allows(&permissions, &query, store)
            })
            .await?;
            self.check_map(origin, || query.keys())?;
        }
        match (query, found.split()) {
            (Query::Range(range), (QueryResult::All(store), served)) => {
                let found = background::run(move || store.read(&range)).await;
                Ok(served.with(QueryResult::Range(found.map_err(|_| ApiError::stopping())?)))
            }
            (_, (result, served)) => Ok(served.with(result)),
        }
    }

    /// After a linearizable read of `main`: checks that the caller was identified by current settings.
    pub fn check_settings(&self, origin: Origin) -> Result<(), ApiError> {
        match origin.unconfirmed {
            Some(revision) if revision != self.node.local_settings.revision() => {
                Err(stale_settings())
            }
            _ => Ok(()),
        }
    }

    /// A lease has no owner, so a check that involves one needs the store to find its keys. Without a
    /// local replica the request is forwarded, and checked again there.
    async fn check(
        &self,
        caller: &Caller,
        has_leases: bool,
        check: Check<'_>,
    ) -> Result<(), ApiError> {
        if has_leases
            && self.has_store()
            && self
                .node
                .authorize(caller, |permissions| permissions.root())
                .is_err()
        {
            let store = Box::pin(self.store(false)).await?;
            return Ok(self
                .node
                .authorize(caller, |permissions| check(permissions, &store))?);
        }
        Ok(self
            .node
            .authorize(caller, |permissions| check(permissions, &NO_LEASES))?)
    }
}

fn allows(permissions: &Permissions, query: &Query, store: &Store) -> Result<(), AccessError> {
    match query {
        Query::Range(range) => permissions.keys(Right::Read, &range.keys),
        Query::Watch { watch, .. } => permissions.keys(Right::Read, &watch.keys),
        Query::LeaseToChange(id) => permissions.change_lease(*id, store),
        Query::Lease(id) => permissions.lease(Right::Read, *id, store),
        Query::Barrier | Query::KeepAlive(_) | Query::LeaseTime(_) => Ok(()),
        Query::LeasesAfter(_) | Query::All | Query::AllWithLog => permissions.root(),
    }
}
