//! The key browser's view of the store.
//!
//! The event loop only provides a cheap clone of the store. Scans run on other threads, at most
//! [`MAX_SCANS`](crate::limits::MAX_SCANS) at a time, and each request's work is bounded (see `scan`). A user sees only
//! the keys that it may read, and nothing reveals the others.

mod bodies;
pub mod pattern;
pub mod scan;

pub use bodies::{BrowsePage, VersionPage};

use super::group::{GroupHandle, RequestContext, Served};
use super::groups::GroupRouter;
use super::messages::ForwardedOperation;
use super::{Context, Operation};
use crate::forwarding::errors::RequestKind;
use crate::limits::LIST_BYTES;
use bodies::PrefixSize;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use raftwerk_core::ReadPath;
use raftwerk_kv::{Keys, Payload, Store};
use raftwerk_net::background;
use raftwerk_net::budget::response;
use raftwerk_net::limits::QUEUE_WAIT;
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_node::access::Permissions;
use raftwerk_wire::access::PermissionType;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use scan::Listing;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The maximum number of ranges queried concurrently for one request.
const MAX_CONCURRENT_RANGES: usize = 8;

/// How long another replica may take to measure a prefix.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(3);

/// Browses every Raft group that has keys with the prefix, and merges their pages. `path` is the
/// read consistency, or `None` for a stale read.
pub struct Search {
    pub path: Option<ReadPath>,
    pub listing: Listing,
}

impl Search {
    async fn page(
        &self,
        groups: &GroupRouter,
        group: &GroupHandle,
        origin: RequestContext<'_>,
    ) -> Result<Served<BrowsePage>, ApiError> {
        let request = Browse {
            path: self.path,
            keys: group.visible_keys(origin, Keys::prefix(&self.listing.prefix)),
            listing: self.listing.clone(),
        };
        let mut served = page(group, origin, request.clone()).await?;
        if let Some(size) = &mut served.result.size
            && served.result.keys > 0
        {
            let others = sizes_at_other_replicas(groups, group, origin, request, served.node);
            *size = Box::pin(others)
                .await?
                .into_iter()
                .fold(*size, PrefixSize::within_limits_of);
        }
        Ok(served)
    }
}

/// Repeats a measurement at each replica but the one on `measured_at`. The leader's limits decide how
/// much history is kept, and any replica may lead next, unless it cannot serve a read now.
async fn sizes_at_other_replicas(
    groups: &GroupRouter,
    group: &GroupHandle,
    origin: RequestContext<'_>,
    request: Browse,
    measured_at: NodeId,
) -> Result<Vec<PrefixSize>, ApiError> {
    let node = &group.node;
    let leader = group.leader.borrow().leader;
    let mut hosts = match node.settings().ranges.group(group.number()) {
        Some(range) => Vec::from_iter(range.replicas.iter().map(|replica| replica.node)),
        None => Vec::from_iter(
            groups
                .main
                .status()
                .await?
                .members
                .iter()
                .map(|member| member.id),
        ),
    };
    hosts.retain(|host| {
        *host != measured_at && (Some(*host) == leader || node.is_connected_to(*host))
    });
    let envelope = group.envelope(origin, ForwardedOperation::Browse(request));
    let responses = hosts.iter().map(|host| {
        let message = envelope.message_for(group.number());
        groups
            .relayer
            .send_to_replica(node, *host, message, REPLICA_TIMEOUT)
    });
    let mut sizes = Vec::new();
    for (host, response) in hosts.iter().zip(join_all(responses).await) {
        match response {
            Ok(response) => {
                let page = Served::<BrowsePage>::from_json(RequestKind::Read, *host, &response)?;
                sizes.extend(page.result.size);
            }
            Err(error) if Some(*host) == leader || error.kind() == ErrorKind::Overloaded => {
                return Err(error);
            }
            Err(_) => {}
        }
    }
    Ok(sizes)
}

impl Operation for Search {
    /// The page. If it comes from a single group, also that group and the read's node, term and
    /// revision.
    type Reply = (BrowsePage, Option<(Arc<GroupHandle>, Served<()>)>);

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let keys = Keys::prefix(&self.listing.prefix);
        let group_names = cx.groups_to_merge(&keys, /* linearizable */ false).await?;
        if group_names.len() < 2 {
            let group = cx.sole_group(&keys)?;
            let (page, served) = self.page(cx.groups, &group, cx.origin).await?.split();
            return Ok((page, Some((group, served))));
        }
        // `GET /v1/kv` skips the ranges that lie beyond the end of the page. Here every range must
        // be read, because the page also reports how many keys have the prefix.
        let read_part = |name: String| async move {
            let (group, origin) = cx.group_to_read(&name).await?;
            Ok::<_, ApiError>((name, self.page(cx.groups, &group, origin).await?.result))
        };
        let mut parts = stream::iter(group_names.clone())
            .map(read_part)
            .buffered(MAX_CONCURRENT_RANGES);
        let mut merged = BrowsePage::default();
        while let Some(part) = parts.next().await {
            // A group may have failed because the range map has changed. In that case, return the
            // error that reroutes the request instead.
            if part.is_err() {
                cx.check_same_groups(&keys, /* linearizable */ false, &group_names)
                    .await?;
            }
            let (name, page) = part?;
            let limit = self.listing.limit;
            let merging = background::run(move || {
                merged.merge(name, page, limit);
                merged
            });
            merged = merging.await.map_err(|_| ApiError::stopping())?;
        }
        // Start over if keys have moved to another group meanwhile, because the page would miss
        // them.
        let linearizable = self.path.is_some();
        cx.check_same_groups(&keys, linearizable, &group_names)
            .await?;
        Ok((merged, None))
    }

    fn response_bytes((page, _): &Self::Reply) -> usize {
        bodies::json_bound(&page.items).min(LIST_BYTES)
    }
}

/// A request for the page of one group.
#[derive(Clone, Serialize, Deserialize)]
pub struct Browse {
    /// The read consistency, or `None` for a stale read.
    path: Option<ReadPath>,
    /// The keys with the prefix that the client sees in this group.
    keys: Keys,
    listing: Listing,
}

/// Reads one group's page, forwarding the request if this node has no replica.
pub async fn page(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    request: Browse,
) -> Result<Served<BrowsePage>, ApiError> {
    if !group.has_local_replica() {
        return group
            .run_remotely(origin, request.path, &ForwardedOperation::Browse(request))
            .await;
    }
    let Browse {
        path,
        keys,
        listing,
    } = request;
    let size = |page: &BrowsePage| bodies::json_bound(&page.items);
    scan_copy(group, origin, path, &keys, size, || {
        // With authentication, list only the parts of `keys` that the user may read.
        let mut readable = vec![keys.clone()];
        let prefix = Keys::prefix(&listing.prefix);
        let mut readable_in_prefix = vec![prefix.clone()];
        let mut restricted = false;
        group.node.authorize(origin.caller, |permissions| {
            restricted = permissions.keys(PermissionType::Read, &keys).is_err();
            readable = permissions.readable(&keys);
            readable_in_prefix = permissions.readable(&prefix);
            Ok(())
        })?;
        let node = Arc::clone(&group.node);
        let keys = keys.clone();
        Ok(move |store: &Store| {
            let mut page = match listing.measures {
                true => scan::measure(
                    store,
                    &readable,
                    node.history_limit(store),
                    node.history_seconds(),
                ),
                false => scan::page(store, &readable, &listing),
            };
            scan::add_bytes(
                &mut page,
                store,
                &listing.prefix,
                &keys,
                &readable_in_prefix,
            );
            BrowsePage { restricted, ..page }
        })
    })
    .await
}

/// A request for the versions of a key.
#[derive(Clone, Serialize, Deserialize)]
pub struct Versions {
    /// The read consistency, or `None` for a stale read.
    pub path: Option<ReadPath>,
    pub key: Payload,
    /// The revision at which to start going back, or `None` for the latest.
    pub from: Option<u64>,
    pub limit: usize,
    /// Return only one version, but with its full value instead of a preview.
    pub whole: bool,
}

impl Operation for Versions {
    type Reply = Served<VersionPage>;

    fn keys(&self) -> Vec<Keys> {
        vec![Keys::One(self.key.clone())]
    }

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        versions_of(cx.group, cx.origin, self.clone()).await
    }

    fn response_bytes(page: &Self::Reply) -> usize {
        bodies::json_bound(&page.result.items).min(LIST_BYTES)
    }
}

/// Reads a key's versions, forwarding the request if this node has no replica.
pub async fn versions_of(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    request: Versions,
) -> Result<Served<VersionPage>, ApiError> {
    if !group.has_local_replica() {
        return group
            .run_remotely(origin, request.path, &ForwardedOperation::Versions(request))
            .await;
    }
    let Versions {
        path,
        key,
        from,
        limit,
        whole,
    } = request;
    let size = |page: &VersionPage| bodies::json_bound(&page.items);
    scan_copy(group, origin, path, &Keys::One(key.clone()), size, || {
        let may_read = |permissions: Permissions| permissions.key(PermissionType::Read, &key);
        group.node.authorize(origin.caller, may_read)?;
        Ok(move |store: &Store| scan::versions(store, &key, from, limit, whole))
    })
    .await
}

/// Builds a page from a copy of the store, on a background thread.
///
/// `prepare` checks permissions and returns the function that builds the page. It runs after the
/// copy is taken, so that the permissions are at least as new as the copy. `size` estimates the
/// page's JSON size.
async fn scan_copy<T, W>(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    path: Option<ReadPath>,
    keys: &Keys,
    size: fn(&T) -> usize,
    prepare: impl FnOnce() -> Result<W, ApiError>,
) -> Result<Served<T>, ApiError>
where
    T: Send + 'static,
    W: FnOnce(&Store) -> T + Send + 'static,
{
    let found = group.copy(origin, path).await?;
    // Fail if the keys have migrated to another group, because the page would miss them.
    group.check_store(origin, &found.result, keys)?;
    let work = prepare()?;
    let permit = Arc::clone(&group.node.permits.scans).acquire_owned();
    let permit = timeout(QUEUE_WAIT, permit).await.map_err(|_| {
        let message = "too many concurrent searches; try again shortly or use another node";
        Limit::Console.overloaded(message)
    })?;
    // The task holds the permit, because it continues if the client disconnects.
    let done = background::run(move || (found.map(|store| work(&store)), permit));
    let (found, _permit) = done.await.map_err(|_| ApiError::stopping())?;
    // Keep the permit until memory for the response is available. Otherwise new scans would start
    // and accumulate pages that cannot be sent. This only waits for the memory: the response
    // reserves it later.
    let bytes = size(&found.result).min(LIST_BYTES);
    drop(response::allocate(bytes).await?);
    Ok(found)
}
