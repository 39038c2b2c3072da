//! The server side of `client::line`: the connection over which another node forwards requests.

use crate::limits::{
    FORWARD_LIVE, FORWARD_SILENCE, FORWARD_WINDOW_BYTES, FORWARDED_REQUESTS, REQUEST_HEAD_BYTES,
};
use crate::shutdown::{ShutdownPhase, Stages, reached};
use crate::tls::Remote;
use axum::Router;
use axum::body::Body;
use axum::http::{HeaderValue, Request, Response, StatusCode, header};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http2::Builder;
use hyper::service::{Service, service_fn};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use hyper_util::service::TowerToHyperService;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How long the other side may take to confirm the end of the connection: it is one round trip.
const AGREE: Duration = Duration::from_millis(500);

/// Whether a request asks for this protocol at this path.
#[must_use]
pub fn is_wanted(request: &Request<Incoming>, path: &str, protocol: &str) -> bool {
    let upgrade = request.headers().get(header::UPGRADE);
    request.uri().path() == path && upgrade.is_some_and(|to| to == protocol)
}

/// The response that accepts the upgrade.
#[must_use]
pub fn agree(protocol: &'static str) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    for (name, value) in [(header::CONNECTION, "upgrade"), (header::UPGRADE, protocol)] {
        let value = HeaderValue::from_static(value);
        response.headers_mut().insert(name, value);
    }
    response
}

/// Serves its requests until the other side or this node stops. Those in progress are finished.
pub async fn serve(upgrade: OnUpgrade, routes: Router, remote: &Arc<Remote>, phases: Stages) {
    let Ok(upgraded) = upgrade.await else {
        return;
    };
    let requests = Arc::new(());
    let routes = TowerToHyperService::new(routes);
    let service = service_fn(|mut request: Request<Incoming>| {
        request.extensions_mut().insert(Arc::clone(remote));
        let (under_way, answer) = (Arc::clone(&requests), routes.call(request));
        async move {
            let answer: Response<Body> = answer.await?;
            // Until the last piece of the answer has left.
            let held = move |frame| {
                let _ = &under_way;
                frame
            };
            Ok::<_, Infallible>(answer.map(|body| body.map_frame(held)))
        }
    });
    let connection = Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .keep_alive_interval(FORWARD_LIVE)
        .keep_alive_timeout(FORWARD_SILENCE)
        .max_concurrent_streams(FORWARDED_REQUESTS)
        .max_header_list_size(u32::try_from(REQUEST_HEAD_BYTES).unwrap_or(u32::MAX))
        .initial_stream_window_size(FORWARD_WINDOW_BYTES)
        .initial_connection_window_size(FORWARD_WINDOW_BYTES)
        .serve_connection(upgraded, service);
    tokio::pin!(connection);
    tokio::select! {
        ended = connection.as_mut() => drop(ended),
        () = reached(phases, ShutdownPhase::Closing) => {
            connection.as_mut().graceful_shutdown();
            // The other side has to confirm. If it hangs, wait only while a request is in progress.
            loop {
                let idle = Arc::strong_count(&requests) == 1;
                if timeout(AGREE, connection.as_mut()).await.is_ok() || idle {
                    break;
                }
            }
        }
    }
}
