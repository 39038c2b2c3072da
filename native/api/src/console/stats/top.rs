//! `GET /v1/top`: the busiest clients of all nodes, and the largest folders of all groups.

use super::{NodeStats, Sampler, permit};
use crate::console::{collect, credentials};
use crate::encoding::bytes::{key_of, key_text};
use crate::http::call::HttpCall;
use crate::http::response::{HttpResult, large_json};
use crate::limits::{JSON_BODY_BYTES, STATS_TIMEOUT};
use crate::service::{clients, folders};
use axum::body::Body;
use axum::extract::State;
use axum::http::Request;
use futures_util::future::join;
use raftwerk_kv::{Folder, MAX_KEY_BYTES};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::routes::Route;
use raftwerk_wire::top::{DEFAULT_ROWS, FolderSize, MAX_ROWS, Top};
use std::sync::Arc;

/// `GET /v1/top?prefix=&limit=`.
pub async fn top_handler(
    State(sampler): State<Arc<Sampler>>,
    request: Request<Body>,
) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let node = &sampler.node;
    let _permit = permit(&node.permits.stats)?;
    let query = call.parameters()?;
    // A folder's name from an earlier response may be escaped.
    let prefix = &*key_of(query.bytes("prefix").unwrap_or_default());
    if prefix.len() > MAX_KEY_BYTES {
        let message = "prefix exceeds the maximum key size of 16 KiB";
        return Err(ApiError::new(ErrorKind::BadParameter, message));
    }
    let limit = match query.number("limit")? {
        None => DEFAULT_ROWS,
        Some(0) => {
            return Err(ApiError::new(
                ErrorKind::BadParameter,
                "limit must be at least 1",
            ));
        }
        Some(limit) => limit.min(MAX_ROWS as u64) as usize,
    };
    let Some(caller) = sampler.root_caller(&call).await else {
        let message = "permission denied: the names of users and folders require the root role";
        return Err(ApiError::new(ErrorKind::Denied, message));
    };
    let main = &sampler.groups.main;
    let members = main.status().await?.members;
    let others = Vec::from_iter(
        members
            .iter()
            .map(|member| member.id)
            .filter(|id| *id != node.id),
    );
    let credentials = credentials(main, &caller, &call.headers);
    let target = format!("{}?seconds=0&clients=true", Route::NodeStatistics.path());
    let (collected, (folders, missing_ranges)) = join(
        collect(
            main,
            &credentials,
            &others,
            &target,
            STATS_TIMEOUT,
            NodeStats::decode,
        ),
        folders::of_cluster(&sampler.groups, prefix, limit),
    )
    .await;

    let mut totals = node.clients.totals();
    let mut missing_nodes = Vec::new();
    for (id, stats) in others.iter().zip(collected) {
        match stats.and_then(|stats| stats.clients) {
            Some(more) => totals.extend(more),
            None => missing_nodes.push(id.0),
        }
    }
    let settings = node.settings();
    let access = &settings.access;
    let mut clients = clients::merge(totals, limit);
    for client in &mut clients {
        let limit = client
            .user
            .as_ref()
            .and_then(|user| access.watch_limit(user));
        client.watch_limit = limit.map(|(watches, _role)| watches);
    }
    let describe = |Folder { name, keys, bytes }| FolderSize {
        is_folder: name[prefix.len()..].ends_with(b"/"),
        byte_limit: str::from_utf8(&name)
            .ok()
            .and_then(|name| access.byte_limits.get(name))
            .copied(),
        name: key_text(&name).into(),
        keys,
        bytes,
    };
    let top = Top {
        clients,
        prefix: key_text(prefix).into(),
        keys: folders.keys,
        bytes: folders.bytes,
        folders: folders.largest.into_iter().map(describe).collect(),
        missing_nodes,
        missing_ranges,
    };
    let name_bytes = top.folders.iter().map(|folder| folder.name.len()).sum();
    large_json(name_bytes, move || top).await
}
