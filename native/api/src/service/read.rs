//! Point reads are served in the event loop, and scans get a copy of the store.

use super::errors::rejected;
use super::{Confirmation, Context, KEY_BYTES, Operation, keys_visited, run_read};
use crate::service::group::{FromResult, GroupHandle, RangeCheck, RequestContext, Served};
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_channels::inbox::reply::{LeaseState, TimeToLive};
use raftwerk_core::ReadPath;
use raftwerk_kv::{Keys, Range, RangeResult, Store, StoreError};
use raftwerk_net::budget::response;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::access::PermissionType;
use raftwerk_wire::lease::LeaseList;
use std::marker::PhantomData;

/// Reads one key.
pub struct Get {
    /// How the read is made linearizable, or `None` for a stale read.
    pub path: Option<ReadPath>,
    pub range: Range,
    pub range_check: RangeCheck,
}

impl Operation for Get {
    type Reply = Served<Result<RangeResult, StoreError>>;

    fn keys(&self) -> Vec<Keys> {
        vec![self.range.keys.clone()]
    }

    fn confirmation(&self) -> Confirmation {
        self.path
            .map_or(Confirmation::Never, |_| Confirmation::ByRead)
    }

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let group = cx.group;
        let query = ReadQuery::Range(self.range.clone());
        let found: Self::Reply = group
            .read_checked(cx.origin, self.path, query)
            .await?
            .typed();
        // An empty result would be misleading if a split has given the keys to another range.
        if found.result.as_ref().is_ok_and(|found| found.count == 0) {
            group.check_sibling_read(&self.range.keys).await?;
        }
        group.check_range(self.range_check, &self.range.keys)?;
        Ok(found)
    }
}

/// Takes a copy of the local store that holds all of these keys, if the caller may read them.
pub struct Scan {
    /// How the read is made linearizable, or `None` for a stale read.
    pub path: Option<ReadPath>,
    pub keys: Vec<Keys>,
    pub range_check: RangeCheck,
    /// Whether this is a health probe, which may read its key even if a split has given that key to
    /// another range.
    pub is_probe: bool,
}

impl Operation for Scan {
    type Reply = Store;

    fn keys(&self) -> Vec<Keys> {
        self.keys.clone()
    }

    fn confirmation(&self) -> Confirmation {
        self.path
            .map_or(Confirmation::Never, |_| Confirmation::ByRead)
    }

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let group = cx.group;
        let store = group.copy(cx.origin, self.path).await?.result;
        group.check_settings(cx.origin)?;
        group.node.authorize(cx.origin.caller, |permissions| {
            self.keys
                .iter()
                .try_for_each(|keys| permissions.keys(PermissionType::Read, keys))
        })?;
        // The store knows which keys are migrating, or have migrated to another group.
        for keys in &self.keys {
            store.check_keys(keys).map_err(rejected)?;
        }
        // The range map knows which keys belong to another range, even if they were never here.
        for keys in &self.keys {
            group.check_range(self.range_check, keys)?;
            if !self.is_probe {
                group.check_sibling_read(keys).await?;
            }
        }
        Ok(store)
    }
}

/// Reads `range` from the store that a [`Scan`] returned, after reserving memory for the result.
/// Large reads run on a background thread.
pub async fn read_keys(
    store: Store,
    range: Range,
) -> Result<Result<RangeResult, StoreError>, ApiError> {
    response::reserve(KEY_BYTES * store.keys_read(&range)).await?;
    let found = run_read(keys_visited(&range, &store), move || store.read(&range)).await?;
    // The reservation above was an upper bound. Release the excess now, because the request may
    // live on for long: a call that waits for a lock keeps its reservation.
    response::shrink(
        found
            .as_ref()
            .map_or(0, |found| KEY_BYTES * found.items.len()),
    );
    Ok(found)
}

/// How many of these keys currently exist.
pub fn count_keys(store: &Store, keys: &Keys) -> u64 {
    let range = Range {
        count_only: true,
        ..Range::of(keys.clone())
    };
    store.read(&range).map_or(0, |found| found.count)
}

/// Takes a copy of the local store, for a request that returns no keys. A diverged replica allows
/// this, so that operators can still list members and compare hashes there.
pub struct CopyStore {
    pub linearizable: bool,
    /// The request needs no authentication.
    pub is_public: bool,
}

impl Operation for CopyStore {
    type Reply = Store;

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let path = cx.group.local_path(self.linearizable).await;
        let origin = RequestContext {
            returns_no_data: true,
            ..cx.origin
        };
        let store = cx.group.copy(origin, path).await?.result;
        // The read may have just shown this node that authentication is enabled.
        if !self.is_public {
            cx.group.node.check_authenticated(cx.origin.caller)?;
        }
        Ok(store)
    }
}

/// A read whose result is a `T`.
pub struct Lookup<T> {
    /// How the read is made linearizable, or `None` for a stale read.
    path: Option<ReadPath>,
    query: ReadQuery,
    result_type: PhantomData<fn() -> T>,
}

impl<T> Lookup<T> {
    fn new(path: Option<ReadPath>, query: ReadQuery) -> Lookup<T> {
        Lookup {
            path,
            query,
            result_type: PhantomData,
        }
    }
}

impl Lookup<()> {
    /// A lease with its keys.
    pub fn lease(id: i64) -> Lookup<Option<LeaseState>> {
        Lookup::new(Some(ReadPath::Leader), ReadQuery::Lease(id))
    }

    pub fn time_to_live(id: i64) -> Lookup<TimeToLive> {
        Lookup::new(Some(ReadPath::Leader), ReadQuery::LeaseTime(id))
    }

    /// A page of leases.
    pub fn leases(after: Option<i64>) -> Lookup<LeaseList> {
        Lookup::new(Some(ReadPath::Leader), ReadQuery::LeasesAfter(after))
    }

    /// A page of keys.
    pub fn page(path: Option<ReadPath>, range: Range) -> Lookup<Result<RangeResult, StoreError>> {
        Lookup::new(path, ReadQuery::Range(range))
    }
}

impl<T: FromResult> Lookup<T> {
    /// Runs the query in `group`, with permission checks but without the service's rerouting and
    /// retries.
    pub async fn run_in(
        &self,
        group: &GroupHandle,
        origin: RequestContext<'_>,
    ) -> Result<Served<T>, ApiError> {
        Ok(group
            .read_checked(origin, self.path, self.query.clone())
            .await?
            .typed())
    }
}

impl<T: FromResult> Operation for Lookup<T> {
    type Reply = Served<T>;

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        self.run_in(cx.group, cx.origin).await
    }

    fn response_bytes(reply: &Self::Reply) -> usize {
        reply.result.response_bytes()
    }
}
