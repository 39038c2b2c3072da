//! What the API needs only while a node of an earlier release is in the cluster. Each piece names the
//! last release that needs it.

use super::ApiCall;
use super::figures::{Part, Sampler, described};
use super::group::{Group, error};
use super::query;
use axum::http::{HeaderMap, Method, StatusCode};
use futures_util::future::join;
use raftwerk_core::Refusal;
use raftwerk_net::client::{Client, ClientError, Limits, Response};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::Status;
use raftwerk_wire::figures::NodeFigures;
use raftwerk_wire::problem::ErrorKind;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

/// For 698b3da: whether a leader of this feature level serves `/v1/propose`. Others get the
/// client's HTTP request.
pub fn takes_typed_writes(level: Option<u8>) -> bool {
    level >= Some(5)
}

/// For 698b3da, which has no cursors: names the key after which a list begins.
pub fn replace_cursor(call: &mut ApiCall, after: &[u8]) {
    call.target = query::with(&call.target, "after", &query::bytes::after(after), "next");
}

/// For 698b3da, which has no `/v1/forward`: forwards requests to its leader, each on a connection of its own.
pub struct SingleRequests {
    client: Client,
    connections: Semaphore,
}

impl SingleRequests {
    /// With at most this many connections at a time.
    pub fn new(client: Client, connections: usize) -> SingleRequests {
        let connections = Semaphore::new(connections);
        SingleRequests {
            client,
            connections,
        }
    }

    pub async fn request(
        &self,
        call: &ApiCall,
        url: &str,
        headers: HeaderMap,
        limits: Limits,
    ) -> Result<Response, ClientError> {
        let end = Instant::now() + limits.total;
        let Ok(Ok(_permit)) = timeout_at(end, self.connections.acquire()).await else {
            return Err(ClientError::NotSent(
                "too many requests are waiting for it".to_string(),
            ));
        };
        let (method, body) = (call.method.clone(), call.body.clone());
        self.client
            .request(method, url, headers, body, limits.until(end))
            .await
    }
}

/// For e3c4c09, whose leader also answers a renewal with 404 when it has just stepped down.
///
/// # Errors
/// The lease still exists, so the client has to ask again.
pub async fn check_end_of_lease(
    group: &Group,
    id: i64,
    answer: StatusCode,
) -> Result<(), ApiError> {
    if answer == StatusCode::NOT_FOUND
        && group.has_store()
        && group.store(true).await?.lease(id).is_some()
    {
        return Err(error(Refusal::LeaderLost));
    }
    Ok(())
}

/// For e3c4c09, whose leader has neither `/v1/browse` nor `/v1/versions`.
pub fn cannot_browse(group: &Group) -> ApiError {
    let range = group.range.as_ref().map_or("main", |range| &range.name);
    let why = format!(
        "the leader of range {range} runs an older version, which has no folders, search or \
         versions: upgrade it, or list the keys with /v1/kv"
    );
    ApiError::new(ErrorKind::TooOld, why)
}

/// For e3c4c09, which has no figures: what the status and the metrics of such a node say.
pub async fn figures(sampler: &Sampler, id: u64) -> Option<Part> {
    let ask = |path| sampler.ask_member(id, Method::GET, path, HeaderMap::new(), "");
    let (status, metrics) = join(ask("/v1/cluster"), ask("/metrics")).await;
    let status: Status = serde_json::from_slice(&status?.1).ok()?;
    let metrics = metrics?.1;
    let mut lines = str::from_utf8(&metrics).ok()?.lines();
    let watches = lines.find(|line| line.starts_with("raftwerk_watches{"));
    let watches = watches.and_then(|line| line.rsplit(' ').next()?.parse().ok());
    let node = NodeFigures {
        older: true,
        watches: watches.unwrap_or(0),
        ..described(&status)
    };
    Some(Part {
        node,
        ..Part::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::future::join_all;
    use hyper_util::{rt::TokioIo, service::TowerToHyperService};
    use raftwerk_net::client::line::Line;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    #[tokio::test]
    async fn a_leader_without_a_line_gets_a_few_connections() {
        let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", socket.local_addr().unwrap());
        let routes = axum::Router::new().route("/", axum::routing::get(async || "ok"));
        let came = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&came);
        tokio::spawn(async move {
            while let Ok((stream, _)) = socket.accept().await {
                count.fetch_add(1, Relaxed);
                let (http, service) = (
                    hyper::server::conn::http1::Builder::new(),
                    TowerToHyperService::new(routes.clone()),
                );
                tokio::spawn(http.serve_connection(TokioIo::new(stream), service));
            }
        });
        let (call, limits) = (
            ApiCall::read(Default::default(), 0).await.unwrap(),
            Limits::default(),
        );
        let line = Line::new(Client::default());
        let sent = line.request(
            Method::GET,
            &url,
            HeaderMap::new(),
            call.body.clone(),
            limits,
            call.room.clone(),
        );
        assert!(sent.await.unwrap().is_none());
        let single = SingleRequests::new(Client::default(), 4);
        for answer in
            join_all((0..100).map(|_| single.request(&call, &url, HeaderMap::new(), limits))).await
        {
            assert_eq!(answer.unwrap().body, "ok");
        }
        assert!(came.load(Relaxed) <= 1 + 4, "{came:?} connections");
    }
}
