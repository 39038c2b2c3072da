//! Checks of rights that need the store: a lease stands for its keys.

use super::{Group, Origin, Served};
use raftwerk_channels::inbox::Query;
use raftwerk_channels::inbox::answer::QueryResult;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Command, Keys, Store};
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::{Caller, Rights};
use raftwerk_wire::access::{AccessError, Right};

impl Group {
    /// Checks rights that depend on the keys of leases.
    pub async fn check_with_store<E: From<ApiError> + From<AccessError>>(
        &self,
        caller: &Caller,
        check: impl FnOnce(Rights, &Store) -> Result<(), AccessError>,
    ) -> Result<(), E> {
        if self.node.authorize(caller, |rights| rights.root()).is_ok() {
            return Ok(());
        }
        // Without a replica the request is forwarded, and checked again there.
        let store = if self.has_store() {
            Box::pin(self.store(false)).await?
        } else {
            Store::new()
        };
        Ok(self
            .node
            .authorize(caller, |rights| check(rights, &store))?)
    }

    /// Checks a write.
    pub async fn check_command<E: From<ApiError> + From<AccessError>>(
        &self,
        caller: &Caller,
        command: &Command,
    ) -> Result<(), E> {
        self.check_with_store(caller, |rights, store| rights.command(command, store))
            .await
    }

    /// Reads, if the caller may.
    pub async fn read_checked(
        &self,
        origin: Origin<'_>,
        path: Option<ReadPath>,
        what: Query,
    ) -> Result<Served<QueryResult>, ApiError> {
        let check = || {
            self.check_with_store::<ApiError>(origin.caller, |rights, store| match &what {
                Query::Get(key) => rights.key(Right::Read, key),
                Query::List { prefix, .. } => rights.keys(Right::Read, &Keys::prefix(prefix)),
                Query::Range(range) => rights.keys(Right::Read, &range.keys),
                Query::Watch { watch, .. } => rights.keys(Right::Read, &watch.keys),
                Query::KeepAlive(id) => rights.lease(Right::Write, *id, store),
                Query::LeaseToChange(id) => rights.change_lease(*id, store),
                Query::Lease(id) => rights.lease(Right::Read, *id, store),
                Query::LeasesAfter(_) | Query::All | Query::AllWithLog => rights.root(),
            })
        };
        check().await?;
        let found = self.read(origin, path, what.clone()).await?;
        if found.node != self.node.id {
            // That node has made the checks that follow.
            return Ok(found);
        }
        check().await?;
        // The map is now at least as new as what was read.
        self.check_map(origin, || what.keys())?;
        Ok(found)
    }
}
