//! `GET /v1/browse` and `GET /v1/versions`: the store as people look through it.
//!
//! Guarantees: the event loop only hands out a clone of its store, which takes no time; the work is
//! done on other threads, by at most [`SCANS`] at a time, and the work of one request has a limit
//! (`scan`). A user gets the keys that it may read, and no trace of the others.

mod bodies;
mod scan;

pub use bodies::{BrowsePage, VersionPage};

use super::group::{Group, ServedBy};
use super::groups::Groups;
use super::kv::{ReadStamp, limit_of, own_path};
use super::query::bytes;
use super::{Answer, ApiCall, json_in, room};
use crate::limits::{JSON_BODY_BYTES, LIST_BYTES};
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, StatusCode};
use futures_util::{StreamExt, stream};
use raftwerk_channels::inbox::Query;
use raftwerk_channels::inbox::answer::QueryResult;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Command, Keys, MAX_KEY_BYTES, Store};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::access::Right;
use raftwerk_wire::problem::ErrorKind;
use scan::{Listing, Show};
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// Stores that a process looks through at the same time.
const SCANS: usize = 2;

/// Longest wait of a request for its turn.
const PATIENCE: Duration = Duration::from_secs(2);

/// Ranges that are asked at the same time for one request.
const RANGES: usize = 8;

static TURNS: Semaphore = Semaphore::const_new(SCANS);

/// `GET /v1/browse?prefix=&show=&contains=&values=&limit=&next=&read=`.
pub async fn browse(State(groups): State<Arc<Groups>>, request: Request<Body>) -> Answer {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?.with_body();
    let query = call.parameters()?;
    let path = own_path(&query, "browsing")?;
    let bad = |why: &str| ApiError::new(ErrorKind::BadParameter, why);
    let contains = query.bytes("contains").unwrap_or_default();
    if contains.len() > MAX_KEY_BYTES {
        return Err(bad("contains must not be longer than a key: 16 KiB"));
    }
    let show = match query.text("show")? {
        None | Some("keys") => Show::Keys,
        Some("deleted") => Show::Deleted,
        Some("folders") if contains.is_empty() => Show::Folders,
        Some("folders") => return Err(bad("a search finds whole keys: leave out show=folders")),
        Some(_) => return Err(bad("show must be keys, folders or deleted")),
    };
    let listing = Listing {
        prefix: query.bytes("prefix").unwrap_or_default().to_vec(),
        after: bytes::next(&query)?,
        show,
        contains: scan::folded(contains),
        values: query.flag("values")?,
        limit: limit_of(&query)?,
    };
    let answer = routed(&groups, &call, path, &listing).await;
    if groups.has_newer_map(&call, answer.as_ref().err()).await {
        return routed(&groups, &call, path, &listing).await;
    }
    answer
}

async fn routed(
    groups: &Groups,
    call: &ApiCall,
    path: Option<ReadPath>,
    listing: &Listing,
) -> Answer {
    let keys = Keys::prefix(&listing.prefix);
    let names = groups.parts(call, &keys, path.is_some()).await?;
    if names.len() < 2 {
        let group = groups.route(call, || vec![keys]).await?;
        let found = page(&group, call, path, listing).await?;
        return group.with_range(respond(&group, found).await);
    }
    // Unlike a list, this needs every range: each adds to the counts.
    let part = |name: String| async move {
        let group = groups.named(name.as_bytes(), false).await?;
        let found = page(&group, &call.part(&name), path, listing).await?;
        let page = found
            .value(|found| found.body, ApiError::wrong_result)
            .await?;
        Ok::<_, ApiError>((name, page))
    };
    let mut parts = stream::iter(names).map(part).buffered(RANGES);
    let mut whole = BrowsePage::default();
    while let Some(part) = parts.next().await {
        let (name, page) = part?;
        whole.join(name, page, listing.limit);
    }
    let part = room(bodies::json_bound(&whole.items)).await?;
    Ok(json_in(part, StatusCode::OK, &whole))
}

/// The page of one group.
async fn page(
    group: &Group,
    call: &ApiCall,
    path: Option<ReadPath>,
    listing: &Listing,
) -> Result<ServedBy<Found<BrowsePage>>, ApiError> {
    let listing = listing.clone();
    look(group, call, path, || {
        let keys = Keys::prefix(&listing.prefix);
        group.check_map(call, || Some(keys.clone()))?;
        let keys = group.visible(call, keys);
        let (mut readable, mut restricted) = (vec![keys.clone()], false);
        group.node.authorize(&call.caller, |rights| {
            restricted = rights.keys(Right::Read, &keys).is_err();
            readable = rights.readable(&keys);
            Ok(())
        })?;
        Ok(move |store: &Store| {
            let mut page = scan::page(store, &readable, &listing);
            page.restricted = restricted;
            (bodies::json_bound(&page.items), page)
        })
    })
    .await
}

/// `GET /v1/versions?key=&revision=&limit=&whole=&read=`.
pub async fn versions(State(groups): State<Arc<Groups>>, request: Request<Body>) -> Answer {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?.with_body();
    let query = call.parameters()?;
    let path = own_path(&query, "versions")?;
    let key = query.bytes("key").unwrap_or_default();
    // Deleting has no other limits than those of the key.
    let valid = Command::delete(key).validate();
    valid.map_err(|error| super::kv::limit(&error))?;
    let key: raftwerk_kv::Payload = key.into();
    let from = query.number("revision")?.filter(|revision| *revision > 0);
    let (limit, whole) = (limit_of(&query)?, query.flag("whole")?);
    loop {
        let keys = || Keys::One(key.clone());
        let group = groups.route(&call, || vec![keys()]).await?;
        let found = look(&group, &call, path, || {
            group.check_map(&call, || Some(keys()))?;
            group
                .node
                .authorize(&call.caller, |rights| rights.key(Right::Read, &key))?;
            let key = key.clone();
            Ok(move |store: &Store| {
                let page = scan::versions(store, &key, from, limit, whole);
                (bodies::json_bound(&page.items), page)
            })
        })
        .await;
        if !groups.has_newer_map(&call, found.as_ref().err()).await {
            return group.with_range(respond(&group, found?).await);
        }
    }
}

/// The body of an answer, before it is encoded.
struct Found<T> {
    body: T,
    /// A bound for its length.
    bytes: usize,
    stamp: ReadStamp,
}

/// Reads from a clone of the store. `prepare` runs after the read, when rights and ranges are at
/// least as new as that store. The work that it returns makes the body, and a bound for its length.
async fn look<T, W>(
    group: &Group,
    call: &ApiCall,
    path: Option<ReadPath>,
    prepare: impl FnOnce() -> Result<W, ApiError>,
) -> Result<ServedBy<Found<T>>, ApiError>
where
    T: Send + 'static,
    W: FnOnce(&Store) -> (usize, T) + Send + 'static,
{
    let found = match group.read(call, path, Query::All).await? {
        ServedBy::ThisNode(found) => found,
        // These routes have no 404 of their own.
        ServedBy::Leader(response) if response.status() == StatusCode::NOT_FOUND => {
            return Err(super::older_versions::cannot_browse(group));
        }
        ServedBy::Leader(response) => return Ok(ServedBy::Leader(response)),
    };
    let stamp = ReadStamp::of(&found, path);
    let QueryResult::All(store) = found.result else {
        return Err(ApiError::wrong_result());
    };
    let work = prepare()?;
    let turn = timeout(PATIENCE, TURNS.acquire()).await.map_err(|_| {
        let why = "this node is busy with other searches; try again shortly, or ask another";
        ApiError::new(ErrorKind::Overloaded, why)
    })?;
    let done = tokio::task::spawn_blocking(move || {
        // Held here, since the work goes on when a client leaves.
        let _turn = turn;
        work(&store)
    });
    let (bytes, body) = done.await.map_err(|_| ApiError::stopping())?;
    Ok(ServedBy::ThisNode(Found { body, bytes, stamp }))
}

async fn respond<T: Serialize + Send + 'static>(
    group: &Group,
    found: ServedBy<Found<T>>,
) -> Answer {
    let Found { body, bytes, stamp } = match found {
        ServedBy::ThisNode(found) => found,
        ServedBy::Leader(response) => return Ok(response),
    };
    let part = room(bytes.min(LIST_BYTES)).await?;
    let encode = tokio::task::spawn_blocking(move || json_in(part, StatusCode::OK, &body));
    let response = encode.await.map_err(|_| ApiError::stopping())?;
    Ok(stamp.add_to(response, group.node.id))
}
