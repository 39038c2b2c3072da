//! `/v1/cluster`, `/healthz`, `/readyz` and `/metrics`: node status for operators and probes.

use crate::encoding::json::json;
use crate::etcd::{Etcd, probes};
use crate::http::call::HttpCall;
use crate::http::response::HttpResult;
use crate::limits::{JSON_BODY_BYTES, READY_TIMEOUT};
use crate::monitor::health;
use crate::service::Requester;
use crate::service::group::{GroupHandle, unresponsive};
use crate::service::ranges::{range_gauges, range_metrics};
use axum::body::Body;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Request, Response, StatusCode, header};
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_channels::metrics::Scrape;
use raftwerk_net::budget::{INBOUND, OUTBOUND};
use raftwerk_net::problem::ApiError;
use raftwerk_net::shutdown::ShutdownPhase;
use raftwerk_node::access::Caller;
use raftwerk_peers::seeds::PREFER_NO_WAIT;
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;
use tokio::time::timeout;

/// `GET /v1/cluster`.
pub(crate) async fn cluster(State(main): State<Arc<GroupHandle>>, request: Parts) -> HttpResult {
    let (name, value) = PREFER_NO_WAIT;
    if !request
        .headers
        .get_all(name)
        .iter()
        .any(|sent| sent == value)
    {
        health::refresh_disk(&main.node).await;
    }
    let mut status = health::status(&main).await?;
    // Only the console, which sends this header, has a use for the name.
    if request.headers.contains_key("x-requested-with")
        && let Some(Caller::User(name, ..)) = request.extensions.get()
    {
        status.user = Some(name.clone());
    }
    Ok(json(StatusCode::OK, &status))
}

/// `GET /healthz`: 200 if the event loop responds and the node has not failed.
pub async fn healthz(State(main): State<Arc<GroupHandle>>) -> HttpResult {
    main.query_event_loop(PriorityEvent::Ping)
        .await
        .ok_or_else(unresponsive)?;
    Ok(text("ok\n".to_string()))
}

/// `GET /readyz`: 200 if this node can serve a linearizable read from its own store, which means
/// that its leader has a quorum and it has caught up. A range's own port also checks that range.
pub async fn readyz(
    State(main): State<Arc<GroupHandle>>,
    State(etcd): State<Arc<Etcd>>,
    request: Request<Body>,
) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    if *main.node.phases.borrow() > ShutdownPhase::Serving {
        return Err(ApiError::stopping());
    }
    health::refresh_disk(&main.node).await;
    let read = main.barrier(call.origin());
    let message = "this node cannot reach a leader with a quorum, or has not caught up; try \
               another node";
    timeout(READY_TIMEOUT, read)
        .await
        .unwrap_or_else(|_| Err(ApiError::new(ErrorKind::NotReady, message)))
        .map_err(|err| health::explain_failed_read(&main.node, err))?;
    health::check_ready(&main).await?;
    probes::check_port(&etcd, call.remote.as_deref(), /* linearizable */ true).await?;
    Ok(text("ok\n".to_string()))
}

/// `GET /metrics`.
pub async fn metrics(
    State(main): State<Arc<GroupHandle>>,
    State(etcd): State<Arc<Etcd>>,
) -> Response<Body> {
    health::watch_disk(&main.node);
    let mut gauges = range_gauges(&main.node);
    let alarms = main.node.settings().alarms.len();
    gauges.push(("alarms", "Number of active cluster alarms", alarms));
    gauges.extend(health::gauges(&main.node));
    let help = "Memory reserved for request bodies";
    gauges.push(("request_memory_bytes", help, INBOUND.reserved_bytes()));
    let help = "Memory reserved for responses and cached watch events";
    gauges.push(("response_memory_bytes", help, OUTBOUND.reserved_bytes()));
    let help = "Lock and election calls in progress";
    gauges.push(("lock_calls", help, etcd.lock_call_count()));
    if let Some(limit) = *main.node.memory_limit.borrow() {
        let help = "Memory limit of this node. Absent if there is no limit";
        gauges.push(("memory_limit_bytes", help, limit as usize));
    }
    let help = "1 while this node is near its memory limit and rejects new data";
    gauges.push(("memory_full", help, main.node.is_memory_full().into()));
    gauges.extend(
        main.node
            .backups
            .as_ref()
            .map(|backups| backups.age_metric()),
    );
    if let Some(tls) = main.node.peers.client.certificates() {
        let help = "Number of certificate files that are due for renewal. Requires TLS";
        gauges.push(("certificates_expiring", help, tls.expiring().len()));
        let help = "Time until the earliest certificate expiry, or 0 if one has expired. Requires \
                    TLS";
        let left = tls.seconds_left();
        gauges.extend(left.map(|left| ("certificate_seconds_left", help, left as usize)));
    }
    text(main.local().metrics.render(&Scrape {
        node: main.node.id.0,
        version: etcd.server_version,
        etcd_version: &etcd.version,
        quota: main.node.quota_bytes,
        gauges,
        ranges: range_metrics(&main.node),
    }))
}

fn text(text: String) -> Response<Body> {
    let mut response = Response::new(Body::from(text));
    let content_type = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, content_type);
    response
}
