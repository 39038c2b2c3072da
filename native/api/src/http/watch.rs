//! `GET /v1/watch`: opens a watch on the contacted node's store. `stream` sends its events.
//!
//! It starts with a linearizable read. So without a start revision, it sees no write that finished
//! before the request, and every write that starts after the response.

mod feed;
mod merged;
mod source;
mod stream;

use super::call::HttpCall;
use super::kv::{local_read_path, validation_error};
use super::proxy::proxy_get;
use super::query::QueryParams;
use super::response::{HttpResult, with_revision_headers};
use crate::limits::JSON_BODY_BYTES;
use crate::service::group::RangeCheck;
use crate::service::groups::{GroupRouter, HEADER_ROUTED};
use crate::service::watch_memory::STREAM_BYTES;
use crate::service::{Context, Operation, Requester, Subscribe};
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderValue, Request, Response, header};
use feed::{Feed, Until};
use futures_util::StreamExt;
use raftwerk_kv::{Command, Compacted, Keys, Watch};
use raftwerk_net::budget::response::Exempt;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::watch::{EVENT_STREAM, HEADER_LAST_EVENT};
use std::sync::Arc;

/// Marks a group's watch that a node opens again for a client's open stream. A client cannot send
/// it, because unknown `Raftwerk-` headers are rejected.
pub const HEADER_REOPENED: &str = "raftwerk-reopened";

/// `GET /v1/watch?key=&prefix=&from=&prev=&only=&follow=&read=`.
pub async fn watch(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    serve(&groups, &HttpCall::read(request, JSON_BODY_BYTES).await?).await
}

/// Serves a watch request whose body has been read.
pub async fn serve(groups: &Arc<GroupRouter>, call: &HttpCall) -> HttpResult {
    let query = call.parameters()?;
    let keys = watched_keys(&query)?;
    let linearizable = local_read_path(&query, "a watch")?.is_some();
    let (_, opened) = groups
        .request(
            call,
            &OpenStream {
                groups,
                call,
                keys,
                linearizable,
            },
        )
        .await?;
    let mut response = match opened {
        Opened::Encoded(response) => response,
        Opened::Local {
            feed,
            term,
            revision,
        } => {
            let mut response = Response::new(stream::body(*feed));
            let content_type = HeaderValue::from_static(EVENT_STREAM);
            response
                .headers_mut()
                .insert(header::CONTENT_TYPE, content_type);
            with_revision_headers(response, groups.node.id, term, revision)
        }
    };
    // Each event is charged to the memory budget when it is encoded, once for all of its watchers,
    // so the response as a whole is exempt.
    response.extensions_mut().insert(Exempt);
    Ok(response)
}

/// Subscribes in every group that has some of the keys, locally or through a proxy.
struct OpenStream<'a> {
    groups: &'a Arc<GroupRouter>,
    call: &'a HttpCall,
    keys: Keys,
    linearizable: bool,
}

impl Operation for OpenStream<'_> {
    type Reply = Opened;

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let groups = self.groups;
        let call = self.call;
        let keys = &self.keys;
        let group_names = cx.groups_to_merge(keys, self.linearizable).await?;
        if !group_names.is_empty() {
            return merged::open(Arc::clone(groups), call.clone(), keys.clone(), group_names)
                .await
                .map(Opened::Encoded);
        }
        // According to the local range map, this watch needs only one group. But an event ID with a
        // colon, such as `main:7,users:3`, shows that the client is resuming a watch of several
        // groups. Either the local map is outdated, or the ranges have changed.
        let last_event_id = call.headers.get(HEADER_LAST_EVENT);
        if last_event_id.is_some_and(|id| id.as_bytes().contains(&b':')) {
            groups.main.fetch_latest_settings().await?;
            // If the updated map has groups to merge after all, this fails and the request is
            // routed again.
            cx.check_same_groups(keys, /* linearizable */ false, &[])
                .await?;
            // The map is current, so the `main` group owns all the keys, unless the client selected
            // a group. If keys have ever migrated between groups, assume that the ranges in the
            // event ID were merged back into `main`. Their history is gone, so the watch cannot
            // resume.
            if groups.node.settings().ranges.migration_count > 0 && !call.names_range() {
                return Err(range_is_gone());
            }
        }
        // A proxying node sends the generation of its range map. If the local map is older, update
        // it, or the watch could miss keys.
        let proxy_generation = call.headers.get(HEADER_ROUTED);
        let proxy_generation =
            proxy_generation.and_then(|generation| generation.to_str().ok()?.parse().ok());
        if proxy_generation > Some(groups.node.settings().ranges.generation) {
            groups.main.fetch_latest_settings().await?;
        }
        open(groups, call).await
    }
}

enum Opened {
    Local {
        feed: Box<Feed>,
        term: u64,
        revision: u64,
    },
    /// The events of another node, or of several groups.
    Encoded(Response<Body>),
}

/// Opens the watch in one group: the range that the request names, or else `main`. Without a local
/// replica, the watch is proxied to a node that has one.
async fn open(groups: &GroupRouter, call: &HttpCall) -> Result<Opened, ApiError> {
    let group = call.group(groups).await?;
    if !group.has_local_replica() {
        let response = proxy_get(&group, call).await?;
        let closing = async move {
            tokio::select! {
                () = group.closed() => {}
                () = group.node.excluded() => {}
            }
        };
        let until_closed =
            |body: Body| Body::from_stream(body.into_data_stream().take_until(closing));
        return Ok(Opened::Encoded(response.map(until_closed)));
    }
    let query = call.parameters()?;
    let keys = watched_keys(&query)?;
    let origin = call.origin();
    let read_path = local_read_path(&query, "a watch")?;
    let after = start_after(call, &query)?;
    let follow = follows(&query)?;
    // Without `after`, the 0 is a placeholder: `from_now` below skips all past events.
    let mut watch = parse_watch(&query, after.unwrap_or(0))?;
    watch.keys = group.visible_keys(origin, keys);
    // A request that names no range is watched in `main`. If the keys turn out to belong to a
    // range, route it again.
    let range_check = if call.names_range() {
        RangeCheck::None
    } else {
        RangeCheck::Reroute
    };
    let subscribe = Subscribe {
        path: read_path,
        permission_path: read_path,
        watch,
        from_now: after.is_none(),
        range_check,
        stream_bytes: STREAM_BYTES,
        address: call.address(),
        is_reopened: call.headers.contains_key(HEADER_REOPENED),
    };
    let (subscription, served) = subscribe
        .execute(&Context {
            groups,
            group: &group,
            origin,
        })
        .await?
        .split();
    // A watch with `read=stale` has no read path, and continues without a leader.
    let until = match read_path {
        _ if !follow => Until::Revision(served.revision),
        Some(_) => Until::LeaderIsLost,
        None => Until::NodeStops,
    };
    Ok(Opened::Local {
        feed: Box::new(Feed::new(group, subscription.map_err(compacted)?, until)),
        term: served.term,
        revision: served.revision,
    })
}

/// The revision after which the watch starts, or `None` for the current revision.
fn start_after(call: &HttpCall, query: &QueryParams) -> Result<Option<u64>, ApiError> {
    // `from` is the first revision to send. `from=0` is the same as omitting it.
    let after = query.number("from")?.and_then(|from| from.checked_sub(1));
    // The header wins, since a browser that reconnects adds it to the same URL.
    let Some(last) = call.headers.get(HEADER_LAST_EVENT) else {
        return Ok(after);
    };
    let last = last.to_str().ok().and_then(|text| text.parse().ok());
    let message = "the Last-Event-ID header must be an event ID (a revision)";
    last.map(Some)
        .ok_or_else(|| ApiError::new(ErrorKind::BadParameter, message))
}

/// Whether the watch stays open for future changes, which is the default.
fn follows(query: &QueryParams) -> Result<bool, ApiError> {
    Ok(query.bytes("follow").is_none() || query.flag("follow")?)
}

/// The keys that a watch request selects.
fn watched_keys(query: &QueryParams) -> Result<Keys, ApiError> {
    Ok(parse_watch(query, /* after */ 0)?.keys)
}

/// Builds the watch from the query parameters. It starts after the revision `after`.
fn parse_watch(query: &QueryParams, after: u64) -> Result<Watch, ApiError> {
    // Validating a delete checks only the key.
    let check = |key| {
        Command::delete(key)
            .validate()
            .map_err(|err| validation_error(&err))
    };
    let keys = match (query.bytes("key"), query.bytes("prefix")) {
        (Some(key), None) => check(key).map(|()| Keys::One(key.into()))?,
        (None, Some([])) => Keys::all(),
        (None, Some(prefix)) => check(prefix).map(|()| Keys::prefix(prefix))?,
        _ => {
            let message = "a watch needs either key or prefix; an empty prefix matches every key";
            return Err(ApiError::new(ErrorKind::BadParameter, message));
        }
    };
    let mut watch = Watch::new(keys, after);
    watch.previous = query.flag("prev")?;
    match query.text("only")? {
        None => {}
        Some("put") => watch.deletes = false,
        Some("delete") => watch.puts = false,
        Some(other) => {
            let message = format!("only must be put or delete, not {other:?}");
            return Err(ApiError::new(ErrorKind::BadParameter, message));
        }
    }
    Ok(watch)
}

/// The error for resuming a watch in a range that has been merged away.
fn range_is_gone() -> ApiError {
    let message = "a watched range was removed along with its history, so the watch could miss \
               changes. List the keys and start a new watch";
    ApiError::new(ErrorKind::Compacted, message)
}

fn compacted(error: Compacted) -> ApiError {
    let message = format!(
        "{error}, so this watch could miss events. List the keys, then watch from the list's \
         revision plus one"
    );
    ApiError::new(ErrorKind::Compacted, message)
}
