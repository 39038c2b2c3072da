//! `GET /v1/past`: the cluster's event history for the last ten minutes.
//!
//! The receiving node collects the other nodes' histories with `?own`, which returns only the local
//! one. A node that does not respond in time is omitted. With `max_age_ms`, the response covers
//! only that window, but includes the messages that a replay needs.

use crate::console::{Console, collect, credentials};
use crate::encoding::json::encoded_json;
use crate::http::call::HttpCall;
use crate::http::query::QueryParams;
use crate::http::response::HttpResult;
use crate::limits::{HISTORY_TIMEOUT, JSON_BODY_BYTES};
use crate::service::group::GroupHandle;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Request, StatusCode};
use futures_util::future::join;
use raftwerk_channels::history::{Timestamp, sort_by_time};
use raftwerk_channels::redaction::redact_event;
use raftwerk_net::background;
use raftwerk_net::budget::{Reservation, response};
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::recording::{ClusterRecording, RecordingItem, VERSION, Window};
use std::sync::Arc;

/// `GET /v1/past?own=&max_age_ms=&min_age_ms=`.
pub(crate) async fn history_handler(
    State(main): State<Arc<GroupHandle>>,
    State(console): State<Arc<Console>>,
    request: Request<Body>,
) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let is_local_only = call.parameters()?.flag("own")?;
    let window = window(&call.parameters()?)?;
    let mut other_nodes = Vec::new();
    let mut permit = None;
    if !is_local_only {
        let message = "too many concurrent recording requests; try again shortly";
        let acquired = main.node.permits.histories.try_acquire();
        permit = Some(acquired.map_err(|_| Limit::Console.overloaded(message))?);
        other_nodes.extend(main.node.peers.links.ids());
    }
    let end = Timestamp::now();
    let mut local_items = main.local().observer.history(end.clock, window);
    let credentials = credentials(&main, &call.caller, &call.headers);
    let collecting = collect_recordings(&main, &credentials, &other_nodes, window);
    let (recordings, current_state) =
        join(collecting, super::observe::opening_reports(&main, &console)).await;
    // Each item is paired with its age. A recording ends with the current state, whose age is 0.
    for kind in current_state {
        let report = main.local().observer.unnumbered_report(kind);
        local_items.push((0, report.into()));
    }
    let mut items = Vec::from_iter(recordings.into_iter().flat_map(|recording| recording.items));
    let cluster = main.node.cluster.clone();
    let marker = main.local().observer.marker();
    let text = background::run(move || {
        items.extend(sort_by_time(local_items));
        encode(cluster, end, window, marker, items)
    });
    let stopping = |_| ApiError::stopping();
    let text = text.await.map_err(stopping)?;
    drop(permit);
    Ok(encoded_json(StatusCode::OK, Ok(text)))
}

/// The window that a query string selects, if any.
///
/// # Errors
/// A parameter is unknown or invalid.
pub fn parse_window(query: &str) -> Result<Option<Window>, ApiError> {
    window(&QueryParams::parse(
        query,
        &["own", "max_age_ms", "min_age_ms"],
    )?)
}

/// Converts the parameters, which are in milliseconds, to a window in microseconds.
fn window(query: &QueryParams) -> Result<Option<Window>, ApiError> {
    match (query.number("max_age_ms")?, query.number("min_age_ms")?) {
        (None, None) => Ok(None),
        (Some(max), min) if min.is_none_or(|min| min <= max) => Ok(Some(Window {
            max_age: max.saturating_mul(1_000),
            min_age: min.unwrap_or(0).saturating_mul(1_000),
        })),
        _ => {
            let detail = "min_age_ms requires a max_age_ms that is at least as large";
            Err(ApiError::new(ErrorKind::BadParameter, detail))
        }
    }
}

/// The recordings of those `nodes` that respond.
async fn collect_recordings(
    main: &GroupHandle,
    credentials: &HeaderMap,
    nodes: &[NodeId],
    window: Option<Window>,
) -> Vec<ClusterRecording> {
    // `own` makes a node return only its own history, instead of asking its peers in turn.
    let mut target = "/v1/past?own".to_string();
    if let Some(Window { max_age, min_age }) = window {
        let max = max_age / 1_000;
        let min = min_age / 1_000;
        target += &format!("&max_age_ms={max}&min_age_ms={min}");
    }
    let decode = |body: &[u8]| serde_json::from_slice::<ClusterRecording>(body).ok();
    let recordings = collect(main, credentials, nodes, &target, HISTORY_TIMEOUT, decode).await;
    recordings.into_iter().flatten().collect()
}

/// Encodes a cluster's recording as JSON, oldest item first, without the values from before the log
/// index `marker`.
pub fn encode(
    cluster: String,
    end: Timestamp,
    window: Option<Window>,
    marker: u64,
    mut items: Vec<RecordingItem>,
) -> Vec<u8> {
    items.sort_by_key(|item| std::cmp::Reverse(item.age));
    if let Some(window) = window {
        window.apply(&mut items);
    }
    for item in &mut items {
        redact_event(&mut item.item, marker);
    }
    let recording = ClusterRecording {
        version: VERSION,
        cluster,
        taken: end.date,
        items,
        check: None,
        replay: None,
    };
    // All map keys are strings, so this cannot fail.
    serde_json::to_vec(&recording).unwrap_or_default()
}

/// Wraps an encoded recording in a response for `raftwerk play`, which runs a local cluster. Its
/// routes do not pass through a node's middleware, so the response is charged to the memory budget
/// here.
pub async fn respond(text: Vec<u8>) -> HttpResult {
    response::charge(
        encoded_json(StatusCode::OK, Ok(text)),
        Reservation::default(),
        /* is_safe */ true,
    )
    .await
}
