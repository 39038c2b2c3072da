//! `GET /v1/past`: the last minutes of the cluster, as its nodes kept them.
//!
//! The node asked collects what the others kept; `?own` returns only its own, which is what it asks
//! them for. A node that does not answer in time, or runs a version without this route, is left out.

use super::checks::proxy_headers;
use super::console::Console;
use super::group::Group;
use super::{Answer, ApiCall, room};
use crate::limits::{HEALTH, JSON_BODY_BYTES, OBSERVE_ITEM_BYTES, PAST_WAIT, PASTS};
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderValue, Method, Request, Response, StatusCode, header};
use raftwerk_channels::limits::PAST_BYTES;
use raftwerk_channels::past::{End, in_order};
use raftwerk_net::background;
use raftwerk_net::client::Limits;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::observe::FromSupervisor;
use raftwerk_wire::past::{ClusterPast, PastItem, VERSION};
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// Answers under way that hold the past of all nodes.
static PERMITS: Semaphore = Semaphore::const_new(PASTS);

/// `GET /v1/past?own=`.
pub(super) async fn past(
    State(main): State<Arc<Group>>,
    State(console): State<Arc<Console>>,
    request: Request<Body>,
) -> Answer {
    let call = ApiCall::read(request, JSON_BODY_BYTES).await?;
    let own = call.parameters()?.flag("own")?;
    let (mut others, mut permit) = (JoinSet::new(), None);
    if !own {
        let why = "too many concurrent recording requests; try again shortly";
        let taken = PERMITS.try_acquire();
        permit = Some(taken.map_err(|_| ApiError::new(ErrorKind::Overloaded, why))?);
        others = ask_others(&main, &call);
    }
    let end = End::now();
    let mut kept = main.local().observer.kept(end.clock);
    // The state of now is the end of it.
    for kind in super::observe::opening(&main, &console).await {
        let report = Box::new(main.local().observer.report(0, kind));
        kept.push((0, Arc::new(FromSupervisor::Node(report))));
    }
    let mut items = Vec::new();
    while let Some(theirs) = others.join_next().await {
        items.extend(theirs.ok().flatten().unwrap_or_default());
    }
    let cluster = main.node.cluster.clone();
    let text = background::run(move || {
        items.extend(in_order(kept));
        encode(cluster, end, items)
    });
    let stopping = |_| ApiError::stopping();
    let text = text.await.map_err(stopping)?;
    drop(permit);
    answer(text).await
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

/// Sends the text when there is memory for it.
pub async fn answer(text: Vec<u8>) -> Answer {
    let part = room(text.len()).await?;
    let mut response = Response::new(Body::from(part.hold_answer(text)));
    let form = HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, form);
    Ok(response)
}

/// Asks every other node that is known for what it kept.
fn ask_others(main: &Arc<Group>, call: &ApiCall) -> JoinSet<Option<Vec<PastItem>>> {
    let mut asked = JoinSet::new();
    for node in main.node.peers.links.ids() {
        let Some(url) = main.node.url(node) else {
            continue;
        };
        let (client, headers) = (main.node.peers.client.clone(), proxy_headers(&call.headers));
        let limits = Limits {
            connect: HEALTH,
            total: PAST_WAIT,
            body: PAST_BYTES + OBSERVE_ITEM_BYTES,
        };
        asked.spawn(async move {
            let url = format!("{url}/v1/past?own");
            let answer = client.request(Method::GET, &url, headers, "", limits);
            let answer = answer.await.ok()?;
            if answer.status != StatusCode::OK {
                return None;
            }
            let read = background::run(move || serde_json::from_slice(&answer.body).ok());
            let past: ClusterPast = read.await.ok()??;
            Some(past.items)
        });
    }
    asked
}
