//! Reads. Point reads are answered in the event loop, and scans get a copy of the store.

use super::{Execution, Operation};
use crate::group::{FromResult, Group, Origin, Served};
use crate::groups::Groups;
use raftwerk_channels::inbox::Query;
use raftwerk_channels::inbox::answer::{LeaseState, TimeToLive};
use raftwerk_channels::watches::Watcher;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Keys, Range, RangeResult, Store, StoreError, Watch};
use raftwerk_node::watches::WatchRefusal;
use raftwerk_wire::access::Right;
use raftwerk_wire::lease::LeaseList;
use std::marker::PhantomData;
use std::sync::Arc;

/// Reads one key.
pub struct Get {
    pub path: Option<ReadPath>,
    pub range: Range,
}

impl Operation for Get {
    type Reply = Served<Result<RangeResult, StoreError>>;

    fn keys(&self) -> Vec<Keys> {
        vec![self.range.keys.clone()]
    }

    fn execute<'a>(
        &'a self,
        _: &'a Groups,
        group: &'a Arc<Group>,
        origin: Origin<'a>,
    ) -> Execution<'a, Self::Reply> {
        Box::pin(async move {
            let query = Query::Range(self.range.clone());
            let found: Self::Reply = group.read_checked(origin, self.path, query).await?.typed();
            if found.result.as_ref().is_ok_and(|found| found.count == 0) {
                group.check_sibling_read(&self.range.keys).await?;
            }
            Ok(found)
        })
    }
}

/// Takes a copy of the local store that holds all of these keys, if the caller may read them.
pub struct Scan {
    pub path: Option<ReadPath>,
    pub keys: Vec<Keys>,
}

impl Operation for Scan {
    type Reply = Store;

    fn keys(&self) -> Vec<Keys> {
        self.keys.clone()
    }

    fn execute<'a>(
        &'a self,
        _: &'a Groups,
        group: &'a Arc<Group>,
        origin: Origin<'a>,
    ) -> Execution<'a, Self::Reply> {
        Box::pin(async move {
            let store = group.copy(origin, self.path).await?.result;
            group.check_settings(origin)?;
            group.node.authorize(origin.caller, |rights| {
                self.keys
                    .iter()
                    .try_for_each(|keys| rights.keys(Right::Read, keys))
            })?;
            for keys in &self.keys {
                store.check_keys(keys).map_err(crate::txn::refused)?;
            }
            Ok(store)
        })
    }
}

/// A query whose result is a `T`.
pub struct Lookup<T>(Option<ReadPath>, Query, PhantomData<fn() -> T>);

impl Lookup<()> {
    /// A lease with its keys.
    pub fn lease(id: i64) -> Lookup<Option<LeaseState>> {
        Lookup(Some(ReadPath::Leader), Query::Lease(id), PhantomData)
    }

    pub fn time_to_live(id: i64) -> Lookup<TimeToLive> {
        Lookup(Some(ReadPath::Leader), Query::LeaseTime(id), PhantomData)
    }

    /// A page of leases.
    pub fn leases(after: Option<i64>) -> Lookup<LeaseList> {
        Lookup(
            Some(ReadPath::Leader),
            Query::LeasesAfter(after),
            PhantomData,
        )
    }

    /// A page of keys.
    pub fn page(path: Option<ReadPath>, range: Range) -> Lookup<Result<RangeResult, StoreError>> {
        Lookup(path, Query::Range(range), PhantomData)
    }

    /// Opens a watch at the local replica.
    pub fn watch(
        path: Option<ReadPath>,
        watch: Watch,
        from_now: bool,
    ) -> Lookup<Result<Watcher, WatchRefusal>> {
        Lookup(path, Query::Watch { watch, from_now }, PhantomData)
    }
}

impl<T: FromResult> Lookup<T> {
    /// Runs it once, as one part of a request that spans groups.
    pub async fn at(
        &self,
        group: &Group,
        origin: Origin<'_>,
    ) -> Result<Served<T>, raftwerk_net::problem::ApiError> {
        Ok(group
            .read_checked(origin, self.0, self.1.clone())
            .await?
            .typed())
    }
}

impl<T: FromResult> Operation for Lookup<T> {
    type Reply = Served<T>;

    fn execute<'a>(
        &'a self,
        _: &'a Groups,
        group: &'a Arc<Group>,
        origin: Origin<'a>,
    ) -> Execution<'a, Self::Reply> {
        Box::pin(self.at(group, origin))
    }
}
