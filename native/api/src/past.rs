//! `GET /v1/past`: the last minutes of the cluster, as its nodes kept them.
//!
//! The node asked collects what the others kept; `?own` returns only its own, which is what it asks
//! them for. A node that does not answer in time is left out.

use super::console::{Console, collect, credentials};
use super::group::Group;
use super::{ApiCall, HttpResult, encoded_json};
use crate::limits::{JSON_BODY_BYTES, PAST_WAIT, PASTS};
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, StatusCode};
use futures_util::future::join;
use raftwerk_channels::past::{End, in_order};
use raftwerk_net::background;
use raftwerk_net::budget::{Reservation, response};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::observe::FromSupervisor;
use raftwerk_wire::past::{ClusterPast, PastItem, VERSION};
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Answers under way that hold the past of all nodes.
static PERMITS: Semaphore = Semaphore::const_new(PASTS);

/// `GET /v1/past?own=`.
pub(super) async fn past(
    State(main): State<Arc<Group>>,
    State(console): State<Arc<Console>>,
    request: Request<Body>,
) -> HttpResult {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    let own = call.parameters()?.flag("own")?;
    let (mut others, mut permit) = (Vec::new(), None);
    if !own {
        let why = "too many concurrent recording requests; try again shortly";
        let taken = PERMITS.try_acquire();
        permit = Some(taken.map_err(|_| ApiError::new(ErrorKind::Overloaded, why))?);
        others.extend(main.node.peers.links.ids());
    }
    let end = End::now();
    let mut kept = main.local().observer.kept(end.clock);
    let decode = |body: &[u8]| serde_json::from_slice::<ClusterPast>(body).ok();
    let credentials = credentials(&main, &call.caller, &call.headers);
    let others = collect(
        &main,
        &credentials,
        &others,
        "/v1/past?own",
        PAST_WAIT,
        decode,
    );
    let (others, current) = join(others, super::observe::opening(&main, &console)).await;
    // A recording ends with the current state.
    for kind in current {
        let report = Box::new(main.local().observer.report(0, kind));
        kept.push((0, Arc::new(FromSupervisor::Node(report))));
    }
    let mut items = Vec::from_iter(others.into_iter().flatten().flat_map(|past| past.items));
    let cluster = main.node.cluster.clone();
    let text = background::run(move || {
        items.extend(in_order(kept));
        encode(cluster, end, items)
    });
    let stopping = |_| ApiError::stopping();
    let text = text.await.map_err(stopping)?;
    drop(permit);
    Ok(encoded_json(StatusCode::OK, Ok(text)))
}

/// The answer for what was kept of a cluster.
pub fn encode(cluster: String, end: End, mut items: Vec<PastItem>) -> Vec<u8> {
    items.sort_by_key(|item| u64::MAX - item.age);
    let past = ClusterPast {
        past: VERSION,
        cluster,
        taken: end.date,
        items,
        check: None,
    };
    // Its keys are texts, so this does not fail.
    serde_json::to_vec(&past).unwrap_or_default()
}

/// The response for `raftwerk play`, whose routes do not pass through the node's transport layer.
pub async fn answer(text: Vec<u8>) -> HttpResult {
    response::charge(
        encoded_json(StatusCode::OK, Ok(text)),
        Reservation::default(),
        true,
    )
    .await
}
